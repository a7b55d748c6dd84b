"""`koncli version`."""

import platform
from typing import TYPE_CHECKING

import click
import redis

from koncli.arguments.usage import Command
from konductor_core import __version__

if TYPE_CHECKING:
    from koncli.app import App


@click.command("version", cls=Command, example="koncli version -o json")
@click.pass_obj
def version(app: App) -> None:
    """Print the versions of koncli and Python. Needs no server."""
    versions = {"koncli": __version__, "python": platform.python_version(), "redis-py": redis.__version__}
    app.out.show(
        lambda: versions,
        lambda: f"koncli {versions['koncli']} (python {versions['python']})",
        [__version__],
    )
