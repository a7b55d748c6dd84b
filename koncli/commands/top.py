"""`koncli top`: a live screen of a namespace: objects, holders, waiters and events."""

import sys
from typing import TYPE_CHECKING

import click

from koncli.arguments.usage import Command
from konductor_core.errors import InvalidInput, install

if TYPE_CHECKING:
    from koncli.app import App
    from koncli.output.formats import Document
    from koncli.screen.board import Frame

PLAIN_WIDTH = 120
"""Columns of the plain text, which has no terminal to ask for its width."""


@click.command("top", cls=Command, example="koncli top --once")
@click.option("--once", is_flag=True, help="Print plain text once and end. This is the default without a terminal.")
@click.pass_obj
def top(app: App, *, once: bool) -> None:
    """Show objects, holders, waiters and recent events, live. The key q ends it."""
    if once or app.out.mode not in ("text", "wide") or not _is_terminal(app):
        _print_once(app)
        return
    try:
        from koncli.screen.live import run
    except ModuleNotFoundError as error:
        missing_package, _, _ = (error.name or "").partition(".")
        if missing_package != "rich":
            raise
        raise InvalidInput(
            "the live screen needs rich, which is not installed",
            hint=f"{install('local')}, or koncli top --once",
        ) from None
    run(app)


def _is_terminal(app: App) -> bool:
    """Return whether stdout is a terminal that can be drawn on."""
    stdout = sys.stdout
    return stdout is not None and stdout.isatty() and app.env.get("TERM", "dumb") not in ("dumb", "unknown", "")


def _print_once(app: App) -> None:
    """Read the namespace once, and print the screen's tables in full, or their data as JSON or YAML."""
    import time

    from koncli.output.key_lists import tell_cuts
    from koncli.screen.board import Board
    from koncli.screen.layout import page, plain
    from koncli.screen.sections import head, sections

    # `whole` ignores --run, because the tables show the namespace with all its runs.
    board = Board(app.client(whole=True), app.flags, app.cluster)
    board.follower.read_all()
    frame = board.frame()
    now = time.monotonic()
    app.out.show(
        lambda: _document(frame),
        lambda: plain(page(head(frame, now), sections(frame, now), PLAIN_WIDTH, height=None)),
        [seen.status.ref.id for seen in frame.objects],
    )
    tell_cuts(app.out, frame.key_lists)


def _document(frame: Frame) -> Document:
    """Return the output for `-o json` and `-o yaml`, which has the oldest event first."""
    return {
        "namespace": frame.namespace,
        "causes": [cause.to_dict() for cause in frame.causes],
        "objects": [seen.status.to_dict() for seen in frame.objects],
        "events": [{**entry.ref.to_dict(), **entry.event.to_dict()} for entry in reversed(frame.events)],
    }
