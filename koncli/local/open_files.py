"""The limit of open files. A run needs several for each container, and macOS starts programs with a limit of 256."""

import resource
from contextlib import suppress
from typing import Final

__all__ = ["raise_file_limit"]

_WANTED_OPEN_FILES: Final = 10_240
"""OPEN_MAX of macOS, which may refuse more even where its hard limit is infinite."""


def raise_file_limit() -> None:
    """Raise the soft limit of this process, and so of its containers and its server."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    wanted = _WANTED_OPEN_FILES
    if hard != resource.RLIM_INFINITY:
        wanted = min(wanted, hard)
    if soft != resource.RLIM_INFINITY and soft < wanted:
        with suppress(OSError, ValueError):  # a sandbox may refuse, and a small run works without
            resource.setrlimit(resource.RLIMIT_NOFILE, (wanted, hard))
