"""Fail barriers and wait groups, and reopen them."""

from typing import TYPE_CHECKING, NamedTuple

from konductor_core.errors import Denied, InvalidInput
from konductor_core.flows.opening.latches import call_when_created, check_replicas
from konductor_core.flows.protocol.steps import REPORTED, Call, Flow
from konductor_core.storage.functions import FUNCTIONS
from konductor_core.storage.reply_codes import Code
from konductor_core.values.names import check_text
from konductor_core.values.process import new_request_id

if TYPE_CHECKING:
    from konductor_core.storage.keys import ObjectKeys

__all__ = ["Transition", "fail", "reopen"]


class Transition(NamedTuple):
    """The result of `fail` or `reopen`."""

    changed: bool
    """True if the call has changed the object."""
    phase: str
    """The object's phase after the call."""
    reason: str = ""
    """Why the object has failed, if it has."""

    def to_dict(self) -> dict[str, object]:
        """Return the fields as JSON has them."""
        return {"changed": self.changed, "phase": self.phase, **({"reason": self.reason} if self.reason else {})}


def fail(keys: ObjectKeys, reason: str) -> Flow[Transition]:
    """Fail an object, which ends all its waits with the `reason`, joined into one line.

    Raises `InvalidInput`, `NotFound`, and `Denied` if the object is open already.
    """
    printable = "".join(character if character.isprintable() else " " for character in check_text(reason, "reason"))
    line = " ".join(printable.split())
    if not line:
        raise InvalidInput("reason is empty: say what has failed, for the logs of the waiters")
    return (yield from _change(keys, "fail", (line,)))


def reopen(keys: ObjectKeys, timeout_ms: int | None, detail: str) -> Flow[Transition]:
    """Let a failed object wait again, keeping the arrivals that it has. Raises `InvalidInput`, `NotFound`.

    `timeout_ms` is the time until it fails again; None stands for the object's own timeout. `detail` goes into its
    history.
    """
    if timeout_ms == 0:
        raise InvalidInput("timeout 0s is too short: leave it out for that of the barrier")
    return (yield from _change(keys, "reopen", (timeout_ms or 0, detail)))


def _change(keys: ObjectKeys, verb: str, args: tuple[str | int, ...]) -> Flow[Transition]:
    """Call the Redis Function that fails or reopens a barrier or wait group. A missing object is not waited for."""
    call = Call(FUNCTIONS[f"latch_{verb}"], keys.meta, (new_request_id(), *args), REPORTED)
    answer = yield from call_when_created(keys, call, 0)
    code, _, phase, reason = answer.reply
    if code == Code.OPEN:
        raise Denied(
            f"{keys.id} is {phase.lower()} already, and its waiters have continued",
            hint=f"to stop later ones, reset it first: koncli {keys.kind.key} reset {keys.target}",
        )
    check_replicas(answer, f"the change of {keys.id}", f"{verb} it again")
    return Transition(code == Code.UPDATED, phase, reason)
