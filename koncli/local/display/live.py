"""Shows a local run on a terminal: its lines, above tables of objects and pods that are redrawn several times a second.

The *objects* are the run's resources of Konductor's kinds, such as a Mutex.
"""

import errno
import math
import re
import time
from dataclasses import dataclass
from typing import TYPE_CHECKING, TextIO

from rich.console import Console, ConsoleOptions, Group, RenderableType
from rich.live import Live
from rich.segment import Segment
from rich.text import Text

from koncli.local.display.view import LinesView, Objects, object_state, pod_state, rows, seconds, timeline
from koncli.local.pods.pod import FAILED
from koncli.output.formats import PHASE_COLORS
from koncli.screen.layout import Column, Section, Span, page
from koncli.screen.live import as_text
from koncli.screen.sections import urgency

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from koncli.local.pods.pod import Pod
    from konductor_core.models import Status

_STATE_COLORS = {"Running": "cyan", "Completed": "green", "Terminating": "magenta", "Pending": "dim"}
_OUTCOME_COLORS = {"ok": "green", "": "dim"}
"""The colours of the timeline's bars, other than red. Only the header has an empty outcome."""
_POD_COLORS = (36, 35, 33, 34, 32, 96, 95, 94)
"""The ANSI codes of the colours for pods' names."""
_CONTROL_SEQUENCES = re.compile(r"\x1b(?:\[[0-9;?]*[A-Za-ln-z]|\][^\x07\x1b]*(?:\x07|\x1b\\)|[^\[\]])")
"""Escape sequences other than colours."""
_COLOR_SEQUENCES = re.compile(r"\x1b\[[0-9;]*m")


@dataclass(frozen=True, slots=True)
class _Raw:
    """Text that is sent to the terminal unchanged."""

    text: str

    def __rich_console__(self, _console: Console, _options: ConsoleOptions) -> Iterator[Segment]:
        yield Segment(self.text)


class LiveView(LinesView):
    """Prints lines and a table on a terminal."""

    def __init__(self, stream: TextIO, *, color: bool) -> None:
        super().__init__(stream)
        self._has_color = color
        self._was_terminal = stream.isatty()
        self._console = Console(file=stream, no_color=not color, highlight=False)
        # `tick` redraws it: rich's own thread would read the pods while they change.
        self._live = Live(console=self._console, auto_refresh=False, transient=True, redirect_stderr=False)
        self._pods: Callable[[], list[Pod]] = list
        self._objects: Objects = {}
        self._origin = time.monotonic()

    def start(self, pods: Callable[[], list[Pod]], objects: Objects) -> None:
        """Begin to draw the table."""
        self._pods = pods
        self._objects = objects
        self._origin = time.monotonic()
        self.guard(self._live.start)

    def stop(self) -> None:
        """Remove the table."""
        self.guard(self._live.stop)

    def tick(self) -> None:
        """Redraw the table."""
        if self._live.is_started:
            self.guard(self._draw)

    def _draw(self) -> None:
        if self._was_terminal and not self._stream.isatty():  # rich would not notice
            raise OSError(errno.EIO, "the terminal was closed")
        self._live.update(self.render(), refresh=True)

    def object_changed(self, status: Status) -> None:
        """Do nothing: the table shows it."""

    def lines(self, pod: str, container: str, texts: list[str]) -> None:
        """Print lines of a container with their own colours."""
        # A pod's name decides its colour, so all its lines have the same one.
        color = _POD_COLORS[sum(map(ord, pod)) % len(_POD_COLORS)]
        prefix = f"[{pod} {container}]"
        if self._has_color:
            prefix = f"\x1b[{color}m{prefix}\x1b[0m"
        block = "".join(f"{prefix} {self._clean(text)}\n" for text in texts)
        # Print it raw: otherwise rich would parse each line, which is slow with much output.
        self.guard(lambda: self._console.print(_Raw(block), soft_wrap=True, end=""))

    def say(self, text: str, *, is_failure: bool = False) -> None:
        """Print one line of the runner."""
        self._print(Text(f"-- {text}", style="bold red" if is_failure else "bold"))

    def write(self, text: str) -> None:
        """Print a line as it is."""
        self._print(Text(text))

    def timeline(self, pods: list[Pod], origin: float) -> None:
        """Print a coloured bar for each pod, with its times of waiting and working."""
        self._print(Text())
        for text, bar, outcome in timeline(rows(pods, origin, time.monotonic()), self._console.width):
            color = _OUTCOME_COLORS.get(outcome, "red")
            self._print(Text.assemble((text, "dim" if not outcome else ""), "  ", (bar, color), "  ", (outcome, color)))

    def render(self) -> RenderableType:
        """Return the present tables, as far as they fit on the terminal."""
        tables = [table for table in (self._object_table(), self._pod_table()) if table.total]
        lines = page((), tables, self._console.width, self._console.height - 1)
        return Group(*[as_text(line) for line in lines])

    def _clean(self, text: str) -> str:
        """Remove escape sequences, except colours where colours are wanted."""
        if "\x1b" not in text:
            return text
        text = _CONTROL_SEQUENCES.sub("", text)
        return f"{text}\x1b[0m" if self._has_color else _COLOR_SEQUENCES.sub("", text)

    def _object_table(self) -> Section:
        """List the objects, those that are full and waited for first."""
        columns = (Column("OBJECT", flexible=True), Column("PHASE"), Column("COUNTS", flexible=True))
        rows = []
        statuses = self._objects
        for ref in sorted(statuses, key=lambda ref: (urgency(statuses[ref]), ref))[: self._console.height]:
            status = statuses[ref]
            facts, phase = object_state(status)
            rows.append(
                (Span(self.namespaces.label(ref), "bold"), Span(phase, PHASE_COLORS.get(phase, "")), Span(facts))
            )
        return Section(columns, rows, len(statuses))

    def _pod_table(self) -> Section:
        """List the pods, those that have ended last."""
        columns = (
            Column("POD", flexible=True),
            Column("STATE"),
            Column("TIME"),
            Column("CONTAINER", drop=1),
            Column("LAST LINE", flexible=True),
        )
        pods = sorted(self._pods(), key=lambda pod: -(pod.ended or math.inf))
        ended_count = sum(pod.ended is not None for pod in pods)
        rows = [_pod_row(pod) for pod in pods[: self._console.height]]
        return Section(columns, rows, len(pods), f"more of {len(pods)} pods, {ended_count} ended")

    def _print(self, text: Text) -> None:
        self.guard(lambda: self._console.print(text, soft_wrap=True))


def _pod_row(pod: Pod) -> tuple[Span, ...]:
    """Return the cells of a pod: its name, state, age, current containers, and last line."""
    state = pod_state(pod)
    is_failing = pod.phase == FAILED or state == "CrashLoopBackOff"
    color = _STATE_COLORS.get(state, "red" if is_failing else "yellow")
    age = "" if pod.started is None else seconds((pod.ended or time.monotonic()) - pod.started)
    current = [run for run in pod.containers.values() if run.phase in ("running", "backoff")]
    container_names = ", ".join(run.container.name for run in current)
    if pod.phase == FAILED:
        last_line = pod.why
    elif pod.unmet:
        last_line = f"waits for {pod.awaited}"
    else:
        last_line = next((Text.from_ansi(run.tail[-1]).plain for run in reversed(current) if run.tail), "")
    return Span(pod.label), Span(state, color), Span(age), Span(container_names, "dim"), Span(last_line, "dim")
