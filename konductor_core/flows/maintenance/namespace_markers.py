"""Records which namespaces the controller manages, and sets the markers whose absence shows a loss of data."""

from secrets import token_hex
from typing import TYPE_CHECKING, Final

from konductor_core.flows.protocol.steps import Call, Command, Flow
from konductor_core.storage import keys as layout
from konductor_core.storage.functions import FUNCTIONS
from konductor_core.values.durations import HOUR, WAITER_TTL

if TYPE_CHECKING:
    from collections.abc import Collection


__all__ = [
    "are_marked",
    "begin_restore",
    "has_awaited",
    "is_marked",
    "list_namespace",
    "mark",
    "marked",
    "note_user",
    "unmark",
    "users",
    "write",
]

LONGEST_RESTORE_MS: Final = HOUR
"""The TTL of the token of a restore. A restore that takes longer begins again."""


def write(system: str) -> Flow[None]:
    """Write something that needs memory, to see whether Redis accepts it. Raises `Unavailable` if it refuses."""
    yield Command(("SET", layout.written(system), "1", "PX", WAITER_TTL))


def is_marked(namespace: str) -> Flow[bool]:
    """Return whether Redis still has the namespace's data since `mark` was called."""
    return bool((yield Command(("EXISTS", layout.marker(namespace)))))


def are_marked(namespaces: Collection[str]) -> Flow[bool]:
    """Return whether all these namespaces still have their markers. In a Redis Cluster, they must be on one server."""
    existing = yield Command(("EXISTS", *map(layout.marker, namespaces)))
    return int(existing) == len(namespaces)


def has_awaited(namespaces: Collection[str]) -> Flow[bool]:
    """Return whether a request waits for an absent object in any of these namespaces.

    In a Redis Cluster, they must all be on one server.
    """
    return bool((yield Command(("EXISTS", *map(layout.awaited, namespaces)))))


def begin_restore(namespace: str) -> Flow[str]:
    """Write a token that a further loss of data would erase, and return it for `mark`."""
    token = token_hex(8)
    yield Command(("SET", layout.restoring(namespace, token), "1", "PX", LONGEST_RESTORE_MS))
    return token


def mark(system: str, namespace: str, token: str = "") -> Flow[None]:
    """Set a namespace's marker. If it is missing later, Redis has lost data.

    `system` is the controller's own namespace, which keeps the list of all marked namespaces. With a `token` from
    `begin_restore`, the marker is set only if Redis still has that token.
    """
    yield from list_namespace(system, namespace)
    if token:
        yield Call(FUNCTIONS["marker_set"], layout.marker(namespace), (token,))
    else:
        yield Command(("SET", layout.marker(namespace), "1"))


def list_namespace(system: str, namespace: str) -> Flow[None]:
    """Add a namespace to those that `marked` returns."""
    yield Command(("SADD", layout.namespaces(system), namespace))


def unmark(system: str, namespace: str) -> Flow[None]:
    """Delete a namespace's marker, since the controller no longer manages it."""
    yield Command(("UNLINK", layout.marker(namespace)))
    yield Command(("SREM", layout.namespaces(system), namespace))


def marked(system: str) -> Flow[list[str]]:
    """Return the namespaces that have a marker, or had one that Redis lost."""
    return sorted((yield Command(("SMEMBERS", layout.namespaces(system)))))


def users(system: str) -> Flow[dict[str, str]]:
    """Return the namespaces for which a Redis user was created, with the uid that each had then."""
    flat = yield Command(("HGETALL", layout.users(system)))
    return dict(flat) if isinstance(flat, dict) else dict(zip(flat[::2], flat[1::2], strict=True))


def note_user(system: str, namespace: str, uid: str) -> Flow[None]:
    """Record the uid of a namespace that has a Redis user. An empty uid deletes the entry."""
    if uid:
        yield Command(("HSET", layout.users(system), namespace, uid))
    else:
        yield Command(("HDEL", layout.users(system), namespace))
