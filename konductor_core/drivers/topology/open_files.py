"""Keeps connections from using the last eighth of the process's file descriptors, which the user's program needs.

A connection gets its descriptor only after the lookup of the server's name. So it makes a reservation first: otherwise
many connections would count the same free descriptors.
"""

import os
import resource
from typing import Final

from konductor_core.values.interruptions import reraise_interruption

__all__ = ["end_reservation", "reserve_file"]

LARGEST_DESCRIPTOR: Final = 2**31 - 1

_opening: Final[set[object]] = set()
"""The connections that are being opened, in all pools of this process."""
os.register_at_fork(after_in_child=_opening.clear)


def reserve_file(connection: object) -> bool:
    """Reserve a descriptor until `end_reservation`. Return whether all reservations fit below the last eighth."""
    _opening.add(connection)
    needed = len(_opening)
    limit, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
    if not 0 <= limit <= LARGEST_DESCRIPTOR:
        return True
    # The system hands out the lowest free descriptor, so the search from above usually ends at once.
    for descriptor in reversed(range(limit * 7 // 8)):
        try:
            os.get_inheritable(descriptor)
        except OSError as error:  # the descriptor is free
            reraise_interruption(error)  # do not swallow what a signal handler has raised
            needed -= 1
            if needed == 0:
                return True
    return False


def end_reservation(connection: object) -> None:
    """Stop counting a connection: it has its file, or needs none any more."""
    _opening.discard(connection)
