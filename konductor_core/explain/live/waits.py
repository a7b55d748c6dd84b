"""The leases, waits and parts that make up a wait graph, and the names of those who have them."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from konductor_core.values.guests import holder_in, split_guest
from konductor_core.values.holds import HoldEnd

if TYPE_CHECKING:
    from konductor_core.conditions.wait_for import Unmet
    from konductor_core.models import Holder, Waiter
    from konductor_core.models.objects import Named
    from konductor_core.values.identity import ObjectRef

__all__ = ["Held", "Participation", "Vanished", "Wait", "is_bound", "qualified", "sharing_pods", "without_suffix"]

CONFIRMATION_MS: Final = 1_000
"""Longest time between a grant and its confirmation, which moves the lease's end without being a renewal."""


@dataclass(frozen=True, slots=True)
class Held:
    """One lease of one object."""

    ref: ObjectRef
    """The object."""
    lease: Holder
    """The lease and its holder."""
    is_of_unknown_pod: bool = False
    """True if the holder may be a pod of another cluster."""

    @property
    def holder(self) -> str:
        """The holder's name."""
        return self.lease.holder

    @property
    def root(self) -> str:
        """The holder that has to wait until this one is done: that of the `koncli exec` around it, else itself."""
        return qualified(self.lease.namespace, self.lease.within) or self.lease.holder

    @property
    def actor(self) -> str:
        """The pod that holds the lease, if known, else the holder. A pod counts as one program."""
        return qualified(self.lease.namespace, self.lease.pod) or self.root

    @property
    def pods(self) -> list[str]:
        """The pods that are members of a shared lease."""
        return [*dict.fromkeys(qualified(self.lease.namespace, each.pod) for each in self.lease.members if each.pod)]

    @property
    def end(self) -> HoldEnd | None:
        """The Job or barrier until which it is held, if any."""
        return HoldEnd.of(self.holder, self.ref.namespace) if self.lease.hold else None

    @property
    def renewed(self) -> bool:
        """True if the lease ends later than it did when it was granted."""
        lease = self.lease
        if lease.expires_ms is None or not lease.ttl_ms:
            return False
        return not lease.pending and lease.expires_ms - lease.ttl_ms > lease.since_ms + CONFIRMATION_MS


@dataclass(frozen=True, slots=True)
class Vanished:
    """A lease whose pods are gone since `gone_ms`."""

    held: Held
    gone_ms: int


@dataclass(frozen=True, slots=True)
class Wait:
    """One wait for one object."""

    ref: ObjectRef
    """The object."""
    holder: str
    """The holder that waits."""
    pod: str
    """The waiter's pod, if it is known."""
    since_ms: int
    """The start of the wait, in milliseconds since 1970."""
    request: str
    """The ID of the request."""
    place: Waiter | None = None
    """Its entry in the queue; None if it waits for an object to open."""
    within: str = ""
    """The holder of the `koncli exec` inside which it waits, if any."""
    namespace: str = ""
    """The namespace of a guest; empty for the object's own."""
    condition: Unmet | None = None
    """Set if the pod waits because of `wait-for`. The object may then be of any kind."""

    @property
    def root(self) -> str:
        """The holder that has to wait until this wait ends: that of the `koncli exec` around it, else itself."""
        return qualified(self.namespace, self.within) or self.holder

    @property
    def actor(self) -> str:
        """The pod that waits, if known, else the holder."""
        return qualified(self.namespace, self.pod) or self.root


def qualified(guest: str, name: str) -> str:
    """Return the name of a guest's pod or holder as `@team-a/load`, which tells it from those of other namespaces."""
    return name and holder_in("", guest, name)


@dataclass(frozen=True, slots=True)
class Participation:
    """The part that a pod, a Job or another name has in a barrier or a wait group."""

    ref: ObjectRef
    who: Named
    has_arrived: bool


def sharing_pods(each: Wait | Held) -> list[str]:
    """Return the pods that share a lease, or that wait together with a request."""
    if isinstance(each, Held):
        return each.pods
    return (
        [qualified(each.namespace, member.pod) for member in each.place.followers if member.pod] if each.place else []
    )


def without_suffix(holder: str) -> str:
    """Return a holder's name up to its last slash, or nothing. That behind a guest's namespace does not count."""
    guest, name = split_guest(holder)
    return qualified(guest, name.rpartition("/")[0])


def is_bound(held: Held) -> bool:
    """Tell if the controller releases a lease in place of a TTL. It cannot for another cluster's pod."""
    # A shared lease keeps its grace period after the bound pod has left, and then expires again.
    return bool(held.lease.grace_ms) and held.lease.expires_ms is None and not held.is_of_unknown_pod
