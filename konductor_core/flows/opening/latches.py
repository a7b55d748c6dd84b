"""Wait until a *latch* opens: a Barrier, WaitGroup, Gate or Once.

A waiter asks Redis for the state, subscribes to the object's channel, and asks again, because the latch may have opened
before the subscription began. Then it listens: each later change reaches it as a message with all that it needs, so a
thousand waiters do not all ask after every arrival.

It asks again when its connection was lost, when the object changes by itself (a deadline passes), when a message calls
for that (as after a reset), and every 25 seconds, as its heartbeat.

An *epoch* identifies one life of an object, from its creation or reset to the next. A latch that closes again after it
has opened numbers these *cycles*. A keyed latch has an independent copy for each *key*. The default key is the caller's
*run*, such as tonight's date.
"""

from abc import ABC, abstractmethod
from contextlib import suppress
from typing import TYPE_CHECKING, Any, ClassVar, Final, NamedTuple

from konductor_core.errors import Denied, Failed, KeyNeeded, Replaced, Unavailable
from konductor_core.flows.protocol.named_fields import to_words
from konductor_core.flows.protocol.objects import absent
from konductor_core.flows.protocol.steps import (
    RESUBSCRIBED,
    Answer,
    Call,
    Clock,
    Command,
    Flow,
    Listen,
    Subscribe,
    Undo,
    Words,
)
from konductor_core.flows.protocol.waiting import CLEANUP_TIMEOUT, WaitDeadline
from konductor_core.storage.functions import FUNCTIONS
from konductor_core.storage.reply_codes import Code
from konductor_core.values.durations import HEARTBEAT, MINUTE, about
from konductor_core.values.identity import Kind
from konductor_core.values.interruptions import reraise_interruption
from konductor_core.values.process import new_request_id

if TYPE_CHECKING:
    from konductor_core.storage.keys import ObjectKeys
    from konductor_core.values.participants import Participant

__all__ = [
    "NO_POD",
    "LatchState",
    "LatchWait",
    "about_participant",
    "call_when_created",
    "check_replicas",
    "failure_hint",
    "since",
    "waiter_name",
]

LEAVE: Final = FUNCTIONS["latch_leave"]

PROGRESS_INTERVAL: Final = 1.05
"""Seconds after a progress message at which the one waiter that it names asks again.

Redis holds progress back for a second after each such message. That waiter's call makes it send what it held back.
"""


NO_POD: Final = "-"
"""Stands for the pod in the name of a waiter that runs in none."""


def waiter_name(holder: str, place: str) -> str:
    """Return the name under which Redis stores a waiter of a latch: `<place or -> <holder>`."""
    is_one_word = place and " " not in place  # the first space ends the place
    return f"{place if is_one_word else NO_POD} {holder}"


def about_participant(participant: Participant, **more: str) -> Words:
    """Return the named arguments that follow a participant's ID in a call. Empty ones are left out, to save time."""
    fields = participant._asdict() | more
    return to_words({name: value for name, value in fields.items() if value and name != "id"})


class LatchState(NamedTuple):
    """The progress of a latch, as a reply or a message reports it."""

    epoch: str
    cycle: int = 0
    current: int = 0
    """A barrier's arrivals, a wait group's members that are not done, or a gate's conditions that are met."""
    target: int = 0
    """The arrivals needed, the members added, or all conditions. For a Once, the number of failed runs."""
    note: str = ""
    """Text for people: what is missing, why the latch has failed, or the holder that runs a Once."""
    details: tuple[Any, ...] = ()
    """Only in the reply for a gate: its phase, and 1 if its conditions are not evaluated."""
    open_ms: int = 0
    """The time since it opened, if it was open already."""
    failed_for_ms: int = 0
    """The time since a gate failed, if it had failed already."""


def since(open_ms: int) -> str:
    """Return the time for which a latch had been open when a wait began, for messages; empty for under a minute."""
    return f" since {about(open_ms)}" if open_ms >= MINUTE else ""


