"""Which waiters may be passed: by the policy of their queue, and by the cap of a semaphore, its `maxPerNamespace`."""

from __future__ import annotations

from collections import Counter, defaultdict
from typing import TYPE_CHECKING, cast

from konductor_core.models.semaphore import SemaphoreStatus

if TYPE_CHECKING:
    from konductor_core.models import LockSpec, PermitStatus, SemaphoreSpec, Status, Waiter

__all__ = ["Cap", "cap_of", "lets_pass", "terms"]


def cap_of(status: Status | None) -> int | None:
    """Return the most permits that one namespace may use, or None."""
    return status.spec.max_per_namespace if isinstance(status, SemaphoreStatus) else None


def terms(status: PermitStatus) -> SemaphoreSpec | LockSpec:
    """Return the spec. Every kind that grants permits has permits and a policy."""
    return cast("SemaphoreSpec | LockSpec", status.spec)


def lets_pass(status: PermitStatus, since_ms: int) -> bool:
    """Tell if smaller requests may pass a request that has waited since this moment."""
    return terms(status).policy == "Backfill" and since_ms + terms(status).max_bypass_ms > status.now_ms


class Cap:
    """The cap in one snapshot, as `lua/lib/contenders.lua` applies it. An empty namespace is the object's own."""

    def __init__(self, status: SemaphoreStatus, permits: int) -> None:
        self.permits = permits
        self.holders: dict[str, list[str]] = defaultdict(list)
        self.used: Counter[str] = Counter()
        for lease in status.holders:
            self.holders[lease.namespace].append(lease.holder)
            self.used[lease.namespace] += lease.permits
        for row in status.namespaces:  # either list may be incomplete
            self.used["" if row.namespace == status.namespace else row.namespace] = row.in_use
        self.passed: set[int] = set()
        """The positions of the waiters that those of other namespaces pass."""
        blocked: set[str] = set()
        for waiter in status.waiters:
            if waiter.namespace in blocked or self.is_exceeded_by(waiter):
                self.passed.add(waiter.position)
                if not lets_pass(status, waiter.since_ms):
                    blocked.add(waiter.namespace)
        self.next = next((each.position for each in status.waiters if each.position not in self.passed), 0)
        """The position of the first waiter that is not passed, or 0."""

    def is_exceeded_by(self, waiter: Waiter) -> bool:
        """True if a waiter's namespace would use too many permits with those that it asks for."""
        return self.used[waiter.namespace] + waiter.permits > self.permits
