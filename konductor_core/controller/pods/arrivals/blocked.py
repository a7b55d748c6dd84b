"""Reports barriers and wait groups that cannot open because Jobs have failed for good, in a metric and an Event.

A *past failure* is a failed run that nothing waits for, and after which a later run has succeeded. The metric leaves it
out, so that it raises no alert.

A *run* is one execution of a pipeline, such as tonight's. It has its own *key*: its own copy of a keyed barrier or wait
group. An *arrival* is the counting of a pod there, and is *lost* if the pod's Job has failed for good. A `status` is a
snapshot of an object or a key, as read from Redis.
"""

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
    """The set of barriers, wait groups and keys that cannot open. It keeps their metric and Events up to date."""

    def __init__(
        self, cache: ClusterCache, store: RedisStore, recorder: EventRecorder, metrics: Metrics | None
    ) -> None:
        self._cache = cache
        self._store = store
        self._recorder = recorder
        self._metrics = metrics
        self._missing_arrivals: dict[ObjectRef, int] = {}
        """For each object or key that cannot open, the lost arrivals that the metric counts. A past failure stays with
        0, as a waiter may still come.
        """
        self._awaited_by_gates: dict[ObjectRef, set[ObjectRef]] = {}
        """For each Gate with waiters, the objects of its unmet conditions."""
        self._event_identities: dict[ObjectRef, str] = {}
        """The identity of the last Event about each object or key."""

    def __contains__(self, target: ObjectRef) -> bool:
        return target in self._missing_arrivals

    def note_gate(self, gate: ObjectRef, status: Status | None) -> None:
        """Record which objects the waiters of a Gate still need. A failure of those objects is no past failure."""
        if awaited := awaited_through(status):
            self._awaited_by_gates[gate] = awaited
        else:
            self._awaited_by_gates.pop(gate, None)

    async def note(self, target: ObjectRef, lost: int) -> None:
        """Record the number of `lost` arrivals without which an object or key cannot open. 0 means that it can."""
        if lost:
            status = await self._store.read_summary(target)
            self._missing_arrivals[target] = 0 if await self._is_past_failure(target, status) else lost
            self._update_metric(target.parent)
            await self._emit_cannot_open(target, status)
        elif self._missing_arrivals.pop(target, None) is not None:
            self._update_metric(target.parent)
            self._event_identities.pop(target, None)

    async def _is_past_failure(self, target: ObjectRef, status: Status | None) -> bool:
        """Return whether the failure in `status` is a past one, which no pod with `wait-for` and no Gate awaits."""
        if not is_past_failure(status):  # then the pods with `wait-for` need not be read
            return False
        waiting_pods = await self._store.run(gated_pods.read(target.namespace))
        awaited = {unmet.check.ref for pod in waiting_pods for unmet in pod.unmet}
        return is_past_failure(status, awaited.union(*self._awaited_by_gates.values()))

    def _update_metric(self, ref: ObjectRef) -> None:
        """Update the metric of an object, which is the sum over all its keys."""
        if self._metrics is None:
            return
        labels = str(ref.kind), ref.namespace, ref.name
        if total := sum(count for target, count in self._missing_arrivals.items() if target.parent == ref):
            self._metrics.failed_arrivals.labels(*labels).set(total)
        else:
            self._metrics.failed_arrivals.remove(*labels)

    async def _emit_cannot_open(self, target: ObjectRef, status: Status | None) -> None:
        """Write an Event about the object's resource, unless the last one was about the same failures."""
        resource = self._cache.resource(target.parent)
        failures = [failure for failure in statuses.failures(status) if failure.lost and failure.needs_action]
        identity = f"{target} {sorted({(failure.job, failure.at_ms) for failure in failures})}"
        if resource is None or not failures or self._event_identities.get(target) == identity:
            return
        subject = f"Key {target.key}" if target.key else "It"
        others = f" Also failed: {named([failure.shown for failure in failures[1:]])}." if failures[1:] else ""
        text = f"{subject} cannot open, because {failures[0].sentence(target.namespace)}.{others}"
        await self._recorder.emit(target.parent, resource.uid, "CannotOpen", text, identity=identity)
        self._event_identities[target] = identity
