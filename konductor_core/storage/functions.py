"""The Redis Functions that do all the work. The header of each file in `lua/` lists its key, arguments and reply.

`make generate` builds them into one text, which the module `library` keeps in memory. So a process can load them,
and release its leases, after the package was upgraded or removed on disk, or with no file descriptor left.
"""

from __future__ import annotations

from typing import Final

from konductor_core.storage.library import NAME, OPERATIONS

__all__ = ["AT_MAXMEMORY", "FUNCTIONS", "LAST_USED"]

FUNCTIONS: Final = {operation: f"{NAME}_{operation}" for operation in OPERATIONS}
"""The function of each operation. Its name begins with that of the library's version."""

AT_MAXMEMORY: Final = "_at_maxmemory"
"""The end of the name of a function's twin, which does what it can without memory."""

LAST_USED: Final = "_used"
"""The end of the name of the function that returns when the version was last called, in ms."""
