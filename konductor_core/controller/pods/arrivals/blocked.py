"""Barriers and wait groups that cannot open, because Jobs have failed for good: their metric and their Event."""

from __future__ import annotations

from typing import TYPE_CHECKING

from konductor_core.explain.live import statuses
from konductor_core.explain.live.past_failures import awaited_through, is_past_failure
from konductor_core.explain.live.sentences import named
from konductor_core.flows.reading import gated_pods

if TYPE_CHECKING:
    from konductor_core.controller.datastore.store import RedisStore
    from konductor_core.controller.observability.events import EventRecorder
    from konductor_core.controller.observability.monitoring import Metrics
    from konductor_core.controller.watches.cluster_cache import ClusterCache
    from konductor_core.models import Status
    from konductor_core.values.identity import ObjectRef

__all__ = ["BlockedLatches"]


class BlockedLatches:
    """Contains the objects and keys that cannot open."""

    def __init__(self, cache: ClusterCache, store: RedisStore, recorder: EventRecorder, metrics: Metrics) -> None:
        self._cache = cache
        self._store = store
        self._recorder = recorder
        self._metrics = metrics
        self._lost: dict[ObjectRef, int] = {}
        """The arrivals that count for the alert. A past failure stays with 0, because a waiter may still come."""
        self._behind_gates: dict[ObjectRef, set[ObjectRef]] = {}
        self._told: dict[ObjectRef, str] = {}

    def __contains__(self, target: ObjectRef) -> bool:
        return target in self._lost

    def note_gate(self, gate: ObjectRef, status: Status | None) -> None:
        """Take over what the waiters of a gate need."""
        if awaited := awaited_through(status):
            self._behind_gates[gate] = awaited
        else:
            self._behind_gates.pop(gate, None)

    async def note(self, target: ObjectRef, lost: int) -> None:
        """Take over the number of arrivals without which an object cannot open, 0 if it can."""
        if lost:
            status = await self._store.read_summary(target)
            self._lost[target] = 0 if await self._is_past(target, status) else lost
            self._measure(target.parent)
            await self._tell(target, status)
        elif self._lost.pop(target, None) is not None:
            self._measure(target.parent)
            self._told.pop(target, None)

    async def _is_past(self, target: ObjectRef, status: Status | None) -> bool:
        if not is_past_failure(status):  # this saves the read
            return False
        gated = await self._store.run(gated_pods.read(target.namespace))
        awaited = {unmet.check.ref for pod in gated for unmet in pod.unmet}
        return is_past_failure(status, awaited.union(*self._behind_gates.values()))

    def _measure(self, key: ObjectRef) -> None:
        """Update the metric of an object, which is about all its keys."""
        labels = str(key.kind), key.namespace, key.name
        if total := sum(count for each, count in self._lost.items() if each.parent == key):
            self._metrics.failed_arrivals.labels(*labels).set(total)
        else:
            self._metrics.failed_arrivals.remove(*labels)

    async def _tell(self, target: ObjectRef, status: Status | None) -> None:
        """Write an Event about the object, unless it has one on these failures."""
        resource = self._cache.resource(target.parent)
        failures = [each for each in statuses.failures(status) if each.lost and each.needs_action]
        identity = f"{target} {sorted({(each.job, each.at_ms) for each in failures})}"
        if resource is None or not failures or self._told.get(target) == identity:
            return
        subject = f"Key {target.key}" if target.key else "It"
        others = f" Also failed: {named([each.shown for each in failures[1:]])}." if failures[1:] else ""
        text = f"{subject} cannot open, because {failures[0].sentence(target.namespace)}.{others}"
        await self._recorder.emit(target.parent, resource.uid, "CannotOpen", text, identity=identity)
        self._told[target] = identity
