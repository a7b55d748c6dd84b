"""One timer for all callbacks of an event loop that must read the boot clock every `LOOK` seconds.

Timers stop while the machine sleeps, so no lease can just set one for its deadline. With a repeating timer each,
10,000 leases would keep their event loop too busy to renew them.
"""

import asyncio
from contextvars import Context, copy_context
from functools import partial
from typing import TYPE_CHECKING, Final
from weakref import WeakValueDictionary

from konductor_core.values.clock import LOOK

if TYPE_CHECKING:
    from collections.abc import Callable

__all__ = ["call_within"]


class _Tick:
    """Calls its callbacks once, `LOOK` seconds after it was made."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._loop = loop
        self.callbacks: dict[Callable[[], object], Context] = {}
        loop.call_later(LOOK, self._begin)

    def _begin(self) -> None:
        del _TICKS[id(self._loop)]
        self._call_all()

    def _call_all(self) -> None:
        try:
            while self.callbacks:
                callback, context = self.callbacks.popitem()
                context.run(callback)
        finally:
            if self.callbacks:  # one has raised
                self._loop.call_soon(self._call_all)


_TICKS: Final[WeakValueDictionary[int, _Tick]] = WeakValueDictionary()
"""The next tick for the ID of each event loop. A strong reference would keep a loop that has ended in memory."""


def call_within(seconds: float, callback: Callable[[], object]) -> Callable[[], object]:
    """Call `callback` once, after at most `seconds` and at most `LOOK`. Return a function that cancels the call."""
    loop = asyncio.get_running_loop()
    if round(seconds, 6) < LOOK:  # `now + LOOK - now` may be a little less than `LOOK`
        return loop.call_later(seconds, callback).cancel
    tick = _TICKS.get(id(loop)) or _TICKS.setdefault(id(loop), _Tick(loop))
    tick.callbacks[callback] = copy_context()
    return partial(tick.callbacks.pop, callback, None)
