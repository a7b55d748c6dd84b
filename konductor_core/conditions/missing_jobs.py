"""Says which due Jobs a selector of `wait-for` still lacks, and what to do about them. Does no I/O.

A *run* names one execution of a pipeline, such as tonight's date. A Job is *due* in a run if the schedule of its
CronJob has a time in that run. A due Job that does not exist yet is no fault until it is *late*.
"""

from typing import TYPE_CHECKING, Final, NamedTuple, Self

from konductor_core.models.failures import command_line

if TYPE_CHECKING:
    from collections.abc import Container, Sequence

    from konductor_core.values.cron import DueJob

__all__ = ["LATE_SECONDS", "NAMED", "ExpectedJobs", "describe_due", "rerun_command"]

LATE_SECONDS: Final = 120
"""How long after its time a due Job may be missing before the wait counts as blocked."""
NAMED: Final = 3
"""The most Jobs that a message lists by name."""


class ExpectedJobs(NamedTuple):
    """The due Jobs of one selector and run. Each tuple is in the order of time."""

    late: tuple[DueJob, ...] = ()
    """The Jobs that should exist by now."""
    coming: tuple[DueJob, ...] = ()
    obstacle: str = ""
    """If the schedules cannot end the wait: why not, in words that follow the selector."""
    remedy: str = ""
    """What to do about the `obstacle`."""

    @property
    def names(self) -> set[str]:
        """The names of all the Jobs."""
        return {job.name for job in (*self.late, *self.coming)}

    def without(self, names: Container[str]) -> Self:
        """Return the Jobs that are left if those with these names are there."""
        return self._replace(
            late=tuple(job for job in self.late if job.name not in names),
            coming=tuple(job for job in self.coming if job.name not in names),
        )


def describe_due(jobs: Sequence[DueJob]) -> str:
    """Return `the Job of cronjob/extract for 2026-12-14T23:30:00+01:00` for the first Jobs, and count the others."""
    phrases = []
    for job in jobs[:NAMED]:
        cron_job = f"{'the suspended ' if job.is_suspended else ''}cronjob/{job.cron_job}"
        remark = " (skipped by the change of the clocks)" if job.is_skipped else ""
        phrases.append(f"the Job of {cron_job} for {job.time.isoformat()}{remark}")
    others = f" and {len(jobs) - NAMED} more" if len(jobs) > NAMED else ""
    return ", ".join(phrases) + others


def rerun_command(run: str, namespace: str) -> str:
    """Return the command that creates the late Jobs of a run."""
    return command_line("koncli", "rerun", "--run", run, "-n", namespace)
