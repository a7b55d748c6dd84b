"""Pods that have lost a lease: each gets an Event, and is deleted if nothing else would stop it as `on-lost` asks.

The keeper reports a loss, but it may be down or cut off. So the end of a lease that a pod's annotations ask for also
counts without a report: an expiry, a release by force, a new epoch of the object.
"""

from __future__ import annotations

import logging
from collections import Counter, defaultdict
from dataclasses import dataclass, field
from operator import attrgetter
from typing import TYPE_CHECKING, NamedTuple

from konductor_core.controller.pods.stopping.stopping import stop_pod
from konductor_core.controller.work_queue import object_queue
from konductor_core.flows.acquisition.leases import pod_of_loss, reason_of_loss
from konductor_core.flows.reading.obstacles import printable
from konductor_core.models import PermitStatus
from konductor_core.pods.annotations import LEASE_LOST, Annotation
from konductor_core.rules.lifecycle.decisions import stop_after_loss

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from konductor_core.controller.observability.events import EventRecorder
    from konductor_core.controller.watches.cluster_cache import ClusterCache, Pod
    from konductor_core.controller.watches.nodes import UnreadyNodes
    from konductor_core.kube_client import KubernetesClient
    from konductor_core.models import Event
    from konductor_core.models.objects import Status
    from konductor_core.values.identity import ObjectRef

__all__ = ["LostLeaseHandler", "cause_of"]

log = logging.getLogger(__name__)


class _Lease(NamedTuple):
    """The first lease that a pod had of an object, or the latest of that holder."""

    holder: str
    token: int
    since_ms: int = 0


@dataclass(slots=True)
class _Object:
    """An object of which pods have had leases: their uids by holder, and when its epoch began."""

    uids: defaultdict[str, set[str]] = field(default_factory=lambda: defaultdict(set))
    created_ms: int = 0


