"""The flows that acquire, renew and release permits.

An acquire that need not wait is one round trip. A waiter blocks on a list of its own until a Redis Function puts a
grant there. Such a grant is only a *claim* for a few seconds, because the waiter may be dead; the waiter confirms it by
renewing it.

Following the lease recipe of Gray and Cheriton (1989), the holder counts its TTL from just before the request was sent.
So it never believes in the lease for longer than the server does.

A `mode` is `try`, `wait`, or `must-exist` for a wait that fails if the object does not exist.

Several pods or clients may share a lease under one holder name: they are its *members*. A member *gives way* to a
client if it loses its share of the lease to that client, as an ended process does. A *hold* is a lease that belongs to
a whole Job or pipeline run.
"""

import math
import os
import shlex
from contextlib import suppress
from enum import StrEnum
from typing import TYPE_CHECKING, Any, Final, Literal, NamedTuple, cast

from konductor_core.errors import (
    InvalidInput,
    KonductorError,
    LeaseLost,
    NotHolder,
    Unavailable,
)
from konductor_core.flows.acquisition.refusals import evicted, exceeded, refusal, refuse_second_script
from konductor_core.flows.acquisition.requests import AcquireReply, AcquireRequest
from konductor_core.flows.protocol.named_fields import to_record
from konductor_core.flows.protocol.objects import absent
from konductor_core.flows.protocol.script_calls import KeptByOthers, call_for_script
from konductor_core.flows.protocol.steps import (
    BEHIND_SENTINELS,
    CONFIGURED,
    HEARTBEAT_DUE,
    KEPT,
    NO_FAILOVER,
    RESUBSCRIBED,
    Answer,
    Block,
    Call,
    Clock,
    Flow,
    Lane,
    Receive,
    Send,
    Sleep,
    Undo,
)
from konductor_core.flows.protocol.waiting import MIN_CALL_TIMEOUT, WaitDeadline
from konductor_core.storage.functions import FUNCTIONS
from konductor_core.storage.reply_codes import Code
from konductor_core.values import durations
from konductor_core.values.identity import Kind
from konductor_core.values.interruptions import reraise_interruption
from konductor_core.values.members import MEMBERS_LIMIT, Sharing, member_name
from konductor_core.values.process import new_request_id

if TYPE_CHECKING:
    from konductor_core.settings.scripts import Script
    from konductor_core.storage.keys import ObjectKeys
    from konductor_core.values.process import Owner
    from konductor_core.values.results import Result

__all__ = [
    "AcquireReply",
    "AcquireRequest",
    "KeptByOthers",
    "LeaseState",
    "Released",
    "ReleasedByPod",
    "Releaser",
    "acquire",
    "leave_call",
    "refusal",
    "release",
    "release_call",
    "release_others",
    "released",
    "reliable_until",
    "renew",
]

RENEW: Final = FUNCTIONS["permit_renew"]
RELEASE: Final = FUNCTIONS["permit_release"]

CLAIM: Final = durations.CLAIM_WINDOW / 1000 - 0.02
"""Seconds for which a claim lasts. The server rounds, and its clock may run a little faster than this one."""

SLEW: Final = 0.0005
"""NTP changes the speed of a clock by at most this fraction."""
LARGEST_SLEW_MS: Final = 128
"""NTP corrects at most so many milliseconds by changing the speed. For a larger error it sets the clock."""

EARLY_CHECK: Final = 0.25
"""A waiter whose planned check is at most so many seconds away checks at once when it is told of another time.

The Redis Functions have noted the planned time, and treat a waiter that misses it as dead.
"""

NO_MESSAGE: Final = "look"
"""Stands for a message when a waiter asks again by itself."""

NEAR_FRONT: Final = 10
"""Up to this position, a waiter's check for an expiry is urgent. The waiters behind only stand in for dead ones."""
FAR_BACK: Final = 1000
"""With so many waiters ahead, a shared heartbeat can keep a waiter's place. `permit_stay` has the same number."""

