"""The flows with which a controller keeps and ends holds.

A *hold* is a lease that outlasts its pods, until a Job has ended or a barrier has opened. Between two pods, nobody but
the controller renews it. The controller first renews a hold, then looks at its Job or barrier, and then concludes.
Redis ignores the conclusion if a pod has joined the hold in between.

An *epoch* identifies one life of an object, from its creation or reset to the next.
"""

import math
from contextlib import suppress
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final, Literal

from konductor_core.errors import InvalidInput, NotFound
from konductor_core.flows.maintenance.gated_waiters import count_waiter, drop_waiter
from konductor_core.flows.protocol.named_fields import rows_of, to_record
from konductor_core.flows.protocol.objects import events
from konductor_core.flows.protocol.steps import Call, Command, Flow
from konductor_core.flows.protocol.unreadable import reads
from konductor_core.flows.reading.snapshots import read_barrier
from konductor_core.models.holds import Hold, HoldOutcome
from konductor_core.models.storing import decoder
from konductor_core.storage import keys as layout
from konductor_core.storage.functions import FUNCTIONS
from konductor_core.storage.keys import ObjectKeys
from konductor_core.storage.reply_codes import Code
from konductor_core.values.amounts import leased_object
from konductor_core.values.durations import HOUR, SECOND
from konductor_core.values.identity import Kind
from konductor_core.values.process import new_request_id

if TYPE_CHECKING:
    from collections.abc import Iterable

    from konductor_core.models import BarrierStatus
    from konductor_core.values.identity import ObjectRef

__all__ = [
    "TendedHold",
    "Verdict",
    "barrier_of",
    "conclude",
    "judge_barrier",
    "list_holds",
    "note_unstarted",
    "read_hold",
    "renew",
    "start_again",
]

HOLD: Final = FUNCTIONS["permit_hold"]
RECORD: Final = FUNCTIONS["permit_hold_record"]
HOLDS_READ: Final = 20_000
"""The most leases of holds that are renewed in one namespace."""
LONGEST_PAUSE: Final = 15.0
"""The most seconds between two checks of a hold."""

MEMORY_MS: Final = 168 * HOUR
"""How long the record of a hold outlives its Job, or a barrier without keys."""
EVENTS_READ: Final = 100

type Verdict = Literal["keep", "give-up"] | HoldOutcome
"""What becomes of a hold. One that is given up counts as lost for later pods. An outcome ends it."""

_BY_PHASE: Final[dict[str, Verdict]] = {"Waiting": "keep", "Open": "Opened", "Failed": "Failed"}


@dataclass(slots=True)
class TendedHold:
    """What a controller knows of one hold."""

    namespace: str
    holder: str
    seen: dict[ObjectKeys, int] = field(default_factory=dict)
    """The hold's objects, each with the time at which Redis last knew of its lease, or 0."""
    is_held: bool = False
    """True if the last renewal has found a lease of the hold."""
    pause: float = LONGEST_PAUSE
    """Seconds until the next renewal."""
    granted_ms: float = math.inf
    """The start of the hold's first lease."""
    barrier_epoch: str = ""
    """The epoch of the hold's barrier at the last check."""
    memory_ms: int = MEMORY_MS
    """How long Redis keeps the hold's record after its end."""

    def call(self, keys: ObjectKeys, action: Verdict) -> Call:
        """Return the call that renews or ends the hold's lease of one object."""
        return Call(HOLD, keys.meta, (self.holder, action, self.seen[keys], self.memory_ms))


@reads
def _on_record(keys: ObjectKeys, holder: str, action: str, uid: str = "") -> Flow[Hold | None]:
    """Carry out an action of `lua/permit_hold_record.lua`, and return the hold's record, if it has one."""
    answer = yield Call(RECORD, keys.meta, (holder, action, uid))
    return next(map(decoder(Hold), rows_of(to_record(answer.reply, 2), "holds")), None)


def read_hold(keys: ObjectKeys, holder: str) -> Flow[Hold | None]:
    """Return the record of a hold at an object or key, also if no status lists it any more."""
    return _on_record(keys, holder, "read")


def start_again(keys: ObjectKeys, holder: str, *, anew: bool) -> Flow[Hold | None]:
    """Let the next pod of a hold that has ended queue again. With `anew`, it does not matter who had the lock since."""
    return _on_record(keys, holder, "restart" if anew else "resume")