class LostLeaseHandler:
    """`note` must be called with every snapshot and `hear` with every history event. Repeated calls do no harm.

    A pod of the namespace can write a report about another pod, so a report counts only if a snapshot has shown that
    lease. Each function in `doubted` is called with a pod that is reported to have lost a lease of its annotations
    that none has shown.
    """

    def __init__(
        self, cache: ClusterCache, api: KubernetesClient, recorder: EventRecorder, nodes: UnreadyNodes
    ) -> None:
        self._cache = cache
        self._nodes = nodes
        self._api = api
        self._recorder = recorder
        self._queue = object_queue(self._work, workers=4)
        self._held: defaultdict[str, dict[ObjectRef, _Lease]] = defaultdict(dict)
        """The leases of each pod by its uid."""
        self._objects: defaultdict[ObjectRef, _Object] = defaultdict(_Object)
        self._lost: dict[str, dict[ObjectRef, str]] = {}
        """How each lost lease has ended, by the uid of its pod."""
        self._pods = {pod.uid: key for key, pod in cache.pods.items.items()}
        self.doubted: list[Callable[[ObjectRef], None]] = []
        cache.pods.event_handlers.append(self._pod_changed)
        nodes.event_handlers.append(self._node_changed)

    async def run(self) -> None:
        """Report until cancelled."""
        for key, resource in self._cache.resources.items.items():  # seen by the replica that was active before
            for each in resource.status.get("holders") or []:
                for uid in (member.get("uid", "") for member in each.get("members") or [each]):
                    if key not in self._held.get(uid, ()):
                        self.hold(uid, key, each.get("holder", ""), each.get("token", 0))
        await self._queue.run()

    def still_running(self) -> Counter[str]:
        """Return by namespace the number of pods that run on after the loss of a lease of their annotations."""
        pods = [(pod, lost) for uid, lost in self._lost.items() if (pod := self._pod(uid))]
        pods = [(pod, lost) for pod, lost in pods if not pod.lease_use.has_released]
        return Counter(pod.key.namespace for pod, lost in pods if any(key in pod.acquires for key in lost))

    def has_lost(self, uid: str, key: ObjectRef) -> bool:
        """Tell if a pod is known to have lost its lease of an object."""
        return key in self._lost.get(uid, ())

    def note(self, key: ObjectRef, status: Status | None) -> None:
        """Record which pods hold leases of an object. A keeper that runs notices a new epoch by itself."""
        if not isinstance(status, PermitStatus):
            return
        for each in sorted(status.holders, key=attrgetter("token")):
            for user in each.users:
                self.hold(user.uid, key, each.holder, each.token, each.since_ms)
        known = self._objects.get(key)
        if known and known.created_ms != status.created_ms and len(status.holders) == status.holders_total:
            known.created_ms = status.created_ms
            for holder in known.uids.keys() - {each.holder for each in status.holders}:
                for pod, lease in self._relying(key, holder):
                    if 0 < lease.since_ms <= status.created_ms and not pod.containers.keeper_runs:
                        self.lose(pod, key, "the object was reset or made anew")

    def hold(self, uid: str, key: ObjectRef, holder: str, token: int, since_ms: int = 0) -> None:
        """Record a lease of a pod."""
        lease = _Lease(holder, token, since_ms)
        if uid and self._held[uid].get(key, lease).holder == lease.holder:
            self._held[uid][key] = lease
            self._objects[key].uids[lease.holder].add(uid)

    def _pod_changed(self, key: ObjectRef, before: Pod | None, after: Pod | None) -> None:
        if before is not None and (after is None or after.uid != before.uid):
            self._forget(before.uid)
        if after is not None:
            self._pods[after.uid] = key
            if after.uid in self._lost and stop_after_loss(after):
                self._queue.add(key)

    def _node_changed(self, name: str, *_: object) -> None:
        for uid in self._lost:
            if (pod := self._pod(uid)) and pod.node == name:
                self._queue.add(pod.key)

    def _forget(self, uid: str) -> None:
        self._lost.pop(uid, None)
        self._pods.pop(uid, None)
        for key, lease in self._held.pop(uid, {}).items():
            uids = self._objects[key].uids
            uids[lease.holder].discard(uid)
            if not uids[lease.holder]:
                del uids[lease.holder]
            if not uids:
                del self._objects[key]

    def _pod(self, uid: str) -> Pod | None:
        """Return a pod unless it has ended."""
        pod = self._cache.pod(self._pods[uid]) if uid in self._pods else None
        return pod if pod and pod.uid == uid and not pod.ended else None

    def hear(self, key: ObjectRef, event: Event) -> None:
        """Note the losses that an event of an object's history means."""
        key = key._replace(key=event.key or "")
        if event.type == "lost" and (pod := self._pod(pod_of_loss(event.detail or "") or "")):
            # All guests of a shared namespace know the pod's uid, so a report counts only in the pod's namespaces.
            if key in self._held.get(pod.uid, ()) and key.namespace in pod.names:
                self.lose(pod, key, cause_of(event))
            elif key in pod.acquires:
                self._doubt(pod)
            else:
                log.warning("%s: ignored a report that it lost %s, which it never held", pod.key, key.id)
        elif event.type in {"expired", "force-released"}:
            for pod, lease in self._relying(key, event.holder or ""):
                is_later = (event.until_ms or event.at_ms) > lease.since_ms  # an expiry has no token
                if pod.is_bound and event.type == "expired":  # a recreated resource may have its lease again
                    self._doubt(pod)
                elif event.token == lease.token or (not event.token and is_later):
                    self.lose(pod, key, cause_of(event))

    def _doubt(self, pod: Pod) -> None:
        for listener in self.doubted:
            listener(pod.key)

    def _relying(self, key: ObjectRef, holder: str) -> Iterator[tuple[Pod, _Lease]]:
        """Yield the pods whose apps rely on a holder's lease. Before its app may start, a pod acquires it again."""
        for uid in self._objects[key].uids.get(holder, ()) if key in self._objects else ():
            if (pod := self._pod(uid)) and pod.relies_on_leases and key in pod.acquires:
                yield pod, self._held[uid][key]

    def lose(self, pod: Pod, key: ObjectRef, cause: str) -> None:
        """Act on the loss of a pod's lease, once."""
        present = self._pod(pod.uid)
        if present and present.lease_use.is_release_recorded:  # it has released while Redis was read
            return
        if key not in self._lost.setdefault(pod.uid, {}):
            self._lost[pod.uid][key] = printable(cause)
            self._queue.add(pod.key)

    async def _work(self, key: ObjectRef) -> None:
        self._queue.forget(key)
        pod = self._cache.pod(key)
        if pod is None or pod.ended or pod.uid not in self._lost:
            return
        stop, is_stranded = stop_after_loss(pod), pod.node in self._nodes
        if not pod.is_active and not is_stranded:
            return
        if stop and pod.requested.on_lost == "continue":
            outcome = "; the pod is being deleted, because it has not started yet"
        elif stop:
            outcome = f"; the pod is being deleted, as {Annotation.ON_LOST} asks"
        elif pod.requested.on_lost == "continue":
            outcome = f"; it works on, maybe beside the next holder: stop it, or set {Annotation.ON_LOST}"
        else:
            outcome = ""
        if is_stranded:
            stops = "only its keeper's signal" if pod.requested.on_lost == "signal" else "no deletion"
            outcome += f"; its node {pod.node} is not ready, so {stops} stops the app: check that the node is off"
        for lost, cause in tuple(self._lost[pod.uid].items()):
            message = f"lost its lease of {lost.relative_to(pod.key.namespace)}: {cause}{outcome}"
            identity = f"{lost} {bool(stop)} {is_stranded}"
            await self._recorder.emit(pod.key, pod.uid, LEASE_LOST, message, identity=identity)
        if stop and pod.is_active:
            await stop_pod(self._api, pod, stop)


def cause_of(event: Event) -> str:
    """Return how an event has made a holder lose its lease; nothing for an event that is no loss."""
    causes = {
        "lost": f"its keeper reports that {reason_of_loss(event.detail or '')}",
        "force-released": f"it was released by force, {event.detail}",
        "expired": "it expired without a renewal",
    }
    return causes.get(event.type, "")
