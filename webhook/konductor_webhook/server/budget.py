"""Limits the memory that admission reviews take together. A request's body stays unread until its size fits."""

import asyncio
from collections import deque
from contextlib import asynccontextmanager
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import AsyncIterator

__all__ = ["Budget"]


class Budget:
    """A semaphore of bytes. Requests get their bytes in the order of their arrival."""

    def __init__(self, size: int) -> None:
        self._free = size
        self._waiting: deque[tuple[int, asyncio.Future[None]]] = deque()
        """The size of each queued request, and the future that is resolved when it gets its bytes."""

    @asynccontextmanager
    async def reserve(self, size: int) -> AsyncIterator[None]:
        """Wait until `size` bytes are free, and keep them during the `with` block. `size` must fit the whole budget."""
        turn = asyncio.get_running_loop().create_future()
        self._waiting.append((size, turn))
        self._admit()
        try:
            await turn
            yield
        finally:
            if turn.done() and not turn.cancelled():
                self._free += size
            self._admit()

    def _admit(self) -> None:
        """Give bytes to the requests at the head of the queue, until one does not fit. Drop cancelled requests."""
        while self._waiting:
            size, turn = self._waiting[0]
            if not turn.cancelled() and size > self._free:
                return
            self._waiting.popleft()
            if not turn.cancelled():
                self._free -= size
                turn.set_result(None)
