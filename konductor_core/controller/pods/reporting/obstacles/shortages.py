"""Holds that cannot go on, because their next pod gets no node or no quota.

Such a hold keeps its lock. If pods that wait for that lock have the room, it is a deadlock, with an Event and a metric.
"""

from __future__ import annotations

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

INTERVAL: Final = 10.0
"""Seconds between two checks of a namespace whose holds may lack room."""
NODES_READ: Final = 5
OCCUPANTS_LISTED: Final = 50


class ShortageDetector:
    """Checks the namespaces with unschedulable pods of holds, and those that are added to its `queue`."""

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
        self._jobs = jobs
        self.queue: WorkQueue[str] = WorkQueue(
            self._work, workers=1, spacing=INTERVAL / 5, group=str, outages=(Unavailable, ApiUnavailable)
        )
        self._published: dict[str, dict[str, list[Shortage]]] = {}
        """By the namespace of the pods, and then by that of their locks."""
        cache.pods.event_handlers.append(self._pod_changed)

    async def run(self) -> None:
        """Check until cancelled."""
        for key, pod in self._cache.pods.items.items():
            self._pod_changed(key, None, pod)
        await self.queue.run()

    def _pod_changed(self, key: ObjectRef, before: Pod | None, after: Pod | None) -> None:
        if _lacks_node(before) != _lacks_node(after):
            self.queue.add(key.namespace)

    async def _work(self, namespace: str) -> float | None:
        by_host: defaultdict[str, dict[Shortage, Pod]] = defaultdict(dict)
        for pod, shortage in await self._without_room(namespace):
            host = pod.lock_namespace
            if self._cache.invites(host, namespace):
                # All guests read a host's note, and a guest's quota is its own affair.
                by_host[host][shortage if host == namespace else shortage._replace(text="")] = pod
        judged: dict[str, list[Shortage]] = {}
        deadlocks: set[ObjectRef] = set()
        for host, pods in by_host.items():
            locks = await self._locks_of(pods.values())
            judged[host] = await self._judge(_graph(host, locks, pods), pods)
            deadlocks |= await self._report(_graph(host, locks, judged[host]))
        self._stalls.note_deadlocks(namespace, deadlocks)
        await self._publish(namespace, judged)
        if by_host or self._jobs.concerns_holds(namespace):
            return INTERVAL
        del self._published[namespace]
        self.queue.forget(namespace)
        return None

    async def _without_room(self, namespace: str) -> list[tuple[Pod, Shortage]]:
        """Return the pods of holds that are not scheduled, and those that a Job cannot create."""
        unscheduled = filter(_lacks_node, self._cache.pods_of(namespace))
        pods = [(pod, Shortage(pod.hold, pod.key.name, pod.unschedulable)) for pod in unscheduled]
        for job, refusal in await self._jobs.of_holds(namespace):
            with suppress(InvalidInput):  # only the webhook knows its variables
                pod = Pod.of(pod_of(job))
                pods.append((pod, Shortage(pod.hold, job.name, refusal, is_quota=True)))
        return pods

    async def _locks_of(self, pods: Iterable[Pod]) -> list[Status]:
        locks = []
        for ref in {ref for pod in pods for ref in pod.acquires}:
            with suppress(InvalidInput):  # it names a key of an object that has none
                if status := await self._store.read(ref):
                    locks.append(status)
        return locks

    async def _judge(self, graph: WaitGraph, pods: dict[Shortage, Pod]) -> list[Shortage]:
        """Return the shortages of the holds that stand still. The first of each hold gets its occupants."""
        judged = []
        for holder, first in graph.shortages.items():
            waiters = self._waiters(graph, holder)
            find = self._in_quota if first.is_quota else self._on_node
            occupants = sorted(waiters[key] for key in await find(pods[first], set(waiters)))
            judged.append(first._replace(occupants=tuple(occupants[:OCCUPANTS_LISTED])))
            judged += [shortage for shortage in pods if shortage.holder == holder and shortage != first]
        return judged

    def _waiters(self, graph: WaitGraph, holder: str) -> dict[ObjectRef, Occupant]:
        """Return the pods that cannot go on before a hold has ended, also the later steps of a hold that waits."""
        host, waits = graph.namespace, graph.queued_behind(holder)
        holders = {name: wait.holder for wait in waits for name in (wait.holder, wait.actor)}
        waiters = {}
        for namespace in {wait.namespace or host for wait in waits}:
            for pod in self._cache.pods_of(namespace) if self._cache.invites(host, namespace) else ():
                name = holders.get(holder_in(host, namespace, pod.key.name)) or holders.get(pod.hold)
                if name and pod.is_active:
                    waiters[pod.key] = Occupant(name, namespace, pod.key.name, pod.job)
        return waiters

    async def _in_quota(self, pod: Pod, waiters: set[ObjectRef]) -> set[ObjectRef]:
        """Return the waiters in a pod's namespace, unless the end of another pod will free some of the quota."""
        occupants = {key for key in waiters if key.namespace == pod.key.namespace}
        if occupants:
            others, _ = await self._api.snapshot(Scope("Pod", pod.key.namespace), Pod.of)
            if any(will_end(other) and other.key not in occupants for other in others):
                return set()
        return occupants

    async def _on_node(self, pod: Pod, waiters: set[ObjectRef]) -> set[ObjectRef]:
        """Return the waiters on a node where a pod would have room without them, and will have none with them."""
        names = sorted({waiter.node for waiter in map(self._cache.pod, waiters) if waiter and waiter.node})
        body = await self._api.get(pod.key) if names else None
        if body is None:
            return set()
        occupants: set[ObjectRef] = set()
        for name in names[:NODES_READ]:
            nodes, _ = await self._api.snapshot(Scope("Node", fields=f"metadata.name={name}"), KubeObject)
            placed, _ = await self._api.snapshot(Scope("Pod", fields=f"spec.nodeName={name}"), KubePod)
            waiting, lasting = [], []
            for other in placed:
                if other.ref("Pod") in waiters:
                    waiting.append(other)
                elif not other.has_ended and not will_end(Pod.of(other.body)):
                    lasting.append(other)
            with suppress(InvalidInput):
                if nodes and has_room(KubePod(body), nodes[0], lasting):
                    if has_room(KubePod(body), nodes[0], lasting + waiting):
                        return set()
                    occupants = occupants or {other.ref("Pod") for other in waiting}
        return occupants

    async def _report(self, graph: WaitGraph) -> set[ObjectRef]:
        """Tell an occupant of each deadlock, and return the locks."""
        locks = set()
        for deadlock in room_deadlocks(graph):
            step = deadlock.steps[0]
            locks.add(step.ref.parent)
            shortage = graph.shortages[step.blocker]
            occupant, repair = shortage.occupants[0], next(making_room(shortage))
            if pod := self._cache.pod(ObjectRef("Pod", occupant.namespace, occupant.pod)):
                message = f"{deadlocked(deadlock)}; {repair.text}: {repair.command}"
                await self._recorder.emit(pod.key, pod.uid, "Deadlock", message, identity=step.blocker)
        return locks

    async def _publish(self, namespace: str, judged: dict[str, list[Shortage]]) -> None:
        hosts = {*self._published.get(namespace, ()), *judged}
        self._published[namespace] = judged
        for host in hosts:
            of_host = [shortage for known in self._published.values() for shortage in known.get(host, ())]
            await self._store.run(shortages.publish(host, of_host))


def _lacks_node(pod: Pod | None) -> bool:
    return bool(pod and pod.unschedulable and pod.is_active and pod.hold)


def _graph(namespace: str, locks: list[Status], known: Iterable[Shortage]) -> WaitGraph:
    return WaitGraph(NamespaceSnapshot(namespace, tuple(locks), WaitNotes(shortages=tuple(known))))
