"""Answers "in which layer and column does each node of a graph go?" where fast-sugiyama has no wheel. Does no I/O.

A node's *layer* is the length of the longest path to it. Within a layer, nodes are sorted by the mean column of their
neighbours above. There is only one such pass, so more edges cross than with fast-sugiyama.

The edges 0→1, 1→2 and 0→2 put the three nodes into the layers 0, 1 and 2. The edge 0→2 skips a layer, so it is split at
a *waypoint*: the extra node 3 in layer 1.
"""

from collections import defaultdict
from graphlib import CycleError, TopologicalSorter
from itertools import count, pairwise
from statistics import fmean

__all__ = ["from_edges"]

Edge = tuple[int, int]
Layout = tuple[list[tuple[int, tuple[float, float]]], list[Edge]]
"""Each node with its x and y, and the edges after they were split at waypoints."""


def from_edges(edges: list[Edge], vertex_spacing: int) -> list[Layout]:
    """Return the layout of the nodes 0 to n in fast-sugiyama's format, with the whole graph as one component.

    The top layer has a y of 0, and lower layers have negative ones.
    """
    layer_of = _layers(edges)

    # Split long edges, so that each segment joins two neighbouring layers.
    waypoint_numbers = count(len(layer_of))
    segments: list[Edge] = []
    for upper, lower in sorted({tuple(sorted(edge, key=layer_of.__getitem__)) for edge in edges}):
        waypoints = {next(waypoint_numbers): layer for layer in range(layer_of[upper] + 1, layer_of[lower])}
        layer_of |= waypoints
        segments += pairwise([upper, *waypoints, lower])

    # Sort each layer, from the top down, by the mean column of the neighbours above.
    above: defaultdict[int, list[int]] = defaultdict(list)
    rows: defaultdict[int, list[int]] = defaultdict(list)
    for upper, lower in segments:
        above[lower].append(upper)
    for node, layer in sorted(layer_of.items()):
        rows[layer].append(node)
    column: dict[int, int] = {}
    for _, row in sorted(rows.items()):
        row.sort(key=lambda node: fmean([column[upper] for upper in above[node]] or [0]))
        column |= {node: index for index, node in enumerate(row)}
    positions: list[tuple[int, tuple[float, float]]] = [
        (node, (index * vertex_spacing, -layer_of[node])) for node, index in column.items()
    ]
    return [(positions, segments)]


def _layers(edges: list[Edge]) -> dict[int, int]:
    """Return the length of the longest path to each node. One edge of each cycle is turned round."""
    predecessors: dict[int, set[int]] = {node: set() for edge in edges for node in edge}
    for source, target in edges:
        predecessors[target].add(source)
    order: list[int] = []
    while len(order) < len(predecessors):
        try:
            order = [*TopologicalSorter(predecessors).static_order()]
        except CycleError as error:
            cycle = error.args[1]
            source, target = max(pairwise(cycle), key=lambda edge: edge[0] - edge[1])
            predecessors[target].remove(source)
            predecessors[source].add(target)  # from the lower number to the higher, so it is never turned again
    layer_of: dict[int, int] = {}
    for node in order:
        layer_of[node] = max((layer_of[upper] + 1 for upper in predecessors[node]), default=0)
    return layer_of
