"""Stores in Redis who may use a shared namespace.

A *host* namespace shares its objects with *guest* namespaces. The controller notes the guests of each host, which the
Redis Functions enforce, and the hosts of each guest.
"""

from typing import TYPE_CHECKING, Final

from konductor_core.errors import NotShared, Unavailable
from konductor_core.flows.protocol.steps import Clock, Command, Flow, Sleep
from konductor_core.flows.protocol.waiting import WaitDeadline
from konductor_core.storage import keys as layout
from konductor_core.values.durations import MINUTE, SECOND
from konductor_core.values.guests import listed

if TYPE_CHECKING:
    from collections.abc import Collection

__all__ = ["await_access", "hosts", "is_shared", "note_guests", "note_hosts"]

NOTE_TTL: Final = 2 * MINUTE
PATIENCE: Final = 30 * SECOND
"""Time in ms for which a pod waits for its access: the webhook may admit it before a controller has granted that."""
RETRY: Final = 0.5
"""Seconds between two looks at the access."""


def note_guests(host: str, guests: Collection[str]) -> Flow[None]:
    """Let the functions grant nothing new to other guests than these, for the next two minutes."""
    yield Command(("SET", layout.guests(host), " ".join(sorted(guests)), "PX", NOTE_TTL))


def is_shared(host: str) -> Flow[bool]:
    """Return whether a controller has noted guests of a namespace in the last two minutes."""
    return int((yield Command(("PTTL", layout.guests(host))))) > 0


def note_hosts(guest: str, host_names: Collection[str]) -> Flow[None]:
    """Note the namespaces that a guest has access to, for the next two minutes."""
    key = layout.hosts(guest)
    yield Command(("SET", key, " ".join(sorted(host_names)), "PX", NOTE_TTL) if host_names else ("UNLINK", key))


def hosts(guest: str) -> Flow[list[str]]:
    """Return the namespaces that a guest has access to, as far as a controller has noted them."""
    return sorted(listed((yield Command(("GET", layout.hosts(guest))))))


def await_access(guest: str, host: str) -> Flow[None]:
    """Wait up to `PATIENCE` until `host` lists `guest` among its guests. If `host` has no such list, do not wait.

    This raises nothing if the access stays missing or Redis is away: the caller's next call reports that.
    """
    now = yield Clock()
    deadline = WaitDeadline(f"namespace {host}", PATIENCE, now)
    while deadline.left(now):
        try:
            invited = yield Command(("GET", layout.guests(host)))
        except NotShared:
            invited = ""
        except Unavailable:
            return
        if invited is None or guest in listed(invited):
            return
        yield from deadline.report(f"namespace {host} is not shared with {guest} yet")
        yield Sleep(RETRY)
        now = yield Clock()
