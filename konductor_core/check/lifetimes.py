"""Answers whether an awaited Job is gone when a pod needs it, or is left over from the last release.

For example, Deployment `web` has `wait-for: job/migrate`, and `migrate` is a `pre-install` hook with the delete policy
`hook-succeeded`. Helm deletes the Job before it creates `web`, whose pods then wait for ever.

The method compares the *phases* in which Helm or Argo CD creates the Job and its *waiter*, the workload that waits, in
each operation such as `install`. It then looks at the *setting* that deletes the Job: `ttlSecondsAfterFinished`, or a
hook's delete policy. A *run* is the value of the annotation `run`, such as the version. A pod with a run does not
accept a Job of another run.
"""

from typing import TYPE_CHECKING, Final

from konductor_core.check.deployers import ARGO_CD, HELM, deployers_of
from konductor_core.check.findings import finding
from konductor_core.check.selectors import JobWait
from konductor_core.check.wait_for import TTL, WITH_REVISIONS
from konductor_core.check.warnings import CheckWarning
from konductor_core.conditions.wait_for import is_remembered
from konductor_core.models.wait_conditions import JobSelector
from konductor_core.pods.annotations import Annotation

if TYPE_CHECKING:
    from collections.abc import Hashable, Iterator, Mapping, Sequence

    from konductor_core.check.deployers import ApplyPhase, Deployer
    from konductor_core.check.findings import Finding, Search
    from konductor_core.check.pipeline import Pipeline
    from konductor_core.check.workloads import Workload

__all__ = ["of_awaited_jobs"]

_ZERO_TTL: Final = f"{TTL}: 0"
_SAME_RUN_REMEDY: Final = f"give the pod templates of both the same {Annotation.RUN}, such as the version"


def of_awaited_jobs(search: Search) -> Iterator[Finding]:
    """Warn of Jobs that do not exist at the right time. In a whole release, one that is deleted first is a finding."""
    pipeline = search.pipeline
    deployers = deployers_of(document for _, document in pipeline.definitions)
    last_phases = {operation: _last_phase(pipeline, operation) for operation in ARGO_CD.operations if deployers}
    # Many waiters may select the same Jobs. If one of them gets no message, neither do those that are like it.
    faultless: set[Hashable] = set()
    for wait in list(_job_waits(search)):  # the list keeps the `id` of each `wait.jobs` unique
        waiter = wait.waiter
        likeness = id(wait.jobs), wait.needed, _traits(waiter, deployers)
        if likeness in faultless:
            continue
        deletions = (deletion for deployer in deployers for deletion in _deleted_first(last_phases, deployer, wait))
        missed = next(deletions, None)
        if missed is None:
            warnings_before = len(pipeline.warnings)
            for job in wait.jobs:
                _warn_of_deletion(pipeline, waiter, job)
            for deployer in deployers:
                pipeline.warn(waiter.document, Annotation.WAIT_FOR, _in_next_release(deployer, wait))
            _warn_of_reinstall(pipeline, wait)
            if len(pipeline.warnings) == warnings_before:
                faultless.add(likeness)
        elif pipeline.is_whole:
            yield missed
        else:
            pipeline.warn(waiter.document, Annotation.WAIT_FOR, [missed.text])


def _traits(waiter: Workload, deployers: Sequence[Deployer]) -> Hashable:
    """Return all about a waiter that decides whether this module has a message about the Jobs of its selector."""
    phases = [deployer.phase(waiter.document, operation) for deployer in deployers for operation in deployer.operations]
    return waiter.ref.kind, bool(waiter.document.spec.get("suspend")), bool(waiter.run), waiter.has_dated_runs, *phases


def _last_phase(pipeline: Pipeline, operation: str) -> ApplyPhase | None:
    """Return the last phase of an operation of Argo CD. Within a wave, that of a hook counts as the last."""
    phases = (ARGO_CD.phase(document, operation) for _, document in pipeline.definitions)
    return max((phase for phase in phases if phase), key=lambda phase: (phase.rank, bool(phase.hook)), default=None)


