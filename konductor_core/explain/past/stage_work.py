"""Finds the work of the Jobs that wait for an earlier stage, or for which a later one waits. Does no I/O.

If `load` waits at a barrier and then works for an hour, the barrier's last event is the opening. Only the pod's
*origin*, which is the controller's record of it, shows that the pipeline ended an hour later.

An *activity* is a wait, a lease, an arrival or work. A *latch* is an object that opens, such as a barrier.
"""

from collections import defaultdict
from typing import TYPE_CHECKING, Final

from konductor_core.explain.past.activities import Activity
from konductor_core.explain.past.wait_for import job_of, targets_of
from konductor_core.values.durations import MINUTE
from konductor_core.values.identity import ObjectRef

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator

    from konductor_core.explain.live.graph import WaitGraph
    from konductor_core.values.origins import Origin

__all__ = ["work_activity", "work_of_stages"]

_MAX_REPORT_DELAY_MS: Final = 5 * MINUTE
"""An arrival that comes longer after the end of a pod is that of a later Job with the same name."""


def work_of_stages(
    graph: WaitGraph, activities: Iterable[Activity], pod_of: Callable[[str], str]
) -> Iterator[Activity]:
    """Yield the time in which the app of each such pod has run, from the end of its last wait at the earliest.

    `pod_of` returns the pod of a holder in `activities`.
    """
    awaited_jobs = set()
    pods_past_latch = set()
    last_wait_end_ms: dict[str, int] = {}
    reports_ms = defaultdict[str, list[int]](list)  # when each pod, Job or index has arrived at a latch or failed there
    for activity in activities:
        pod = pod_of(activity.actor)
        if activity.kind in {"arrived", "failed"}:
            reports_ms[pod].append(activity.start_ms)
        elif activity.kind == "waited":
            awaited_jobs.add(activity.job)
            awaited_jobs.update(job_of(target) for target in targets_of(graph, activity.ref))
            if activity.end_ms is not None:
                last_wait_end_ms[pod] = max(last_wait_end_ms.get(pod, 0), activity.end_ms)
                if activity.is_at_latch:
                    pods_past_latch.add(pod)

    for pod, origin in graph.origins.pods.items():
        is_stage = origin.awaits or origin.waits_at or pod in pods_past_latch or origin.name in awaited_jobs
        own_reports_ms = (*reports_ms.get(pod, ()), *reports_ms.get(origin.work, ()))
        was_counted = any(origin.created_ms <= ms <= origin.ended_ms + _MAX_REPORT_DELAY_MS for ms in own_reports_ms)
        # Only Jobs count. A Deployment's pod never finishes, so its work would keep a pipeline's run from ending.
        if origin.kind == "Job" and origin.started_ms and (is_stage or was_counted):
            yield work_activity(graph.namespace, pod, origin, last_wait_end_ms.get(pod, 0))


def work_activity(namespace: str, pod: str, origin: Origin, wait_end_ms: int = 0) -> Activity:
    """Return the time in which the app of a pod has run, from the end of its last wait at the earliest."""
    # Kubernetes rounds times down to seconds, so `started_ms` alone may lie before the end of the pod's wait.
    start_ms = max(origin.started_ms, wait_end_ms)
    end_ms = None if origin.is_live else max(start_ms, origin.ended_ms)
    return Activity(pod, ObjectRef("Pod", namespace, pod), "worked", start_ms, end_ms, origin.result.state)
