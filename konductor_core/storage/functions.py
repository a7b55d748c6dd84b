"""The names of the Redis Functions. The header of each file in `lua/` lists a function's key, arguments and reply.

`make generate` builds the functions into one library, whose text the module `library` keeps in memory. So a process can
still load them, and release its leases, after the package was upgraded or removed on disk, or when it has no file
descriptor left.
"""

from typing import Final

from konductor_core.storage.library import NAME, OPERATIONS

__all__ = ["AT_MAXMEMORY", "FUNCTIONS", "LAST_USED"]

FUNCTIONS: Final = {operation: f"{NAME}_{operation}" for operation in OPERATIONS}
"""An operation, such as `permit_acquire` → its function. The prefix is the library's name, which has its version."""

AT_MAXMEMORY: Final = "_at_maxmemory"
"""The suffix of a function's variant that also runs at `maxmemory`, and rejects only what needs more memory."""

LAST_USED: Final = "_used"
"""The suffix of the function that returns when this version of the library was last called, in ms."""
