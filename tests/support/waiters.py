"""Many waiters in one client, as threads or as tasks, for tests that treat both alike."""

import asyncio
import threading
from concurrent.futures import Future, ThreadPoolExecutor
from typing import TYPE_CHECKING, Any, Self

import pytest

from konductor_core import AsyncKonductor, Konductor
from konductor_core.drivers._async import multiplexer as async_multiplexer
from konductor_core.drivers._sync import multiplexer as sync_multiplexer
from konductor_core.storage import keys
from tests.support.servers import PATIENCE, until

if TYPE_CHECKING:
    from collections.abc import Callable

    import redis

__all__ = ["NAMESPACE", "Tasks", "Threads", "all_share", "await_listening", "both"]

NAMESPACE = "etl"


@pytest.fixture
def all_share(monkeypatch: pytest.MonkeyPatch) -> None:
    """Give no wait a connection of its own."""
    for module in (async_multiplexer, sync_multiplexer):
        monkeypatch.setattr(module, "OWN_CONNECTIONS", 0)


def await_listening(client: redis.Redis, count: int, *, but: set[str] | None = None) -> set[str]:
    """Wait until so many requests name a listener that is not in `but`; return those listeners."""
    found: list[Any] = []

    def are_listening() -> bool:
        named = [client.hget(key, "listener") for key in client.keys(keys.request(NAMESPACE, "*"))]
        found[:] = [listener for listener in named if listener and listener not in (but or ())]
        return len(found) >= count

    until(are_listening, f"{count} waiters have a listener")
    return set(found)


class Threads:
    """Each waiter enters a block, and adds its number to `served`."""

    multiplexer: Any = sync_multiplexer

    def __init__(self, url: Any) -> None:
        self.k: Any = Konductor(url, namespace=NAMESPACE)
        self.served: list[int] = []
        self.waits: list[Future[None]] = []
        self._threads = ThreadPoolExecutor(1000)

    def start(self, count: int, block: Callable[[Any, int], Any]) -> None:
        """Start waiters, whose context managers `block` makes of the client and their number."""
        for _ in range(count):
            self.waits.append(self._start(block, len(self.waits)))

    def _start(self, block: Callable[[Any, int], Any], number: int) -> Future[None]:
        def wait() -> None:
            with block(self.k, number):
                self.served.append(number)

        return self._threads.submit(wait)

    def finish(self) -> None:
        """Wait for all that were not cancelled, and raise the first error."""
        for wait in self.waits:
            until(wait.done, "the waiter has ended")
            if not wait.cancelled():
                wait.result()

    def close(self) -> None:
        self.k.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
        self._threads.shutdown()


class Tasks(Threads):
    """The same on an event loop, which has a thread of its own."""

    multiplexer = async_multiplexer

    def __init__(self, url: Any) -> None:
        self.k = AsyncKonductor(url, namespace=NAMESPACE)
        self.served, self.waits = [], []
        self._runner, self._ended = asyncio.Runner(loop_factory=asyncio.new_event_loop), asyncio.Event()
        self.loop = self._runner.get_loop()
        self._thread = threading.Thread(target=self._run, daemon=True)
        self._thread.start()

    def _run(self) -> None:
        with self._runner:
            self._runner.run(self._ended.wait())

    def _start(self, block: Callable[[Any, int], Any], number: int) -> Future[None]:
        async def wait() -> None:
            async with block(self.k, number):
                self.served.append(number)

        return asyncio.run_coroutine_threadsafe(wait(), self.loop)

    def close(self) -> None:
        asyncio.run_coroutine_threadsafe(self.k.close(), self.loop).result(PATIENCE)

    def __exit__(self, *_: object) -> None:
        self.loop.call_soon_threadsafe(self._ended.set)
        self._thread.join()


both = pytest.mark.parametrize("runtime", [Threads, Tasks])
