"""Records which installation of Konductor each pod belongs to.

After a takeover, pods of the former cluster may still hold leases. This cluster's API does not know them, which must
not be taken for their end. A pod's request stores the installation that the webhook gave it, and a controller stores
its own for the pods that it sees.
"""

from typing import TYPE_CHECKING, Final

from konductor_core.flows.maintenance.installation import read_mark_if_allowed
from konductor_core.flows.protocol.gathering import gather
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
    """Return the pods that are not noted as belonging to the installation that Redis belongs to.

    The result is empty if Redis has no marker, or if this user may not read it.
    """
    marker = (yield from read_mark_if_allowed()) if uids else None
    if marker is None:
        return frozenset()
    installations = yield from gather(installation_of(namespace, uid) for uid in uids)
    return frozenset(uid for uid, noted in zip(uids, installations, strict=True) if noted != marker.installation)
