"""Answers "which Jobs have made this run fail, and who has waited for them in vain?" Does no I/O.

If `fetch` crashes, `load` gives up waiting for it, and `report` still waits for `load`, all three are unsuccessful, but
only `fetch` is a *culprit*. The method takes the last try of each piece of work that has failed or still waits, and
links it to the tries that its unmet waits needed. A search from each failure that needed none collects the *victims*.

The order of the ends does not matter: `report` may give up before `fetch` has failed. `koncli explain` makes a similar
search for the present, whereas this one also works for earlier runs.

A *run* is one execution of a pipeline. An *activity* is a wait, a lease, an arrival or work, and its *actor* is the
pod, Job or holder that did it. A pod's *origin* is the controller's record of it. A *latch* is an object that opens,
such as a barrier. *Superseded* work was skipped or cancelled because of a mutex's `onConflict`.
"""

from collections import defaultdict
from dataclasses import dataclass
from math import inf
from operator import attrgetter
from typing import TYPE_CHECKING, Final, NamedTuple

from konductor_core.explain.past.activities import Activity
from konductor_core.explain.past.stage_work import work_activity
from konductor_core.explain.past.wait_for import job_of, ref_of, targets_of
from konductor_core.pods.annotations import SUPERSEDED
from konductor_core.values.identity import ObjectRef
from konductor_core.values.origins import Origin
from konductor_core.values.results import FAILED, STOPPED

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from konductor_core.explain.live.graph import WaitGraph
    from konductor_core.explain.past.history import History
    from konductor_core.explain.past.runs import Run

__all__ = ["Failures", "failure_of_pod", "failures_of"]

_UNMET_OUTCOMES: Final = frozenset({"cancelled", "timeout", "failed", "superseded"})
"""The outcomes of a wait that has not got what it waited for."""

type _Need = str | ObjectRef
"""What a wait needs: the name of a Job, or a latch."""


class Failures(NamedTuple):
    """The failures of a run."""

    culprits: dict[Activity, str]
    """The activity with which each culprit has failed, and its Job or other workload. The first failure comes first."""
    reasons: dict[Activity, Activity]
    """For the unmet wait of each victim: the failure or the unmet wait that is one step nearer to the culprit."""
    farthest: Activity | None
    """The activity with the most steps to a culprit, or None if the run has not failed."""


@dataclass(frozen=True, slots=True, eq=False)
class _Try:
    """The last try of a piece of work that has failed, or that still waits."""

    origin: Origin
    failure: Activity | None
    """The activity with which it has failed. None while it waits."""
    needs: dict[_Need, Activity]
    """What its unmet waits have needed, each with the activity that shows the wait."""
    provides: list[_Need]
    """Its Job, and the latches that count it."""
    is_excused: bool
    """True if its end is no fault: it was superseded, or has waited for a condition such as `=Failed`."""
    is_replaced: bool
    """True if the pipeline has gone on without it."""


class _Step(NamedTuple):
    """A try that the search has reached."""

    attempt: _Try
    activity: Activity
    """The failure of a culprit, or the unmet wait of a victim."""
    reason: Activity | None
    """The `activity` of the step from which the search has come."""
    distance: int


def failures_of(pipeline: Run, past: History, graph: WaitGraph) -> Failures:
    """Return the failures of a pipeline's Jobs, and those for which its Jobs have waited in vain."""
    members = {past.origins.of(actor).name for actor in pipeline.actors}
    culprits: dict[Activity, str] = {}
    reasons: dict[Activity, Activity] = {}
    affected: list[_Step] = []
    for steps in _searches(_TryFinder(pipeline, past, graph).unsuccessful()):
        culprit = steps[0].attempt
        own_steps = [step for step in steps if step.attempt.origin.name in members and not step.attempt.is_replaced]
        if culprit.is_replaced:  # a pod that still waits may be waiting for the replacement
            own_steps = [step for step in own_steps if step.attempt.failure]
        if own_steps and not culprit.is_excused:
            culprits[steps[0].activity] = culprit.origin.name
            reasons |= {step.activity: step.reason for step in steps if step.reason}
            affected += own_steps
    farthest = max(affected, key=attrgetter("distance"), default=None)
    return Failures(culprits, reasons, farthest.activity if farthest else None)


