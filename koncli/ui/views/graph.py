"""Answers "where do the boxes and arrows of a pipeline's graph go?" Sizes are in SVG units. Does no I/O.

The input is a set of *uses*, such as "the job `load` waits for `barrier/extracted`". Each job and object becomes a box,
and the uses that link two boxes become one arrow to the box that depends on the other. A use's *actor* is the side that
acts, here `load`. A box's *tone* is the name of its style, such as `failed`. The method has three steps:

1. Merge many jobs that do the same into one box.
2. Sort the boxes into *layers*, which are the columns of the picture, so that arrows point right and few of them cross.
3. Pack the *components*, the parts of the graph that no arrow connects, beside and below each other.

If `extract` arrives at `barrier/extracted` and `load` waits for it, the three boxes are in three layers, in that order.
"""

from collections import defaultdict
from dataclasses import dataclass, replace
from importlib import import_module
from itertools import accumulate
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from koncli.ui.uses import split_selector
from koncli.ui.views import layers

if TYPE_CHECKING:
    from collections.abc import Iterable
    from types import ModuleType

    from koncli.ui.uses import Use

__all__ = ["Drawing", "draw"]

MIN_BOX_WIDTH: Final = 162
"""The least width of a box. The boxes of a layer are as wide as its longest name needs."""
LETTER_WIDTH: Final = 7.2
PADDING: Final = 16
MAX_NAME_LENGTH: Final = 63
"""The longest name of a Job. Only a longer text is cut."""
BOX_HEIGHT: Final = 58
MARGIN: Final = 4
ARROW_GAP: Final = 7
"""The distance between the end of an arrow's path and the box at which it points."""
GAP_X: Final = 28
GAP_Y: Final = 12
LAYERS_PER_SCREEN: Final = 7
"""The number of layers that fit next to each other on most screens. Components share this width."""
MAX_SEPARATE_JOBS: Final = 6
"""If more jobs than this have the same uses and the same tone, they share one box."""
MAX_UNTANGLED_BOXES: Final = 1_000
"""The most boxes that fast-sugiyama lays out. Its time grows with the square of their number."""


@dataclass(frozen=True, slots=True)
class Box:
    """The box of a job or an object."""

    name: str
    count: int
    """The number of jobs that it stands for. More than 1 if jobs were merged."""
    state: str
    tone: str
    """The name of the style in which it is drawn, such as `failed`."""
    is_object: bool
    x: float
    """With `y`, the center of the box."""
    y: float
    width: float = MIN_BOX_WIDTH

    def lines(self, run: str = "") -> tuple[str, str, str]:
        """Return the three lines of text, shortened to fit: an object's kind, the name, and the state.

        `run` is the pipeline run that is shown. It is dropped from the end of a name such as `barrier/loaded/monday`.
        """
        kind, name = _kind_and_name(self.name) if self.is_object else ("", self.name)
        state = f"and {self.count - 1} more: {self.state}" if self.count > 1 else self.state
        return (
            kind,
            _shortened(name.removesuffix(f"/{run}"), MAX_NAME_LENGTH),
            _shortened(state, int(self.width / LETTER_WIDTH)),
        )


@dataclass(frozen=True, slots=True)
class Line:
    """An arrow from what is waited for to what waits."""

    path: str
    """An SVG path."""
    text: str
    now: bool
    """True for a present wait or lease."""


@dataclass(frozen=True, slots=True)
class Drawing:
    """Boxes and lines, and the size of the picture."""

    boxes: tuple[Box, ...]
    lines: tuple[Line, ...]
    width: int
    height: int
    box_height: int = BOX_HEIGHT


def draw(uses: Iterable[Use], states: dict[str, tuple[str, str]], run: str = "") -> Drawing:
    """Lay out a graph. `states` has the state of each job and object, and the tone in which it is drawn."""
    # Drop arrows from a box to itself, at which the layout library would abort the process. Such an arrow arises if
    # the holder of a lock has the same name as the lock.
    distinct_uses = _one_use_per_link(use for use in uses if use.actor != use.object)
    merged = _merge_alike_jobs(distinct_uses, states)
    arrows = {(*_direction(use), use) for use in merged.uses}

    # A job's arrow to a lock is reversed while the job holds it. Lay out the boxes as if no lock were held now, or the
    # job's box would jump to the other side of the lock.
    layout_arrows = sorted({_link(use) for use in merged.uses})
    unplaced_boxes = []
    needed_widths = {}
    for name in sorted({name for arrow in layout_arrows for name in arrow}):
        state, tone = states.get(name, ("", ""))
        box = Box(name, merged.counts.get(name, 1), state, tone, is_object=name in merged.objects, x=0, y=0)
        unplaced_boxes.append(box)
        # Only names decide the widths, so that no box moves when its state changes.
        _, shown_name, _ = box.lines(run)
        needed_widths[name] = round(len(shown_name) * LETTER_WIDTH) + PADDING
    layout = _Layout(layout_arrows, needed_widths)

    boxes = []
    for box in unplaced_boxes:
        x, y = layout.centers[box.name]
        boxes.append(replace(box, x=x, y=y, width=layout.widths[box.name]))
    lines = tuple(
        Line(layout.curve(source, target), f"{use.actor} {_VERBS[use.how]} {use.object}", use.now)
        for source, target, use in sorted(arrows)
    )
    width = max((box.x + box.width / 2 for box in boxes), default=0.0) + MARGIN
    height = layout.lowest_y + BOX_HEIGHT / 2 + MARGIN
    return Drawing(tuple(boxes), lines, round(width), round(height))


