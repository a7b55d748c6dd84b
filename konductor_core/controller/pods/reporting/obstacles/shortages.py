"""Finds holds that cannot go on, because their next pod gets no node or no quota.

A *hold* is a `hold-until` lock, which a Job or pipeline run keeps between its pods. It has a *shortage* if its next pod
lacks room, and it keeps the lock meanwhile. If the room is taken by pods that wait for that very lock (the
*occupants*), that is a deadlock, and gets an Event and a metric.

Shortages are published for `koncli explain` in the *host*: the namespace of the locks, which may differ from the pods'.
A namespace that uses the locks of another is its *guest*. `cache.invites(host, namespace)` says whether it may.
"""

from collections import defaultdict
from contextlib import suppress
from typing import TYPE_CHECKING, Final

from konductor_core.controller.pods.reporting.obstacles.refused_workloads import will_end
from konductor_core.controller.work_queue import WorkQueue
from konductor_core.errors import InvalidInput, Unavailable
from konductor_core.explain.live.deadlock import room_deadlocks
from konductor_core.explain.live.graph import WaitGraph
from konductor_core.explain.live.remedies.roots import making_room
from konductor_core.explain.live.sentences import deadlocked
from konductor_core.flows.reading import shortages
from konductor_core.flows.reading.namespace_snapshots import NamespaceSnapshot, WaitNotes
from konductor_core.flows.reading.shortages import Occupant, Shortage
from konductor_core.kube_client import ApiUnavailable, Scope
from konductor_core.rules.arrivals.jobs import pod_of
from konductor_core.rules.lifecycle.pods import Pod
from konductor_core.rules.lifecycle.room import has_room
from konductor_core.values.guests import holder_in
from konductor_core.values.identity import ObjectRef
from konductor_core.values.kube_objects import KubeObject, KubePod

if TYPE_CHECKING:
    from collections.abc import Iterable

    from konductor_core.controller.datastore.store import RedisStore
    from konductor_core.controller.observability.events import EventRecorder
    from konductor_core.controller.observability.stalls import StallDetector
    from konductor_core.controller.pods.reporting.obstacles.refused_workloads import RefusedWorkloadWatcher
    from konductor_core.controller.watches.cluster_cache import ClusterCache
    from konductor_core.kube_client import KubernetesClient
    from konductor_core.models import Status

__all__ = ["ShortageDetector"]

CHECK_INTERVAL_S: Final = 10.0
"""Seconds between two checks of a namespace whose holds may lack room."""
MAX_NODES_READ: Final = 5
"""The most nodes that are searched for the occupants of one hold."""
MAX_OCCUPANTS_LISTED: Final = 50
"""The most occupants that are published for one hold."""


