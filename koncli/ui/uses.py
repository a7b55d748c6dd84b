"""The uses of objects by jobs: the edges of a pipeline's graph."""

from __future__ import annotations

from typing import Literal, NamedTuple

__all__ = ["How", "Use"]

How = Literal["arrives", "waits", "follows", "holds", "opens", "unblocks", "belongs"]


class Use(NamedTuple):
    """One edge of a pipeline's graph, such as: the job `load` waits for `barrier/extracted`."""

    actor: str
    """The job. With `opens`, the object that a condition of a gate names."""
    object: str
    """The object that is used. With `follows`, another job."""
    how: How
    """`follows` is a job's `wait-for` of another job. `opens` leads from an object in a gate's condition to that gate,
    and `unblocks` from a job there. `belongs` leads from a job to an awaited selector or workload that includes it."""
    now: bool = False
    """True for a present wait or lease. False for what is over, or only planned."""
