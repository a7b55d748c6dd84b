"""The flows of *bound* leases, which no timer ends, so that nothing has to renew them.

The controller releases such a lease when its pod ends. A pod without a sidecar has bound leases. A sidecar also binds
those of a terminating pod in which an init container may still run, and the controller those that a sidecar has failed
to renew. koncli and the local API bind those that they acquire in a pod.
"""

from math import ceil, inf
from typing import TYPE_CHECKING, Final, NamedTuple

from konductor_core.errors import LeaseLost, Unavailable
from konductor_core.flows.acquisition.leases import RETRY
from konductor_core.flows.acquisition.max_hold import renewable_for
from konductor_core.flows.acquisition.permits import release_call, renew
from konductor_core.flows.protocol.steps import CONFIGURED, Call, Clock, Flow, Sleep
from konductor_core.pods.grants import BoundLease
from konductor_core.storage.functions import FUNCTIONS
from konductor_core.storage.reply_codes import Code
from konductor_core.values.durations import SECOND
from konductor_core.values.members import member_name

if TYPE_CHECKING:
    from collections.abc import Sequence

    from konductor_core.flows.acquisition.permits import LeaseState
    from konductor_core.storage.keys import ObjectKeys
    from konductor_core.values.process import Owner

__all__ = [
    "SHORTEST_GRACE",
    "Retention",
    "bind",
    "bind_lease",
    "bind_patiently",
    "release_early",
    "renew_bound",
    "retain",
]

SHORTEST_GRACE: Final = 15_000
"""The least time in ms for which a bound lease outlasts a pod that has vanished without its kubelet's report."""
DEFAULT_GRACE_MS: Final = 30_000
"""Kubernetes' default of `terminationGracePeriodSeconds`. The controller uses the pod's own if that is longer."""


def bind(
    objects: Sequence[ObjectKeys],
    holder: str,
    pod: Owner,
    grace_ms: int,
    request: str = "",
    *,
    member: str | None = None,
) -> Flow[list[BoundLease]]:
    """Bind a pod's leases of these objects to the pod, and return them. Return none unless the pod has them all.

    `grace_ms` is the pod's termination grace period. `member` names who has acquired the leases: by default the pod,
    or else one of its scripts. Repeating the flow does no harm. Raises `Unavailable`, also if too few replicas have
    acknowledged the call.
    """
    terms = (holder, member or member_name(pod, ""), request, max(grace_ms, SHORTEST_GRACE), pod.installation)
    answer = yield Call(FUNCTIONS["permit_bind"], objects[0].meta, (*terms, *(keys.id for keys in objects)), CONFIGURED)
    if answer.reply[0] != Code.RENEWED:
        return []
    rows = answer.reply[2:]  # for each lease, the three fields of a `BoundLease`
    return [BoundLease(int(rows[i]), int(rows[i + 1]), tuple(rows[i + 2].split())) for i in range(0, len(rows), 3)]


def bind_lease(lease: LeaseState, pod: Owner) -> Flow[int]:
    """Bind a lease that was just acquired in a pod. Raises `LeaseLost`, `Unavailable`.

    Return the ms until it expires because of `maxHold`, or 0 for no expiry.
    """
    if not (yield from bind([lease.keys], lease.holder, pod, DEFAULT_GRACE_MS, member=lease.member)):
        raise LeaseLost(f"{lease.keys.id} was lost right after its grant", hint="acquire it again")
    lease.ttl_ms, lease.deadline = 0, inf
    return (yield from renew_bound(lease)) if lease.is_limited else 0


def renew_bound(lease: LeaseState) -> Flow[int]:
    """Check that a bound lease is still held. Under `maxHold`, let it expire when Redis would stop renewing it.

    Return the ms until that expiry, or 0 for none. Raises `LeaseLost`, `NotFound`, `Unavailable`.
    """
    left_ms = yield from renewable_for(lease)
    # Round up to at least one whole second, because a TTL of 0 would never end.
    ttl_ms = 0 if left_ms is None else max(1, ceil(left_ms / SECOND)) * SECOND
    renewed = yield from renew(lease.keys, lease.holder, lease.token, ttl_ms, member=lease.member)
    lease.deadline = renewed.deadline
    return ttl_ms


def bind_patiently(keys: ObjectKeys, holder: str, pod: Owner, grace_ms: int) -> Flow[list[BoundLease]]:
    """Bind one lease of a terminating pod, with retries. Raises `Unavailable` after the pod's grace period."""
    end = (yield Clock()) + grace_ms / 1000
    while True:
        try:
            return (yield from bind([keys], holder, pod, grace_ms))
        except Unavailable:
            if (yield Clock()) >= end:
                raise
        yield Sleep(RETRY)


class Retention(NamedTuple):
    """The result of `retain`."""

    next_check_s: float
    """Seconds until a lease may have to be bound. Infinite if none can expire, or all may."""
    lacks_object: bool
    """True if one of the objects does not exist."""


def retain(
    objects: Sequence[ObjectKeys], holders: Sequence[str], pod: Owner, grace_ms: int, *, may_bind: bool
) -> Flow[Retention]:
    """Keep the leases that a running pod has of these objects, under any of the names in `holders`.

    With `may_bind`, a lease that has only a third of its TTL left is bound to the pod, until its next renewal. The
    leases of a deleted resource stay for another minute. Raises `Unavailable`.
    """
    terms = (member_name(pod, ""), max(grace_ms, SHORTEST_GRACE), pod.installation, int(may_bind), "\n".join(holders))
    answer = yield Call(FUNCTIONS["permit_retain"], objects[0].meta, (*terms, *(keys.id for keys in objects)))
    code, next_check_ms = answer.reply
    return Retention(inf if next_check_ms < 0 else next_check_ms / 1000, lacks_object=code == Code.ABSENT)


def release_early(keys: ObjectKeys, holder: str, token: int, pod: Owner, *, reason: str, result: str) -> Flow[bool]:
    """Release the lease with this token for a pod that no longer needs it. Return False if the lease has ended already.

    `reason` and `result` go into the history. A program of the pod that has joined the lease keeps it.
    """
    # The history keeps the result itself, because the next pod of a StatefulSet replaces this pod's origin.
    answer = yield release_call(keys, holder, token, detail=reason, member=member_name(pod, ""), result=result)
    return bool(answer.reply[0] == Code.RELEASED)
