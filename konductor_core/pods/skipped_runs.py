"""Finds the runs that a CronJob with `concurrencyPolicy: Forbid` skips while one of its Jobs waits. Does no I/O.

If Monday's `report` waits until Thursday noon, Kubernetes makes no Job in the three nights between. When Monday's Job
has ended, Kubernetes starts only the latest time that it has missed, and only within `startingDeadlineSeconds`. So
Thursday's report starts late, and those of Tuesday and Wednesday never do.

Only a run (`konductor.io/run`) that never recurs counts as lost. For other CronJobs, skipping is what `Forbid` is for.
"""

from datetime import UTC, datetime, timedelta
from typing import TYPE_CHECKING, NamedTuple, Self

from konductor_core.errors import InvalidInput
from konductor_core.pods.annotations import Annotation
from konductor_core.pods.dated_runs import DatedRun
from konductor_core.pods.variables import Variables
from konductor_core.values.cron import Schedule
from konductor_core.values.kube_objects import KubeJob, KubeObject

if TYPE_CHECKING:
    from konductor_core.values.shapes import Json

__all__ = ["SkippedRuns"]


class SkippedRuns(NamedTuple):
    """The runs for which a CronJob has made no Job, because an earlier Job has not ended."""

    cron_job: str
    job: str
    """The Job that has not ended."""
    first: str
    """The run of the first time that Kubernetes will never start."""
    last: str
    """The run of the last such time."""
    late: str
    """The run of the latest time, if Kubernetes would still start its Job. Else empty."""

    @classmethod
    def of(cls, body: Json, now_ms: int) -> Self | None:
        """Return what a CronJob of the API has skipped for good. None if nothing, or if its times are unknown."""
        cron_job = KubeObject(body)
        spec, status = cron_job.spec, cron_job.status
        if spec.get("concurrencyPolicy") != "Forbid" or spec.get("suspend") or not status.get("active"):
            return None
        pod = KubeJob(spec["jobTemplate"]).template
        if DatedRun.of(pod.labels, pod.annotations) is None:
            return None

        def run_at(moment: datetime) -> str:
            return Variables(pod.labels, pod.annotations, moment.astimezone(schedule.zone)).value_of(Annotation.RUN)

        now = datetime.fromtimestamp(now_ms / 1000, UTC)
        deadline_s = spec.get("startingDeadlineSeconds")
        try:
            schedule = Schedule.parse(spec["schedule"].strip(), spec.get("timeZone") or "")
            # A skipped time does not change `lastScheduleTime`.
            first = next(schedule.starts(datetime.fromisoformat(status["lastScheduleTime"]), step=1))
            past_times = schedule.starts(now, step=-1)
            last, late = next(past_times), ""
            if deadline_s is None or now - last < timedelta(seconds=deadline_s):
                last, late = next(past_times), run_at(last)
            if first > last:
                return None
            return cls(cron_job.name, status["active"][0]["name"], run_at(first), run_at(last), late)
        except ValueError, LookupError, OverflowError, OSError, StopIteration, InvalidInput:
            return None