def _one_use_per_link(uses: Iterable[Use]) -> list[Use]:
    """Return, for each link between two boxes, the use that says most: a present one, and of those a wait.

    A Job may have waited for a semaphore, hold it with one pod, wait for it with another, and plan to acquire it.
    """
    use_by_link: dict[tuple[str, str], Use] = {}
    for use in sorted(uses, key=lambda use: (not use.now, use.now and use.how != "waits", use)):
        use_by_link.setdefault(_link(use), use)
    return sorted(use_by_link.values())


def _kind_and_name(object_id: str) -> tuple[str, str]:
    """Split `barrier/loaded/monday` at its first slash, and a selector such as `job[a.io/stage=load]` before `[`."""
    if selector := split_selector(object_id):
        return selector
    kind, _, name = object_id.partition("/")
    return kind, name


def _shortened(text: str, length: int) -> str:
    """Return a text of at most `length` characters. The middle is cut out, because the end of a name says more."""
    return text if len(text) <= length else f"{text[: length // 2]}…{text[-((length - 1) // 2) :]}"


_VERBS: Final = {
    "arrives": "arrives at",
    "waits": "waits for",
    "follows": "waits for",
    "holds": "holds",
    "opens": "opens",
    "unblocks": "opens",
    "belongs": "belongs to",
}


class _MergedUses(NamedTuple):
    """The uses that are drawn after jobs were merged."""

    uses: list[Use]
    counts: dict[str, int]
    """The number of jobs that each merged box stands for."""
    objects: set[str]
    """The names that are objects, and not jobs."""


def _merge_alike_jobs(uses: list[Use], states: dict[str, tuple[str, str]]) -> _MergedUses:
    """Replace each large group of jobs with the same uses and tone by the first of them."""
    followed_jobs = {use.object for use in uses if use.how == "follows"}
    # A use leads from a job to an object, with two exceptions: `follows` joins two jobs, and `opens` two objects.
    objects = {use.object for use in uses if use.how != "follows"} | {use.actor for use in uses if use.how == "opens"}
    uses_by_actor: dict[str, list[Use]] = defaultdict(list)
    for use in uses:
        uses_by_actor[use.actor].append(use)
    groups: dict[object, list[str]] = defaultdict(list)
    for actor, actor_uses in uses_by_actor.items():
        _, tone = states.get(actor, ("", ""))
        # Objects, and jobs at which another job's arrow starts, keep their own boxes.
        is_unique = actor in objects or actor in followed_jobs
        anonymous_uses = tuple(use._replace(actor="") for use in actor_uses)
        groups[actor if is_unique else "", tone, anonymous_uses].append(actor)
    kept_uses: list[Use] = []
    counts: dict[str, int] = {}
    for actors in groups.values():
        shown_actors = actors
        if len(actors) > MAX_SEPARATE_JOBS:
            shown_actors = actors[:1]
            counts[actors[0]] = len(actors)
        kept_uses += [use for actor in shown_actors for use in uses_by_actor[actor]]
    return _MergedUses(kept_uses, counts, objects)


def _link(use: Use) -> tuple[str, str]:
    """Return what is needed and what needs it. Unlike the direction of an arrow, that stays while a lock is held."""
    return _direction(use._replace(now=False))


def _direction(use: Use) -> tuple[str, str]:
    """Return the source and the target of a use's arrow. The target depends on the source.

    A job depends on a lock that it needs. While it holds the lock, the arrow is reversed: the lock, and so its waiters,
    depend on the holder. A Once always depends on the job that runs it.
    """
    needs_lock = use.how == "holds" and not use.now and not use.object.startswith("once/")
    if use.how in {"waits", "follows"} or needs_lock:
        return use.object, use.actor
    return use.actor, use.object


