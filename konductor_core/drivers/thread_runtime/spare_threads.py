"""Threads that start with a process's first lease, and work only while no other thread can start.

A container may reach its limit of threads long after it has acquired a lock, and must still renew that lock.
"""

import sys
from collections import deque
from typing import TYPE_CHECKING, Final

from konductor_core.drivers.thread_runtime.runtime import Flag, Local, spawn

if TYPE_CHECKING:
    from collections.abc import Callable

__all__ = ["FOR_CALLBACKS", "FOR_CALLS", "SpareThread"]


class SpareThread:
    """A thread that runs jobs in the order of their submission."""

    def __init__(self) -> None:
        self._jobs: deque[Callable[[], object]] = deque()
        self._wake = Flag()
        self._has_started = False

    def start(self) -> bool:
        """Start the thread unless that was done before. Return whether it runs."""
        self._has_started = self._has_started or spawn(self._run)
        return self._has_started

    def submit(self, job: Callable[[], object]) -> bool:
        """Have the thread run `job`. Return False if the thread could never start."""
        if not self.start():
            return False
        self._jobs.append(job)
        self._wake.set()
        return True

    def _run(self) -> None:
        while True:
            wake = self._wake = Flag()  # before reading the jobs, or one that is added in between would not run
            while self._jobs:
                try:
                    self._jobs.popleft()()
                except BaseException:  # noqa: BLE001 - not even `sys.exit()` in a callback may end the thread
                    sys.excepthook(*sys.exc_info())
            wake.wait()


FOR_CALLS: Final = Local(SpareThread, close=lambda _: None)
"""Makes calls to Redis, such as renewals."""
FOR_CALLBACKS: Final = Local(SpareThread, close=lambda _: None)
"""Calls the program's `on_lost`, which may be slow and so must not share a thread with renewals."""
