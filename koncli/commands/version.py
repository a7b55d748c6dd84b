"""`koncli version`."""

from __future__ import annotations

from typing import TYPE_CHECKING

from koncli.verbs import command

if TYPE_CHECKING:
    from koncli.app import App


@command("version", example="koncli version -o json")
def version(app: App) -> None:
    """Print the versions of koncli and Python. Needs no server."""
    import platform
    from importlib.metadata import distributions

    from konductor_core import __version__

    redis = next((each.version for each in distributions(name="redis")), "none")
    versions = {"koncli": __version__, "python": platform.python_version(), "redis-py": redis}
    app.out.show(
        lambda: versions,
        lambda: f"koncli {versions['koncli']} (python {versions['python']})",
        [__version__],
    )