LONGEST_NUMBER: Final = 20
"""The most digits of a number in a message. Users may write anything into the lists of their namespace."""

ADOPTED: Final = "adopted"
"""What Redis names in place of a client if a process that is no member keeps a lease, and renews it by its token."""

STARTED: Final = -2
"""What Redis sends in place of the time to a lease's end if the request counts as a start in a semaphore's window."""


def reliable_until(since: float, left_ms: int) -> float:
    """Return the moment until which a holder may rely on a lease that ends `left_ms` after `since`.

    Redis may end it a little earlier. Its functions count in whole milliseconds, rounded down. And NTP may speed up
    the one clock while it slows down the other.
    """
    spare_ms = 1 + 2 * min(left_ms * SLEW, LARGEST_SLEW_MS)
    return since + (left_ms - spare_ms) / 1000


class ReleasedByPod(LeaseLost):
    """A container of the pod has released the lease of an annotation, which the pod's sidecar was to renew."""


class LeaseState:
    """The lease of one object, as its holder knows it. All moments are seconds of the boot clock."""

    __slots__ = (
        *("confirmation", "deadline", "holder", "is_start", "keys", "permits", "process", "reason", "token"),
        *("failure", "is_claim", "may_be_replaced", "member", "pending_until", "sharing", "slots", "ttl_ms"),
        *("ends_with_pod", "is_limited", "result"),
    )

    def __init__(self, keys: ObjectKeys, holder: str, permits: int, token: int, left_ms: int, since: float) -> None:  # noqa: PLR0917 - a keyword is slower
        """Note a lease that ends `left_ms` after the moment `since`, or never if that is negative."""
        self.is_start = left_ms == STARTED
        """True if the request only counts as a start in a window. It then needs no renewal and no release."""
        self.keys = keys
        self.holder = holder
        self.permits = permits
        self.token = token
        # The holder may rely on the lease until `deadline`. A lease without an end has a `ttl_ms` of 0.
        if left_ms < 0:
            self.ttl_ms, self.deadline = 0, math.inf
        else:
            self.ttl_ms, self.deadline = left_ms, reliable_until(since, left_ms)
        self.process = os.getpid()
        """The ID of the process that acquired the lease."""
        self.reason = ""
        """Why the lease was lost. Empty while it is held."""
        self.failure = ""
        """The error of the last renewal, if that has failed."""
        self.is_claim = False
        """True from a grant to a waiter until a renewal has confirmed that grant."""
        self.pending_until = -math.inf
        """The deadline that an unanswered renewal may have given the lease."""
        self.confirmation: Any = None
        """A list with the confirming renewal that was sent and not answered yet. One `pop` takes it atomically."""
        self.member: str | None = None
        """The member for which the lease is renewed and released. None stands for all members."""
        self.sharing: Sharing | None = None
        """Which other clients of the holder give way. None unless a client's own acquire has made the lease."""
        self.result: Result | None = None
        """The result of the work, which the release records."""
        self.may_be_replaced = False
        """True if the lease is of a mutex with `onConflict: Replace`."""
        self.is_limited = False
        """True if the lease may have a `maxHold`."""
        self.ends_with_pod = False
        """True if the controller deletes the lease's pod when the lease exceeds `maxHold`."""
        self.slots: tuple[str, ...] = ()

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


