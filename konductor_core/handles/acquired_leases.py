"""Remembers the leases that were acquired through one handle, so that `unlock()` finds the lease of `lock()`."""

import logging
from typing import TYPE_CHECKING, Final

from konductor_core.settings.callers import asking_thread_or_task, current_thread_or_task

if TYPE_CHECKING:
    from konductor_core.handles.lease_base import LeaseBase

__all__ = ["AcquiredLeases", "warn_ended_before", "warn_nothing_released", "warn_other_released"]


MIN_LEASES_FOR_SWEEP: Final = 64
"""With so many leases, `add` forgets those that have ended without a release."""

_log: Final = logging.getLogger("konductor_core")


class AcquiredLeases[H: LeaseBase]:
    """The leases of a handle, oldest first. A lease removes itself when Redis has answered its release."""

    def __init__(self) -> None:
        self._leases: dict[H, None] = {}
        self._sweep_size = MIN_LEASES_FOR_SWEEP

    def __reduce__(self) -> tuple[type, tuple[()]]:
        return AcquiredLeases, ()  # a pickled copy has acquired nothing

    def add(self, lease: H) -> None:
        """Add a new lease. Whenever the number of leases has about doubled, forget those that have ended."""
        if len(self._leases) >= self._sweep_size:
            for earlier in list(self._leases):
                if not earlier.expires_in:
                    self._leases.pop(earlier, None)
            self._sweep_size = MIN_LEASES_FOR_SWEEP + 2 * len(self._leases)
        lease._listed_in = self._leases  # noqa: SLF001 - our own
        self._leases[lease] = None

    def own(self, token: int | None) -> H | None:
        """Return the newest lease of the running thread or task, or None. With a `token`, only that lease counts.

        If the running task has none, try the task that made the call: `shield` and `wait_for` run it in another one.
        """
        for caller in (current_thread_or_task(), asking_thread_or_task()):
            for lease in reversed(list(self._leases)):
                if lease._taker is caller and lease.is_ours and token in {None, lease.token}:  # noqa: SLF001 - our own
                    return lease
        return None


def warn_nothing_released(ref: str) -> None:
    """Log that a release has found no lease."""
    _log.warning(
        "nothing was released: %s is not held by this thread or task through this handle. "
        "To release elsewhere, keep the lease that the acquire returns, and call lease.release()",
        ref,
    )


def warn_ended_before(ref: str) -> None:
    """Log that a release has found the caller's lease lost."""
    _log.warning(
        "the lease on %s had ended before its release, so others may have held it meanwhile. "
        "Use a `with` block, which renews the lease and raises LeaseLost",
        ref,
    )


def warn_other_released(ref: str, holder: str) -> None:
    """Log that a release has ended the lease of the default holder, and not the caller's own."""
    _log.warning(
        "the lease of %s on %s was released, and the lease that this thread or task has acquired stays held. "
        "Say which one you mean: release(holder), or lease.release()",
        holder,
        ref,
    )
