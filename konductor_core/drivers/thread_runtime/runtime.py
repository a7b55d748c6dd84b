"""The driver's concurrency primitives for threads. They stay usable when a signal handler raises inside them.

`threading.Event` does not: the exception may leave its lock held for good. Names of the standard library are looked up
at each use, because gevent and eventlet may replace them after this module was imported.
"""

import _thread
import contextvars
import inspect
import os
import socket
import sys
import threading
import time
from math import inf
from typing import TYPE_CHECKING, Final

from konductor_core.drivers.failures import no_answer
from konductor_core.drivers.thread_runtime.forks import prepare_for_forks
from konductor_core.values.clock import LOOK, boottime
from konductor_core.values.interruptions import tolerate

if TYPE_CHECKING:
    from collections.abc import Callable

__all__ = [
    "CALLS_AT_ONCE",
    "Background",
    "Flag",
    "Local",
    "call_back",
    "check_callback",
    "finish",
    "scheduler",
    "sleep",
    "spawn",
]

CALLS_AT_ONCE: Final = 32
"""The limit of concurrent calls to one server. Usual thread pools stay within it."""

prepare_for_forks()


def sleep(seconds: float) -> None:
    """Let other threads run."""
    time.sleep(seconds)  # noqa: TID251 - the backoff between two attempts


def spawn(work: Callable[[], object]) -> bool:
    """Run `work` in a new thread. Return False if none can start: there are too many, or the interpreter exits."""
    with tolerate(RuntimeError):
        if not sys.is_finalizing():
            _thread.start_new_thread(work, ())  # `threading.Thread` waits for an Event when it starts
            return True
    return False


def finish(work: Callable[[], object]) -> None:
    """Run the clean-up `work`. Another signal's exception interrupts it, so that a second Ctrl-C ends a program."""
    work()


def check_callback(function: object, name: str) -> None:
    """Raise `TypeError` for a callback that is an `async def`: a thread has no event loop that would run it."""
    if function is not None and any(map(inspect.iscoroutinefunction, (function, type(function).__call__))):
        raise TypeError(f"{name} is async: use a plain function, or an AsyncKonductor")


def call_back[T](function: Callable[[T], object], argument: T) -> None:
    """Call a callback of the program."""
    function(argument)


def scheduler() -> tuple[int, type]:
    """Return a value that changes when threads and sockets cannot be used any more: by a fork, or by gevent's patch."""
    return os.getpid(), socket.socket


class Flag:
    """An event that one thread waits for."""

    def __init__(self) -> None:
        self._set = False
        self._unset = threading.Lock()
        """Locked until the flag is set, so that `wait` can block on it."""
        self._unset.acquire()

    def set(self) -> None:
        """Set the flag, and wake the thread that waits for it."""
        was_set, self._set = self._set, True  # neither a signal nor another thread comes between these lines
        if not was_set:
            self._unset.release()

    def is_set(self) -> bool:
        """Return whether the flag is set."""
        return self._set

    def wait(self, seconds: float = inf) -> bool:
        """Wait until the flag is set, at most `seconds`; return whether it is set."""
        return self._set or self._unset.acquire(timeout=-1 if seconds == inf else max(0.0, seconds)) or self._set

    def wait_until(self, end: float) -> bool:
        """Wait until the flag is set, at most until the moment `end` of the boot clock; return whether it is set."""
        while (seconds_left := end - boottime()) > 0:
            if self.wait(min(seconds_left, LOOK)):
                break
        return self._set


class Background:
    """Work that may outlast its caller. A thread cannot be cancelled: it ends when its connection does."""

    def spawn(self, work: Callable[[], object]) -> bool:
        """Run `work` in a thread. Return False if none can start."""
        return spawn(work)

    def within[T](
        self,
        until: float,
        work: Callable[[], T],
        late: Callable[[T], object] | None = None,
        timeout: Callable[[], Exception] = no_answer,
    ) -> T:
        """Return the result of `work`, or raise its error. At the deadline `until`, raise `timeout()`.

        Resolving a name cannot be interrupted, and redis-py loses a signal's exception while it connects. So the work
        gets a thread, and `late` gets a result that the caller has not waited for. If no thread can start, the work
        runs in the calling thread for as long as it takes.
        """
        if until == inf:
            return work()
        results: list[T] = []
        errors: list[BaseException] = []
        done = Flag()
        context = contextvars.copy_context()
        decided = threading.Lock()  # taken by the thread when it has ended in time, else by the caller

        def run() -> None:
            try:
                results.append(context.run(work))
            except BaseException as error:  # noqa: BLE001 - raised by the caller
                errors.append(error)
            if decided.acquire(blocking=False):
                done.set()
            elif results and late is not None:
                late(results[0])

        if not spawn(run):
            return work()
        try:
            done.wait(until - boottime())
        finally:
            is_late = decided.acquire(blocking=False)
        if is_late:
            raise timeout()
        if errors:
            raise errors.pop()
        return results[0]

    def cancel(self) -> None:
        """Do nothing, since a thread cannot be cancelled."""

    def ended(self) -> None:
        """Return at once. Only asyncio waits for its background work."""


class Local[T]:
    """A value that each process creates for itself."""

    def __init__(self, create: Callable[[], T], close: Callable[[T], object]) -> None:
        self._create, self._close = create, close
        self._values: dict[tuple[int, type], T] = {}
        self._is_closed = False

    def get(self) -> T:
        """Return the value of this process."""
        key = scheduler()
        value = self._values.get(key)
        if value is None:
            value = self._values.setdefault(key, self._create())
            self._values = {key: value}
            if self._is_closed:
                self._close(value)
        return value

    def close(self) -> None:
        """Close the value of this process, and those of its later children."""
        self._is_closed = True
        self._close(self.get())
