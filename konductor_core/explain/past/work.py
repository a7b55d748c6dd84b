"""Answers "when did the pods of a run work?" A *run* is one execution of a pipeline. Does no I/O.

A pod works while its app runs and does not wait. So the method takes the app's start and end from the pod's *origin*,
which is the controller's record of it, and cuts out the waits. An app that ran from 1:00 to 1:10, and waited for a
mutex from 1:02 to 1:05, has two spans of work. An *actor* is the pod, or else the Job or holder, that a timeline shows.

An *object* is one of Konductor's, such as a mutex or a barrier. An *activity* is what an actor did at one: it waited,
held a lock, failed, or *arrived*, which means that a barrier counted it. A *keyed* run has a name, such as `monday`,
that its objects or pods carry. Other runs are told apart by time alone.
"""

from collections import defaultdict
from math import inf
from typing import TYPE_CHECKING, NamedTuple

from konductor_core.explain.past.runs import PAUSE

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from konductor_core.explain.past.activities import Activity
    from konductor_core.explain.past.history import History
    from konductor_core.explain.past.runs import Run
    from konductor_core.values.origins import Origin
    from konductor_core.values.results import Result

__all__ = ["WorkSpan", "start_of_work", "work_of"]


class WorkSpan(NamedTuple):
    """A time in which a pod has worked without waiting."""

    start_ms: int
    end_ms: int
    result: Result
    """How the pod has ended."""
    is_job: bool
    """True if the pod is a Job's, and has worked for this run only."""


def work_of(run: Run, past: History) -> dict[str, list[WorkSpan]]:
    """Return the spans of work in a run, by actor, oldest first.

    A pod of a Job can belong to the run even if neither it nor its Job has an activity. It is then an actor of its own.
    """
    activities: dict[str, list[Activity]] = defaultdict(list)
    for activity in past.activities:
        activities[activity.actor].append(activity)
    run_end_ms = past.now_ms if run.end_ms is None else run.end_ms
    # A pod has no recorded end if it still works, or if no controller saw it end. In a run that ended longer than
    # `PAUSE` ago, let such a pod end with the run, so that it does not stretch the run to the present.
    open_end_ms = past.now_ms if past.now_ms - run_end_ms <= PAUSE else run_end_ms
    work: dict[str, list[WorkSpan]] = defaultdict(list)
    for pod, origin in sorted(past.origins.pods.items(), key=lambda item: item[1].started_ms):
        if not origin.started_ms:
            continue
        end_ms = origin.ended_ms or (run_end_ms if origin.result.state else open_end_ms)
        actor = pod if pod in activities or origin.work not in run.actors else origin.work  # a Job arrives for its pods
        run_activities = run.actors.get(actor, ())
        # Decide whether the pod belongs to the run: by its own activities, by its Job's, or else by its origin.
        if pod in activities:
            belongs = bool(run_activities) and origin.created_ms <= run_end_ms  # a later pod may have the same name
        elif run_activities:
            # Compare the times too: an old pod whose own arrival Redis has forgotten would match a later run's arrival.
            belongs = _next_activity(activities[actor], origin) in run_activities and end_ms + PAUSE >= run.start_ms
        else:
            belongs = _belongs_by_origin(origin, run, pod_end_ms=end_ms, run_end_ms=run_end_ms)
        if belongs:
            # A pod that its Job stands for has no activities. For any other, equal counts mean all are in this run.
            has_no_other_run = actor != pod or len(run_activities) == len(activities.get(pod, ()))
            is_job = origin.kind == "Job" and has_no_other_run
            span = WorkSpan(origin.started_ms, max(origin.started_ms, end_ms), origin.result, is_job)
            work[actor] += _without_waits(span, activities.get(actor, ()))
    return work


def _belongs_by_origin(origin: Origin, run: Run, *, pod_end_ms: int, run_end_ms: int) -> bool:
    """Return whether a pod without activities belongs to a run. Only the pod of a Job can.

    A pod that names its run belongs to that one. Any other belongs to the runs that it overlaps, unless they are keyed.
    """
    if origin.kind != "Job":
        return False
    if origin.run:
        return origin.run == run.name
    overlaps_run = origin.started_ms <= run_end_ms and pod_end_ms >= run.start_ms
    return overlaps_run and not run.is_keyed


def _next_activity(activities: Iterable[Activity], origin: Origin) -> Activity | None:
    """Return the first of a Job's activities that began at or after the creation of one of its pods, or None.

    That is normally the arrival or failure that the pod has worked for. Earlier activities may be those of a previous
    Job with the same name, such as yesterday's.
    """
    return next((activity for activity in activities if activity.start_ms >= origin.created_ms), None)


def _without_waits(span: WorkSpan, activities: Iterable[Activity]) -> list[WorkSpan]:
    """Return the pieces of a span that remain when the waits among `activities` are cut out."""
    spans = []
    start_ms = span.start_ms
    for wait in activities:
        if wait.kind != "waited" or wait.start_ms > span.end_ms:
            continue
        if wait.start_ms > start_ms:
            spans.append(span._replace(start_ms=start_ms, end_ms=wait.start_ms))
        if wait.end_ms is None:
            return spans
        start_ms = max(start_ms, wait.end_ms)
    # Kubernetes rounds times down to seconds, so a short app may seem to end before its wait did.
    return [*spans, span._replace(start_ms=start_ms, end_ms=max(start_ms, span.end_ms))]


def start_of_work(activities: Sequence[Activity], work: Sequence[WorkSpan]) -> float:
    """Return when an actor got past the waits with which it began. Sorting by that orders a pipeline.

    That is the end of those waits, or the start of its first span of `work` if that is later. With neither, it is the
    start of its first activity. It is infinity if one of those waits has not ended, or if the actor has done nothing.
    """
    moments: list[float] = [work[0].start_ms] if work else []
    for activity in activities:
        if activity.kind != "waited":
            return max(moments, default=activity.start_ms)
        moments.append(inf if activity.end_ms is None else activity.end_ms)
    return max(moments, default=inf)