def _job_waits(search: Search) -> Iterator[JobWait]:
    """Yield each wait for the end of Jobs that the manifests define, by selector or by name."""
    workloads = search.pipeline.workloads
    yield from search.pipeline.selections.waits
    for waiter in workloads:
        for ref, condition in waiter.conditions:
            indexes = search.pipeline.numbers.get(ref)
            if indexes and is_remembered(condition) and not isinstance(condition, JobSelector):
                yield JobWait(waiter, ref, [workloads[index] for index in indexes])


def _deleted_first(
    last_phases: Mapping[str, ApplyPhase | None], deployer: Deployer, wait: JobWait
) -> Iterator[Finding]:
    """Find each operation in which too few of the Jobs are left when the tool applies their waiter.

    `last_phases` has the last phase of each operation of Argo CD.
    """
    waiter = wait.waiter
    for operation in deployer.operations:
        waiter_phase = deployer.phase(waiter.document, operation)
        if waiter_phase is None:
            continue
        jobs = [job for job in wait.jobs if deployer.phase(job.document, operation)]
        if waiter_phase.hook and not jobs:
            # A hook is a new workload, for which no deleted Job of the installation is remembered.
            jobs = [job for job in wait.jobs if deployer.phase(job.document, deployer.install_operation)]
        last_phase = last_phases.get(operation) or waiter_phase
        settings = [(job, _deleted_before(last_phase, deployer, operation, job, waiter_phase)) for job in jobs]
        gone = [(job, setting) for job, setting in settings if setting]
        if not gone or len(jobs) - len(gone) >= wait.needed:
            continue
        job, setting = gone[0]
        is_certain = deployer is HELM or setting == _ZERO_TTL
        when = "before" if is_certain else "just as"
        text = (
            f"{waiter.ref.id} waits for {waiter.name_of(job.ref)}, which {setting} deletes "
            f"{when} {deployer.name} applies {waiter.ref.id} during {operation}: "
            "do not wait for that Job, which has succeeded by then, or keep the Job"
        )
        yield finding(waiter.document, (Annotation.WAIT_FOR,), text, certain=is_certain)


def _deleted_before(
    last_phase: ApplyPhase, deployer: Deployer, operation: str, job: Workload, waiter_phase: ApplyPhase
) -> str:
    """Return the setting that has deleted a Job by the phase of its waiter, or ""."""
    setting = _deleting_setting(job, deployer)
    phase = deployer.phase(job.document, operation)
    if setting in {"", TTL}:  # nothing deletes the Job, or only a TTL above 0, which may not have passed
        return ""
    if phase is None:  # an earlier operation has run the Job
        return setting
    if phase.rank >= waiter_phase.rank or phase.repeats:
        return ""
    if deployer is HELM:
        # Helm waits only for Jobs that are hooks, and deletes them when all hooks of their phase have ended.
        is_gone = bool(phase.hook) and (setting == _ZERO_TTL or phase.stage < waiter_phase.stage)
    else:
        # Argo CD deletes hooks when the sync ends, and does not wait for the ordinary resources of its last wave.
        sync_goes_on = last_phase.rank > waiter_phase.rank or bool(last_phase.hook)
        is_gone = setting == _ZERO_TTL or not sync_goes_on
    return setting if is_gone else ""


def _deleting_setting(job: Workload, deployer: Deployer) -> str:
    """Return the setting that first deletes a Job after its success, or nothing."""
    ttl = job.document.spec.get(TTL)
    if ttl == 0:
        return _ZERO_TTL
    if policy := deployer.delete_policy(job.document):
        return policy
    return TTL if ttl else ""


