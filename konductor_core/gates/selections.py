"""Judges the Jobs that a selector of `wait-for` names. Pure."""

from collections.abc import Mapping
from typing import Final

from konductor_core.gates.facts import Fact
from konductor_core.models import Condition
from konductor_core.models.wait_conditions import FINISHED

__all__ = ["NAMED", "is_of_run", "lacking_jobs", "selection_fact"]

NAMED: Final = 3
"""The number of Jobs that a message names."""


def is_of_run(job_run: str, run: str, *, is_selected: bool) -> bool:
    """Tell if a Job of `job_run` counts for a pod of `run`, which names the Job or selects it by its labels."""
    if not run or job_run == run:
        return True
    # Labels also match the Jobs of other pipelines, so only a name vouches for a Job without a run.
    return not job_run and not is_selected


def selection_fact(jobs: Mapping[str, Fact], run: str) -> Fact:
    """Return the fact of the Jobs that count for a pod of this run. It has ended when the last of them has."""
    ends = [job.ended_ms for job in jobs.values()]
    is_unverified = any(job.is_unverified for job in jobs.values())
    return Fact("selected", jobs=jobs, run=run, ended_ms=max(ends, default=0) * all(ends), is_unverified=is_unverified)


def lacking_jobs(condition: Condition, jobs: Mapping[str, Fact]) -> tuple[list[str], list[str]]:
    """Return the names of the Jobs that can no longer meet a condition, and of those that may yet."""
    failed, unfinished = [], []
    for name, job in sorted(jobs.items()):
        if job.is_deleting or not job.spent:
            unfinished.append(name)
        elif condition.wanted != FINISHED and condition.wanted not in job.states:
            failed.append(name)
    return failed, unfinished
