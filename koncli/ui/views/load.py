"""The load of a semaphore as a step chart."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, NamedTuple

from koncli.ui.views.timeline import WIDTH, Scale
from konductor_core.explain.live.sentences import counted
from konductor_core.explain.past.load import load

if TYPE_CHECKING:
    from collections.abc import Sequence

    from konductor_core.explain.live.graph import WaitGraph
    from konductor_core.models import Event, SemaphoreStatus

__all__ = ["Chart", "chart"]

HEIGHT: Final = 100


class Chart(NamedTuple):
    """Paths of SVG in a field of 1000 by 100, the greatest value that it has room for, and the same in words."""

    used: str
    waiting: str
    permits: str
    top: int
    scale: Scale
    text: str


def chart(status: SemaphoreStatus, events: Sequence[Event], graph: WaitGraph) -> Chart | None:
    """Return the chart from the history of a semaphore; None if it was never used."""
    steps = load(status.ref, events, graph)
    first = next((n for n, each in enumerate(steps) if each.in_use or each.waiting), None)
    if first is None:
        return None
    steps = steps[first:]
    used, waiting = [each.in_use for each in steps], [each.waiting for each in steps]
    limits = [status.spec.permits if each.permits is None else each.permits for each in steps]
    top = max(*used, *waiting, *limits, 1)
    is_used = used[-1] or waiting[-1]
    scale = Scale(steps[0].at_ms, max(graph.now_ms, steps[-1].at_ms) if is_used else steps[-1].at_ms)
    places = [*(scale.x(each.at_ms) for each in steps), float(WIDTH)]
    line = _path(places, used, top)
    verb = "had started within the window" if status.spec.window_ms is not None else "were in use"
    queue = f"at most {counted(max(waiting), 'request')} waited" if any(waiting) else "no request waited"
    return Chart(
        used=f"{line}V{HEIGHT}H0Z",
        waiting=_path(places, waiting, top) if any(waiting) else "",
        permits=_path(places, limits, top),
        top=top,
        scale=scale,
        text=f"At most {counted(max(used), 'permit')} {verb}, and {queue}.",
    )


def _path(places: Sequence[float], values: Sequence[int], top: int) -> str:
    """Return the path of steps. Each value lasts until the next place."""
    heights = [f"{HEIGHT * (1 - max(0, value) / top):.3g}" for value in values]
    steps = [f"V{y}H{end:g}" for y, end in zip(heights, places[1:], strict=True)]
    return f"M{places[0]:g},{heights[0]}{''.join(steps)}"
