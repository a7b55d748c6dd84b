"""Decides whether a pod with `wait-for` may start. Pure.

Its conditions are checked as those of a gate are. But no result is final, because a corrected Job may follow a failed
one. And the leftovers of an earlier release meet no condition.
"""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Final, Literal, NamedTuple

from konductor_core.gates.evaluate import GATES_FROM, check_condition, forbidden, reference_of
from konductor_core.gates.facts import QUOTED, Fact
from konductor_core.gates.selections import NAMED, is_of_run, lacking_jobs, selection_fact
from konductor_core.models import Check
from konductor_core.models.gate import AMOUNTS, REPLICATED
from konductor_core.models.wait_conditions import JobEnd, StatusField
from konductor_core.values.origins import PastWait
from konductor_core.values.selectors import is_selector

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Mapping, Sequence

    from konductor_core.models import Condition
    from konductor_core.values.identity import ObjectRef

__all__ = [
    "LINGERING",
    "PASSED",
    "KnownJobs",
    "Outlook",
    "Unmet",
    "deciding_fact",
    "ended_waits",
    "has_changed",
    "is_remembered",
    "subject_of",
    "unmet_conditions",
]

Outlook = Literal["pending", "absent", "failed"]

PASSED: Final = Fact("passed")
"""Stands for Jobs that a pod no longer needs. It meets the condition."""
LINGERING: Final = Fact("Terminating", detail="a corrected Job may follow", is_unverified=True)
"""Stands for a Job without a success that was deleted just now. Else a pod would start before the Job's correction."""


class KnownJobs(NamedTuple):
    """The Jobs of one condition by name: those that exist, those that ended during the wait, and those that linger."""

    present: Mapping[str, Fact]
    deleted: Mapping[str, Fact]
    lingering: Collection[str]


class Unmet(NamedTuple):
    """A condition of `wait-for` that keeps a pod waiting."""

    check: Check
    """The condition, and the state of its object."""
    outlook: Outlook
    """`pending` if the object may yet meet it; `absent` or `failed` if someone must create or replace the object."""
    word: str = ""
    """The object's state without its counts, such as `Running`. It is empty for a missing object."""
    jobs: tuple[str, ...] = ()
    """Of a selector: the first Jobs that have failed, or else that are unfinished."""
    has_pods: bool | None = None
    """Of a failed Job: whether pods of it are left. None if that is unknown."""

    def describe(self, namespace: str) -> str:
        """Return the object and its state, for a pod in this namespace: `job/migrate: Running, 0/1 completions`."""
        check = self.check
        amount = (
            f"{check.value} {AMOUNTS.get(check.type, '')} of " if check.value and not is_selector(check.name) else ""
        )
        return f"{amount}{check.ref.relative_to(namespace)}: {check.message}"


def has_changed(before: Sequence[Unmet], after: Sequence[Unmet]) -> bool:
    """Tell if a wait is worth another report. One more completion of a large Job is not."""
    if [*map(subject_of, before)] != [*map(subject_of, after)]:
        return True
    steps = {(old.word, new.word) for old, new in zip(before, after, strict=True) if old.word != new.word}
    # Between the end of its last pod and its outcome, a Job is Pending for a moment.
    return bool(steps - {("Running", "Pending")})


def ended_waits(before: Sequence[Unmet], after: Sequence[Unmet], namespace: str, now_ms: int) -> list[PastWait]:
    """Return the waits of a pod in this namespace that have ended between two judgements."""
    left = {unmet.check.ref for unmet in after}
    ended = [unmet for unmet in before if unmet.check.ref not in left]
    return [PastWait(unmet.check.ref.relative_to(namespace), now_ms, "".join(unmet.jobs[:1])) for unmet in ended]


def subject_of(unmet: Unmet) -> tuple[object, ...]:
    """Return what a report is about, besides a state: the object, the remedy, and the failed or last few Jobs."""
    are_few = unmet.outlook == "failed" or len(unmet.jobs) < NAMED
    return unmet.check.ref, unmet.check.remedy, unmet.jobs if are_few else ()


def is_remembered(condition: Condition) -> bool:
    """Tell if a revision has to pass a condition only once. That a Job has ended stays true after its deletion."""
    return condition.type == "Job" and condition.wanted != "Running"


