"""Barriers and wait groups that cannot open, because Jobs have failed for good: their metric and their Event."""

from __future__ import annotations

from typing import TYPE_CHECKING

from konductor_core.explain.live import graph
from konductor_core.explain.live.sentences import named

if TYPE_CHECKING:
    from konductor_core.controller.datastore.store import Store
    from konductor_core.controller.observability.events import Notices
    from konductor_core.controller.observability.monitoring import Metrics
    from konductor_core.controller.watches.view import View
    from konductor_core.values.identity import ObjectRef

__all__ = ["Blocked"]


class Blocked:
    """Contains the objects and keys that cannot open."""

    def __init__(self, view: View, store: Store, notices: Notices, metrics: Metrics) -> None:
        self._view = view
        self._store = store
        self._notices = notices
        self._metrics = metrics
        self._lost: dict[ObjectRef, int] = {}
        self._told: dict[ObjectRef, str] = {}

    def __contains__(self, target: ObjectRef) -> bool:
        return target in self._lost

    async def note(self, target: ObjectRef, lost: int) -> None:
        """Take over the number of arrivals without which an object cannot open, 0 if it can."""
        if lost:
            self._lost[target] = lost
            self._measure(target.parent)
            await self._tell(target)
        elif self._lost.pop(target, 0):
            self._measure(target.parent)
            self._told.pop(target, None)

    def _measure(self, key: ObjectRef) -> None:
        """Update the metric of an object, which is about all its keys."""
        labels = str(key.kind), key.namespace, key.name
        if total := sum(count for each, count in self._lost.items() if each.parent == key):
            self._metrics.failed_arrivals.labels(*labels).set(total)
        else:
            self._metrics.failed_arrivals.remove(*labels)

    async def _tell(self, target: ObjectRef) -> None:
        """Write an Event about the object, unless it has one on these failures."""
        resource, status = self._view.resource(target.parent), await self._store.glance(target)
        failures = [each for each in graph.failures(status) if each.lost and each.needs_action]
        identity = f"{target} {sorted({(each.job, each.at_ms) for each in failures})}"
        if resource is None or not failures or self._told.get(target) == identity:
            return
        subject = f"Key {target.key}" if target.key else "It"
        others = f" Also failed: {named([each.shown for each in failures[1:]])}." if failures[1:] else ""
        text = f"{subject} cannot open, because {failures[0].sentence(target.namespace)}.{others}"
        await self._notices.tell(target.parent, resource.uid, "CannotOpen", text, identity=identity)
        self._told[target] = identity
