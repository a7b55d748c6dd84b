"""The times at which Kubernetes starts the Jobs of a CronJob, as its library robfig/cron v3 computes them.

Kubernetes differs from Debian's cron, which libraries such as cronsim follow. It skips a time that the clocks leave
out, and starts twice at one that they repeat. A day field with a step, such as `*/2`, counts as restricted.
"""

import re
from datetime import UTC, datetime, time, timedelta
from itertools import product
from typing import TYPE_CHECKING, Final, NamedTuple
from zoneinfo import ZoneInfo

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence
    from datetime import date, tzinfo

__all__ = ["DueJob", "Schedule", "job_name"]

_MACROS: Final = {
    "@yearly": "0 0 1 1 *",
    "@annually": "0 0 1 1 *",
    "@monthly": "0 0 1 * *",
    "@weekly": "0 0 * * 0",
    "@daily": "0 0 * * *",
    "@midnight": "0 0 * * *",
    "@hourly": "0 * * * *",
}
_MONTHS: Final = ("jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec")
_WEEKDAYS: Final = ("sun", "mon", "tue", "wed", "thu", "fri", "sat")
_UNRESTRICTED: Final = re.compile(r"\*(/\+?0*1)?")
"""Matches `*` and `*/1`."""
_SEARCHED_DAYS: Final = 5 * 366
"""How far Kubernetes looks for the next time."""
_CLOCK_CHANGE: Final = timedelta(hours=2)
"""The most by which the clocks of any zone go forward or back."""


def job_name(cron_job: str, scheduled: datetime) -> str:
    """Return the name that a CronJob gives to its Job of this time."""
    return f"{cron_job}-{int(scheduled.timestamp()) // 60}"


class DueJob(NamedTuple):
    """A Job that a CronJob's schedule asks for, whether or not the Job exists."""

    name: str
    cron_job: str
    time: datetime
    """In the CronJob's zone."""
    is_skipped: bool = False
    """True if the clocks leave out the schedule's time, so that Kubernetes makes no Job. `time` is then later."""
    is_suspended: bool = False
    """True if the CronJob is suspended now."""


class Schedule(NamedTuple):
    """A schedule of five fields, or a macro such as `@daily`, in a time zone."""

    fields: _Fields
    zone: tzinfo

    @classmethod
    def parse(cls, text: str, zone: str) -> Schedule:
        """Return the schedule; without a zone it is in UTC. Raises `ValueError` or `LookupError`."""
        if prefixed := re.fullmatch(r"(?:CRON_)?TZ=(\S+) +(.+)", text):  # older versions of Kubernetes accepted it
            zone, text = prefixed[1], prefixed[2]
        return cls(_Fields.parse(_MACROS.get(text, text)), UTC if zone in {"", "UTC"} else ZoneInfo(zone))

    def starts(self, moment: datetime, *, step: int) -> Iterator[datetime]:
        """Yield the schedule's times in UTC, the nearest first.

        With a `step` of 1 those are the times after `moment`, and with -1 the times up to `moment`.
        """
        times = self.fields.times(moment.astimezone(self.zone).date(), self.zone, step=step)
        return (start for start in times if (start > moment) == (step > 0))

    def due_times(self, first: datetime, last: datetime) -> Iterator[tuple[datetime, bool]]:
        """Yield each time at which work is due, in UTC, and whether Kubernetes skips it. The order is not exact.

        The result has all times from `first` to `last`, and perhaps some around them. Unless the schedule has every
        hour, its work is due once whatever the clocks do: at the first of two equal local times, and for a time that
        the clocks leave out, as much later as they have jumped.
        """
        has_every_hour = len(self.fields.hours) == 24
        # Local times without a zone, so that those which do not exist can be compared too.
        earliest = first.astimezone(self.zone).replace(tzinfo=None) - _CLOCK_CHANGE
        latest = last.astimezone(self.zone).replace(tzinfo=None) + _CLOCK_CHANGE
        for local in self.fields.local_times(earliest, latest):
            moment = local.replace(tzinfo=self.zone).astimezone(UTC)
            other_moment = local.replace(tzinfo=self.zone, fold=1).astimezone(UTC)
            is_skipped = other_moment < moment
            if not has_every_hour:
                yield moment, is_skipped
            elif not is_skipped:
                yield from ((start, False) for start in sorted({moment, other_moment}))


