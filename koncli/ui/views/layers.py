"""A plain layered layout, for platforms on which fast-sugiyama has no wheel. More of its arrows cross."""

from __future__ import annotations

from collections import defaultdict
from graphlib import CycleError, TopologicalSorter
from itertools import count, pairwise
from statistics import fmean

__all__ = ["from_edges"]

Edge = tuple[int, int]
Layout = tuple[list[tuple[int, tuple[float, float]]], list[Edge]]


def from_edges(edges: list[Edge], vertex_spacing: int) -> list[Layout]:
    """Return the places of nodes 0 to n from top to bottom, and the edges, as fast-sugiyama does.

    An edge that spans several layers is split at a further node in each of them.
    """
    layer_of = _layers(edges)
    numbers, parts = count(len(layer_of)), list[Edge]()
    for upper, lower in sorted({tuple(sorted(edge, key=layer_of.__getitem__)) for edge in edges}):
        points = {next(numbers): layer for layer in range(layer_of[upper] + 1, layer_of[lower])}
        layer_of |= points
        parts += pairwise([upper, *points, lower])
    above, rows = defaultdict[int, list[int]](list), defaultdict[int, list[int]](list)
    for upper, lower in parts:
        above[lower].append(upper)
    for node, layer in sorted(layer_of.items()):
        rows[layer].append(node)
    column: dict[int, int] = {}
    for _, row in sorted(rows.items()):
        row.sort(key=lambda node: fmean([column[upper] for upper in above[node]] or [0]))
        column |= {node: at for at, node in enumerate(row)}
    return [([(node, (at * vertex_spacing, -layer_of[node])) for node, at in column.items()], parts)]


def _layers(edges: list[Edge]) -> dict[int, int]:
    """Return the length of the longest path to each node. One edge of each cycle is turned round."""
    before: dict[int, set[int]] = {node: set() for edge in edges for node in edge}
    for source, target in edges:
        before[target].add(source)
    order: list[int] = []
    while len(order) < len(before):
        try:
            order = [*TopologicalSorter(before).static_order()]
        except CycleError as error:
            source, target = max(pairwise(error.args[1]), key=lambda edge: edge[0] - edge[1])
            before[target].remove(source)
            before[source].add(target)  # from the lower number to the higher, so it is never turned again
    layer_of: dict[int, int] = {}
    for node in order:
        layer_of[node] = max((layer_of[upper] + 1 for upper in before[node]), default=0)
    return layer_of
