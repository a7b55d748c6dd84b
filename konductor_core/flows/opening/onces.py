"""Complete a Once, fail it, and wait until it is done. To begin one is to acquire it: see `acquisition/permits.py`.

A *latch* is a barrier, wait group, gate or Once: an object that opens for all its waiters at once.
"""

import math
from typing import TYPE_CHECKING, Any, ClassVar, Final, NamedTuple

from konductor_core.errors import AlreadyDone, LeaseLost, NotHolder
from konductor_core.flows.opening.latches import LatchWait, check_replicas
from konductor_core.flows.protocol.objects import absent
from konductor_core.flows.protocol.script_calls import call_for_script
from konductor_core.flows.protocol.steps import REPORTED, Call, Flow
from konductor_core.storage.functions import FUNCTIONS
from konductor_core.storage.reply_codes import Code
from konductor_core.values.process import new_request_id

if TYPE_CHECKING:
    from konductor_core.errors import KonductorError
    from konductor_core.flows.opening.latches import LatchState
    from konductor_core.settings.scripts import Script
    from konductor_core.storage.keys import ObjectKeys
__all__ = ["Completed", "Done", "complete", "fail", "wait"]

COMPLETE: Final = FUNCTIONS["once_complete"]
FAIL: Final = FUNCTIONS["once_fail"]


class Completed(NamedTuple):
    """The result of completing a Once."""

    counted: bool
    """False if the same runner had completed it before."""
    executor: str
    """The holder that has done the task."""


class Done(NamedTuple):
    """A Once that is done, and its runner."""

    executor: str
    """The holder that has done the task."""

    @property
    def summary(self) -> str:
        """The completion, for messages."""
        return f"done by {self.executor}" if self.executor else "done"


class _OnceWait(LatchWait[Done]):
    """A wait until a Once is done."""

    function: ClassVar[str] = FUNCTIONS["once_wait"]

    def __init__(self, keys: ObjectKeys, who: str) -> None:
        super().__init__(keys, who=who)

    def arguments(self, _cycle: int) -> tuple[str | int, ...]:
        return (self.request,)

    def describe(self, state: LatchState) -> str:
        what = f"{state.note} runs it" if state.note else "it is not running yet"
        failures = state.target
        return f"{what}, {failures} failed before" if failures else what

    def result(self, state: LatchState) -> Done:
        return Done(state.note)


def complete(
    keys: ObjectKeys,
    holder: str,
    token: int | None,
    result: str,
    *,
    seconds: float = math.inf,
    script: Script | None = None,
) -> Flow[Completed]:
    """Mark a Once as done. That happens once in each epoch; only the same holder may repeat the call.

    Raises `AlreadyDone`, `LeaseLost` (the lease to run it has ended), `NotHolder`, `NotFound`, and `Unavailable`, also
    if Redis does not answer within `seconds`.
    """
    args = (new_request_id(), holder, "" if token is None else token, result)
    answer = yield from call_for_script(
        script, lambda *scripts: Call(COMPLETE, keys.meta, args + scripts, REPORTED, seconds), keys.id, holder
    )
    code, _, executor = answer.reply
    if code not in {Code.COMPLETED, Code.ALREADY}:
        raise _refusal(keys, holder, code, executor)
    check_replicas(answer, f"the completion of {keys.id}", "complete again as the same holder")
    return Completed(counted=code == Code.COMPLETED, executor=executor)


def fail(
    keys: ObjectKeys,
    holder: str,
    token: int | None,
    reason: str,
    *,
    seconds: float = math.inf,
    script: Script | None = None,
) -> Flow[None]:
    """Mark the run as failed, so that the next runner may begin. Raises the errors of `complete`."""
    args = (new_request_id(), holder, "" if token is None else token, reason)
    answer = yield from call_for_script(
        script, lambda *scripts: Call(FAIL, keys.meta, args + scripts, seconds=seconds), keys.id, holder
    )
    code, _, executor = answer.reply
    if code != Code.FAILED:
        raise _refusal(keys, holder, code, executor)


def _refusal(keys: ObjectKeys, holder: str, code: Any, executor: str) -> KonductorError:  # noqa: ANN401 - a reply
    if code == Code.ABSENT:
        return absent(keys)
    if code == Code.DONE:
        return AlreadyDone(f"{keys.id} was done by {executor}")
    if code == Code.LOST:
        return LeaseLost(f"{holder} does not run {keys.id}: its lease has ended or has another token")
    return NotHolder(f"{holder} does not run {keys.id}", hint=f"koncli once begin {keys.target}")


def wait(keys: ObjectKeys, timeout_ms: int | None, *, must_exist: bool = False, who: str = "") -> Flow[Done]:
    """Wait until a Once is done, without running it. A timeout of None waits without end, and 0 asks once.

    Raises `WaitTimeout`, `NotFound` (with `must_exist`), `Unavailable`.
    """
    return (yield from _OnceWait(keys, who).run(timeout_ms, must_exist=must_exist))
