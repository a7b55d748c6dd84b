"""The remedies for a failed Job or pod: how it can run again, or else how its waiters are ended.

A *run* is one execution of a pipeline. A *hold* is a lock that a run keeps across its Jobs, which are its *steps*. It
is *overtaken* if another holder has had the lock in between. *Superseded* work has lost to another Job under a mutex's
`onConflict`, and cannot run again. A *task* is a pod without a Job. A hold has one *record* at each of its locks. A
pod's *origin* is what the controller has noted about it, such as its Job. A barrier's *key* usually names a run.
"""

from dataclasses import replace
from typing import TYPE_CHECKING, Final

from konductor_core.explain.live.awaited_pods import failed_pod_of
from konductor_core.explain.live.failed_jobs import FailedJob
from konductor_core.explain.live.graph import WaitGraph
from konductor_core.explain.live.nodes import Closed, FailedWork, Node
from konductor_core.explain.live.remedies.locks import giving_up, holds_until
from konductor_core.explain.live.remedies.pods import look_at_pod
from konductor_core.explain.live.remedies.remedy import Remedy, describe, kubectl, reopen_command
from konductor_core.explain.live.reruns import RerunTarget, may_run_again
from konductor_core.explain.live.statuses import is_superseded, unmet
from konductor_core.explain.live.waits import Wait
from konductor_core.flows.reading.namespace_snapshots import NamespaceSnapshot
from konductor_core.models import BarrierStatus, Failure, GateStatus, Status, WaitGroupStatus
from konductor_core.models.failures import command_line
from konductor_core.values.holds import HoldEnd, rerun_command
from konductor_core.values.identity import Kind, ObjectRef

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

    from konductor_core.models.holds import Hold

__all__ = [
    "after_correction",
    "ending_waits",
    "logs_of_job",
    "of_failed_work",
    "recovery",
    "reopening",
    "rerun",
    "rerun_of_job",
    "without_waiters",
]

_AFTER_LATER_SUCCESS: Final = "a later run has succeeded, and this run may overwrite its results"
_END_WAITERS: Final = "end the Jobs that still wait for it: a newer run has taken over"


def recovery(graph: WaitGraph, failed: Sequence[FailedWork | FailedJob], statuses: Iterable[Status]) -> list[Remedy]:
    """Return the step that follows the repair of a cause, if Jobs or objects have failed because of it."""
    if failed:
        nearest = failed[0]
        return [_rerun_of_failed_job(graph, nearest) if isinstance(nearest, FailedJob) else rerun(graph, nearest)]
    return [reopening(status) for status in statuses if status.phase == "Failed" and not is_superseded(status)][:2]


def reopening(status: Status) -> Remedy:
    """Return the step that lets a failed object wait again."""
    ref = status.ref
    if isinstance(status, GateStatus) and status.present_checks and not unmet(status):
        return Remedy(f"reset {ref.id}, whose conditions are met now", reopen_command(ref))
    return Remedy(f"once the cause is fixed, let {ref.id} wait again", reopen_command(ref))


def ending_waits(graph: WaitGraph, stranded: Sequence[Node]) -> Iterator[Remedy]:
    """Yield the steps that end the waits for superseded work, and the holds that wait for it.

    `stranded` are the nodes of the dependency graph that can never proceed because of that work.
    """
    if waits := [node for node in stranded if isinstance(node, Wait)]:
        jobs = {graph.jobs.get(wait.actor, "") for wait in waits}
        command = kubectl(graph.namespace, "delete", "job", *sorted(jobs)) if all(jobs) else ""
        yield Remedy(_END_WAITERS, command and f"{command} --ignore-not-found")
    refs = [node.ref for node in stranded if isinstance(node, Closed)]
    has_stranded_lock = not all(Kind(ref.kind).opens for ref in refs)  # a kind that does not open grants permits
    if has_stranded_lock:
        for ref in refs:
            yield from (replace(giving_up(graph, end), type="repair") for end in holds_until(graph, ref))


def without_waiters(remedy: Remedy) -> Remedy:
    """Adapt a remedy to a cause for which nothing waits: advice to end the waiters would make no sense."""
    if remedy.is_giving_up:
        return Remedy("check the next run for the same fault: a newer run has taken over", type="inspect")
    return remedy


def of_failed_work(graph: WaitGraph, work: FailedWork | FailedJob) -> Iterator[Remedy]:
    """Yield the steps that show why work has failed, and start it again."""
    if isinstance(work, FailedJob):
        yield from _of_failed_job(graph, work)
        return
    failure = work.failure
    if failure and not graph.origins.is_gone(failure.pod):
        command = failure.logs_command(work.ref.namespace)
        if command:
            yield Remedy(f"see why {work.name} has failed", command, "logs")
    yield rerun(graph, work)