def _warn_of_deletion(pipeline: Pipeline, waiter: Workload, job: Workload) -> None:
    """Warn of a Job that is deleted, unless its remembered success counts for all later pods of the waiter."""
    setting = _deleting_setting(job, ARGO_CD)  # Argo CD follows Helm's delete policy too, so this covers both tools
    has_revisions = waiter.ref.kind in WITH_REVISIONS  # a success is remembered for each version of the pod template
    is_task = waiter.ref.kind in {"Job", "Pod"}
    is_waiting_by_then = is_task and not waiter.document.spec.get("suspend")
    if not setting or is_waiting_by_then:
        return
    stranded = f"pods that {waiter.ref.id} creates after that wait for ever"
    remedy = f"leave out {setting}"
    if has_revisions or is_task or waiter.has_dated_runs:
        if waiter.run and job.run_pattern:  # `of_other_run` reports runs that differ
            return
        same_run = (
            f"give the pod templates of both the same {Annotation.RUN}"
            if waiter.ref.kind == "CronJob"
            else _SAME_RUN_REMEDY
        )
        remedy = f"{same_run}, or {remedy}"
    if has_revisions:
        stranded = "a changed pod template, or one that had no replicas then, waits for ever"
    text = f"{waiter.ref.id} waits for {waiter.name_of(job.ref)}, which {setting} deletes, so {stranded}: {remedy}"
    pipeline.warnings.append(CheckWarning(job.document, setting, text, subject=waiter.ref.id))


def _in_next_release(deployer: Deployer, wait: JobWait) -> Iterator[str]:
    """Yield a warning if the next release would start on the last release's hook, or would get no Job of its run."""
    waiter = wait.waiter
    waiter_phase = deployer.phase(waiter.document, deployer.update)
    if waiter_phase is None:
        return
    waits = f"{waiter.ref.id} waits for {waiter.name_of(wait.ref)}"
    is_repeated = any(deployer.phase(job.document, deployer.update) for job in wait.jobs)
    for job in wait.jobs:
        phase = deployer.phase(job.document, deployer.update)
        if waiter.run and job.run_pattern:
            if not is_repeated and deployer.phase(job.document, deployer.install_operation):
                yield (
                    f"{waits}, a hook that {deployer.name} does not create during {deployer.update}, so the pods of "
                    f"the next run wait for ever: take it out of {Annotation.WAIT_FOR} before then"
                )
        # Warn only of a hook that comes after the waiter. An earlier one is replaced before the new pods look at it.
        elif phase and phase.hook and phase.rank > waiter_phase.rank and _is_kept_under_its_name(deployer, wait, job):
            yield (
                f"{waits}, a {phase.hook} hook that {deployer.name} keeps, so new pods start on the last release's "
                f"Job of that name: {_SAME_RUN_REMEDY}"
            )


def _is_kept_under_its_name(deployer: Deployer, wait: JobWait, job: Workload) -> bool:
    """Return whether the next release's pods find this Job: nothing deletes it, and they wait for a fixed name."""
    wait_for = str(wait.waiter.annotations.get(Annotation.WAIT_FOR))
    is_named_without_variable = wait.ref == job.ref and f"/{job.ref.name}" in wait_for
    return is_named_without_variable and not _deleting_setting(job, deployer)


def _warn_of_reinstall(pipeline: Pipeline, wait: JobWait) -> None:
    """Warn of a hook that `helm uninstall` leaves behind, and that a reinstall replaces only after the waiter is there.

    A run does not help, because a reinstall of the same version has the same run.
    """
    waiter = wait.waiter
    waiter_phase = HELM.phase(waiter.document, "install")
    # Skip a hook: if it waits for a later hook, it hangs, and gets another warning. Skip a CronJob: it has no pod until
    # its next scheduled time.
    if waiter_phase is None or waiter_phase.hook or waiter.ref.kind == "CronJob":
        return
    for job in wait.jobs:
        job_phase = HELM.phase(job.document, "install")
        if job_phase is None or job_phase.rank <= waiter_phase.rank:
            continue
        # A TTL above 0 does not help, because the reinstall may come before the TTL has passed.
        if _deleting_setting(job, HELM) in {"", TTL}:
            text = (
                f"{waiter.ref.id} waits for {waiter.name_of(job.ref)}, a {job_phase.hook} hook that outlives helm "
                "uninstall, so a reinstall of this version starts on that old Job: take its hook annotation off, add "
                "hook-succeeded to its helm.sh/hook-delete-policy, or delete the Job after each uninstall"
            )
            pipeline.warn(waiter.document, Annotation.WAIT_FOR, [text])