def _searches(tries: Sequence[_Try]) -> Iterator[list[_Step]]:
    """Yield each culprit, followed by its victims. A try that has waited for several culprits is the first one's."""
    provided = {need for attempt in tries for need in attempt.provides}
    waiters: defaultdict[_Need, list[_Try]] = defaultdict(list)
    for attempt in tries:
        for need in attempt.needs:
            waiters[need].append(attempt)

    def rank(attempt: _Try) -> tuple[bool, bool, bool, bool, int]:
        is_blocked = not provided.isdisjoint(attempt.needs)
        # The Job controller stops the other pods of a Job that has failed, so a crash says more than a stop.
        is_stopped = attempt.origin.result.state == STOPPED
        failed_ms = attempt.failure.end_ms if attempt.failure else None
        return is_blocked, attempt.is_replaced, attempt.is_excused, is_stopped, failed_ms or 0

    reached: set[_Try] = set()
    for culprit in sorted(tries, key=rank):
        if culprit.failure is None or culprit in reached:
            continue
        reached.add(culprit)
        steps = [_Step(culprit, culprit.failure, None, 0)]
        for step in steps:  # it grows while it is read
            for need in step.attempt.provides:
                victims = [waiter for waiter in waiters.pop(need, ()) if waiter not in reached]
                reached.update(victims)
                steps += [_Step(victim, victim.needs[need], step.activity, step.distance + 1) for victim in victims]
        yield steps


def failure_of_pod(namespace: str, pod: str, origin: Origin, activities: Sequence[Activity]) -> Activity:
    """Return the activity with which a pod has ended without success. `activities` are those of the pod."""
    if origin.started_ms:
        work = (activity for activity in activities if activity.kind == "worked")
        return next(work, None) or work_activity(namespace, pod, origin)
    if unmet_waits := [activity for activity in activities if _is_unmet(activity)]:
        return unmet_waits[-1]
    end_ms = origin.ended_ms or origin.gone_ms
    return Activity(pod, ObjectRef("Pod", namespace, pod), "failed", end_ms, end_ms, origin.result.state)


def _is_unmet(activity: Activity) -> bool:
    return activity.kind == "waited" and (activity.end_ms is None or activity.outcome in _UNMET_OUTCOMES)


