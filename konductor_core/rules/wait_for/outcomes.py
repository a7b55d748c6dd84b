"""Defines outcomes and proofs, with which WaitRecords remember deleted Jobs, and decides which outcomes are needed.

An *outcome* records the last state of a Job, so that `wait-for: job/migrate` can be met after `migrate` is deleted. A
*dependent* is a gated pod or a pod template that awaits Jobs. Its *proof* says which outcomes count for it.

An outcome counts for a dependent if the outcome lists the dependent's ID, or the proof lists the Job's uid. Whichever
record is written later names the other. So a new Job and a new dependent each take one write, however many dependents
or Jobs there are already.

A *run* is the annotation `konductor.io/run`, such as a release's version. Jobs that repeat each other are *attempts*. A
newer attempt *voids* an earlier one's outcome: once `migrate` is applied again, its old success no longer counts. Does
no I/O.
"""

import sys
from collections import defaultdict
from dataclasses import replace
from functools import lru_cache
from typing import TYPE_CHECKING, Final, NamedTuple, Self

from konductor_core.conditions.observed_states import ObservedState
from konductor_core.conditions.selections import KnownJob, is_of_run
from konductor_core.values.durations import rfc3339
from konductor_core.values.kube_objects import moment_ms

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterable

    from konductor_core.values.shapes import Json

__all__ = ["KEPT_OF_CRON_JOB", "JobOutcome", "Proof", "certainty", "needed_outcomes"]

KEPT_OF_CRON_JOB: Final = 1_000
"""The most outcomes of deleted Jobs that are kept for one CronJob and run.

If the run is an app's version, the CronJob keeps making Jobs of that run, and their outcomes would pile up.
"""

_JOB_STATES: Final = frozenset({"Complete", "Failed", "Running"})
_COMPLETE: Final = ObservedState(
    "Complete", frozenset({"Complete"}), unreachable_states=_JOB_STATES - {"Complete"}, is_final=True
)
_FAILED: Final = ObservedState(
    "Failed", frozenset({"Failed"}), unreachable_states=_JOB_STATES - {"Failed"}, is_final=True
)
_OBSERVED_STATES: Final = {
    "Unfinished": ObservedState("Unfinished"),
    "Finished": _FAILED.unverified("but it was deleted before Redis could tell if it was superseded"),
    "Complete": _COMPLETE,
    "Failed": _FAILED,
    "Stopped": _COMPLETE.stopped(),
    "Superseded": _FAILED.superseded(),
}
"""The observed state for each value of a record's `spec.outcome.state`."""
_CERTAINTY: Final = {"Unfinished": 0, "Finished": 1, "Complete": 2, "Failed": 2, "Stopped": 3, "Superseded": 4}
"""Ranks the stored states of one Job. Its status shows its end first, and its pods may then show the cause."""


def _stored_state_of(observed_state: ObservedState) -> str:
    """Return the value of `spec.outcome.state` for a Job in this state."""
    if not observed_state.is_final:
        return "Unfinished"
    if observed_state.is_unverified:
        return "Finished"
    if observed_state.is_superseded:
        return "Superseded"
    # An ended Job is `Complete` or `Failed`, or has no state at all if Konductor has stopped it.
    return next(iter(observed_state.states), "Stopped")


def certainty(job: KnownJob) -> tuple[int, int]:
    """Return a sort key that is greater for the better of two reports of one Job.

    With it, a controller replica whose watch lags does not replace a better report with its own.
    """
    return _CERTAINTY[_stored_state_of(job.observed_state)], job.version


class JobOutcome(NamedTuple):
    """The last known state of one Job, as a WaitRecord stores it."""

    job: KnownJob
    dependent_ids: frozenset[str] = frozenset()
    """The IDs of the dependents for which the outcome counts, as far as they were known when it was written."""

    @classmethod
    def of(cls, stored: Json, run: str) -> Self:
        """Parse a WaitRecord's `spec.outcome`. `run` is the record's `spec.run`."""
        ended_ms = moment_ms(stored.get("endedAt"))
        observed_state = replace(
            _OBSERVED_STATES[stored["state"]], amount=stored.get("succeeded", 0), run=run, ended_ms=ended_ms
        )
        job = KnownJob(
            stored["job"],
            stored["uid"],
            observed_state,
            attempt_group=stored["work"],
            labels=stored.get("labels", {}),
            cron_job=stored.get("cronJob", ""),
            created_ms=moment_ms(stored["createdAt"]),
            version=stored["version"],
        )
        return cls(job, _interned_set(stored.get("witnesses", ())))

    def stored(self) -> dict[str, object]:
        """Return the outcome as a WaitRecord's `spec.outcome`."""
        job = self.job
        stored: dict[str, object] = {
            "job": job.name,
            "uid": job.uid,
            "state": _stored_state_of(job.observed_state),
            "work": job.attempt_group,
            "labels": dict(job.labels),
            "cronJob": job.cron_job,
            "createdAt": rfc3339(job.created_ms),
            "version": job.version,
            "witnesses": sorted(self.dependent_ids),
        }
        if job.observed_state.is_final:
            stored |= {"endedAt": rfc3339(job.observed_state.ended_ms), "succeeded": job.observed_state.amount}
        return stored

    def adds_to(self, earlier: Self) -> bool:
        """Return whether the outcome differs from `earlier` in more than the Job's version, and so needs a write."""
        return self.stored() | {"version": 0} != earlier.stored() | {"version": 0}


