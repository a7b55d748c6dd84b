"""Answers "why did this run end so late, or what holds it up now?" A *run* is one execution of a pipeline.

The method is a walk back in time. It starts at the last activity of the pipeline's Jobs, and goes to that actor's last
wait. From there it goes to the actor that ended the wait, to that one's last wait or work, and so on. For example:

    report   was the last: it arrived at barrier/done
    report   waited 5m for mutex/db, until load released it
    load     waited 20m for barrier/extracted, until extract arrived
    extract  worked 20m

What decides the end of a failed run is its failure. So its walk follows the unmet waits back to the Job that has
failed, even if a healthy Job has ended later.

An *activity* is a wait, a lease, an arrival or work, and its *actor* is the pod, Job or holder that did it. A *hold* is
a lock that a run keeps across its Jobs, which are its *steps*. Does no I/O.
"""

from collections import defaultdict
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final, NamedTuple

from konductor_core.explain.live.participants import Absent
from konductor_core.explain.past.activity_text import activity_text
from konductor_core.explain.past.failures import failure_of_pod, failures_of
from konductor_core.explain.past.pipeline import pipeline_of
from konductor_core.explain.past.runs import PAUSE, end_of, of_jobs
from konductor_core.models.barrier import BarrierStatus
from konductor_core.models.gate import WORKLOADS, GateStatus
from konductor_core.values.durations import SECOND
from konductor_core.values.identity import Kind

if TYPE_CHECKING:
    from collections.abc import Iterator

    from konductor_core.explain.live.graph import WaitGraph
    from konductor_core.explain.past.activities import Activity
    from konductor_core.explain.past.history import History
    from konductor_core.explain.past.runs import Run
    from konductor_core.values.identity import ObjectRef

__all__ = ["CriticalPath", "PathStep", "critical_path"]

LINKS_MOST: Final = 30
"""The most steps of a path, apart from the waits that lead to a failure."""
LEAST_SHARE: Final = 0.01
"""A wait that took a smaller part of the pipeline's time did not decide its end."""


@dataclass(frozen=True, slots=True)
class PathStep:
    """One activity of the chain, in a sentence without its actor. The next step is the reason for its end."""

    activity: Activity
    text: str


class CriticalPath(NamedTuple):
    """What has decided the end of a run."""

    pipeline: Run
    """The run without its unrelated Jobs."""
    steps: list[PathStep]
    """From the pipeline's end back to the beginning. They may pass through unrelated Jobs and runs."""
    failed_jobs: list[str]
    """The Jobs or other actors that have made the run fail, without those that have only waited for them."""


def critical_path(run: Run, past: History, graph: WaitGraph) -> CriticalPath:
    """Return the critical path of a run."""
    return _Search(run, past, graph).path()