class _TryFinder:
    """Finds the unsuccessful work as of the end of a run. A culprit may be older than the run that it has blocked."""

    def __init__(self, pipeline: Run, past: History, graph: WaitGraph) -> None:
        self._pipeline = pipeline
        self._past = past
        self._graph = graph
        self._end_ms = past.now_ms if pipeline.end_ms is None else pipeline.end_ms
        self._activities: defaultdict[str, list[Activity]] = defaultdict(list)
        """The activities by actor."""
        self._opened_ms: dict[ObjectRef, int] = {}
        """When each latch last let a waiter pass."""
        for activity in past.activities:
            if activity.start_ms <= self._end_ms and self._is_of_run(activity.actor):
                self._activities[activity.actor].append(activity)
                if activity.kind == "waited" and not _is_unmet(activity):
                    self._opened_ms[activity.ref] = max(self._opened_ms.get(activity.ref, 0), activity.end_ms or 0)
        self._last_creation_ms = max(past.origins.of(actor).created_ms for actor in pipeline.actors)

    def _is_of_run(self, actor: str) -> bool:
        run = self._past.origins.run_of(actor)
        return actor in self._pipeline.actors or not self._pipeline.is_keyed or run in {"", self._pipeline.name}

    def unsuccessful(self) -> list[_Try]:
        """Return the last try of each Job, index or other actor, if that has failed or still waits."""
        failures = dict(self._failures())
        tries = [self._try(actor, failure) for actor, failure in failures.items()]
        for actor, activities in self._activities.items():
            is_waiting = any(activity.kind == "waited" and activity.end_ms is None for activity in activities)
            if is_waiting and actor not in failures:
                tries.append(self._try(actor, None))
        return tries

    def _failures(self) -> Iterator[tuple[str, Activity]]:
        """Yield each actor that has failed and was not retried, with the activity that shows its failure."""
        origins = self._past.origins
        namespace = self._graph.namespace

        # Of the pods that do one piece of work, the one that ends last decides. A Deployment's pods never finish.
        # An origin without a time is no pod's: the name of a participant has implied it.
        pods = [pod for pod, origin in origins.pods.items() if 0 < origin.created_ms <= self._end_ms]
        pods.sort(key=lambda pod: origins.pods[pod].ended_ms or origins.pods[pod].gone_ms or inf)
        last_pods = {origins.pods[pod].work: pod for pod in pods if self._is_of_run(pod)}
        failed_jobs = set()
        for pod in last_pods.values():
            origin = origins.pods[pod]
            if origin.result.is_bad and origin.kind in {"Job", "Pod"}:
                failed_jobs.add(origin.name)
                yield pod, failure_of_pod(namespace, pod, origin, self._activities.get(pod, ()))

        # A program outside a pod has no origin, so only an object can report its failure.
        for actor, activities in self._activities.items():
            if origins.of(actor).work not in last_pods and activities[-1].outcome in {"failed", "superseded"}:
                yield actor, activities[-1]

        # Nor has the pod of a Job without Konductor's annotations, but the cluster may list that Job as failed.
        for job, listed in self._graph.failed_jobs.listed.items():
            if job not in failed_jobs and listed.created_ms <= self._end_ms and self._is_job_of_run(job):
                ref = ObjectRef("Job", namespace, job)
                yield job, Activity(job, ref, "failed", listed.created_ms, listed.created_ms, FAILED)

    def _is_job_of_run(self, job: str) -> bool:
        return not self._pipeline.is_keyed or self._graph.failed_jobs.is_of_run(job, self._pipeline.name)

    def _try(self, actor: str, failure: Activity | None) -> _Try:
        graph = self._graph
        is_whole_job = failure is not None and (failure.kind, failure.ref.kind) == ("failed", "Job")
        origin = Origin("Job", actor) if is_whole_job else self._past.origins.of(actor)
        activities = self._activities.get(actor, ())
        reports = [activity for activity in activities if activity.kind != "waited" and activity.outcome == "failed"]
        latches = [ref_of(target, graph.namespace) for target in origin.arrives_at]
        provides: list[_Need] = [origin.name, *(graph.defined(ref) or ref for ref in latches)]
        provides += [report.ref for report in reports]

        outcomes = {activity.outcome for activity in activities}
        was_superseded = origin.result.reason == SUPERSEDED or "superseded" in outcomes
        was_not_needed = any(wait.may_stay_unmet and not wait.is_met for wait in origin.waited)
        return _Try(
            origin,
            failure,
            self._needs(actor, failure),
            provides,
            is_excused=was_superseded or was_not_needed,
            is_replaced=failure is not None and self._is_replaced(origin, failure.end_ms or 0, reports),
        )

    def _needs(self, actor: str, failure: Activity | None) -> dict[_Need, Activity]:
        """Return what an actor waits for, or has waited for in vain before its failure."""
        graph = self._graph
        unmet_waits = [activity for activity in self._activities.get(actor, ()) if _is_unmet(activity)]
        waits = [wait for wait in unmet_waits if failure or wait.end_ms is None]
        needs = {need: wait for wait in waits for need in (wait.job, *self._behind(wait.ref)) if need}

        # No activity shows a wait that has timed out inside the app, or the further Jobs of a selector.
        job = graph.failed_jobs.get(self._past.origins.of(actor).name)
        if failure and job and job.pod == actor:
            behind_latches = [need for latch in graph.failed_jobs.awaited_latches(job) for need in self._behind(latch)]
            for need in (*graph.failed_jobs.awaited_jobs(job), *behind_latches):
                needs.setdefault(need, waits[-1] if waits else failure)
        return needs

    def _behind(self, awaited: ObjectRef) -> list[_Need]:
        return [job_of(target) or target for target in targets_of(self._graph, awaited)]

    def _is_replaced(self, origin: Origin, failed_ms: int, reports: Sequence[Activity]) -> bool:
        """Return whether a pipeline has gone on without failed work, as when a Job of another name has done it."""
        # A Job deletes its own pods at its deadline, but then the cluster lists the Job.
        was_deleted = 0 < origin.gone_ms <= self._last_creation_ms and origin.name not in self._graph.failed_jobs.listed
        was_reset = any(failed_ms < reset_ms <= self._pipeline.start_ms for reset_ms in self._past.resets)
        has_opened = any(self._opened_ms.get(report.ref, 0) > failed_ms for report in reports)
        return was_deleted or was_reset or has_opened
