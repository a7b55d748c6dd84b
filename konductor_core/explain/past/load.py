"""Answers "how busy was this semaphore?": how many permits were in use, and how many requests waited, over time.

Each lease and wait adds to a counter at its start, and subtracts at its end. Leases from 1:00 to 3:00 and from 2:00 to
4:00 give 1, 2, 1 and 0 permits in use, from 1:00, 2:00, 3:00 and 4:00 on. Does no I/O.
"""

from collections import Counter
from dataclasses import dataclass
from typing import TYPE_CHECKING

from konductor_core.explain.past.activities import Replay

if TYPE_CHECKING:
    from collections.abc import Sequence

    from konductor_core.explain.live.graph import WaitGraph
    from konductor_core.models import Event
    from konductor_core.values.identity import ObjectRef

__all__ = ["Load", "load"]


@dataclass(frozen=True, slots=True)
class Load:
    """The load from one moment until the next change."""

    at_ms: int
    in_use: int
    waiting: int
    permits: int | None
    """The limit at that time. None if the history does not have it."""


def load(ref: ObjectRef, events: Sequence[Event], graph: WaitGraph) -> list[Load]:
    """Return each change in the load of an object that grants permits, the oldest first.

    `events` are its history, oldest first. If that has lost its beginning, the first values may be too low.
    """
    replay = Replay(ref, events, graph)
    in_use_changes: Counter[int] = Counter()
    waiting_changes: Counter[int] = Counter()
    for activity in replay.activities:
        is_wait = activity.kind == "waited"
        changes = waiting_changes if is_wait else in_use_changes
        amount = 1 if is_wait else activity.permits
        changes[activity.start_ms] += amount
        if activity.end_ms is not None and activity.end_ms <= graph.now_ms:
            changes[activity.end_ms] -= amount

    limits = dict(replay.limits)
    loads = []
    in_use = waiting = 0
    permits = None
    for at_ms in sorted({*in_use_changes, *waiting_changes, *limits}):
        in_use += in_use_changes[at_ms]
        waiting += waiting_changes[at_ms]
        permits = limits.get(at_ms, permits)
        loads.append(Load(at_ms, in_use, waiting, permits))
    return loads
