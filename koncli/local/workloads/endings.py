"""Decides when a local run that cannot complete is over. Does no I/O.

Suppose that the Job `fetch` has failed. A Job with `wait-for: job/fetch` can never start, and the run must not wait for
it. But a clean-up with `wait-for: job/fetch=Finished` can start, and the run must let it finish.

A condition is awaited *in vain* if it will never be met. A workload is *stuck* if each of its pods awaits a condition
in vain. A workload is *endless* if its pods always restart, like those of a Deployment.
"""

from typing import TYPE_CHECKING, Final, NamedTuple

from konductor_core.conditions.evaluate import reference_of
from konductor_core.conditions.selections import is_of_run
from konductor_core.models.gate import WORKLOADS
from konductor_core.models.wait_conditions import FINISHED
from konductor_core.values.selectors import is_selector, selects

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping, Sequence

    from konductor_core.conditions.wait_for import Unmet
    from konductor_core.models import Condition
    from konductor_core.pods.dated_runs import DatedRun
    from konductor_core.values.identity import ObjectRef

_MET_BY_FAILURE: Final = frozenset({FINISHED, "Failed"})
"""The awaited states that a failed workload is in."""


class WorkloadState(NamedTuple):
    """A Job, a Deployment or the like, or a bare Pod, at one moment of a run."""

    ref: ObjectRef
    conditions: Collection[Condition]
    """The conditions in the `wait-for` of its pods."""
    unmet: Sequence[Sequence[Unmet]]
    """The unmet conditions of each of its pods that has not ended."""
    labels: Mapping[str, str]
    """The labels of a Job, with its CronJob. Empty for other kinds."""
    run: str = ""
    """The `run` annotation of its pods, such as tonight's date. It limits the Jobs that a selector names."""
    dated_run: DatedRun | None = None
    """The run of a Job's CronJob, if that run never recurs."""
    services: Collection[ObjectRef] = ()
    """The Services that select its pods."""
    is_done: bool = False
    """True if it has ended or, being endless, is available."""
    has_failed: bool = False
    is_endless: bool = False
    has_time_limit: bool = False
    """True if a deadline or a timeout fails it while it waits."""


def is_final(unmet: Unmet) -> bool:
    """Return whether the awaited object is a workload that has ended in another state than the awaited one.

    Other objects are never final: a failed Gate can still be reset.
    """
    return unmet.outlook == "failed" and unmet.check.type in WORKLOADS


def counts_in_run(job_run: str, dated_run: DatedRun | None, run: str) -> bool:
    """Return whether a selected Job counts for a pod of `run`. `dated_run` is the run of the Job's CronJob."""
    return is_of_run(job_run, run, is_selected=True) or stands_for_run(dated_run, run)


def stands_for_run(dated_run: DatedRun | None, run: str) -> bool:
    """Return whether the one Job of a CronJob with `dated_run` stands for the Job of `run`.

    A local run starts all CronJobs at once, so a report on yesterday meets today's extract. The one Job of a CronJob
    therefore stands for the Jobs of all runs that the CronJob can have.
    """
    return bool(dated_run and dated_run.period_of(run))


