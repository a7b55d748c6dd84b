"""Writes and reads the controller's note on holds whose next pod lacks room.

A *hold* is a lock that belongs to a whole Job or pipeline run. Its next pod may fit on no node, or exceed a quota, and
the pods that take up the room may be waiting for that very lock. The controller stores such shortages as JSON in the
namespace of the lock, where `koncli explain` finds them.
"""

import json
from typing import TYPE_CHECKING, NamedTuple

from konductor_core.errors import Unreadable
from konductor_core.flows.protocol.steps import Command, Flow
from konductor_core.flows.protocol.unreadable import MISREAD
from konductor_core.flows.reading.obstacles import MOST, printable
from konductor_core.storage import keys as layout
from konductor_core.values.durations import WAITER_TTL

if TYPE_CHECKING:
    from collections.abc import Sequence

__all__ = ["Occupant", "Shortage", "publish", "read"]


class Occupant(NamedTuple):
    """A pod that takes up room while its `holder` waits for a lock."""

    holder: str
    """The holder that waits."""
    namespace: str
    """The pod's namespace."""
    pod: str
    """The pod's name."""
    job: str = ""
    """The pod's Job, if it has one."""


class Shortage(NamedTuple):
    """A hold has no room for its next pod."""

    holder: str
    """The hold."""
    name: str
    """The pod that cannot be scheduled, or the Job whose pods are refused."""
    text: str
    """The reason that Kubernetes gives."""
    is_quota: bool = False
    """True if a quota refuses the Job's pods."""
    occupants: tuple[Occupant, ...] = ()
    """The pods that have the room and wait for the hold's lock, which is a deadlock."""


def publish(namespace: str, shortages: Sequence[Shortage]) -> Flow[None]:
    """Replace the shortages of a namespace. They vanish after a minute, unless they are published again."""
    key = layout.shortages(namespace)
    rows = []
    for shortage in shortages[:MOST]:
        occupants = [occupant._asdict() for occupant in shortage.occupants]
        rows.append(shortage._asdict() | {"text": printable(shortage.text), "occupants": occupants})
    yield Command(("SET", key, json.dumps(rows), "PX", WAITER_TTL) if rows else ("UNLINK", key))


def read(namespace: str) -> Flow[tuple[Shortage, ...]]:
    """Read the shortages of a namespace. Any pod may write to their key, so a malformed note counts as none."""
    try:
        stored = yield Command(("GET", layout.shortages(namespace)))
    except Unreadable:
        return ()
    shortages = []
    try:
        for row in json.loads(stored or "[]")[:MOST]:
            holder, name, text = (printable(row[field]) for field in ("holder", "name", "text"))
            occupants = [Occupant(*(printable(pod[field]) for field in Occupant._fields)) for pod in row["occupants"]]
            shortages.append(Shortage(holder, name, text, bool(row["is_quota"]), tuple(occupants)))
    except MISREAD:
        return ()
    return tuple(shortages)
