"""Handles pods that have lost a lease: writes an Event, and stops the pod if nothing else would stop it.

The pod's `on-lost` annotation says whether it should stop. Normally its sidecar (the *keeper*) reports the loss, but
the keeper may be down or cut off. So a lease that the pod's annotations acquire also counts as lost without a report:
if it expires, if it is released by force or from outside the pod, or if its object begins a new epoch. It is no loss if
the pod has itself released that lock before.

An *epoch* lasts until the object is reset or created again. A *snapshot* (`status`) is the state of an object, as read
from Redis. A lease's `token` is its fencing token, which is higher for each new holder. A *placeholder*
is a lease that keeps the permits of a pod whose own lease could not be restored after data loss.
"""

import logging
from collections import Counter, defaultdict
from contextlib import suppress
from dataclasses import dataclass, field
from operator import attrgetter
from typing import TYPE_CHECKING, Final, NamedTuple

from konductor_core.controller.work_queue import object_queue
from konductor_core.errors import Unavailable, Unreadable
from konductor_core.flows.acquisition.leases import pod_of_loss, reason_of_loss
from konductor_core.flows.reading.obstacles import printable
from konductor_core.models import PermitStatus
from konductor_core.pods.annotations import LEASE_LOST, Annotation
from konductor_core.rules.lifecycle.decisions import stop_after_loss
from konductor_core.rules.lifecycle.placeholders import holder_names, placeholder_name

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from konductor_core.controller.observability.events import EventRecorder
    from konductor_core.controller.pods.releasing.early_releases import EarlyReleaseRecorder
    from konductor_core.controller.pods.stopping.holder_stopper import HolderStopper
    from konductor_core.controller.watches.cluster_cache import ClusterCache, Pod
    from konductor_core.controller.watches.nodes import UnreadyNodes
    from konductor_core.models import Event
    from konductor_core.models.objects import Status
    from konductor_core.rules.lifecycle.decisions import Stop
    from konductor_core.values.identity import ObjectRef

__all__ = ["LostLeaseHandler", "cause_of"]

log = logging.getLogger(__name__)

NEW_EPOCH: Final = "the object was reset or made anew"
"""The cause of a loss."""
FROM_OUTSIDE: Final = "from outside its pod"
"""The detail that `lua/permit_release.lua` gives a release. A release without it may be the pod's own."""


class _Lease(NamedTuple):
    """A pod's lease of one object. If the pod has had several, it is the latest under the first holder name seen."""

    holder: str
    token: int
    since_ms: int = 0
    has_ended: bool = False
    """True if a later snapshot of the same epoch has shown that the pod no longer has it."""


class _Loss(NamedTuple):
    cause: str
    is_of_annotations: bool
    """False for a lease of the local API."""


@dataclass(slots=True)
class _LeasedObject:
    """An object of which pods have had leases."""

    uids: defaultdict[str, set[str]] = field(default_factory=lambda: defaultdict(set))
    """The UIDs of those pods, by holder name."""
    created_ms: int = 0
    """When the object's epoch began."""


