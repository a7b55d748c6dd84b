"""Stops pods that have lost their locks or must give them up, so that their Jobs count them as failed.

An app may exit with 0 on SIGTERM, and a Job may take that for a success if the pod was deleted. So a Job's pod that has
begun its work gets an `activeDeadlineSeconds` that has passed: the kubelet then stops the pod, and reports it as
failed whatever its exit code. Its log stays, too. That pod is deleted after all if the API refuses the deadline, or if
no kubelet acts on it. Any other pod is deleted at once. Either way, the pod gets its grace period.
"""

import asyncio
from typing import TYPE_CHECKING, Final, NamedTuple

from konductor_core.controller.pods.stopping.stopping import expire_pod, stop_pod
from konductor_core.controller.work_queue import object_queue
from konductor_core.pods.annotations import SUPERSEDED
from konductor_core.rules.lifecycle.decisions import Stop
from konductor_core.values.durations import SECOND

if TYPE_CHECKING:
    from konductor_core.controller.observability.events import EventRecorder
    from konductor_core.controller.watches.cluster_cache import ClusterCache, Pod
    from konductor_core.kube_client import KubernetesClient
    from konductor_core.values.identity import ObjectRef

__all__ = ["HolderStopper"]

KUBELET_TIMEOUT_S: Final = 60.0
"""Seconds beyond a pod's grace period in which its kubelet must report that the deadline has ended the pod."""


class _Expiry(NamedTuple):
    """A pod that has been given its deadline."""

    uid: str
    reason: str
    """Why the pod is stopped, such as `LeaseLost`."""
    delete_at: float
    """When the pod is deleted if it still runs. By the clock of the event loop."""


class HolderStopper:
    """Carries out the decisions to stop pods, and deletes the pods that outlast their deadlines."""

    def __init__(self, cache: ClusterCache, api: KubernetesClient, recorder: EventRecorder) -> None:
        self._cache = cache
        self._api = api
        self._recorder = recorder
        self._queue = object_queue(self._check_expiry, workers=4)
        self._expiries: dict[ObjectRef, _Expiry] = {}

    async def run(self) -> None:
        """Follow the pods that have deadlines until cancelled, also those that an earlier leader has set."""
        self._expiries.clear()
        with self._cache.pods.followed_by(self._pod_changed):
            await self._queue.run()

    def is_stopping(self, pod: Pod) -> bool:
        """Return whether a pod has ended or is being stopped, even if the cache lags behind the pod's deadline."""
        expiry = self._expiries.get(pod.key)
        return not pod.is_active or (expiry is not None and expiry.uid == pod.uid)

    async def stop(self, pod: Pod, stop: Stop) -> None:
        """Set the deadline of a pod, or delete the pod. The caller writes the Event with the cause."""
        if not stop.keeps_pod:
            await stop_pod(self._api, pod, stop)
        elif refusal := await expire_pod(self._api, pod, stop):
            await self._delete(pod, stop, f"is refused its activeDeadlineSeconds, and being deleted: {refusal}")
        else:
            self._follow(pod, stop.reason)

    def _pod_changed(self, ref: ObjectRef, before: Pod | None, after: Pod | None) -> None:
        if after is None or after.ended or (before and before.uid != after.uid):
            self._expiries.pop(ref, None)
            self._queue.forget(ref)
        if after and after.is_expiring:
            self._follow(after, after.stop_reason)

    def _follow(self, pod: Pod, reason: str) -> None:
        """Start the time in which a pod must end by its deadline, unless that time runs already."""
        expiry = self._expiries.get(pod.key)
        if expiry is None or expiry.uid != pod.uid:
            timeout_s = pod.grace_ms / SECOND + KUBELET_TIMEOUT_S
            self._expiries[pod.key] = _Expiry(pod.uid, reason, asyncio.get_running_loop().time() + timeout_s)
            self._queue.add(pod.key, timeout_s)

    async def _check_expiry(self, ref: ObjectRef) -> float | None:
        """Return the seconds that a pod has left to end by its deadline. If none are left, delete the pod."""
        pod, expiry = self._cache.pod(ref), self._expiries.get(ref)
        if pod is None or expiry is None or pod.uid != expiry.uid or pod.ended or pod.deleting:
            self._expiries.pop(ref, None)
            self._queue.forget(ref)
            return None
        left_s = expiry.delete_at - asyncio.get_running_loop().time()
        if left_s > 0:
            return left_s
        stop = Stop(expiry.reason, is_marked=False)  # the pod has got its mark with its deadline
        await self._delete(pod, stop, "is still running after its deadline and its grace period, and being deleted")
        return None

    async def _delete(self, pod: Pod, stop: Stop, message: str) -> None:
        is_normal = stop.reason == SUPERSEDED
        await self._recorder.emit(pod.key, pod.uid, stop.reason, message, identity="deleted", is_normal=is_normal)
        await stop_pod(self._api, pod, stop)
