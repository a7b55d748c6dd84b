"""Keeps a lease, which is a granted lock or permit, renewed. Decides when it is lost, and reports its loss.

A grant to a queued waiter is at first only a *claim*, which lasts a few seconds, because the waiter may be dead. The
waiter's first renewal is the *confirmation*, which gives the lease its full TTL. The acquire may return before the
reply to the confirmation has come. It then leaves a handle in `lease.confirmation`, with which a flow here reads that
reply.
"""

import math
from contextlib import suppress
from typing import TYPE_CHECKING, Final

from konductor_core.errors import KonductorError, LeaseLost, Unavailable
from konductor_core.flows.acquisition.permits import ReleasedByPod, reliable_until, renew
from konductor_core.flows.protocol.objects import absent
from konductor_core.flows.protocol.steps import Call, Clock, Flow, Receive, Sleep
from konductor_core.storage.functions import FUNCTIONS
from konductor_core.storage.reply_codes import Code
from konductor_core.values.clock import LOOK
from konductor_core.values.durations import CLAIM_WINDOW
from konductor_core.values.process import new_request_id

if TYPE_CHECKING:
    from konductor_core.flows.acquisition.permits import LeaseState
    from konductor_core.storage.keys import ObjectKeys

__all__ = [
    "ENDED",
    "RELEASED_BY_POD",
    "Watchdog",
    "end_reason",
    "expiry_reason",
    "first_renewal",
    "keep_renewed",
    "lost_detail",
    "pod_of_loss",
    "prolong",
    "reason_of_loss",
    "report_lost",
    "try_timeout",
]

LOST: Final = FUNCTIONS["permit_lost"]
ENDED: Final = "Redis says that it has ended or was given to another"
"""The reason of a loss, if Redis does not know the lease any more."""
RELEASED_BY_POD: Final = "its pod has released it"
"""The reason in place of `ENDED` if the lease is of a pod's annotations, and a container of that pod has ended it."""
RETRY: Final = 0.5
"""Seconds between tries to renew while Redis does not answer."""
SHORTEST_TRY: Final = 1.0
"""The least timeout of one renewal, in seconds: a network may be slow."""
LONGEST_TRY: Final = 5.0
"""The greatest timeout of one renewal, in seconds: a connection may be dead."""
MARGIN: Final = 0.05
"""Timers run late, so a renewed lease counts as lost so many seconds before its deadline; at most 2 % of its TTL."""
STALL: Final = 0.1
"""Seconds by which a watchdog must be late to conclude that its process was stalled."""
GRACE: Final = 0.25
"""Seconds that an unanswered renewal gets after a stall. Its reply may have arrived, and only be unread."""


def prolong(lease: LeaseState, ttl_ms: int | None = None) -> Flow[None]:
    """Renew a lease, and update its state. A `ttl_ms` replaces the lease's own TTL. Raises what `renew` raises.

    A call that times out may still reach Redis, and shorten the lease. So the earlier of the two deadlines counts until
    the reply has come.
    """
    now = yield Clock()
    if ttl_ms is not None:
        lease.ttl_ms = ttl_ms
        lease.deadline = min(lease.deadline, reliable_until(now, ttl_ms) if ttl_ms else math.inf)
    # Discard the unread reply to a confirmation. If it were read later, it would replace the deadline of this renewal.
    if confirmation := lease.take_confirmation():
        with suppress(Unavailable):
            yield Receive(confirmation, SHORTEST_TRY)
    # Wait for the reply until the lease's deadline. If that has passed already, only the client's call timeout applies.
    timeout = max(SHORTEST_TRY, lease.deadline - now) if now < lease.deadline else math.inf
    renewed = yield from _renewal(lease, now, timeout)
    lease.deadline, lease.ttl_ms = renewed.deadline, renewed.ttl_ms


def _renewal(lease: LeaseState, now: float, seconds: float, sent: object = None) -> Flow[LeaseState]:
    """Renew a lease once, within `seconds`, and return a new state with the deadline and TTL that Redis has given it.

    `sent` is the handle of a confirmation that is already on its way: then only its reply is read. While the reply is
    missing, `lease.pending_until` has the deadline that the renewal may have given the lease.
    """
    if not sent and now < lease.deadline:
        lease.pending_until = reliable_until(now, lease.ttl_ms)
    renewed = yield from renew(
        lease.keys,
        lease.holder,
        lease.token,
        lease.ttl_ms,
        seconds,
        sent,
        member=lease.member,
        ends_with_pod=lease.ends_with_pod,
        # Without `sharing`, this client has not acquired the lease itself, and renews it by the holder's name.
        by_name=lease.sharing is None,
    )
    lease.is_claim, lease.pending_until, lease.failure = False, -math.inf, ""
    return renewed


def try_timeout(ttl_ms: int) -> float:
    """Return the seconds that one renewal may take: a third of the TTL, so that there is time for another."""
    # `/ 3000` takes a third, and turns ms into seconds. A TTL of 0 means that the lease has no end.
    return max(SHORTEST_TRY, min(ttl_ms / 3000 if ttl_ms else math.inf, LONGEST_TRY))


def first_renewal(lease: LeaseState) -> float:
    """Return when the first renewal of a lease is due, by the boot clock."""
    if lease.confirmation:
        # The deadline is still the claim's, about `CLAIM_WINDOW` after the grant. The reply to the confirmation is to
        # be read `SHORTEST_TRY` after the grant.
        return lease.deadline - CLAIM_WINDOW / 1000 + SHORTEST_TRY
    # Renew when two thirds of the TTL are left: `/ 1500` is `* 2 / 3`, and `/ 1000` for seconds.
    return lease.deadline - lease.ttl_ms / 1500