class Ending:
    """Finds out whether a run in which something has gone wrong has anything left to wait for."""

    def __init__(self, workloads: Sequence[WorkloadState]) -> None:
        self._workloads = {workload.ref: workload for workload in workloads}
        self.stuck = self._find_stuck()
        """The workloads that can no longer start, each with a condition that will not be met."""

    @property
    def is_over(self) -> bool:
        """True if the run has nothing left to wait for.

        After a failure, it waits only for workloads that await that failure, such as a clean-up. Without a failure, it
        is over if some workloads are stuck and all others are done.
        """
        remaining = [
            workload for workload in self._workloads.values() if not workload.is_done and workload.ref not in self.stuck
        ]
        if affected := self._affected_by_failures():
            return not any(self._awaits_failure(workload, affected) for workload in remaining)
        return bool(self.stuck) and not remaining

    def _find_stuck(self) -> dict[ObjectRef, Unmet]:
        """Return the stuck workloads, each with a condition that it awaits in vain."""
        # Assume that all waiting workloads are stuck, and take out those that may start, until nothing changes. In
        # this way, workloads that wait for each other in a cycle stay in.
        suspects = [workload.ref for workload in self._workloads.values() if workload.unmet and not workload.is_done]
        while True:
            stuck = {}
            assumed_stuck = set(suspects)
            for ref in suspects:
                workload = self._workloads[ref]
                in_vain_by_pod = [
                    [unmet for unmet in unmet_of_pod if self._is_in_vain(workload, unmet, assumed_stuck)]
                    for unmet_of_pod in workload.unmet
                ]
                if all(in_vain_by_pod):
                    stuck[ref] = in_vain_by_pod[0][0]
                else:
                    assumed_stuck.remove(ref)
            if len(stuck) == len(suspects):
                return stuck
            suspects = list(stuck)

    def _is_in_vain(self, dependent: WorkloadState, unmet: Unmet, stuck: Collection[ObjectRef]) -> bool:
        """Return whether a condition of `dependent` will never be met, assuming that those in `stuck` never start."""
        target = unmet.check.ref
        awaited = self._awaited(dependent, target)
        if target.kind == "Service":  # one workload behind it is enough to give it an endpoint
            return all(workload.ref in stuck or workload.has_failed for workload in awaited)
        if target.kind not in WORKLOADS:  # a person or another process may change the resource
            return False
        if unmet.outlook == "absent":  # the awaited workload does not exist
            return target.kind != "Pod"  # a pod may yet be created, but all other workloads exist from the start
        if is_final(unmet) or any(workload.is_endless and workload.has_failed for workload in awaited):
            return True
        # A stuck workload with a time limit will fail, and that meets `=Finished` and `=Failed`.
        accepts_failure = unmet.check.state in _MET_BY_FAILURE
        return any(workload.ref in stuck and not (accepts_failure and workload.has_time_limit) for workload in awaited)

    def _affected_by_failures(self) -> set[ObjectRef]:
        """Return the workloads that have failed, and those that wait for one of them, directly or not."""
        affected = {workload.ref for workload in self._workloads.values() if workload.has_failed}
        # Repeat until a round adds nothing.
        count = 0
        while count != len(affected):
            count = len(affected)
            for workload in self._workloads.values():
                if any(self._names_one_of(workload, condition, affected) for condition in workload.conditions):
                    affected.add(workload.ref)
        return affected

    def _awaits_failure(self, dependent: WorkloadState, affected: Collection[ObjectRef]) -> bool:
        """Return whether `dependent` can end, and waits for one of `affected` with `=Finished` or `=Failed`."""
        conditions = [condition for condition in dependent.conditions if condition.wanted in _MET_BY_FAILURE]
        return not dependent.is_endless and any(
            self._names_one_of(dependent, condition, affected) for condition in conditions
        )

    def _names_one_of(self, dependent: WorkloadState, condition: Condition, refs: Collection[ObjectRef]) -> bool:
        """Return whether a condition of `dependent` stands for one of the workloads `refs`."""
        target = reference_of(condition, dependent.ref.namespace)
        return any(workload.ref in refs for workload in self._awaited(dependent, target))

    def _awaited(self, dependent: WorkloadState, target: ObjectRef) -> list[WorkloadState]:
        """Return the workloads that the name, the Service or the selector of a condition stands for."""
        if target.kind == "Service":
            return [workload for workload in self._workloads.values() if target in workload.services]
        if not is_selector(target.name):
            return [self._workloads[target]] if target in self._workloads else []
        other_jobs = [
            job
            for job in self._workloads.values()
            if job is not dependent and (job.ref.kind, job.ref.namespace) == ("Job", target.namespace)
        ]
        return [
            job
            for job in other_jobs
            if selects(target.name, job.labels) and counts_in_run(job.run, job.dated_run, dependent.run)
        ]