class LatchReply(NamedTuple):
    """The reply of a function that asks if a latch is open."""

    code: str
    next_change_ms: int
    """The time until the latch changes by itself, as by a deadline; negative if it will not."""
    state: LatchState

    @classmethod
    def parse(cls, reply: list[Any]) -> LatchReply:
        """Read `code next_change_ms epoch cycle count target deadline_ms|open_for_ms note …`."""
        code, next_change_ms, epoch, cycle, count, target, ms, note, *details = reply
        open_ms = max(0, ms) if code == Code.OPEN else 0
        failed_for_ms = max(0, ms) if code == Code.FAILED else 0
        state = LatchState(epoch, cycle, count, target, note, tuple(details), open_ms, failed_for_ms)
        return cls(code, next_change_ms, state)


class Message(NamedTuple):
    """A message on a latch's channel."""

    type: str
    state: LatchState
    waiter: str = ""
    """In a `progress` message, the request ID of the waiter that should ask again: see `PROGRESS_INTERVAL`."""

    @classmethod
    def parse(cls, text: str) -> Message:
        """Read one of these forms.

        reset|deleted|defined|look <epoch>
        open|failed <epoch> <cycle> <count> <target> [<note>]
        progress <epoch> <cycle> <count> <target> [<waiter> [<note>]]
        """
        message_type, epoch, *rest = text.split(" ", 5)
        if not rest:
            return cls(message_type, LatchState(epoch))
        cycle, count, target = map(int, rest[:3])
        waiter, note = "", "".join(rest[3:])
        if message_type == "progress":
            waiter, _, note = note.partition(" ")
        return cls(message_type, LatchState(epoch, cycle, count, target, note), waiter)


