"""Replaces each label selector of `wait-for` with the Jobs that it selects in the manifests.

For example, `job[stage=extract]` becomes a wait for `job/extract-eu` and `job/extract-us`. A *waiter* is the workload
with the `wait-for`. If it has a *run*, such as tonight's date, it selects only Jobs of that run.

A thousand waiters may select the same thousand Jobs. So waiters share one `Selection`, and each gets a single step for
all its Jobs. A waiter gets a step for each Job only if a search may have something to say about a single one of them.
"""

from collections import Counter, defaultdict
from contextlib import suppress
from dataclasses import replace
from functools import cached_property
from itertools import islice
from typing import TYPE_CHECKING, Final, NamedTuple

from konductor_core.check.label_index import LabelIndex
from konductor_core.check.run_times import FIRST_DAY, RunSchedule
from konductor_core.check.steps import SelectedJobs
from konductor_core.check.templates import JOB_MAKERS
from konductor_core.conditions.selections import is_of_run
from konductor_core.errors import InvalidInput
from konductor_core.explain.live.sentences import counted
from konductor_core.models.wait_conditions import FINISHED, JobSelector
from konductor_core.pods.added_metadata import JOB_NAME_LABELS
from konductor_core.values.selectors import equalities, selects

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Sequence

    from konductor_core.check.documents import Json
    from konductor_core.check.steps import PodStep
    from konductor_core.check.workloads import Workload
    from konductor_core.values.identity import ObjectRef

__all__ = ["JobWait", "Selection", "Selections"]

_MOST_JOBS_PER_RUN: Final = 1_440
"""The most Jobs of one CronJob and run that are counted: one for each minute of a day."""


class JobWait(NamedTuple):
    """A wait for the end of one or more Jobs."""

    waiter: Workload
    ref: ObjectRef
    """The name or the selector."""
    jobs: list[Workload]
    """The Jobs of the manifests that `ref` stands for. Waiters that select the same Jobs share this list."""
    needed: int = 1
    """How many of the Jobs must exist."""


class Selection:
    """The Jobs and CronJobs that a selector selects for one run, in the order of the manifests."""

    def __init__(self, workloads: list[Workload]) -> None:
        self.workloads = workloads
        self.jobs = [workload for workload in workloads if workload.ref.kind == "Job"]
        self.cron_jobs = [workload for workload in workloads if workload.ref.kind == "CronJob"]
        self._identities = {id(workload) for workload in workloads}
        self._counts: dict[int, int] = {}

    def __contains__(self, workload: Workload) -> bool:
        return id(workload) in self._identities

    def without(self, waiter: Workload) -> Selection:
        """Return the selection as a waiter sees it: a selector never selects the pod's own Job."""
        if waiter not in self:
            return self
        return Selection([workload for workload in self.workloads if workload is not waiter])

    def count(self, needed: int) -> int:
        """Return the number of Jobs in one run. The further Jobs of a CronJob count only as far as `needed`."""
        if len(self.workloads) >= needed:
            return len(self.workloads)
        if needed not in self._counts:
            self._counts[needed] = sum(_jobs_per_run(workload, needed) for workload in self.workloads)
        return self._counts[needed]


class _Matches:
    """The Jobs and CronJobs that have the labels of one selector, whatever their runs."""

    def __init__(self, workloads: list[Workload], *, unknown_runs_count: bool) -> None:
        self.workloads = workloads
        self.without_run = [workload for workload in workloads if not workload.run]
        self._unknown_runs_count = unknown_runs_count
        """True if a Job whose run only its pods know counts for every run."""
        self._positions_by_run: dict[str | None, list[int]] = defaultdict(list)
        """The positions in `workloads` by run. Those under None may be of any run."""
        for position, workload in enumerate(workloads):
            is_of_any_run = _is_scheduled(workload) or self._counts_always(workload)
            self._positions_by_run[None if is_of_any_run else workload.run].append(position)
        self._selections: dict[tuple[str, bool], Selection] = {}

    def for_run_of(self, waiter: Workload) -> Selection:
        """Return those that may be of a waiter's run. The waiter itself may be among them."""
        key = waiter.run, _is_scheduled(waiter)
        if key not in self._selections:
            candidates = self.workloads
            if waiter.run and not _is_scheduled(waiter):
                positions = sorted([*self._positions_by_run[waiter.run], *self._positions_by_run[None]])
                candidates = [self.workloads[position] for position in positions]
            selected = [job for job in candidates if self._counts_always(job) or _may_be_of_run(job, waiter)]
            self._selections[key] = Selection(selected)
        return self._selections[key]

    def _counts_always(self, job: Workload) -> bool:
        return self._unknown_runs_count and bool(job.run_pattern) and not job.run


