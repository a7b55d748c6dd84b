"""Notes of the installation of a pod. A request writes the webhook's mark, and a controller what it has seen."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from konductor_core.errors import Unavailable
from konductor_core.flows.maintenance.installation import read_mark
from konductor_core.flows.protocol.steps import Command, Flow
from konductor_core.storage import keys as layout
from konductor_core.values.durations import DAY

if TYPE_CHECKING:
    from collections.abc import Collection

__all__ = ["installation_of", "note", "unknown_among"]

NOTE_TTL: Final = DAY
"""`lua/lib/pod_notes.lua` has the same."""


def note(namespace: str, uid: str, installation: str) -> Flow[None]:
    """Note the installation of a pod that holds or awaits permits of a namespace."""
    yield Command(("SET", layout.pod(namespace, uid), installation, "PX", NOTE_TTL))


def installation_of(namespace: str, uid: str) -> Flow[str]:
    """Return the installation that is noted for a pod, or nothing."""
    return str((yield Command(("GET", layout.pod(namespace, uid)))) or "")


def unknown_among(namespace: str, uids: Collection[str]) -> Flow[frozenset[str]]:
    """Return those pods that the installation of Redis does not know; none without one, or without the right to ask."""
    try:
        mark = (yield from read_mark()) if uids else None
    except Unavailable as error:
        if error.is_transient or not error.answered:
            raise
        mark = None
    if mark is None:
        return frozenset()
    unknown = set()
    for uid in uids:
        if (yield from installation_of(namespace, uid)) != mark.installation:
            unknown.add(uid)
    return frozenset(unknown)
