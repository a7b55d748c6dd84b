"""Decides whether a pod with `wait-for` may start, from the observed states of the awaited objects. Does no I/O.

The conditions are checked like those of a Gate, with two differences. No result is final, because a corrected Job may
follow a failed one. And the leftovers of an earlier release, such as a Job of another run, meet no condition.

A condition on Jobs takes two steps. `deciding_state` picks the Jobs that count for the pod, and `unmet_conditions`
compares their state with the condition. Other conditions take only the second step.

- A *run* is the value of the annotation `konductor.io/run`, such as a release's version.
- An *outcome* is the last state of a deleted Job. With it, `job/migrate` can be met after `migrate` is deleted.
- *Attempts* are Jobs that repeat each other: they share a name, or a CronJob and a scheduled time (an *attempt group*).
- A pod has *passed* a condition if a WaitRecord says that its revision, or a related revision, has met it before.
- The *replacement grace* is the time just after an unsuccessful Job's deletion, in which a corrected Job may follow.
- A Job is *due* if the schedule of a selected CronJob has a time in the pod's run.
- A *revision* is the object that stands for one pod template, such as a ReplicaSet.
- A Job is *superseded* if a mutex's `onConflict` has skipped or cancelled it in favour of another Job.
- A state is *unverified* while it is provisional, as for a failed Job that may turn out to be superseded.
"""

from collections import defaultdict
from dataclasses import replace
from typing import TYPE_CHECKING, Final, Literal, NamedTuple

from konductor_core.conditions.evaluate import GATES_FROM, check_condition, forbidden, reference_of
from konductor_core.conditions.missing_jobs import NAMED, ExpectedJobs, describe_due, rerun_command
from konductor_core.conditions.observed_states import QUOTED, ObservedState
from konductor_core.conditions.selections import (
    KnownJob,
    is_of_run,
    is_wanted_end,
    lacking_jobs,
    selection_state,
)
from konductor_core.models import Check
from konductor_core.models.gate import AMOUNTS, REPLICATED
from konductor_core.models.wait_conditions import JobEnd, StatusField
from konductor_core.values.origins import PastWait
from konductor_core.values.selectors import is_selector

if TYPE_CHECKING:
    from collections.abc import Container, Iterable, Mapping, Sequence

    from konductor_core.models import Condition
    from konductor_core.values.identity import ObjectRef

__all__ = [
    "PASSED",
    "SCHEDULED",
    "Outlook",
    "PodContext",
    "Unmet",
    "deciding_state",
    "ended_waits",
    "has_changed",
    "is_remembered",
    "subject_of",
    "unmet_conditions",
]

Outlook = Literal["pending", "absent", "failed"]

PASSED: Final = ObservedState("passed")
"""The stand-in state for Jobs that a pod no longer needs. It meets the condition."""
SCHEDULED: Final = "Scheduled"
"""The summary of a selector that lacks only Jobs whose time has not come."""
_IN_REPLACEMENT_GRACE: Final = ObservedState("Terminating", detail="a corrected Job may follow", is_unverified=True)
"""The stand-in state for a Job that was just deleted without a success.

It meets no condition. Otherwise a pod could start between the deletion of a failed Job and its corrected successor.
"""
_CORRECT_JOB: Final = "apply a corrected Job in place of the deleted one"
_REPEAT_JOB: Final = "apply the deleted Job again; if it has a ttlSecondsAfterFinished, make that at least 600"


class PodContext(NamedTuple):
    """The properties of a waiting pod that decide which Jobs count for it."""

    run: str = ""
    has_passed: bool = False
    """True if a WaitRecord lists the condition as passed for the pod."""
    proven: frozenset[str] = frozenset()
    """The uids of the deleted Jobs, finished or not, whose outcomes count for the pod."""
    own_attempt_group: str = ""
    """The attempt group of the Job that owns the pod. A selector never selects that group."""
    namespace: str = ""
    """The pod's namespace, for the commands of remedies."""
    expected: ExpectedJobs | None = None
    """The due Jobs, if the condition is a selector that awaits them."""


