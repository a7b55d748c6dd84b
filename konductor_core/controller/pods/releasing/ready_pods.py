"""Records in an annotation that a pod with `early-release: ready` has been ready.

`LeaseReclaimer` releases the pod's leases only once the pod has that annotation. Kubernetes does not remember that a
pod was ready, so without it, a pod that is unready again would look like a holder that has lost its lease.

Every replica writes the annotation, because that needs no Redis and is safe to repeat.
"""

from contextlib import suppress
from typing import TYPE_CHECKING

from konductor_core.controller.work_queue import object_queue
from konductor_core.kube_client import ApiError, Conflict, KubernetesClient, ObjectMissing
from konductor_core.pods.grants import RELEASED
from konductor_core.pods.parsed_annotations import WHEN_READY

if TYPE_CHECKING:
    from konductor_core.controller.observability.events import EventRecorder
    from konductor_core.controller.watches.cluster_cache import ClusterCache, Pod
    from konductor_core.values.identity import ObjectRef

__all__ = ["ReadinessRecorder"]


class ReadinessRecorder:
    """Annotates each pod with `early-release: ready` as soon as it is seen ready."""

    def __init__(self, cache: ClusterCache, api: KubernetesClient, recorder: EventRecorder) -> None:
        self._cache = cache
        self._api = api
        self._recorder = recorder
        self._unrecorded: dict[ObjectRef, str] = {}
        """The UID of each pod that was seen ready and lacks the annotation. It may be unready again by the patch."""
        self._queue = object_queue(self._record_if_needed, workers=4)

    async def run(self) -> None:
        """Record until cancelled."""
        with self._cache.pods.followed_by(self._pod_changed):
            await self._queue.run()

    def _pod_changed(self, ref: ObjectRef, _before: Pod | None, after: Pod | None) -> None:
        # `is_bound`: the pod has no sidecar that would release its leases. `has_released` is true as soon as the pod is
        # ready, and `is_release_recorded` once it has the annotation.
        if after and after.is_bound and after.lease_use.has_released and not after.lease_use.is_release_recorded:
            self._unrecorded[ref] = after.uid
            self._queue.add(ref)

    async def _record_if_needed(self, ref: ObjectRef) -> None:
        pod = self._cache.pod(ref)
        uid = self._unrecorded.get(ref)
        if pod and pod.uid == uid and not pod.lease_use.is_release_recorded:
            await self._record(pod)
        if self._unrecorded.get(ref) == uid:  # else a later pod of that name has become ready during the patch
            self._unrecorded.pop(ref, None)
            self._queue.forget(ref)

    async def _record(self, pod: Pod) -> None:
        patch = {"metadata": {"uid": pod.uid, "annotations": {RELEASED: WHEN_READY}}}
        try:
            # Leave it to the watch to put the result into the cache. If the reply were stored, each older change of
            # the pod that the watch still delivers would undo it.
            with suppress(ObjectMissing, Conflict):  # the pod is gone
                await self._api.patch(pod.key, patch)
        except ApiError as error:
            if error.is_refusal:
                message = f"is ready, but keeps its locks: the API server refuses the annotation {RELEASED}: {error}"
                await self._recorder.emit(pod.key, pod.uid, "ReleaseRefused", message, identity="once")
            raise
