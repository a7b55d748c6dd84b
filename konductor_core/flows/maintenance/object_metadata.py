"""Reads and writes what Redis stores about an object besides its state: its epoch, its mirror and its expiry.

An *epoch* identifies one life of an object, from its creation or reset to the next. A *mirror* is a custom resource
that the controller creates for an object made with koncli or Python. A *latch* is a barrier, wait group, gate or Once:
an object that opens for all its waiters at once. A keyed object has an independent copy for each *key*, such as
tonight's date.
"""

from typing import TYPE_CHECKING, NamedTuple

from konductor_core.flows.protocol.steps import Call, Command, Flow
from konductor_core.flows.protocol.unreadable import reads
from konductor_core.storage import keys as layout
from konductor_core.storage.functions import FUNCTIONS
from konductor_core.values.identity import Kind

if TYPE_CHECKING:
    from konductor_core.storage.keys import ObjectKeys

__all__ = ["Epoch", "epoch_of", "keep_key", "mirror_of", "note_mirror"]


def mirror_of(keys: ObjectKeys) -> Flow[str]:
    """Return the UID of the custom resource that mirrors an object, or nothing."""
    return str((yield Command(("HGET", layout.mirrors(keys.namespace), keys.id))) or "")


def note_mirror(keys: ObjectKeys, uid: str) -> Flow[None]:
    """Store the UID of the custom resource that mirrors an object. An empty UID deletes the entry."""
    if uid:
        yield Command(("HSET", layout.mirrors(keys.namespace), keys.id, uid))
    else:
        yield Command(("HDEL", layout.mirrors(keys.namespace), keys.id))


class Epoch(NamedTuple):
    """One life of an object, from its creation or reset to the next."""

    id: str
    created_ms: int
    owner: str
    """Who has defined the object: `cr/<uid>` for a custom resource."""
    key_ttl_ms: int = 0
    """How long an unused key of a keyed object lasts."""


@reads
def epoch_of(keys: ObjectKeys) -> Flow[Epoch | None]:
    """Return the current epoch of an object, or None if it does not exist."""
    epoch, created, owner, key_ttl = yield Command(("HMGET", keys.meta, "epoch", "created", "owner", "keyttl"))
    return Epoch(epoch, int(created), owner, int(key_ttl or 0)) if epoch else None


def keep_key(keys: ObjectKeys) -> Flow[None]:
    """Let a key of a keyed latch last for another keyTTL, if the key exists."""
    yield Call(FUNCTIONS["permit_keep" if keys.kind is Kind.ONCE else "latch_keep"], keys.meta, ())