class Unmet(NamedTuple):
    """A condition of `wait-for` that keeps a pod waiting."""

    check: Check
    """The condition, and the state of its object."""
    outlook: Outlook
    """`pending` if the object may yet meet it; `absent` or `failed` if someone must create or replace the object."""
    word: str = ""
    """Another name for `summary`."""
    jobs: tuple[str, ...] = ()
    """Of a selector: the first Jobs that have failed, or else that are due and late, or else that are unfinished."""
    has_pods: bool | None = None
    """Of a failed Job: whether pods of it are left. None if that is unknown."""
    run: str = ""
    """The run of the Jobs that keep the pod waiting. Empty if there are none, or the pod has no run."""

    @property
    def summary(self) -> str:
        """The object's state without its counts, such as `Running`. It is empty for a missing object."""
        return self.word

    @property
    def subjects(self) -> list[ObjectRef]:
        """The object of the condition, or the `jobs` of a selector."""
        return [self.check.ref._replace(name=job) for job in self.jobs] or [self.check.ref]

    @property
    def may_stay_unmet(self) -> bool:
        """True if nothing is wrong when the pod never starts: it waits for `=Failed`, or for superseded work."""
        return self.check.state == "Failed" or self.check.is_superseded

    def describe(self, namespace: str) -> str:
        """Return the object and its state, for a pod in this namespace: `job/migrate: Running, 0/1 completions`."""
        check = self.check
        amount = (
            f"{check.value} {AMOUNTS.get(check.type, '')} of " if check.value and not is_selector(check.name) else ""
        )
        return f"{amount}{check.ref.relative_to(namespace)}: {check.message}"


def has_changed(before: Sequence[Unmet], after: Sequence[Unmet]) -> bool:
    """Return whether a pod's unmet conditions have changed enough for another report.

    A change of counts alone, such as one more completion of a large Job, is not enough.
    """
    if [subject_of(unmet) for unmet in before] != [subject_of(unmet) for unmet in after]:
        return True
    transitions = {
        (old.summary, new.summary) for old, new in zip(before, after, strict=True) if old.summary != new.summary
    }
    # Between the end of its last pod and its own end, a Job is Pending for a moment.
    return bool(transitions - {("Running", "Pending")})


def ended_waits(before: Sequence[Unmet], after: Sequence[Unmet], namespace: str, now_ms: int) -> list[PastWait]:
    """Return a `PastWait` for each object that kept a pod waiting `before`, and no longer does `after`."""
    still_awaited = {unmet.check.ref for unmet in after}
    waits = []
    for unmet in before:
        if unmet.check.ref not in still_awaited:
            target = unmet.check.ref.relative_to(namespace)
            first_job = unmet.jobs[0] if unmet.jobs else ""
            waits.append(PastWait(target, now_ms, first_job, may_stay_unmet=unmet.may_stay_unmet))
    return waits


def subject_of(unmet: Unmet) -> tuple[object, ...]:
    """Return what identifies the report of an unmet condition, besides the object's state.

    That is the object, the remedy, and a selector's failed Jobs or its last few unfinished ones. While many Jobs are
    unfinished, their names are left out, so that not every finished Job causes a report.
    """
    includes_jobs = unmet.outlook == "failed" or len(unmet.jobs) < NAMED
    return unmet.check.ref, unmet.check.remedy, unmet.jobs if includes_jobs else ()


def is_remembered(condition: Condition) -> bool:
    """Return whether a workload's revision has to meet the condition only once.

    That holds for the end of a Job, which stays true after the Job's deletion. Readiness is checked for every pod.
    """
    return condition.type == "Job" and condition.wanted != "Running"


def deciding_state(condition: Condition, jobs: Sequence[KnownJob], pod: PodContext) -> ObservedState | None:
    """Return the state that decides a condition on Jobs for one pod, or None if no Job counts.

    `jobs` are the existing and deleted Jobs that the condition matches, and their other attempts. For a selector, the
    result lists the Jobs that count, and is never None.

    A pod needs no Job once a pod of its revision has met all its conditions. Callers skip this function for such a pod.
    """
    newest_first = sorted(jobs, key=lambda job: job.order, reverse=True)
    valid_uids = _valid_outcome_uids(newest_first, pod)
    if is_selector(condition.name):
        return _state_of_selector(condition, newest_first, valid_uids, pod)
    named_jobs = [job for job in newest_first if job.name == condition.name]
    return _state_of_named_job(condition, named_jobs, valid_uids, pod)


def _valid_outcome_uids(newest_first: Sequence[KnownJob], pod: PodContext) -> set[str]:
    """Return the uids of the deleted Jobs whose outcomes are *valid*: they count for the pod, and are not void.

    A newer attempt *voids* an outcome: once `migrate` is applied again, the old `migrate`'s success no longer counts.
    That is so however the newer attempt has ended, and whether or not its own outcome counts for the pod.
    """
    valid_uids: set[str] = set()
    newer_names_and_groups: set[str] = set()
    for job in newest_first:
        if not is_of_run(job.observed_state.run, pod.run, is_selected=False):
            continue
        is_void = job.name in newer_names_and_groups or job.attempt_group in newer_names_and_groups
        if job.uid in pod.proven and not is_void:
            valid_uids.add(job.uid)
        newer_names_and_groups.update((job.name, job.attempt_group))
    return valid_uids


