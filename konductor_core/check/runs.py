"""Answers whether a pipeline that finishes also keeps its order, in each of its runs.

A *run* is one execution of a pipeline, such as tonight's. Its name is the default *key* of a keyed barrier, so that
each run has a barrier of its own. The searches compare each object's spec with the workloads that wait and arrive
there. They warn of objects that open too early, or that runs do not share as meant.

For CronJobs, they also compute the runs of some scheduled times. For example, `extract` starts at 23:00 and `load` at
01:00, and both have the date as their run. Tuesday's `load` then waits in Tuesday's run, but the `extract` before it
has arrived in Monday's.
"""

from contextlib import suppress
from datetime import UTC
from itertools import islice
from typing import TYPE_CHECKING, Final

from konductor_core.check.run_times import FIRST_DAY, RunSchedule
from konductor_core.errors import InvalidInput
from konductor_core.explain.live.sentences import counted, named
from konductor_core.models import BarrierSpec, WaitGroupSpec
from konductor_core.pods.annotations import Annotation
from konductor_core.values.identity import Kind
from konductor_core.values.names import COUNT_MAX

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence
    from datetime import datetime

    from konductor_core.check.findings import Search
    from konductor_core.check.selectors import Selection
    from konductor_core.check.workloads import Workload
    from konductor_core.values.identity import ObjectRef

__all__ = ["different_runs", "opens_early", "unkeyed", "without_key"]

_COMPARED_STARTS: Final = 14
"""How many starts of the waiting CronJob are compared with those of the arriving one."""
_MAX_EARLIER_STARTS: Final = 100
"""How many earlier starts of the arriving CronJob are searched for the same run."""
_INVALID_SCHEDULE: Final = (InvalidInput, ValueError, LookupError, OverflowError)
"""What a schedule raises that a cluster refuses."""


def _waiters_by_object(search: Search) -> dict[ObjectRef, list[Workload]]:
    waiters: dict[ObjectRef, list[Workload]] = {}
    for workload in search.pipeline.workloads:
        for ref in {step.ref for step in workload.steps if step.verb == "wait"}:
            waiters.setdefault(ref, []).append(workload)
    return waiters


def _arriving(search: Search, ref: ObjectRef) -> list[Workload]:
    """Return the workloads that arrive at an object or open it, each once."""
    indexes = dict.fromkeys(index for index, _ in search.pipeline.sources.get(ref, ()))
    return [search.pipeline.workloads[index] for index in indexes]


def unkeyed(search: Search) -> None:
    """Warn of a barrier without keys that several runs use: it stays open after the first."""
    pipeline = search.pipeline
    for ref, waiters in _waiters_by_object(search).items():
        spec = pipeline.objects.get(ref)
        if not isinstance(spec, BarrierSpec | WaitGroupSpec) or spec.keyed or getattr(spec, "cyclic", False):
            continue
        if ref in search.explained:  # as between two CronJobs, where it is a finding
            continue
        repeated = [workload for workload in _arriving(search, ref) if workload.ref.kind == "CronJob" or workload.run]
        if repeated and (isinstance(spec, BarrierSpec) or repeated[0].run):
            remedy = "set keyed: true" + ("" if repeated[0].run else f", and give the pods a {Annotation.RUN}")
            text = (
                f"{ref.id} is not keyed, so all runs share it, and {waiters[0].ref.id} may start before "
                f"{repeated[0].ref.id} of its run has finished: {remedy}"
            )
            pipeline.warn(pipeline.documents[ref], "spec", [text])


def without_key(search: Search) -> None:
    """Warn of a keyed object that an annotation or a command names with neither a key nor a run."""
    pipeline = search.pipeline
    for workload in pipeline.workloads:
        steps = (step for step in workload.steps if step.verb not in {"define", "pause", "delay", "resume"})
        anchors = {ref: step.anchor for step in steps for ref in step.objects}
        for ref, anchor in anchors.items():
            spec = pipeline.objects.get(ref)
            if not ref.key and spec and spec.keyed:
                run = f", or give the pods a {Annotation.RUN}" if Kind(ref.kind).opens else ""
                text = (
                    f"{workload.name_of(ref)} is keyed, and {workload.ref.id} names no key: write {ref.name}/KEY{run}"
                )
                pipeline.warn(workload.document, anchor, [text])


