"""Finds the work that has ended only because other work was superseded, for the controller.

A Job is *superseded* if a mutex's `onConflict` has skipped or cancelled it in favour of another Job. It is then neither
done nor failed. If `deploy` is superseded, a Job `smoke-test` that waits for it cannot start, and fails if that wait
fails or times out. But it fails only as a *follower*: nobody has to repair it.

A *wait* is the text for something that a pod waited for, such as `barrier/built` or `job/deploy`. A pod's *fatal waits*
are those in which it may have failed or been deleted.

A *latch* is a barrier or wait group here, and its *participants* are the Jobs and pods that it counts. A *keyed* latch
has a copy for each *key*, such as a pipeline's *run* `v2`. An `Attempt` is a pod. A `Flow` is a generator that yields
calls to Redis.
"""

from dataclasses import replace
from typing import TYPE_CHECKING

from konductor_core.conditions.selections import is_of_run
from konductor_core.errors import InvalidInput, NotFound
from konductor_core.flows.holds import TendedHold, Verdict, judge_barrier, read_hold
from konductor_core.flows.maintenance.pod_arrivals import note_hold
from konductor_core.flows.protocol.objects import resolve
from konductor_core.flows.reading.snapshots import read_summary
from konductor_core.models import BarrierStatus, GateStatus, WaitGroupStatus
from konductor_core.rules.arrivals.attempts import Attempt
from konductor_core.rules.arrivals.jobs import Job
from konductor_core.rules.arrivals.outcomes import fatal_waits, is_job_superseded, real_successes
from konductor_core.rules.wait_for.awaited_objects import awaited_state
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.identity import Kind, ObjectRef
from konductor_core.values.kube_objects import KubeJob
from konductor_core.values.names import unescaped
from konductor_core.values.selectors import selector_in, selector_text

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterable, Sequence

    from konductor_core.conditions.observed_states import ObservedState
    from konductor_core.flows.maintenance.pod_arrivals import Expected
    from konductor_core.flows.protocol.steps import Flow
    from konductor_core.models import Failure, Status
    from konductor_core.values.shapes import Json

    JobFinder = Callable[[str], Sequence[tuple[Job, Sequence[Attempt]]]]
    """Returns the Jobs of a name or a selector, each with its pods."""

__all__ = [
    "are_superseded",
    "job_state_and_fatal_waits",
    "judge_hold",
    "state_and_fatal_waits",
    "with_followers",
]


def _no_jobs(_name: str) -> tuple[()]:
    return ()


def are_superseded(namespace: str, waits: Iterable[str], find_jobs: JobFinder = _no_jobs) -> Flow[bool]:
    """Return whether some of these waits cannot end, and each of those only because of superseded work.

    A wait may also be for Jobs. If such a Job has ended in a wait of its own, that wait decides.
    """
    has_superseded = False
    pending = list(waits)
    for wait in pending:  # the list grows while the loop runs
        if wait.startswith("job/") or selector_in(wait):
            for job, pods in _awaited_jobs(wait, find_jobs):
                if is_job_superseded(job, pods):
                    has_superseded = True
                elif job.outcome == "Failed" and not fatal_waits(pods):  # it has failed by itself
                    return False
                elif job.outcome != "Complete":
                    pending += [earlier for earlier in fatal_waits(pods) if earlier not in pending]
            continue
        status = yield from _read_status(namespace, wait)
        if isinstance(status, BarrierStatus | WaitGroupStatus | GateStatus) and status.is_superseded:
            has_superseded = True
        elif status is None or status.phase not in {"Open", "Done"}:  # it is missing, or closed for another reason
            return False
    return has_superseded


def _awaited_jobs(wait: str, find_jobs: JobFinder) -> Sequence[tuple[Job, Sequence[Attempt]]]:
    """Return the Jobs of `job/x`, `job[app=x]` or `cronjob/x`. `job[app=x]/v2` selects only those of the run v2."""
    selector = selector_in(wait)
    if not selector:
        return find_jobs(wait.removeprefix("job/"))
    run = unescaped(wait.removeprefix(selector_text(selector)).removeprefix("/"))
    # A Job without known pods may be of this run. It cannot show as superseded, but it can have failed.
    return [
        (job, pods) for job, pods in find_jobs(selector) if not pods or is_of_run(pods[0].run, run, is_selected=True)
    ]


def _read_status(namespace: str, wait: str) -> Flow[Status | None]:
    """Return the status of an object such as `barrier/x/v2`, or None if it is missing or the name is invalid.

    The key may be a run, which counts only if the object is keyed.
    """
    try:
        ref = ObjectRef.parse(wait, namespace)
        ref = yield from resolve(ref.parent, ref.key)
        status: Status = yield from read_summary(ObjectKeys(namespace, Kind(ref.kind), ref.name, ref.key))
    except InvalidInput, NotFound:
        return None
    return status


