"""The outcomes of Jobs, the proofs that say for whom they count, and which outcomes are needed. Pure.

An outcome counts for a waiter if either record names the other. The later of the two records does that, so a new Job
and a new waiter each take one write, however many of the other there are.
"""

import sys
from collections import defaultdict
from collections.abc import Callable, Collection, Iterable
from dataclasses import replace
from functools import lru_cache
from typing import Final, NamedTuple, Self

from konductor_core.conditions.observed_states import ObservedState
from konductor_core.conditions.selections import KnownJob, is_of_run
from konductor_core.values.durations import rfc3339
from konductor_core.values.kube_objects import moment_ms
from konductor_core.values.shapes import Json

__all__ = ["KEPT_OF_CRON_JOB", "JobOutcome", "Proof", "certainty", "needed_outcomes"]

KEPT_OF_CRON_JOB: Final = 1_000
"""The most outcomes of one CronJob and run. A run that is an app's version never ends, and neither would its Jobs."""

_ENDS: Final = frozenset({"Complete", "Failed", "Running"})
_COMPLETE: Final = ObservedState(
    "Complete", frozenset({"Complete"}), unreachable_states=_ENDS - {"Complete"}, is_final=True
)
_FAILED: Final = ObservedState("Failed", frozenset({"Failed"}), unreachable_states=_ENDS - {"Failed"}, is_final=True)
_OBSERVED_STATES: Final = {
    "Unfinished": ObservedState("Unfinished"),
    "Finished": _FAILED.unverified("but it was deleted before Redis could tell if it was superseded"),
    "Complete": _COMPLETE,
    "Failed": _FAILED,
    "Stopped": _COMPLETE.stopped(),
    "Superseded": _FAILED.superseded(),
}
"""The state of each stored state."""
_CERTAINTY: Final = {"Unfinished": 0, "Finished": 1, "Complete": 2, "Failed": 2, "Stopped": 3, "Superseded": 4}
"""What is known of one Job only ever grows: its status shows the end, and then its pods may show the cause."""


def _state_of(observed_state: ObservedState) -> str:
    if not observed_state.is_final:
        return "Unfinished"
    if observed_state.is_unverified:
        return "Finished"
    if observed_state.is_superseded:
        return "Superseded"
    return next(iter(observed_state.states), "Stopped")


def certainty(job: KnownJob) -> tuple[int, int]:
    """Return a value that is greater for the better of two reports of one Job, so that a lagging replica loses."""
    return _CERTAINTY[_state_of(job.observed_state)], job.version


class JobOutcome(NamedTuple):
    """What one Job did, and the IDs of the `dependent_ids` that were known when that was stored."""

    job: KnownJob
    dependent_ids: frozenset[str] = frozenset()

    @classmethod
    def of(cls, stored: Json, run: str) -> Self:
        """Return the outcome in the spec of a record."""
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
        return cls(job, _shared(stored.get("witnesses", ())))

    def stored(self) -> dict[str, object]:
        """Return what `of` reads."""
        job = self.job
        stored: dict[str, object] = {
            "job": job.name,
            "uid": job.uid,
            "state": _state_of(job.observed_state),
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
        """Tell if the outcome is worth a write. A new version of the Job alone is not."""
        return self.stored() | {"version": 0} != earlier.stored() | {"version": 0}


class Proof(NamedTuple):
    """Gives its owner, which is of this `kind`, the ID `dependent_id`, and lists the uids of earlier `jobs` that count.

    Outcomes name that ID instead of the owner's uid, which a restore would change.
    """

    kind: str
    dependent_id: str
    jobs: frozenset[str] = frozenset()

    @classmethod
    def of(cls, stored: Json) -> Self:
        """Return the proof in the spec of a record."""
        return cls(stored["kind"], stored["witness"], _shared(stored.get("jobs", ())))

    def stored(self) -> dict[str, object]:
        """Return what `of` reads."""
        return {"kind": self.kind, "witness": self.dependent_id, "jobs": sorted(self.jobs)}

    def covers(self, outcome: JobOutcome) -> bool:
        """Tell if an outcome counts for the owner."""
        return self.dependent_id in outcome.dependent_ids or outcome.job.uid in self.jobs


def _shared(names: Iterable[str]) -> frozenset[str]:
    """The records of a fan-in have the same long lists, which must be in memory only once."""
    return _first_equal(frozenset(map(sys.intern, names)))


@lru_cache(maxsize=32)
def _first_equal(names: frozenset[str]) -> frozenset[str]:
    return names


def needed_outcomes(outcomes: Iterable[JobOutcome], runs_of: Callable[[JobOutcome], Collection[str]]) -> set[str]:
    """Return the uids of the Jobs of one namespace whose outcomes must be stored.

    `runs_of` returns the runs of the waiters for which an outcome counts. Such an outcome is needed, and so is the
    newest attempt that voids it.
    """
    needed: set[str] = set()
    counting: set[str] = set()
    newer: defaultdict[str, list[KnownJob]] = defaultdict(list)
    of_cron_jobs: defaultdict[tuple[str, str], int] = defaultdict(int)
    for outcome in sorted(outcomes, key=lambda outcome: outcome.job.order, reverse=True):
        job = outcome.job
        if job.cron_job and job.is_deleted:
            of_cron_jobs[job.cron_job, job.observed_state.run] += 1
            if of_cron_jobs[job.cron_job, job.observed_state.run] > KEPT_OF_CRON_JOB:
                continue
        for run in runs_of(outcome):
            counting.add(job.uid)
            attempts = (*newer[job.name], *newer[job.attempt_group])
            repeat = next(
                (other for other in attempts if is_of_run(other.observed_state.run, run, is_selected=False)), None
            )
            if repeat:
                needed.add(repeat.uid)
            # A void outcome stays as the reason to keep its repeat, unless the repeat has a reason of its own.
            if not (repeat and repeat.name == job.name and repeat.uid in counting):
                needed.add(job.uid)
        for name in {job.name, job.attempt_group}:
            newer[name].append(job)
    return needed
