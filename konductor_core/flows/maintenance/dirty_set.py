"""Finds the objects of a namespace that have changed since the controller last reconciled them.

Every Redis Function that changes an object adds it to the namespace's *dirty set*, with the time of the change.
"""

from typing import TYPE_CHECKING, Final

from konductor_core.flows.protocol.steps import Call, Command, Flow
from konductor_core.storage import keys as layout
from konductor_core.storage.functions import FUNCTIONS

if TYPE_CHECKING:
    from collections.abc import Mapping


__all__ = ["changed", "clean", "listed", "now_ms"]

CLEAN: Final = FUNCTIONS["dirty_clean"]
CLEANED_AT_ONCE: Final = 1_000
CHANGED: Final = 10_000
"""The limit for changed objects of a namespace. `lua/lib/journal.lua` has the same."""


def changed(namespace: str) -> Flow[list[str]]:
    """Return the objects that changed since they were last reconciled, as `semaphore/x`, the oldest change first.

    The functions keep no more than `CHANGED` of them.
    """
    return list((yield Command(("ZRANGE", layout.dirty(namespace), 0, CHANGED - 1))))


def listed(namespace: str) -> Flow[int]:
    """Return the number of objects in a namespace's index, without reading it: users may have made millions."""
    return int((yield Command(("SCARD", layout.index(namespace)))))


def clean(namespace: str, snapshots: Mapping[str, int]) -> Flow[None]:
    """Remove reconciled objects from the dirty set.

    `snapshots` has the server's time in ms at which each was read. An object that has changed since then stays.
    """
    pairs = list(snapshots.items())
    for start in range(0, len(pairs), CLEANED_AT_ONCE):
        batch = pairs[start : start + CLEANED_AT_ONCE]
        args = tuple(part for pair in batch for part in pair)
        yield Call(CLEAN, layout.dirty(namespace), args)


def now_ms(namespace: str) -> Flow[int]:
    """Return the time in ms of the server that stores a namespace. A `dirty_clean` of no objects reports it."""
    answer = yield Call(CLEAN, layout.dirty(namespace), ())
    return int(answer.reply[2])