def with_followers(
    latch: ObjectRef, expected: Collection[Expected], before: Iterable[Failure] = (), find_jobs: JobFinder = _no_jobs
) -> Flow[list[Expected]]:
    """Return the participants of a barrier or wait group, with `follows_superseded` set in their failures.

    A failure that was once found to need no action stays so, because its pods, or what it waited for, may be gone by
    now. Such failures are in the latch's status, or in `before`: the failures from before a deletion of the latch's
    key.
    """
    failures = [participant.failure for participant in expected if participant.failure]
    if not any(failure.needs_action for failure in failures):
        return list(expected)
    status = yield from _read_status(latch.namespace, latch.id)
    stored_failures = status.failures if isinstance(status, BarrierStatus | WaitGroupStatus) else ()
    excused_failures = [failure for failure in (*before, *stored_failures) if not failure.needs_action]

    follows_by_waits: dict[tuple[str, ...], bool] = {}
    if any(failure.is_superseded for failure in failures):
        follows_by_waits[(latch.id,)] = True  # else a participant that also waits here would be its own cause

    participants = []
    for participant in expected:
        failure = participant.failure
        if failure and failure.needs_action:
            if earlier := _earlier_report(excused_failures, failure):
                failure = replace(
                    failure, is_superseded=earlier.is_superseded, follows_superseded=earlier.follows_superseded
                )
            else:
                waits = participant.fatal_waits
                if waits not in follows_by_waits:
                    follows_by_waits[waits] = yield from are_superseded(latch.namespace, waits, find_jobs)
                failure = replace(failure, follows_superseded=follows_by_waits[waits])
        participants.append(participant._replace(failure=failure))
    return participants


def _earlier_report(reports: Iterable[Failure], failure: Failure) -> Failure | None:
    """Return the report that is about the same failure, or None.

    The controller dates a Job's deletion when it notices it, so a new leader gives it another `at_ms`. Reports of a
    deleted Job are therefore also matched by `job_time_ms`, the Job's scheduled time or creation.
    """
    for report in reports:
        if (report.id, report.job or report.pod) != (failure.id, failure.job or failure.pod):
            continue
        are_deleted = report.job_state == failure.job_state == "deleted"
        if report.at_ms == failure.at_ms or (are_deleted and report.job_time_ms == failure.job_time_ms):
            return report
    return None


def judge_hold(hold: TendedHold, barrier: ObjectRef) -> Flow[Verdict]:
    """Return the verdict on a `hold-until` lock that lasts until this barrier opens.

    If the hold goes on, also store in the barrier whether the hold is superseded. The barrier's participants may never
    show that, because the Jobs that would open the barrier need not have been created.
    """
    verdict = yield from judge_barrier(hold, barrier)
    if verdict != "keep":
        return verdict
    is_superseded = False
    for lock in tuple(hold.seen):  # the locks at which the hold was seen
        record = yield from read_hold(lock, hold.holder)
        is_superseded |= record is not None and record.state == "superseded"
    ref = yield from resolve(barrier.parent, barrier.key)
    redis_keys = ObjectKeys(ref.namespace, Kind.BARRIER, ref.name, ref.key)
    yield from note_hold(redis_keys, hold.holder, is_superseded=is_superseded)
    return verdict


def state_and_fatal_waits(kind: str, body: Json, pods: Sequence[Attempt]) -> tuple[ObservedState, tuple[str, ...]]:
    """Return a workload's observed state as far as it is known without Redis, and the fatal waits of its pods.

    Only a failed workload has fatal waits. `are_superseded` tells from them whether the workload is a follower.
    """
    observed_state = awaited_state(kind, body)
    if kind == "Job" and pods:
        return job_state_and_fatal_waits(observed_state, Job.progress_of(KubeJob(body)), pods)
    pod = Attempt.read(body) if kind == "Pod" else None
    if pod:
        pods = [pod]
        if pod.is_superseded:
            return observed_state.superseded(), ()
        if pod.is_false_success:  # Konductor has stopped the pod, which may exit with 0 all the same
            return observed_state.stopped(), ()
    return observed_state, fatal_waits(pods) if "Failed" in observed_state.states else ()


def job_state_and_fatal_waits(
    observed_state: ObservedState, job: Job, pods: Sequence[Attempt]
) -> tuple[ObservedState, tuple[str, ...]]:
    """Return a Job's observed state as its pods correct it, and the fatal waits of those pods if the Job has failed.

    `observed_state` is what the Job's own status shows.
    """
    successes = real_successes(job, pods)
    observed_state = replace(observed_state, amount=successes)
    if job.outcome == "Complete" and successes == job.succeeded:
        return observed_state, ()
    if is_job_superseded(job, pods):
        return observed_state.superseded(), ()
    if job.outcome == "Complete":  # but only because it counts pods that Konductor has stopped
        return observed_state.stopped(), ()
    return observed_state, fatal_waits(pods) if "Failed" in observed_state.states else ()