class LatchWait[Result](ABC):
    """One wait until a latch opens. Each kind of latch has a subclass.

    With a `cycle` of 0, the Redis Function chooses the cycle to wait for. With an `epoch`, a reset or a deletion ends
    the wait with `Replaced`; without one, the wait goes on for the new object. `who` is the result of `waiter_name`.
    """

    function: ClassVar[str]
    """The Redis Function that returns the latch's state, and registers the waiter."""
    failure: ClassVar[type[Failed]] = Failed
    """The error to raise if the latch has failed."""

    def __init__(self, keys: ObjectKeys, cycle: int = 0, epoch: str = "", *, who: str = "") -> None:
        self.keys = keys
        self.epoch = epoch
        self.request = new_request_id()
        self._cycle = cycle
        self._who = who
        # The cycle that the function chose at the first call. It holds only within the epoch in which it was chosen.
        self._awaited = 1
        self._awaited_epoch = ""

    @abstractmethod
    def arguments(self, cycle: int) -> tuple[str | int, ...]:
        """Return the arguments of the function, without the last one, `who`."""

    @abstractmethod
    def describe(self, state: LatchState) -> str:
        """Return the progress report."""

    @abstractmethod
    def result(self, state: LatchState) -> Result:
        """Return the result of the wait."""

    def run(self, timeout_ms: int | None, *, must_exist: bool = False) -> Flow[Result]:
        """Wait until the latch is open: without end for a timeout of None; 0 asks once.

        Raises `WaitTimeout`, the latch's own `failure`, `NotFound` (with `must_exist`), `Replaced` (a wait for one
        epoch), `Unavailable`.
        """
        yield Undo(self._leave)
        now = yield Clock()
        deadline = WaitDeadline(self.keys.id, timeout_ms, now)
        subscribed = False
        while True:
            try:
                reply = yield from self._ask(deadline.call_timeout(now))
                deadline.connected()
                next_change_ms = reply.next_change_ms
                if reply.code == Code.OPEN:
                    return self.result(reply.state)
                if reply.code == Code.ABSENT:
                    next_change_ms = yield from self._report_missing(deadline, must_exist=must_exist)
                else:
                    yield from deadline.report(self.describe(reply.state))
                now = yield Clock()
                deadline.check(now)
                if subscribed:
                    state = yield from self._listen(next_change_ms, deadline)
                    if state is not None:
                        return self.result(state)
                else:  # then ask again: the latch may open before the subscription begins
                    yield Subscribe(self.keys.state, deadline.call_timeout(now))
                    subscribed = True
            except KeyNeeded:  # the object was created during the wait, and is keyed: wait for the key of our run
                if not self.keys.run:
                    raise
                self.keys = self.keys.of_run
                subscribed = False
            except Unavailable as error:
                subscribed = False
                yield from deadline.back_off(error)
            now = yield Clock()

    def _leave(self, error: BaseException) -> Call | None:
        """Return the call that removes this waiter. None is needed after a failure, which removes all waiters."""
        return None if isinstance(error, Failed) else Call(LEAVE, self.keys.meta, (self.request,), 0, CLEANUP_TIMEOUT)

    def _ask(self, seconds: float) -> Flow[LatchReply]:
        """Ask for the latch's state, which also is the waiter's heartbeat. Raises `failure`, `Replaced`."""
        while True:
            cycle = self._awaited if self._awaited_epoch else self._cycle
            args = (*self.arguments(cycle), self._who)
            answer = yield Call(self.function, self.keys.meta, args, seconds=seconds)
            reply = LatchReply.parse(answer.reply)
            # The reply counts unless `cycle` was chosen in an earlier epoch. `_check_epoch` handles a fixed epoch.
            if self.epoch or self._awaited_epoch in {"", reply.state.epoch}:
                break
            self._awaited_epoch = ""  # in a new epoch, the function chooses the cycle again
        if reply.code != Code.ABSENT:
            self._check_epoch(reply.state.epoch)
            self._awaited, self._awaited_epoch = reply.state.cycle, reply.state.epoch
        if reply.code == Code.FAILED:
            raise (yield from self._failed(reply.state))
        return reply

    def _report_missing(self, deadline: WaitDeadline, *, must_exist: bool) -> Flow[int]:
        """Report that the object does not exist, or raise if that ends the wait.

        Return the ms until the warning about that is due, or -1.
        """
        if self.epoch:
            raise Replaced(f"{self.keys.id} was deleted while this arrival waited")
        if must_exist:
            raise absent(self.keys)
        return (yield from deadline.report_missing(self.keys))

    def _listen(self, next_change_ms: int, deadline: WaitDeadline) -> Flow[LatchState | None]:
        """Listen until the latch opens, and return its state. Return None when it is time to ask again."""
        now = yield Clock()
        ask_at = now + HEARTBEAT / 1000
        if next_change_ms >= 0:
            ask_at = min(ask_at, now + next_change_ms / 1000)
        while (seconds := min(ask_at, deadline.at) - now) > 0:
            text = yield Listen(self.keys.state, seconds, deadline.call_timeout(now))
            now = yield Clock()
            if text == RESUBSCRIBED:
                return None
            if text is None:
                continue
            try:
                message = Message.parse(text)
            except ValueError as error:  # users may publish anything in their namespace
                reraise_interruption(error)  # do not swallow what a signal handler has raised
                return None
            if message.type in {"reset", "deleted", "defined", "look"}:
                yield from self._object_changed(message, deadline)
                return None
            if (yield from self._opens(message, deadline)):
                return message.state._replace(cycle=self._awaited)
            if message.waiter == self.request:  # Redis has picked this waiter to fetch the progress that it holds back
                ask_at = min(ask_at, now + PROGRESS_INTERVAL)
        return None

    def _object_changed(self, message: Message, deadline: WaitDeadline) -> Flow[None]:
        """Report that the object was reset or deleted. Raises `Replaced` if the wait is for the epoch that ended."""
        self._check_epoch(message.state.epoch if message.type != "deleted" else "")
        if message.type in {"reset", "deleted"}:
            yield from deadline.report(f"{self.keys.id} was {message.type}, waiting for the new one")

    def _opens(self, message: Message, deadline: WaitDeadline) -> Flow[bool]:
        """Return whether the awaited cycle is open, and report progress. Raises `failure`, `Replaced`."""
        message_type, state, _ = message
        if state.epoch < self._awaited_epoch:
            return False  # it was sent before that epoch ended
        self._check_epoch(state.epoch)
        if message_type == "failed":
            raise (yield from self._failed(state))
        if message_type == "progress" and state.cycle == self._awaited:
            yield from deadline.report(self.describe(state))
        return message_type == "open" and state.cycle >= self._awaited

    def _check_epoch(self, epoch: str) -> None:
        """Raise `Replaced` if the wait is for another epoch."""
        if self.epoch and epoch != self.epoch:
            raise Replaced(f"{self.keys.id} was reset or created again while this arrival waited")

    def _failed(self, state: LatchState) -> Flow[Failed]:
        """Return the error for a latch that has failed, with a hint that may need a read of Redis."""
        hint = yield from failure_hint(self.keys)
        return self.failure(f"{self.keys.id} has failed: {state.note}", hint=hint)