class LostLeaseHandler:
    """Tracks which pods have had which leases, and acts when such a lease is lost.

    The caller must pass every snapshot to `note`, and every history event to `hear`. Repeated calls do no harm.

    Any pod of a namespace can write a report of a loss about another pod. So a report counts only if a snapshot has
    shown that the pod had the lease.
    """

    def __init__(
        self,
        cache: ClusterCache,
        stopper: HolderStopper,
        recorder: EventRecorder,
        nodes: UnreadyNodes,
        early_releases: EarlyReleaseRecorder,
    ) -> None:
        self._cache = cache
        self._early_releases = early_releases
        self._nodes = nodes
        self._stopper = stopper
        self._recorder = recorder
        self._queue = object_queue(self._report_and_stop, workers=4)
        self._held: defaultdict[str, dict[ObjectRef, _Lease]] = defaultdict(dict)
        """The leases that each pod has had, by the pod's UID and then by object."""
        self._objects: defaultdict[ObjectRef, _LeasedObject] = defaultdict(_LeasedObject)
        self._lost: dict[str, dict[ObjectRef, _Loss]] = {}
        """The losses, by the pod's UID and then by object."""
        self._pod_refs = {pod.uid: ref for ref, pod in cache.pods.items.items()}
        """The namespace and name of each pod, by its UID."""
        self.doubted: list[Callable[[ObjectRef], None]] = []
        """Handlers that get a pod whose leases must be compared with Redis. For example, the pod is reported to have
        lost a lease that its annotations acquire, but that no snapshot has shown.
        """
        self.awaits_placeholder: Callable[[str, ObjectRef], bool] = lambda _uid, _ref: False
        """Returns whether the pod with a UID gets a placeholder at an object as soon as it is seen to have started."""
        cache.pods.event_handlers.append(self._pod_changed)
        nodes.event_handlers.append(self._node_changed)

    async def run(self) -> None:
        """Report losses until cancelled."""
        # The `.status` of each custom resource lists the leases that the previous leader has seen.
        for ref, resource in self._cache.resources.items.items():
            for lease in resource.status.get("holders") or []:
                for member in lease.get("members") or [lease]:
                    uid = member.get("uid", "")
                    if ref not in self._held.get(uid, ()):
                        self.hold(uid, ref, lease.get("holder", ""), lease.get("token", 0))
        await self._queue.run()

    def still_running(self) -> Counter[str]:
        """Return by namespace the number of pods that run on after losing a lease that their annotations acquire."""
        counts: Counter[str] = Counter()
        for uid, losses in self._lost.items():
            pod = self._live_pod(uid)
            # A pod needs no lease once it has released early: after its init containers, or when it became ready.
            if pod is None or pod.has_released_early:
                continue
            if any(ref in pod.acquires for ref in losses):
                counts[pod.key.namespace] += 1
        return counts

    def is_gone(self, uid: str, ref: ObjectRef) -> bool:
        """Return whether a pod is known to have lost its lease of an object, or to have released it itself."""
        pod = self._live_pod(uid)
        return ref in self._lost.get(uid, ()) or (pod is not None and self._early_releases.has_released(pod, ref))

    def has_ended(self, uid: str, ref: ObjectRef) -> bool:
        """Return whether a pod is known to have had a lease of an object, and to have it no longer."""
        return self._has_held(uid, ref) and self._held[uid][ref].has_ended

    def _has_held(self, uid: str, ref: ObjectRef) -> bool:
        return ref in self._held.get(uid, ())

    def _has_placeholder(self, pod: Pod, ref: ObjectRef) -> bool:
        """Return whether the last lease that a pod is known to have had of an object is a placeholder."""
        return self._has_held(pod.uid, ref) and self._held[pod.uid][ref].holder == placeholder_name(pod)

    def note(self, ref: ObjectRef, status: Status | None) -> None:
        """Record which pods hold leases of an object, and find the leases that a new epoch has ended."""
        self._drop_unknown_pods(ref)
        if not isinstance(status, PermitStatus):
            return
        for lease in sorted(status.holders, key=attrgetter("token")):
            for user in lease.users:
                self.hold(user.uid, ref, lease.holder, lease.token, lease.since_ms)
        self._note_ends(ref, status)
        self._check_epoch(ref, status)

    def _note_ends(self, ref: ObjectRef, status: PermitStatus) -> None:
        """Mark the leases of this epoch as ended that a complete snapshot no longer lists."""
        if ref not in self._objects or len(status.holders) != status.holders_total:
            return
        listed_uids = {user.uid for lease in status.holders for user in lease.users}
        for uid in set().union(*self._objects[ref].uids.values()) - listed_uids:
            lease = self._held[uid][ref]
            if lease.since_ms >= status.created_ms:
                self._held[uid][ref] = lease._replace(has_ended=True)

    def _drop_unknown_pods(self, ref: ObjectRef) -> None:
        """Forget the leases of an object whose pods are not in the cluster cache.

        No watch will report the deletion of such a pod if it is gone already, or is of another cluster. If the watch
        only lags, the next snapshot records the lease again.
        """
        if ref not in self._objects:
            return
        uids = set().union(*self._objects[ref].uids.values())
        for uid in uids - self._pod_refs.keys():
            self._forget_lease(uid, ref)

    def _check_epoch(self, ref: ObjectRef, status: PermitStatus) -> None:
        """If an object has a new epoch, treat the leases from before that it no longer lists as lost."""
        leased_object = self._objects.get(ref)
        lists_all_holders = len(status.holders) == status.holders_total
        if leased_object is None or leased_object.created_ms == status.created_ms or not lists_all_holders:
            return
        leased_object.created_ms = status.created_ms
        former_holders = leased_object.uids.keys() - {lease.holder for lease in status.holders}
        for holder in former_holders:
            for pod, lease in self._pods_relying_on(ref, holder):
                is_of_earlier_epoch = 0 < lease.since_ms <= status.created_ms
                if not is_of_earlier_epoch:
                    continue
                # A keeper that runs may have released the lease just before. The history shows whether it has.
                if pod.containers.keeper_runs and not self._has_placeholder(pod, ref):
                    self._request_audit(pod)
                else:
                    self.lose(pod, ref, NEW_EPOCH)

    def hold(self, uid: str, ref: ObjectRef, holder: str, token: int, since_ms: int = 0) -> None:
        """Record a pod's lease of an object, unless the pod is known there under another holder name."""
        lease = _Lease(holder, token, since_ms)
        # A placeholder follows the pod's own lease, and after a reboot the pod's own lease follows the placeholder.
        pod = self._live_pod(uid)
        if pod and self._has_held(uid, ref):
            known = self._held[uid][ref]
            if placeholder_name(pod) in {holder, known.holder} and token > known.token:
                self._forget_lease(uid, ref)
        if uid and self._held[uid].get(ref, lease).holder == lease.holder:
            self._held[uid][ref] = lease
            self._objects[ref].uids[lease.holder].add(uid)

    def note_release(self, pod: Pod, ref: ObjectRef, event: Event) -> None:
        """Record that a running pod has released its lease, as a history event shows, so that no restore revives it."""
        token = event.token or 0
        if not self._has_held(pod.uid, ref):
            self.hold(pod.uid, ref, event.holder or "", token)
        known = self._held[pod.uid][ref]
        if known.token <= token:  # else the pod has acquired again since the history was read
            self._held[pod.uid][ref] = known._replace(has_ended=True)

    def _pod_changed(self, ref: ObjectRef, before: Pod | None, after: Pod | None) -> None:
        """Forget a pod that is gone. Queue a pod that has lost a lease, if it must be stopped in its new state."""
        if before is not None and (after is None or after.uid != before.uid):
            self._forget(before.uid)
        if after is not None:
            self._pod_refs[after.uid] = ref
            if after.uid in self._lost and stop_after_loss(after):
                self._queue.add(ref)

    def _node_changed(self, name: str, *_: object) -> None:
        """Queue the pods of a node that have lost a lease, because their Event says whether the node is ready."""
        for uid in self._lost:
            pod = self._live_pod(uid)
            if pod and pod.node == name:
                self._queue.add(pod.key)

    def _forget(self, uid: str) -> None:
        self._lost.pop(uid, None)
        self._pod_refs.pop(uid, None)
        for ref in tuple(self._held.get(uid, ())):
            self._forget_lease(uid, ref)

    def _forget_lease(self, uid: str, ref: ObjectRef) -> None:
        lease = self._held[uid].pop(ref)
        if not self._held[uid]:
            del self._held[uid]
        uids = self._objects[ref].uids
        uids[lease.holder].discard(uid)
        if not uids[lease.holder]:
            del uids[lease.holder]
        if not uids:
            del self._objects[ref]

    def _live_pod(self, uid: str) -> Pod | None:
        """Return the pod with this UID, or None if it is gone or has ended."""
        pod = self._cache.pod(self._pod_refs[uid]) if uid in self._pod_refs else None
        return pod if pod and pod.uid == uid and not pod.is_over else None

    def hear(self, ref: ObjectRef, event: Event) -> None:
        """Act on an event of an object's history, if it means that a pod has lost a lease."""
        ref = ref._replace(key=event.key or "")
        if event.type == "lost":
            self._hear_keeper_report(ref, event)
        elif event.type in {"expired", "force-released", "released"} and cause_of(event):
            self._hear_lease_end(ref, event)

    def _hear_keeper_report(self, ref: ObjectRef, event: Event) -> None:
        """Act on a keeper's report of a loss. If no snapshot has shown that lease, have it compared with Redis."""
        uid = pod_of_loss(event.detail or "")
        pod = self._live_pod(uid or "")
        if pod is None:
            return
        # The keeper cannot renew a placeholder, but no other holder gets the pod's permits, so the pod may work on.
        if self._has_placeholder(pod, ref) or self.awaits_placeholder(pod.uid, ref):
            return
        # All namespaces that share the locks of another can see the pod's UID. So a report counts only in the keys of
        # `pod.names`: the pod's own namespace, and that of its locks.
        if ref in self._held.get(pod.uid, ()) and ref.namespace in pod.names:
            self.lose(pod, ref, cause_of(event), is_of_annotations=event.holder in holder_names(pod))
        elif ref in pod.acquires:
            self._request_audit(pod)
        else:
            log.warning("%s: ignored a report that it lost %s, which it never held", pod.key, ref.id)

    def _hear_lease_end(self, ref: ObjectRef, event: Event) -> None:
        """Act on the expiry of a lease, or its release by others, for each pod that relies on it."""
        for pod, lease in self._pods_relying_on(ref, event.holder or ""):
            # The event of an expiry has no token, so only its time shows whether it concerns this lease.
            is_after_grant = (event.until_ms or event.at_ms) > lease.since_ms
            # A pod that `is_bound` has no keeper. A recreated resource may have its expired lease again, so ask Redis.
            if pod.is_bound and event.type == "expired":
                self._request_audit(pod)
            elif event.token == lease.token or (not event.token and is_after_grant):
                self.lose(pod, ref, cause_of(event))

    def _request_audit(self, pod: Pod) -> None:
        for handler in self.doubted:
            handler(pod.key)

    def _pods_relying_on(self, ref: ObjectRef, holder: str) -> Iterator[tuple[Pod, _Lease]]:
        """Yield the pods whose apps rely on a holder's lease of an object, each with its lease.

        A pod whose app may not start yet is left out, because it would acquire the lease again first.
        """
        if ref not in self._objects:
            return
        for uid in self._objects[ref].uids.get(holder, ()):
            pod = self._live_pod(uid)
            if pod and pod.relies_on_leases and ref in pod.acquires:
                yield pod, self._held[uid][ref]

    def lose(self, pod: Pod, ref: ObjectRef, cause: str, *, is_of_annotations: bool = True) -> None:
        """Act on the loss of a pod's lease, once."""
        cached_pod = self._live_pod(pod.uid)
        # A pod with `early-release: ready` gives up its leases once it is ready, which is no loss.
        if cached_pod and cached_pod.lease_use.is_release_recorded:  # it has released while the caller read Redis
            return
        if ref not in self._lost.setdefault(pod.uid, {}):
            self._lost[pod.uid][ref] = _Loss(printable(cause), is_of_annotations and ref in pod.acquires)
            self._queue.add(pod.key)

    async def _drop_released(self, pod: Pod) -> None:
        """Forget the losses of the locks that a pod has itself released. If Redis does not answer, the losses stand."""
        losses = self._lost.get(pod.uid, {})
        for lock_ref, loss in tuple(losses.items()):
            if loss.is_of_annotations:
                with suppress(Unavailable, Unreadable):
                    if await self._early_releases.look_up(pod, lock_ref):
                        del losses[lock_ref]
        if not losses:
            self._lost.pop(pod.uid, None)

    async def _report_and_stop(self, ref: ObjectRef) -> None:
        """Write an Event for each lease that a pod has lost, and stop the pod if it must stop."""
        if pod := self._cache.pod(ref):
            await self._drop_released(pod)
        pod = self._cache.pod(ref)
        if pod is None or pod.is_over or pod.uid not in self._lost:
            return
        stop = stop_after_loss(pod)
        is_node_unready = pod.node in self._nodes
        is_stopping = self._stopper.is_stopping(pod)
        if is_stopping and not is_node_unready:
            return  # the kubelet is stopping the pod already
        consequence = _describe_consequence(pod, stop, is_node_unready=is_node_unready)
        for lock_ref, loss in tuple(self._lost[pod.uid].items()):
            message = f"lost its lease of {lock_ref.relative_to(pod.key.namespace)}: {loss.cause}{consequence}"
            identity = f"{lock_ref} {bool(stop)} {is_node_unready}"
            await self._recorder.emit(pod.key, pod.uid, LEASE_LOST, message, identity=identity)
        if stop and not is_stopping:
            await self._stopper.stop(pod, stop)