def keep_renewed(lease: LeaseState, *, at_once: bool = False, once: bool = False) -> Flow[str]:
    """Renew a lease after each third of its TTL. Return why it was lost, or "" if the flow ends without a loss.

    While Redis is unavailable, or has lost the object, renewals are repeated; a `Watchdog` ends that.

    - `at_once`: the first renewal is now, for a lease that another process has acquired.
    - `once`: end as soon as the claim is confirmed, for a holder that wants no automatic renewal.
    """
    confirmation = lease.take_confirmation()
    if once and not confirmation:
        return ""  # a release or a manual renewal has taken the confirmation
    now = yield Clock()
    pause = 0.0 if at_once else _until_renewal(lease, now)
    # The reply to a confirmation is read without a pause. `Sleep` returns True if the flow was told to stop.
    while confirmation or not (yield Sleep(pause)):
        now = yield Clock()
        if not confirmation and lease.has_expired(now):
            return expiry_reason(lease)
        try:
            renewed = yield from _renewal(
                lease, now, SHORTEST_TRY if confirmation else try_timeout(lease.ttl_ms), confirmation
            )
        except LeaseLost as error:
            return end_reason(error)
        except KonductorError as error:
            # `failure` is the error of the previous renewal. The first error is retried at once, because only the
            # connection may have died.
            pause = RETRY if lease.failure else 0.0
            lease.failure = error.message
        else:
            if not lease.reason:  # `reason` is set once the lease counts as lost, which a late reply must not undo
                lease.deadline = renewed.deadline
            if once:
                break
            pause = _until_renewal(lease, (yield Clock()))
        confirmation = None
    return ""


def _until_renewal(lease: LeaseState, now: float) -> float:
    """Return the seconds until only two thirds of a lease's TTL are left."""
    return max(0.0, lease.deadline - now - lease.ttl_ms / 1500)  # `/ 1500`: two thirds, and ms to seconds


def end_reason(error: LeaseLost) -> str:
    """Return why a lease is gone whose renewal has raised `error`."""
    return RELEASED_BY_POD if isinstance(error, ReleasedByPod) else ENDED


def expiry_reason(lease: LeaseState, early: float = 0.0) -> str:
    """Return why a lease counts as lost for lack of a renewal, with the error of the last renewal if that has failed.

    `early` is the fraction of the TTL by which the holder gives up before the deadline. Above 0, the TTL has not passed
    yet.
    """
    reason = "it could not be renewed in time" if early else "its TTL passed before it could be renewed"
    reason = "it could not be confirmed in time" if lease.is_claim else reason
    return f"{reason}: {lease.failure}" if lease.failure else reason


class Watchdog:
    """Decides by the clock alone that a lease is lost, so that no I/O can delay it.

    The lease counts as lost when the fraction `early` of its TTL is left.
    """

    __slots__ = ("_due", "_early", "_grace_until", "_lease")

    def __init__(self, lease: LeaseState, early: float = 0.0) -> None:
        self._lease, self._early = lease, early
        # `_due` is when the next check is planned. After a stall, the lease is not lost before `_grace_until`.
        self._due, self._grace_until = math.inf, -math.inf

    def check(self, now: float) -> float | None:
        """Return the moment of the next check, or None if the lease is lost."""
        lease = self._lease
        # A check that comes late shows that the process was stalled. If a renewal is unanswered and may have prolonged
        # the lease beyond now, allow time to read its reply.
        if now - self._due > STALL and now < lease.pending_until:
            self._grace_until = now + GRACE
        # Checks are at most `LOOK` seconds apart, because timers stop while the machine sleeps.
        if lease.deadline - now > LOOK + MARGIN and not self._early:  # the usual case: the deadline is far away
            self._due = now + LOOK
            return self._due
        # Give up this many seconds before the deadline. `/ 50_000` is 2 % of the TTL, in seconds.
        seconds_early = max(lease.ttl_ms / 1000 * self._early, min(lease.ttl_ms / 50_000, MARGIN))
        lost_at = max(lease.deadline - seconds_early, self._grace_until)
        self._due = min(lost_at, now + LOOK)
        return self._due if now < lost_at else None


_POD_UID: Final = "; pod uid "


def lost_detail(reason: str, pod_uid: str) -> str:
    """Return the detail of a reported loss: the reason and the holder's pod."""
    return reason + _POD_UID + pod_uid if pod_uid else reason


def pod_of_loss(detail: str) -> str:
    """Return the uid of the pod in the detail of a reported loss, or "" if there is none."""
    return detail.rpartition(_POD_UID)[2] if _POD_UID in detail else ""


def reason_of_loss(detail: str) -> str:
    """Return the detail of a reported loss without the holder's pod."""
    return detail.rpartition(_POD_UID)[0] or detail


def report_lost(keys: ObjectKeys, holder: str, token: int, detail: str) -> Flow[None]:
    """Record in the object's history that the holder found its lease lost, with `detail`.

    Raises `NotFound`, `Unavailable`.
    """
    answer = yield Call(LOST, keys.meta, (new_request_id(), holder, token, detail))
    if answer.reply[0] == Code.ABSENT:
        raise absent(keys)