class ShortageDetector:
    """Checks the namespaces in which the pod of a hold is unschedulable, and any that a caller adds to `queue`."""

    def __init__(
        self,
        cache: ClusterCache,
        api: KubernetesClient,
        store: RedisStore,
        recorder: EventRecorder,
        stalls: StallDetector,
        *,
        jobs: RefusedWorkloadWatcher,
    ) -> None:
        self._cache = cache
        self._api = api
        self._store = store
        self._recorder = recorder
        self._stalls = stalls
        self._refused_workloads = jobs
        self.queue: WorkQueue[str] = WorkQueue(
            self._check, workers=1, spacing=CHECK_INTERVAL_S / 5, group=str, outages=(Unavailable, ApiUnavailable)
        )
        self._published: dict[str, dict[str, list[Shortage]]] = {}
        """The shortages by the namespace of the pods, and then by that of their locks."""
        cache.pods.event_handlers.append(self._pod_changed)

    async def run(self) -> None:
        """Check until cancelled."""
        for ref, pod in self._cache.pods.items.items():
            self._pod_changed(ref, None, pod)
        await self.queue.run()

    def _pod_changed(self, ref: ObjectRef, before: Pod | None, after: Pod | None) -> None:
        if _lacks_node(before) != _lacks_node(after):
            self.queue.add(ref.namespace)

    async def _check(self, namespace: str) -> float | None:
        """Find and publish the shortages of a namespace's pods. Return the seconds until the next check, or None."""
        pods_by_host: defaultdict[str, dict[Shortage, Pod]] = defaultdict(dict)
        for pod, shortage in await self._pods_without_room(namespace):
            host = pod.lock_namespace
            if self._cache.invites(host, namespace):
                # All guests can read a host's note, so it must not have Kubernetes' message about a guest's quota.
                public_shortage = shortage if host == namespace else shortage._replace(text="")
                pods_by_host[host][public_shortage] = pod
        shortages_by_host: dict[str, list[Shortage]] = {}
        deadlocks: set[ObjectRef] = set()
        for host, pods in pods_by_host.items():
            locks = await self._locks_of(pods.values())
            shortages_by_host[host] = await self._add_occupants(_graph(host, locks, pods), pods)
            deadlocks |= await self._report_deadlocks(_graph(host, locks, shortages_by_host[host]))
        self._stalls.note_deadlocks(namespace, deadlocks)
        await self._publish(namespace, shortages_by_host)
        if pods_by_host or self._refused_workloads.concerns_holds(namespace):
            return CHECK_INTERVAL_S
        del self._published[namespace]
        self.queue.forget(namespace)
        return None

    async def _pods_without_room(self, namespace: str) -> list[tuple[Pod, Shortage]]:
        """Return the pods of holds that are not scheduled, and those that a Job cannot create."""
        unscheduled = filter(_lacks_node, self._cache.pods_of(namespace))
        # `pod.hold` is the holder name of the pod's hold.
        pods = [(pod, Shortage(pod.hold, pod.key.name, pod.unschedulable)) for pod in unscheduled]
        for job, refusal in await self._refused_workloads.of_holds(namespace):
            with suppress(InvalidInput):  # the template may have variables that only the webhook can fill in
                pod = Pod.of(pod_of(job))
                pods.append((pod, Shortage(pod.hold, job.name, refusal, is_quota=True)))
        return pods

    async def _locks_of(self, pods: Iterable[Pod]) -> list[Status]:
        """Read from Redis the locks that these pods acquire, leaving out those that do not exist."""
        locks = []
        for ref in {ref for pod in pods for ref in pod.acquires}:
            with suppress(InvalidInput):  # the pod names a key of an object that is not keyed
                if status := await self._store.read(ref):
                    locks.append(status)
        return locks

    async def _add_occupants(self, graph: WaitGraph, pods: dict[Shortage, Pod]) -> list[Shortage]:
        """Return the shortages of the holds that have no pod at work. The first of each hold gets its occupants."""
        hold_shortages = []
        for holder, first in graph.shortages.items():
            waiters = self._waiters(graph, holder)
            find_occupants = self._occupants_of_quota if first.is_quota else self._occupants_of_node
            occupant_refs = await find_occupants(pods[first], set(waiters))
            occupants = sorted(waiters[ref] for ref in occupant_refs)
            hold_shortages.append(first._replace(occupants=tuple(occupants[:MAX_OCCUPANTS_LISTED])))
            hold_shortages += [shortage for shortage in pods if shortage.holder == holder and shortage != first]
        return hold_shortages

    def _waiters(self, graph: WaitGraph, holder: str) -> dict[ObjectRef, Occupant]:
        """Return the pods that cannot go on before the hold `holder` has ended.

        They are the pods queued behind it, and all other active pods of any hold that is queued behind it.
        """
        host = graph.namespace
        waits = graph.queued_behind(holder)
        holders_by_name = {name: wait.holder for wait in waits for name in (wait.holder, wait.actor)}
        waiters = {}
        for namespace in {wait.namespace or host for wait in waits}:
            if not self._cache.invites(host, namespace):
                continue
            for pod in self._cache.pods_of(namespace):
                name_in_host = holder_in(host, namespace, pod.key.name)
                waiting_holder = holders_by_name.get(name_in_host) or holders_by_name.get(pod.hold)
                if waiting_holder and pod.is_active:
                    waiters[pod.key] = Occupant(waiting_holder, namespace, pod.key.name, pod.job)
        return waiters

    async def _occupants_of_quota(self, pod: Pod, waiters: set[ObjectRef]) -> set[ObjectRef]:
        """Return the waiters in a pod's namespace, unless the end of another pod will free some of the quota."""
        occupants = {ref for ref in waiters if ref.namespace == pod.key.namespace}
        if occupants:
            all_pods, _ = await self._api.snapshot(Scope("Pod", pod.key.namespace), Pod.of)
            if any(will_end(other) and other.key not in occupants for other in all_pods):
                return set()
        return occupants

    async def _occupants_of_node(self, pod: Pod, waiters: set[ObjectRef]) -> set[ObjectRef]:
        """Return the waiters on a node where `pod` would fit without them, and will never fit with them.

        Return none if `pod` will fit on one of the waiters' nodes anyway, once other pods have ended by themselves.
        """
        waiting_pods = (self._cache.pod(ref) for ref in waiters)
        node_names = sorted({waiter.node for waiter in waiting_pods if waiter and waiter.node})
        body = await self._api.get(pod.key) if node_names else None
        if body is None:
            return set()
        occupants: set[ObjectRef] = set()
        for name in node_names[:MAX_NODES_READ]:
            nodes, _ = await self._api.snapshot(Scope("Node", fields=f"metadata.name={name}"), KubeObject)
            pods_on_node, _ = await self._api.snapshot(Scope("Pod", fields=f"spec.nodeName={name}"), KubePod)
            waiters_on_node = []
            lasting_pods = []
            for other in pods_on_node:
                if other.ref("Pod") in waiters:
                    waiters_on_node.append(other)
                elif not other.has_ended and not will_end(Pod.of(other.body)):
                    lasting_pods.append(other)
            with suppress(InvalidInput):
                if nodes and has_room(KubePod(body), nodes[0], lasting_pods):
                    if has_room(KubePod(body), nodes[0], lasting_pods + waiters_on_node):
                        return set()
                    occupants = occupants or {other.ref("Pod") for other in waiters_on_node}
        return occupants

    async def _report_deadlocks(self, graph: WaitGraph) -> set[ObjectRef]:
        """Write an Event about one occupant of each deadlock. Return the locks of the deadlocks."""
        locks = set()
        for deadlock in room_deadlocks(graph):
            step = deadlock.steps[0]
            locks.add(step.ref.parent)
            shortage = graph.shortages[step.blocker]
            occupant = shortage.occupants[0]
            repair = next(making_room(shortage))
            if pod := self._cache.pod(ObjectRef("Pod", occupant.namespace, occupant.pod)):
                message = f"{deadlocked(deadlock)}; {repair.text}: {repair.command}"
                await self._recorder.emit(pod.key, pod.uid, "Deadlock", message, identity=step.blocker)
        return locks

    async def _publish(self, namespace: str, shortages_by_host: dict[str, list[Shortage]]) -> None:
        """Replace the shortages of one namespace's pods. A host's note also has those of its other guests."""
        hosts = {*self._published.get(namespace, ()), *shortages_by_host}
        # Keep a host that has no shortages left until its note is written, so that a retry still writes it.
        self._published[namespace] = {host: shortages_by_host.get(host, []) for host in hosts}
        for host in hosts:
            host_shortages = [shortage for by_host in self._published.values() for shortage in by_host.get(host, ())]
            await self._store.run(shortages.publish(host, host_shortages))
        self._published[namespace] = shortages_by_host


def _lacks_node(pod: Pod | None) -> bool:
    """Return whether a pod belongs to a hold, is active, and is unschedulable."""
    return bool(pod and pod.unschedulable and pod.is_active and pod.hold)


def _graph(namespace: str, locks: list[Status], known_shortages: Iterable[Shortage]) -> WaitGraph:
    """Return who waits for whom at `locks`, given the shortages of their holds."""
    return WaitGraph(NamespaceSnapshot(namespace, tuple(locks), WaitNotes(shortages=tuple(known_shortages))))