class _Search:
    """The walk along the critical path of one run."""

    def __init__(self, run: Run, past: History, graph: WaitGraph) -> None:
        self._run = run
        self._graph = graph
        self._now_ms = past.now_ms
        self._activities = past.activities
        self._objects_on_path: set[ObjectRef] = set()
        """The objects of the chain so far."""
        self._waits: dict[str, list[Activity]] = defaultdict(list)
        for activity in past.activities:
            if activity.kind == "waited":
                self._waits[activity.actor].append(activity)
        self._work = {activity.actor: activity for activity in past.activities if activity.kind == "worked"}
        self._holds = past.holds
        self._pipeline = pipeline = pipeline_of(run, past, graph)
        self._failures = failures_of(pipeline, past, graph)
        self._min_wait_ms = LEAST_SHARE * (self._end_or_now(pipeline.end_ms) - pipeline.start_ms)

    def _end_or_now(self, end_ms: int | None) -> int:
        return self._now_ms if end_ms is None else end_ms

    def path(self) -> CriticalPath:
        """Return the longest path that has a failure, or else the path from the pipeline's last activity."""
        culprits, _, farthest = self._failures
        last = self._start()
        walks = [self._walk(start) for start in (farthest, last) if start]
        activities = max(walks, key=lambda walk: (any(activity in culprits for activity in walk), len(walk)))
        steps = [PathStep(activity, activity_text(self._graph, activity)) for activity in activities]
        if activities[0] == last and last.kind != "waited" and last.end_ms is not None:
            steps[0] = PathStep(last, f"was the last: it {steps[0].text}")
        return CriticalPath(self._pipeline, steps, [*dict.fromkeys(culprits.values())])

    def _walk(self, start: Activity) -> list[Activity]:
        """Return an activity and its predecessors, until one has none or repeats."""
        self._objects_on_path.clear()
        walk: list[Activity] = []
        activity: Activity | None = start
        while activity and activity not in walk:
            walk.append(activity)
            self._objects_on_path.add(activity.ref)
            reason = self._failures.reasons.get(activity)
            activity = reason or (self._predecessor(activity) if len(walk) < LINKS_MOST else None)
        return walk

    def _predecessor(self, activity: Activity) -> Activity | None:
        """Return the wait or work that decided when an activity ended, or None at the beginning."""
        if activity.kind in {"arrived", "failed"} and activity.is_at_latch:
            return self._last_step(activity.actor, activity.start_ms)
        if activity.kind != "waited":
            return self._last_wait(activity.actor, self._latest_end_ms(activity)) or self._earlier_try(activity)
        if activity.is_condition and activity.ref.kind not in set(Kind):
            return self._of_workload(activity)
        if activity.end_ms is None:
            return self._last_wait(self._blocker(activity), self._now_ms)
        if activity.cause is None:
            return None
        return self._last_step(activity.cause.actor or self._opener(activity), activity.cause.at_ms)

    def _last_step(self, actor: str, at_ms: int) -> Activity | None:
        """Return the work of an actor up to a moment, or its last wait if it has waited since that work began."""
        wait = self._last_wait(actor, at_ms)
        work = self._work.get(actor)
        is_working = work and work.start_ms <= at_ms and not (wait and wait.start_ms > work.start_ms)
        return work if is_working else wait

    def _earlier_try(self, activity: Activity) -> Activity | None:
        """Return the failure after which a Job has created the pod of an activity. A rerun deletes the old pods."""
        pods = self._graph.origins.pods
        retry = pods.get(activity.actor)
        if retry is None or retry.kind != "Job":
            return None
        failed_pods = []
        for pod, origin in pods.items():
            is_same_work = (origin.work, origin.run) == (retry.work, retry.run) and pod != activity.actor
            has_failed_before = (
                origin.result.is_bad and self._run.start_ms - PAUSE <= origin.ended_ms <= retry.created_ms
            )
            if is_same_work and has_failed_before and not origin.gone_ms:
                failed_pods.append(pod)
        if not failed_pods:
            return None
        pod = max(failed_pods, key=lambda pod: pods[pod].ended_ms)
        own_activities = [activity for activity in self._activities if activity.actor == pod]
        return failure_of_pod(self._graph.namespace, pod, pods[pod], own_activities)

    def _start(self) -> Activity:
        """Return what the pipeline did last. Before its end, return its longest wait, else a lease or work."""
        pipeline = of_jobs(self._pipeline.activities, self._graph.origins)
        if ongoing := [activity for activity in pipeline if end_of(activity) is None]:
            return min(ongoing, key=lambda activity: (activity.kind != "waited", activity.start_ms))
        # Leave out holds: a hold ends after its last Job, so the path would always start there instead of at that Job.
        activities = [activity for activity in pipeline if activity.actor not in self._holds] or pipeline
        last_actor = max(activities, key=lambda activity: (self._latest_end_ms(activity), activity.start_ms)).actor

        def lateness(activity: Activity) -> tuple[int, bool, int]:
            # A release or an arrival follows the work, even if both have the same time.
            return end_of(activity) or 0, activity.kind in {"held", "arrived"}, activity.start_ms

        return max((activity for activity in activities if activity.actor == last_actor), key=lateness)

    def _latest_end_ms(self, activity: Activity) -> int:
        """Return the latest time at which an activity may have ended. Kubernetes rounds the end of work down."""
        rounding_ms = SECOND if activity.kind == "worked" else 0
        return self._end_or_now(end_of(activity)) + rounding_ms

    def _holds_of(self, actor: str) -> Iterator[str]:
        """Yield the holds that have waited on behalf of a pod or a step. Other runs may have steps of the same name."""
        names = {actor, self._graph.origins.of(actor).name} - {""}
        for holder, hold in self._holds.items():
            is_step = holder in self._run.actors and any(names & {step.job, step.name} for step in hold.steps)
            if is_step or any(pod.name == actor for pod in hold.pods):
                yield holder

    def _last_wait(self, actor: str, at_ms: int) -> Activity | None:
        """Return the last wait of an actor or its holds that ended by `at_ms`. An ongoing wait counts as ending now.

        Waits that ended before the run, or were very short, are ignored. Of waits that ended together, the one with
        the latest cause counts.
        """
        waits = []
        for name in (actor, *self._holds_of(actor)):
            for wait in self._waits.get(name, ()):
                ends_in_period = self._run.start_ms < self._end_or_now(wait.end_ms) <= at_ms
                is_long_enough = wait.end_ms is None or wait.end_ms - wait.start_ms >= self._min_wait_ms
                if ends_in_period and is_long_enough:
                    waits.append(wait)

        def lateness(wait: Activity) -> tuple[int, int, int]:
            cause_ms = wait.cause.at_ms if wait.cause else 0
            return self._end_or_now(wait.end_ms), cause_ms, -wait.start_ms

        return max(waits, key=lateness, default=None)

    # ------------------------------------------------------------------- the reason

    def _blocker(self, wait: Activity) -> str:
        """Return an actor that keeps an ongoing wait from ending, preferably one that waits itself; or ""."""
        ongoing = [activity for activity in self._activities if activity.end_ms is None]
        ongoing_waits = [activity for activity in ongoing if activity.kind == "waited"]
        status = self._graph.statuses.get(wait.ref)
        if isinstance(status, BarrierStatus):
            absent = Absent(status, self._graph.origins)
            at_barrier = {activity.actor for activity in ongoing if activity.ref == wait.ref}
            # The path so far has the later stages of the pipeline. Leave out their waiters, which will not arrive here.
            downstream = {activity.actor for activity in ongoing_waits if activity.ref in self._objects_on_path}
            blocking = {activity.actor for activity in ongoing if absent.has(activity.actor)} - at_barrier - downstream
        else:
            blocking = {activity.actor for activity in ongoing if activity.kind == "held" and activity.ref == wait.ref}
        waiting = {activity.actor for activity in ongoing_waits}
        return min(blocking, key=lambda actor: (actor not in waiting, actor), default="")

    def _of_workload(self, wait: Activity) -> Activity | None:
        """Return the last work or wait of the Job or other workload for which a pod has waited."""
        if wait.outcome == "cancelled":  # the workload has not ended this wait
            return None
        until_ms = self._end_or_now(wait.end_ms)
        candidates = []
        for activity in self._activities:
            origin = self._graph.origins.pods.get(activity.actor)
            is_awaited = origin and ((origin.kind, origin.name) == ("Job", wait.job) or wait.ref.id in origin.owners)
            is_during = activity.start_ms <= until_ms and self._end_or_now(activity.end_ms) + SECOND >= wait.start_ms
            if is_awaited and is_during and activity.kind in {"worked", "waited"}:
                candidates.append(activity)
        return max(candidates, key=self._latest_end_ms, default=None)

    def _opener(self, wait: Activity) -> str:
        """Return the actor that has met the last condition of a gate, or a condition of `wait-for`; or ""."""
        status = self._graph.statuses.get(wait.ref)
        at_ms = self._end_or_now(wait.end_ms)
        if isinstance(status, GateStatus):
            targets = {check.ref for check in status.checks}
        else:
            targets = {wait.ref} if wait.is_condition else set()
        workloads = {ref.name for ref in targets if ref.kind in WORKLOADS}
        candidates = []
        for activity in self._activities:
            if self._end_or_now(end_of(activity)) > at_ms:
                continue
            is_at_target = activity.ref in targets and activity.kind != "waited"
            if is_at_target or workloads & {activity.actor, self._graph.origins.of(activity.actor).name}:
                candidates.append(activity)
        if not candidates:
            return ""
        return max(candidates, key=lambda activity: self._end_or_now(end_of(activity))).actor