def note_unstarted(locks: Iterable[ObjectRef], holder: str, uid: str) -> Flow[None]:
    """Record that a pod ends without having run its app. A hold that has had only such pods gives way."""
    for ref in locks:
        with suppress(InvalidInput):  # `ref` may name a key of an object that is not keyed
            yield from _on_record(
                ObjectKeys(ref.namespace, Kind(ref.kind), ref.name, ref.key), holder, "unstarted", uid
            )


def list_holds(namespace: str, known: dict[str, TendedHold]) -> Flow[set[str]]:
    """Add the holds of a namespace to `known`, by holder. Return the holders that are new or have new objects."""
    changed = set()
    for entry in (yield Command(("ZRANGE", layout.holds(namespace), 0, HOLDS_READ - 1))):
        name, _, holder = entry.partition("\n")
        with suppress(InvalidInput):  # users may write anything in their namespace
            keys = ObjectKeys(namespace, *leased_object(name))
            seen = known.setdefault(holder, TendedHold(namespace, holder)).seen
            if all(known_keys.id != keys.id for known_keys in seen):
                seen[keys] = 0
                changed.add(holder)
    return changed


def renew(hold: TendedHold) -> Flow[None]:
    """Renew the leases of a hold, and note in it whether it is held and when the next renewal is due.

    If the hold is *superseded* at one mutex, where `onConflict` has preferred other work, it gives up its other leases.
    """
    hold.is_held = False
    hold.pause = LONGEST_PAUSE
    hold.granted_ms = math.inf
    is_superseded = False
    for keys in tuple(hold.seen):
        code, _, seen, ttl_ms, granted_ms = (yield hold.call(keys, "keep")).reply
        hold.seen[keys] = int(seen)
        if code == Code.ABSENT:
            del hold.seen[keys]
            continue
        hold.granted_ms = min(hold.granted_ms, int(granted_ms))
        is_superseded |= code == Code.SUPERSEDED
        if code == Code.RENEWED:
            hold.is_held = True
            third_of_ttl = ttl_ms / SECOND / 3  # 0 for a lease without an end
            hold.pause = min(hold.pause, third_of_ttl or LONGEST_PAUSE)
    if hold.is_held and is_superseded:
        yield from conclude(hold, "give-up")


def conclude(hold: TendedHold, verdict: Verdict) -> Flow[None]:
    """End a hold or give it up, if that is the verdict. Its leases last until their members have left.

    If Redis does not release a lease, the hold is checked again at once.
    """
    if verdict == "keep":
        return
    for keys in tuple(hold.seen):
        answer = yield hold.call(keys, verdict)
        if answer.reply[0] != Code.RELEASED:
            hold.pause = 0.0
        elif verdict != "give-up":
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
    """Return what the state of the barrier `ref` means for the hold that it ends.

    If the barrier's key does not exist although the hold has its lease, create the key, so that its timeout begins.
    """
    try:
        status = yield from barrier_of(ref)
    except NotFound:
        return "Deleted"
    except InvalidInput:
        return "give-up"
    keys = ObjectKeys(ref.namespace, Kind.BARRIER, ref.name, ref.key if status.spec.keyed else "")
    hold.memory_ms = status.spec.effective_key_ttl_ms or MEMORY_MS
    exists = status.key == keys.key
    if not exists or status.epoch != hold.barrier_epoch:
        # A waiter or a failure may have created a deleted key again, so only the history tells.
        history = yield from events(keys, EVENTS_READ, None)
        if any(event.type == "deleted" and event.at_ms >= hold.granted_ms for event in history):
            return "Deleted"
    if exists:
        hold.barrier_epoch = status.epoch
        return _BY_PHASE[status.phase]
    if hold.is_held:  # a wait creates the key
        request = new_request_id()
        yield from count_waiter(keys, hold.holder, request)
        yield from drop_waiter(keys, request)
    # If the hold was last held longer ago than a key lasts, the key may have existed and expired since.
    last_held_ms = max(map(_last_held_ms, hold.seen.values()), default=0)
    return "Deleted" if last_held_ms + hold.memory_ms < status.now_ms else "keep"


def _last_held_ms(score: int) -> int:
    """Return when a hold was last held, from its score in Redis. A superseded hold has a negative score."""
    return abs(score)