def _state_of_selector(
    condition: Condition, newest_first: Sequence[KnownJob], valid_uids: Container[str], pod: PodContext
) -> ObservedState:
    """Return the state that decides a condition such as `job[stage=extract]`. Each attempt group counts as one Job."""
    attempt_groups = defaultdict(list)
    for job in newest_first:
        if job.counts_for(condition.name, pod.run) and job.attempt_group != pod.own_attempt_group:
            attempt_groups[job.attempt_group].append(job)

    counted: dict[str, ObservedState] = {}
    deleted_jobs = []  # those that do not meet the condition, and whose outcomes count for the pod
    present_work = set()
    for attempts in attempt_groups.values():
        if counting_attempt := _counting_attempt(condition, attempts, valid_uids):
            name, observed_state = counting_attempt
            counted[name] = observed_state
            present_work.add(attempts[0].work)
        elif attempts[0].uid in valid_uids:
            deleted_jobs.append(attempts[0])

    # A pod that has passed the condition needs no minimum number of Jobs, because some may have been deleted since.
    if pod.has_passed and all(job.is_deleting or is_wanted_end(condition, job) for job in counted.values()):
        return PASSED
    if pod.has_passed:
        return selection_state(counted, pod.run)

    # A deleted Job explains the wait if it is due, or if Jobs are too few. So it holds back no pod that can start.
    if pod.expected:
        missing_work = pod.expected.names - present_work
        explaining = [job for job in deleted_jobs if job.work in missing_work]
    else:
        explaining = deleted_jobs[: max(0, (condition.value or 1) - len(counted))]
    counted |= {job.name: _explain_deleted_job(condition, job, pod) for job in explaining}
    missing = pod.expected and pod.expected.without(present_work.union(job.work for job in explaining))
    return replace(selection_state(counted, pod.run), missing=missing)


def _state_of_named_job(
    condition: Condition, jobs: Sequence[KnownJob], valid_uids: Container[str], pod: PodContext
) -> ObservedState | None:
    """Return the state that decides a condition such as `job/migrate`, or None if the Job is missing.

    `jobs` are all known Jobs of that name, the newest first. The first numbered case that fits decides.
    """
    attempts = [job for job in jobs if job.counts_for(condition.name, pod.run)]
    # 1. The Job exists.
    for job in attempts:
        if not job.is_deleted:
            return job.observed_state
    # 2. Its outcome counts for the pod, and meets the condition.
    for job in attempts:
        has_outcome = job.uid in valid_uids and job.observed_state.is_final
        if has_outcome and not _unmet_object(condition, reference_of(condition, ""), job.observed_state, "", pod.run):
            return job.observed_state
    # 3. The pod has passed an earlier Job, but an unsuccessful one was deleted just now.
    if pod.has_passed and attempts and _is_in_replacement_grace(attempts[0]):
        return _IN_REPLACEMENT_GRACE
    # 4. The pod has passed an earlier Job.
    if pod.has_passed:
        return PASSED
    # 5. The pod waits. A Job of another run, or one that is being deleted, only explains why.
    for job in jobs:
        if job.is_terminating or not job.is_deleted:
            return replace(job.observed_state, is_deleting=job.is_terminating)
    # An outcome that does not meet the condition also explains the wait. Without it, the Job would be reported as
    # misspelt.
    deleted_job = next((job for job in attempts if job.uid in valid_uids), None)
    return _explain_deleted_job(condition, deleted_job, pod) if deleted_job else None


def _counting_attempt(
    condition: Condition, attempts: Sequence[KnownJob], valid_uids: Container[str]
) -> tuple[str, ObservedState] | None:
    """Return the name and the state with which an attempt group counts for a selector, or None if it does not.

    `attempts` are the group's Jobs, the newest first. The first numbered case that fits decides.
    """
    existing = [job for job in attempts if not job.is_deleted]
    latest = attempts[0]
    # 1. An attempt is unfinished.
    for job in existing:
        if not job.observed_state.is_final:
            return job.name, job.observed_state
    # 2. The latest attempt exists, or its outcome counts for the pod and meets the condition.
    if not latest.is_deleted or (latest.uid in valid_uids and is_wanted_end(condition, latest.observed_state)):
        return latest.name, latest.observed_state
    # 3. The latest attempt was deleted just now, without a success.
    if _is_in_replacement_grace(latest):
        return latest.name, _IN_REPLACEMENT_GRACE
    # 4. The latest attempt is being deleted.
    if latest.is_terminating:
        return latest.name, replace(latest.observed_state, is_deleting=True)
    # 5. An earlier attempt exists.
    if existing:
        return existing[0].name, existing[0].observed_state
    # 6. The group neither counts nor blocks.
    return None


