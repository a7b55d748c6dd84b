"""Finds the scheduled Job whose work another Job of the same CronJob repeats. Pure."""

from __future__ import annotations

from contextlib import suppress
from datetime import UTC, datetime, timedelta
from typing import TYPE_CHECKING, Final

from cronsim import CronSim, CronSimError

from konductor_core.errors import InvalidInput
from konductor_core.pods.variables import Variables
from konductor_core.values.shapes import mapping
from konductor_core.work.schedules import SCHEDULED, cron_job_of, first_created, in_zone, job_name, scheduled_time

if TYPE_CHECKING:
    from collections.abc import Iterable

    from konductor_core.values.shapes import Json

__all__ = ["repeated_work", "scheduled_work"]

_MACROS: Final = {
    "@yearly": "0 0 1 1 *",
    "@annually": "0 0 1 1 *",
    "@monthly": "0 0 1 * *",
    "@weekly": "0 0 * * 0",
    "@daily": "0 0 * * *",
    "@midnight": "0 0 * * *",
    "@hourly": "0 * * * *",
}


def repeated_work(pod: Json, created: datetime, cron_job: Json, jobs: Iterable[Json]) -> str:
    """Return the name of the CronJob's latest Job in the run of a Job that was `created` by hand.

    `pod` is the metadata of one of its pods, `jobs` that of the namespace's Jobs. Without an earlier Job in the run,
    it does the work that the schedule has last or next in that run.
    """
    name = cron_job["metadata"]["name"]
    known = [
        scheduled_time(each, cron_job)
        for each in jobs
        if cron_job_of(each) == name
        and SCHEDULED in mapping(each, "annotations")
        and (first_created(each) or created) <= created
    ]
    before, after = _due(cron_job, created, reverse=True), _due(cron_job, created, reverse=False)
    if last := mapping(cron_job, "status").get("lastScheduleTime"):
        moment = datetime.fromisoformat(last)
        known += [in_zone(moment, cron_job)] if moment <= created else before  # it has scheduled more since
    latest = sorted((each for each in known if isinstance(each, datetime)), reverse=True)
    run = _annotations_at(pod, created)
    found = (scheduled_work(cron_job, at) for at in (*latest, *before, *after) if _annotations_at(pod, at) == run)
    return next(found, f"{name}-by-hand")


def scheduled_work(cron_job: Json, scheduled: datetime) -> str:
    """Return the name of the work that a CronJob has at a time.

    When the clocks go back, Kubernetes starts a Job for 02:30 twice. Both do the same work, unless the schedule has
    every hour.
    """
    local = in_zone(scheduled.astimezone(UTC), cron_job)
    hours = "".join(_schedule(cron_job).split()[1:2])
    if isinstance(local, datetime) and hours not in {"*", "*/1", "0-23"} and not _schedule(cron_job).startswith("@"):
        scheduled = local.replace(fold=0)
    return job_name(cron_job["metadata"]["name"], scheduled)


def _schedule(cron_job: Json) -> str:
    schedule = str(cron_job["spec"].get("schedule", "")).strip().replace("?", "*")
    return _MACROS.get(schedule, schedule)


def _due(cron_job: Json, moment: datetime, *, reverse: bool) -> list[datetime]:
    """Return the next time of the schedule, or the last one; none for a schedule such as `@every 1h`."""
    with suppress(CronSimError, StopIteration):
        start = moment + timedelta(seconds=int(reverse))
        return [next(CronSim(_schedule(cron_job), start, reverse=reverse))]
    return []


def _annotations_at(pod: Json, scheduled: datetime) -> dict[str, str] | None:
    with suppress(InvalidInput):  # the injection refuses the pod
        return Variables(mapping(pod, "labels"), mapping(pod, "annotations"), scheduled).replaced()
    return None
