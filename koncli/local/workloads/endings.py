"""Decides when a run that cannot complete is over. Pure."""

from __future__ import annotations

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
    from konductor_core.values.identity import ObjectRef

_MET_BY_FAILURE: Final = frozenset({FINISHED, "Failed"})


class WorkloadState(NamedTuple):
    """A Job, a Deployment or the like, or a bare Pod, at one moment of a run."""

    ref: ObjectRef
    conditions: Collection[Condition]
    """Those in the `wait-for` of its pods."""
    unmet: Sequence[Sequence[Unmet]]
    """The unmet conditions of each of its pods that has not ended."""
    labels: Mapping[str, str]
    """Those of a Job."""
    run: str = ""
    services: Collection[ObjectRef] = ()
    """The Services that select its pods."""
    is_done: bool = False
    """True if it has ended or, being endless, is available."""
    has_failed: bool = False
    is_endless: bool = False
    has_time_limit: bool = False
    """True if a deadline or a timeout fails it while it waits."""


def is_final(unmet: Unmet) -> bool:
    """Tell if a workload has ended in another state than the awaited one. A failed gate can still be reset."""
    return unmet.outlook == "failed" and unmet.check.type in WORKLOADS


class Ending:
    """Tells whether a run in which something has gone wrong has anything left to wait for."""

    def __init__(self, works: Sequence[WorkloadState]) -> None:
        self._works = {work.ref: work for work in works}
        self.stuck = self._stuck()
        """The workloads that can no longer start, each with a condition that will not be met."""

    @property
    def is_over(self) -> bool:
        """True if all that the run waits for is stuck. After a failure, it waits only for the Jobs that await that."""
        remaining = [work for work in self._works.values() if not work.is_done and work.ref not in self.stuck]
        if affected := self._behind_failures():
            return not any(self._awaits_failure(work, affected) for work in remaining)
        return bool(self.stuck) and not remaining

    def _stuck(self) -> dict[ObjectRef, Unmet]:
        # We begin with all that wait and take out those that may start, so that a cycle of waits stays in.
        suspects = [work.ref for work in self._works.values() if work.unmet and not work.is_done]
        while True:
            stuck, assumed = {}, set(suspects)
            for work in (self._works[ref] for ref in suspects):
                in_vain = [[unmet for unmet in pod if self._is_in_vain(work, unmet, assumed)] for pod in work.unmet]
                if all(in_vain):
                    stuck[work.ref] = in_vain[0][0]
                else:
                    assumed.remove(work.ref)
            if len(stuck) == len(suspects):
                return stuck
            suspects = list(stuck)

    def _is_in_vain(self, waiter: WorkloadState, unmet: Unmet, stuck: Collection[ObjectRef]) -> bool:
        target = unmet.check.ref
        awaited = self._awaited(waiter, target)
        if target.kind == "Service":
            return all(work.ref in stuck or work.has_failed for work in awaited)
        if target.kind not in WORKLOADS:  # a person or another process may change the resource
            return False
        if unmet.outlook == "absent":
            return target.kind != "Pod"  # nothing but pods is created after the start
        if is_final(unmet) or any(work.is_endless and work.has_failed for work in awaited):
            return True
        accepts_failure = unmet.check.state in _MET_BY_FAILURE
        return any(work.ref in stuck and not (accepts_failure and work.has_time_limit) for work in awaited)

    def _behind_failures(self) -> set[ObjectRef]:
        """Return the workloads that have failed, and those that wait for one of them, directly or not."""
        affected = {work.ref for work in self._works.values() if work.has_failed}
        count = 0
        while count != len(affected):
            count = len(affected)
            for work in self._works.values():
                if any(self._names_one_of(work, condition, affected) for condition in work.conditions):
                    affected.add(work.ref)
        return affected

    def _awaits_failure(self, waiter: WorkloadState, affected: Collection[ObjectRef]) -> bool:
        conditions = [condition for condition in waiter.conditions if condition.wanted in _MET_BY_FAILURE]
        return not waiter.is_endless and any(self._names_one_of(waiter, each, affected) for each in conditions)

    def _names_one_of(self, waiter: WorkloadState, condition: Condition, refs: Collection[ObjectRef]) -> bool:
        return any(work.ref in refs for work in self._awaited(waiter, reference_of(condition, waiter.ref.namespace)))

    def _awaited(self, waiter: WorkloadState, target: ObjectRef) -> list[WorkloadState]:
        """Return the workloads that the name, the Service or the selector of a condition stands for."""
        if target.kind == "Service":
            return [work for work in self._works.values() if target in work.services]
        if not is_selector(target.name):
            return [self._works[target]] if target in self._works else []
        return [
            job
            for job in self._works.values()
            if job is not waiter and (job.ref.kind, job.ref.namespace) == ("Job", target.namespace)
            if selects(target.name, job.labels) and is_of_run(job.run, waiter.run, is_selected=True)
        ]
