"""One thread that calls periodic checks for all leases of a process.

Starting a thread for each lease would take longer than a call to Redis.
"""

import _thread
import atexit
from collections import deque
from collections.abc import Callable
from math import inf
from typing import Final

from konductor_core.drivers.thread_runtime.runtime import Flag, scheduler
from konductor_core.values.clock import boottime

__all__ = ["poll"]

POLL_INTERVAL: Final = 0.25
"""Seconds."""

type Check = Callable[[], float | None]
"""Returns the moment of the boot clock by which it must be called again, or None if it is done. It must not block."""


class _Poller:
    """Calls the checks in a loop, and sleeps until the earliest is due."""

    def __init__(self) -> None:
        self._new: deque[Check] = deque()
        self._wakes_at = inf
        self._is_ending = False
        self._wake, self._ended = Flag(), Flag()

    def add(self, check: Check, due: float) -> None:
        self._new.append(check)
        if due < self._wakes_at:
            self._wake.set()

    def run(self) -> None:
        checks: list[Check] = []
        while True:
            # Reset both before taking the new checks, or one that is added in between could be called too late.
            self._wake, self._wakes_at = Flag(), inf
            if self._is_ending:
                break
            while self._new:
                checks.append(self._new.popleft())
            due_times = {check: due for check in checks if (due := check()) is not None}
            had_checks = bool(checks)
            checks = list(due_times)
            if had_checks:  # a program that takes one lease after the other need not wake this thread for each
                self._wakes_at = min([boottime() + POLL_INTERVAL, *due_times.values()])
            self._wake.wait(self._wakes_at - boottime())
        self._ended.set()

    def end(self) -> None:
        """End the thread at exit. Left to the interpreter, that may fail where no more files can be opened."""
        if _POLLERS.get(scheduler()) is self:  # a forked child has the hooks of its parent
            self._is_ending = True
            self._wake.set()
            self._ended.wait(1.0)


_POLLERS: Final[dict[tuple[int, type], _Poller]] = {}
"""The poller for each value of `scheduler()`. A forked child needs its own."""


def poll(check: Check, due: float) -> None:
    """Call `check` by the moment `due`, and then at least every `POLL_INTERVAL` seconds until it returns None.

    Raises `RuntimeError` if the thread cannot start.
    """
    poller = _POLLERS.get(scheduler())
    if poller is None:
        poller = _Poller()
        _thread.start_new_thread(poller.run, ())
        _POLLERS[scheduler()] = poller
        atexit.register(poller.end)
    poller.add(check, due)