def _describe_consequence(pod: Pod, stop: Stop | None, *, is_node_unready: bool) -> str:
    """Return the end of the Event's message, which says what becomes of a pod that has lost a lease."""
    if stop and pod.requested.on_lost == "continue":
        text = "; the pod is being deleted, because it has not started yet"
    elif stop:
        text = f"; the pod is being {'stopped' if stop.keeps_pod else 'deleted'}, as {Annotation.ON_LOST} asks"
    elif pod.requested.on_lost == "continue":
        text = f"; it works on, maybe beside the next holder: stop it, or set {Annotation.ON_LOST}"
    else:
        text = ""
    if is_node_unready:
        means = "only its keeper's signal" if pod.requested.on_lost == "signal" else "no deletion"
        text += f"; its node {pod.node} is not ready, so {means} stops the app: check that the node is off"
    return text


def cause_of(event: Event) -> str:
    """Return in words how a history event has cost a holder its lease; empty for an event that is no loss."""
    causes = {
        "lost": f"its keeper reports that {reason_of_loss(event.detail or '')}",
        "force-released": f"it was released by force, {event.detail}",
        "released": "it was released from outside the pod" if event.detail == FROM_OUTSIDE else "",
        "expired": "it expired without a renewal",
        "reset": NEW_EPOCH,
        "deleted": NEW_EPOCH,
    }
    return causes.get(event.type, "")