def _explain_deleted_job(condition: Condition, job: KnownJob, pod: PodContext) -> ObservedState:
    """Return the state to report for a deleted Job whose outcome does not meet the condition.

    The returned state does not meet the condition either.
    """
    # A CronJob's Job has no manifest of its own that could be applied.
    rerun = ""
    if job.cron_job:
        command = f"koncli rerun job/{job.name} -n {condition.namespace or pod.namespace}"
        rerun = f"if the manifest must change, correct cronjob/{job.cron_job}; then run {command}"
    if not job.observed_state.is_final:
        if _is_in_replacement_grace(job):
            return _IN_REPLACEMENT_GRACE
        unreachable_states = frozenset({condition.wanted})
        return ObservedState(
            "Deleted",
            unreachable_states=unreachable_states,
            detail="before a controller saw its end",
            remedy=rerun or _REPEAT_JOB,
            is_deleted=True,
        )
    # A superseded Job needs no repair, and an unverified Job may turn out to be superseded.
    if job.observed_state.is_superseded or job.observed_state.is_unverified:
        return job.observed_state
    # A pod that waits for `=Failed` only handles a failure, so a Job that has not failed needs no repair.
    remedy = "" if condition.wanted == "Failed" else rerun or _CORRECT_JOB
    return replace(job.observed_state, detail="and deleted since", remedy=remedy, is_deleted=True)


def _is_in_replacement_grace(deleted: KnownJob) -> bool:
    """Return whether a deleted Job's end is not known yet, or the Job was just deleted without a success."""
    is_end_unknown = deleted.observed_state.is_unverified and not deleted.observed_state.is_final
    return is_end_unknown or (deleted.is_recent and "Complete" not in deleted.observed_state.states)


def unmet_conditions(
    conditions: Iterable[Condition], namespace: str, run: str, observed_states: Mapping[ObjectRef, ObservedState]
) -> list[Unmet]:
    """Return the conditions for which a pod of this namespace and run has to wait.

    An object without an entry in `observed_states` counts as missing.
    """
    all_unmet = []
    for condition in conditions:
        target = reference_of(condition, namespace)
        observed_state = observed_states.get(target)
        if observed_state is PASSED:
            continue
        if observed_state and observed_state.jobs is not None:  # only a selector's state has `jobs`
            unmet = _unmet_selector(condition, target, observed_state, namespace, run)
        else:
            unmet = _unmet_object(condition, target, observed_state, namespace, run)
        if unmet:
            all_unmet.append(unmet)
    return all_unmet


def _unmet_object(
    condition: Condition, target: ObjectRef, observed_state: ObservedState | None, home: str, run: str
) -> Unmet | None:
    """Return why one object keeps a pod of the namespace `home` waiting, or None if the condition is met."""
    # First the rules that only `wait-for` has. Most of them put another state in place of the object's own.
    outlook: Outlook = "pending"
    if observed_state is None:
        outlook = "absent"
    elif observed_state.is_deleting:
        observed_state = ObservedState("Terminating")
    elif not is_of_run(observed_state.run, run, is_selected=False):
        observed_state = ObservedState(f"not of run {run}", detail=f"but of run {observed_state.run}")
        outlook = "absent"
    elif isinstance(condition, JobEnd) and observed_state.is_final:  # `=Finished` accepts any end
        return None
    elif isinstance(condition, StatusField):
        observed_state = _field_state(condition, observed_state)
    elif condition.type in REPLICATED and observed_state.states and not observed_state.amount:
        observed_state = ObservedState("scaled to zero")
    # Then the check that a Gate would make.
    check, is_hopeless = check_condition(condition, target, observed_state, home)
    if check.met:
        return None
    if observed_state == forbidden(target, home):  # the object's namespace does not let `home` read it
        check = replace(check, remedy=f"add {home} to the annotation {GATES_FROM} of namespace {target.namespace}")
    check = replace(check, is_superseded=bool(observed_state and observed_state.is_superseded))
    # For a kind such as Certificate, `about` picks the status condition that the pod waits for.
    summary = observed_state.about(condition.wanted).summary if observed_state else ""
    job_run = observed_state.run if observed_state and run else ""
    return Unmet(check, "failed" if is_hopeless else outlook, summary, run=job_run)


