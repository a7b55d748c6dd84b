"""Acquire, renew and release permits.

An uncontended acquire is one round trip. A waiter blocks on a list of its own until a function puts a grant there, and
confirms it by renewing it. Following the lease recipe of Gray and Cheriton (1989), the holder counts its TTL from just
before the request was sent. So it never believes in the lease longer than the server does.
"""

from __future__ import annotations

import math
import os
from contextlib import suppress
from enum import StrEnum
from typing import TYPE_CHECKING, Any, Final, NamedTuple, cast

from konductor_core.errors import (
    AlreadyDone,
    AlreadyWaiting,
    Denied,
    Impossible,
    InvalidInput,
    KonductorError,
    LeaseLost,
    NotFound,
    NotHolder,
    Unavailable,
    WaitTimeout,
    WouldBlock,
)
from konductor_core.flows.objects import absent
from konductor_core.flows.steps import (
    BEHIND_SENTINELS,
    CONFIGURED,
    NO_FAILOVER,
    REPORTED,
    Answer,
    Block,
    Call,
    Clock,
    Flow,
    Pause,
    Receive,
    Send,
    Undo,
)
from konductor_core.flows.waiting import CLEANUP_TIMEOUT, MIN_CALL_TIMEOUT, WaitDeadline
from konductor_core.storage import keys
from konductor_core.storage.functions import FUNCTIONS
from konductor_core.storage.reply_codes import Code
from konductor_core.values import durations
from konductor_core.values.guests import guest_of, not_shared
from konductor_core.values.identity import Kind
from konductor_core.values.interruptions import reraise_interruption
from konductor_core.values.process import Owner, new_request_id

if TYPE_CHECKING:
    from konductor_core.storage.keys import ObjectKeys

__all__ = [
    "AcquireRequest",
    "Hold",
    "Released",
    "Reply",
    "acquire",
    "refusal",
    "release",
    "release_call",
    "released",
    "reliable_until",
    "renew",
]

ACQUIRE: Final = FUNCTIONS["permit_acquire"]
CANCEL: Final = FUNCTIONS["permit_cancel"]
RENEW: Final = FUNCTIONS["permit_renew"]
RELEASE: Final = FUNCTIONS["permit_release"]

CLAIM: Final = durations.CLAIM_WINDOW / 1000 - 0.02
"""Seconds for which a claim lasts. The server rounds, and its clock may run a little faster than this one."""

SLEW: Final = 0.0005
LARGEST_SLEW_MS: Final = 128
"""NTP corrects a clock by at most this change of its speed, and by this much. Beyond that it sets the clock."""

EARLY_CHECK: Final = 0.25
"""Seconds before its own next check in which a waiter also checks when it is told of another time. The functions
have noted the first time, and treat a waiter that misses it as dead."""

NO_MESSAGE: Final = "look"
"""Stands for a message when a waiter asks again by itself."""

LONGEST_NUMBER: Final = 20
"""Digits of the numbers in a message."""

STARTED: Final = -2
"""In place of the time to a lease's end: the request counts as a start in the window of a semaphore."""

OWN_TTL: Final = -1
"""As a TTL argument: the object's own, which must not be endless."""

OWN_TTL_OR_ENDLESS: Final = -2
"""As a TTL argument: the object's own, which may be endless, because the lease ends with the holder's pod."""


def reliable_until(since: float, left_ms: int) -> float:
    """Return the moment until which a holder may rely on a lease that ends `left_ms` after `since`.

    Redis may end it a little earlier. Its functions count in whole milliseconds, rounded down. And NTP may speed up
    the one clock while it slows down the other.
    """
    spare_ms = 1 + 2 * min(left_ms * SLEW, LARGEST_SLEW_MS)
    return since + (left_ms - spare_ms) / 1000


