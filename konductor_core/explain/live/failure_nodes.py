"""Finds the failures that lie behind a Job, a failed gate, or a refused step, as nodes for the search of `blockers`.

A *hold* is a lock that belongs to a whole Job or pipeline run, whose Jobs are its *steps*. A *run* is one execution of
a pipeline.
"""

from typing import TYPE_CHECKING

from konductor_core.conditions.selections import is_of_run
from konductor_core.explain.live.deadlock import PENDING_STATES
from konductor_core.explain.live.nodes import Closed, FailedWork
from konductor_core.explain.live.statuses import failures, needs_repair, unmet
from konductor_core.models.gate import observed_state
from konductor_core.values.kube_objects import is_own_container

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator

    from konductor_core.explain.live.failed_jobs import FailedJob
    from konductor_core.explain.live.graph import WaitGraph
    from konductor_core.explain.live.nodes import Node
    from konductor_core.models import Failure, GateStatus

__all__ = ["awaiting_retry", "failed_earlier_in_hold", "failures_behind", "failures_of_job", "unreported_victims"]


def failures_of_job(graph: WaitGraph, name: str, run: str = "") -> list[FailedWork | FailedJob]:
    """Return the nodes of a Job's failure, for a waiter of a run. An object's report says more than a `FailedJob`."""
    reports: list[FailedWork | FailedJob] = [
        FailedWork(ref, failure.shown, failure)
        for ref, failure in graph.failures_of(name)
        if is_of_run(graph.origins.run_of(failure.pod), run, is_selected=False)
    ]
    if reports:
        return reports
    job = graph.failed_jobs.get(name)
    return [job] if job and graph.failed_jobs.needs_action(job) else []


def awaiting_retry(graph: WaitGraph, names: Collection[str]) -> Iterator[FailedJob]:
    """Yield the unfinished Job that has one of these names, or such an index, if its last pod has failed in a wait.

    Until its next pod waits again, nothing else shows what keeps such a Job from working.
    """
    for job_name in sorted({graph.origins.of(name).name for name in names}):
        job = graph.failed_jobs.get(job_name)
        if job and job.expired_waits and not job.origin.gone_ms and graph.failed_jobs.needs_action(job):
            is_named = job.name in names or not graph.failed_jobs.work_between_waits(job.name).isdisjoint(names)
            if is_named:
                yield job


def unreported_victims(graph: WaitGraph, past_runs: Collection[str]) -> list[FailedJob]:
    """Return the Jobs that have failed in a wait and still need a rerun, unless an object reports their failure.

    `past_runs` are the failed runs after which a later run has succeeded.
    """
    failed_jobs = graph.failed_jobs
    all_victims = failed_jobs.victims()
    # An expired key no longer shows that a later run has succeeded. Nor could its run be repaired by one rerun.
    expired_runs = {job.origin.run for job in all_victims if _has_outlived_its_key(graph, job)} - {""}
    victims = []
    for job in all_victims:
        is_past = failed_jobs.is_past(job) or job.origin.run in past_runs or job.origin.run in expired_runs
        if not is_past and not graph.failures_of(job.name) and failed_jobs.needs_action(job):
            victims.append(job)
    return victims


def _has_outlived_its_key(graph: WaitGraph, job: FailedJob) -> bool:
    """Return whether a Job has failed at a key that is missing, and longer ago than an unused key is kept."""
    ended_ms = job.origin.ended_ms or job.origin.gone_ms
    for latch in graph.failed_jobs.awaited_latches(job):
        if not graph.is_unused_key(latch):
            continue
        key_ttl_ms = graph.statuses[latch.parent].spec.effective_key_ttl_ms or 0
        if ended_ms + key_ttl_ms < graph.now_ms:
            return True
    return False


def failures_behind(graph: WaitGraph, gate: GateStatus) -> Iterator[Node]:
    """Yield the failed Jobs and objects in the conditions of a gate that has failed."""
    for condition in unmet(gate):
        if condition.namespace != graph.namespace:
            continue
        if condition.type == "Job" and observed_state(condition.message) == "Failed":
            yield from failures_of_job(graph, condition.name)
        elif condition.state in PENDING_STATES and needs_repair(graph.statuses.get(condition.ref)):
            yield Closed(condition.ref)


def failed_earlier_in_hold(graph: WaitGraph, victim: Failure) -> Iterator[Node]:
    """Yield the failures that have ended a step's hold, and so have kept the step from starting."""
    # A step that fails in one of Konductor's own containers has not run its app, so the cause lies earlier.
    if not (victim.hold and is_own_container(victim.container)):
        return
    for ref in graph.failed:
        for failure in failures(graph.statuses[ref]):
            has_ended_hold = failure.hold == victim.hold and not is_own_container(failure.container)
            if has_ended_hold and failure.at_ms <= victim.at_ms and not failure.waited_for:
                yield FailedWork(ref, failure.shown, failure)
