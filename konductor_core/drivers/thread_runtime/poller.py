"""One thread that calls periodic checks for all leases of a process.

Starting a thread for each lease would take longer than a call to Redis.
"""

import _thread
import os
import sys
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from math import inf
from typing import Final

from konductor_core.drivers.thread_runtime.runtime import Flag, scheduler, spawn
from konductor_core.values.clock import boottime

__all__ = ["poll", "stop_polling"]

POLL_INTERVAL: Final = 0.25
"""Seconds."""

type Check = Callable[[], float | None]
"""Returns the moment of the boot clock by which it must be called again, or None if it is done. It must not block.

A check that raises is not called again, so it must first tell its lease of the failure.
"""


def _call(check: Check) -> float | None:
    """Return the result of a check. If the check raises, print the traceback and return None."""
    try:
        return check()
    except BaseException:  # noqa: BLE001 - not even `sys.exit()` in `on_lost` may end the renewals of other leases
        print_traceback = partial(sys.excepthook, *sys.exc_info())
        with suppress(BaseException):
            if not spawn(print_traceback):  # the program's hook may block
                print_traceback()
        return None


class _Poller:
    """Calls all checks in a *round* every `POLL_INTERVAL`, and between two rounds only the checks that are due."""

    def __init__(self) -> None:
        self._checks: dict[Check, None] = {}
        self._urgent: dict[Check, float] = {}
        """The checks that are due before the next round, with their moments."""
        self._last_round = -inf
        self._wakes_at = inf
        self._wake = Flag()

    def add(self, check: Check, due: float) -> None:
        self._checks[check] = None
        self._plan(check, due)
        if due <= self._wakes_at:
            self._wake.set()

    def remove(self, check: Check) -> None:
        self._checks.pop(check, None)
        self._urgent.pop(check, None)

    def run(self) -> None:
        process = os.getpid()
        was_woken = True
        while os.getpid() == process:  # under gevent, a forked child inherits this loop
            # Reset both before reading the checks, or one that is added in between could be called too late.
            self._wake, self._wakes_at = Flag(), inf
            for check in self._due_checks():
                self._urgent.pop(check, None)
                due = _call(check)
                if due is None:
                    self.remove(check)
                else:
                    self._plan(check, due)
            if self._checks or was_woken:  # a program that takes one lease after the other need not wake it for each
                self._wakes_at = min([self._last_round + POLL_INTERVAL, *self._urgent.copy().values()])
                was_woken = self._wake.wait(min(self._wakes_at - boottime(), POLL_INTERVAL))
            else:
                was_woken = self._wake.wait()

    def _due_checks(self) -> list[Check]:
        now = boottime()
        if 0 <= now - self._last_round < POLL_INTERVAL:
            return [check for check, due in self._urgent.copy().items() if due <= now]
        self._last_round = now
        return list(self._checks)

    def _plan(self, check: Check, due: float) -> None:
        if due < self._last_round + POLL_INTERVAL:
            self._urgent[check] = due


_POLLERS: Final[dict[tuple[int, type], _Poller]] = {}
"""The poller for each value of `scheduler()`. A forked child needs its own."""


def poll(check: Check, due: float) -> None:
    """Call `check` by the moment `due`, and then at least every `POLL_INTERVAL` seconds until it returns None.

    A check that is polled already only gets the new moment. Raises `RuntimeError` if the thread cannot start.
    """
    poller = _POLLERS.get(scheduler())
    if poller is None:
        poller = _Poller()
        _thread.start_new_thread(poller.run, ())
        _POLLERS[scheduler()] = poller
    poller.add(check, due)


def stop_polling(check: Check) -> None:
    """Forget a check that would return None from now on."""
    if poller := _POLLERS.get(scheduler()):
        poller.remove(check)
