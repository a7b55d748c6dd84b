"""The driver's concurrency primitives for asyncio. They finish their clean-up, however often a task is cancelled."""

import asyncio
import inspect
import sys
from asyncio import sleep
from collections.abc import Callable, Coroutine
from contextlib import nullcontext, suppress
from math import inf
from typing import TYPE_CHECKING, Any, Final

from konductor_core.drivers.asyncio_runtime.ticks import call_within
from konductor_core.drivers.failures import no_answer
from konductor_core.values.clock import boottime

if TYPE_CHECKING:
    from collections.abc import AsyncGenerator, Awaitable

__all__ = [
    "CALLS_AT_ONCE",
    "AsyncBackground",
    "AsyncFlag",
    "AsyncLocal",
    "at_most",
    "call_back",
    "check_callback",
    "finish",
    "outlast",
    "sleep",
]

type Work[T] = Callable[[], Coroutine[Any, Any, T]]
CALLS_AT_ONCE: Final = 16
"""The limit of concurrent calls to one server."""
_CLEANUPS: Final[set[asyncio.Task[Any]]] = set()
"""The clean-ups that a client waits for before it closes its connections."""


def at_most(seconds: float) -> asyncio.Timeout:
    """Return `asyncio.timeout` for a time that may be infinite."""
    return asyncio.timeout(None if seconds == inf else seconds)


async def outlast(task: asyncio.Future[Any]) -> asyncio.CancelledError | None:
    """Wait until `task` has ended, even if cancelled. Return the first cancellation, for the caller to raise."""
    cancellation = None
    anyio = sys.modules.get("anyio")  # without a shield, it would cancel this task in every turn of the event loop
    with anyio.CancelScope(shield=True) if anyio else nullcontext():
        while not task.done():
            try:
                await asyncio.wait({task})
            except asyncio.CancelledError as error:
                cancellation = cancellation or error
    return cancellation


async def finish(work: Work[object], *, needs_connections: bool = True) -> None:
    """Run the clean-up `work` to its end, and only then raise any cancellation. `work` must end by itself.

    With `needs_connections`, a client that is closed meanwhile waits for the clean-up.
    """
    cancellation = None
    while True:
        task = asyncio.create_task(work())
        if needs_connections:
            _CLEANUPS.add(task)
            task.add_done_callback(_CLEANUPS.discard)
        cancellation = await outlast(task) or cancellation
        if not task.cancelled():  # `asyncio.run` cancels all tasks at its end, and then waits for the caller
            break
    # Read the error even if a cancellation replaces it, or asyncio would log that it was never retrieved.
    work_error = task.exception()
    if error := cancellation or work_error:
        raise error


def check_callback(function: object, name: str) -> None:
    """Do nothing. Unlike threads, asyncio accepts any callback, and awaits what an `async def` returns."""


async def call_back[T](function: Callable[[T], object], argument: T) -> None:
    """Call a callback of the user's program, and await its result if that is awaitable."""
    if inspect.isawaitable(result := function(argument)):
        await result


class AsyncFlag:
    """An event that can be awaited with a timeout."""

    def __init__(self) -> None:
        self._event = asyncio.Event()
        self.set, self.is_set = self._event.set, self._event.is_set

    async def wait(self, seconds: float = inf) -> bool:
        """Wait until the flag is set, at most `seconds`; return whether it is set."""
        with suppress(TimeoutError):
            async with at_most(seconds):
                await self._event.wait()
        return self.is_set()

    async def wait_until(self, end: float) -> bool:
        """Wait until the flag is set, at most until the moment `end` of the boot clock; return whether it is set."""
        cancel_check: Callable[[], object]

        def check_clock() -> None:  # a callback, because waking the task for each check would take much longer
            nonlocal cancel_check
            seconds_left = end - boottime()
            if seconds_left > 0:
                cancel_check = call_within(seconds_left, check_clock)
            else:
                timeout.reschedule(0)

        seconds = end - boottime()
        if seconds > 0:
            with suppress(TimeoutError):
                async with asyncio.timeout(None) as timeout:
                    cancel_check = call_within(seconds, check_clock)
                    try:
                        await self._event.wait()
                    finally:
                        cancel_check()
        return self.is_set()


class AsyncBackground:
    """Tasks that may outlast their callers."""

    def __init__(self) -> None:
        self._tasks: set[asyncio.Task[Any]] = set()

    def spawn[T](self, work: Work[T]) -> asyncio.Task[T]:
        """Run `work` in a task."""
        task = asyncio.create_task(work())
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        return task

    async def within[T](self, until: float, work: Work[T], late: Callable[[T], object] | None = None) -> T:
        """Return the result of `work`, or raise its error. Raises redis-py's `TimeoutError` at `until`.

        After a timeout the work goes on, and `late` gets its result: a slow connection still serves the next call.
        """

        def hand_over(ended: asyncio.Task[T]) -> None:
            if not ended.cancelled() and not ended.exception() and late is not None:
                late(ended.result())

        task = self.spawn(work)
        try:
            await asyncio.wait({task}, timeout=None if until == inf else until - boottime())
        except BaseException:
            task.cancel()
            task.add_done_callback(hand_over)
            raise
        if task.done() and not task.cancelled():
            return task.result()
        task.add_done_callback(hand_over)
        raise no_answer()

    def cancel(self) -> None:
        """Cancel all tasks."""
        for task in self._tasks:
            task.cancel()

    async def ended(self) -> None:
        """Wait until all tasks have ended, and the event loop has closed the connections that were aborted."""
        while self._tasks:
            self.cancel()  # again in each round, in case a task swallows a cancellation
            await asyncio.wait(self._tasks, timeout=0.05)
        await sleep(0)


class AsyncLocal[T]:
    """A value that each event loop creates for itself. It is closed at the latest when the loop ends."""

    def __init__(self, create: Callable[[], T], close: Callable[[T], Awaitable[object]]) -> None:
        self._create, self._close = create, close
        self._values: dict[asyncio.AbstractEventLoop, tuple[T, AsyncGenerator[None]]] = {}

    def get(self) -> T:
        """Return the value of the running event loop."""
        loop = asyncio.get_running_loop()
        if loop not in self._values:
            for closed_loop in [other for other in list(self._values) if other.is_closed()]:
                self._values.pop(closed_loop, None)  # in place, since other threads add loops meanwhile
            value = self._create()
            # Start an async generator, so that the event loop finalizes it, and thus closes the value, at its end.
            closer = _closing(self._close, value)
            with suppress(StopIteration):  # it has come to its `yield`
                closer.__anext__().send(None)
            self._values[loop] = value, closer
        return self._values[loop][0]

    async def close(self) -> None:
        """Close the value of the running event loop, also if the caller is cancelled."""
        value = self.get()

        async def close() -> None:
            await sleep(0)  # a task that was cancelled just now begins its clean-up
            cleanups = [task for task in list(_CLEANUPS) if task.get_loop() is asyncio.get_running_loop()]
            if cleanups:
                await asyncio.wait(cleanups)
            await self._close(value)

        await finish(close, needs_connections=False)


async def _closing[T](close: Callable[[T], Awaitable[object]], value: T) -> AsyncGenerator[None]:
    """Close a value when the event loop shuts down its generators, which `asyncio.run` does last."""
    try:
        yield
    finally:
        await close(value)