class Hold:
    """The lease of one object, as its holder knows it.

    `ttl_ms` is 0 without an end. `is_start` is true for a request that counts as a start: it needs no renewal and no
    release. `deadline` is by the boot clock, infinite without an end. `process` is the ID of the
    process that acquired the lease. `reason` says why it was lost. `confirmation` is a renewal that was sent, and has
    not been answered yet. Until a renewal succeeds, such a hold `is_claim`. `pending_until` is the deadline that an
    unanswered renewal may have given the lease, and `failure` the error of the last one.
    """

    __slots__ = (
        *("confirmation", "deadline", "holder", "is_start", "keys", "permits", "process", "reason", "token"),
        *("failure", "is_claim", "pending_until", "ttl_ms"),
    )

    def __init__(self, keys: ObjectKeys, holder: str, permits: int, token: int, left_ms: int, *, since: float) -> None:
        """Note a lease that ends `left_ms` after the moment `since`, or never if that is negative."""
        self.is_start = left_ms == STARTED
        self.keys = keys
        self.holder = holder
        self.permits = permits
        self.token = token
        if left_ms < 0:
            self.ttl_ms, self.deadline = 0, math.inf
        else:
            self.ttl_ms, self.deadline = left_ms, reliable_until(since, left_ms)
        self.process = os.getpid()
        self.reason = self.failure = ""
        self.is_claim, self.pending_until = False, -math.inf
        self.confirmation: Any = None

    def take_confirmation(self) -> Any:  # noqa: ANN401 - the driver's
        """Return the renewal that was sent and not answered, or None if another thread has taken it."""
        return self.confirmation.pop() if self.confirmation else None

    def has_expired(self, now: float) -> bool:
        """Return whether the deadline has passed, and no unanswered renewal can have moved it."""
        return now >= max(self.deadline, self.pending_until)

    def check_process(self) -> None:
        """Raise `NotHolder` in any process but the one that acquired the lease."""
        if self.process != os.getpid():
            raise NotHolder(
                f"{self.keys.id} is held by another process, from which this one has only a copy of the lease",
                hint="release and renew it there, and acquire a lease of its own in this process",
            )


class AcquireRequest:
    """One request for permits of one or more objects of a namespace, all or nothing.

    `claims` says that the caller may begin with a claim, because a thread or task next to it will confirm it.
    """

    __slots__ = (
        "_others",
        "_tail",
        "began",
        "claims",
        "head",
        "holder",
        "is_waiting",
        "key",
        "objects",
        "permits",
        "request",
    )

    def __init__(
        self,
        objects: tuple[ObjectKeys, ...],
        permits: tuple[int, ...],
        holder: str,
        *,
        ttl_ms: int | None = None,
        endless: bool = False,
        priority: int = 0,
        owner: Owner,
        request: str = "",
        began: float = 0.0,
    ) -> None:
        self.objects = objects
        self.permits = permits
        self.holder = holder
        self.claims = self.is_waiting = False
        self.request = request or new_request_id()
        self.began = began
        self.key = objects[0].meta
        self.head = (self.request, holder)
        own = OWN_TTL_OR_ENDLESS if endless else OWN_TTL
        ttl = own if ttl_ms is None else ttl_ms
        self._others: tuple[str, ...] = ()
        self._tail: tuple[str | int, ...] = (priority, ttl, owner.place, owner.uid, owner.node, permits[0])
        if len(objects) > 1:
            self._others = tuple([each.id for each in objects[1:]])
            self._tail += tuple([part for pair in zip(self._others, permits[1:], strict=True) for part in pair])

    @property
    def lists(self) -> tuple[str, ...]:
        """The lists on which the waiter blocks: its own, and those that any waiter of an object may pop."""
        return (keys.wake(self.objects[0].namespace, self.request), *[each.guard for each in self.objects])

    @property
    def what(self) -> str:
        """The objects' names for messages: `semaphore/x`, or several with commas."""
        return ", ".join(each.id for each in self.objects)

    def named(self, name: str) -> ObjectKeys:
        """Return the keys of the object that a reply names."""
        return next(each for each in self.objects if each.id == name)

    def call(self, mode: str, seconds: float = math.inf) -> Call:
        """Return the call that queues, sends a heartbeat, or confirms a grant. `mode` is try, wait or must-exist."""
        return Call(ACQUIRE, self.key, (*self.head, mode, *self._tail), REPORTED, seconds)

    def cancel(self, reason: str) -> Call:
        """Return the call that leaves every queue and releases what was granted."""
        return Call(CANCEL, self.key, (*self.head, reason, *self._others), seconds=CLEANUP_TIMEOUT)

    def undo(self, error: BaseException) -> Call | None:
        """Return the call that cancels the request after an exception, unless Redis has refused the request."""
        if isinstance(error, (Denied, NotFound, InvalidInput)) and not self.is_waiting:
            return None
        return self.cancel("timeout" if isinstance(error, WaitTimeout) else "cancelled")


