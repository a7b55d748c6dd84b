"""Stops the pods that hold a lock whose `onConflict: Replace` or `maxHold` asks them to stop.

Such a pod gets its grace period, and keeps its lease until it has ended.

A holder is *superseded* if `onConflict: Replace` stops it for another Job, and *overdue* if it has passed
`maxHold`. A *snapshot* (`status`) is the state of a lock, as read from Redis.
"""

from typing import TYPE_CHECKING

from konductor_core.controller.work_queue import object_queue
from konductor_core.flows.reading.obstacles import printable
from konductor_core.models import PermitStatus
from konductor_core.pods.annotations import SUPERSEDED
from konductor_core.rules.lifecycle.decisions import Stop, stop_if_asked
from konductor_core.values.identity import ObjectRef

if TYPE_CHECKING:
    from konductor_core.controller.observability.events import EventRecorder
    from konductor_core.controller.pods.stopping.holder_stopper import HolderStopper
    from konductor_core.controller.watches.cluster_cache import ClusterCache, Pod
    from konductor_core.models.objects import Status

__all__ = ["StopRequestHandler"]


class StopRequestHandler:
    """Stops the holders that snapshots show as superseded or overdue.

    The caller must pass every snapshot to `note`.
    """

    def __init__(self, cache: ClusterCache, stopper: HolderStopper, recorder: EventRecorder) -> None:
        self._cache = cache
        self._stopper = stopper
        self._recorder = recorder
        self._queue = object_queue(self._handle_pod, workers=4)
        self._stop_requests: dict[ObjectRef, dict[ObjectRef, PermitStatus]] = {}
        """For each pod, the snapshots of the objects that ask it to stop, by object."""

    async def run(self) -> None:
        """Stop pods until cancelled."""
        await self._queue.run()

    def note(self, ref: ObjectRef, status: Status | None) -> None:
        """Queue the pods that an object asks to stop."""
        if not isinstance(status, PermitStatus):
            return
        for lease in status.holders:
            if not (lease.superseded_by or lease.overdue_ms):
                continue
            for member in lease.users:
                pod_ref = ObjectRef("Pod", lease.namespace or ref.namespace, member.pod)
                if member.pod and member.uid:
                    # A pod with a request is queued already. To add it for each snapshot would undo its backoff.
                    if pod_ref not in self._stop_requests:
                        self._queue.add(pod_ref)
                    # Make a new dict, so that `_handle_pod` can see whether a request has come while it worked.
                    self._stop_requests[pod_ref] = self._stop_requests.get(pod_ref, {}) | {ref: status}

    async def _handle_pod(self, ref: ObjectRef) -> None:
        """Stop one pod, if its resources confirm the request."""
        statuses = self._stop_requests.get(ref, {})
        pod = self._cache.pod(ref)
        if pod and not self._stopper.is_stopping(pod):
            stop = self._decide(pod, statuses)
            if stop:
                await self._stop(pod, stop)
        # Keep a request that has come during the awaits above.
        if self._stop_requests.get(ref) is statuses:
            del self._stop_requests[ref]
        if ref in self._stop_requests:
            self._queue.add(ref)
        else:
            self._queue.forget(ref)

    def _decide(self, pod: Pod, statuses: dict[ObjectRef, PermitStatus]) -> Stop | None:
        """Return how to stop a pod, or None if no custom resource confirms the request to stop it."""
        for status in statuses.values():
            # Any pod of the namespace can write to Redis, so the spec must come from the custom resource.
            resource = self._cache.resource(status.ref.parent)
            stop = stop_if_asked(pod, status, resource.spec) if resource else None
            if stop:
                return stop
        return None

    async def _stop(self, pod: Pod, stop: Stop) -> None:
        means = "stopped" if stop.keeps_pod else "deleted"
        message = f"{printable(stop.cause)}, and being {means}"
        is_normal = stop.reason == SUPERSEDED
        await self._recorder.emit(pod.key, pod.uid, stop.reason, message, identity=means, is_normal=is_normal)
        await self._stopper.stop(pod, stop)
