"""Restores the leases of pods without a sidecar from those pods' annotations.

Such a pod has *bound* leases: they have no TTL, and nothing in the pod renews them or notices their loss. So whenever
the controller creates an object in Redis, after data loss or for a new resource, the object must begin with these
leases. The resource's status would not do as their source, because it lags, and its list of holders is limited.
"""

from dataclasses import replace
from typing import TYPE_CHECKING

from konductor_core.flows.acquisition.binding import SHORTEST_GRACE
from konductor_core.flows.protocol.objects import keys_of

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from konductor_core.controller.watches.cluster_cache import ClusterCache, Pod
    from konductor_core.models.storing import Record
    from konductor_core.pods.grants import BoundLease
    from konductor_core.values.identity import ObjectRef

__all__ = ["BoundLeaseRestorer"]


class BoundLeaseRestorer:
    """Tracks the pods with bound leases, and lists those leases for an object that is being created.

    `is_gone(uid, ref)` returns whether a pod is known to have lost or released its lease of an object. Such a lease is
    not restored.
    """

    def __init__(self, cache: ClusterCache, is_gone: Callable[[str, ObjectRef], bool]) -> None:
        self._cache = cache
        self._is_gone = is_gone
        self._holders: dict[ObjectRef, Pod] = {}
        """Each pod as it was first seen with bound leases, until it ends or records their release."""
        cache.pods.event_handlers.append(self._pod_changed)

    def note(self, pod: Pod, grants: Sequence[BoundLease]) -> None:
        """Record leases that are not in the pod's annotations yet.

        Redis may lose its data while the patch is under way that writes them there and removes the scheduling gate.
        """
        cached_pod = self._cache.pod(pod.key)
        if cached_pod and cached_pod.uid == pod.uid and _may_hold(cached_pod):
            self._holders[pod.key] = replace(pod, bound_leases=tuple(grants))

    def _pod_changed(self, ref: ObjectRef, before: Pod | None, after: Pod | None) -> None:
        if after is None or not _may_hold(after) or (before and before.uid != after.uid):
            self._holders.pop(ref, None)
        if after and after.bound_leases and _may_hold(after):
            self._holders.setdefault(ref, after)  # a later edit of the annotations must not change the leases

    def records(self, ref: ObjectRef) -> list[Record]:
        """Return the bound leases of an object and its keys, in the form that `lua/lib/lost_leases.lua` takes."""
        records: list[Record] = []
        for pod in self._holders.values():
            # Users can write these annotations, and the controller's own rights reach every namespace.
            if not self._cache.invites(ref.namespace, pod.key.namespace):
                continue
            for acquire, grant in zip(pod.requested.acquires, pod.bound_leases, strict=True):
                lock_ref = acquire.ref(pod.key.namespace)
                if lock_ref.parent == ref and not self._is_gone(pod.uid, lock_ref):
                    records.append(self._record(pod, lock_ref, acquire.permits, grant))
        return records

    def _record(self, pod: Pod, ref: ObjectRef, permits: int, grant: BoundLease) -> Record:
        """Return one bound lease as the fields that Redis stores for it."""
        return {
            "object": keys_of(ref).id,
            "holder": pod.names[ref.namespace],  # the pod's holder name in the object's namespace
            "pod": pod.key.name,
            "uid": pod.uid,
            "permits": permits,
            "token": grant.token,
            "since": grant.since_ms,
            "slots": " ".join(grant.slots),  # the names of its permits, if they have any
            "ttl": 0,
            # If the pod vanishes without its kubelet's report, it may still run. The lease then lasts this much longer.
            "grace": max(pod.grace_ms, SHORTEST_GRACE),
            "installation": self._cache.installation,
        }


def _may_hold(pod: Pod) -> bool:
    return not pod.is_over and not pod.lease_use.is_release_recorded
