"""Requests that the controller makes in the names of unscheduled pods.

They stand in the queues of all others, under the holder of the pod, but no connection waits for them: they are parked.
The controller sends their heartbeats, many in one call. A grant lasts for its TTL, and each heartbeat renews it until
the pod's own acquire container has continued the lease.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final, NamedTuple

from konductor_core.flows.acquisition.permits import AcquireReply, AcquireRequest, refusal
from konductor_core.flows.protocol.steps import Call, Flow
from konductor_core.storage import keys as layout
from konductor_core.storage.functions import FUNCTIONS
from konductor_core.storage.reply_codes import Code
from konductor_core.values.process import Owner

if TYPE_CHECKING:
    from collections.abc import Sequence

__all__ = ["ParkedState", "ask", "cancel", "heartbeat", "pod_of", "request_for"]

PREFIX: Final = "pod/"
"""The beginning of the IDs of these requests. The UID of the pod follows, so that each controller finds them."""

PATIENT: Final = frozenset({Code.QUEUED, Code.ABSENT, Code.PROBING, Code.DUPLICATE, Code.REFUSED})
"""Replies after which the request waits, or is sent again later: another pod with the same holder may be first."""


class ParkedState(NamedTuple):
    """The state of a parked request, and for how many ms it has had it.

    `state` is `queued`, `granted`, `lost` if it must be asked again to return to its place, or `absent` if Redis does
    not know it, or the pod has continued its lease. The next heartbeat is due in `look_ms`, if that is not negative.
    """

    state: str
    age_ms: int
    look_ms: int


def request_for(*asked: Any, pod: str, uid: str, installation: str = "", **terms: Any) -> AcquireRequest:  # noqa: ANN401
    """Return the request of a pod, the same as its acquire container will make. Takes what `AcquireRequest` does."""
    owner = Owner(pod=pod, uid=uid, installation=installation)
    objects, permits, holder = asked
    return AcquireRequest(objects, permits, holder, owner, endless=True, request=PREFIX + uid, **terms)


def pod_of(request: str) -> str:
    """Return the UID of the pod for which a request is parked; empty for any other request."""
    return request.removeprefix(PREFIX) if request.startswith(PREFIX) else ""


def ask(request: AcquireRequest) -> Flow[str]:
    """Send a request, and return the code of the reply. Repeating it does no harm.

    It is `granted` only if the holder has everything already. Otherwise the next heartbeat tells. Raises the error for
    a refusal, and `Unavailable`.
    """
    answer = yield request.call("wait")
    code = str(answer.reply[0])
    if code != Code.GRANTED and code not in PATIENT:
        raise refusal(request, AcquireReply.parse(answer.reply))
    return code


def cancel(request: AcquireRequest, reason: str) -> Flow[None]:
    """Give back the place of a request, or its grant if the pod has not continued it. Raises `Unavailable`."""
    yield request.cancel(reason)


def heartbeat(namespace: str, requests: Sequence[str]) -> Flow[list[ParkedState]]:
    """Keep the places and grants of requests, and return the standing of each. Raises `Unavailable`."""
    answer = yield Call(FUNCTIONS["permit_heartbeat"], layout.dirty(namespace), tuple(requests))
    rows = answer.reply[2:]
    return [ParkedState(str(rows[i]), int(rows[i + 1]), int(rows[i + 2])) for i in range(0, len(rows), 3)]
