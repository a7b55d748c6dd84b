"""Pause and resume objects that grant permits."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, NamedTuple

from konductor_core.flows.protocol.objects import absent
from konductor_core.flows.protocol.steps import CONFIGURED, Call, Flow
from konductor_core.flows.protocol.unreadable import reads
from konductor_core.models.pauses import Pause
from konductor_core.storage.functions import FUNCTIONS
from konductor_core.storage.reply_codes import Code
from konductor_core.values.process import new_request_id

if TYPE_CHECKING:
    from konductor_core.storage.keys import ObjectKeys

__all__ = ["Paused", "pause", "resume"]

PAUSE: Final = FUNCTIONS["permit_pause"]
RESUME: Final = FUNCTIONS["permit_resume"]


class Paused(NamedTuple):
    """The result of a pause or a resume. The `action` is `paused`, `resumed`, or `unchanged` if it had no pause.

    `pause` is the one in force at the server's time `now_ms`. A resumed key may still have that of its whole object.
    """

    action: str
    pause: Pause | None
    now_ms: int

    def to_dict(self) -> dict[str, object]:
        """Return the fields that koncli and the local API show."""
        return {"action": self.action, **({"pause": self.pause.to_dict()} if self.pause else {})}


def pause(keys: ObjectKeys, duration_ms: int | None, by: str, reason: str) -> Flow[Paused]:
    """Pause for a time, or with None until a resume. Raises `NotFound`."""
    return _change(keys, Call(PAUSE, keys.meta, (new_request_id(), duration_ms or 0, by, reason), CONFIGURED))


def resume(keys: ObjectKeys, by: str) -> Flow[Paused]:
    """End the pause of this object or key. Raises `NotFound`."""
    return _change(keys, Call(RESUME, keys.meta, (new_request_id(), by), CONFIGURED))


@reads
def _change(keys: ObjectKeys, call: Call) -> Flow[Paused]:
    code, _, now_ms, own, parents = (yield call).reply
    if code == Code.ABSENT:
        raise absent(keys.parent)
    return Paused(str(code), next(iter(Pause.in_force(own, parents, keys.key)), None), int(now_ms))
