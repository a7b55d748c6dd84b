"""Compares started pods with Redis, to find lost leases that no history event will report any more.

A pod with a sidecar (its *keeper*) is compared:

- when this replica becomes the leader, because the loss may have happened while no replica was active;
- when its app starts after a restart of the keeper, because a kubelet can skip the acquire container after a reboot;
- when its keeper reports the loss of a lease that the controller has never seen in Redis;
- when its lock was reset or created again, which the keeper would notice only at its next renewal.

A pod without a sidecar has *bound* leases, and reports nothing. A new leader compares it too. It is also compared when
its scheduling gate is removed, every few minutes, and after each break in the connection to Redis, which may have been
a failover.
"""

from typing import TYPE_CHECKING, Final

from konductor_core.controller.pods.holding.lost_leases import cause_of
from konductor_core.controller.pods.releasing.reclaim import ALL_HOLDERS
from konductor_core.controller.work_queue import object_queue
from konductor_core.flows.acquisition.leases import pod_of_loss
from konductor_core.flows.maintenance import reclaiming
from konductor_core.flows.protocol import objects
from konductor_core.flows.protocol.objects import keys_of
from konductor_core.models import PermitStatus, SemaphoreSpec
from konductor_core.pods.annotations import ENABLED_LABEL
from konductor_core.rules.lifecycle.placeholders import holder_names

if TYPE_CHECKING:
    from collections.abc import Sequence

    from konductor_core.controller.datastore.store import RedisStore
    from konductor_core.controller.pods.holding.lost_leases import LostLeaseHandler
    from konductor_core.controller.watches.cluster_cache import ClusterCache, Pod
    from konductor_core.models import Event
    from konductor_core.values.identity import ObjectRef

__all__ = ["LeaseAuditor"]

MAX_HISTORY_EVENTS: Final = 1_000
"""The most events of an object's history that are searched for the end of a lease."""
RESTORE_RETRY_S: Final = 1.0
"""Seconds until the next audit of a pod whose leases are not restored yet after data loss."""
STATUS_DELAY_S: Final = 30.0
"""Seconds in which a kubelet reports that an app has ended. Its keeper has released the lease by then."""
BOUND_INTERVAL_S: Final = 300.0
"""Seconds between two audits of a pod without a sidecar."""
_LEASE_END_EVENTS: Final = frozenset({"expired", "force-released", "released", "left", "reclaimed"})


