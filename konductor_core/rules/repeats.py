"""Finds the scheduled Job that a manually created Job of the same CronJob repeats. Does no I/O.

The CronJob `extract` runs at 02:00, its Job fails, and at 09:00 someone runs
`kubectl create job --from=cronjob/extract`. A barrier must count the new Job in place of the failed one, and not as a
further arrival. So the new Job gets the failed Job's *work*, the name that all attempts at one task share.

A *run* is one execution of a pipeline. Pods name theirs in the annotation `konductor.io/run`, such as tonight's date.
"""

from contextlib import suppress
from datetime import UTC, datetime
from typing import TYPE_CHECKING

from konductor_core.errors import InvalidInput
from konductor_core.pods.variables import Variables
from konductor_core.rules.schedules import (
    SCHEDULED,
    cron_job_of,
    first_created,
    in_zone,
    is_by_hand,
    scheduled_time,
    work_of,
)
from konductor_core.values.cron import Schedule, job_name
from konductor_core.values.shapes import mapping

if TYPE_CHECKING:
    from collections.abc import Iterable

    from konductor_core.values.shapes import Json

__all__ = ["repeated_work", "time_and_work"]


def time_and_work(job: Json, pod: Json, cron_job: Json | None, jobs: Iterable[Json]) -> tuple[datetime | str, str]:
    """Return the scheduled time of a Job, or a text on why it has none, and the name of its work.

    `job`, `pod` and `jobs` are the `metadata` of the Job, of one of its pods, and of the namespace's Jobs. `jobs`
    matter only if the Job lacks the annotation `SCHEDULED`.
    """
    zone_source = cron_job if is_by_hand(job) else None  # a scheduled Job keeps the zone of its creation
    scheduled = scheduled_time(job, zone_source)
    if cron_job is None or isinstance(scheduled, str):  # without a CronJob or a time, no schedule can be consulted
        return scheduled, work_of(job, zone_source)
    if SCHEDULED in mapping(job, "annotations"):
        return scheduled, scheduled_work(cron_job, scheduled)
    return scheduled, repeated_work(pod, scheduled, cron_job, jobs)


def repeated_work(pod: Json, created: datetime, cron_job: Json, jobs: Iterable[Json]) -> str:
    """Return the work of a Job that was created manually from a CronJob, at the time `created`.

    That is the work of the CronJob's latest Job in the same run. If the run has no such Job, it is the work of the
    schedule's last or next time in that run. `pod` and `jobs` are the `metadata` of one of the Job's pods, and of the
    namespace's Jobs.
    """
    cron_job_name = cron_job["metadata"]["name"]

    # The times of the Jobs that the CronJob had scheduled by then, as far as those Jobs still exist.
    earlier_times = []
    for job in jobs:
        is_scheduled = cron_job_of(job) == cron_job_name and SCHEDULED in mapping(job, "annotations")
        if is_scheduled and (first_created(job) or created) <= created:
            earlier_times.append(scheduled_time(job, cron_job))

    # The CronJob's status also knows the time of its last Job if that Job was deleted.
    due_before = _adjacent_time(cron_job, created, step=-1)
    due_after = _adjacent_time(cron_job, created, step=1)
    last_schedule_time = mapping(cron_job, "status").get("lastScheduleTime")
    if last_schedule_time:
        last_scheduled = datetime.fromisoformat(last_schedule_time)
        if last_scheduled <= created:
            earlier_times.append(in_zone(last_scheduled, cron_job))
        else:  # the CronJob has scheduled more since, so only its schedule has the time before
            earlier_times += due_before

    # Two times are of one run if the pod's annotations, such as `run: $(scheduled:%Y-%m-%d)`, are equal for both.
    newest_first = sorted((time for time in earlier_times if isinstance(time, datetime)), reverse=True)
    own_annotations = _annotations_at(pod, created)
    for candidate in (*newest_first, *due_before, *due_after):
        if _annotations_at(pod, candidate) == own_annotations:
            return scheduled_work(cron_job, candidate)
    return f"{cron_job_name}-by-hand"


def scheduled_work(cron_job: Json, scheduled: datetime) -> str:
    """Return the name of the work that a CronJob schedules for a time.

    When the clocks go back, Kubernetes starts a Job for 02:30 twice. Both Jobs do the same work, unless the schedule
    has every hour.
    """
    local = in_zone(scheduled.astimezone(UTC), cron_job)
    schedule = _schedule(cron_job)
    skips_some_hours = schedule is not None and len(schedule.fields.hours) < 24
    if isinstance(local, datetime) and skips_some_hours:
        scheduled = local.replace(fold=0)  # the first of the two moments with this local time
    return job_name(cron_job["metadata"]["name"], scheduled)


def _schedule(cron_job: Json) -> Schedule | None:
    """Return the schedule of a CronJob; None for one without fixed times, such as `@every 1h`."""
    spec = cron_job["spec"]
    with suppress(ValueError, LookupError, OSError):
        return Schedule.parse(str(spec.get("schedule", "")).strip(), spec.get("timeZone") or "")
    return None


def _adjacent_time(cron_job: Json, moment: datetime, *, step: int) -> list[datetime]:
    """Return the schedule's next time after `moment`, or with a `step` of -1 its last time before.

    The list is empty if the schedule has no such time. The time has the zone of `moment`.
    """
    schedule = _schedule(cron_job)
    start = next(schedule.starts(moment, step=step), None) if schedule else None
    return [start.astimezone(moment.tzinfo)] if start else []


def _annotations_at(pod: Json, scheduled: datetime) -> dict[str, str] | None:
    """Return the annotations that a pod would have for a scheduled time, with values in place of the variables."""
    with suppress(InvalidInput):  # the webhook refuses such a pod when it injects the containers
        return Variables(mapping(pod, "labels"), mapping(pod, "annotations"), scheduled).replaced()
    return None
