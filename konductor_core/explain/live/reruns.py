"""Answers "may this failed Job run again, and how?" `koncli rerun` acts on the verdict, and `koncli explain` offers it.

A *hold* is a lock that a pipeline keeps across its Jobs, which are its *steps*. Suppose that `deploy` has succeeded,
`test` has failed, and another pipeline has had the lock since. Then `test` alone would test the wrong deployment, so
the verdict is `from-start`. *Superseded* work has lost to another Job under a mutex's `onConflict`.

`koncli rerun` fills in a `RerunTarget` from Jobs, and explain from the controller's reports. A field that explain does
not know keeps its default, so rerun may still refuse, and then says why.
"""

from dataclasses import dataclass
from typing import TYPE_CHECKING, Literal

from konductor_core.models import MutexStatus
from konductor_core.values.guests import holder_in

if TYPE_CHECKING:
    from collections.abc import Collection, Sequence

    from konductor_core.models import Status
    from konductor_core.models.holds import Hold

Verdict = Literal["yes", "from-start", "by-its-manager", "superseded"]


@dataclass(frozen=True, slots=True, kw_only=True)
class RerunTarget:
    """A Job or task that is to run again, or several of one hold."""

    namespace: str
    was_superseded: bool = False
    is_managed: bool = False
    """True if a JobSet or another tool decides about its next attempt."""
    time_ms: int = 0
    """The time by which `onConflict` dates it, or 0 if it is created anew."""
    locks: Sequence[Status | None] = ()
    """The statuses of the locks that it acquires."""
    hold: str = ""
    """The holder name of its hold, if a barrier ends that hold. The name has no prefix for the namespace."""
    records: Sequence[Hold] = ()
    """That hold's record at each lock."""
    steps: Collection[str] = ()
    """The steps of the hold that would start."""
    whole_steps: Collection[str] = ()
    """The steps that would be repeated in full, with all indexes, and in their order."""


def may_run_again(work: RerunTarget) -> Verdict:
    """Return how work can run again.

    Superseded work cannot. `onConflict` gives a rerun the time of its first attempt, so the rerun would lose again.
    """
    if work.was_superseded or any(record.state == "superseded" for record in work.records):
        return "superseded"
    for lock in work.locks:
        if isinstance(lock, MutexStatus):
            hold = work.hold and holder_in(lock.namespace, work.namespace, work.hold)
            if lock.would_supersede(work.time_ms, hold):
                return "superseded"
    if work.is_managed:
        return "by-its-manager"
    if any(_relies_on_overtaken_steps(work, record) for record in work.records):
        return "from-start"
    return "yes"


def _relies_on_overtaken_steps(work: RerunTarget, record: Hold) -> bool:
    """Return whether work would build on steps or indexes from before another holder had the lock."""
    earlier = {step.name for step in record.steps}
    if not record.overtaken_by or earlier.issubset(work.whole_steps):
        return False
    # Pods without a run use one holder again and again, so the record may be that of earlier Jobs.
    is_next_run = bool(work.steps) and not record.run and earlier.isdisjoint(work.steps)
    return not is_next_run