class LeaseAuditor:
    """Looks up the leases of pods in Redis, and reports to a `LostLeaseHandler` which are held and which are lost."""

    def __init__(self, cache: ClusterCache, store: RedisStore, lost_leases: LostLeaseHandler) -> None:
        self._cache = cache
        self._store = store
        self._lost_leases = lost_leases
        self._queue = object_queue(self._audit, workers=2)
        self._suspects: dict[ObjectRef, str] = {}
        """The UID of each pod that lacked a lease at its last audit, with nothing in the history to say why."""
        cache.pods.event_handlers.append(self._pod_changed)
        lost_leases.doubted.append(self._queue.add)

    async def run(self) -> None:
        """Compare until cancelled."""
        self._suspects.clear()
        for pod_ref, pod in self._cache.pods.items.items():
            if _relies_on_leases(pod):
                self._queue.add(pod_ref)
        await self._queue.run()

    def compare_bound(self) -> None:
        """Compare the pods without a sidecar, because Redis may have lost their leases."""
        for pod_ref, pod in self._cache.pods.items.items():
            if pod.bound_leases and pod.is_active:
                self._queue.add(pod_ref)

    def _pod_changed(self, pod_ref: ObjectRef, before: Pod | None, after: Pod | None) -> None:
        if after is None:
            self._queue.forget(pod_ref)
            self._suspects.pop(pod_ref, None)
            return
        # After a reboot, the app may have started without its acquire container. So may an init container that needs
        # the leases, which `lease_use` shows.
        has_changed = before is not None and (
            before.containers != after.containers or before.lease_use != after.lease_use
        )
        if has_changed and after.containers.keeper_has_restarted and _runs_under_leases(after):
            self._queue.add(pod_ref)
        # A pod without a sidecar may have just lost its scheduling gate.
        has_new_gates = before is None or (before.uid, before.gates) != (after.uid, after.gates)
        if has_new_gates and after.is_bound and _relies_on_leases(after):
            self._queue.add(pod_ref)

    async def _audit(self, pod_ref: ObjectRef) -> float | None:
        """Compare one pod with Redis. Return the seconds until its next audit, or None."""
        pod = self._cache.pod(pod_ref)
        suspect_uid = self._suspects.pop(pod_ref, None)
        if pod is None or not _relies_on_leases(pod):
            self._queue.forget(pod_ref)
            return None

        # Find the leases that are missing without an explanation in the history.
        missing_leases = []
        kept_locks = [ref for ref in pod.acquires if not pod.released_token(ref)]
        for ref in kept_locks:
            # A namespace's marker is missing after data loss, until the restore has brought its leases back.
            has_data = await self._store.is_marked(ref.namespace)
            if not has_data:
                # Only a namespace that uses Konductor will be restored.
                return RESTORE_RETRY_S if self._cache.is_in_use(ref.namespace, ENABLED_LABEL) else None
            if not await self._account_for(pod, ref):
                missing_leases.append(ref)

        # A pod with a sidecar may lack its leases for a good reason.
        if not pod.is_bound:
            # The app can release through the sidecar's local API.
            may_release_itself = pod.requested.api or pod.requested.early_release
            if not missing_leases or may_release_itself or not _runs_under_leases(pod):
                return None
            if suspect_uid != pod.uid:  # the app may have just ended, so give the kubelet time to report that
                self._suspects[pod_ref] = pod.uid
                return STATUS_DELAY_S

        cause = "Redis no longer has it"
        if pod.is_bound and not pod.bound_leases:
            cause = "neither Redis nor the pod records a grant, as when a scheduling gate is removed by hand"
        for ref in missing_leases:
            self._lost_leases.lose(pod, ref, cause)
        return BOUND_INTERVAL_S if pod.is_bound else None

    async def _account_for(self, pod: Pod, ref: ObjectRef) -> bool:
        """Report a pod's lease of one object, its loss or its release to the `LostLeaseHandler`.

        Return False if the lease is missing, and the object's history does not say why.
        """
        # The usual case: a live lease under one of the pod's holder names.
        names = holder_names(pod)
        for holder in names:
            if lease := await self._store.run(reclaiming.lease_of(keys_of(ref), holder)):
                token, since_ms = lease
                self._lost_leases.hold(pod.uid, ref, holder, token, since_ms)
                return True

        # Read all holders. This read also ends an expired lease, or gives it the grace period after an outage.
        status = await self._store.read(ref, holders=ALL_HOLDERS)
        object_status = status or await self._store.read_summary(ref.parent)
        if object_status is None:
            return True  # a deleted object has no next holder that could run beside the pod
        if isinstance(object_status.spec, SemaphoreSpec) and object_status.spec.window_ms:
            return True  # a rate limit only counts starts, so there is no lease to lose
        listed_leases = status.holders if isinstance(status, PermitStatus) else ()
        for listed in listed_leases:
            if listed.holder in names or any(user.uid == pod.uid for user in listed.users):
                self._lost_leases.hold(pod.uid, ref, listed.holder, listed.token, listed.since_ms)
                return True

        # The lease is gone. The history may say how it ended.
        history = await self._store.run(objects.events(keys_of(ref), MAX_HISTORY_EVENTS, None))
        end_event = _last_end(history, names, pod.uid)
        if end_event:
            self._report_end(pod, ref, end_event)
        return end_event is not None

    def _report_end(self, pod: Pod, ref: ObjectRef, end_event: Event) -> None:
        """Report the history event that has ended a pod's lease, as a loss or a release."""
        if end_event.type == "released" and end_event.at_ms < pod.created_ms:
            return  # the lease was that of an earlier pod with the same holder name
        if cause := cause_of(end_event):
            self._lost_leases.lose(pod, ref, cause)
        elif end_event.type == "released":
            self._lost_leases.note_release(pod, ref, end_event)


def _relies_on_leases(pod: Pod) -> bool:
    return pod.relies_on_leases and pod.is_active and bool(pod.acquires)


def _runs_under_leases(pod: Pod) -> bool:
    """Return whether the pod's app runs, or it is the turn of an init container that the leases cover."""
    return pod.containers.app_runs or bool(pod.lease_use.init)


def _last_end(history: Sequence[Event], holders: list[str], uid: str) -> Event | None:
    """Return the event that has ended the last lease of a pod, or the later report of the pod's keeper."""
    end_of_epoch = None  # it has ended the lease unless an earlier event has
    for event in reversed(history):
        if event.type == "lost" and pod_of_loss(event.detail or "") == uid:
            return event
        if event.holder in holders and event.type in _LEASE_END_EVENTS:
            return event
        if event.holder in holders and event.type == "granted":
            return end_of_epoch
        if event.type in {"reset", "deleted"}:
            end_of_epoch = event
    return None