def deciding_fact(condition: Condition, known: KnownJobs, run: str, *, has_passed: bool) -> Fact | None:
    """Return the fact that decides a condition on Jobs, or None if no Job counts. The first row that fits decides."""
    if is_selector(condition.name):
        names = {*known.present, *known.deleted, *known.lingering}
        jobs = {name: job for name in names if (job := _selected_job(name, known))}
        if has_passed and all(job.is_deleting or "Complete" in job.states for job in jobs.values()):
            return PASSED
        return selection_fact(jobs, run)
    present, deleted = known.present.get(condition.name), known.deleted.get(condition.name)
    if present and not present.is_deleting and is_of_run(present.run, run, is_selected=False):
        return present
    if has_passed and known.lingering:
        return LINGERING
    if deleted and not _unmet_object(condition, reference_of(condition, ""), deleted, "", run):
        return deleted
    if has_passed:
        return PASSED
    return present


def _selected_job(name: str, known: KnownJobs) -> Fact | None:
    present, deleted = known.present.get(name), known.deleted.get(name)
    if present and not present.is_deleting:
        return present
    if name in known.lingering or deleted is LINGERING:
        return LINGERING
    if deleted and "Complete" in deleted.states:
        return deleted
    return present


def unmet_conditions(
    conditions: Iterable[Condition], namespace: str, run: str, facts: Mapping[ObjectRef, Fact]
) -> list[Unmet]:
    """Return the conditions for which a pod of this namespace and run has to wait."""
    unmet = []
    for condition in conditions:
        target = reference_of(condition, namespace)
        fact = facts.get(target)
        if fact is PASSED:
            continue
        if fact and fact.jobs is not None:
            unmet.append(_unmet_selector(condition, target, fact.jobs, namespace, run))
        else:
            unmet.append(_unmet_object(condition, target, fact, namespace, run))
    return [*filter(None, unmet)]


def _unmet_object(condition: Condition, target: ObjectRef, fact: Fact | None, home: str, run: str) -> Unmet | None:
    outlook: Outlook = "pending"
    if fact is None:
        outlook = "absent"
    elif fact.is_deleting:
        fact = Fact("Terminating")
    elif not is_of_run(fact.run, run, is_selected=False):
        fact, outlook = Fact(f"not of run {run}", detail=f"but of run {fact.run}"), "absent"
    elif isinstance(condition, JobEnd) and fact.spent:
        return None
    elif isinstance(condition, StatusField):
        fact = _field_fact(condition, fact)
    elif condition.type in REPLICATED and fact.states and not fact.amount:
        fact = Fact("scaled to zero")
    check, is_hopeless = check_condition(condition, target, fact, home)
    if check.met:
        return None
    if fact == forbidden(target, home):
        check = replace(check, remedy=f"add {home} to the annotation {GATES_FROM} of namespace {target.namespace}")
    check = replace(check, is_superseded=bool(fact and fact.is_superseded))
    return Unmet(check, "failed" if is_hopeless else outlook, fact.about(condition.wanted).word if fact else "")


def _field_fact(condition: StatusField, subject: Fact) -> Fact:
    if subject.fields is None:  # it cannot be read, and says why
        return subject
    if subject.is_outdated:
        return Fact("its status is of an older generation")
    path, wanted = condition.path_and_value
    value = subject.fields.get(path)
    if value == wanted:
        return Fact(wanted, frozenset({condition.wanted}))
    return Fact(f"{path} is {value[:QUOTED]}" if value else f"{path} has no plain value", detail=f"not {wanted}")


def _unmet_selector(
    condition: Condition, target: ObjectRef, jobs: Mapping[str, Fact], home: str, run: str
) -> Unmet | None:
    failed, unfinished = lacking_jobs(condition, jobs)
    needed, lacking = max(condition.value or 1, len(jobs)), failed or unfinished
    if not lacking and len(jobs) == needed:
        return None
    check = Check("Job", target.name, target.namespace, condition.wanted, condition.value, met=False, message="")
    is_home = target.namespace == home  # another namespace reveals no names
    if not lacking:
        found = f"only {len(jobs)} of {needed} Jobs" if jobs and is_home else "too few Jobs" if jobs else "no Job"
        return Unmet(replace(check, message=f"matches {found} of run {run}" if run else f"matches {found}"), "absent")
    word = "Running" if any("Running" in job.states for job in jobs.values()) else "Pending"
    if failed:
        word = jobs[failed[0]].word
    states = [f"{name} is {_word_of(jobs[name])}" for name in (*failed, *unfinished)[:NAMED]]
    done = f"{len(jobs) - len(failed) - len(unfinished)}/{needed} Jobs {condition.wanted.lower()}"
    is_superseded = bool(failed) and all(jobs[name].is_superseded for name in failed)
    check = replace(check, message=", ".join([*states, done]) if is_home else word, is_superseded=is_superseded)
    return Unmet(check, "failed" if failed else "pending", word, tuple(lacking[:NAMED]) if is_home else ())


def _word_of(job: Fact) -> str:
    return "Terminating" if job.is_deleting else job.word
