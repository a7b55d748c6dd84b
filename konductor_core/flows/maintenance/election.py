"""Lets `koncli explain` see whether a controller leads. Only the leader counts arrivals and releases gated pods."""

from konductor_core.errors import InvalidInput, Unavailable, Unreadable
from konductor_core.flows.protocol.steps import Command, Flow
from konductor_core.pods.annotations import CONTROLLER
from konductor_core.storage import keys as layout
from konductor_core.values.identity import Kind
from konductor_core.values.names import check_namespace


def announce(namespace: str) -> Flow[None]:
    """Store the namespace in which the controllers elect their leader."""
    yield Command(("SET", layout.ELECTION, namespace))


def read_rights(namespace: str) -> tuple[str, str]:
    """Return the words of ACL SETUSER that `read_vacancy` needs, if the controllers run in this namespace."""
    return f"%R~{layout.ELECTION}", f"%R~{_leader_lease(namespace)}"


def read_vacancy(now_ms: int) -> Flow[str]:
    """Return the namespace of the controllers if none of them leads, and otherwise an empty text.

    The text is also empty if no controller has announced itself, as without a cluster, or if the user may not ask.
    """
    try:
        namespace = yield Command(("GET", layout.ELECTION))
        if not namespace:
            return ""
        live_leases = yield Command(("ZCOUNT", _leader_lease(check_namespace(namespace)), now_ms, "+inf"))
        if not live_leases:
            return str(namespace)
    except InvalidInput, Unreadable:  # no controller has written that
        pass
    except Unavailable as error:
        if error.is_transient or not error.answered:
            raise  # an outage; anything else is a refusal, since this user lacks the right
    return ""


def _leader_lease(namespace: str) -> str:
    return layout.ObjectKeys(namespace, Kind.SEMAPHORE, CONTROLLER).leases
