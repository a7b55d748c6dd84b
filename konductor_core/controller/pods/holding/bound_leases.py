"""The leases of pods without a sidecar, as the pods themselves record them.

Nothing in such a pod renews a lease or notices its loss. So whenever the controller creates an object, after data loss
or for a new resource, the object begins with these leases. A status would not do: it lags, and its lists are limited.
"""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

from konductor_core.controller.datastore.store import keys_of
from konductor_core.flows.acquisition.binding import SHORTEST_GRACE

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from konductor_core.controller.watches.cluster_cache import ClusterCache, Pod
    from konductor_core.models.storing import Record
    from konductor_core.pods.grants import BoundLease
    from konductor_core.values.identity import ObjectRef

__all__ = ["BoundLeaseRestorer"]


class BoundLeaseRestorer:
    """Follows the pods of a cache. `has_lost` tells by its uid if a pod has lost its lease of an object."""

    def __init__(self, cache: ClusterCache, has_lost: Callable[[str, ObjectRef], bool]) -> None:
        self._cache = cache
        self._has_lost = has_lost
        self._holders: dict[ObjectRef, Pod] = {}
        cache.pods.event_handlers.append(self._pod_changed)

    def note(self, pod: Pod, grants: Sequence[BoundLease]) -> None:
        """Record leases that the pod does not show yet. Redis may lose them while the pod's gate is being removed."""
        present = self._cache.pod(pod.key)
        if present and present.uid == pod.uid and _may_hold(present):
            self._holders[pod.key] = replace(pod, bound_leases=tuple(grants))

    def _pod_changed(self, key: ObjectRef, before: Pod | None, after: Pod | None) -> None:
        if after is None or not _may_hold(after) or (before and before.uid != after.uid):
            self._holders.pop(key, None)
        if after and after.bound_leases and _may_hold(after):
            self._holders.setdefault(key, after)  # a user's later edit changes no lease

    def records(self, key: ObjectRef) -> list[Record]:
        """Return the leases of an object and its keys, as `lua/lib/lost_leases.lua` takes them."""
        records: list[Record] = []
        for pod in self._holders.values():
            # Users can write these annotations, and the controller's own rights reach every namespace.
            if not self._cache.invites(key.namespace, pod.key.namespace):
                continue
            for acquire, grant in zip(pod.requested.acquires, pod.bound_leases, strict=True):
                ref = acquire.ref(pod.key.namespace)
                if ref.parent == key and not self._has_lost(pod.uid, ref):
                    records.append(self._record(pod, ref, acquire.permits, grant))
        return records

    def _record(self, pod: Pod, ref: ObjectRef, permits: int, grant: BoundLease) -> Record:
        return {
            "object": keys_of(ref).id,
            "holder": pod.names[ref.namespace],
            "pod": pod.key.name,
            "uid": pod.uid,
            "permits": permits,
            "token": grant.token,
            "since": grant.since_ms,
            "slots": " ".join(grant.slots),
            "ttl": 0,
            "grace": max(pod.grace_ms, SHORTEST_GRACE),
            "installation": self._cache.installation,
        }


def _may_hold(pod: Pod) -> bool:
    return not pod.ended and not pod.lease_use.is_release_recorded
