"""Publishes the obstacles of each namespace for `koncli explain`, and reports deadlocks that a quota causes.

An *obstacle* is a pod that cannot start, a pod whose node is not ready, a gated pod whose request is refused, or a
workload whose pods are refused. Waiters may depend on it, but Redis does not show it.

The obstacles of a namespace are written to Redis together, as its *note*.
"""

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
    from konductor_core.controller.pods.reporting.obstacles.denials import DenialTracker
    from konductor_core.controller.watches.cluster_cache import ClusterCache
    from konductor_core.controller.watches.nodes import UnreadyNodes
    from konductor_core.flows.reading.obstacles import Obstacle
    from konductor_core.kube_client import KubernetesClient

__all__ = ["ObstacleReporter"]

CHECK_INTERVAL_S: Final = 3.0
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
        denials: DenialTracker,
    ) -> None:
        self._cache = cache
        self._store = store
        self._recorder = recorder
        self._queue: WorkQueue[str] = WorkQueue(
            self._check, workers=2, spacing=0.5, group=str, outages=(Unavailable, ApiUnavailable)
        )
        self._stuck_pods = StuckPodChecker(cache, api, store, recorder, self._queue.add)
        self._workloads = RefusedWorkloadWatcher(cache, api, stalls, self._on_refusal)
        self._shortages = ShortageDetector(cache, api, store, recorder, stalls, jobs=self._workloads)
        self._stranded = StrandedPodWatcher(cache, nodes, self._queue.add)
        self._denials = denials
        denials.event_handlers.append(self._queue.add)
        self._notes = NotePublisher(self._write, spacing=0.0, longest=0.0)  # the checks set the pace

    async def run(self) -> None:
        """Check until cancelled."""
        for namespace in (*self._stuck_pods.namespaces, *self._denials.namespaces):
            self._queue.add(namespace)
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._workloads.run())
            tasks.create_task(self._queue.run())
            tasks.create_task(self._notes.run())
            tasks.create_task(self._shortages.run())

    def _on_refusal(self, namespace: str) -> None:
        """Check a namespace whose `FailedCreate` Events have changed, also for `hold-until` locks that lack quota."""
        self._queue.add(namespace)
        self._shortages.queue.add(namespace)

    async def _check(self, namespace: str) -> float | None:
        """Collect the obstacles of a namespace for its note. Return the seconds until the next check, or None."""
        # This comes first, because it also enforces `start-timeout`, which a failure of a mere report must not prevent.
        stuck_pods = await self._stuck_pods.check(namespace)
        refused_workloads = await self._workloads.check(namespace)
        namespace_obstacles = [*refused_workloads, *stuck_pods, *self._stranded.check(namespace)]
        namespace_obstacles += self._denials.obstacles(namespace)
        self._notes.put(namespace, "all", namespace_obstacles or None)  # the note has a single entry
        if namespace_obstacles or self._workloads.concerns(namespace):
            return CHECK_INTERVAL_S
        self._queue.forget(namespace)
        return None

    async def _write(self, namespace: str, entries: dict[str, list[Obstacle]]) -> None:
        """Publish the obstacles of a namespace, and write an Event for each deadlock that a full quota causes."""
        namespace_obstacles = entries.get("all", [])
        await self._store.run(obstacles.publish(namespace, namespace_obstacles))
        if not any(obstacle.is_quota for obstacle in namespace_obstacles):
            return
        graph = WaitGraph(await self._store.run(read_namespace_snapshot(namespace)))
        for deadlock in quota_deadlocks(graph, graph.waits()):
            step = deadlock.steps[0]
            if pod := self._cache.pod(ObjectRef("Pod", namespace, step.wait.pod)):
                await self._recorder.emit(pod.key, pod.uid, "Deadlock", deadlocked(deadlock), identity=step.blocker)
