"""Decides in which order a rerun creates its Jobs. Does no I/O.

A Job is created after those that its `wait-for` names or selects, and after those that arrive where it waits. A
selector would not wait for a Job that does not exist yet, and the controller may remember the success of a deleted Job
until its successor exists.

The method is a topological sort in rounds. Each round has the Jobs whose predecessors are all in earlier rounds.
"""

from collections import defaultdict
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from koncli.rerun.graph import Graph
    from koncli.rerun.jobs import PipelineJob
    from konductor_core.values.identity import ObjectRef

__all__ = ["creation_order"]


def creation_order(graph: Graph, jobs: Sequence[PipelineJob]) -> list[int]:
    """Return the positions of the Jobs in the order of their creation. Within a round, the given order stays."""
    position_by_node = {job.node: position for position, job in enumerate(jobs)}

    def positions_of(nodes: Iterable[ObjectRef]) -> set[int]:
        return {position_by_node[node] for node in nodes if node in position_by_node}

    awaited = [positions_of(graph.before[job.node]) for job in jobs]  # by `wait-for` alone
    predecessors = [positions_of(graph.behind(job, lambda _: True)) for job in jobs]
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