def _of_failed_job(graph: WaitGraph, job: FailedJob) -> Iterator[Remedy]:
    """Yield the steps for a Job that no object reports."""
    if graph.failed_jobs.is_deleted(job.name):
        cron_job = graph.failed_jobs.cron_job_of(job.name)
        repeat = f"repeat it with koncli rerun cronjob/{cron_job} --scheduled TIME"
        risk = _AFTER_LATER_SUCCESS if graph.failed_jobs.is_past(job) else ""
        yield Remedy(f"{job.ref.id} is deleted: {repeat if cron_job else 'apply its manifest again'}", risk=risk)
        return
    has_run_program = not job.expired_waits or job.origin.has_crashed  # else it has no log, and nothing to correct
    if has_run_program:
        yield logs_of_job(graph, job.ref, f"see why {job.ref.id} has failed")
    if not job.has_retries_left:
        cron_job = graph.failed_jobs.cron_job_of(job.name) if has_run_program else ""
        yield after_correction(cron_job, _rerun_of_failed_job(graph, job))


def after_correction(cron_job: str, job_rerun: Remedy) -> Remedy:
    """Add to the rerun of a CronJob's Job where to correct its manifest. Without a CronJob, change nothing."""
    if not cron_job or not job_rerun.is_rerun:
        return job_rerun
    text = f"{job_rerun.text}; if the manifest must change, first correct cronjob/{cron_job}"
    return replace(job_rerun, text=text, is_partial=True)


def _rerun_of_failed_job(graph: WaitGraph, job: FailedJob) -> Remedy:
    """Return the step that starts a Job again, with a warning if a later Job of its CronJob has succeeded."""
    remedy = rerun_of_job(graph, job.ref)
    if remedy.is_rerun and graph.failed_jobs.is_past(job):
        return replace(remedy, risk=_AFTER_LATER_SUCCESS)
    return remedy


def logs_of_job(graph: WaitGraph, job: ObjectRef, text: str, *, has_pods: bool | None = None) -> Remedy:
    """Return the remedy that shows the log of a Job's first failed pod, else of any pod, else the Job's Events."""
    if awaited_pod := failed_pod_of(graph, job):
        return look_at_pod(job.namespace, awaited_pod)
    is_here = job.namespace == graph.namespace
    pod = graph.failed_jobs.first_failed_pod(job.name) if is_here and has_pods is not False else None
    if pod:
        container = ("-c", pod.origin.failed_container) if pod.origin.failed_container else ()
        return Remedy(text, command_line("kubectl", "-n", job.namespace, "logs", f"pod/{pod.name}", *container), "logs")
    if has_pods is None and is_here:
        has_pods = any(name == job.name and not graph.origins.is_gone(pod) for pod, name in graph.jobs.items())
    if has_pods:
        return Remedy(text, kubectl(job.namespace, "logs", job.id), "logs")
    return Remedy(text, describe(job), "inspect")


def rerun_of_job(graph: WaitGraph, job: ObjectRef) -> Remedy:
    """Return the step that starts a failed Job again.

    If no barrier or wait group reports the failure, a report is made up from the records of the Job's pods and hold.
    """
    if job.namespace != graph.namespace:
        graph = WaitGraph(NamespaceSnapshot(job.namespace, ()))  # nothing is known of it here
    if reports := graph.failures_of(job.name):
        ref, failure = reports[0]
        return rerun(graph, FailedWork(ref, failure.shown, failure))
    failure = Failure(id=job.name, job=job.name, reason="", at_ms=0)
    if pods := [graph.origins.of(pod) for pod, name in graph.jobs.items() if name == job.name]:
        newest = max(pods, key=lambda pod: pod.created_ms)  # an older one may be of an earlier Job with this name
        failure = replace(failure, id=newest.work, locks=" ".join(newest.locks), job_time_ms=newest.created_ms)
        failure = replace(failure, is_managed=any(owner.startswith("jobset/") for owner in newest.owners))
    if holds := graph.holds_with(job.name):
        failure = replace(failure, hold=max(holds, key=lambda hold: hold.since_ms).holder, step=job.name)
    return rerun(graph, FailedWork(job, job.name, failure))


