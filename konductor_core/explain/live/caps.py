"""The cap of a semaphore, its `maxPerNamespace`: what each namespace uses, and which waiters that holds back."""

from __future__ import annotations

from collections import Counter, defaultdict
from typing import TYPE_CHECKING

from konductor_core.models.semaphore import SemaphoreStatus

if TYPE_CHECKING:
    from konductor_core.models import Status, Waiter

__all__ = ["Cap", "cap_of"]


def cap_of(status: Status | None) -> int | None:
    """Return the most permits that one namespace may use, or None."""
    return status.spec.max_per_namespace if isinstance(status, SemaphoreStatus) else None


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
                if status.spec.policy == "Strict" or waiter.since_ms + status.spec.max_bypass_ms <= status.now_ms:
                    blocked.add(waiter.namespace)
        self.next = next((each.position for each in status.waiters if each.position not in self.passed), 0)
        """The position of the first waiter that is not passed, or 0."""

    def is_exceeded_by(self, waiter: Waiter) -> bool:
        """True if a waiter's namespace would use too many permits with those that it asks for."""
        return self.used[waiter.namespace] + waiter.permits > self.permits