def opens_early(search: Search) -> None:
    """Warn of a barrier that expects fewer arrivals than there are: it opens while some are still at work."""
    pipeline, reach = search.pipeline, search.unhindered
    for ref, spec in pipeline.objects.items():
        if not isinstance(spec, BarrierSpec) or spec.cyclic or ref not in pipeline.documents:
            continue
        steps = [pipeline.workloads[index].steps[step_index] for index, step_index in pipeline.sources.get(ref, ())]
        count = reach.arrivals(ref)
        is_count_known = count < COUNT_MAX and all(step.is_unconditional for step in steps)
        if count > spec.expected and is_count_known:
            names = named([workload.ref.id for workload in _arriving(search, ref)])
            text = (
                f"{ref.parent.id} expects {counted(spec.expected, 'arrival')}, and {count} come from {names}, so it "
                f"opens before the last: set expected: {count}, with quorum: {spec.needed} if that is meant"
            )
            pipeline.warn(pipeline.documents[ref], "expected", [text])


def different_runs(search: Search) -> None:
    """Warn of CronJobs whose schedules put the one that waits in another run than the one that arrives."""
    for ref, all_waiters in _waiters_by_object(search).items():
        waiters = _distinct_cron_jobs(all_waiters)
        arriving = _distinct_cron_jobs(_arriving(search, ref)) if ref.key else []
        late_arriving = _perhaps_late([cron_job for cron_job in arriving if cron_job.run == ref.key], waiters)
        late_selected: dict[Selection, list[Workload]] = {}
        for waiter in waiters:
            others = late_arriving if waiter.run == ref.key else []
            if selection := search.pipeline.selections.cron_jobs.get((waiter.ref, ref)):
                if selection not in late_selected:
                    late_selected[selection] = _perhaps_late(_distinct_cron_jobs(selection.cron_jobs), waiters)
                others = [*others, *late_selected[selection]]
            for other in others:
                with suppress(*_INVALID_SCHEDULE):
                    texts = islice(_mismatches(waiter, other, ref.parent), 1)
                    search.pipeline.warn(waiter.document, "schedule", texts)


def _perhaps_late(cron_jobs: list[Workload], waiters: Sequence[Workload]) -> list[Workload]:
    """Return the CronJobs without those that start before all waiters in each run, to save comparing each pair."""
    if len(cron_jobs) < 2 or len(waiters) < 2:
        return cron_jobs
    spans: dict[str, tuple[datetime, datetime]] = {}  # the first and the last start of a waiter in each run
    for waiter in waiters:
        with suppress(*_INVALID_SCHEDULE):
            for local_start, run in islice(_starts_with_runs(waiter, FIRST_DAY, step=1), _COMPARED_STARTS):
                start = local_start.astimezone(UTC)
                first, last = spans.get(run, (start, start))
                spans[run] = min(first, start), max(last, start)
    return [
        cron_job
        for cron_job in cron_jobs
        if not all(_starts_before(cron_job, run, first, last) for run, (first, last) in spans.items())
    ]


def _starts_before(cron_job: Workload, run: str, first: datetime, last: datetime) -> bool:
    """Return whether a CronJob has a start in a run that is in time for all waiters from `first` to `last`."""
    with suppress(*_INVALID_SCHEDULE):
        earlier = islice(_starts_with_runs(cron_job, last, step=-1), _MAX_EARLIER_STARTS)
        return any(start <= first and earlier_run == run for start, earlier_run in earlier)
    return False


def _distinct_cron_jobs(workloads: list[Workload]) -> list[Workload]:
    """Return the CronJobs whose run depends on their scheduled time, only one of those with the same `timing`."""
    scheduled = (
        workload for workload in workloads if workload.ref.kind == "CronJob" and "$(scheduled" in workload.run_pattern
    )
    return [*{workload.timing: workload for workload in scheduled}.values()]


def _starts_with_runs(workload: Workload, moment: datetime, *, step: int) -> Iterator[tuple[datetime, str]]:
    """Yield a CronJob's starts with their runs: those after `moment` if `step` is 1, those up to it if it is -1."""
    return RunSchedule(*workload.timing).starts(moment, step=step)


def _mismatches(waiter: Workload, other: Workload, ref: ObjectRef) -> Iterator[str]:
    """Describe each start of the waiter for whose run the `other` CronJob does not start in time.

    In time is any earlier start, or the next one if that is no further away than the last one.
    """
    if waiter.timing == other.timing:
        return
    for start, run in islice(_starts_with_runs(waiter, FIRST_DAY, step=1), _COMPARED_STARTS):
        earlier = islice(_starts_with_runs(other, start, step=-1), _MAX_EARLIER_STARTS)
        last, last_run = next(earlier, (start, run))
        coming, coming_run = next(_starts_with_runs(other, start, step=1), (start, run))
        is_next = coming_run == run and coming - start <= start - last
        if run != last_run and not is_next and all(run != earlier_run for _, earlier_run in earlier):
            yield (
                f"{waiter.ref.id} of {start:%a %H:%M} waits for {ref.id} in run {run}, but {other.ref.id} of "
                f"{last:%a %H:%M} arrives in run {last_run}: give them the same days, or shift the time in "
                f"{Annotation.RUN}, as in $(scheduled-6h:%Y-%m-%d)"
            )