class Reply(NamedTuple):
    """The reply to an acquire, without the leases of a grant."""

    code: str
    next_change_ms: int
    object: str
    position: int
    waiting: int
    in_use: int
    permits: int
    now_ms: str = ""
    """The server's time of a reply to a waiter."""
    retry_after_ms: int = -1
    """Of a refused try: the time until enough starts have left the windows of its objects; -1 without a window."""
    share: int = 0
    cap: int = 0
    """The permits that the holder's namespace uses, and the object's `maxPerNamespace`; 0 if it has none."""
    sent: float = 0.0
    """The moment of the boot clock just before the request was sent."""

    def describe(self) -> str:
        """Return the progress of a queued request."""
        if self.permits == 0:
            return f"{self.object} is paused (0 permits), position {self.position} in the queue"
        return f"position {self.position} in the queue, {self.usage}"

    @property
    def usage(self) -> str:
        """The usage of the object, in the words of its kind."""
        kind = self.object.partition("/")[0]
        if kind == Kind.ONCE.key:
            return "it is running" if self.in_use else "it is not running"
        if kind == Kind.SEMAPHORE.key:
            share = f", {self.share}/{self.cap} by this namespace" if self.cap else ""
            return f"{self.in_use}/{self.permits} permits in use{share}"
        if kind == Kind.RWMUTEX.key and self.in_use:
            return "1 writing" if self.in_use == self.permits else f"{self.in_use} reading"
        return "it is held" if self.in_use else "it is free"


def acquire(request: AcquireRequest, timeout_ms: int | None, *, must_exist: bool = False) -> Flow[list[Hold]]:
    """Acquire the permits, and return a hold of each object. Waits without end for a timeout of None, tries once for 0.

    Raises `WouldBlock` (a try, or a lease that cannot grow), `WaitTimeout`, `Impossible`, `NotFound` (a try or
    `must_exist`), `AlreadyWaiting`, `Denied`, `Unavailable`. After an error nothing is held or queued.
    """
    mode = "try" if timeout_ms == 0 else "must-exist" if must_exist else "wait"
    yield Undo(request.undo)
    began = request.began or (yield Clock())
    seconds = max(MIN_CALL_TIMEOUT, timeout_ms / 1000) if timeout_ms else NO_FAILOVER if timeout_ms == 0 else math.inf
    result: list[Hold] | Reply | Unavailable
    try:
        answer = yield request.call(mode, seconds)
    except Unavailable as error:
        result = error
    else:
        result = _read(request, mode, answer)
        if isinstance(result, list):
            return result
    return (yield from _wait(request, mode, result, WaitDeadline(request.what, timeout_ms, began)))


def _send(request: AcquireRequest, mode: str, seconds: float) -> Flow[list[Hold] | Reply | Unavailable]:
    """Send the request once. Return the holds if it was granted, else the reply or the error."""
    try:
        answer = yield request.call(mode, seconds)
    except Unavailable as error:
        return error
    return _read(request, mode, answer)


