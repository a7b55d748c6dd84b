"""Keep a lease renewed, and report its loss."""

from __future__ import annotations

import math
from contextlib import suppress
from typing import TYPE_CHECKING, Final

from konductor_core.errors import KonductorError, LeaseLost, Unavailable
from konductor_core.flows.acquisition.permits import reliable_until, renew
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
    "Watchdog",
    "expiry_reason",
    "first_renewal",
    "keep_renewed",
    "lost_detail",
    "pod_of_loss",
    "prolong",
    "reason_of_loss",
    "report_lost",
]

LOST: Final = FUNCTIONS["permit_lost"]
ENDED: Final = "Redis says that it has ended or was given to another"
"""The reason of a loss, if Redis does not know the lease any more."""
RETRY: Final = 0.5
"""Seconds between tries to renew while Redis does not answer."""
SHORTEST_TRY: Final = 1.0
LONGEST_TRY: Final = 5.0
"""Limits of the timeout of one renewal, in seconds. A network may be slow, or a connection may be dead."""
MARGIN: Final = 0.05
"""Seconds before its deadline at which a renewed lease counts as lost, or a fiftieth of its TTL: timers run late."""
STALL: Final = 0.1
GRACE: Final = 0.25
"""A watchdog that is `STALL` seconds late gives an unanswered renewal `GRACE` seconds. Its reply may only be unread."""


def prolong(hold: LeaseState, ttl_ms: int | None = None) -> Flow[None]:
    """Renew a hold in place. A TTL replaces its own. Raises what `renew` raises.

    A call that times out may still reach Redis. So the earlier of the two deadlines counts until the reply is here.
    """
    now = yield Clock()
    if ttl_ms is not None:
        hold.ttl_ms = ttl_ms
        hold.deadline = min(hold.deadline, reliable_until(now, ttl_ms) if ttl_ms else math.inf)
    if sent := hold.take_confirmation():
        with suppress(Unavailable):
            yield Receive(sent, SHORTEST_TRY)  # read later, it would replace the deadline of this renewal
    seconds = max(SHORTEST_TRY, hold.deadline - now) if now < hold.deadline else math.inf
    renewed = yield from _renewal(hold, now, seconds)
    hold.deadline, hold.ttl_ms = renewed.deadline, renewed.ttl_ms


def _renewal(hold: LeaseState, now: float, seconds: float, sent: object = None) -> Flow[LeaseState]:
    if not sent and now < hold.deadline:
        hold.pending_until = reliable_until(now, hold.ttl_ms)
    renewed = yield from renew(hold.keys, hold.holder, hold.token, hold.ttl_ms, seconds, sent, member=hold.member)
    hold.is_claim, hold.pending_until, hold.failure = False, -math.inf, ""
    return renewed


def _try_timeout(ttl_ms: int) -> float:
    """Return the seconds that one renewal may take: a third of the TTL, so that there is time for another."""
    return max(SHORTEST_TRY, min(ttl_ms / 3000 if ttl_ms else math.inf, LONGEST_TRY))


def first_renewal(hold: LeaseState) -> float:
    """Return when the first renewal of a lease is due, by the boot clock."""
    if hold.confirmation:
        return hold.deadline - CLAIM_WINDOW / 1000 + SHORTEST_TRY  # to read its reply
    return hold.deadline - hold.ttl_ms / 1500


def keep_renewed(hold: LeaseState, *, at_once: bool = False, once: bool = False) -> Flow[str]:
    """Renew at a third of the TTL. Return an empty text when told to stop, or the reason why the lease was lost.

    With `at_once` the first renewal is now, for a lease that another process acquired. With `once` it only confirms a
    claim. While Redis is unavailable, or has lost the object, renewals are repeated; a `Watchdog` ends that.
    """
    sent = hold.take_confirmation()
    if once and not sent:
        return ""  # it is being released
    now = yield Clock()
    pause = 0.0 if at_once else _until_renewal(hold, now)
    while sent or not (yield Sleep(pause)):
        now = yield Clock()
        if not sent and hold.has_expired(now):
            return expiry_reason(hold)
        try:
            renewed = yield from _renewal(hold, now, SHORTEST_TRY if sent else _try_timeout(hold.ttl_ms), sent)
        except LeaseLost:
            return ENDED
        except KonductorError as error:
            pause = RETRY if hold.failure else 0.0  # at once for the first time: a connection may have died silently
            hold.failure = error.message
        else:
            if not hold.reason:
                hold.deadline = renewed.deadline
            if once:
                break
            pause = _until_renewal(hold, (yield Clock()))
        sent = None
    return ""


def _until_renewal(hold: LeaseState, now: float) -> float:
    return max(0.0, hold.deadline - now - hold.ttl_ms / 1500)


def expiry_reason(hold: LeaseState, early: float = 0.0) -> str:
    """Return why a lease counts as lost at its deadline, or `early` before that."""
    reason = "it could not be renewed in time" if early else "its TTL passed before it could be renewed"
    reason = "it could not be confirmed in time" if hold.is_claim else reason
    return f"{reason}: {hold.failure}" if hold.failure else reason


class Watchdog:
    """Decides by the clock alone that a lease is lost, so that no I/O can delay it.

    The lease counts as lost when the fraction `early` of its TTL is left.
    """

    __slots__ = ("_due", "_early", "_grace_until", "_hold")

    def __init__(self, hold: LeaseState, early: float = 0.0) -> None:
        self._hold, self._early = hold, early
        self._due, self._grace_until = math.inf, -math.inf

    def check(self, now: float) -> float | None:
        """Return the moment of the next check, or None if the lease is lost."""
        hold = self._hold
        if now - self._due > STALL and now < hold.pending_until:
            self._grace_until = now + GRACE
        if hold.deadline - now > LOOK + MARGIN and not self._early:  # the usual case
            self._due = now + LOOK
            return self._due
        spare = max(hold.ttl_ms / 1000 * self._early, min(hold.ttl_ms / 50_000, MARGIN))
        end = max(hold.deadline - spare, self._grace_until)
        self._due = min(end, now + LOOK)
        return self._due if now < end else None


_POD_UID: Final = "; pod uid "


def lost_detail(reason: str, pod_uid: str) -> str:
    """Return the detail of a reported loss: the reason and the holder's pod."""
    return reason + _POD_UID + pod_uid if pod_uid else reason


def pod_of_loss(detail: str) -> str:
    """Return the UID of the pod in the detail of a reported loss; empty if there is none."""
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
