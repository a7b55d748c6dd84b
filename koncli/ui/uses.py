"""The uses of objects by jobs: the edges of a pipeline's graph."""

import re
from typing import Literal, NamedTuple

from konductor_core.flows.reading.namespace_snapshots import named_object

__all__ = ["How", "Use", "split_selector"]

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
    run: str = ""
    """With `waits` and `belongs`: the `konductor.io/run` of the job that waits. It decides what a selector means."""


def split_selector(object_id: str) -> tuple[str, str] | None:
    """Return `job` and `[a.io/stage=load]` for such a selector, `cronjob` and `load` for one by owner, else None."""
    if named_object(object_id, ""):  # such as `barrier/cronjob/monday`
        return None
    selector = re.fullmatch(r"((?:[^/]+/)?(?:job(?=\[)|cronjob(?=/)))/?(.*)", object_id)
    return (selector[1], selector[2]) if selector else None