def _read(request: AcquireRequest, mode: str, answer: Answer) -> list[Hold] | Reply:
    """Return the holds if the request was granted, else the reply."""
    if answer.reply[0] == Code.GRANTED:
        holds = _holds(request, answer)
        if mode == "try" or answer.received < min([hold.deadline for hold in holds]):
            return holds  # otherwise this process was stopped for longer than the TTL
        for hold in holds:
            if 0 < hold.ttl_ms < durations.MIN_TTL:
                raise InvalidInput(
                    f"{hold.keys.id} has a ttl of {hold.ttl_ms}ms, which passes before a waiter knows of its grant",
                    hint=f"give it a ttl of at least {durations.MIN_TTL}ms",
                )
    return Reply(*answer.reply[: 8 if answer.reply[0] == Code.GRANTED else 11])._replace(sent=answer.sent)


def _holds(request: AcquireRequest, answer: Answer) -> list[Hold]:
    if answer.acks < answer.replicas:
        raise Unavailable(
            f"{answer.acks} of {answer.replicas} replicas acknowledged the grant of {request.what}: it was given back",
            hint="check the replicas, or lower KONDUCTOR_MIN_REPLICAS",
        )
    grants, sent, holder = iter(answer.reply[7:]), answer.sent, request.holder
    return [
        Hold(each, holder, permits, int(token), left_ms, since=sent)
        for each, permits, token, left_ms in zip(request.objects, request.permits, grants, grants, strict=True)
    ]


def _wait(request: AcquireRequest, mode: str, result: Reply | Unavailable, deadline: WaitDeadline) -> Flow[list[Hold]]:
    """Wait until the request is granted. `result` is that of sending it the first time."""
    while True:
        if isinstance(result, Unavailable):
            yield from deadline.back_off(result)
            now = yield Clock()
        else:
            deadline.connected()
            message = yield from _queue(request, mode, result, deadline)
            now = yield Clock()
            deadline.check(now)
            claim = yield from _claim(request, result, message, now)
            if claim:
                return [claim]
        held = yield from _send(request, mode, deadline.call_timeout(now))
        if isinstance(held, list):
            return held
        result = held


def _claim(request: AcquireRequest, asked: Reply, message: str, now: float) -> Flow[Hold | None]:
    """Confirm a grant to a waiter by renewing it. Return its hold, or None if the request must be sent again.

    With `request.claims`, the hold is returned as soon as the renewal was sent. Until the reply has come it lasts for
    the rest of the claim window. The message has the server's time of the grant, and the reply `asked` that of the last
    call. The server ran that call after it was sent, so the grant was made after `asked.sent` plus the difference.
    """
    word, *numbers = message.split(" ")
    if (
        word != "granted"
        or len(numbers) != 3
        or not all(each.isdecimal() and len(each) <= LONGEST_NUMBER for each in (*numbers, asked.now_ms))
    ):
        return None  # also for the message of an earlier release, which has only the token
    granted_ms, token, ttl_ms = map(int, numbers)
    left = min(now, asked.sent + (granted_ms - int(asked.now_ms)) / 1000) + CLAIM - now
    if left < CLAIM / 2:
        return None  # this process was stopped for long
    hold = Hold(request.objects[0], request.holder, request.permits[0], token, ttl_ms, since=now)
    renewal = yield Send(_renewal(hold.keys, hold.holder, token, ttl_ms))
    if request.claims and renewal and ttl_ms:
        hold.is_claim, hold.pending_until = True, hold.deadline
        hold.deadline, hold.confirmation = min(hold.deadline, now + left), [renewal]
        return hold
    with suppress(KonductorError):
        hold = yield from renew(hold.keys, hold.holder, token, ttl_ms, MIN_CALL_TIMEOUT, renewal)
        now = yield Clock()
        if now < hold.deadline:
            return hold
    return None


