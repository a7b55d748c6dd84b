"""Backfills a range of runs, as in `koncli rerun cronjob/report --run 2026-12-04..2026-12-07 --from-start`.

A *run* is one execution of a pipeline, such as tonight's. The range has those runs from the first to the last in which
the CronJob's schedule has a time. koncli starts them oldest first, and follows their Jobs, so that only a few runs are
under way at once. Nothing is stored about the range: when koncli stops, it prints the command for the remaining runs.
"""

import time
from typing import TYPE_CHECKING, Final

from koncli.output.formats import message
from koncli.rerun.api import Forbidden
from koncli.rerun.jobs import PipelineJob, local_time
from konductor_core.errors import Failed, InvalidInput, quoted
from konductor_core.pods.due_jobs import CronJobSchedule, UnknownTimes
from konductor_core.values.cron import Schedule
from konductor_core.values.kube_objects import KubeJob

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Sequence
    from datetime import datetime

    from koncli.rerun.api import KubernetesApi
    from koncli.rerun.jobs import Json

MAX_RUNS: Final = 1_000
"""The most runs of one range. More are likely to come from a mistyped year."""
FIRST_PAUSE_SECONDS: Final = 1.0
"""The time until the Jobs are first listed. Each further pause is a tenth longer, so that long runs cost few lists."""
MAX_PAUSE_SECONDS: Final = 30.0


def runs_of_range(cron_job: Json, first: str, last: str, now: datetime) -> list[str]:
    """Return a CronJob's runs from `first` to `last`, oldest first. Raises `InvalidInput`."""
    schedule = CronJobSchedule.of(cron_job)
    hint = "nothing was changed; write the range as FIRST..LAST, with two past runs of that CronJob, the older first"
    try:
        for run in (first, last):
            schedule.due_in(run)
    except UnknownTimes as error:
        raise InvalidInput(error.message, hint=hint) from None

    def period_of(run: str) -> tuple[datetime, datetime]:
        period = schedule.dated_run.period_of(run) if schedule.dated_run else None
        if period is None:  # `%y` gives the same run in each century
            raise InvalidInput(f"the run {quoted(run)} of cronjob/{schedule.name} has no time", hint=hint)
        return period

    subject = f"the range {quoted(f'{first}..{last}')} of cronjob/{schedule.name}"
    zone = local_time(now, cron_job).tzinfo
    (start, _), (_, end) = period_of(first), period_of(last)  # local times without a zone
    times = Schedule.parse(schedule.schedule, schedule.zone)
    runs: list[str] = []
    for moment, _ in times.due_times(start.replace(tzinfo=zone), end.replace(tzinfo=zone)):
        if not start <= moment.astimezone(zone).replace(tzinfo=None) < end:
            continue
        if moment > now or len(runs) == MAX_RUNS:
            problem = "reaches into the future" if moment > now else f"has over {MAX_RUNS:,} runs"
            raise InvalidInput(f"{subject} {problem}", hint=f"nothing was changed; end it at {(runs or [first])[-1]}")
        runs.append(PipelineJob.scheduled(cron_job, moment).run)
        _, start = period_of(runs[-1])
    if not runs:
        raise InvalidInput(f"{subject} has no time of the schedule {quoted(schedule.schedule)}", hint=hint)
    return runs


class RangeBackfill:
    """Starts runs, `parallel` at a time, and waits for their Jobs."""

    def __init__(self, api: KubernetesApi, runs: Sequence[str], parallel: int) -> None:
        self._api = api
        self._runs = runs
        self._parallel = parallel
        self.unfinished = list(runs)
        """The runs that have not succeeded, oldest first."""
        self._open_jobs: dict[str, set[str]] = {}
        """For each run that is under way, the names of the Jobs that have not ended."""
        self._job_counts: dict[str, int] = {}

    def run(self, start_run: Callable[[str], Collection[str]]) -> None:
        """Return when all runs have succeeded. `start_run` returns the names of a run's Jobs. Raises `Failed`."""
        for position, run in enumerate(self._runs, 1):
            self._wait_until_fewer_than(self._parallel)
            message(f"run {run}: starting, {position} of {len(self._runs)}")
            self._open_jobs[run] = set(start_run(run))
            self._job_counts[run] = len(self._open_jobs[run])
        self._wait_until_fewer_than(1)

    def _wait_until_fewer_than(self, run_count: int) -> None:
        pause = FIRST_PAUSE_SECONDS
        while len(self._open_jobs) >= run_count:
            time.sleep(pause)  # noqa: TID251 - the caller need not have the right to watch
            pause = min(1.1 * pause, MAX_PAUSE_SECONDS)
            bodies = self._api.jobs_again()
            for run, names in list(self._open_jobs.items()):
                self._note_ends(run, names, {name: KubeJob(bodies[name]) for name in names if name in bodies})

    def _note_ends(self, run: str, names: set[str], jobs: dict[str, KubeJob]) -> None:
        """Remove from `names` the Jobs of a run that have ended or vanished. Raises `Failed` if one has failed."""
        vanished = names - jobs.keys()
        failed = {name for name, job in jobs.items() if job.outcome == "Failed"}
        if vanished and jobs:  # a history limit may have deleted a failed Job, for which the others would wait for ever
            failed |= self._remembered_failures(vanished)
        if failed:
            raise Failed(f"job/{min(failed)} of run {run} has failed", hint="koncli explain shows the cause")
        ended = vanished | {name for name, job in jobs.items() if job.outcome}
        names -= ended
        if ended:
            total = self._job_counts[run]
            message(f"run {run}: {total - len(names)} of {total} Jobs have ended")
        if not names:
            del self._open_jobs[run]
            self.unfinished.remove(run)

    def _remembered_failures(self, names: Collection[str]) -> set[str]:
        try:
            outcomes = self._api.latest_outcomes().values()
        except Forbidden:
            return set()
        return {job.name for job in outcomes if job.name in names and "Failed" in job.observed_state.states}
