"""The flows of *parked* requests, which the controller makes for unscheduled pods.

They stand in the same queues as all other requests, under the pod's holder name, but no connection waits for them. The
controller sends their heartbeats, many in one call. A grant lasts for its TTL, and each heartbeat renews it until the
pod's own acquire container has taken the lease over.
"""

from typing import TYPE_CHECKING, Any, Final, NamedTuple

from konductor_core.flows.acquisition.permits import AcquireReply, AcquireRequest, refusal
from konductor_core.flows.protocol.steps import Call, Flow
from konductor_core.storage import keys as layout
from konductor_core.storage.functions import FUNCTIONS
from konductor_core.storage.reply_codes import Code
from konductor_core.values.process import Owner

if TYPE_CHECKING:
    from collections.abc import Sequence

    from konductor_core.flows.protocol.steps import Answer, Eviction

__all__ = ["ParkedState", "ask", "cancel", "heartbeat", "pod_of", "request_for"]

PREFIX: Final = "pod/"
"""The ID of a parked request is this prefix and the pod's uid, so that every replica of the controller finds it."""

PATIENT: Final = frozenset({Code.QUEUED, Code.ABSENT, Code.PROBING, Code.DUPLICATE, Code.REFUSED})
"""Replies after which the request waits, or is sent again later: another pod with the same holder may be first."""


class ParkedState(NamedTuple):
    """The state of a parked request in Redis."""

    state: str
    """`queued`, `granted`, `lost` or `absent`.

    A `lost` request must be sent again to return to its place. An `absent` one is unknown to Redis, or its pod has
    taken the lease over.
    """
    age_ms: int
    """For how long the request has had that state."""
    look_ms: int
    """The time until the next heartbeat is due. Negative if only the regular one is."""
    eviction: Eviction | None = None
    """Set if Redis has evicted keys. It may then have forgotten a holder, so a new grant must be given back."""


def request_for(*asked: Any, pod: str, uid: str, installation: str = "", **terms: Any) -> AcquireRequest:  # noqa: ANN401
    """Return the request of a pod, the same that its acquire container will make.

    `asked` are the objects, their permits and the holder, and `terms` further arguments of `AcquireRequest`.
    """
    owner = Owner(pod=pod, uid=uid, installation=installation)
    objects, permits, holder = asked
    return AcquireRequest(objects, permits, holder, owner, endless=True, request=PREFIX + uid, **terms)


def pod_of(request: str) -> str:
    """Return the UID of the pod for which a request is parked; empty for any other request."""
    return request.removeprefix(PREFIX) if request.startswith(PREFIX) else ""


def ask(request: AcquireRequest) -> Flow[tuple[str, Eviction | None]]:
    """Send a request, and return the code of the reply, and `ParkedState.eviction`. Repeating that does no harm.

    The code is `granted` only if the holder has everything already. Otherwise the next heartbeat tells of the grant.
    Raises the error for a refusal, and `Unavailable`.
    """
    answer = yield request.call("wait")
    code = str(answer.reply[0])
    if code != Code.GRANTED and code not in PATIENT:
        raise refusal(request, AcquireReply.parse(answer.reply))
    return code, _past_eviction(answer)


def cancel(request: AcquireRequest, reason: str) -> Flow[None]:
    """Give up the place of a request, or its grant if the pod has not taken that over. Raises `Unavailable`."""
    yield request.cancel(reason)


def heartbeat(namespace: str, requests: Sequence[str]) -> Flow[list[ParkedState]]:
    """Keep the places and grants of these requests, and return the state of each. Raises `Unavailable`."""
    answer = yield Call(FUNCTIONS["permit_heartbeat"], layout.dirty(namespace), tuple(requests))
    rows = answer.reply[2:]  # for each request, the first three fields of a `ParkedState`
    eviction = _past_eviction(answer)
    return [ParkedState(str(rows[i]), int(rows[i + 1]), int(rows[i + 2]), eviction) for i in range(0, len(rows), 3)]


def _past_eviction(answer: Answer) -> Eviction | None:
    """Return how the server evicts keys if it has done so, else None."""
    return answer.eviction if answer.eviction and answer.eviction.evicted_keys else None
