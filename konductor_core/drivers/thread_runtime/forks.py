"""Let a forked child use the library, whatever other threads of its parent were importing.

Many modules are imported at their first use. A child that inherits a module in the middle of its import waits for
ever, since the importing thread does not exist there. So a process finishes these imports before it forks.
"""

import concurrent.futures.thread  # noqa: F401 - it has a hook of its own: see `prepare_for_forks`
import os
import pkgutil
import sys
from functools import cache
from importlib import import_module
from typing import Final

__all__ = ["prepare_for_forks"]

_PACKAGES: Final = ("flows", "handles", "models", "explain", "conditions", "settings", "values")
_MODULES: Final = (
    *("konductor_core.aio", "konductor_core.client"),
    *("_strptime", "calendar", "difflib", "encodings.idna", "encodings.utf_8_sig"),
    *("getpass", "json", "pwd", "subprocess", "tomllib"),
)
"""What calls of the library import besides `_PACKAGES`, also through the standard library."""


def prepare_for_forks() -> None:
    """From now on, finish the imports before each fork of a process with several threads.

    The standard library's fork hooks take locks that an import may need. They were registered earlier, so they run
    after this hook.
    """
    os.register_at_fork(before=_before_fork)


def _before_fork() -> None:
    if len(sys._current_frames()) > 1:  # noqa: SLF001 - documented, and it has the threads of `_thread` too
        _import_all()


@cache
def _import_all() -> None:
    for name in _MODULES:
        import_module(name)
    for name in _PACKAGES:
        package = import_module(f"konductor_core.{name}")
        for module in pkgutil.walk_packages(package.__path__, f"{package.__name__}."):
            import_module(module.name)
