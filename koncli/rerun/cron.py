"""The times at which Kubernetes starts the Jobs of a CronJob. Pure.

Kubernetes differs from Debian's cron, which libraries such as cronsim follow. It skips a time that the clocks leave
out, and starts twice at one that they repeat. A day field with a step, such as `*/2`, counts as restricted.
"""

from __future__ import annotations

import re
from datetime import UTC, datetime, time, timedelta
from itertools import product
from typing import TYPE_CHECKING, Final, NamedTuple
from zoneinfo import ZoneInfo

from koncli.rerun.jobs import local_time
from konductor_core.errors import InvalidInput, quoted

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence
    from datetime import date, tzinfo

    from koncli.rerun.jobs import Json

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
_SECONDS: Final = {"h": 3600, "m": 60, "s": 1}
_SEARCHED_DAYS: Final = 5 * 366
"""How far Kubernetes looks for the next time."""


def check_scheduled(cron_job: Json, moment: datetime, now: datetime) -> None:
    """Raise `InvalidInput` unless the CronJob was to start a Job at this time, which has passed.

    A Job for another time is a second participant of its run. One for a future time takes the real Job's name.
    """
    name, spec, moment = cron_job["metadata"]["name"], cron_job["spec"], local_time(moment, cron_job)
    schedule = f"the schedule {quoted(spec['schedule'])} of cronjob/{name}"
    try:
        before, after = nearest_times(cron_job, min(moment, now))
    except (ValueError, LookupError, OverflowError):
        raise InvalidInput(f"{schedule} cannot be read", hint="check the time yourself, and add --force") from None
    if moment > now:
        problem, choices = "is in the future", [before]
    elif before != moment.astimezone(UTC):
        problem, choices = f"is not in {schedule} ({spec.get('timeZone') or 'UTC, as it has no timeZone'})", [before]
        choices += [after] if after and after <= now else []
    else:
        return
    nearest = " or ".join(local_time(choice, cron_job).isoformat() for choice in choices if choice)
    remedy = f"use the nearest past time of the schedule, {nearest}; or add" if nearest else "add"
    raise InvalidInput(f"{moment.isoformat()} {problem}", hint=f"{remedy} --force to create the Job all the same")


def nearest_times(cron_job: Json, moment: datetime) -> tuple[datetime | None, datetime | None]:
    """Return the CronJob's last time up to `moment`, and its first time after it, in UTC."""
    schedule, zone = cron_job["spec"]["schedule"].strip(), local_time(moment, cron_job).tzinfo
    if prefixed := re.fullmatch(r"(?:CRON_)?TZ=(\S+) +(.+)", schedule):  # older versions of Kubernetes accepted it
        zone, schedule = ZoneInfo(prefixed[1]), prefixed[2]
    if schedule.startswith("@every "):
        return _nearest_multiples(cron_job, schedule, moment)
    fields = _Fields.parse(_MACROS.get(schedule, schedule))
    day = moment.astimezone(zone).date()
    earlier = (start for start in fields.times(day, zone, step=-1) if start <= moment)
    later = (start for start in fields.times(day, zone, step=1) if start > moment)
    return next(earlier, None), next(later, None)


def _nearest_multiples(cron_job: Json, schedule: str, moment: datetime) -> tuple[datetime, datetime]:
    """Return the nearest times of `@every 1h30m`, which counts from the CronJob's last Job or from its creation."""
    if not re.fullmatch(r"@every ([\d.]+[hms])+", schedule):
        raise ValueError(schedule)
    seconds = sum(float(number) * _SECONDS[unit] for number, unit in re.findall(r"([\d.]+)([hms])", schedule))
    interval = timedelta(seconds=max(1, int(seconds)))
    last = (cron_job.get("status") or {}).get("lastScheduleTime")
    origin = datetime.fromisoformat(last or cron_job["metadata"]["creationTimestamp"])
    before = origin + (moment - origin) // interval * interval
    return before, before + interval


class _Fields(NamedTuple):
    """The values that the five fields of a schedule allow. With `either_day`, one of the day fields has to match."""

    minutes: set[int]
    hours: set[int]
    days: set[int]
    months: set[int]
    weekdays: set[int]
    either_day: bool

    @classmethod
    def parse(cls, schedule: str) -> _Fields:
        minutes, hours, days, months, weekdays = schedule.lower().replace("?", "*").split()
        return cls(
            _values(minutes, 0, 59),
            _values(hours, 0, 23),
            _values(days, 1, 31),
            _values(months, 1, 12, _MONTHS),
            _values(weekdays, 0, 6, _WEEKDAYS),
            either_day={"*", "*/1"}.isdisjoint([*days.split(","), *weekdays.split(",")]),
        )

    def times(self, first: date, zone: tzinfo | None, *, step: int) -> Iterator[datetime]:
        """Yield the times in UTC from one day on: forwards with a `step` of 1, backwards with -1."""
        for distance in range(_SEARCHED_DAYS):
            day = first + timedelta(days=step * distance)
            matches = (day.day in self.days, day.isoweekday() % 7 in self.weekdays)
            if day.month in self.months and (any(matches) if self.either_day else all(matches)):
                yield from sorted(self._times_of(day, zone))[::step]

    def _times_of(self, day: date, zone: tzinfo | None) -> Iterator[datetime]:
        for hour, minute, fold in product(self.hours, self.minutes, (0, 1)):
            start = datetime.combine(day, time(hour, minute, fold=fold), zone).astimezone(UTC)
            if start.astimezone(zone).time() == time(hour, minute):  # else the clocks leave it out
                yield start


def _values(field: str, lowest: int, highest: int, names: Sequence[str] = ()) -> set[int]:
    """Return the values of a field such as `1-5,*/15,mon`. `5/15` means from 5 on."""
    values: set[int] = set()
    for part in filter(None, field.split(",")):
        span, _, step = part.partition("/")
        words = span.replace("*", f"{lowest}-{highest}").split("-")
        bounds = [lowest + names.index(word) if word in names else int(word) for word in words]
        last = highest if step and len(bounds) == 1 else bounds[-1]
        values.update(range(bounds[0], last + 1, int(step or 1)))
    return values
