"""Replaces each selector of `wait-for` with the Jobs that it names in the manifests."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

from konductor_core.explain.live.sentences import counted
from konductor_core.gates.selections import is_of_run
from konductor_core.models.wait_conditions import FINISHED, JobSelector
from konductor_core.values.selectors import selects

if TYPE_CHECKING:
    from collections.abc import Sequence

    from konductor_core.check.steps import Step
    from konductor_core.check.workloads import Workload
    from konductor_core.values.identity import ObjectRef

__all__ = ["Selections"]


class Selections:
    """Collects, for each waiter and selector, the `gaps` in the manifests, and the `cron_jobs` that make its Jobs.

    `without_run` has each waiter with a run, and a Job that it does not wait for only because that Job has none.
    `uncounted` has each waiter, its selector of several Jobs that lacks their number, and one of those Jobs.
    """

    def __init__(self, workloads: Sequence[Workload]) -> None:
        self._workloads = workloads
        self.gaps: dict[tuple[ObjectRef, ObjectRef], str] = {}
        self.cron_jobs: dict[tuple[ObjectRef, ObjectRef], list[Workload]] = {}
        self.without_run: list[tuple[Workload, Workload]] = []
        self.uncounted: list[tuple[Workload, ObjectRef, Workload]] = []

    def with_named_jobs(self, waiter: Workload) -> Workload:
        """Return a workload that waits for each selected Job by name. A selector stays if other Jobs may meet it."""
        steps = []
        for step in waiter.steps:
            steps += self._resolved(waiter, step, step.condition) if isinstance(step.condition, JobSelector) else [step]
        return replace(waiter, steps=tuple(steps), ready=waiter.ready + len(steps) - len(waiter.steps))

    def _resolved(self, waiter: Workload, step: Step, selector: JobSelector) -> list[Step]:
        labelled = [each for each in self._workloads if each is not waiter and _has_labels(each, step.ref)]
        selected = [each for each in labelled if _may_be_of_run(each, waiter)]
        self.without_run += [(waiter, each) for each in labelled if waiter.run and not each.run]
        if len(selected) > (selector.value or 1) and selector.wanted != FINISHED:
            self.uncounted += [(waiter, step.ref, each) for each in selected]
        jobs = [each.ref for each in selected if each.ref.kind == "Job"]
        steps = [
            replace(step, objects={job: 0}, condition=replace(selector, name=job.name, value=None)) for job in jobs
        ]
        if len(selected) < (selector.value or 1):
            found = f"only {counted(len(selected), 'Job')}" if selected else "no Job"
            and_run = f" and the run {waiter.run_pattern}" if waiter.run else ""
            self.gaps[waiter.ref, step.ref] = f"these manifests have {found} with these labels{and_run}"
        elif len(jobs) < len(selected):
            self.cron_jobs[waiter.ref, step.ref] = [each for each in selected if each.ref.kind == "CronJob"]
        else:
            return steps
        return [*steps, step]


def _has_labels(workload: Workload, selector: ObjectRef) -> bool:
    labels = workload.job_labels
    return labels is not None and workload.ref.namespace == selector.namespace and selects(selector.name, labels)


def _may_be_of_run(workload: Workload, waiter: Workload) -> bool:
    depends_on_time = bool(workload.run) and "$(scheduled" in waiter.run_pattern + workload.run_pattern
    return is_of_run(workload.run, waiter.run, is_selected=True) or depends_on_time
