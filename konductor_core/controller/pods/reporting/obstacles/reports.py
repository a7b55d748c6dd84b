"""Publishes the obstacles of each namespace for `koncli explain`, and tells pods of a deadlock by a quota."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING, Final

from konductor_core.controller.pods.reporting.notes import NotePublisher
from konductor_core.controller.pods.reporting.obstacles.refused_workloads import RefusedWorkloadWatcher
from konductor_core.controller.pods.reporting.obstacles.shortages import ShortageDetector
from konductor_core.controller.pods.reporting.obstacles.stranded_pods import StrandedPodWatcher
from konductor_core.controller.pods.stopping.start_timeout import StuckPodChecker
from konductor_core.controller.work_queue import WorkQueue
from konductor_core.errors import Unavailable
from konductor_core.explain.live.deadlock import quota_deadlocks
from konductor_core.explain.live.graph import WaitGraph
from konductor_core.explain.live.sentences import deadlocked
from konductor_core.flows.reading import obstacles
from konductor_core.flows.reading.namespace_snapshots import read_namespace_snapshot
from konductor_core.kube_client import ApiUnavailable
from konductor_core.values.identity import ObjectRef

if TYPE_CHECKING:
    from konductor_core.controller.datastore.store import RedisStore
    from konductor_core.controller.observability.events import EventRecorder
    from konductor_core.controller.observability.stalls import StallDetector
    from konductor_core.controller.watches.cluster_cache import ClusterCache
    from konductor_core.controller.watches.nodes import UnreadyNodes
    from konductor_core.flows.reading.obstacles import Obstacle
    from konductor_core.kube_client import KubernetesClient

__all__ = ["ObstacleReporter"]

INTERVAL: Final = 3.0
"""Seconds between two checks of a namespace with obstacles."""


class ObstacleReporter:
    """Checks the namespaces in which pods cannot start, cannot be created, or have lost their node."""

    def __init__(
        self,
        cache: ClusterCache,
        api: KubernetesClient,
        store: RedisStore,
        recorder: EventRecorder,
        stalls: StallDetector,
        *,
        nodes: UnreadyNodes,
    ) -> None:
        self._cache = cache
        self._store = store
        self._recorder = recorder
        self._queue: WorkQueue[str] = WorkQueue(
            self._work, workers=2, spacing=0.5, group=str, outages=(Unavailable, ApiUnavailable)
        )
        self._pods = StuckPodChecker(cache, api, store, recorder, self._queue.add)
        self._workloads = RefusedWorkloadWatcher(cache, api, stalls, self._refused)
        self._shortages = ShortageDetector(cache, api, store, recorder, stalls, jobs=self._workloads)
        self._stranded = StrandedPodWatcher(cache, nodes, self._queue.add)
        self._notes = NotePublisher(self._write, spacing=0.0, longest=0.0)  # the checks set the pace

    async def run(self) -> None:
        """Check until cancelled."""
        for namespace in self._pods.namespaces:
            self._queue.add(namespace)
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._workloads.run())
            tasks.create_task(self._queue.run())
            tasks.create_task(self._notes.run())
            tasks.create_task(self._shortages.run())

    def _refused(self, namespace: str) -> None:
        self._queue.add(namespace)
        self._shortages.queue.add(namespace)

    async def _work(self, namespace: str) -> float | None:
        found = [*await self._workloads.check(namespace), *await self._pods.check(namespace)]
        found += self._stranded.check(namespace)
        self._notes.put(namespace, "all", found or None)
        if found or self._workloads.concerns(namespace):
            return INTERVAL
        self._queue.forget(namespace)
        return None

    async def _write(self, namespace: str, entries: dict[str, list[Obstacle]]) -> None:
        found = entries.get("all", [])
        await self._store.run(obstacles.publish(namespace, found))
        if not any(each.is_quota for each in found):
            return
        graph = WaitGraph(await self._store.run(read_namespace_snapshot(namespace)))
        for deadlock in quota_deadlocks(graph, graph.waits()):
            step = deadlock.steps[0]
            if pod := self._cache.pod(ObjectRef("Pod", namespace, step.wait.pod)):
                await self._recorder.emit(pod.key, pod.uid, "Deadlock", deadlocked(deadlock), identity=step.blocker)
