"""Answers whether the schedules of CronJobs give a waiter the Jobs of its run, on each day of a year.

A *run* is one execution of a pipeline, such as tonight's date. A *waiter* is a workload that waits for CronJobs, by a
selector or at a keyed barrier. A Job is *due* in a run if its CronJob's schedule has a time that gives this run.

For example, `extract` starts on weekdays and `report` every day, so Saturday's `report` has no due Job. Or both start
every day, but `extract` at 02:00, which the clocks skip once a year.

The method takes the waiter's first and last run of each day, and lists the due Jobs as the controller does. Of the days
that the schedules cannot tell apart, it examines only the first. Runs that recur, such as `12-14`, are not examined.
"""

from collections import Counter
from datetime import UTC, datetime, timedelta
from functools import cache
from typing import TYPE_CHECKING, Final, NamedTuple

from konductor_core.check.findings import finding
from konductor_core.check.runs import arriving_at
from konductor_core.explain.live.sentences import counted
from konductor_core.pods.annotations import Annotation
from konductor_core.pods.due_jobs import UnknownTimes
from konductor_core.pods.variables import Variables
from konductor_core.values.cron import Schedule

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from konductor_core.check.findings import Finding, Search
    from konductor_core.check.workloads import Workload
    from konductor_core.pods.due_jobs import CronJobSchedule
    from konductor_core.values.cron import DueJob
    from konductor_core.values.identity import ObjectRef

__all__ = ["mismatched_runs", "unknown_times"]

_FIRST_DAY: Final = datetime(2026, 1, 1)  # noqa: DTZ001 - the local midnight of any zone
"""Schedules are examined from a fixed day on, so that the warnings do not depend on the clock."""
_EXAMINED_DAYS: Final = 366
_MAX_SPAN_DAYS: Final = 7
"""If a waiter's Jobs can be this far from its start, as in a weekly run, every day is examined."""
_SHIFT_REMEDY: Final = f"shift the time in {Annotation.RUN}, as in $(scheduled-6h:%Y-%m-%d)"


class _Calendar(NamedTuple):
    """A schedule without its hours and minutes, so that many CronJobs have the same one."""

    schedule: str
    zone: str

    @classmethod
    def of(cls, cron_job: CronJobSchedule) -> _Calendar:
        words = cron_job.schedule.split()
        if len(words) >= 5:  # else it is a macro, such as `@daily`
            words[-5:-3] = "0", "0"
        return cls(" ".join(words), cron_job.zone)


class _RunJobs(NamedTuple):
    """What some CronJobs are due to make in one run."""

    total: int
    idle: list[CronJobSchedule]
    """The CronJobs without a Job."""
    unknown: list[tuple[CronJobSchedule, str]]
    """The CronJobs whose times are unknown, each with a sentence that says why."""
    skipped: list[DueJob]
    """The Jobs whose time the clocks leave out."""
    late: tuple[datetime, DueJob] | None
    """A CronJob's last Job, after the time halfway to it from the CronJob's last Job of the run before. A waiter that
    starts before that time is probably meant for the run before. Of all CronJobs, this has the latest such time."""


class _AwaitedCronJobs:
    """The CronJobs of one selector or barrier. Their Jobs of a run are listed once for all waiters."""

    def __init__(self, workloads: Iterable[Workload]) -> None:
        cron_jobs = [workload.cron_schedule for workload in workloads if workload.cron_schedule]
        timings = [(cron_job.schedule, cron_job.zone, cron_job.dated_run) for cron_job in cron_jobs]
        first_by_timing = dict(zip(reversed(timings), reversed(cron_jobs), strict=True))
        self.distinct = [(first_by_timing[timing], copies) for timing, copies in Counter(timings).items()]
        """One CronJob for each schedule, zone and run, with the number of CronJobs that share them."""
        self.calendars = frozenset(_Calendar.of(cron_job) for cron_job, _ in self.distinct if _parsed(cron_job))
        self.longest_shift = max((_longest_shift(cron_job) for cron_job, _ in self.distinct), default=timedelta())
        self.in_run = cache(self._in_run)

    def _in_run(self, run: str) -> _RunJobs:
        total, idle, unknown, skipped, midpoints = 0, [], [], [], []
        for cron_job, copies in self.distinct:
            try:
                jobs = cron_job.due_in(run)
            except UnknownTimes as error:
                unknown.append((cron_job, error.message))
                continue
            total += len(jobs) * copies
            skipped += [job for job in jobs if job.is_skipped]
            if not jobs:
                idle.append(cron_job)
            elif previous := _start_before(cron_job, jobs[0].time):
                midpoints.append((previous + (jobs[-1].time - previous) / 2, jobs[-1]))
        return _RunJobs(total, idle, unknown, skipped, max(midpoints, default=None))