def acquire(request: AcquireRequest, timeout_ms: int | None, *, must_exist: bool = False) -> Flow[list[LeaseState]]:
    """Acquire the permits; return a lease of each object. Waits without end for a timeout of None, tries once for 0.

    Raises `WouldBlock` (a try, or a lease that cannot grow), `WaitTimeout`, `Impossible`, `NotFound` (a try or
    `must_exist`), `AlreadyWaiting`, `Denied`, `Superseded`, `Unavailable`, and `LeaseLost` for a hold. After an error
    nothing is held or queued.
    """
    if timeout_ms == 0:
        mode = "try"
        seconds = NO_FAILOVER
    else:
        mode = "must-exist" if must_exist else "wait"
        seconds = max(MIN_CALL_TIMEOUT, timeout_ms / 1000) if timeout_ms else math.inf
    yield Undo(request.undo)
    began = request.began or (yield Clock())

    # The first call repeats the lines of `_send`: most acquires end here, and another generator would slow them.
    result: list[LeaseState] | AcquireReply | Unavailable
    try:
        answer = yield request.call(mode, seconds)
        if answer.reply[0] == Code.HELD:
            answer = yield from _resume(request, mode, seconds, answer)
    except Unavailable as error:
        result = error
    else:
        result = _read(request, mode, answer)
        if isinstance(result, list):
            return result
    return (yield from _wait(request, mode, result, WaitDeadline(request.what, timeout_ms, began)))


def _send(
    request: AcquireRequest, mode: str, seconds: float, lane: Lane
) -> Flow[list[LeaseState] | AcquireReply | Unavailable]:
    """Send the request once. Return the leases if it was granted, else the reply or the error."""
    try:
        answer = yield request.call(mode, seconds, lane)
        if answer.reply[0] == Code.HELD:
            answer = yield from _resume(request, mode, seconds, answer)
    except Unavailable as error:
        return error
    return _read(request, mode, answer)


def _resume(request: AcquireRequest, mode: str, seconds: float, answer: Answer) -> Flow[Answer]:
    """Send the request again after the reply `held`, and name the other clients of its holder that have ended."""
    # `held` means that other clients hold the lease under the same name. `succeed` makes this one their successor.
    # A script gets that reply again if a further script has come meanwhile.
    while answer.reply[0] == Code.HELD:
        clients = AcquireReply.parse(answer.reply).clients
        refuse_second_script(request, clients)
        request.succeed(clients)
        answer = yield request.call(mode, seconds, Lane.ORDINARY)
    return answer


def _read(request: AcquireRequest, mode: str, answer: Answer) -> list[LeaseState] | AcquireReply:
    """Return the leases if the request was granted, else the reply."""
    if answer.reply[0] == Code.GRANTED:
        leases = _leases(request, answer)
        for lease in leases:
            if answer.received >= lease.deadline and mode != "try":
                break  # this process was stopped for longer than the TTL
        else:
            return leases
        for lease in leases:
            if 0 < lease.ttl_ms < durations.MIN_TTL:
                raise InvalidInput(
                    f"{lease.keys.id} has a ttl of {lease.ttl_ms}ms, which passes before a waiter knows of its grant",
                    hint=f"give it a ttl of at least {durations.MIN_TTL}ms",
                )
        return AcquireReply(Code.GRANTED, -1)  # a grant without leases: `_queue` has the request sent again at once
    reply = AcquireReply.parse(answer.reply, answer.sent)
    # Only after an acquire does the driver read the count of evicted keys, so a renewal must not confirm the grant.
    # Nor must a renewal that may pass on a former master.
    return reply._replace(must_ask=1) if answer.eviction or answer.must_ask else reply


def _leases(request: AcquireRequest, answer: Answer) -> list[LeaseState]:
    """Return the leases in a grant.

    Raises `Unavailable` if too few replicas have the grant, or Redis has evicted keys. The `Undo` then cancels it.
    """
    if answer.eviction and answer.eviction.evicted_keys and not request.is_election:
        raise evicted(request.what, answer.eviction)
    if answer.acks < answer.replicas:
        raise Unavailable(
            f"{answer.acks} of {answer.replicas} replicas acknowledged the grant of {request.what}: it was given back",
            hint="check the replicas, or lower KONDUCTOR_MIN_REPLICAS",
        )
    # The reply is `code next_change_ms`, then `token left_ms` for each object, then optional `name value` pairs.
    end_of_grants = 2 + 2 * len(request.objects)
    leases = []
    for index, keys in enumerate(request.objects):
        token, left_ms = answer.reply[2 + 2 * index : 4 + 2 * index]
        lease = LeaseState(keys, request.holder, request.permits[index], int(token), left_ms, answer.sent)
        lease.member, lease.sharing = request.member, request.sharing
        leases.append(lease)
    if len(answer.reply) > end_of_grants:
        extras = to_record(answer.reply, end_of_grants)
        for index, lease in enumerate(leases):
            lease.may_be_replaced = "replaceable" in extras and lease.keys.kind is Kind.MUTEX
            lease.is_limited = "limited" in extras
            if "slots" in extras:
                lease.slots = tuple(extras["slots"][index].split())
    return leases


