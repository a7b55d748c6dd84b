"""Decides which Jobs the runs of a CronJob await, and when a run needs them no longer. Does no I/O.

The CronJob `report` has `wait-for: job[stage=extract]`, and tonight's date as its *run* (`konductor.io/run`). Tonight's
extract may be deleted before the report's Job exists. So each run of `report` is a *dependent*: something for which the
controller stores the last states of the awaited Jobs. The run must be *dated*, so that it never recurs.
"""

from contextlib import suppress
from dataclasses import replace
from datetime import UTC, datetime, tzinfo
from functools import lru_cache
from typing import TYPE_CHECKING, Final, NamedTuple, Self

from konductor_core.errors import InvalidInput
from konductor_core.pods.annotations import Annotation
from konductor_core.pods.dated_runs import DatedRun
from konductor_core.rules.schedules import SCHEDULED, cron_job_of, in_zone, is_by_hand, scheduled_time
from konductor_core.rules.wait_for.dependents import Dependent, Template
from konductor_core.values.cron import Schedule
from konductor_core.values.kube_objects import KubeJob, KubeObject

if TYPE_CHECKING:
    from konductor_core.values.identity import ObjectRef
    from konductor_core.values.shapes import Json

__all__ = ["KEPT_CRON_JOB_RUNS", "JobOrigin", "WaitingCronJob"]

KEPT_CRON_JOB_RUNS: Final = 1_000
"""How many runs of one CronJob are remembered: the latest by scheduled time."""
_MAX_STARTS_PER_RUN: Final = 100
"""For how many scheduled times of one run the variables in `wait-for` are replaced."""


class JobOrigin(NamedTuple):
    """What a waiting pod's own Job says about the pod's selectors by label."""

    cron_job: str
    """The name of the Job's CronJob, or ""."""
    awaits_due_jobs: bool
    """True if a selector without a count also awaits the Jobs that the selected CronJobs schedule for the run."""

    @classmethod
    def of(cls, body: Json | None, uid: str) -> Self:
        """Read the Job with this uid. The pod of a Job that is gone may be a CronJob's, so it awaits the due Jobs."""
        job = KubeJob(body or {})
        if job.uid != uid:
            return cls("", awaits_due_jobs=True)
        cron_job = cron_job_of(job.metadata)
        is_scheduled = bool(cron_job) or SCHEDULED in job.annotations  # a restore may drop the owner reference
        return cls(cron_job, is_scheduled and DatedRun.of(job.template.labels, job.template.annotations) is not None)


class WaitingCronJob(NamedTuple):
    """A CronJob whose pods have `wait-for` and a dated run."""

    template: Template
    dated_run: DatedRun
    timing: Json
    """The CronJob's name, `schedule` and `timeZone`, in the form of the API."""

    @classmethod
    def of(cls, body: Json) -> Self | None:
        """Parse a CronJob from the API. Return None if it lacks `wait-for` or a dated run, or is being deleted."""
        template = Template.of("CronJob", body)
        if template is None:
            return None
        dated_run = DatedRun.of(template.variables.labels, template.variables.annotations)
        if dated_run is None:
            return None
        cron_job = KubeObject(body)
        spec = {name: cron_job.spec.get(name) or "" for name in ("schedule", "timeZone")}
        return cls(template, dated_run, {"metadata": {"name": cron_job.name}, "spec": spec})

    def targets_at(self, scheduled: datetime) -> tuple[ObjectRef, ...]:
        """Return the Jobs and selectors that the Job of a scheduled time awaits."""
        dependent = self._template_at(scheduled).dependent()
        return dependent.targets if dependent else ()

    def run_at(self, moment: datetime) -> str:
        """Return the run of a Job that is scheduled for this moment, or "" if the moment has none."""
        local = in_zone(moment, self.timing)
        with suppress(InvalidInput):
            return self._template_at(local).variables.value_of(Annotation.RUN)
        return ""

    def dependent(self, run: str, start: datetime, since_ms: int) -> Dependent:
        """Return the dependent that stands for the future Jobs of a run.

        `start` is the run's earliest local time. `since_ms` is when the run has last succeeded, or 0.
        """
        times = [start]
        if "$(scheduled" in self.template.variables.annotations[Annotation.WAIT_FOR]:
            times = self._times_of_run(run, start) or times
        targets = tuple(dict.fromkeys(target for time in times for target in self.targets_at(time)))
        owner = self.template.owner
        dependent = Dependent.of(owner, self.template.created_ms, owner, run, ())
        dependent_id = f"{dependent.dependent_id}-{since_ms}"
        return dependent._replace(targets=targets, dependent_id=dependent_id, since_ms=since_ms)

    def is_last_of_run(self, job: Json, run: str) -> bool:
        """Return whether the schedule has no further time in the run of one of the CronJob's Jobs.

        `job` is the Job's `metadata`. An hourly CronJob with the date as its run needs the awaited Jobs all day.
        """
        scheduled = scheduled_time(job, self.timing if is_by_hand(job) else None)
        if isinstance(scheduled, str):
            return True
        following = self._time_after(scheduled.timestamp(), scheduled.tzinfo or UTC)
        return following is None or self.run_at(following) != run

    def _times_of_run(self, run: str, start: datetime) -> list[datetime]:
        """Return the first scheduled times of the run that begins at the local time `start`."""
        moment = in_zone(start, self.timing)
        if isinstance(moment, str):
            return []
        times: list[datetime] = []
        time = self._time_after(moment.timestamp() - 1, UTC)
        while time and self.run_at(time) == run and len(times) < _MAX_STARTS_PER_RUN:
            times.append(time)
            time = self._time_after(time.timestamp(), UTC)
        return times

    def _time_after(self, timestamp: float, default_zone: tzinfo) -> datetime | None:
        spec = self.timing["spec"]
        return _next_time(spec["schedule"], spec["timeZone"], timestamp, default_zone)

    def _template_at(self, scheduled: datetime | str) -> Template:
        return self.template._replace(variables=replace(self.template.variables, scheduled=scheduled))


@lru_cache(maxsize=4 * KEPT_CRON_JOB_RUNS)  # for a schedule of every minute, each search takes milliseconds
def _next_time(schedule_text: str, zone_name: str, timestamp: float, default_zone: tzinfo) -> datetime | None:
    """Return a schedule's first local time after a Unix time. A schedule such as `@every 1h` has none.

    Without a `timeZone`, Kubernetes goes by the zone of its controller manager, which `default_zone` stands for.
    """
    with suppress(ValueError, LookupError, OSError, OverflowError):
        schedule = Schedule.parse(schedule_text.strip(), zone_name)
        if not zone_name and schedule.zone is UTC:
            schedule = schedule._replace(zone=default_zone)
        start = next(schedule.starts(datetime.fromtimestamp(timestamp, UTC), step=1), None)
        return start.astimezone(schedule.zone) if start else None
    return None
