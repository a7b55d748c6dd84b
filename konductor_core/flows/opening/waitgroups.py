"""Add members to wait groups, mark them as done, and wait until all are done.

A *latch* is a barrier, wait group, gate or Once: an object that opens for all its waiters at once. An *epoch*
identifies one life of an object, from its creation or reset to the next.
"""

from typing import TYPE_CHECKING, ClassVar, Final, NamedTuple

from konductor_core.errors import BelowZero, WaitGroupFailed
from konductor_core.flows.opening.latches import LatchWait, about_participant, call_when_created, check_replicas, since
from konductor_core.flows.protocol.steps import REPORTED, Call, Flow
from konductor_core.storage.functions import FUNCTIONS
from konductor_core.storage.reply_codes import Code
from konductor_core.values.participants import Participant
from konductor_core.values.process import new_request_id

if TYPE_CHECKING:
    from konductor_core.flows.opening.latches import LatchState
    from konductor_core.storage.keys import ObjectKeys
__all__ = ["Counted", "Finished", "add", "done", "wait"]

ADD: Final = FUNCTIONS["waitgroup_add"]
DONE: Final = FUNCTIONS["waitgroup_done"]


class Counted(NamedTuple):
    """The result of an add or a done."""

    counted: bool
    """False if the call repeats an earlier one of the same member."""
    counter: int
    """The number of members that are not done yet."""
    round: int
    """The number of the round."""
    phase: str
    """The object's phase after the call."""
    epoch: str
    """The ID of the object's present life; a reset or a new creation changes it."""

    @property
    def summary(self) -> str:
        """The wait group's progress, for messages."""
        return f"{self.counter} left"

    @property
    def remark(self) -> str:
        """The reason why nothing was counted, for the end of a message. Empty if it was."""
        return "" if self.counted else " (had been counted before)"


class Finished(NamedTuple):
    """A finished round of a wait group."""

    counter: int
    """0, unless the next round has begun since."""
    added: int
    """The number of members that the round had."""
    round: int
    """The number of the round."""
    epoch: str
    """The ID of the object's present life; a reset or a new creation changes it."""
    open_ms: int = 0
    """The time for which it had been open when the wait began."""

    @property
    def summary(self) -> str:
        """The finished round, for messages."""
        return f"done{since(self.open_ms)}: {self.added} added, none left" if self.added else "idle"


class _WaitGroupWait(LatchWait[Finished]):
    """A wait for the end of the current round, or of the one that the first member begins."""

    function: ClassVar[str] = FUNCTIONS["waitgroup_wait"]
    failure = WaitGroupFailed

    def __init__(self, keys: ObjectKeys, *, allow_idle: bool, who: str) -> None:
        super().__init__(keys, who=who)
        self.allow_idle = allow_idle

    def arguments(self, cycle: int) -> tuple[str | int, ...]:
        return (self.request, cycle, int(self.allow_idle))

    def describe(self, state: LatchState) -> str:
        if not state.target:
            return "idle, waiting for the first member"
        note = f"; {state.note}" if state.note else ""
        return f"{max(0, state.target - state.current)}/{state.target} done, waiting for {state.current} more{note}"

    def result(self, state: LatchState) -> Finished:
        return Finished(state.current, state.target, state.cycle, state.epoch, state.open_ms)


def _call(function: str, keys: ObjectKeys, member: Participant, count: int, request: str, *, caller: str) -> Call:
    arguments = (request or new_request_id(), member.id, count, *about_participant(member, caller=caller))
    return Call(function, keys.meta, arguments, REPORTED)


def add(
    keys: ObjectKeys,
    member: str | Participant,
    count: int,
    exist_ms: int,
    *,
    name: str = "",
    request: str = "",
    caller: str = "",
) -> Flow[Counted]:
    """Add one named member, or `count` anonymous ones. If the wait group does not exist yet, wait up to `exist_ms`.

    Calls with the same `request` count once and get the same answer. `caller` is the UID of the calling pod, which is
    `Denied` if it is left over from an earlier run. Raises `NotFound`, `Unavailable`.
    """
    call = _call(ADD, keys, Participant.of(member, name), count, request, caller=caller)
    answer = yield from call_when_created(keys, call, exist_ms)
    check_replicas(answer, f"what was added to {keys.id}", "add again under the same name")
    return _counted(answer.reply)


def done(
    keys: ObjectKeys,
    member: str | Participant,
    count: int,
    exist_ms: int,
    *,
    name: str = "",
    request: str = "",
    caller: str = "",
) -> Flow[Counted]:
    """Mark one named member as done, or `count` anonymous ones. Raises `BelowZero`, and the errors of `add`."""
    call = _call(DONE, keys, Participant.of(member, name), count, request, caller=caller)
    answer = yield from call_when_created(keys, call, exist_ms)
    reply = answer.reply
    if reply[0] == Code.BELOW:
        member = Participant.of(member).id
        counter, anonymous = int(reply[4]), int(reply[5])
        what = f"{member} is no member of {keys.id}" if member else f"{keys.id} has {anonymous} members without a name"
        raise BelowZero(
            f"{what}, so {count if not member else 'it'} cannot be taken off ({counter} in all are not done)",
            hint="add members before they can be done; one that was added under a name is done under that name",
        )
    check_replicas(answer, f"what is done in {keys.id}", "be done again under the same name")
    return _counted(reply)


def _counted(reply: list[str]) -> Counted:
    code, _, epoch, cycle, counter, _, phase = reply
    return Counted(counted=code != Code.ALREADY, counter=int(counter), round=int(cycle), phase=phase, epoch=epoch)


def wait(
    keys: ObjectKeys, timeout_ms: int | None, *, allow_idle: bool = False, must_exist: bool = False, who: str = ""
) -> Flow[Finished]:
    """Wait until all members are done: without end for a timeout of None; 0 asks once.

    If no member was added yet, it waits for the first one, unless `allow_idle`. Raises `WaitTimeout`, `NotFound`
    (with `must_exist`), `WaitGroupFailed`, `Unavailable`.
    """
    return (yield from _WaitGroupWait(keys, allow_idle=allow_idle, who=who).run(timeout_ms, must_exist=must_exist))
