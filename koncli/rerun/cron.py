"""Answers whether a time is one at which Kubernetes was to start a Job of a CronJob. Does no I/O.

The method computes the schedule's nearest times before and after it. For the schedule `0 2 * * *`, a rerun for 02:30 is
refused, and the error suggests 02:00.
"""

import re
from datetime import UTC, datetime, timedelta
from typing import TYPE_CHECKING, Final

from koncli.rerun.jobs import local_time
from konductor_core.errors import InvalidInput, quoted
from konductor_core.values.cron import Schedule

if TYPE_CHECKING:
    from koncli.rerun.jobs import Json

_SECONDS_PER_UNIT: Final = {"h": 3600, "m": 60, "s": 1}


def check_scheduled(cron_job: Json, moment: datetime, now: datetime) -> None:
    """Raise `InvalidInput` unless the CronJob was to start a Job at this time, and the time has passed.

    A Job for a time outside the schedule would count at barriers beside the real Job of its run. A Job for a future
    time would take the real Job's name.
    """
    name, spec = cron_job["metadata"]["name"], cron_job["spec"]
    moment = local_time(moment, cron_job)
    schedule = f"the schedule {quoted(spec['schedule'])} of cronjob/{name}"
    try:
        before, after = nearest_times(cron_job, min(moment, now))
        is_scheduled = before == moment.astimezone(UTC) or _stands_for_skipped_time(cron_job, moment)
    except ValueError, LookupError, OverflowError:
        raise InvalidInput(f"{schedule} cannot be read", hint="check the time yourself, and add --force") from None
    if moment > now:
        problem = "is in the future"
        choices = [before]
    elif not is_scheduled:
        zone = spec.get("timeZone") or "UTC, as it has no timeZone"
        problem = f"is not in {schedule} ({zone})"
        choices = [before, after] if after and after <= now else [before]
    else:
        return
    nearest = " or ".join(local_time(choice, cron_job).isoformat() for choice in choices if choice)
    remedy = f"use the nearest past time of the schedule, {nearest}; or add" if nearest else "add"
    raise InvalidInput(f"{moment.isoformat()} {problem}", hint=f"{remedy} --force to create the Job all the same")


def nearest_times(cron_job: Json, moment: datetime) -> tuple[datetime | None, datetime | None]:
    """Return the CronJob's last time up to `moment`, and its first time after it, in UTC."""
    text = cron_job["spec"]["schedule"].strip()
    if every := re.search(r"@every .*", text):
        return _nearest_multiples(cron_job, every[0], moment)
    schedule = Schedule.parse(text, str(local_time(moment, cron_job).tzinfo))
    return next(schedule.starts(moment, step=-1), None), next(schedule.starts(moment, step=1), None)


def _stands_for_skipped_time(cron_job: Json, moment: datetime) -> bool:
    """Return whether a Job is due at this local time because the clocks have left out a time of the schedule."""
    text = cron_job["spec"]["schedule"].strip()
    if "@every" in text:
        return False
    return (moment.astimezone(UTC), True) in Schedule.parse(text, str(moment.tzinfo)).due_times(moment, moment)


def _nearest_multiples(cron_job: Json, schedule: str, moment: datetime) -> tuple[datetime, datetime]:
    """Return the nearest times of `@every 1h30m`, which counts from the CronJob's last Job or from its creation."""
    if not re.fullmatch(r"@every ([\d.]+[hms])+", schedule):
        raise ValueError(schedule)
    seconds = sum(float(number) * _SECONDS_PER_UNIT[unit] for number, unit in re.findall(r"([\d.]+)([hms])", schedule))
    interval = timedelta(seconds=max(1, int(seconds)))
    last = (cron_job.get("status") or {}).get("lastScheduleTime")
    origin = datetime.fromisoformat(last or cron_job["metadata"]["creationTimestamp"])
    before = origin + (moment - origin) // interval * interval
    return before, before + interval
