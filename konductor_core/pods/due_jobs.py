"""Finds the Jobs that CronJobs are due to make for a run, for the controller, `koncli rerun` and `koncli check`.

A *run* (`konductor.io/run`) names one execution of a pipeline. The hourly CronJob `extract` has the run
`$(scheduled:%Y-%m-%d)`, so 24 of its Jobs are *due* in the run `2026-12-14`, and 23 on the day on which the clocks go
forward. A pod of that run with `wait-for: cronjob/extract` waits for each of them.

Only the present schedule decides. So a Job is due although its CronJob is suspended, or was created after its time.
Does no I/O.
"""

from dataclasses import dataclass
from datetime import UTC
from typing import TYPE_CHECKING, Final, NamedTuple, Self
from zoneinfo import ZoneInfo

from konductor_core.errors import InvalidInput, quoted
from konductor_core.pods.annotations import Annotation
from konductor_core.pods.dated_runs import DatedRun
from konductor_core.values.cron import DueJob, Schedule, job_name
from konductor_core.values.kube_objects import KubeJob, KubeObject
from konductor_core.values.selectors import selects
from konductor_core.values.shapes import mapping

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping
    from datetime import datetime

    from konductor_core.values.shapes import Json

__all__ = ["MAX_TIMES_PER_RUN", "CronJobSchedule", "DueJobs", "UnknownTimes", "due_jobs"]

MAX_TIMES_PER_RUN: Final = 1_000
"""The most Jobs that one CronJob may be due to make in one run. The controller remembers no more deleted ones."""


class UnknownTimes(InvalidInput):
    """A CronJob does not tell which of its Jobs are due in a run. The message names the CronJob, and the reason."""


@dataclass(frozen=True, slots=True)
class CronJobSchedule:
    """The parts of a CronJob that decide which Jobs it is due to make, and which selectors match those Jobs."""

    name: str
    schedule: str
    zone: str
    """The CronJob's `timeZone`, or "" for UTC."""
    job_labels: Mapping[str, str]
    run_pattern: str
    """The annotation `konductor.io/run` of the pod template, with its variables, or ""."""
    dated_run: DatedRun | None
    """None if the CronJob has no run, or its run recurs."""
    is_suspended: bool = False

    @classmethod
    def of(cls, body: Json) -> Self:
        """Parse a CronJob from the API, or from a manifest."""
        cron_job = KubeObject(body)
        job = KubeJob(mapping(cron_job.spec, "jobTemplate", "spec."))
        pod = job.template
        return cls(
            cron_job.name,
            schedule=str(cron_job.spec.get("schedule") or "").strip(),
            zone=str(cron_job.spec.get("timeZone") or ""),
            job_labels=job.own_labels,
            run_pattern=str(pod.annotations.get(Annotation.RUN) or "").strip(),
            dated_run=DatedRun.of(pod.labels, pod.annotations),
            is_suspended=bool(cron_job.spec.get("suspend")),
        )

    def is_selected_by(self, selector: str) -> bool:
        """Return whether a selector, by labels or by owner, matches the Jobs that the CronJob makes."""
        return selects(selector, self.job_labels, self.name)

    def due_in(self, run: str) -> list[DueJob]:
        """Return the Jobs that are due in a run, in the order of their times. Raises `UnknownTimes`."""
        period = self.dated_run.period_of(run) if self.dated_run else None
        if period is None:
            raise UnknownTimes(f"cronjob/{self.name} {self._why_without_period(run)}")
        try:
            return self._due_between(*period, run)
        except ValueError, LookupError, OverflowError, OSError:
            what = f"the schedule {quoted(self.schedule)}" + (f" in {quoted(self.zone)}" if self.zone else "")
            raise UnknownTimes(f"cronjob/{self.name} has {what}, which gives no fixed times") from None

    def _why_without_period(self, run: str) -> str:
        if not self.run_pattern:
            return f"has no {Annotation.RUN}"
        if self.dated_run is None:
            return f"has the run {quoted(self.run_pattern)}, which lacks the scheduled time from the year down"
        return f"has the run {quoted(self.run_pattern)}, which never gives {quoted(run)}"

    def _due_between(self, start: datetime, end: datetime, run: str) -> list[DueJob]:
        """Return the Jobs from the local time `start` until just before `end`."""
        zone = ZoneInfo(self.zone) if self.zone else UTC
        schedule = Schedule.parse(self.schedule, self.zone)
        jobs: dict[datetime, DueJob] = {}  # by the time in UTC, because two local times of one night may be equal
        for moment, is_skipped in schedule.due_times(start.replace(tzinfo=zone), end.replace(tzinfo=zone)):
            local = moment.astimezone(zone)
            if start <= local.replace(tzinfo=None) < end:
                # With `0 2,3 * * *`, the Job of 03:00 follows the skipped one that is due then too, and replaces it.
                jobs[moment] = DueJob(job_name(self.name, moment), self.name, local, is_skipped, self.is_suspended)
            if len(jobs) > MAX_TIMES_PER_RUN:
                raise UnknownTimes(f"cronjob/{self.name} has over {MAX_TIMES_PER_RUN:,} times in the run {quoted(run)}")
        return [jobs[moment] for moment in sorted(jobs)]


class DueJobs(NamedTuple):
    """What the CronJobs that a selector matches are due to make in one run."""

    jobs: tuple[DueJob, ...]
    """In the order of their times, and then of their names."""
    unknown: tuple[str, ...]
    """A sentence for each of the CronJobs whose times are unknown."""
    cron_jobs: tuple[str, ...]
    """The names of all the CronJobs, also of those that have the run off."""


def due_jobs(selector: str, run: str, cron_jobs: Iterable[CronJobSchedule], *, own_cron_job: str = "") -> DueJobs:
    """Return the Jobs that a selector without a count awaits in a run. The waiter's own CronJob is left out."""
    jobs: list[DueJob] = []
    unknown = []
    names = []
    for cron_job in cron_jobs:
        if cron_job.name != own_cron_job and cron_job.is_selected_by(selector):
            names.append(cron_job.name)
            try:
                jobs += cron_job.due_in(run)
            except UnknownTimes as error:
                unknown.append(error.message)
    jobs.sort(key=lambda job: (job.time.timestamp(), job.name))
    return DueJobs(tuple(jobs), tuple(sorted(unknown)), tuple(sorted(names)))
