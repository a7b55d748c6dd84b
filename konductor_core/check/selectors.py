"""Replaces each label selector of `wait-for` with the Jobs that it selects in the manifests.

For example, `job[stage=extract]` becomes a wait for `job/extract-eu` and one for `job/extract-us`, so that the other
checks need only know names. A *waiter* is the workload with the `wait-for`. If it has a *run*, such as tonight's date,
it selects only Jobs of that run.
"""

from __future__ import annotations

from contextlib import suppress
from dataclasses import replace
from itertools import islice
from typing import TYPE_CHECKING, Final, NamedTuple

from konductor_core.check.run_times import FIRST_DAY, RunSchedule
from konductor_core.check.templates import JOB_MAKERS
from konductor_core.conditions.selections import is_of_run
from konductor_core.errors import InvalidInput
from konductor_core.explain.live.sentences import counted
from konductor_core.models.wait_conditions import FINISHED, JobSelector
from konductor_core.pods.added_metadata import JOB_NAME_LABELS
from konductor_core.values.selectors import selects

if TYPE_CHECKING:
    from collections.abc import Sequence

    from konductor_core.check.steps import PodStep
    from konductor_core.check.workloads import Workload
    from konductor_core.values.identity import ObjectRef

__all__ = ["JobWait", "Selections"]

_MOST_JOBS_PER_RUN: Final = 1_440
"""The most Jobs of one CronJob and run that are counted: one for each minute of a day."""


class JobWait(NamedTuple):
    """A wait for the end of one or more Jobs."""

    waiter: Workload
    ref: ObjectRef
    """The name or the selector."""
    jobs: list[Workload]
    """The Jobs of the manifests that `ref` stands for."""
    needed: int = 1
    """How many of the Jobs must exist."""


class Selections:
    """Replaces selectors with names, and meanwhile collects what the checks of selectors report."""

    def __init__(self, workloads: Sequence[Workload]) -> None:
        self._workloads = workloads
        self.gaps: dict[tuple[ObjectRef, ObjectRef], str] = {}
        """For a waiter and a selector that selects too few Jobs, a sentence that says what is missing."""
        self.cron_jobs: dict[tuple[ObjectRef, ObjectRef], list[Workload]] = {}
        """For a waiter and a selector, the CronJobs whose Jobs it selects."""
        self.without_run: list[tuple[Workload, Workload]] = []
        """Each waiter with a run, and a Job that it does not wait for only because that Job has no run."""
        self.uncounted: list[tuple[Workload, ObjectRef, Workload]] = []
        """Each waiter, a selector that selects more Jobs than its count asks for, and one of those Jobs."""
        self.waits: list[JobWait] = []
        """Each selector with its Jobs."""
        self.unmet: list[tuple[Workload, ObjectRef]] = []
        """Each waiter and selector with a gap that no workload of the manifests can fill."""

    def with_named_jobs(self, waiter: Workload) -> Workload:
        """Return a workload that waits for each selected Job by name. A selector stays if other Jobs may meet it."""
        steps = []
        for step in waiter.steps:
            steps += self._resolved(waiter, step, step.condition) if isinstance(step.condition, JobSelector) else [step]
        return replace(waiter, steps=tuple(steps), ready=waiter.ready + len(steps) - len(waiter.steps))

    def _resolved(self, waiter: Workload, step: PodStep, selector: JobSelector) -> list[PodStep]:
        """Return a wait for each selected Job, followed by `step` itself if the selector needs other Jobs, too."""
        labelled = [
            workload for workload in self._workloads if workload is not waiter and _has_labels(workload, step.ref)
        ]
        selected = [workload for workload in labelled if _may_be_of_run(workload, waiter)]
        needed = selector.value or 1
        if len(selected) > needed and selector.wanted != FINISHED:
            self.uncounted += [(waiter, step.ref, workload) for workload in selected]
        jobs = [workload for workload in selected if workload.ref.kind == "Job"]
        self.waits.append(JobWait(waiter, step.ref, jobs, needed))
        steps = [
            replace(step, objects={job.ref: 0}, condition=replace(selector, name=job.ref.name, value=None))
            for job in jobs
        ]
        count = len(selected) if len(selected) >= needed else sum(_jobs_per_run(each, needed) for each in selected)
        if count < needed:
            self.gaps[waiter.ref, step.ref] = _gap(waiter, step.ref, labelled, count)
            if not self._may_have_enough(waiter, step.ref, needed):
                self.unmet.append((waiter, step.ref))
            return [*steps, step]
        self.without_run += [(waiter, workload) for workload in labelled if waiter.run and not workload.run]
        if len(jobs) < len(selected):
            self.cron_jobs[waiter.ref, step.ref] = [workload for workload in selected if workload.ref.kind == "CronJob"]
            return [*steps, step]
        return steps

    def _may_have_enough(self, waiter: Workload, selector: ObjectRef, needed: int) -> bool:
        """Return whether a cluster may have enough Jobs for a selector, although the manifests do not show them."""
        neighbours = [workload for workload in self._workloads if workload.ref.namespace == selector.namespace]
        if not neighbours or any(workload.ref.kind in JOB_MAKERS for workload in neighbours):
            return True
        possible = []
        for job in neighbours:
            if job is waiter or job.job_labels is None:
                continue
            labels = dict(job.job_labels)
            if labels == job.labels:  # a Job without labels gets those of its pods, with its name among them
                labels |= dict.fromkeys(JOB_NAME_LABELS, job.ref.name)
            is_run_unknown = bool(job.run_pattern) and not job.run
            if selects(selector.name, labels) and (is_run_unknown or _may_be_of_run(job, waiter)):
                possible.append(job)
        return len(possible) >= needed or any(job.ref.kind == "CronJob" for job in possible)


def _jobs_per_run(workload: Workload, most: int) -> int:
    """Return how many Jobs of one run a workload has, up to `most`. An hourly CronJob may have 24."""
    if workload.ref.kind == "CronJob":
        schedule = RunSchedule(*workload.timing)
        with suppress(InvalidInput, ValueError, LookupError, OverflowError):  # the run recurs, or is invalid
            for _, run in islice(schedule.starts(FIRST_DAY, step=1), 1):
                return max(1, len(schedule.times_of(run, min(most, _MOST_JOBS_PER_RUN))))
    return 1


def _gap(waiter: Workload, selector: ObjectRef, labelled: Sequence[Workload], count: int) -> str:
    """Return how many Jobs a selector has, and why a Job with its labels is not among them."""
    amount = f"only {counted(count, 'Job')}" if count else "no Job"
    text = f"these manifests have {amount} with these labels"
    if waiter.run:
        text += f" and the run {waiter.run_pattern}"
    for job in labelled:
        if not _may_be_of_run(job, waiter):
            run = f"the run {job.run or job.run_pattern}" if job.run_pattern else "no run"
            return f"{text} ({waiter.name_of(job.ref)} has {run})"
    if _has_labels(waiter, selector):
        return f"{text} (a selector never selects the pod's own Job)"
    return text


def _has_labels(workload: Workload, selector: ObjectRef) -> bool:
    labels = workload.job_labels
    return labels is not None and workload.ref.namespace == selector.namespace and selects(selector.name, labels)


def _may_be_of_run(workload: Workload, waiter: Workload) -> bool:
    """Return whether a Job may be of the waiter's run. A run with the scheduled time is known only in a cluster."""
    depends_on_time = bool(workload.run) and "$(scheduled" in waiter.run_pattern + workload.run_pattern
    return is_of_run(workload.run, waiter.run, is_selected=True) or depends_on_time