def _wait(
    request: AcquireRequest, mode: str, result: AcquireReply | Unavailable, deadline: WaitDeadline
) -> Flow[list[LeaseState]]:
    """Wait until the request is granted. `result` is that of sending it the first time."""
    while True:
        if isinstance(result, Unavailable):
            lane = Lane.WAITING if request.is_waiting else Lane.JOINING
            yield from deadline.back_off(result)
            now = yield Clock()
        else:
            deadline.connected()
            message = yield from _queue(request, mode, result, deadline)
            now = yield Clock()
            deadline.check(now)
            claim = yield from _claim(request, result, message, now)
            if claim:
                claim.sharing = request.sharing
                return [claim]
            # After any other message, the call may confirm a grant.
            lane = Lane.WAITING if message in {HEARTBEAT_DUE, RESUBSCRIBED} else Lane.ORDINARY
        next_result = yield from _send(request, mode, deadline.call_timeout(now), lane)
        if isinstance(next_result, list):
            return next_result
        result = next_result


def _claim(request: AcquireRequest, asked: AcquireReply, message: str, now: float) -> Flow[LeaseState | None]:
    """Confirm a grant to a waiter by renewing it. Return its lease, or None if the request must be sent again.

    With `request.claims`, the lease is returned as soon as the renewal was sent. Until the reply has come, the lease
    lasts for the rest of the claim window.

    That rest must be known by this machine's clock. The `message` has the server's time of the grant, and the reply
    `asked` has the server's time of the last call. The server ran that call after it was sent, so the grant was made
    after `asked.sent` plus the difference of those two times.
    """
    message_type, *numbers = message.split(" ")
    if (
        message_type != "granted"
        or len(numbers) != 3
        or asked.must_ask
        or not all(number.isdecimal() and len(number) <= LONGEST_NUMBER for number in (*numbers, asked.now_ms))
    ):
        return None
    granted_ms, token, ttl_ms = map(int, numbers)
    earliest_grant = asked.sent + (granted_ms - int(asked.now_ms)) / 1000
    claim_left = min(now, earliest_grant) + CLAIM - now
    if claim_left < CLAIM / 2:
        return None  # this process was stopped for long
    lease = LeaseState(request.objects[0], request.holder, request.permits[0], token, ttl_ms, since=now)
    lease.member = request.member
    renewal = yield Send(_renewal(lease.keys, lease.holder, token, ttl_ms, member=lease.member))
    if request.claims and renewal and ttl_ms:
        lease.is_claim = True
        lease.pending_until = lease.deadline
        lease.deadline = min(lease.deadline, now + claim_left)
        lease.confirmation = [renewal]
        return lease
    with suppress(KonductorError):
        lease = yield from renew(
            lease.keys, lease.holder, token, ttl_ms, MIN_CALL_TIMEOUT, renewal, member=lease.member
        )
        now = yield Clock()
        if now < lease.deadline:
            return lease
    return None