def _queue(request: AcquireRequest, mode: str, reply: Reply, deadline: WaitDeadline) -> Flow[str]:
    """Wait until the request should be sent again; return the message that says so. Raises the error for a refusal."""
    if reply.code == Code.GRANTED:
        return NO_MESSAGE  # it expired before this process noticed
    if mode == "try":
        raise refusal(request, reply)
    if reply.code == Code.PROBING:
        now = yield Clock()
        yield Pause(min(reply.next_change_ms / 1000, deadline.left(now)))
        return NO_MESSAGE
    request.is_waiting = reply.code == Code.QUEUED or (reply.code == Code.ABSENT and mode == "wait")
    if reply.code == Code.QUEUED:
        yield from deadline.report(reply.describe())
    elif reply.code == Code.ABSENT and mode == "wait":
        next_change_ms = yield from deadline.report_missing(request.named(reply.object))
        reply = reply._replace(next_change_ms=next_change_ms)
    else:
        raise refusal(request, reply)
    return (yield from _block(request, reply, deadline))


def _block(request: AcquireRequest, reply: Reply, deadline: WaitDeadline) -> Flow[str]:
    """Block until a function sends a message, which is returned, or the next check or a heartbeat is due."""
    now = yield Clock()
    check_at = _moment(now, reply.next_change_ms)
    beat_at = now + durations.HEARTBEAT / 1000
    while True:
        seconds = min(check_at, beat_at, deadline.at) - now
        if seconds <= 0:
            return NO_MESSAGE
        try:
            message = yield Block(request.lists, seconds, deadline.call_timeout(now))
        except Unavailable as error:
            yield from deadline.back_off(error)
            return NO_MESSAGE
        now = yield Clock()
        if message is None:
            continue
        word, _, rest = message.partition(" ")
        if word == "deleted":
            yield from deadline.report(f"{reply.object} was deleted, waiting for a new one")
        if word not in {"arm", "watch"} or now >= check_at - EARLY_CHECK:
            return str(message)
        try:
            check_at = _moment(now, int(rest))
        except (ValueError, OverflowError) as error:  # users may write anything into the lists of their namespace
            reraise_interruption(error)
            return NO_MESSAGE
        if word == "arm":
            reply = reply._replace(position=1)
            yield from deadline.report(reply.describe())


def _moment(now: float, ms: int) -> float:
    return math.inf if ms < 0 else now + ms / 1000


def refusal(request: AcquireRequest, reply: Reply) -> KonductorError:
    """Return the error for a reply that is neither a grant nor a place in the queue."""
    name = reply.object
    if reply.code == Code.ABSENT:
        return absent(request.named(name))
    if reply.code == Code.DONE:
        return AlreadyDone(f"{name} is done already", hint=f"koncli {name.replace('/', ' status ', 1)} says by whom")
    if reply.code == Code.IMPOSSIBLE:
        return _impossible(request, reply)
    if reply.code == Code.DUPLICATE:
        return AlreadyWaiting(
            f"holder {request.holder} is already waiting for {name} in another process",
            hint="give this one a holder of its own, or wait for the other",
        )
    if reply.code == Code.FIXED:
        return _fixed(request, name)
    if reply.code == Code.ENDLESS:
        return InvalidInput(
            f"{name} has leases with ttl 0, and no pod is known whose end releases them",
            hint="give a ttl, or insist with --force (force=True)",
        )
    return _denial(request, reply)


def _denial(request: AcquireRequest, reply: Reply) -> KonductorError:
    """Return the error for a valid request that gets no permits now."""
    name, held = reply.object, f"{reply.usage}, {reply.waiting} waiting"
    if reply.code == Code.UNINVITED:
        host = request.objects[0].namespace
        return not_shared(host, guest_of(request.holder, host))
    if reply.code == Code.CANCELLED:
        return Denied(f"the request for {name} was cancelled")
    if reply.permits == 0:
        held = f"paused (0 permits), {reply.waiting} waiting"
    error = WouldBlock(f"{name} would block: {held}", hint="wait with a timeout above 0")
    if reply.retry_after_ms >= 0:
        error.retry_after = reply.retry_after_ms / 1000
        error.hint = f"try again in {durations.about(reply.retry_after_ms)}, or {error.hint}"
    return error


