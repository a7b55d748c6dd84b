"""Records in a pod's annotations that the pod has itself released a lock from its annotations, and runs on without it.

The app of a pod with `acquire-mutex: db` may call `koncli mutex unlock db`. Redis records that, but only for a day, and
may lose its data. Without the annotations, a later controller would take the missing lease for a loss and stop the pod,
and a restore would give the pod its lock back.
"""

from contextlib import suppress
from typing import TYPE_CHECKING

from konductor_core.controller.work_queue import object_queue
from konductor_core.flows.maintenance import reclaiming
from konductor_core.flows.protocol.objects import keys_of
from konductor_core.kube_client import Conflict, ObjectMissing
from konductor_core.pods.grants import EarlyRelease, release_annotations
from konductor_core.rules.lifecycle.placeholders import holder_names

if TYPE_CHECKING:
    from konductor_core.controller.datastore.store import RedisStore
    from konductor_core.controller.watches.cluster_cache import ClusterCache, Pod
    from konductor_core.kube_client import KubernetesClient
    from konductor_core.values.identity import ObjectRef

__all__ = ["EarlyReleaseRecorder"]


class EarlyReleaseRecorder:
    """Copies pods' own releases from Redis to their annotations. The caller must pass the news of pods to `hear`."""

    def __init__(self, cache: ClusterCache, api: KubernetesClient, store: RedisStore) -> None:
        self._cache = cache
        self._api = api
        self._store = store
        self._pod_refs: dict[str, ObjectRef] = {}
        """The namespace and name of each pod with locks in its annotations, by its UID."""
        self._releases: dict[str, dict[ObjectRef, EarlyRelease]] = {}
        """The releases that were read from Redis, by the pod's UID and then by lock. The annotations follow later."""
        self._unstarted: set[str] = set()
        """The UIDs of the pods that have released before their status has shown their start."""
        self._queue = object_queue(self._record, workers=4)

    async def run(self) -> None:
        """Record until cancelled."""
        try:
            with self._cache.pods.followed_by(self._pod_changed):
                self.check_all()
                await self._queue.run()
        finally:  # a standby does not follow the deletions of pods
            self._pod_refs.clear()
            self._releases.clear()
            self._unstarted.clear()

    def hear(self, uid: str) -> None:
        """Check whether the pod with a UID has released."""
        if uid in self._pod_refs:
            self._queue.add(self._pod_refs[uid])

    def check_all(self) -> None:
        """Check all pods, because messages from Redis may have been missed."""
        for pod_ref in self._pod_refs.values():
            self._queue.add(pod_ref)

    def has_released(self, pod: Pod, lock: ObjectRef) -> bool:
        """Return whether a pod is known to have released a lock, and has not acquired it again after a reboot."""
        release = self._releases.get(pod.uid, {}).get(lock)
        if release and release.restarts >= pod.containers.acquirer_restarts:
            return True
        return bool(pod.released_token(lock))

    async def look_up(self, pod: Pod, lock: ObjectRef) -> bool:
        """Return whether a pod has released a lock, and ask Redis if that is not known. Raises `Unavailable`."""
        if self.has_released(pod, lock):
            return True
        for holder in holder_names(pod):
            token = await self._store.run(reclaiming.released_token(keys_of(lock), holder, pod.uid))
            if not token or pod.uid not in self._pod_refs:
                continue
            if _has_acquired(pod):
                release = EarlyRelease(token, pod.containers.acquirer_restarts)
                self._releases.setdefault(pod.uid, {})[lock] = release
                self._queue.add(pod.key)
            else:
                # The status lags, or the record is from before a reboot. In that case the pod's sidecar removes the
                # record when it gets the lock again.
                self._unstarted.add(pod.uid)
            return True
        return False

    def _pod_changed(self, pod_ref: ObjectRef, before: Pod | None, after: Pod | None) -> None:
        if before and (after is None or after.uid != before.uid):
            self._pod_refs.pop(before.uid, None)
            self._releases.pop(before.uid, None)
            self._unstarted.discard(before.uid)
            self._queue.forget(pod_ref)
        if after and after.requested.acquires:
            self._pod_refs[after.uid] = pod_ref
            if after.uid in self._unstarted:
                self._queue.add(pod_ref)

    async def _record(self, pod_ref: ObjectRef) -> None:
        """Look up a pod's releases, and write those that its annotations lack."""
        pod = self._cache.pod(pod_ref)
        if pod is None or pod.is_over or not pod.node:
            return
        annotations: dict[str, str] = {}
        for index, lock in enumerate(pod.acquires):
            if await self.look_up(pod, lock) and not pod.released_token(lock):
                release = self._releases.get(pod.uid, {}).get(lock)
                if release:
                    annotations |= release_annotations(release, index)
        if annotations:
            with suppress(ObjectMissing, Conflict):  # the pod is gone
                await self._api.patch(pod.key, {"metadata": {"uid": pod.uid, "annotations": annotations}})
        if _has_acquired(pod):
            self._unstarted.discard(pod.uid)


def _has_acquired(pod: Pod) -> bool:
    """Return whether a pod's status shows that it has got the locks of its annotations."""
    return pod.relies_on_leases and not pod.containers.acquirer_runs
