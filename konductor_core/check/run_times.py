"""Converts between the scheduled times of a CronJob and its runs, for `koncli check` and `koncli rerun`. Does no I/O.

A *run* is one execution of a pipeline. A CronJob derives it from the scheduled time with a *pattern*, such as
`$(scheduled-6h:%Y-%m-%d)`. With the schedule `30 0 * * *`, the run `2026-12-14` then has one time: December 15, 00:30.

To find that time, the method reads the date from the run's name, lists the schedule's times around that date, and keeps
those for which the pattern gives the run. So the result cannot differ from what the webhook computes.
"""

from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from typing import TYPE_CHECKING, Final
from zoneinfo import ZoneInfo

from konductor_core.errors import InvalidInput, quoted
from konductor_core.pods.annotations import Annotation
from konductor_core.pods.dated_runs import DatedRun, run_expression
from konductor_core.pods.variables import Variables
from konductor_core.values.cron import Schedule

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

__all__ = ["FIRST_DAY", "AmbiguousRun", "RunSchedule"]

FIRST_DAY: Final = datetime(2026, 1, 1, tzinfo=UTC)
"""`koncli check` examines schedules from a fixed day on, so that its warnings do not depend on the clock."""
_YEARS: Final = range(1990, 9998)
"""The years that are searched. Before them, the minutes since 1970 in a Job's name have fewer than eight digits."""
_MARGIN: Final = timedelta(days=1)
"""More than any time zone differs from UTC."""


class AmbiguousRun(InvalidInput):
    """A run does not tell for which times a CronJob was scheduled."""


@dataclass(frozen=True, slots=True)
class RunSchedule:
    """A CronJob's schedule, with the pattern of its runs.

    Methods raise `ValueError` or `LookupError` if the schedule or its zone cannot be read.
    """

    schedule: str
    zone: str
    """The CronJob's `timeZone`, or "" for UTC."""
    pattern: str
    labels: Mapping[str, str] = field(default_factory=dict)
    """The labels of the pod template, which the pattern may use too."""
    annotations: Mapping[str, str] = field(default_factory=dict)
    """The annotations of the pod template, which the pattern may use too."""

    def starts(self, moment: datetime, *, step: int) -> Iterator[tuple[datetime, str]]:
        """Yield the local times with their runs: those after `moment` if `step` is 1, those up to it if it is -1."""
        zone = ZoneInfo(self.zone) if self.zone else UTC
        for start in Schedule.parse(self.schedule, self.zone).starts(moment, step=step):
            local = start.astimezone(zone)
            yield local, Variables(self.labels, self._annotations(), local).value_of(Annotation.RUN)

    def times_of(self, run: str, limit: int) -> list[datetime]:
        """Return the first `limit` local times of a run, in order; none if no time gives the run.

        Raises `AmbiguousRun` if the run recurs, as `12-14` or a constant does, and `InvalidInput` for a bad pattern.
        """
        dated_run = DatedRun.of(self.labels, self._annotations())
        if dated_run is None:
            parts = Variables(self.labels, self._annotations(), "it is a template").run_parts()
            if not run_expression(parts).fullmatch(run):
                return []
            raise AmbiguousRun(f"{quoted(self.pattern)} recurs, as it lacks the scheduled time from the year down")
        local_start = dated_run.start_of(run)
        if local_start is None or local_start.year not in _YEARS:
            return []

        start = local_start.replace(tzinfo=UTC)
        times: list[datetime] = []
        for moment, run_of_moment in self.starts(start - _MARGIN, step=1):
            is_after_run = run_of_moment != run and moment > start + _MARGIN
            if is_after_run or len(times) == limit:
                break
            if run_of_moment == run:
                times.append(moment)
        is_repeated_hour = len(times) == 2 and times[0].replace(tzinfo=None) == times[1].replace(tzinfo=None)
        if is_repeated_hour:
            raise AmbiguousRun(f"the clocks repeat its time, as {times[0].isoformat()} and {times[1].isoformat()}")
        return times

    def _annotations(self) -> dict[str, str]:
        return {**self.annotations, Annotation.RUN: self.pattern}
