"""Warns about an *abandoned* lease: one that is still renewed, although the program can no longer release it.

A task that calls `mutex.lock()` and fails before its `unlock()` keeps the mutex for the life of its process. To stop
the renewals would be unsafe, since work may still rely on the lock. So the library only warns.

The renewals refer to the lease, which therefore never becomes garbage. The program gets a *twin* instead: a second
object with the same `__dict__`, to which the library has only a weak reference.
"""

import logging
import threading
import warnings
import weakref
from math import inf
from typing import Any, Final

__all__ = ["Reachability", "warn_abandoned"]

GRACE_SECONDS: Final = 1.0
"""How long a lease must be out of reach. A program whose `main()` has just returned is about to exit."""


class Reachability[L]:
    """The ways in which a program can still release a lease: by its twin, through its handle, or by its holder name."""

    def __init__(self, lease: L, handle_leases: object) -> None:
        """`handle_leases` lives as long as the handle that has acquired the lease. It is None for `acquire_all`."""
        self.lease = weakref.ref(lease)
        """The object that the library uses."""
        self._twin: weakref.ref[L] | None = None
        self._handle_leases = None if handle_leases is None else weakref.ref(handle_leases)
        self._unreachable_since = inf
        self.may_warn = True
        """False after the warning, and once the program has read the holder name."""

    def twin_of(self, lease: L) -> L:
        """Return the twin that the program has, or else a new one."""
        twin = self._twin() if self._twin else None
        if twin is None:
            twin = object.__new__(type(lease))
            twin.__dict__ = lease.__dict__
            self._twin = weakref.ref(twin)
        return twin

    def is_warning_due(self, taker: object, now: float) -> bool:
        """Return True, once, if the lease is abandoned. `taker` is the thread or task that has acquired it."""
        if not self.may_warn or self._is_reachable(taker):
            self._unreachable_since = inf
            return False
        self._unreachable_since = min(self._unreachable_since, now)
        if now - self._unreachable_since < GRACE_SECONDS or _is_exiting():
            return False
        self.may_warn = False
        return True

    def _is_reachable(self, taker: object) -> bool:
        if self._twin and self._twin() is not None:
            return True
        # A handle's `unlock()` finds only the leases of the calling thread or task.
        has_handle = self._handle_leases is not None and self._handle_leases() is not None
        return has_handle and _can_still_run(taker)


def _can_still_run(taker: Any) -> bool:  # noqa: ANN401 - a thread of any library, a task, or neither
    if taker is threading.main_thread():
        return True  # after its end, it runs the exit handlers
    if hasattr(taker, "is_alive"):
        try:
            return bool(taker.is_alive())
        except RuntimeError:  # it has ended, and `threading` had not started it
            return False
    return hasattr(taker, "done") and not taker.done()


def _is_exiting() -> bool:
    """Return whether only exit handlers and daemon threads are left of the program."""
    return not any(not thread.daemon and thread.is_alive() for thread in threading.enumerate())


def warn_abandoned(ref: str, holder: str) -> None:
    """Log that a lease is abandoned, and give a `ResourceWarning`, which Python hides by default."""
    text = (
        f"{ref} is still held and renewed as {holder}, but the program can no longer release it. "
        "Use a `with` block, or keep the lease in a variable to hold it until the process exits"
    )
    logging.getLogger("konductor_core").warning(text)
    warnings.warn(text, ResourceWarning, stacklevel=1)
