"""Pause and resume objects that grant permits."""

from typing import TYPE_CHECKING, Final, NamedTuple

from konductor_core.errors import NotFound, quoted
from konductor_core.flows.protocol.objects import absent
from konductor_core.flows.protocol.steps import CONFIGURED, Call, Flow
from konductor_core.flows.protocol.unreadable import reads
from konductor_core.models.pauses import Pause, SlotPause
from konductor_core.storage.functions import FUNCTIONS
from konductor_core.storage.reply_codes import Code
from konductor_core.values.identity import Kind
from konductor_core.values.process import new_request_id

if TYPE_CHECKING:
    from konductor_core.storage.keys import ObjectKeys

__all__ = ["Paused", "pause", "resume"]

PAUSE: Final = FUNCTIONS["permit_pause"]
RESUME: Final = FUNCTIONS["permit_resume"]
SLOT_REASON_MAX: Final = 200
"""The most characters that are kept of the reason for a slot's pause, because each call reads those of all slots."""


class Paused(NamedTuple):
    """The result of a pause or a resume.

    A resumed key or slot may still have the pause of its whole object.
    """

    action: str
    """`paused`, `resumed`, or `unchanged` if it had no pause."""
    pause: Pause | None
    """The pause in force at `now_ms`. Of several paused slots, it is the pause that ends first."""
    now_ms: int
    """The server's time, in milliseconds since 1970."""

    def to_dict(self) -> dict[str, object]:
        """Return the fields that koncli and the local API show."""
        return {"action": self.action, **({"pause": self.pause.to_dict()} if self.pause else {})}


def pause(keys: ObjectKeys, duration_ms: int | None, by: str, reason: str, slots: tuple[str, ...] = ()) -> Flow[Paused]:
    """Pause an object or some of its slots for a time, or with None until a resume. Raises `NotFound`."""
    if slots:
        reason = reason[:SLOT_REASON_MAX].replace("\t", " ")  # in a slot's stored pause, a tab stands for a line break
    arguments = (new_request_id(), duration_ms or 0, by, reason, " ".join(slots))
    return _change(keys, Call(PAUSE, keys.meta, arguments, CONFIGURED), slots)


def resume(keys: ObjectKeys, by: str, slots: tuple[str, ...] = ()) -> Flow[Paused]:
    """End the pause of this object or key, or those of some slots. Raises `NotFound`."""
    return _change(keys, Call(RESUME, keys.meta, (new_request_id(), by, " ".join(slots)), CONFIGURED), slots)


@reads
def _change(keys: ObjectKeys, call: Call, slots: tuple[str, ...]) -> Flow[Paused]:
    """Make the call that pauses or resumes, and return the pause that is in force afterwards."""
    code, _, now_ms, own_pause, parent_pause, slot_pauses = (yield call).reply
    if code == Code.ABSENT:
        raise absent(keys.parent)
    if code == Code.IMPOSSIBLE:
        raise _unknown_slot(keys, slots)
    named_pauses = [pause for pause in SlotPause.parse_lines(slot_pauses) if pause.slot in slots]
    named_pauses.sort(key=lambda pause: pause.until_ms or float("inf"))
    in_force = [*named_pauses, *Pause.in_force(own_pause, parent_pause, keys.key)]
    return Paused(str(code), in_force[0] if in_force else None, int(now_ms))


def _unknown_slot(keys: ObjectKeys, slots: tuple[str, ...]) -> NotFound:
    lacks = "lacks one of the slots" if len(slots) > 1 else "has no slot"
    hint = "only semaphores have slots: leave the slot out"
    if keys.kind is Kind.SEMAPHORE:
        hint = f"koncli semaphore status {keys.name} -n {keys.namespace} lists its slots, if it has any"
    return NotFound(f"{keys.id} {lacks} {quoted(' '.join(slots))}", hint=hint)
