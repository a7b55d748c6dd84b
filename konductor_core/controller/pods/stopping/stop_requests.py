"""Stops the pods that hold a lock whose `onConflict: Replace` or `maxHold` asks them to stop.

Such a pod gets its grace period, and keeps its lease until it has ended. Usually it is deleted. A Job's pod that has
worked past `maxHold` gets an `activeDeadlineSeconds` instead, so that its log stays. That pod is deleted after all if
the API refuses the deadline, or if no kubelet acts on it.

A holder is *superseded* if `onConflict: Replace` stops it for another Job, and *overdue* if it has passed
`maxHold`. A *snapshot* (`status`) is the state of a lock, as read from Redis.
"""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING, Final, NamedTuple

from konductor_core.controller.pods.stopping.stopping import expire_pod, stop_pod
from konductor_core.controller.work_queue import object_queue
from konductor_core.flows.reading.obstacles import printable
from konductor_core.models import PermitStatus
from konductor_core.pods.annotations import MAX_HOLD_EXCEEDED, SUPERSEDED
from konductor_core.rules.lifecycle.decisions import Stop, stop_if_asked
from konductor_core.values.durations import SECOND
from konductor_core.values.identity import ObjectRef

if TYPE_CHECKING:
    from konductor_core.controller.observability.events import EventRecorder
    from konductor_core.controller.watches.cluster_cache import ClusterCache, Pod
    from konductor_core.kube_client import KubernetesClient
    from konductor_core.models.objects import Status

__all__ = ["StopRequestHandler"]

KUBELET_TIMEOUT_S: Final = 60.0
"""Seconds beyond a pod's grace period in which its kubelet must report that the deadline has ended the pod."""


class _Expiry(NamedTuple):
    """A pod that has been given its deadline."""

    uid: str
    delete_at: float
    """When the pod is deleted if it still runs. By the clock of the event loop."""


class StopRequestHandler:
    """Stops the holders that snapshots show as superseded or overdue.

    The caller must pass every snapshot to `note`.
    """

    def __init__(self, cache: ClusterCache, api: KubernetesClient, recorder: EventRecorder) -> None:
        self._cache = cache
        self._api = api
        self._recorder = recorder
        self._queue = object_queue(self._handle_pod, workers=4)
        self._stop_requests: dict[ObjectRef, dict[ObjectRef, PermitStatus]] = {}
        """For each pod, the snapshots of the objects that ask it to stop, by object."""
        self._expiries: dict[ObjectRef, _Expiry] = {}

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

    async def _handle_pod(self, ref: ObjectRef) -> float | None:
        """Stop one pod; return the seconds until it must have ended, or None."""
        statuses = self._stop_requests.get(ref, {})
        pod = self._cache.pod(ref)
        delay = None
        if pod and not pod.ended and not pod.deleting:
            if pod.is_expiring or self._expiry_of(pod):  # the cache may lag behind the patch
                delay = await self._check_expiry(pod)
            elif stop := self._decide(pod, statuses):
                delay = await self._stop(pod, stop)
        # Keep a request that has come during the awaits above.
        if self._stop_requests.get(ref) is statuses:
            del self._stop_requests[ref]
        elif ref in self._stop_requests:
            self._queue.add(ref)
        if delay is None:
            self._expiries.pop(ref, None)
            self._queue.forget(ref)
        return delay

    def _decide(self, pod: Pod, statuses: dict[ObjectRef, PermitStatus]) -> Stop | None:
        """Return how to stop a pod, or None if no custom resource confirms the request to stop it."""
        for status in statuses.values():
            # Any pod of the namespace can write to Redis, so the spec must come from the custom resource.
            resource = self._cache.resource(status.ref.parent)
            stop = stop_if_asked(pod, status, resource.spec) if resource else None
            if stop:
                return stop
        return None

    async def _stop(self, pod: Pod, stop: Stop) -> float | None:
        """Delete a pod or set its deadline. Return the seconds that it has to end by that deadline, or None."""
        if not stop.keeps_pod:
            await self._delete(pod, stop)
            return None
        message = f"{printable(stop.cause)}, and being stopped"
        await self._recorder.emit(pod.key, pod.uid, stop.reason, message, identity="stopped")
        if refusal := await expire_pod(self._api, pod, stop):
            await self._delete(pod, stop._replace(cause="is refused its activeDeadlineSeconds"), f": {refusal}")
            return None
        return await self._check_expiry(pod)

    def _expiry_of(self, pod: Pod) -> _Expiry | None:
        """Return the pod's expiry, or None if it has none. That of an earlier pod with the same name does not count."""
        expiry = self._expiries.get(pod.key)
        return expiry if expiry and expiry.uid == pod.uid else None

    async def _check_expiry(self, pod: Pod) -> float | None:
        """Return the seconds that a pod has left to end by its deadline. If none are left, delete the pod."""
        now = asyncio.get_running_loop().time()
        expiry = self._expiry_of(pod) or _Expiry(pod.uid, now + pod.grace_ms / SECOND + KUBELET_TIMEOUT_S)
        self._expiries[pod.key] = expiry
        if now < expiry.delete_at:
            return expiry.delete_at - now
        cause = "is still running after its deadline and its grace period"
        await self._delete(pod, Stop(MAX_HOLD_EXCEEDED, is_marked=True, cause=cause))
        return None

    async def _delete(self, pod: Pod, stop: Stop, detail: str = "") -> None:
        message = f"{printable(stop.cause)}, and being deleted{detail}"
        is_normal = stop.reason == SUPERSEDED
        await self._recorder.emit(pod.key, pod.uid, stop.reason, message, identity="deleted", is_normal=is_normal)
        await stop_pod(self._api, pod, stop)
