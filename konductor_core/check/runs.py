"""Pipelines that finish, but not as they should: objects that open too early, or that runs do not share as meant."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from datetime import UTC, datetime
from itertools import islice
from typing import TYPE_CHECKING, Final

from konductor_core.errors import InvalidInput
from konductor_core.explain.live.sentences import counted, named
from konductor_core.models import BarrierSpec, WaitGroupSpec
from konductor_core.pods.annotations import Annotation
from konductor_core.pods.variables import Variables
from konductor_core.values.cron import Schedule
from konductor_core.values.identity import Kind
from konductor_core.values.names import COUNT_MAX

if TYPE_CHECKING:
    from collections.abc import Iterator

    from konductor_core.check.findings import Search
    from konductor_core.check.workloads import Workload
    from konductor_core.values.identity import ObjectRef

__all__ = ["different_runs", "opens_early", "unkeyed", "without_key"]

_FIRST_DAY: Final = datetime(2026, 1, 1, tzinfo=UTC)
_STARTS: Final = 14
"""Starts of a CronJob that are compared with those of another."""
_LOOK_BACK: Final = 100
"""Earlier starts of the other one among which the same run is looked for."""


def _awaited(search: Search) -> dict[ObjectRef, list[Workload]]:
    found: dict[ObjectRef, list[Workload]] = {}
    for workload in search.pipeline.workloads:
        for ref in {step.ref for step in workload.steps if step.verb == "wait"}:
            found.setdefault(ref, []).append(workload)
    return found


def _arriving(search: Search, ref: ObjectRef) -> list[Workload]:
    return [search.pipeline.workloads[at] for at in dict.fromkeys(at for at, _ in search.pipeline.sources.get(ref, ()))]


def unkeyed(search: Search) -> None:
    """Warn of a barrier without keys that several runs use: it stays open after the first."""
    pipeline = search.pipeline
    for ref, waiters in _awaited(search).items():
        spec = pipeline.objects.get(ref)
        if not isinstance(spec, BarrierSpec | WaitGroupSpec) or spec.keyed or getattr(spec, "cyclic", False):
            continue
        repeated = [each for each in _arriving(search, ref) if each.ref.kind == "CronJob" or each.run]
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
            if not ref.key and (spec := pipeline.objects.get(ref)) and spec.keyed:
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
        steps = [pipeline.workloads[at].steps[number] for at, number in pipeline.sources.get(ref, ())]
        if spec.expected < (count := reach.arrivals(ref)) < COUNT_MAX and all(step.is_unconditional for step in steps):
            names = named([each.ref.id for each in _arriving(search, ref)])
            text = (
                f"{ref.parent.id} expects {counted(spec.expected, 'arrival')}, and {count} come from {names}, so it "
                f"opens before the last: set expected: {count}, with quorum: {spec.needed} if that is meant"
            )
            pipeline.warn(pipeline.documents[ref], "expected", [text])


def different_runs(search: Search) -> None:
    """Warn of CronJobs whose schedules put the one that waits in another run than the one that arrives."""
    for ref, waiters in _awaited(search).items():
        arriving = _distinct(_arriving(search, ref)) if ref.key else []
        for waiter in _distinct(waiters):
            others = [each for each in arriving if each.run == waiter.run == ref.key]
            for other in (*others, *_distinct(search.pipeline.selections.cron_jobs.get((waiter.ref, ref), []))):
                with suppress(InvalidInput, ValueError, LookupError, OverflowError):  # a cluster refuses the schedule
                    texts = islice(_mismatches(waiter, other, ref.parent), 1)
                    search.pipeline.warn(waiter.document, "schedule", texts)


def _terms(workload: Workload) -> tuple[str, str, str]:
    """Return the schedule, its time zone and the annotation of the run."""
    spec = workload.document.body.get("spec")
    spec = spec if isinstance(spec, Mapping) else {}
    return str(spec.get("schedule", "")), str(spec.get("timeZone") or ""), workload.run_pattern


def _distinct(workloads: list[Workload]) -> list[Workload]:
    """Return one CronJob of each kind of schedule and run."""
    scheduled = (each for each in workloads if each.ref.kind == "CronJob" and "$(scheduled" in each.run_pattern)
    return [*{_terms(each): each for each in scheduled}.values()]


def _runs(workload: Workload, moment: datetime, *, step: int) -> Iterator[tuple[datetime, str]]:
    """Yield the starts up to a moment, or after it, with their runs."""
    text, zone, pattern = _terms(workload)
    schedule = Schedule.parse(text, zone)
    for start in schedule.starts(moment, step=step):
        local = start.astimezone(schedule.zone)
        yield local, Variables({}, {Annotation.RUN: pattern}, local).replaced()[Annotation.RUN]


def _mismatches(waiter: Workload, other: Workload, ref: ObjectRef) -> Iterator[str]:
    """Describe each start of the waiter whose run is neither an earlier one of the other, nor a near later one."""
    if _terms(waiter) == _terms(other):
        return
    for start, run in islice(_runs(waiter, _FIRST_DAY, step=1), _STARTS):
        earlier = islice(_runs(other, start, step=-1), _LOOK_BACK)
        last, last_run = next(earlier, (start, run))
        coming, coming_run = next(_runs(other, start, step=1), (start, run))
        is_next = coming_run == run and coming - start <= start - last
        if run != last_run and not is_next and all(run != each for _, each in earlier):
            yield (
                f"{waiter.ref.id} of {start:%a %H:%M} waits for {ref.id} in run {run}, but {other.ref.id} of "
                f"{last:%a %H:%M} arrives in run {last_run}: give them the same days, or shift the time in "
                f"{Annotation.RUN}, as in $(scheduled-6h:%Y-%m-%d)"
            )
