"""Replaces each selector of `wait-for` with the Jobs that it selects in the manifests.

For example, `job[stage=extract]` becomes a wait for `job/extract-eu` and `job/extract-us`. A *waiter* is the workload
with the `wait-for`. If it has a *run*, such as tonight's date, it selects only Jobs of that run. A CronJob stands for
all its Jobs that are *due*, which means that its schedule gives them the waiter's run.

A thousand waiters may select the same thousand Jobs. So waiters share one `Selection`, and each gets a single step for
all its Jobs. A waiter gets a step for each Job only if a search may have something to say about a single one of them.
"""

from collections import Counter, defaultdict
from dataclasses import replace
from functools import cached_property
from typing import TYPE_CHECKING, NamedTuple

from konductor_core.check.label_index import LabelIndex
from konductor_core.check.steps import SelectedJobs
from konductor_core.check.templates import JOB_MAKERS
from konductor_core.conditions.selections import is_of_run
from konductor_core.explain.live.sentences import counted
from konductor_core.models.wait_conditions import FINISHED, JobSelector
from konductor_core.pods.added_metadata import JOB_NAME_LABELS
from konductor_core.values.names import COUNT_MAX
from konductor_core.values.selectors import equalities, selected_owner, selects, with_owner

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Sequence

    from konductor_core.check.documents import Json
    from konductor_core.check.steps import PodStep
    from konductor_core.check.workloads import Workload
    from konductor_core.values.identity import ObjectRef

__all__ = ["JobWait", "Selection", "Selections"]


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
        self.has_dated_runs = any(cron_job.has_dated_runs for cron_job in self.cron_jobs)
        self._identities = {id(workload) for workload in workloads}

    def __contains__(self, workload: Workload) -> bool:
        return id(workload) in self._identities

    def without(self, waiter: Workload) -> Selection:
        """Return the selection as a waiter sees it: a selector never selects the pod's own Job."""
        if waiter not in self:
            return self
        return Selection([workload for workload in self.workloads if workload is not waiter])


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
        self._selections: dict[tuple[str, bool, bool], Selection] = {}

    def for_run_of(self, waiter: Workload, *, with_all_cron_jobs: bool = False) -> Selection:
        """Return those that may be of a waiter's run, and on request all CronJobs. The waiter may be among them."""
        key = waiter.run, _is_scheduled(waiter), with_all_cron_jobs
        if key not in self._selections:
            candidates = self.workloads
            if waiter.run and not _is_scheduled(waiter) and not with_all_cron_jobs:
                positions = sorted([*self._positions_by_run[waiter.run], *self._positions_by_run[None]])
                candidates = [self.workloads[position] for position in positions]
            selected = [
                job
                for job in candidates
                if (with_all_cron_jobs and job.cron_schedule) or self._counts_always(job) or _may_be_of_run(job, waiter)
            ]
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
                labels = with_owner(labels, workload.ref.name if workload.ref.kind == "CronJob" else "")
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
        self._shared_waits: dict[tuple[Selection, str, bool], SelectedJobs | None] = {}
        """The Jobs of the single step, by selection, awaited state and `needs_cron_jobs`. None if each needs a step."""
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
        is_for_due_jobs = waiter.awaits_due_jobs(selector)
        selection = matches.for_run_of(waiter, with_all_cron_jobs=is_for_due_jobs).without(waiter)
        needed = selector.value or 1
        if len(selection.workloads) > needed and selector.wanted != FINISHED and not is_for_due_jobs:
            self.uncounted.append((waiter, step.ref, selection))
        self.waits.append(JobWait(waiter, step.ref, selection.jobs, needed))
        # With a count, the Jobs of one CronJob may meet the selector before those of another exist.
        needs_cron_jobs = is_for_due_jobs or len(selection.workloads) == 1
        steps = self._waits_for(selection, waiter, step, replace(selector, value=None), needs_cron_jobs=needs_cron_jobs)

        # A CronJob with dated runs may have many Jobs in one run, which `schedules` counts.
        has_enough = len(selection.workloads) >= needed or selection.has_dated_runs
        if not (selection.cron_jobs if is_for_due_jobs else has_enough):
            count = None if is_for_due_jobs else len(selection.workloads)
            self.gaps[waiter.ref, step.ref] = _gap(waiter, step.ref, matches.workloads, count)
            if not self._may_have_enough(waiter, step.ref, COUNT_MAX if is_for_due_jobs else needed):
                self.unmet.append((waiter, step.ref))
            return [*steps, step]
        if waiter.run:
            self.without_run.append((waiter, [job for job in matches.without_run if job not in selection]))
        if selection.cron_jobs:
            self.cron_jobs[waiter.ref, step.ref] = selection
            return [*steps, step]
        return steps

    def _waits_for(
        self, selection: Selection, waiter: Workload, step: PodStep, condition: JobSelector, *, needs_cron_jobs: bool
    ) -> list[PodStep]:
        """Return one step that waits for all Jobs of a selection, or else a step for each Job.

        With `needs_cron_jobs`, each selected CronJob counts as one more Job.
        """
        jobs = selection.workloads if needs_cron_jobs else selection.jobs
        key = selection, condition.wanted, needs_cron_jobs
        if key not in self._shared_waits:
            refs = tuple(job.ref for job in jobs)
            is_shared = bool(refs) and self._unusual_jobs.isdisjoint(refs)
            self._shared_waits[key] = SelectedJobs(refs, condition) if is_shared else None
        selected = self._shared_waits[key]
        if selected and not self._may_be_warned_of_each_job(waiter, step.ref):
            return [replace(step, condition=condition, selected=selected)]
        return [replace(step, objects={job.ref: 0}, condition=replace(condition, name=job.ref.name)) for job in jobs]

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


def _gap(waiter: Workload, selector: ObjectRef, matched: Sequence[Workload], count: int | None) -> str:
    """Return how many Jobs a selector has, and why one that it matches is not among them.

    `count` is None if the selector waits for due Jobs, and selects no CronJob.
    """
    is_own = any(workload is waiter for workload in matched)
    if selected_owner(selector.name) and (is_own or not matched):
        return "that is its own CronJob" if is_own else "no manifest defines that CronJob"
    if count is None:
        return "a selector without a count waits here for the due Jobs of other CronJobs, and it selects none"
    amount = f"only {counted(count, 'Job')}" if count else "no Job"
    text = (
        f"these manifests have {amount} {'with this owner' if selected_owner(selector.name) else 'with these labels'}"
    )
    if waiter.run:
        text += f" and the run {waiter.run_pattern}"
    for job in matched:
        if not _may_be_of_run(job, waiter):
            run = f"the run {job.run or job.run_pattern}" if job.run_pattern else "no run"
            return f"{text} ({waiter.name_of(job.ref)} has {run})"
    return f"{text} (a selector never selects the pod's own Job)" if is_own else text


def _is_scheduled(workload: Workload) -> bool:
    """Return whether a workload's run depends on the scheduled time."""
    return "$(scheduled" in workload.run_pattern


def _may_be_of_run(workload: Workload, waiter: Workload) -> bool:
    """Return whether a Job may be of the waiter's run. A run with the scheduled time is known only in a cluster."""
    depends_on_time = bool(workload.run) and (_is_scheduled(waiter) or _is_scheduled(workload))
    return is_of_run(workload.run, waiter.run, is_selected=True) or depends_on_time