def _queue(request: AcquireRequest, mode: str, reply: AcquireReply, deadline: WaitDeadline) -> Flow[str]:
    """Wait until the request should be sent again; return the message that says so. Raises the error for a refusal."""
    if reply.code == Code.GRANTED:
        return NO_MESSAGE  # it expired before this process noticed
    if mode == "try":
        raise refusal(request, reply)
    if reply.code == Code.PROBING:  # the request cannot queue yet, and must ask again after `next_change_ms`
        if reply.predecessor or reply.overdue:
            yield from deadline.report(reply.usage)
        now = yield Clock()
        yield Sleep(min(reply.next_change_ms / 1000, deadline.left(now)))
        return NO_MESSAGE
    is_queued = reply.code == Code.QUEUED or (reply.code == Code.ABSENT and mode == "wait")
    if not is_queued:
        # `is_waiting` stays as it is. A request that has waited must be cancelled, which wakes the other requests of
        # its holder that wait behind it.
        raise refusal(request, reply)
    request.is_waiting = True
    if reply.code == Code.QUEUED:
        yield from deadline.report(reply.describe())
    else:
        next_change_ms = yield from deadline.report_missing(request.named(reply.object))
        reply = reply._replace(next_change_ms=next_change_ms)
    return (yield from _block(request, reply, deadline))


def _block(request: AcquireRequest, reply: AcquireReply, deadline: WaitDeadline) -> Flow[str]:
    """Block until a Redis Function sends a message, or the next check or a heartbeat is due. Return the message."""
    now = yield Clock()
    check_at = _moment(now, reply.next_change_ms)
    heartbeat_at = now + durations.HEARTBEAT / 1000
    is_far_back = reply.position > FAR_BACK and len(request.objects) == 1
    while True:
        seconds = min(check_at, heartbeat_at, deadline.at) - now
        if seconds <= 0:
            return NO_MESSAGE if now >= check_at and reply.position <= NEAR_FRONT else HEARTBEAT_DUE
        try:
            message = yield Block(
                request.objects[0].namespace,
                request.request,
                request.lists,
                seconds,
                deadline.call_timeout(now),
                is_far_back=is_far_back,
            )
        except Unavailable as error:
            yield from deadline.back_off(error)
            return NO_MESSAGE
        now = yield Clock()
        if message == KEPT:  # the driver sends this waiter's heartbeats from now on
            heartbeat_at = math.inf
            is_far_back = False
        if message in {None, KEPT}:
            continue
        message_type, _, ms_text = message.partition(" ")
        if message_type == "deleted":
            yield from deadline.report(f"{reply.object} was deleted, waiting for a new one")
        # `arm <ms>`, for the head of the queue, and `watch <ms>` only set the time of the next check, unless a check is
        # about to be due. Any other message, such as `granted`, is returned at once.
        if message_type not in {"arm", "watch"} or now >= check_at - EARLY_CHECK:
            return str(message)
        try:
            check_at = _moment(now, int(ms_text))
        except (ValueError, OverflowError) as error:  # users may write anything into the lists of their namespace
            reraise_interruption(error)  # do not swallow what a signal handler has raised
            return NO_MESSAGE
        if message_type == "arm":
            reply = _at_head(reply)
            yield from deadline.report(reply.describe())


def _at_head(reply: AcquireReply) -> AcquireReply:
    """Return the last reply of a waiter that has learnt that it is the head of the queue now."""
    if reply.position > 1:  # a waiter ahead may have replaced the holder
        return reply._replace(position=1, held_by="")
    return reply


def _moment(now: float, ms: int) -> float:
    """Return the moment `ms` after `now`, or infinity for a negative `ms`, which stands for never."""
    return math.inf if ms < 0 else now + ms / 1000


def _renewal(
    keys: ObjectKeys,
    holder: str,
    token: int | None,
    ttl_ms: int | None,
    seconds: float = math.inf,
    *,
    member: str | None,
    ends_with_pod: bool = False,
    by_name: bool = False,
) -> Call:
    """Return the call that renews a lease. `renew` describes the arguments."""
    args: tuple[str | int, ...] = (holder, "" if token is None else token, -1 if ttl_ms is None else ttl_ms)
    # Three optional arguments follow by position: the member, a 1 for `ends_with_pod`, and a 1 for `by_name`.
    if member:
        args += (member,)
        if ends_with_pod:  # the lease of an annotation, whose release is never retried
            args += (1,)
        elif by_name:
            args += ("", 1)
    return Call(RENEW, keys.meta, args, CONFIGURED, seconds)


