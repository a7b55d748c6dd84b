"""Compares started pods with Redis, for lost leases that no event will report any more.

A new leader compares all of them: the loss may have happened while no replica was active. Later it compares a pod whose
app starts after a restart of the keeper, since a kubelet can skip the acquire container after the reboot of its node.
It also compares a pod whose keeper reports the loss of a lease that no snapshot has shown.

A pod without a sidecar reports nothing. It is compared when its gate is removed, after each break in the connection to
Redis, which may have been a failover, and every few minutes.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from konductor_core.controller.datastore.store import keys_of
from konductor_core.controller.pods.holding.lost_leases import cause_of
from konductor_core.controller.pods.releasing.reclaim import ALL_HOLDERS
from konductor_core.controller.work_queue import object_queue
from konductor_core.flows.acquisition.leases import pod_of_loss
from konductor_core.flows.maintenance import namespace_markers, reclaiming
from konductor_core.flows.protocol import objects
from konductor_core.models import PermitStatus, SemaphoreSpec
from konductor_core.pods.annotations import ENABLED_LABEL
from konductor_core.values.guests import holder_in

if TYPE_CHECKING:
    from collections.abc import Sequence

    from konductor_core.controller.datastore.store import RedisStore
    from konductor_core.controller.pods.holding.lost_leases import LostLeaseHandler
    from konductor_core.controller.watches.cluster_cache import ClusterCache, Pod
    from konductor_core.models import Event
    from konductor_core.values.identity import ObjectRef

__all__ = ["LeaseAuditor"]

HISTORY: Final = 1_000
RESTORING: Final = 1.0
"""Seconds until the next look at a pod whose leases are not restored yet."""
STATUS_DELAY: Final = 30.0
"""Seconds in which a kubelet reports that an app has ended. Its keeper has released the lease by then."""
BOUND_INTERVAL: Final = 300.0
"""Seconds between two looks at a pod without a sidecar."""
_ENDS: Final = frozenset({"expired", "force-released", "released", "left", "reclaimed"})


class LeaseAuditor:
    """Tells `lost_leases` of the leases that pods have, and of those that they have lost."""

    def __init__(self, cache: ClusterCache, store: RedisStore, lost_leases: LostLeaseHandler) -> None:
        self._cache = cache
        self._store = store
        self._lost_leases = lost_leases
        self._queue = object_queue(self._work, workers=2)
        self._untraced: dict[ObjectRef, str] = {}
        """The uid of each pod that lacked a lease at the last look, without a trace of its end."""
        cache.pods.event_handlers.append(self._pod_changed)
        lost_leases.doubted.append(self._queue.add)

    async def run(self) -> None:
        """Compare until cancelled."""
        self._untraced.clear()
        for key, pod in self._cache.pods.items.items():
            if _relies_on_leases(pod):
                self._queue.add(key)
        await self._queue.run()

    def compare_bound(self) -> None:
        """Compare the pods without a sidecar, because Redis may have lost their leases."""
        for key, pod in self._cache.pods.items.items():
            if pod.bound_leases and pod.is_active:
                self._queue.add(key)

    def _pod_changed(self, key: ObjectRef, before: Pod | None, after: Pod | None) -> None:
        if after is None:
            self._queue.forget(key)
            self._untraced.pop(key, None)
            return
        has_changed = before is not None and (before.containers, before.lease_use) != (
            after.containers,
            after.lease_use,
        )
        if has_changed and after.containers.keeper_has_restarted and _is_at_work(after):
            self._queue.add(key)
        has_new_gates = before is None or (before.uid, before.gates) != (after.uid, after.gates)
        if has_new_gates and after.is_bound and _relies_on_leases(after):
            self._queue.add(key)

    async def _work(self, key: ObjectRef) -> float | None:
        pod, untraced_uid = self._cache.pod(key), self._untraced.pop(key, None)
        if pod is None or not _relies_on_leases(pod):
            self._queue.forget(key)
            return None
        requested, untraced = pod.requested, []
        for ref in pod.acquires:
            if not await self._store.run(namespace_markers.is_marked(ref.namespace)):
                return RESTORING if self._cache.is_in_use(ref.namespace, ENABLED_LABEL) else None
            if not await self._account_for(pod, ref):
                untraced.append(ref)
        if not pod.is_bound:
            # An app that may release its leases itself, or that has just ended, lacks them for a good reason.
            if not untraced or requested.api or requested.early_release or not _is_at_work(pod):
                return None
            if untraced_uid != pod.uid:
                self._untraced[key] = pod.uid
                return STATUS_DELAY
        cause = "Redis no longer has it"
        if pod.is_bound and not pod.bound_leases:
            cause = "neither Redis nor the pod records a grant, as when a scheduling gate is removed by hand"
        for ref in untraced:
            self._lost_leases.lose(pod, ref, cause)
        return BOUND_INTERVAL if pod.is_bound else None

    async def _account_for(self, pod: Pod, ref: ObjectRef) -> bool:
        """Pass on a pod's lease or its loss. Return False if the lease is missing, and the history does not say why."""
        holders = _holders_of(pod, ref.namespace)
        for holder in holders:
            if lease := await self._store.run(reclaiming.lease_of(keys_of(ref), holder)):
                self._lost_leases.hold(pod.uid, ref, holder, *lease)
                return True
        status = await self._store.read(ref, holders=ALL_HOLDERS)  # this ends an expired lease, or gives it its grace
        defined = status or await self._store.read_summary(ref.parent)
        if defined is None or (isinstance(defined.spec, SemaphoreSpec) and defined.spec.window_ms):
            return True  # a deleted object has no next holder, and a start no lease
        for held in status.holders if isinstance(status, PermitStatus) else ():
            if held.holder in holders or any(user.uid == pod.uid for user in held.users):
                self._lost_leases.hold(pod.uid, ref, held.holder, held.token, held.since_ms)
                return True
        end = _last_end(await self._store.run(objects.events(keys_of(ref), HISTORY, None)), holders, pod.uid)
        if end is not None and (cause := cause_of(end)):
            self._lost_leases.lose(pod, ref, cause)
        return end is not None


def _relies_on_leases(pod: Pod) -> bool:
    return pod.relies_on_leases and pod.is_active and bool(pod.acquires)


def _is_at_work(pod: Pod) -> bool:
    return pod.containers.app_runs or bool(pod.lease_use.init)


def _holders_of(pod: Pod, namespace: str) -> list[str]:
    """Return the names under which a pod may hold the leases of a namespace. After its hold, it holds for itself."""
    own = holder_in(namespace, pod.key.namespace, pod.requested.holder_of(pod.key.name, pod.uid, pod.node))
    return [pod.hold, own] if pod.hold else [own]


def _last_end(history: Sequence[Event], holders: list[str], uid: str) -> Event | None:
    """Return the event that has ended the last lease of a pod, or the later report of the pod's keeper."""
    for event in reversed(history):
        if event.type == "lost" and pod_of_loss(event.detail or "") == uid:
            return event
        if event.holder in holders and event.type in _ENDS:
            return event
        if event.holder in holders and event.type == "granted":
            break
    return None