class _JobFinder:
    """Finds Jobs and CronJobs by selector. `labels_of` returns the labels of their Jobs, and None for other kinds."""

    def __init__(
        self, workloads: Sequence[Workload], labels_of: Callable[[Workload], Json | None], *, unknown_runs_count: bool
    ) -> None:
        self._unknown_runs_count = unknown_runs_count
        self._index: LabelIndex[tuple[Workload, Json]] = LabelIndex()
        for workload in workloads:
            labels = labels_of(workload)
            if labels is not None:
                self._index.add((workload, labels), workload.ref.namespace, labels)
        self._matches: dict[ObjectRef, _Matches] = {}

    def matches(self, selector: ObjectRef) -> _Matches:
        """Return the workloads with the labels of a selector."""
        if selector not in self._matches:
            candidates = self._index.candidates(selector.namespace, equalities(selector.name))
            workloads = [workload for workload, labels in candidates if selects(selector.name, labels)]
            self._matches[selector] = _Matches(workloads, unknown_runs_count=self._unknown_runs_count)
        return self._matches[selector]


class Selections:
    """Replaces selectors with their Jobs, and meanwhile collects what the checks of selectors report.

    `unjudged` and `forbids_conditions` are those of the `Pipeline`.
    """

    def __init__(
        self,
        workloads: Sequence[Workload],
        unjudged: Collection[ObjectRef],
        forbids_conditions: Callable[[str, str], bool],
    ) -> None:
        self._workloads = workloads
        self._unjudged = unjudged
        self._forbids_conditions = forbids_conditions
        self._shared_waits: dict[tuple[Selection, str], SelectedJobs | None] = {}
        """By selection and awaited state, the Jobs of the single step. None if each Job needs a step."""
        self.gaps: dict[tuple[ObjectRef, ObjectRef], str] = {}
        """For a waiter and a selector that selects too few Jobs, a sentence that says what is missing."""
        self.cron_jobs: dict[tuple[ObjectRef, ObjectRef], Selection] = {}
        """For a waiter and a selector that selects the Jobs of CronJobs, what it selects."""
        self.without_run: list[tuple[Workload, list[Workload]]] = []
        """Each waiter with a run, and the Jobs that it does not wait for only because they have no run."""
        self.uncounted: list[tuple[Workload, ObjectRef, Selection]] = []
        """Each waiter, a selector that selects more Jobs than its count asks for, and those Jobs."""
        self.waits: list[JobWait] = []
        """Each selector with its Jobs."""
        self.unmet: list[tuple[Workload, ObjectRef]] = []
        """Each waiter and selector with a gap that no workload of the manifests can fill."""

    def with_selected_jobs(self, waiter: Workload) -> Workload:
        """Return a workload that waits for the selected Jobs. A selector stays if other Jobs may meet it."""
        steps = []
        for step in waiter.steps:
            steps += self._resolved(waiter, step, step.condition) if isinstance(step.condition, JobSelector) else [step]
        return replace(waiter, steps=tuple(steps), ready=waiter.ready + len(steps) - len(waiter.steps))

    def _resolved(self, waiter: Workload, step: PodStep, selector: JobSelector) -> list[PodStep]:
        """Return the waits for the selected Jobs, followed by `step` itself if the selector needs other Jobs, too."""
        matches = self._written_jobs.matches(step.ref)
        selection = matches.for_run_of(waiter).without(waiter)
        needed = selector.value or 1
        if len(selection.workloads) > needed and selector.wanted != FINISHED:
            self.uncounted.append((waiter, step.ref, selection))
        self.waits.append(JobWait(waiter, step.ref, selection.jobs, needed))
        steps = self._waits_for(selection, waiter, step, replace(selector, value=None))
        count = selection.count(needed)
        if count < needed:
            self.gaps[waiter.ref, step.ref] = _gap(waiter, step.ref, matches.workloads, count)
            if not self._may_have_enough(waiter, step.ref, needed):
                self.unmet.append((waiter, step.ref))
            return [*steps, step]
        if waiter.run:
            self.without_run.append((waiter, matches.without_run))
        if selection.cron_jobs:
            self.cron_jobs[waiter.ref, step.ref] = selection
            return [*steps, step]
        return steps

    def _waits_for(
        self, selection: Selection, waiter: Workload, step: PodStep, condition: JobSelector
    ) -> list[PodStep]:
        """Return one step that waits for all Jobs of a selection, or else a step for each Job."""
        key = selection, condition.wanted
        if key not in self._shared_waits:
            refs = tuple(job.ref for job in selection.jobs)
            is_shared = bool(refs) and self._unusual_jobs.isdisjoint(refs)
            self._shared_waits[key] = SelectedJobs(refs, condition) if is_shared else None
        selected = self._shared_waits[key]
        if selected and not self._may_be_warned_of_each_job(waiter, step.ref):
            return [replace(step, condition=condition, selected=selected)]
        return [
            replace(step, objects={job.ref: 0}, condition=replace(condition, name=job.ref.name))
            for job in selection.jobs
        ]

    def _may_be_warned_of_each_job(self, waiter: Workload, selector: ObjectRef) -> bool:
        """Return whether a waiter's conditions may contradict each other, ask for running Jobs, or be forbidden."""
        states = {condition.wanted for ref, condition in waiter.conditions if ref.kind == "Job"}
        is_forbidden = self._forbids_conditions(selector.namespace, waiter.ref.namespace)
        return len(states) > 1 or "Running" in states or is_forbidden

    @cached_property
    def _unusual_jobs(self) -> set[ObjectRef]:
        """The Jobs that searches examine by name: those that share a name, never end, or cannot be judged."""
        counts = Counter(workload.ref for workload in self._workloads)
        unusual = {workload.ref for workload in self._workloads if workload.endless or counts[workload.ref] > 1}
        return unusual.union(self._unjudged)

    @cached_property
    def _written_jobs(self) -> _JobFinder:
        return _JobFinder(self._workloads, lambda workload: workload.job_labels, unknown_runs_count=False)

    @cached_property
    def _possible_jobs(self) -> _JobFinder:
        return _JobFinder(self._workloads, _labels_in_cluster, unknown_runs_count=True)

    @cached_property
    def _namespaces_with_known_jobs(self) -> set[str]:
        """The namespaces that have workloads, of which none makes Jobs with unknown labels."""
        with_makers = {workload.ref.namespace for workload in self._workloads if workload.ref.kind in JOB_MAKERS}
        return {workload.ref.namespace for workload in self._workloads} - with_makers

    def _may_have_enough(self, waiter: Workload, selector: ObjectRef, needed: int) -> bool:
        """Return whether a cluster may have enough Jobs for a selector, although the manifests do not show them."""
        if selector.namespace not in self._namespaces_with_known_jobs:
            return True
        possible = self._possible_jobs.matches(selector).for_run_of(waiter).without(waiter)
        return len(possible.workloads) >= needed or bool(possible.cron_jobs)


def _labels_in_cluster(workload: Workload) -> Json | None:
    """Return the labels of a workload's Jobs. A Job without labels gets those of its pods, with its name among them."""
    if workload.job_labels == workload.labels:
        return {**workload.labels, **dict.fromkeys(JOB_NAME_LABELS, workload.ref.name)}
    return workload.job_labels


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


def _is_scheduled(workload: Workload) -> bool:
    """Return whether a workload's run depends on the scheduled time."""
    return "$(scheduled" in workload.run_pattern


def _may_be_of_run(workload: Workload, waiter: Workload) -> bool:
    """Return whether a Job may be of the waiter's run. A run with the scheduled time is known only in a cluster."""
    depends_on_time = bool(workload.run) and (_is_scheduled(waiter) or _is_scheduled(workload))
    return is_of_run(workload.run, waiter.run, is_selected=True) or depends_on_time