def renew(  # noqa: PLR0917 - the arguments of the call, and how it is made
    keys: ObjectKeys,
    holder: str,
    token: int | None,
    ttl_ms: int | None,
    seconds: float = math.inf,
    sent: object = None,
    *,
    member: str | None = None,
    ends_with_pod: bool = False,
    by_name: bool = False,
) -> Flow[LeaseState]:
    """Renew the lease for one member, or for all. A TTL of None keeps the one it had.

    With `sent`, the call was sent before. With `by_name`, the `member` may be that of another caller in the same pod
    or host, so Redis refuses the retry of that caller's release from now on.
    Raises `LeaseLost` if the holder does not hold it, `NotFound`, `Unavailable` (at the latest after `seconds`).
    """
    if sent:
        answer = yield Receive(sent, seconds)
    else:
        answer = yield _renewal(
            keys, holder, token, ttl_ms, seconds, member=member, ends_with_pod=ends_with_pod, by_name=by_name
        )
    code, _, current, left, permits, *slots = answer.reply
    if code == Code.ABSENT:
        raise absent(keys)
    if code == Code.REFUSED:
        raise exceeded(keys.id, holder, int(left))
    if code == Code.RELEASED:
        raise ReleasedByPod(f"{keys.id} is not held by {holder}: its pod has released it")
    if code != Code.RENEWED:
        raise LeaseLost(f"{keys.id} is not held by {holder}: it never was, has ended or was given to another")
    lease = LeaseState(keys, holder, permits, int(current), left, since=answer.sent)
    lease.member = member
    if slots:
        lease.slots = tuple(slots[0].split())
    return lease


class Released(StrEnum):
    """The state in which a release found the lease."""

    RELEASED = "released"
    """The call has ended the lease."""
    COUNTED = "counted"
    """The semaphore has a window: nothing is held, and starts stay counted."""
    LEFT = "left"
    """The caller has left the lease, and another client or pod keeps it under the same holder."""
    EXPIRED = "expired"
    """The lease had expired before the call."""
    NOT_HELD = "not-held"
    """The holder had no such lease."""

    @property
    def was_lost(self) -> bool:
        """True if the lease had ended before the release."""
        return self in _LOST


_LOST: Final = frozenset({Released.EXPIRED, Released.NOT_HELD})
_RELEASED: Final = {outcome.value: outcome for outcome in Released} | {Code.ABSENT.value: Released.NOT_HELD}


def release_call(
    keys: ObjectKeys,
    holder: str,
    token: int | None = None,
    event: str = "released",
    *,
    detail: str = "",
    seconds: float = math.inf,
    member: str | None = None,
    result: str = "",
) -> Call:
    """Return the call that releases the holder's lease, or by which a `member` leaves it. It may be repeated.

    The object's history names it `event`, with this `detail` and the `result` of the work.
    """
    arguments: tuple[str | int, ...] = (new_request_id(), holder, "" if token is None else token, event, detail)
    if result:
        arguments += (member or "", "", result)  # without a scope, only that member leaves
    elif member:
        arguments += (member,)
    return Call(RELEASE, keys.meta, arguments, BEHIND_SENTINELS, seconds)


