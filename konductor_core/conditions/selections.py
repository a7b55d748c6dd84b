"""Decides which Jobs a condition of `wait-for` means, by name (`job/migrate`) or by selector (`job[app=shop]`).

A *run* is the value of the annotation `konductor.io/run`, such as a release's version. A pod with a run ignores the
Jobs of other runs. Does no I/O.
"""

from typing import TYPE_CHECKING, Final, NamedTuple

from konductor_core.conditions.observed_states import ObservedState
from konductor_core.models.wait_conditions import FINISHED
from konductor_core.values.selectors import is_selector, selects

if TYPE_CHECKING:
    from collections.abc import Mapping

    from konductor_core.models import Condition

__all__ = ["ANY_JOB", "KnownJob", "is_of_run", "is_wanted_end", "lacking_jobs", "selection_state"]

ANY_JOB: Final = "[]"
"""The selector without labels, which matches all Jobs of a run."""


class KnownJob(NamedTuple):
    """A Job that exists, or what is remembered of a deleted Job (its *outcome*)."""

    name: str
    uid: str
    observed_state: ObservedState
    """The Job's state. For a deleted Job, that is the state from before its deletion began."""
    attempt_group: str
    """The name that the Job shares with the Jobs that repeat it.

    That is the Job's own name. For a CronJob's Job, it is made from the CronJob, the scheduled time and the
    `arrival-id`.
    """
    labels: Mapping[str, str]
    cron_job: str = ""
    """The name of the Job's CronJob, or empty."""
    created_ms: int = 0
    version: int = 0
    """The `resourceVersion` at which the Job had this state."""
    is_deleted: bool = False
    """True from the moment at which its deletion begins."""
    is_terminating: bool = False
    """True while the API still shows the deleted Job."""
    is_recent: bool = False
    """True for some seconds after its deletion, in which a corrected Job may follow."""

    @property
    def order(self) -> tuple[int, int]:
        """A sort key, greater for a newer attempt. Creation times have whole seconds, so `version` breaks ties."""
        return self.created_ms, self.version

    @property
    def work(self) -> str:
        """For a CronJob's Job, the name of the scheduled Job that it is or repeats. For any other Job, ""."""
        name, slash, _arrival_id = self.attempt_group.partition("/")
        return name if slash else ""

    def matches(self, name: str) -> bool:
        """Return whether `name`, which is a Job's name or a selector, matches this Job, whatever the Job's run."""
        if is_selector(name):
            return selects(name, self.labels, self.cron_job)
        return name == self.name

    def counts_for(self, name: str, run: str) -> bool:
        """Return whether the name or selector matches this Job, and the Job counts for a pod of `run`."""
        return self.matches(name) and is_of_run(self.observed_state.run, run, is_selected=name != self.name)


def is_of_run(job_run: str, run: str, *, is_selected: bool) -> bool:
    """Return whether a Job of `job_run` counts for a pod of `run`. An empty string means no run.

    `is_selected` is true if the pod selects the Job by labels, and false if the pod names the Job.
    """
    if not run or job_run == run:
        return True
    # Labels also match the Jobs of other pipelines, so a Job without a run counts only if the pod names it.
    return not job_run and not is_selected


def selection_state(jobs: Mapping[str, ObservedState], run: str) -> ObservedState:
    """Return a selector's state, which wraps the states of the `jobs` that count for a pod of this run."""
    return ObservedState("selected", jobs=jobs, run=run, is_unverified=any(job.is_unverified for job in jobs.values()))


def is_wanted_end(selector: Condition, job: ObservedState) -> bool:
    """Return whether a Job has ended in the state that the selector waits for."""
    return job.is_final and (selector.wanted == FINISHED or selector.wanted in job.states)


def lacking_jobs(condition: Condition, jobs: Mapping[str, ObservedState]) -> tuple[list[str], list[str]]:
    """Return the names of the Jobs that can no longer meet a condition, and of those that still may."""
    failed, unfinished = [], []
    for name, job in sorted(jobs.items()):
        if job.is_deleted:
            failed.append(name)
        elif job.is_deleting or not job.is_final:
            unfinished.append(name)
        elif not is_wanted_end(condition, job):
            failed.append(name)
    return failed, unfinished
