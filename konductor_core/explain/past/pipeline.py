"""Answers "which Jobs of a run form its pipeline?" Does no I/O.

A *run* has everything that happened in a namespace at one time, or under one key. So beside `extract` and `load`, which
a barrier links, it may have a Job `backup` that only holds a lock. The end of `backup` is not the end of the pipeline.

The method links each Job to the Jobs and *latches* (barriers, wait groups and Once resources) that it waits for or
arrives at. The pipeline is the connected component with the most Jobs. A shared lock or gate links no Jobs, because
unrelated Jobs share those too.

An *activity* is a wait, a lease, an arrival or work, and its *actor* is the pod, Job or holder that did it. A pod's
*origin* is the controller's record of it. A *hold* is a lock that a run keeps across its Jobs, which are its *steps*.
"""

from collections import defaultdict
from typing import TYPE_CHECKING, Final, NamedTuple

from konductor_core.explain.past.runs import end_of, of_jobs, part_of
from konductor_core.explain.past.wait_for import job_of, ref_of, targets_of
from konductor_core.values.identity import Kind
from konductor_core.values.selectors import is_selector

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping, Sequence

    from konductor_core.explain.live.graph import WaitGraph
    from konductor_core.explain.past.activities import Activity
    from konductor_core.explain.past.history import History
    from konductor_core.explain.past.runs import Run
    from konductor_core.values.identity import ObjectRef

__all__ = ["newest_pipeline_run", "pipeline_of"]

_LINKING_KINDS: Final = frozenset({Kind.BARRIER, Kind.WAITGROUP, Kind.ONCE})


class _Node(NamedTuple):
    """A workload, a hold or a latch in the graph of links."""

    kind: str
    name: str


_WORKLOAD: Final = "workload"
_UNKNOWN: Final = _Node("unknown", "")
"""Stands for whatever has ended a wait if nothing records that, as with a Service, or a gate that a script opens."""


def pipeline_of(run: Run, past: History, graph: WaitGraph) -> Run:
    """Return the part of a run that the Jobs of its pipeline form, or the run itself if no Job depends on another."""
    activities = _linked_activities(run, past, graph)
    return part_of(run, activities, past.origins) if activities else run


def newest_pipeline_run(runs: Sequence[Run], past: History, graph: WaitGraph) -> Run:
    """Return the first of `runs`, which are newest first; or, if that has no pipeline, one that does and overlaps it.

    An unrelated Job lacks the key of a keyed pipeline, and so forms a run of its own.
    """
    newest = runs[0]
    if newest.is_keyed:
        return newest
    overlapping = (run for run in runs if run.end_ms is None or run.end_ms >= newest.start_ms)
    return next((run for run in overlapping if _linked_activities(run, past, graph)), newest)


def _linked_activities(run: Run, past: History, graph: WaitGraph) -> list[Activity]:
    """Return the activities of the Jobs that form a run's pipeline, or none if no Job depends on another."""
    activities = of_jobs(run.activities, past.origins)
    links = _Links(past, graph)
    neighbours: defaultdict[_Node, set[_Node]] = defaultdict(set)
    for actor, own_activities in run.actors.items():
        node = links.node_of(actor)
        for other in links.of(actor, own_activities):
            neighbours[node].add(other)
            neighbours[other].add(node)

    component_of = _components(neighbours)
    members: defaultdict[_Node, list[Activity]] = defaultdict(list)
    for activity in activities:
        if component := component_of.get(links.node_of(activity.actor)):
            members[component].append(activity)
    workload_counts: defaultdict[_Node, int] = defaultdict(int)
    for node, component in component_of.items():
        workload_counts[component] += node.kind == _WORKLOAD

    def has_dependency(component: _Node) -> bool:
        # The pods of a single Job may wait for each other, too.
        actors = {activity.actor for activity in members[component]} - past.holds.keys()
        return workload_counts[component] > 1 or len(actors) > 1

    def size_and_end(component: _Node) -> tuple[int, int]:
        return workload_counts[component], max(end_of(activity) or past.now_ms for activity in members[component])

    largest = max(filter(has_dependency, members), key=size_and_end, default=None)
    # A Job whose wait something unknown has ended may have waited for the pipeline, so it counts as a part of it.
    chosen = {largest, component_of.get(_UNKNOWN)}
    return [activity for component in members if component in chosen for activity in members[component]]


def _components(neighbours: Mapping[_Node, set[_Node]]) -> dict[_Node, _Node]:
    """Return for each node the first node of its connected component."""
    component_of: dict[_Node, _Node] = {}
    for first in neighbours:
        pending = [first]
        while pending:
            node = pending.pop()
            if node not in component_of:
                component_of[node] = first
                pending += neighbours[node]
    return component_of


class _Links:
    """Finds the nodes to which an actor is linked."""

    def __init__(self, past: History, graph: WaitGraph) -> None:
        self._past = past
        self._graph = graph

    def node_of(self, actor: str) -> _Node:
        """Return the node of a hold, or of the workload of any other actor."""
        if actor in self._past.holds:
            return _Node("hold", actor)
        return _Node(_WORKLOAD, self._past.origins.of(actor).name)

    def of(self, actor: str, activities: Sequence[Activity]) -> Iterator[_Node]:
        """Yield the nodes to which an actor is linked by its activities, its origin, or the record of its hold."""
        for activity in activities:
            if activity.job:
                yield _Node(_WORKLOAD, activity.job)
            elif activity.is_at_latch or activity.is_condition:
                yield from self._sources(activity.ref)

        # A pod that did not have to wait has left no event.
        if origin := self._past.origins.pods.get(actor):
            recorded_targets = {wait.target for wait in origin.waited}
            for target in {*origin.awaits, *origin.waits_at, *origin.arrives_at} - recorded_targets:
                ref = ref_of(target, self._graph.namespace)
                # A selector stands for Jobs. A Service that was ready anyway shows no link to the pipeline.
                yield from (node for node in self._sources(ref) if node != _UNKNOWN or is_selector(ref.name))

        if hold := self._past.holds.get(actor):
            yield from (_Node(_WORKLOAD, step.job) for step in hold.steps if step.job)
            yield from (self.node_of(pod.name) for pod in hold.pods)

    def _sources(self, ref: ObjectRef) -> list[_Node]:
        """Return the nodes that can end a wait for an object. Those of a gate are in its conditions."""
        return [self._source(target) for target in targets_of(self._graph, ref)] or [_UNKNOWN]

    def _source(self, ref: ObjectRef) -> _Node:
        if ref.namespace != self._graph.namespace:
            return _UNKNOWN
        if job := job_of(ref):
            return _Node(_WORKLOAD, job)
        return _Node(ref.kind, ref.name) if ref.kind in _LINKING_KINDS else _UNKNOWN
