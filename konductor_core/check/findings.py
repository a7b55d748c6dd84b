"""Findings, and what the searches for them share."""

from __future__ import annotations

from collections import defaultdict
from contextlib import suppress
from dataclasses import dataclass, field
from graphlib import CycleError, TopologicalSorter
from math import inf
from typing import TYPE_CHECKING, Any, Final

from konductor_core.check.reach import Assumptions, Reach
from konductor_core.conditions.cycles import CycleSearch

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from konductor_core.check.documents import Document
    from konductor_core.check.pipeline import Pipeline
    from konductor_core.values.identity import ObjectRef

__all__ = ["Finding", "Search", "cycle_from", "finding", "without_dead_ends"]

TRIALS: Final = 100
"""Orders of events that one check tries out. Each takes as long as the rest of the check."""


@dataclass(frozen=True, slots=True, order=True)
class Finding:
    """A reason why something can never finish or, unless it is `certain`, may never finish."""

    source: str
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


@dataclass(slots=True)
class Search:
    """The pipeline, and the objects that findings are about.

    Each search adds these objects to `explained`. The next ones look for further causes as if they were right.
    """

    pipeline: Pipeline
    explained: set[ObjectRef] = field(default_factory=set)
    trials: int = 0
    """How many orders of events were asked for."""
    _unhindered: tuple[int, Reach] | None = None
    _dependents: dict[int, set[int | ObjectRef]] = field(default_factory=dict)

    @property
    def unhindered(self) -> Reach:
        """How far the workloads get in the best of all orders."""
        if self._unhindered is None or self._unhindered[0] != len(self.explained):
            self._unhindered = len(self.explained), self.reach()
        return self._unhindered[1]

    def trial(self, **assumptions: Any) -> Reach:  # noqa: ANN401 - the fields of Assumed
        """Return how far the workloads get in one order of events; after `TRIALS` of them, in the best one."""
        self.trials += 1
        return self.reach(**assumptions) if self.trials <= TRIALS else self.unhindered

    def dependents(self, at: int) -> set[int | ObjectRef]:
        """Return the latches and workloads that may have to wait for a workload, directly or not."""
        if at not in self._dependents:
            self._dependents[at] = self.unhindered.affected_by([at])
        return self._dependents[at]

    def reach(self, **assumptions: Any) -> Reach:  # noqa: ANN401 - the fields of Assumed
        """Return how far the workloads get, apart from what is explained already."""
        return Reach(
            self.pipeline, Assumptions(opened={*self.explained, *assumptions.pop("opened", ())}, **assumptions)
        )


def cycle_from(start: ObjectRef, graph: Mapping[ObjectRef, Sequence[ObjectRef]]) -> CycleSearch:
    """Return the finished search for the shortest cycle through an object or a workload."""
    search = CycleSearch(start, graph.get(start, ()), inf)
    while search.pending:
        found = search.next()
        search.add(found, graph.get(found, ()))
    return search


def without_dead_ends(graph: Mapping[ObjectRef, Sequence[ObjectRef]]) -> dict[ObjectRef, list[ObjectRef]]:
    """Return the part of a graph that lies between cycles or on them. The rest would only lengthen each search."""
    backwards: dict[ObjectRef, list[ObjectRef]] = defaultdict(list)
    for source, targets in graph.items():
        for target in targets:
            backwards[target].append(source)
    ends: set[ObjectRef] = set()
    for each in (graph, backwards):
        order = TopologicalSorter(each)
        with suppress(CycleError):  # it still yields all that the cycles do not block
            order.prepare()
        while ready := order.get_ready():
            ends.update(ready)
            order.done(*ready)
    return {ref: [each for each in targets if each not in ends] for ref, targets in graph.items() if ref not in ends}
