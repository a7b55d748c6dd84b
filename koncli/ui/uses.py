"""The uses of objects by jobs: the edges of a pipeline's graph."""

from __future__ import annotations

from typing import Literal, NamedTuple

__all__ = ["How", "Use"]

How = Literal["arrives", "waits", "follows", "holds", "opens"]


class Use(NamedTuple):
    """A job's use of an object, or an object that another one `opens`. `now` is false for what is over or planned.

    With `wait-for`, a job `follows` another job.
    """

    actor: str
    object: str
    how: How
    now: bool = False