class _Fields(NamedTuple):
    """The values that the five fields of a schedule allow."""

    minutes: set[int]
    hours: set[int]
    days: set[int]
    months: set[int]
    weekdays: set[int]
    """Sunday is 0."""
    either_day: bool
    """True if both `days` and `weekdays` are restricted. A day then has to match only one of them."""

    @classmethod
    def parse(cls, schedule: str) -> _Fields:
        minutes, hours, days, months, weekdays = schedule.lower().replace("?", "*").split()
        return cls(
            _values(minutes, 0, 59),
            _values(hours, 0, 23),
            _values(days, 1, 31),
            _values(months, 1, 12, _MONTHS),
            _values(weekdays, 0, 6, _WEEKDAYS),
            either_day=not any(_UNRESTRICTED.fullmatch(part) for part in f"{days},{weekdays}".split(",")),
        )

    def times(self, first: date, zone: tzinfo | None, *, step: int) -> Iterator[datetime]:
        """Yield the times in UTC from one day on: forwards with a `step` of 1, backwards with -1."""
        for distance in range(_SEARCHED_DAYS):
            day = first + timedelta(days=step * distance)
            if self._allows(day):
                yield from sorted(set(self._times_of(day, zone)))[::step]

    def local_times(self, first: datetime, last: datetime) -> Iterator[datetime]:
        """Yield the times of the whole hours from `first` to `last`, in order. No time has a zone."""
        first_hour = first.replace(minute=0, second=0, microsecond=0)
        for distance in range((last.date() - first.date()).days + 1):
            day = first.date() + timedelta(days=distance)
            for hour in sorted(self.hours) if self._allows(day) else ():
                if first_hour <= datetime.combine(day, time(hour)) <= last:
                    yield from (datetime.combine(day, time(hour, minute)) for minute in sorted(self.minutes))

    def _allows(self, day: date) -> bool:
        day_fields_match = (day.day in self.days, day.isoweekday() % 7 in self.weekdays)
        return day.month in self.months and (any(day_fields_match) if self.either_day else all(day_fields_match))

    def _times_of(self, day: date, zone: tzinfo | None) -> Iterator[datetime]:
        """Yield the times of one day in UTC, in no order. A local time that occurs only once is yielded twice."""
        for hour, minute, fold in product(self.hours, self.minutes, (0, 1)):
            start = datetime.combine(day, time(hour, minute, fold=fold), zone).astimezone(UTC)
            if start.astimezone(zone).time() == time(hour, minute):  # else the clocks leave it out
                yield start


def _values(field: str, lowest: int, highest: int, names: Sequence[str] = ()) -> set[int]:
    """Return the values of a field such as `1-5,*/15,mon`. `5/15` means every 15 from 5 on.

    `names` stand for the values from `lowest` on. Raises `ValueError`.
    """
    values: set[int] = set()
    for part in filter(None, field.split(",")):
        span, _, step = part.partition("/")
        words = span.split("-")
        if words[0] == "*":  # Kubernetes ignores the end of `*-5`
            words = [str(lowest), str(highest)]
        bounds = [lowest + names.index(word) if word in names else int(word) for word in words]
        last = highest if step and len(bounds) == 1 else bounds[-1]
        if len(bounds) > 2 or not lowest <= bounds[0] <= last <= highest or int(step or 1) < 1:
            raise ValueError(part)
        values.update(range(bounds[0], last + 1, int(step or 1)))
    return values
