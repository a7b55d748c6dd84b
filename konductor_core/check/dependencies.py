"""The graph of what may have to wait for what in manifests, whatever the order of events.

A *node* is a workload, identified by its index in `Pipeline.workloads`, an object, or the Jobs of a selector. An edge
leads from a node to each node that its progress may help. For example, Job `extract` arrives at barrier `ready`, for
which Job `load` waits: the edges lead from `extract` to `ready`, and from there to `load`.
"""

from collections import defaultdict
from functools import cached_property
from typing import TYPE_CHECKING

from konductor_core.check.steps import SelectedJobs
from konductor_core.conditions.evaluate import reference_of
from konductor_core.models import GateSpec
from konductor_core.values.identity import Kind, ObjectRef

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping

    from konductor_core.check.pipeline import Pipeline

__all__ = ["Dependencies", "Node", "awaited_by_pods"]

Node = int | ObjectRef | SelectedJobs


def awaited_by_pods(pipeline: Pipeline) -> set[ObjectRef]:
    """Return the objects that the steps of pods wait for, by name or by selector."""
    waits = (step for workload in pipeline.workloads for step in workload.steps if step.verb == "wait")
    awaited = {step.ref for step in waits if not step.selected}
    return awaited.union(*(selected.refs for selected in _selected_jobs(pipeline)))


def _selected_jobs(pipeline: Pipeline) -> list[SelectedJobs]:
    """Return the Jobs of each selector once, however many steps wait for them."""
    steps = (step for workload in pipeline.workloads for step in workload.steps)
    return list(dict.fromkeys(step.selected for step in steps if step.selected))


class Dependencies:
    """The graph for one pipeline."""

    def __init__(self, pipeline: Pipeline) -> None:
        self.causes = _causes(pipeline)
        """For each awaited object, the workloads and objects that decide whether it opens."""
        self.affected: dict[Node, list[Node]] = defaultdict(list)
        """For each node, the nodes to look at again when it makes progress."""
        self.met_without_opening = {
            ref for workload in pipeline.workloads for ref, _ in workload.conditions if ref.kind != Kind.GATE
        }
        """Objects that can meet a condition of `wait-for` without opening, such as Jobs."""
        for latch, causes in self.causes.items():
            for cause in causes:
                self.affected[cause].append(latch)
        for selected in _selected_jobs(pipeline):
            self.met_without_opening.update(selected.refs)
            for ref in selected.refs:
                self.affected[ref].append(selected)
        for index, workload in enumerate(pipeline.workloads):
            for node in {step.selected or ref for step in workload.steps for ref in step.objects}:
                self.affected[node].append(index)

    def affected_by(self, workloads: Iterable[int]) -> set[Node]:
        """Return the awaited latches that depend on these workloads, the workloads that name those, and so on."""
        return set(_reachable(workloads, self.affected))

    def affecting(self, workloads: Iterable[int]) -> Iterator[Node]:
        """Yield the nodes that these workloads may have to wait for, directly or not."""
        return _reachable(workloads, self._backwards)

    @cached_property
    def _backwards(self) -> dict[Node, list[Node]]:
        backwards: dict[Node, list[Node]] = defaultdict(list)
        for node, dependents in self.affected.items():
            for dependent in dependents:
                backwards[dependent].append(node)
        return backwards


def _reachable(starts: Iterable[Node], edges: Mapping[Node, list[Node]]) -> Iterator[Node]:
    """Yield each node to which one or more edges lead from these nodes."""
    seen: set[Node] = set()
    pending = list(starts)
    while pending:
        for node in edges.get(pending.pop(), ()):
            if node not in seen:
                seen.add(node)
                pending.append(node)
                yield node


def _causes(pipeline: Pipeline) -> dict[ObjectRef, set[int | ObjectRef]]:
    refs_by_gate = {
        ref: [reference_of(condition, ref.namespace) for condition in spec.conditions]
        for ref, spec in pipeline.objects.items()
        if isinstance(spec, GateSpec)
    }
    causes: dict[ObjectRef, set[int | ObjectRef]] = {}
    for latch in awaited_by_pods(pipeline).union(*refs_by_gate.values()):
        in_conditions = refs_by_gate.get(latch, [])
        arriving = {index for ref in (latch, *in_conditions) for index, _ in pipeline.sources.get(ref, ())}
        named_workloads = {index for ref in (latch, *in_conditions) for index in pipeline.numbers.get(ref, ())}
        causes[latch] = {*in_conditions, *arriving, *named_workloads}
    return causes