def leave_call(lease: LeaseState, seconds: float, scope: str, request: str) -> Call:
    """Return the call by which a member leaves its lease. `request` is the ID of the call.

    With the `scope` "client", all acquires of its client leave. With "retry", the member leaves only if no other
    caller may rely on it. An empty scope means just the member.
    """
    arguments: tuple[str | int, ...] = (request, lease.holder, lease.token, "released", "")
    if result := lease.result:
        exit_code = "" if result.exit_code is None else result.exit_code
        arguments += (lease.member or "", scope, result.state, exit_code)
    elif lease.member:
        # A member's name has a slash if it names one acquire of a client. Otherwise it means the whole client anyway,
        # so the scope "client" is left out: each argument takes time.
        needs_scope = "/" in lease.member if scope == "client" else scope
        arguments += (lease.member, scope) if needs_scope else (lease.member,)
    return Call(RELEASE, lease.keys.meta, arguments, BEHIND_SENTINELS, seconds)


def release_others(lease: LeaseState, other: str, seconds: float) -> Flow[Released]:
    """After a release, remove the other clients that keep the lease, as long as they give way.

    `other` is the first of them, which the reply to the release has named. Return the outcome of the release.
    """
    if lease.sharing is None:
        return Released.RELEASED  # a pod has released all that is its own
    for _ in range(MEMBERS_LIMIT):
        if not lease.sharing.gives_way(other):
            break
        member = None if other == ADOPTED else other
        answer = yield release_call(lease.keys, lease.holder, lease.token, seconds=seconds, member=member)
        if len(answer.reply) == 2:  # a third field would name the next client that keeps the lease
            return Released.RELEASED
        other = answer.reply[2]
    lease.sharing.warn_kept(lease.keys.id, lease.holder)
    return Released.LEFT


def call_after(sent: object, call: Call) -> Flow[Answer]:
    """Make a call on the connection on which another call was `sent`, whose reply does not matter any more.

    The same connection keeps the two in order. If it fails, the call is made on another.
    """
    try:
        return cast("Answer", (yield Receive(sent, min(call.seconds, MIN_CALL_TIMEOUT), call)))
    except Unavailable:
        return cast("Answer", (yield call))


def released(answer: Answer) -> Released:
    """Return the state in which the call to release found the lease."""
    return _RELEASED[answer.reply[0]]


class Releaser(NamedTuple):
    """Who releases by a holder's name. That decides which shares of the lease end: see `lua/lib/own_shares.lua`."""

    owner: Owner
    """The caller's pod."""
    scope: Literal["", "own", "retry", "share", "taker"] = ""
    """Empty for the whole lease. With `own` and `retry`, only the pod's shares if it has any. With `share`, always.
    With `taker`, never the share of the pod itself."""
    script: Script | None = None
    """The script that has called koncli under a default holder."""
    member: str | None = None
    """An acquire of the calling client that shares the lease."""


def release(
    keys: ObjectKeys,
    holder: str,
    token: int | None = None,
    event: str = "released",
    *,
    detail: str = "",
    member: str | None = None,
    by: Releaser | None = None,
) -> Flow[Released]:
    """Release the holder's lease, or the share of a `member`, and return the state in which it was.

    Pass `by` in place of a `member`. Raises `NotFound`, `Unavailable`, and with `by` also `KeptByOthers`.
    """

    def call(*scripts: str) -> Call:
        release = release_call(keys, holder, token, event, detail=detail, member=member)
        if by:
            caller = by.member or member_name(by.owner)
            release.args += ("", by.scope, "", "", caller, *scripts)  # no member, result or exit code
        return release

    answer = yield from call_for_script(by.script if by else None, call, keys.id, holder)
    if answer.reply[0] == Code.ABSENT:
        raise absent(keys)
    if answer.reply[0] == Code.REFUSED:
        if by and by.scope == "share":
            raise KeptByOthers(
                f"{keys.id} stays held by {holder}: the caller has no share of it, and runs within koncli exec",
                hint="leave out this release: koncli exec releases its lock when its command has ended",
            )
        raise KeptByOthers(
            f"{keys.id} stays held by {holder}: the caller has no share of it, and a pod or a program may need it",
            hint=f"to release it for them too, add --holder {shlex.quote(holder)}",
        )
    return released(answer)
