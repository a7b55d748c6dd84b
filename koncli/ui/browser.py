"""Opens the user's browser."""

import os
import sys
import webbrowser

__all__ = ["open_browser"]


def open_browser(address: str) -> bool:
    """Open a URL, and return whether a browser was started.

    Without a display or `$BROWSER`, none is started, because a text browser would take over the terminal.
    """
    has_screen = sys.platform == "darwin" or any(map(os.environ.get, ("DISPLAY", "WAYLAND_DISPLAY", "BROWSER")))
    return has_screen and webbrowser.open(address)