def rerun(graph: WaitGraph, failed: FailedWork) -> Remedy:
    """Return the step that starts failed work again, as far as `may_run_again` allows that."""
    ref, name, failure = failed
    if failure is None:  # only its failed wait is known
        origin = graph.origins.of(name)
        if origin.kind == "Job":
            return rerun_of_job(graph, ref._replace(kind="Job", name=origin.name, key=""))
        return Remedy(f"once the cause is fixed, start {name} again; it has no Job", reopen_command(ref))
    work = _rerun_target(graph, failure)
    verdict = may_run_again(work)

    # First the cases in which `koncli rerun` cannot start the work.
    if verdict == "superseded":
        end = HoldEnd.of(work.hold, ref.namespace)
        if end and any(hold.state == "active" for hold in work.records):
            return Remedy(f"end its hold, and {_END_WAITERS}", giving_up(graph, end).command)
        return Remedy(_END_WAITERS, is_giving_up=True)
    if verdict == "by-its-manager" and failure.has_tries_left:
        return Remedy(f"see in the tool that has started {name} whether its next try is coming", type="inspect")
    ended_records = [
        hold for hold in work.records if hold.overtaken_by or hold.state == "lost" or hold.outcome == "Failed"
    ]
    if not failure.job:
        return _of_failed_task(ref, failure, ended_records)
    if verdict == "by-its-manager" or (
        failure.needs_manifest and not (ended_records and failure.job_state == "complete")
    ):
        return _applying_again(graph, ref, failure, ended_records)

    job = f"job/{failure.job}"
    if verdict == "from-start" or failure.needs_manifest:
        text = f"repeat the run of {job} from its first step"
        words = [job, "--from-start"]
    elif failure.cron_job and ref.key and not ref.key.startswith("-"):
        text = f"run {job} again, and the other failed Jobs of its run"
        words = ["--run", ref.key]
    else:
        text = f"run {job} again, and what failed because of it"
        words = [job]
    command = command_line("koncli", "rerun", *words, "-n", ref.namespace)
    risk = _risk_of_rerun(graph.statuses.get(ref), work)
    return Remedy(f"once the cause is fixed, {text}", command, risk=risk, is_rerun=True)


def _risk_of_rerun(status: Status | None, work: RerunTarget) -> str:
    """Return the warning that a rerun may overwrite the results of newer work, or ""."""
    if isinstance(status, BarrierStatus | WaitGroupStatus) and status.has_later_success:
        return _AFTER_LATER_SUCCESS
    if any(hold.overtaken_by for hold in work.records):
        return "other work has had the lock since, and this run may overwrite its results"
    return ""


def _rerun_target(graph: WaitGraph, failure: Failure) -> RerunTarget:
    """Return what `may_run_again` needs to know about a failure."""
    end = HoldEnd.of(failure.hold, graph.namespace)
    # Only a hold that a Job ends has a UID. Its records do not matter, because the new Job gets a new hold.
    is_ended_by_barrier = end and not end.uid
    records = graph.records_of(failure.hold) if is_ended_by_barrier else []
    statuses = (status for place in (graph, *graph.hosts) for status in place.statuses.values())
    return RerunTarget(
        namespace=graph.namespace,
        was_superseded=failure.is_superseded,
        is_managed=failure.is_managed or failure.has_tries_left,
        time_ms=0 if failure.needs_manifest else failure.job_time_ms,
        locks=[status for status in statuses if status.ref.relative_to(graph.namespace) in failure.locks.split()],
        hold=failure.hold if records else "",
        records=records,
        steps=[failure.step],
        # The rerun of one failed index skips the others, so it repeats no whole step. Its ID matches no step's name.
        whole_steps=[failure.id],
    )


def _of_failed_task(ref: ObjectRef, failure: Failure, ended: Sequence[Hold]) -> Remedy:
    """Return the repair of a pod without a Job. `ended` are the records of its hold that a rerun must start again."""
    restart = f"start {failure.shown} again; it has no Job"
    if not ended:
        return Remedy(f"once the cause is fixed, {restart}")
    command = rerun_command(failure.hold, ref.namespace)
    if any(hold.overtaken_by for hold in ended):
        command += " --from-start"
        restart = "start all tasks of the run again, in their order"
    return Remedy(f"once the cause is fixed, start the hold again, and then {restart}", command, is_partial=True)


def _applying_again(graph: WaitGraph, ref: ObjectRef, failure: Failure, ended: Sequence[Hold]) -> Remedy:
    """Return the repair of a Job that `koncli rerun` does not create, with the command that must come before it."""
    status = graph.statuses.get(ref)
    first_step = command = ""
    restart = f"{rerun_command(failure.hold, ref.namespace)} --ignore-deleted" if ended else ""
    if not all(hold.admits(failure.step) for hold in ended):
        first_step, command = "repeat the earlier steps", f"{restart} --from-start"
        if failure.is_managed:  # rerun refuses to repeat a run while such a Job exists
            return Remedy(
                f"once the cause is fixed, create all Jobs of the run of job/{failure.job} anew, as a new run"
            )
    elif ended and not any(hold.overtaken_by for hold in ended):
        first_step, command = "start the hold again", restart
    elif status and status.phase == "Failed":
        first_step, command = f"let {ref.id} wait again", reopen_command(ref)
    steps = f"{first_step}, and then {failure.manual_repair}" if first_step else failure.manual_repair
    return Remedy(f"once the cause is fixed, {steps}", command, is_partial=bool(command))
