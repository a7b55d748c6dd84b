"""Decides which waiters of a queue may be overtaken.

Under the policy `Backfill`, smaller requests overtake a waiter until it has waited for `maxBypass`. A semaphore's *cap*
is its `maxPerNamespace`. If `team-a` has used up its cap, the waiters of `team-b` overtake those of `team-a`.
"""

from collections import Counter, defaultdict
from typing import TYPE_CHECKING, cast

from konductor_core.models.semaphore import SemaphoreStatus
from konductor_core.values.programs import program_of

if TYPE_CHECKING:
    from konductor_core.models import LockSpec, PermitStatus, SemaphoreSpec, Status, Waiter

__all__ = ["Cap", "cap_of", "lets_pass", "terms"]


def cap_of(status: Status | None) -> int | None:
    """Return the most permits that one namespace may use, or None."""
    return status.spec.max_per_namespace if isinstance(status, SemaphoreStatus) else None


def terms(status: PermitStatus) -> SemaphoreSpec | LockSpec:
    """Return the spec, typed as that of a kind with permits and a queue policy."""
    return cast("SemaphoreSpec | LockSpec", status.spec)


def lets_pass(status: PermitStatus, since_ms: int) -> bool:
    """Return whether smaller requests may pass a request that has waited since this moment."""
    return terms(status).policy == "Backfill" and since_ms + terms(status).max_bypass_ms > status.now_ms


class Cap:
    """The effect of a semaphore's cap on its queue, as `lua/lib/contenders.lua` applies it.

    The object's own namespace has the name "" here.
    """

    def __init__(self, status: SemaphoreStatus, permits: int) -> None:
        self.permits = permits
        self.holders: dict[str, list[str]] = defaultdict(list)
        self.used: Counter[str] = Counter()
        """The permits in use, by namespace."""
        for lease in status.holders:
            self.holders[lease.namespace].append(program_of(lease.holder, {lease.pod}, lease.process))
            self.used[lease.namespace] += lease.permits
        for row in status.namespaces:  # both `holders` and `namespaces` may be incomplete
            self.used["" if row.namespace == status.namespace else row.namespace] = row.in_use
        self.passed: set[int] = set()
        """The queue positions of the waiters that other namespaces overtake."""
        blocked: set[str] = set()
        for waiter in status.waiters:
            if waiter.namespace in blocked or self.is_exceeded_by(waiter):
                self.passed.add(waiter.position)
                if not lets_pass(status, waiter.since_ms):
                    blocked.add(waiter.namespace)
        self.next = next((waiter.position for waiter in status.waiters if waiter.position not in self.passed), 0)
        """The position of the first waiter that is not overtaken, or 0."""

    def is_exceeded_by(self, waiter: Waiter) -> bool:
        """Return whether granting a waiter's request would take its namespace above the cap."""
        return self.used[waiter.namespace] + waiter.permits > self.permits
