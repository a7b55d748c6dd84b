"""Draws the screen of `koncli top` with rich: after each change in Redis, keystroke or resize, and every second."""

import os
import signal
import sys
import time
from typing import TYPE_CHECKING

from rich.console import Console, ConsoleDimensions, Group
from rich.live import Live
from rich.text import Text

from koncli.follow import Feeder
from koncli.screen.board import Board
from koncli.screen.layout import DIM, Span, page
from koncli.screen.sections import head, sections
from koncli.screen.terminal import Terminal, Waker
from konductor_core.client import Konductor
from konductor_core.errors import KonductorError

if TYPE_CHECKING:
    from koncli.app import App
    from koncli.screen.board import Frame
    from koncli.screen.layout import Line
    from konductor_core.errors import Unavailable

REDRAW_SECONDS = 1.0
"""The time between drawings while nothing changes, so that the durations on the screen advance."""

MIN_FRAME_SECONDS = 0.1
"""The least time between two drawings."""


def run(app: App) -> None:
    """Show the screen until q or an interrupt. Raises `Unavailable` only at the start."""
    retrying_client = app.client(whole=True)  # `whole` ignores --run, because the screen shows all runs
    # Check the connection with the usual retries. The screen's own client has none, so it shows an outage at once.
    retrying_client.objects()
    client = Konductor(settings=retrying_client.settings._replace(retries=0))
    board = Board(client, app.flags, app.cluster)
    waker = Waker()

    def changed() -> None:
        board.answered()
        waker.wake()

    def lost(error: Unavailable) -> None:
        board.lost(error)
        waker.wake()

    feeder = Feeder(board.follower, client, changed, lost)
    feeder.start()
    try:
        feeder.ready.wait()
        while (signum := _show(board, feeder, waker, color=app.out.color)) is not None:
            # The terminal is restored, so the signal may take effect. After Ctrl-Z and `fg`, the screen comes back.
            signal.raise_signal(signum)
    finally:
        feeder.stop()
    if feeder.error is not None:
        raise feeder.error


def _show(board: Board, feeder: Feeder, waker: Waker, *, color: bool) -> int | None:
    """Draw until a signal comes, and return its number. Return None if the user types q, or the feeder fails."""
    console = Console(file=sys.stdout, no_color=not color, highlight=False, markup=False, emoji=False)
    live = Live(console=console, screen=True, auto_refresh=False, redirect_stdout=False, redirect_stderr=False)
    try:
        with Terminal(waker) as terminal, live:
            drawn_at = 0.0
            while terminal.signum is None and feeder.error is None:
                now = time.monotonic()
                if now >= drawn_at + MIN_FRAME_SECONDS:
                    _draw(live, board.frame(), now)
                    drawn_at = now
                    pause = REDRAW_SECONDS
                else:
                    pause = drawn_at + MIN_FRAME_SECONDS - now
                if set(terminal.wait(pause)) & {"q", "Q"}:
                    return None
            return terminal.signum
    except OSError as error:
        raise KonductorError(f"cannot use the terminal: {error.strerror or error}") from error


def _draw(live: Live, frame: Frame, now: float) -> None:
    columns, rows = os.get_terminal_size(sys.stdout.fileno())
    size = ConsoleDimensions(columns or 80, rows or 24)
    live.console.size = size  # not COLUMNS and LINES, which don't follow the terminal
    header = head(frame, now)
    *counts, where = header[0]
    header[0] = (*counts, Span("  q ends", DIM), where)  # Redis' address is last, so it is cut first
    lines = page(header, sections(frame, now), size.width, size.height)
    live.update(Group(*(as_text(line) for line in lines)), refresh=True)


def as_text(line: Line) -> Text:
    """Return a line for rich."""
    text = Text(no_wrap=True, overflow="crop")
    for span in line:
        text.append(span.text, span.style)
    return text
