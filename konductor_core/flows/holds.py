"""Holds: leases that outlast their pods. A controller renews them between pods, and ends them.

It first renews a hold, then looks at its Job or barrier, and then concludes. Redis ignores the conclusion if a pod has
joined in between.
"""

from __future__ import annotations

from contextlib import suppress
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final, Literal, TypeAlias

from konductor_core.errors import InvalidInput, NotFound
from konductor_core.flows.maintenance.upkeep import count_waiter
from konductor_core.flows.opening.latches import LEAVE
from konductor_core.flows.protocol.steps import Call, Command, Flow
from konductor_core.flows.reading.snapshots import read_barrier
from konductor_core.storage import keys as layout
from konductor_core.storage.functions import FUNCTIONS
from konductor_core.storage.keys import ObjectKeys
from konductor_core.storage.reply_codes import Code
from konductor_core.values import legacy
from konductor_core.values.amounts import leased_object
from konductor_core.values.durations import SECOND
from konductor_core.values.identity import Kind
from konductor_core.values.process import new_request_id

if TYPE_CHECKING:
    from konductor_core.models import BarrierStatus
    from konductor_core.values.identity import ObjectRef

__all__ = ["TendedHold", "Verdict", "barrier_of", "conclude", "judge_barrier", "list_holds", "renew"]

HOLD: Final = FUNCTIONS["permit_hold"]
HOLDS_READ: Final = 20_000
"""The most leases of holds that are renewed in one namespace."""
LONGEST_PAUSE: Final = 15.0
"""Seconds between two looks at a hold, at most."""

Verdict: TypeAlias = Literal["keep", "end", "give-up"]
"""A hold that is given up counts as lost for later pods."""


@dataclass(slots=True)
class TendedHold:
    """A hold. `seen` has its objects, each with the time at which Redis last knew of its lease, or 0.

    `pause` is the time in seconds until its next renewal.
    """

    namespace: str
    holder: str
    seen: dict[ObjectKeys, int] = field(default_factory=dict)
    is_held: bool = False
    pause: float = LONGEST_PAUSE

    def call(self, keys: ObjectKeys, action: Verdict) -> Call:
        """Return the call that renews or ends one of its leases."""
        return Call(HOLD, keys.meta, (self.holder, action, self.seen[keys]))


def list_holds(namespace: str, known: dict[str, TendedHold]) -> Flow[set[str]]:
    """Add the holds of a namespace to the known ones; return the holders that are new or have new objects."""
    changed = set()
    for entry in (yield Command(("ZRANGE", layout.holds(namespace), 0, HOLDS_READ - 1))):
        name, _, holder = entry.partition("\n")
        with suppress(InvalidInput):  # users may write anything in their namespace
            keys = ObjectKeys(namespace, *leased_object(name))
            seen = known.setdefault(holder, TendedHold(namespace, holder)).seen
            if all(each.id != keys.id for each in seen):
                seen[keys] = 0
                changed.add(holder)
    return changed


def renew(hold: TendedHold) -> Flow[None]:
    """Renew the leases of a hold. If it is superseded at one object, it gives up the others."""
    hold.is_held, hold.pause = False, LONGEST_PAUSE
    for keys in tuple(hold.seen):
        code, _, seen, ttl_ms = (yield hold.call(keys, "keep")).reply
        hold.seen[keys] = int(seen)
        if code == Code.ABSENT:
            del hold.seen[keys]
        elif code == Code.RENEWED:
            hold.is_held, hold.pause = True, min(hold.pause, ttl_ms / SECOND / 3 or LONGEST_PAUSE)
    if hold.is_held and any(map(legacy.is_superseded_hold, hold.seen.values())):
        yield from conclude(hold, "give-up")


def conclude(hold: TendedHold, verdict: Verdict) -> Flow[None]:
    """End a hold or give it up, if that is the verdict. Its leases last until their members have left."""
    for keys in tuple(hold.seen) if verdict != "keep" else ():
        if (yield hold.call(keys, verdict)).reply[0] != Code.RELEASED:
            hold.pause = 0.0
        elif verdict == "end":
            del hold.seen[keys]


def barrier_of(ref: ObjectRef) -> Flow[BarrierStatus]:
    """Return the barrier that ends a hold; for a key that does not exist yet, its keyed object.

    Raises `NotFound`, and `InvalidInput` for a barrier that might never end the hold.
    """
    status = yield from read_barrier(ObjectKeys(ref.namespace, Kind.BARRIER, ref.name), 0, 0)
    if flaw := status.spec.flaw_for_holds(ref.key):
        raise InvalidInput(f"{status.ref.id} {flaw}")
    if status.spec.keyed:
        with suppress(NotFound):
            return (yield from read_barrier(ObjectKeys(ref.namespace, Kind.BARRIER, ref.name, ref.key), 0, 0))
    return status


def judge_barrier(hold: TendedHold, ref: ObjectRef) -> Flow[Verdict]:
    """Return what a barrier means for its hold. Its key is created at the grant, so that its timeout begins."""
    try:
        status = yield from barrier_of(ref)
    except NotFound:
        return "end"
    except InvalidInput:
        return "give-up"
    if status.key or not status.spec.keyed:
        return "keep" if status.phase == "Waiting" else "end"
    if hold.is_held:
        keys, request = ObjectKeys(ref.namespace, Kind.BARRIER, ref.name, ref.key), new_request_id()
        yield from count_waiter(keys, hold.holder, request)
        yield Call(LEAVE, keys.meta, (f"pod/{request}",))
    last_ms = max(map(legacy.last_held_ms, hold.seen.values()), default=0)
    return "end" if last_ms + (status.spec.key_ttl_ms or 0) < status.now_ms else "keep"