def _field_state(condition: StatusField, object_state: ObservedState) -> ObservedState:
    """Return the state that decides a condition on a status field, such as `{.status.phase}=Healthy`."""
    if object_state.fields is None:  # the object cannot be read, and its state says why
        return object_state
    if object_state.is_outdated:
        return ObservedState("its status is of an older generation")
    path, wanted = condition.path_and_value
    value = object_state.fields.get(path)
    if value == wanted:
        return ObservedState(wanted, frozenset({condition.wanted}))
    return ObservedState(
        f"{path} is {value[:QUOTED]}" if value else f"{path} has no plain value", detail=f"not {wanted}"
    )


def _unmet_selector(
    condition: Condition, target: ObjectRef, selection: ObservedState, home: str, run: str
) -> Unmet | None:
    """Return why a selector keeps a pod of the namespace `home` waiting, or None if the condition is met."""
    jobs = selection.jobs or {}
    missing = selection.missing or ExpectedJobs()
    failed, unfinished = lacking_jobs(condition, jobs)
    lacking = failed or unfinished
    needed = max(condition.value or 1, len(jobs) + len(missing.late) + len(missing.coming))
    if not lacking and len(jobs) == needed and not missing.obstacle:
        return None
    check = Check("Job", target.name, target.namespace, condition.wanted, condition.value, met=False, message="")
    is_home = target.namespace == home  # names and numbers of another namespace's Jobs are not revealed
    progress = f"{len(jobs) - len(failed) - len(unfinished)}/{needed} Jobs {condition.wanted.lower()}"

    # A user must act for the due Jobs. That matters more than an unfinished Job, and less than a failed one.
    if not failed and (missing.obstacle or missing.late):
        return _lacking_due_jobs(check, missing, run, is_home=is_home)

    # No Job is failed or unfinished, but there are too few.
    if not lacking and missing.coming:
        message = f"next is {describe_due(missing.coming[:1])}, {progress}" if is_home else SCHEDULED
        return Unmet(replace(check, message=message), "pending", SCHEDULED, run=run)
    if not lacking:
        if not jobs:
            matches = "no Job"
        elif is_home:
            matches = f"only {len(jobs)} of {needed} Jobs"
        else:
            matches = "too few Jobs"
        message = f"matches {matches} of run {run}" if run else f"matches {matches}"
        return Unmet(replace(check, message=message), "absent")

    # Some Jobs have failed, or are unfinished.
    summary = _summary_of_selection(jobs, failed, unfinished)
    job_phrases = [f"{name} is {_summary_of(jobs[name])}" for name in (*failed, *unfinished)[:NAMED]]
    message = ", ".join([*job_phrases, progress]) if is_home else summary
    is_superseded = bool(failed) and all(jobs[name].is_superseded for name in failed)
    check = replace(check, message=message, is_superseded=is_superseded)
    remedy = jobs[failed[0]].remedy if failed else ""
    if remedy:
        check = replace(check, message=f"{check.message}: {remedy}", remedy=remedy)
    named_jobs = tuple(lacking[:NAMED]) if is_home else ()
    return Unmet(check, "failed" if failed else "pending", summary, named_jobs, run=run)


def _lacking_due_jobs(check: Check, missing: ExpectedJobs, run: str, *, is_home: bool) -> Unmet:
    """Return the report of a selector whose due Jobs are unknown or late."""
    late_jobs: tuple[str, ...] = ()
    if missing.obstacle:
        message, remedy = missing.obstacle, missing.remedy
    elif is_home:
        message = f"lacks {describe_due(missing.late)}"
        remedy = f"to create the missing Jobs, run {rerun_command(run, check.namespace)}"
        late_jobs = tuple(job.name for job in missing.late[:NAMED])
    else:
        message = f"lacks Jobs that were due in run {run}"
        remedy = f"create them with koncli rerun cronjob/NAME --scheduled TIME -n {check.namespace}"
    return Unmet(replace(check, message=f"{message}: {remedy}", remedy=remedy), "absent", jobs=late_jobs, run=run)


def _summary_of_selection(jobs: Mapping[str, ObservedState], failed: Sequence[str], unfinished: Sequence[str]) -> str:
    """Return one word for the state of a selector's Jobs, some of which have failed or are unfinished."""
    if failed:
        return jobs[failed[0]].summary
    if all(jobs[name].summary == "Suspended" for name in unfinished):
        return "Suspended"
    return "Running" if any("Running" in job.states for job in jobs.values()) else "Pending"


def _summary_of(job: ObservedState) -> str:
    if job.is_deleting:
        return "Terminating"
    if job.is_deleted:
        return f"{job.summary}, {job.detail}"
    return job.summary
