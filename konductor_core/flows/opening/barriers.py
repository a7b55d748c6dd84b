"""Arrive at barriers and wait for them.

A *latch* is a barrier, wait group, gate or Once: an object that opens for all its waiters at once. An *epoch*
identifies one life of an object, from its creation or reset to the next.
"""

from typing import TYPE_CHECKING, ClassVar, Final, NamedTuple

from konductor_core.errors import BarrierFailed, WaitTimeout
from konductor_core.flows.opening.latches import (
    LatchWait,
    about_participant,
    call_when_created,
    check_replicas,
    failure_hint,
    since,
)
from konductor_core.flows.protocol.steps import REPORTED, Call, Command, Flow, Undo
from konductor_core.flows.protocol.waiting import CLEANUP_TIMEOUT
from konductor_core.storage.functions import FUNCTIONS
from konductor_core.storage.reply_codes import Code
from konductor_core.values.participants import Participant
from konductor_core.values.process import new_request_id

if TYPE_CHECKING:
    from collections.abc import Callable

    from konductor_core.flows.opening.latches import LatchState
    from konductor_core.storage.keys import ObjectKeys
__all__ = ["Arrived", "Opened", "arrive", "arrive_again", "arrive_and_wait", "wait", "withdraw"]

ARRIVE: Final = FUNCTIONS["barrier_arrive"]
WITHDRAW: Final = FUNCTIONS["barrier_withdraw"]


class Arrived(NamedTuple):
    """The result of an arrival."""

    counted: bool
    """False if the ID had arrived before, or if no more arrivals were expected."""
    arrived: int
    """The number of arrivals so far."""
    expected: int
    """The number of arrivals that the barrier expects."""
    cycle: int
    """The cycle of this arrival."""
    phase: str
    """The object's phase after the call."""
    epoch: str
    """The ID of the object's present life; a reset or a new creation changes it."""
    repeated: bool = False
    """True if the ID had arrived before."""

    @property
    def summary(self) -> str:
        """The barrier's progress, for messages."""
        return f"{self.arrived}/{self.expected} arrived"

    @property
    def remark(self) -> str:
        """The reason why the arrival was not counted, for the end of a message. Empty if it was."""
        if self.counted:
            return ""
        return " (had arrived before)" if self.repeated else " (not counted: all expected had arrived)"


class Opened(NamedTuple):
    """An open barrier, or an open cycle of one."""

    arrived: int
    """The number of arrivals."""
    needed: int
    """The number of arrivals that it needed to open."""
    cycle: int
    """The cycle that has opened."""
    epoch: str
    """The ID of the object's present life; a reset or a new creation changes it."""
    open_ms: int = 0
    """The time for which it had been open when the wait began."""

    @property
    def summary(self) -> str:
        """The reason why it opened, for messages."""
        return f"open{since(self.open_ms)}: {self.arrived}/{self.needed} arrived"


class _BarrierWait(LatchWait[Opened]):
    """A wait until a cycle of a barrier is open: `cycle`, or else the last one in which `holder` arrived."""

    function: ClassVar[str] = FUNCTIONS["barrier_wait"]
    failure = BarrierFailed

    def __init__(self, keys: ObjectKeys, holder: str, cycle: int = 0, epoch: str = "", *, who: str = "") -> None:
        super().__init__(keys, cycle, epoch, who=who)
        self.holder = holder

    def arguments(self, cycle: int) -> tuple[str | int, ...]:
        return (self.request, self.holder, cycle, self.epoch)

    def describe(self, state: LatchState) -> str:
        missing = state.note or f"{max(0, state.target - state.current)} more"
        return f"{state.current}/{state.target} arrived, waiting for {missing}"

    def result(self, state: LatchState) -> Opened:
        return Opened(state.current, state.target, state.cycle, state.epoch, state.open_ms)


