"""Answers "how busy was this semaphore?" with a step chart in SVG. Does no I/O.

The semaphore's events give *steps*: the permits in use and the waiting requests from some moment on. Each value is
drawn as a level line up to the next step. If 1 of 2 permits is in use for the first half of the time, and both for the
second, the line is `M0,50V50H500V0H1000`: y counts down from the top.
"""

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
    """A step chart. Its SVG paths lie in a field of 1000 by 100."""

    used: str
    """The closed path of the area that shows the permits in use."""
    waiting: str
    """The path of the number of waiting requests. Empty if none waited."""
    permits: str
    """The path of the semaphore's limit."""
    top: int
    """The value at the top of the chart."""
    scale: Scale
    text: str
    """A summary of the chart in words."""


def chart(status: SemaphoreStatus, events: Sequence[Event], graph: WaitGraph) -> Chart | None:
    """Return the chart from the history of a semaphore; None if it was never used."""
    steps = load(status.ref, events, graph)
    first_busy_index = next((index for index, step in enumerate(steps) if step.in_use or step.waiting), None)
    if first_busy_index is None:
        return None
    steps = steps[first_busy_index:]
    used = [step.in_use for step in steps]
    waiting = [step.waiting for step in steps]
    limits = [status.spec.permits if step.permits is None else step.permits for step in steps]
    top = max(*used, *waiting, *limits, 1)
    is_busy_now = used[-1] or waiting[-1]
    end_ms = max(graph.now_ms, steps[-1].at_ms) if is_busy_now else steps[-1].at_ms
    scale = Scale(steps[0].at_ms, end_ms)
    x_positions = [*(scale.x(step.at_ms) for step in steps), float(WIDTH)]
    used_line = _path(x_positions, used, top)
    verb = "had started within the window" if status.spec.window_ms is not None else "were in use"
    queue = f"at most {counted(max(waiting), 'request')} waited" if any(waiting) else "no request waited"
    return Chart(
        used=f"{used_line}V{HEIGHT}H0Z",
        waiting=_path(x_positions, waiting, top) if any(waiting) else "",
        permits=_path(x_positions, limits, top),
        top=top,
        scale=scale,
        text=f"At most {counted(max(used), 'permit')} {verb}, and {queue}.",
    )


def _path(x_positions: Sequence[float], values: Sequence[int], top: int) -> str:
    """Return the SVG path of steps. Value n lasts from position n to position n + 1."""
    heights = [f"{HEIGHT * (1 - max(0, value) / top):.3g}" for value in values]
    steps = [f"V{y}H{end:g}" for y, end in zip(heights, x_positions[1:], strict=True)]
    return f"M{x_positions[0]:g},{heights[0]}{''.join(steps)}"