def failure_hint(keys: ObjectKeys) -> Flow[str]:
    """Return what to do about a barrier, wait group or gate that has failed."""
    with suppress(Unavailable):  # the failure is certain, and an outage must not replace it
        # Work is *superseded* if a mutex's `onConflict` has skipped or cancelled it in favour of other work.
        if (yield Command(("HGET", keys.meta, "superseded"))) == "1":
            return "the work that it needs was superseded, so this run needs no repair"
        # `coming` has the expected participants, and those that have failed score 0 or less.
        if keys.kind is not Kind.GATE and (yield Command(("ZCOUNT", keys.coming, "-inf", 0))):
            # `reopen` alone would not start the failed work, and only a diagnosis knows whether `rerun` can.
            return f"to see how to repeat the failed work: koncli explain {keys.id} -n {keys.namespace}"
    if keys.kind is Kind.GATE:
        return f"once the cause is fixed: koncli gate reset {keys.target}"
    return f"koncli {keys.kind.key} reopen {keys.target}"


def call_when_created(keys: ObjectKeys, call: Call, exist_ms: int) -> Flow[Answer]:
    """Return the answer to a call that counts something. Wait up to `exist_ms` for its object to exist.

    Raises `NotFound` after that time, `Unavailable`, and `Denied` for a pod that is left over from an earlier run.
    """
    answer: Answer = yield call
    if answer.reply[0] == Code.ABSENT and exist_ms:
        answer = yield from _repeat_until_created(keys, call, exist_ms)
    if answer.reply[0] == Code.ABSENT:
        raise absent(keys)
    if answer.reply[0] == Code.REFUSED:
        raise Denied(
            f"{keys.id} does not count this pod: its Job was deleted, so its work may be that of an earlier run",
            hint="let the new run do the work; if no Job will, apply this pod's Job again",
        )
    return answer


def _repeat_until_created(keys: ObjectKeys, call: Call, exist_ms: int) -> Flow[Answer]:
    """Repeat a call, which counts nothing while its object is absent, until the object exists or the deadline."""
    now = yield Clock()
    deadline = WaitDeadline(keys.id, exist_ms, now)
    deadline.connected()  # Redis has answered that the object is absent
    yield from deadline.report(f"{keys.id} does not exist yet")
    subscribed = False
    while True:
        try:
            if not subscribed:
                yield Subscribe(keys.state, deadline.call_timeout(now))
                subscribed = True
            answer: Answer = yield call
            deadline.connected()
            now = yield Clock()
            if answer.reply[0] != Code.ABSENT or now >= deadline.at:
                return answer
            warn_ms = yield from deadline.report_missing(keys)
            seconds = min(HEARTBEAT, warn_ms if warn_ms > 0 else HEARTBEAT) / 1000
            yield Listen(keys.state, min(seconds, deadline.left(now)), deadline.call_timeout(now))
        except Unavailable as error:
            subscribed = False
            yield from deadline.back_off(error)


def check_replicas(answer: Answer, what: str, remedy: str) -> None:
    """Raise `Unavailable` if too few replicas acknowledged `what`. The `remedy` must be safe to repeat."""
    if answer.acks < answer.replicas:
        raise Unavailable(
            f"{answer.acks} of {answer.replicas} replicas acknowledged {what}: a failover may lose it",
            hint=f"{remedy}, which counts once; or check the replicas",
        )