def _fixed(request: AcquireRequest, name: str) -> Denied:
    """Return the error for a holder that already has a lease of another size, which its kind cannot change."""
    if len(request.objects) == 1 and request.objects[0].kind is Kind.RWMUTEX:
        before, after = ("reads", "write") if request.permits[0] > 1 else ("writes", "read")
        return Denied(
            f"holder {request.holder} {before} {name} and asks to {after}: the mode of a lock cannot change",
            hint="unlock it first, and check again afterwards: another holder may write in between",
        )
    return Denied(f"holder {request.holder} already holds {name} in another way", hint="release it first")


def _impossible(request: AcquireRequest, reply: Reply) -> Impossible:
    """Return the error for a request that exceeds the permits of an object, or those of each namespace."""
    asked = max(n for o, n in zip(request.objects, request.permits, strict=True) if o.id == reply.object)
    most, each = (reply.cap, " for each namespace") if 0 < reply.cap < reply.permits else (reply.permits, "")
    return Impossible(f"{reply.object} has {most} permit{'s' if most > 1 else ''}{each}: {asked} can never be granted")


def _renewal(keys: ObjectKeys, holder: str, token: int | None, ttl_ms: int | None, seconds: float = math.inf) -> Call:
    args = (holder, "" if token is None else token, -1 if ttl_ms is None else ttl_ms)
    return Call(RENEW, keys.meta, args, CONFIGURED, seconds)


def renew(  # noqa: PLR0917 - the arguments of the call, and how it is made
    keys: ObjectKeys,
    holder: str,
    token: int | None,
    ttl_ms: int | None,
    seconds: float = math.inf,
    sent: object = None,
) -> Flow[Hold]:
    """Renew the lease. A TTL of None keeps the one it had. With `sent`, the call was sent before.

    Raises `LeaseLost` if the holder does not hold it, `NotFound`, `Unavailable` (at the latest after `seconds`).
    """
    answer = yield Receive(sent, seconds) if sent else _renewal(keys, holder, token, ttl_ms, seconds)
    code, _, current, left, permits = answer.reply
    if code == Code.ABSENT:
        raise absent(keys)
    if code != Code.RENEWED:
        raise LeaseLost(f"{keys.id} is not held by {holder}: it never was, has ended or was given to another")
    return Hold(keys, holder, permits, int(current), left, since=answer.sent)


class Released(StrEnum):
    """The state in which a release found the lease."""

    RELEASED = "released"
    COUNTED = "counted"
    """The semaphore has a window: nothing is held, and starts stay counted."""
    EXPIRED = "expired"
    NOT_HELD = "not-held"

    @property
    def was_lost(self) -> bool:
        """True if the lease had ended before the release."""
        return self in {Released.EXPIRED, Released.NOT_HELD}


_RELEASED: Final = {outcome.value: outcome for outcome in Released}


def release_call(
    keys: ObjectKeys,
    holder: str,
    token: int | None = None,
    event: str = "released",
    *,
    detail: str = "",
    seconds: float = math.inf,
) -> Call:
    """Return the call that releases the holder's lease. Repeating it does no harm.

    The object's history names it `event`, with this `detail`.
    """
    arguments = (new_request_id(), holder, "" if token is None else token, event, detail)
    return Call(RELEASE, keys.meta, arguments, BEHIND_SENTINELS, seconds)


def call_after(sent: object, call: Call) -> Flow[Answer]:
    """Make a call on the connection on which another one was sent, whose reply does not matter any more."""
    try:
        return cast("Answer", (yield Receive(sent, min(call.seconds, MIN_CALL_TIMEOUT), call)))
    except Unavailable:
        return cast("Answer", (yield call))


def released(answer: Answer) -> Released:
    """Return the state in which the call to release found the lease."""
    code = answer.reply[0]
    return Released.NOT_HELD if code == Code.ABSENT else _RELEASED[code]


def release(
    keys: ObjectKeys, holder: str, token: int | None = None, event: str = "released", *, detail: str = ""
) -> Flow[Released]:
    """Release the holder's lease, and return the state in which it was. Raises `NotFound`, `Unavailable`."""
    answer = yield release_call(keys, holder, token, event, detail=detail)
    if answer.reply[0] == Code.ABSENT:
        raise absent(keys)
    return released(answer)
