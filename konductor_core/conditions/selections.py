"""The Jobs that a name or a selector of `wait-for` stands for. Pure."""

from collections.abc import Mapping
from typing import Final, NamedTuple

from konductor_core.conditions.observed_states import ObservedState
from konductor_core.models import Condition
from konductor_core.models.wait_conditions import FINISHED
from konductor_core.values.selectors import is_selector, selects

__all__ = ["ANY_JOB", "NAMED", "KnownJob", "is_of_run", "is_wanted_end", "lacking_jobs", "selection_state"]

NAMED: Final = 3
"""The number of Jobs that a message names."""
ANY_JOB: Final = "[]"
"""The selector without labels, which matches all Jobs of a run."""


class KnownJob(NamedTuple):
    """A Job that exists, or the outcome of a deleted one. Its `observed_state` is from before its deletion began.

    Jobs with the same `attempt_group` are attempts at one thing. That is the Job's name, unless the Job has a
    `cron_job`.
    """

    name: str
    uid: str
    observed_state: ObservedState
    attempt_group: str
    labels: Mapping[str, str]
    cron_job: str = ""
    created_ms: int = 0
    version: int = 0
    """The resource version at which the Job had this state."""
    is_deleted: bool = False
    """True from the moment at which its deletion begins."""
    is_terminating: bool = False
    """True while the API still shows the deleted Job."""
    is_recent: bool = False
    """True for some seconds after its deletion, in which a corrected Job may follow."""

    @property
    def order(self) -> tuple[int, int]:
        """Greater for a newer attempt. Kubernetes has creation times in whole seconds, so the version breaks ties."""
        return self.created_ms, self.version

    def matches(self, name: str) -> bool:
        """Tell if the name or the selector of a condition stands for the Job, whatever its run."""
        if is_selector(name):
            return selects(name, self.labels)
        return name == self.name

    def counts_for(self, name: str, run: str) -> bool:
        """Tell the same for a pod of this run."""
        return self.matches(name) and is_of_run(self.observed_state.run, run, is_selected=name != self.name)


def is_of_run(job_run: str, run: str, *, is_selected: bool) -> bool:
    """Tell if a Job of `job_run` counts for a pod of `run`, which names the Job or selects it by its labels."""
    if not run or job_run == run:
        return True
    # Labels also match the Jobs of other pipelines, so only a name vouches for a Job without a run.
    return not job_run and not is_selected


def selection_state(jobs: Mapping[str, ObservedState], run: str) -> ObservedState:
    """Return the state of the Jobs that count for a pod of this run."""
    return ObservedState("selected", jobs=jobs, run=run, is_unverified=any(job.is_unverified for job in jobs.values()))


def is_wanted_end(selector: Condition, job: ObservedState) -> bool:
    """Tell if a Job has ended as a selector asks."""
    return job.is_final and (selector.wanted == FINISHED or selector.wanted in job.states)


def lacking_jobs(condition: Condition, jobs: Mapping[str, ObservedState]) -> tuple[list[str], list[str]]:
    """Return the names of the Jobs that can no longer meet a condition, and of those that may yet."""
    failed, unfinished = [], []
    for name, job in sorted(jobs.items()):
        if job.is_deleted:
            failed.append(name)
        elif job.is_deleting or not job.is_final:
            unfinished.append(name)
        elif not is_wanted_end(condition, job):
            failed.append(name)
    return failed, unfinished
