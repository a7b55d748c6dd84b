"""Decides in which order a rerun creates its Jobs. Does no I/O.

A Job is created after those that its `wait-for` names or selects, and after those that arrive where it waits. A
selector would not wait for a Job that does not exist yet, and the controller may remember the success of a deleted Job
until its successor exists.

The method is a topological sort in rounds. Each round has the Jobs whose predecessors are all in earlier rounds.
"""

from collections import defaultdict
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Sequence

    from koncli.rerun.jobs import PipelineJob
    from konductor_core.values.identity import ObjectRef

__all__ = ["creation_order"]


def creation_order(jobs: Sequence[PipelineJob]) -> list[int]:
    """Return the positions of the Jobs in the order of their creation. Within a round, the given order stays."""
    awaited = _awaited_positions(jobs)
    predecessors = [own | arriving for own, arriving in zip(awaited, _arriving_positions(jobs), strict=True)]
    successors = defaultdict(list)
    for position, own in enumerate(predecessors):
        for predecessor in own:
            successors[predecessor].append(position)

    order: list[int] = []
    left = set(range(len(jobs)))
    ready = {position for position in left if not predecessors[position]}
    while left:
        if not ready:  # Jobs that meet at a barrier may be created in any order
            ready = {position for position in left if awaited[position].isdisjoint(left)}
        if not ready:  # each of them awaits another one, so no order is right
            ready = set(left)
        order += sorted(ready)
        left -= ready
        freed = set()
        for position in ready:
            for successor in successors[position]:
                predecessors[successor].remove(position)
                if successor in left and not predecessors[successor]:
                    freed.add(successor)
        ready = freed
    return order


def _awaited_positions(jobs: Sequence[PipelineJob]) -> list[set[int]]:
    """Return, for each Job, the positions of those that its `wait-for` names or selects."""
    position_by_name = {job.name: position for position, job in enumerate(jobs)}
    awaited = []
    for job in jobs:
        if job.has_selector:
            candidates = list(range(len(jobs)))
        else:
            names = (condition.name for condition in job.job_conditions)
            candidates = [position_by_name[name] for name in names if name in position_by_name]
        awaited.append({position for position in candidates if job.comes_after(jobs[position])})
    return awaited


def _arriving_positions(jobs: Sequence[PipelineJob]) -> list[set[int]]:
    """Return, for each Job, the positions of the others that arrive where it waits."""
    arriving_at: defaultdict[ObjectRef, list[int]] = defaultdict(list)
    for position, job in enumerate(jobs):
        for ref in job.arrives:
            arriving_at[ref].append(position)
    return [
        {other for ref in job.waits for other in arriving_at[ref] if other != position}
        for position, job in enumerate(jobs)
    ]
