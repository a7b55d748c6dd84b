"""Tells whether a Unix session still has a process.

A *session* is all that a terminal, service or container has started, however deep. Its ID is the PID of its first
process, the *leader*. The kernel gives that number to no new process while the session has any process left.
"""

import os

from konductor_core.settings.callers import output_of_ps, read_process
from konductor_core.values.interruptions import reraise_interruption
from konductor_core.values.process import read

__all__ = ["Session", "session_of"]


def session_of(pid: int) -> int | None:
    """Return the ID of a process's session, or None if the process has ended."""
    try:
        return os.getsid(pid)
    except OSError as error:
        reraise_interruption(error)  # do not swallow what a signal handler has raised
        return None


class Session:
    """A session of this machine. `known_start` is the start time of any process that it has had."""

    def __init__(self, session_id: int, known_start: int) -> None:
        self.id = session_id
        self._known_start = known_start
        self._last_seen = session_id
        """The process to look at first."""

    def has_ended(self) -> bool:
        """Return whether the session has no process left. Return False if that is unknown."""
        if session_of(self.id) is not None and (leader := read_process(self.id)):
            return leader.start > self._known_start  # a later process has got the number
        if self._has(self._last_seen):
            return False
        # A process may start another and exit while the first list is read. The second list has its child.
        return self._is_empty() and self._is_empty()

    def _is_empty(self) -> bool:
        pids = _list_processes()
        for pid in pids:
            if self._has(pid):
                self._last_seen = pid
                return False
        return bool(pids)

    def _has(self, pid: int) -> bool:
        # The ID 0 stands for a session that began outside this container, and `getsid` takes it for this process.
        return pid > 0 and session_of(pid) == self.id and read_process(pid) is not None


def _list_processes() -> list[int]:
    """Return the IDs of all processes, or none if they cannot be listed."""
    has_proc = bool(read("/proc/self/stat"))
    names = os.listdir("/proc") if has_proc else output_of_ps("-A", "-o", "pid=").split()  # noqa: PTH208 - slow import
    return [int(name) for name in names if name.isdecimal()]
