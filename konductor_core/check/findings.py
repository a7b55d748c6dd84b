"""Findings, and the state and graph functions that the searches for findings share.

A *finding* is a reason why something can or may never finish. A *latch* is an object that opens: a barrier, gate, wait
group or Once. Workloads are identified by their index in `Pipeline.workloads`.
"""

from collections import defaultdict
from dataclasses import dataclass, field
from functools import cached_property
from math import inf
from typing import TYPE_CHECKING, Any, Final

from konductor_core.check.dependencies import Dependencies, Node
from konductor_core.check.reach import Assumptions, Reach
from konductor_core.conditions.cycles import CycleSearch

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from konductor_core.check.documents import Document
    from konductor_core.check.pipeline import Pipeline
    from konductor_core.values.identity import ObjectRef

__all__ = ["Finding", "Search", "cycle_from", "finding", "only_cycles"]

TRIALS: Final = 100
"""The most orders of events that one check tries out. Each takes as long as the rest of the check."""


@dataclass(frozen=True, slots=True, order=True)
class Finding:
    """A reason why something can never finish or, unless it is `certain`, may never finish."""

    source: str
    """The file of the manifest."""
    line: int
    text: str
    certain: bool = True

    def __str__(self) -> str:
        return f"{self.source}:{self.line}: {'never' if self.certain else 'perhaps never'}: {self.text}"

    def to_dict(self) -> dict[str, Any]:
        """Return the JSON of `koncli check`."""
        return {"source": self.source, "line": self.line, "text": self.text, "certain": self.certain}


def finding(document: Document, anchors: Sequence[str], text: str, *, certain: bool = True) -> Finding:
    """Return a finding at the line of a document that has these texts."""
    return Finding(document.source, document.line_of(*anchors), text, certain)


@dataclass
class Search:
    """The state that all searches of one check share."""

    pipeline: Pipeline
    explained: set[ObjectRef] = field(default_factory=set)
    """The objects that findings are already about. Later searches treat them as open or free, so that one mistake is
    reported once."""
    trials: int = 0
    """How many orders of events were asked for, including those beyond `TRIALS`."""
    _unhindered: tuple[int, Reach] | None = None
    """The cached `unhindered`, after the size that `explained` had when it was computed."""
    _dependents: dict[int, set[Node]] = field(default_factory=dict)

    @cached_property
    def dependencies(self) -> Dependencies:
        """What may have to wait for what."""
        return Dependencies(self.pipeline)

    @property
    def unhindered(self) -> Reach:
        """How far the workloads get in the best of all orders."""
        if self._unhindered is not None:
            explained_count, cached_reach = self._unhindered
            if explained_count == len(self.explained):
                return cached_reach
        explained_count = len(self.explained)
        reach = self.reach()
        self._unhindered = explained_count, reach
        return reach

    def trial(self, **assumptions: Any) -> Reach:  # noqa: ANN401 - the fields of Assumptions
        """Return how far the workloads get in the order of events that these `Assumptions` describe.

        After `TRIALS` calls, return `unhindered`, in which the caller finds nothing wrong.
        """
        self.trials += 1
        return self.reach(**assumptions) if self.trials <= TRIALS else self.unhindered

    def dependents(self, index: int) -> set[Node]:
        """Return the latches and workloads that may have to wait for a workload, directly or not."""
        if index not in self._dependents:
            self._dependents[index] = self.dependencies.affected_by([index])
        return self._dependents[index]

    def reach(self, **assumptions: Any) -> Reach:  # noqa: ANN401 - the fields of Assumptions
        """Return how far the workloads get under these `Assumptions`, if no `explained` object makes them wait."""
        opened = {*self.explained, *assumptions.pop("opened", ())}
        return Reach(self.pipeline, self.dependencies, Assumptions(opened=opened, **assumptions))


def cycle_from(start: ObjectRef, graph: Mapping[ObjectRef, Sequence[ObjectRef]]) -> CycleSearch:
    """Return the finished search for the shortest cycle through an object or a workload."""
    search = CycleSearch(start, graph.get(start, ()), inf)
    while search.pending:
        node = search.next()
        search.add(node, graph.get(node, ()))
    return search


def only_cycles(graph: Mapping[ObjectRef, Sequence[ObjectRef]]) -> dict[ObjectRef, list[ObjectRef]]:
    """Return a graph with only those edges that lie on a cycle. The others would only lengthen each search.

    Those are the edges within a strongly connected component, which Kosaraju's algorithm finds.
    """
    backwards: dict[ObjectRef, list[ObjectRef]] = defaultdict(list)
    for source, targets in graph.items():
        for target in targets:
            backwards[target].append(source)
    components: dict[ObjectRef, ObjectRef] = {}  # each node with the first node of its component
    for root in reversed(_in_post_order(graph)):
        pending = [root]
        while pending:
            node = pending.pop()
            if node not in components:
                components[node] = root
                pending += backwards[node]
    return {
        ref: [target for target in targets if components[target] == components[ref]] for ref, targets in graph.items()
    }


def _in_post_order(graph: Mapping[ObjectRef, Sequence[ObjectRef]]) -> list[ObjectRef]:
    """Return the nodes in the order in which a depth-first search leaves them. A long chain needs no recursion."""
    order: list[ObjectRef] = []
    entered: set[ObjectRef] = set()
    pending = [(node, False) for node in graph]
    while pending:
        node, is_left = pending.pop()
        if is_left:
            order.append(node)
        elif node not in entered:
            entered.add(node)
            pending.append((node, True))
            pending += [(target, False) for target in graph.get(node, ())]
    return order
