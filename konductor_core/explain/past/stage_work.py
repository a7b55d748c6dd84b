"""Finds the work of the Jobs that wait for an earlier stage, or that `wait-for` names. Does no I/O.

If `load` waits at a barrier and then works for an hour, the barrier's last event is the opening. Only the pod's
*origin*, which is the controller's record of it, shows that the pipeline ended an hour later.

An *activity* is a wait, a lease, an arrival or work. A *latch* is an object that opens, such as a barrier.
"""

from typing import TYPE_CHECKING

from konductor_core.explain.past.activities import Activity
from konductor_core.values.identity import ObjectRef

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator

    from konductor_core.explain.live.graph import WaitGraph

__all__ = ["work_of_stages"]


def work_of_stages(
    graph: WaitGraph, activities: Iterable[Activity], pod_of: Callable[[str], str]
) -> Iterator[Activity]:
    """Yield the time in which the app of each such pod has run, from the end of its last wait at the earliest.

    `pod_of` returns the pod of a holder in `activities`.
    """
    awaited_jobs = set()
    pods_past_latch = set()
    last_wait_end_ms: dict[str, int] = {}
    for wait in (activity for activity in activities if activity.kind == "waited"):
        awaited_jobs.add(wait.job)
        if wait.end_ms is not None:
            pod = pod_of(wait.actor)
            last_wait_end_ms[pod] = max(last_wait_end_ms.get(pod, 0), wait.end_ms)
            if wait.is_at_latch:
                pods_past_latch.add(pod)

    for pod, origin in graph.origins.pods.items():
        is_stage = origin.awaits or origin.waits_at or pod in pods_past_latch or origin.name in awaited_jobs
        # Only Jobs count. A Deployment's pod never finishes, so its work would keep a pipeline's run from ending.
        if origin.kind == "Job" and origin.started_ms and is_stage:
            # Kubernetes rounds times down to seconds, so `started_ms` alone may lie before the end of the pod's wait.
            start_ms = max(origin.started_ms, last_wait_end_ms.get(pod, 0))
            end_ms = None if origin.is_live else max(start_ms, origin.ended_ms)
            yield Activity(pod, ObjectRef("Pod", graph.namespace, pod), "worked", start_ms, end_ms, origin.result.state)