class Proof(NamedTuple):
    """Says which outcomes count for the owner of its WaitRecord: a workload, a CronJob, a revision or a pod."""

    kind: str
    """The owner's kind, with which the owner is found again after a restore from a backup."""
    dependent_id: str
    """The ID by which outcomes name the owner. They do not use the owner's uid, which a restore would change."""
    jobs: frozenset[str] = frozenset()
    """The uids of earlier Jobs whose outcomes count, although they may not list `dependent_id`."""
    since_ms: int = 0
    """For a run of a CronJob: when the CronJob's own Job of that run had last succeeded, or 0."""

    @classmethod
    def of(cls, stored: Json) -> Self:
        """Parse a WaitRecord's `spec.proof`."""
        jobs = _interned_set(stored.get("jobs", ()))
        return cls(stored["kind"], stored["witness"], jobs, moment_ms(stored.get("since")))

    def stored(self) -> dict[str, object]:
        """Return the proof as a WaitRecord's `spec.proof`."""
        stored: dict[str, object] = {"kind": self.kind, "witness": self.dependent_id, "jobs": sorted(self.jobs)}
        if self.since_ms:
            stored["since"] = rfc3339(self.since_ms)
        return stored

    def covers(self, outcome: JobOutcome) -> bool:
        """Return whether an outcome counts for the proof's owner."""
        return self.dependent_id in outcome.dependent_ids or outcome.job.uid in self.jobs


def _interned_set(names: Iterable[str]) -> frozenset[str]:
    """Return the names as a set that shares its memory with equal sets.

    If many dependents await many Jobs, their records all have the same long lists.
    """
    return _cached_equal_set(frozenset(map(sys.intern, names)))


@lru_cache(maxsize=32)
def _cached_equal_set(names: frozenset[str]) -> frozenset[str]:
    """Return an equal set from an earlier call if the cache still has one, and otherwise `names`."""
    return names


def needed_outcomes(outcomes: Iterable[JobOutcome], runs_of: Callable[[JobOutcome], Collection[str]]) -> set[str]:
    """Return the uids of the Jobs of one namespace whose outcomes must be stored.

    `runs_of` returns the runs of the dependents for which an outcome counts. Such an outcome is needed. So is its
    *repeat*, the newest attempt that voids it: without the repeat, an earlier success would count again.
    """
    needed_uids: set[str] = set()
    counting_uids: set[str] = set()  # the Jobs that count for some dependent
    newer_jobs: defaultdict[str, list[KnownJob]] = defaultdict(list)  # by name, and by attempt group
    deleted_counts: defaultdict[tuple[str, str], int] = defaultdict(int)  # by CronJob and run
    for outcome in sorted(outcomes, key=lambda outcome: outcome.job.order, reverse=True):
        job = outcome.job
        if job.cron_job and job.is_deleted:
            cron_job_and_run = job.cron_job, job.observed_state.run
            deleted_counts[cron_job_and_run] += 1
            if deleted_counts[cron_job_and_run] > KEPT_OF_CRON_JOB:
                continue
        for run in runs_of(outcome):
            counting_uids.add(job.uid)
            repeat = _first_of_run([*newer_jobs[job.name], *newer_jobs[job.attempt_group]], run)
            if repeat:
                needed_uids.add(repeat.uid)
            # A void outcome is stored too, because its repeat may be needed only through it. It can go if the repeat
            # has the same name, and counts for some dependent itself.
            is_replaced = repeat and repeat.name == job.name and repeat.uid in counting_uids
            if not is_replaced:
                needed_uids.add(job.uid)
        for name in {job.name, job.attempt_group}:
            newer_jobs[name].append(job)
    return needed_uids


def _first_of_run(jobs: Iterable[KnownJob], run: str) -> KnownJob | None:
    """Return the first of `jobs` that a pod of `run` would accept by name, or None."""
    for job in jobs:
        if is_of_run(job.observed_state.run, run, is_selected=False):
            return job
    return None
