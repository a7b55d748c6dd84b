"""Holds as a rerun sees them: a record in Redis with its lock, its barrier and its Jobs. Does no I/O.

A *hold* is a lock that the Jobs of a pipeline share until a barrier opens (`hold-until`). Its record lists its *steps*,
the Jobs or pods that have joined it. A *run* is one execution of the pipeline, such as tonight's.
"""

from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Iterable

    from koncli.rerun.jobs import PipelineJob
    from konductor_core.models.holds import Hold
    from konductor_core.values.identity import ObjectRef


class RunHold(NamedTuple):
    """The record of a hold at one lock."""

    barrier: ObjectRef
    """The barrier that ends the hold, with the run in place of a key."""
    lock: ObjectRef
    record: Hold

    @property
    def lock_name(self) -> str:
        """The lock, with its namespace if that is a shared one."""
        return self.lock.relative_to(self.barrier.namespace)

    @property
    def has_tasks(self) -> bool:
        """True if pods without a Job have joined. A rerun cannot start those."""
        return any(not step.job for step in self.record.steps)

    def members(self, jobs: Iterable[PipelineJob]) -> list[PipelineJob]:
        """Return those of the Jobs whose pods join this hold."""
        return [job for job in jobs if job.hold == self.barrier and self.record.run in {"", job.run}]


class Restart(NamedTuple):
    """A hold whose next pod may queue for the lock again."""

    hold: RunHold
    anew: bool
    """True if Redis is to forget who has had the lock since the hold ended."""

    @property
    def reason(self) -> str:
        """Why the hold is started again."""
        lock, rival = self.hold.lock_name, self.hold.record.overtaken_by
        return f"its hold of {lock} has ended" + (f", and {rival} has had the lock since" if rival else "")