class _Layout:
    """Computes the center and width of each box, and the *waypoints* by which long arrows pass the boxes in between.

    The method is that of Sugiyama, Tagawa and Toda (1981). The library lays out from top to bottom, and this class
    turns the result so that it goes from left to right.
    """

    def __init__(self, arrows: list[tuple[str, str]], needed_widths: dict[str, int]) -> None:
        # The library gets numbers and not names, whose order in a set differs between processes.
        names = sorted({name for arrow in arrows for name in arrow})
        node_of = {name: node for node, name in enumerate(names)}
        edges = [(node_of[source], node_of[target]) for source, target in arrows]
        components: list[Any] = []  # the library's types allow names for nodes
        if edges:
            components = _layout_module(len(names)).from_edges(edges, vertex_spacing=BOX_HEIGHT + GAP_Y)
        places = _arrange_components([positions for positions, *_ in components])

        # Make each layer as wide as its widest box, which gives the x of its nodes.
        layer_of = {name: places[node_of[name]][0] for name in names}
        last_layer = max((layer for layer, _ in places.values()), default=0)
        widths = [MIN_BOX_WIDTH] * (last_layer + 1)
        for name, layer in layer_of.items():
            widths[layer] = max(widths[layer], needed_widths[name])
        left_edges = accumulate((width + GAP_X for width in widths), initial=MARGIN)
        layer_xs = [left + width / 2 for left, width in zip(left_edges, widths, strict=False)]
        point_of = {node: (layer_xs[layer], y) for node, (layer, y) in places.items()}

        self.widths = {name: widths[layer] for name, layer in layer_of.items()}
        self.centers = {name: point_of[node_of[name]] for name in names}
        self.lowest_y = max((y for _, y in point_of.values()), default=0.0)
        """The y of the lowest center or waypoint."""
        self._waypoints: dict[tuple[str, str], list[tuple[float, float]]] = {}
        for *_, segments in components:
            for (source, target), nodes in _waypoints_by_edge(segments or [], len(names)).items():
                self._waypoints[names[source], names[target]] = [point_of[node] for node in nodes]

    def curve(self, source: str, target: str) -> str:
        """Return the SVG path of an arrow between the sides of two boxes that face each other."""
        waypoints = self._waypoints.get((source, target))
        if not waypoints:  # the layout may have this edge in the other direction
            waypoints = list(reversed(self._waypoints.get((target, source), [])))
        x, y = self.centers[source]
        end_x, end_y = self.centers[target]
        direction = 1 if end_x > x else -1  # an arrow of a cycle goes back
        x += direction * self.widths[source] / 2
        end_x -= direction * (self.widths[target] / 2 + ARROW_GAP)
        bend = direction * GAP_X / 2
        path = f"M{x:g},{y:g}"
        for next_x, next_y in (*waypoints, (end_x, end_y)):
            path += f" C{x + bend:g},{y:g} {next_x - bend:g},{next_y:g} {next_x:g},{next_y:g}"
            x, y = next_x, next_y
        return path


def _layout_module(box_count: int) -> ModuleType:
    """Return fast-sugiyama, or our plainer substitute for a very large graph, or where that is not installed."""
    if box_count > MAX_UNTANGLED_BOXES:
        return layers
    try:
        return import_module("fast_sugiyama")
    except ImportError:
        return layers


def _arrange_components(components: list[list[tuple[int, tuple[float, float]]]]) -> dict[int, tuple[int, float]]:
    """Return each node's layer and y, from the library's top-to-bottom positions in each component.

    The largest component is placed first. Each goes as high as there is room, and then as far left. One layer stays
    empty between components that are side by side.
    """
    places = {}
    free_from = [0.0] * LAYERS_PER_SCREEN
    """For each layer, the y from which it is free."""
    for positions in sorted(components, key=lambda component: (-len(component), min(component))):
        levels = sorted({y for _, (_, y) in positions}, reverse=True)
        free_from += [0.0] * (len(levels) - len(free_from))
        # For each layer at which the component could start: how high it could go there.
        tops = [max(free_from[start : start + len(levels) + 1]) for start in range(len(free_from) - len(levels) + 1)]
        top = min(tops)
        first_layer = tops.index(top)
        # Turn the component: the library's y gives our layer, and its x our y.
        left = min(x for _, (x, _) in positions)
        for node, (x, y) in positions:
            layer = first_layer + levels.index(y)
            places[node] = layer, MARGIN + BOX_HEIGHT / 2 + top + x - left
        bottom = top + max(x for _, (x, _) in positions) - left + BOX_HEIGHT + GAP_Y
        taken_layers = range(first_layer, min(first_layer + len(levels) + 1, len(free_from)))
        free_from = [bottom if layer in taken_layers else height for layer, height in enumerate(free_from)]
    return places


def _waypoints_by_edge(segments: list[tuple[int, int]], box_count: int) -> dict[tuple[int, int], list[int]]:
    """Return the waypoints of each edge that spans several layers, by its source and target.

    The library splits such an edge into `segments` of one layer each. Nodes from `box_count` up are waypoints.
    """
    successor = {source: target for source, target in segments if source >= box_count}
    waypoints = {}
    for source, first in segments:
        if source < box_count <= first:
            points = [first]
            while (target := successor[points[-1]]) >= box_count:
                points.append(target)
            waypoints[source, target] = points
    return waypoints
