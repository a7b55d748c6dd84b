"""`koncli ui`: the page in the browser that shows who holds, who waits, and why."""

import asyncio
from typing import TYPE_CHECKING

import click

from koncli.arguments.completion import object_completer
from koncli.arguments.usage import Command
from koncli.output.formats import message
from koncli.ui import PORT, packages

if TYPE_CHECKING:
    from koncli.app import App


@click.command("ui", cls=Command, example="koncli ui -n etl")
@click.argument(
    "what", required=False, metavar="[KIND/NAME|POD|HOLDER]", shell_complete=object_completer(takes_names=False)
)
@click.option(
    "--port",
    type=click.IntRange(0, 65535),
    default=PORT,
    show_default=True,
    help="Port on this machine; 0 chooses a free one.",
)
@click.option("--no-browser", is_flag=True, help="Print the address, and do not open it.")
@click.pass_obj
def ui(app: App, what: str | None, *, port: int, no_browser: bool) -> None:
    """Open a page in the browser that shows objects, holders and waiters, live.

    It runs until Ctrl-C, listens on this machine only, and shows what your Redis user may read. It changes nothing.
    """
    with packages():  # a missing optional package becomes an error that says what to install
        from koncli.ui.links import url
        from koncli.ui.server import serve
        from koncli.ui.source import AppSource

    source = AppSource(app)
    # Try Redis first, so that a failure ends the command with the usual error. `whole` ignores --run, as the pages do.
    app.client(whole=True).objects()
    path = url(source.namespace, what or "")
    asyncio.run(serve(source, path, port, message, opens=not no_browser))
