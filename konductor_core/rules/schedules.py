"""Finds the scheduled time of a Job, and the name of the work that it does. Does no I/O.

A Job's *work* is the name that all attempts at one task share. For most Jobs that is their own name. A Job that repeats
last night's Job of the CronJob `extract` has another name, but its work is that of the original, such as
`extract-29871240`. A barrier counts each work once.

`metadata` is always the `metadata` of a Job, and `cron_job` a whole CronJob as the API returns it.
"""

from contextlib import suppress
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Any, Final
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

from konductor_core.errors import quoted
from konductor_core.values.cron import job_name

if TYPE_CHECKING:
    from collections.abc import Mapping

__all__ = [
    "BY_HAND",
    "FIRST_CREATED",
    "SCHEDULED",
    "cron_job_of",
    "cron_job_uid_of",
    "first_created",
    "in_zone",
    "is_by_hand",
    "scheduled_time",
    "work_of",
]

SCHEDULED: Final = "batch.kubernetes.io/cronjob-scheduled-timestamp"
"""Annotation of a CronJob's Job: the time for which the Job was scheduled, with the offset of the CronJob's zone."""

BY_HAND: Final = "cronjob.kubernetes.io/instantiate"
"""Annotation of a Job that `kubectl create job --from` has made."""

FIRST_CREATED: Final = "arrival.konductor.io/first-created"
"""Annotation of a Job that `koncli rerun` has made: the `creationTimestamp` of the first attempt."""


def first_created(metadata: Mapping[str, Any]) -> datetime | None:
    """Return when the first attempt of a Job was created, or None if the Job has no creation time yet."""
    annotations = metadata.get("annotations") or {}
    for timestamp in (annotations.get(FIRST_CREATED), metadata.get("creationTimestamp")):
        with suppress(TypeError, ValueError, OverflowError):
            return datetime.fromisoformat(timestamp or "").astimezone(UTC)
    return None


def cron_job_of(metadata: Mapping[str, Any]) -> str:
    """Return the name of the CronJob that owns a Job, or "" if there is none."""
    return str(_cron_job_reference(metadata).get("name", ""))


def cron_job_uid_of(metadata: Mapping[str, Any]) -> str:
    """Return the uid of the CronJob that owns a Job, or "" if there is none."""
    return str(_cron_job_reference(metadata).get("uid", ""))


def _cron_job_reference(metadata: Mapping[str, Any]) -> Mapping[str, Any]:
    owners = metadata.get("ownerReferences") or ()
    return next((owner for owner in owners if owner["kind"] == "CronJob"), {})


def is_by_hand(metadata: Mapping[str, Any]) -> bool:
    """Return whether a Job belongs to a CronJob that did not schedule it.

    The time of such a Job need not have the CronJob's offset, so its time zone must be read from the CronJob.
    """
    annotations = metadata.get("annotations") or {}
    is_scheduled = SCHEDULED in annotations and BY_HAND not in annotations and work_of(metadata) == metadata["name"]
    return bool(cron_job_of(metadata)) and not is_scheduled


def work_of(metadata: Mapping[str, Any], cron_job: Mapping[str, Any] | None = None) -> str:
    """Return the name that all attempts of a Job share: its own, or that of its CronJob's Job of the same time."""
    has_scheduled_time = SCHEDULED in (metadata.get("annotations") or {})
    cron_job_name = cron_job_of(metadata) if has_scheduled_time else ""
    if cron_job_name:
        scheduled = scheduled_time(metadata, cron_job)
        if isinstance(scheduled, datetime):
            return job_name(cron_job_name, scheduled)
    return str(metadata["name"])


def scheduled_time(metadata: Mapping[str, Any], cron_job: Mapping[str, Any] | None) -> datetime | str:
    """Return the time for which a Job was scheduled, in the zone of its CronJob, or a text on why there is none.

    A Job without the annotation `SCHEDULED` counts as scheduled for the creation of its first attempt.
    """
    timestamp = (metadata.get("annotations") or {}).get(SCHEDULED)
    if timestamp:
        try:
            return in_zone(datetime.fromisoformat(timestamp), cron_job)
        except ValueError:
            return f"its Job's annotation {SCHEDULED} {quoted(timestamp)} is no time like 2026-12-17T23:30:00+01:00"
    if any(owner["kind"] == "JobSet" for owner in metadata.get("ownerReferences") or ()):
        return "the Jobs of a JobSet start at different times: use $(label:jobset.sigs.k8s.io/jobset-uid)"
    cron_job_name = cron_job_of(metadata)
    if cron_job is None and cron_job_name:
        return f"CronJob {cron_job_name}, whose time zone counts, does not exist any more"
    created = first_created(metadata)
    return in_zone(created, cron_job) if created else "its Job was not created yet"


def in_zone(moment: datetime, cron_job: Mapping[str, Any] | None) -> datetime | str:
    """Return a time in the zone of a CronJob, or a text on why that fails.

    A time without an offset is taken as a time of that zone. Without a CronJob or a `timeZone`, a time keeps its
    offset, or else is UTC.
    """
    cron_job_name = cron_job["metadata"]["name"] if cron_job else ""
    zone_name = cron_job["spec"].get("timeZone") if cron_job else ""
    try:
        zone = ZoneInfo(zone_name) if zone_name else moment.tzinfo or UTC
        return moment.astimezone(zone) if moment.tzinfo else moment.replace(tzinfo=zone)
    except ValueError, OverflowError, OSError, ZoneInfoNotFoundError:
        return f"the webhook does not know the time zone {quoted(zone_name)} of CronJob {cron_job_name}"
