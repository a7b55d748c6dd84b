"""Keeps a pod's locks from going to the next holder while the pod may still work.

A pod's sidecar renews its *leases*, which are its granted locks and permits. If the sidecar is cut off from Redis, or
its node from the cluster, the app may work on. So before such a lease expires, the controller *binds* it to the pod:
the lease loses its expiry until the sidecar renews it again, or `LeaseReclaimer` releases it after the pod's end. Only
a pod with the annotation `ttl` has chosen that its leases expire.

The leases of a deleted resource last for a minute, or for a day if they are bound, for a resource that replaces it.
This module extends that time until the pods with such leases have ended.

Every replica does this work, because a lease may expire sooner than a new leader is elected. It starts from the pods,
because a resource's status may be late, and may not list all holders.
"""

from collections import defaultdict
from math import inf
from typing import TYPE_CHECKING, Final

from konductor_core.controller.work_queue import object_queue
from konductor_core.errors import Unavailable
from konductor_core.flows.acquisition import binding
from konductor_core.flows.protocol.objects import keys_of
from konductor_core.rules.lifecycle.placeholders import holder_names, may_need_leases, placeholder_name
from konductor_core.values.process import Owner

if TYPE_CHECKING:
    from konductor_core.controller.datastore.store import RedisStore
    from konductor_core.controller.watches.cluster_cache import ClusterCache, Pod, Resource
    from konductor_core.values.identity import ObjectRef

__all__ = ["LeaseGuard"]

MISSING_INTERVAL_S: Final = 10.0
"""Seconds between two checks of a pod whose lock is missing or has a new resource. Redis keeps the leases for 60 s."""
OUTAGE_INTERVAL_S: Final = 2.0
"""Seconds until the next try while Redis is away. Once it is back, expired leases of pods last for 30 s."""


class LeaseGuard:
    """Checks the leases of each scheduled pod whenever one of them could be about to end."""

    def __init__(self, cache: ClusterCache, store: RedisStore) -> None:
        self._cache = cache
        self._store = store
        self._pods: defaultdict[ObjectRef, set[ObjectRef]] = defaultdict(set)
        """For each resource, the pods that may hold its object or one of its keys."""
        self._queue = object_queue(self._check, workers=8)

    async def run(self) -> None:
        """Check until cancelled."""
        self._pods.clear()
        with self._cache.resources.followed_by(self._resource_changed), self._cache.pods.followed_by(self._pod_changed):
            await self._queue.run()

    def _pod_changed(self, pod_ref: ObjectRef, before: Pod | None, after: Pod | None) -> None:
        old_locks, new_locks = _locks_of(before), _locks_of(after)
        for lock in old_locks - new_locks:
            self._pods[lock].discard(pod_ref)
            if not self._pods[lock]:
                del self._pods[lock]
        for lock in new_locks:
            self._pods[lock].add(pod_ref)

        if after is None or not new_locks:
            self._queue.forget(pod_ref)
            return
        is_new = before is None or before.uid != after.uid or old_locks != new_locks
        # No check is planned for a pod that waits for a lock with `ttl: 0`.
        has_acquired = before is not None and after.relies_on_leases and not before.relies_on_leases
        is_due = is_new or (has_acquired and pod_ref not in self._queue)
        if is_due and (_may_bind(after) or not self._has_applied_resources(after)):
            self._queue.add(pod_ref)

    def _resource_changed(self, ref: ObjectRef, before: Resource | None, after: Resource | None) -> None:
        """Check the pods of a resource that is new or gone, or whose new spec may have a shorter TTL."""
        if before and after and (before.uid, before.generation) == (after.uid, after.generation):
            return
        for pod_ref in self._pods.get(ref, ()):
            self._queue.add(pod_ref)

    def _has_applied_resources(self, pod: Pod) -> bool:
        """Return whether all locks of a pod have resources, whose present specs the leader has written to Redis."""
        resources = (self._cache.resource(lock.parent) for lock in pod.acquires)
        return all(resource and resource.is_current for resource in resources)

    async def _check(self, pod_ref: ObjectRef) -> float | None:
        """Retain the leases of one pod. Return the seconds until its next check, or None."""
        pod = self._cache.pod(pod_ref)
        if pod is None or not _locks_of(pod):
            self._queue.forget(pod_ref)
            return None
        # Look at the resources first: the leader may delete the object just after the call.
        is_applied = self._has_applied_resources(pod)
        # A pod without a sidecar has got its leases before it had a node.
        owner = Owner(pod.key.name, pod.uid, "" if pod.is_bound else pod.node, installation=self._cache.installation)
        flow = binding.retain(
            [keys_of(lock) for lock in pod.acquires],
            [*holder_names(pod), placeholder_name(pod)],
            owner,
            pod.grace_ms,
            may_bind=_may_bind(pod),
        )
        try:
            retention = await self._store.run(flow)
        except Unavailable:
            return OUTAGE_INTERVAL_S
        delay_s = retention.next_check_s
        if retention.lacks_object or not is_applied:
            delay_s = min(delay_s, MISSING_INTERVAL_S)
        return None if delay_s == inf else delay_s


def _locks_of(pod: Pod | None) -> set[ObjectRef]:
    """Return the resources of the locks in a pod's annotations, while the pod is on a node and may need those locks."""
    if pod is None:
        return set()
    has_bound_leases = bool(pod.bound_leases) and not pod.is_over and not pod.lease_use.has_released
    return {lock.parent for lock in pod.acquires} if may_need_leases(pod) or has_bound_leases else set()


def _may_bind(pod: Pod) -> bool:
    """Return whether a pod has leases with a TTL, and has not chosen that others get them when they expire."""
    return not pod.is_bound and pod.requested.ttl_ms is None