class _Wait(NamedTuple):
    """A waiter's selector or barrier."""

    waiter: Workload
    ref: ObjectRef
    cron_jobs: _AwaitedCronJobs
    is_for_due_jobs: bool = False
    """True for a selector that has no count, and goes by the schedules instead."""
    needed: int | None = None
    """The count of a selector, less the selected Jobs that no CronJob makes."""


def unknown_times(search: Search) -> Iterator[Finding]:
    """Find waits for the due Jobs of a CronJob that does not tell which those are."""
    for waiter, ref, cron_jobs, is_for_due_jobs, _ in _selector_waits(search):
        unknown = cron_jobs.in_run(waiter.run).unknown if is_for_due_jobs else []
        for _, reason in unknown[:1]:
            search.explained.add(ref)
            text = (
                f"{waiter.ref.id} waits for the due Jobs of {waiter.name_of(ref)}, but {reason}: give that CronJob a "
                f"schedule of fixed times and a {Annotation.RUN} of the same format, or end the condition in a count"
            )
            yield finding(waiter.document, (Annotation.WAIT_FOR,), text)


def mismatched_runs(search: Search) -> None:
    """Warn of the first run in which the schedules do not give a waiter what it waits for."""
    for wait in (*_selector_waits(search), *_barrier_waits(search)):
        if wait.ref in search.explained:
            continue
        for start, run in _starts_with_runs(wait):
            if mismatch := _mismatch(wait, start, run):
                waiter = f"{wait.waiter.ref.id} of {start:%a %H:%M}" if start else wait.waiter.ref.id
                text = f"{waiter} waits for {wait.waiter.name_of(wait.ref.parent)} in run {run}, but {mismatch}"
                search.pipeline.warn(wait.waiter.document, "schedule" if start else Annotation.WAIT_FOR, [text])
                break


def _selector_waits(search: Search) -> Iterator[_Wait]:
    """Yield each selector that selects CronJobs."""
    awaited = cache(lambda selection: _AwaitedCronJobs(selection.cron_jobs))
    for waiter in search.pipeline.workloads:
        for ref, selector in waiter.conditions:
            if selection := search.pipeline.selections.cron_jobs.get((waiter.ref, ref)):
                needed = None if selector.value is None else selector.value - len(selection.jobs)
                yield _Wait(waiter, ref, awaited(selection), waiter.awaits_due_jobs(selector), needed)


def _barrier_waits(search: Search) -> Iterator[_Wait]:
    """Yield each wait of a CronJob for the key of its run, with the CronJobs that arrive at that key."""
    awaited = cache(lambda ref: _AwaitedCronJobs(other for other in arriving_at(search, ref) if other.run == ref.key))
    for waiter in search.pipeline.workloads:
        refs = dict.fromkeys(step.ref for step in waiter.steps if step.verb == "wait") if waiter.has_dated_runs else ()
        yield from (_Wait(waiter, ref, awaited(ref)) for ref in refs if ref.key == waiter.run)


