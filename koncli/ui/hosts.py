"""Finds what a namespace waits for and holds in its *hosts*: the namespaces that share their locks with it.

A host knows the pod `load` of the namespace `team-a` as `@team-a/load`. The pages of `team-a` call that pod `load`, and
the host's lock `warehouse/mutex/db`. Does no I/O.
"""

from typing import TYPE_CHECKING, NamedTuple

from konductor_core.values.guests import split_guest

if TYPE_CHECKING:
    from konductor_core.explain.live.graph import WaitGraph
    from konductor_core.models import Status
    from konductor_core.values.identity import ObjectRef

__all__ = ["HostRequest", "host_requests", "host_statuses"]


class HostRequest(NamedTuple):
    """A wait for a lock of a host, or a lease of one."""

    actor: str
    """The pod, or else the holder, by the name that it has in its own namespace."""
    ref: ObjectRef
    is_waiting: bool


def host_requests(graph: WaitGraph) -> list[HostRequest]:
    """Return the waits and leases that a namespace has in its hosts."""
    requests = []
    for host in graph.hosts:
        for entries, is_waiting in ((host.waits(), True), (host.leases(), False)):
            for entry in entries:
                guest, actor = split_guest(entry.actor)
                if guest == graph.namespace:
                    requests.append(HostRequest(actor, entry.ref, is_waiting))
    return requests


def host_statuses(graph: WaitGraph) -> dict[str, Status]:
    """Return the objects of a namespace's hosts, by names such as `warehouse/mutex/db`."""
    return {str(ref): status for host in graph.hosts for ref, status in host.statuses.items()}
