"""Finds the leases and queued requests of pods, and ends those of pods that are gone."""

from typing import TYPE_CHECKING, Final

from konductor_core.flows.protocol.steps import Call, Command, Flow
from konductor_core.flows.protocol.unreadable import reads
from konductor_core.storage import keys as layout
from konductor_core.storage.functions import FUNCTIONS
from konductor_core.storage.reply_codes import Code

if TYPE_CHECKING:
    from konductor_core.storage.keys import ObjectKeys

__all__ = ["abandon", "lease_of", "reclaim", "released_token", "waiter_uid"]

RECLAIM: Final = FUNCTIONS["permit_reclaim"]
CANCEL: Final = FUNCTIONS["permit_cancel"]


@reads
def lease_of(keys: ObjectKeys, holder: str) -> Flow[tuple[int, int] | None]:
    """Return the token of a holder's lease and its start in ms, or None if it has none that lives."""
    token, since = yield Command(("HMGET", f"{keys.meta}:lease:{holder}", "token", "since"))
    return (int(token), int(since)) if token else None


@reads
def released_token(keys: ObjectKeys, holder: str, uid: str) -> Flow[int]:
    """Return the token up to which a pod has itself released its leases under a holder name, or 0 if it has not."""
    token = yield Command(("GET", f"{keys.meta}:did:early/{uid}/{holder}"))
    return int(token or 0)


def reclaim(keys: ObjectKeys, holder: str, token: int, uid: str) -> Flow[bool]:
    """Release the lease of a pod that is gone. Return False if it has ended or has another holder."""
    answer = yield Call(RECLAIM, keys.meta, (holder, token, uid))
    return bool(answer.reply[0] == Code.RELEASED)


def waiter_uid(namespace: str, request: str) -> Flow[str]:
    """Return the UID of the pod that waits with a request, or nothing if there is none or the wait has ended."""
    # `guestuid` is set for a *guest*: a pod of another namespace, with which this one shares its locks.
    guest_pod_uid, uid = yield Command(("HMGET", layout.request(namespace, request), "guestuid", "uid"))
    return str(guest_pod_uid or uid or "")


def abandon(keys: ObjectKeys, holder: str, request: str) -> Flow[None]:
    """Cancel the request of a pod that is gone."""
    yield Call(CANCEL, keys.meta, (request, holder, "abandoned"))