def arrive(
    keys: ObjectKeys,
    arrival: str | Participant,
    exist_ms: int,
    *,
    name: str = "",
    request: str = "",
    pod: str = "",
    has_ended: bool = False,
    caller: str = "",
) -> Flow[Arrived]:
    """Count one arrival. If the barrier does not exist yet, wait up to `exist_ms` for it.

    `name` is how messages show the participant. Calls with the same `request` count once and get the same answer.

    `pod` is the UID of the pod that arrives, by which `withdraw` can take the arrival back. `has_ended` is for a pod
    that cannot arrive again: a failed barrier then keeps the arrival for its reopening. `caller` is the UID of the pod
    that has done the work, which is `Denied` if it is left over from an earlier run.

    Raises `NotFound` after `exist_ms`, `BarrierFailed`, and `Unavailable`, also if too few replicas acknowledged it.
    """
    participant = Participant.of(arrival, name)
    about = about_participant(participant, pod=pod, ended="1" if has_ended else "", caller=caller)
    call = Call(ARRIVE, keys.meta, (request or new_request_id(), participant.id, *about), REPORTED)
    answer = yield from call_when_created(keys, call, exist_ms)
    code, _, epoch, cycle, arrived, expected, _, phase, reason = answer.reply
    if code == Code.FAILED:
        raise BarrierFailed(f"{keys.id} has failed: {reason}", hint=(yield from failure_hint(keys)))
    check_replicas(answer, f"the arrival at {keys.id}", "arrive again under the same id")
    return Arrived(
        counted=code == Code.ARRIVED,
        arrived=int(arrived),
        expected=int(expected),
        cycle=int(cycle),
        phase=phase,
        epoch=epoch,
        repeated=code == Code.ALREADY,
    )


def arrive_and_wait(
    keys: ObjectKeys,
    arrival: str | Participant,
    timeout_ms: int | None,
    exist_ms: int,
    *,
    name: str = "",
    who: str = "",
    on_leave: Callable[[Arrived], object] | None = None,
    caller: str = "",
) -> Flow[Opened]:
    """Arrive, then wait until the cycle of that arrival is open.

    If `on_leave` is given, a wait that ends with an error withdraws its arrival, and passes it to `on_leave`. Otherwise
    a retry under another ID would count a second time.

    Raises the errors of `arrive` and `wait`, and `Replaced` if the barrier is reset or deleted meanwhile.
    """
    participant, request = Participant.of(arrival, name), new_request_id()
    arrived: Arrived | None = None

    def withdrawal(_: BaseException) -> Call | None:
        """Return the call that takes the arrival back after an error. `arrived` is None until Redis has replied."""
        if arrived is not None and not arrived.counted:
            return None  # this call has added nothing, and an earlier arrival under the same ID must stay
        if on_leave and arrived:
            on_leave(arrived)
        # Without a reply, the arrival may still be on its way. Naming its request keeps it from counting later.
        about = about_participant(participant, request=request if arrived is None else "")
        return Call(WITHDRAW, keys.meta, (participant.id, *about), seconds=CLEANUP_TIMEOUT)

    if on_leave:
        yield Undo(withdrawal)
    arrived = yield from arrive(keys, participant, exist_ms, request=request, caller=caller)
    try:
        return (yield from _BarrierWait(keys, participant.id, arrived.cycle, arrived.epoch, who=who).run(timeout_ms))
    except WaitTimeout as error:
        if not arrived.counted:
            error.hint = f"{participant.id} had arrived before, and an id counts once: name another one for each caller"
        raise


def arrive_again(keys: ObjectKeys, participant: Participant, earlier: Arrived) -> Flow[int | None]:
    """Repeat an arrival that was withdrawn, unless its cycle is over.

    Return the cycle to wait for, or None if the barrier is not cyclic or was reset since.
    """
    epoch, cycle, cyclic = yield Command(("HMGET", keys.meta, "epoch", "cycle", "cyclic"))
    if (epoch, cycle) == (earlier.epoch, str(earlier.cycle)):
        yield from arrive(keys, participant, 0)
    return earlier.cycle if epoch == earlier.epoch and cyclic == "1" else None


def withdraw(keys: ObjectKeys, participant: Participant, pod: str = "") -> Flow[bool]:
    """Take back an arrival, and return whether there was one.

    An open barrier keeps its arrivals, except that of a `pod` of a *gang*: pods that wait there to start together.
    """
    answer = yield Call(WITHDRAW, keys.meta, (participant.id, *about_participant(participant, pod=pod)))
    return bool(answer.reply[0] == Code.LEFT)


def wait(
    keys: ObjectKeys,
    holder: str,
    timeout_ms: int | None,
    *,
    cycle: int | None = None,
    must_exist: bool = False,
    who: str = "",
) -> Flow[Opened]:
    """Wait until the barrier is open. A timeout of None waits without end, and 0 asks once.

    At a cyclic barrier, wait for `cycle`; without one, for the holder's last cycle, or else the current one.

    Raises `WaitTimeout`, `BarrierFailed`, `NotFound` (with `must_exist`), `Unavailable`.
    """
    return (yield from _BarrierWait(keys, holder, cycle or 0, who=who).run(timeout_ms, must_exist=must_exist))