def _mismatch(wait: _Wait, start: datetime | None, run: str) -> str:
    """Return what is wrong with the Jobs of one run, and the remedy. Return "" if nothing is, or that is unknown."""
    jobs = wait.cron_jobs.in_run(run)
    for cron_job, reason in jobs.unknown:
        has_other_format = cron_job.dated_run is not None and cron_job.dated_run.period_of(run) is None
        if wait.is_for_due_jobs or has_other_format:
            return f"{reason}: correct its schedule or its {Annotation.RUN}"
    if jobs.skipped:
        return (
            f"the clocks skip the time of cronjob/{jobs.skipped[0].cron_job} on {jobs.skipped[0].time:%Y-%m-%d}, so "
            "Kubernetes creates no Job: choose another hour, or the timeZone Etc/UTC"
        )
    # A selector lets some of its CronJobs have a day off. A barrier expects each of them.
    is_barrier = bool(wait.ref.key)
    if jobs.idle and (is_barrier or not (jobs.total or jobs.unknown)):
        return f"no Job of cronjob/{jobs.idle[0].name} is due then: give them the same days, or {_SHIFT_REMEDY}"
    if wait.needed is not None and wait.needed != jobs.total and not jobs.unknown:
        effect = "never starts" if wait.needed > jobs.total else "may start early"
        remedy = "leave out the count" if wait.waiter.has_dated_runs else "wait for cronjob/NAME without a count"
        return f"the schedules have {counted(jobs.total, 'Job')} then, not {wait.needed}, so it {effect}: {remedy}"
    if start and jobs.late:
        midpoint, job = jobs.late
        if start < midpoint:
            return f"cronjob/{job.cron_job} has a Job of that run only on {job.time:%a %H:%M}: {_SHIFT_REMEDY}"
    return ""


def _starts_with_runs(wait: _Wait) -> Iterator[tuple[datetime | None, str]]:
    """Yield a CronJob's first and last start of each day with their runs, or a waiter's only run without a start."""
    waiter, awaited = wait.waiter, wait.cron_jobs
    if waiter.run and "$(scheduled" not in waiter.run_pattern:
        yield None, waiter.run
    own = waiter.cron_schedule
    schedule = _parsed(own) if own else None
    period = own.dated_run.period_of(waiter.run) if own and own.dated_run else None
    if own is None or schedule is None or period is None:
        return

    period_start, period_end = period
    span = period_end - period_start + _longest_shift(own) + awaited.longest_shift
    days: Iterable[int] = range(_EXAMINED_DAYS)
    if span.days < _MAX_SPAN_DAYS:
        days = _distinct_days(awaited.calendars | {_Calendar.of(own)}, span.days + 1)
    for day in days:
        midnight = _FIRST_DAY + timedelta(days=day)
        first = next(schedule.fields.local_times(midnight, midnight.replace(hour=23)), None)
        if first is None:
            continue
        last = first.replace(hour=max(schedule.fields.hours), minute=max(schedule.fields.minutes))
        for local in sorted({first, last}):
            start = local.replace(tzinfo=schedule.zone)
            yield start, Variables(waiter.labels, waiter.annotations, start).value_of(Annotation.RUN)


@cache
def _distinct_days(calendars: frozenset[_Calendar], span_days: int) -> list[int]:
    """Return the days, counted from the first, that differ from all earlier ones within `span_days` around them."""
    dates = range(-span_days, _EXAMINED_DAYS + span_days + 1)
    schedules = [Schedule.parse(*calendar) for calendar in calendars]
    traits = []  # for each date and schedule: whether it starts Jobs, and the zone's offset at midnight
    for midnight in (_FIRST_DAY + timedelta(days=day) for day in dates):
        starts = [any(schedule.fields.local_times(midnight, midnight.replace(hour=23))) for schedule in schedules]
        traits.append((*starts, *(schedule.zone.utcoffset(midnight) for schedule in schedules)))
    first_days: dict[object, int] = {}
    for day in range(_EXAMINED_DAYS):
        first_days.setdefault(tuple(traits[day : day + 2 * span_days + 2]), day)
    return list(first_days.values())


def _parsed(cron_job: CronJobSchedule) -> Schedule | None:
    """Return a CronJob's schedule. None if it is invalid, or has no fixed times, as `@every 90m`."""
    try:
        return Schedule.parse(cron_job.schedule, cron_job.zone)
    except ValueError, LookupError, OSError:
        return None


def _longest_shift(cron_job: CronJobSchedule) -> timedelta:
    """Return how far a CronJob's run moves the scheduled time, as by six hours in `$(scheduled-6h:%Y-%m-%d)`."""
    return max(abs(shift) for shift, _ in cron_job.dated_run.directives) if cron_job.dated_run else timedelta()


def _start_before(cron_job: CronJobSchedule, moment: datetime) -> datetime | None:
    """Return a CronJob's last time before `moment`, in UTC."""
    schedule = Schedule.parse(cron_job.schedule, cron_job.zone)
    try:
        return next(schedule.starts(moment.astimezone(UTC) - timedelta(seconds=1), step=-1), None)
    except OverflowError:  # a run of the year 1
        return None
