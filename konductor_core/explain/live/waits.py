"""The records of which a wait graph is made: leases, waits, and participants of barriers and wait groups.

A *lease* is any granted lock or permit. A *hold* is a lease that lasts until a Job ends or a barrier opens. A *guest*
is a namespace that uses the locks of another.

A `koncli exec` cannot release until its command has ended, so that command's waits and leases also count for the holder
of the `koncli exec`, their `root`.
"""

from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from konductor_core.values.guests import holder_in, split_guest
from konductor_core.values.holds import HoldEnd
from konductor_core.values.programs import program_of

if TYPE_CHECKING:
    from konductor_core.conditions.wait_for import Unmet
    from konductor_core.models import Holder, Waiter
    from konductor_core.models.objects import Named
    from konductor_core.values.identity import ObjectRef

__all__ = [
    "Held",
    "Participation",
    "Vanished",
    "Wait",
    "is_bound",
    "qualified",
    "sharing_pods",
    "waiting_program",
    "without_suffix",
]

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
    ended_script: str = ""
    """If the script that has acquired it with koncli is known to have ended, a clause that says so."""

    @property
    def holder(self) -> str:
        """The holder's name."""
        return self.lease.holder

    @property
    def shown(self) -> str:
        """The name for people: the pod or process if the holder was generated, else the holder."""
        return program_of(self.holder, {self.lease.pod}, self.lease.process)

    @property
    def root(self) -> str:
        """The holder of the `koncli exec` inside which this holder runs, or else the holder itself."""
        return qualified(self.lease.namespace, self.lease.within) or self.lease.holder

    @property
    def actor(self) -> str:
        """The pod or process that holds the lease, if known, else the holder. Each counts as one program."""
        lease = self.lease
        return qualified(lease.namespace, lease.pod or lease.process or program_of(lease.within)) or self.holder

    @property
    def pods(self) -> list[str]:
        """The pods that are members of a shared lease."""
        return [
            *dict.fromkeys(qualified(self.lease.namespace, member.pod) for member in self.lease.members if member.pod)
        ]

    @property
    def end(self) -> HoldEnd | None:
        """The Job or barrier until which it is held, if any."""
        return HoldEnd.of(self.holder, self.ref.namespace) if self.lease.hold else None

    @property
    def renewed(self) -> bool:
        """True if the lease ends later than it did when it was granted.

        A `pending` lease was granted to a waiter that has not confirmed it yet, and never counts as renewed.
        """
        lease = self.lease
        if lease.expires_ms is None or not lease.ttl_ms:
            return False
        return not lease.pending and lease.expires_ms - lease.ttl_ms > lease.since_ms + CONFIRMATION_MS


@dataclass(frozen=True, slots=True)
class Vanished:
    """A lease whose pods have all been deleted."""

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
    process: str = ""
    """Outside pods, the Python process that waits, if it is known."""

    @property
    def shown(self) -> str:
        """The name for people: the pod or process if the holder was generated, else the holder."""
        return program_of(self.holder, {self.pod}, self.process)

    @property
    def root(self) -> str:
        """The holder of the `koncli exec` inside which this waiter runs, or else the waiter itself."""
        return qualified(self.namespace, self.within) or self.holder

    @property
    def actor(self) -> str:
        """The pod or process that waits, if known, else the holder."""
        return qualified(self.namespace, self.pod or self.process or program_of(self.within)) or self.holder


def waiting_program(wait: Wait) -> str:
    """Return the name of a waiter in a likely deadlock: its process or `koncli exec`, or else as it is shown."""
    return wait.actor if wait.process or wait.within else wait.shown


def qualified(guest: str, name: str) -> str:
    """Return the name of a guest's pod or holder as `@team-a/load`, which tells it from those of other namespaces."""
    return name and holder_in("", guest, name)


@dataclass(frozen=True, slots=True)
class Participation:
    """One participant, such as a pod or a Job, of one barrier or wait group."""

    ref: ObjectRef
    who: Named
    has_arrived: bool


def sharing_pods(each: Wait | Held) -> list[str]:
    """Return the pods that share a lease, or that wait together with a request."""
    if isinstance(each, Held):
        return each.pods
    if not each.place:
        return []
    return [qualified(each.namespace, member.pod) for member in each.place.followers if member.pod]


def without_suffix(holder: str) -> str:
    """Return `load` for the holder `load/3f2a`, or "" if it has no suffix. The prefix of a guest is kept.

    The client library adds the suffix to its default holder name, to tell requests and processes apart.
    """
    guest, name = split_guest(holder)
    return qualified(guest, name.rpartition("/")[0])


def is_bound(held: Held) -> bool:
    """Return whether a lease has no TTL because the controller releases it when its pod has ended.

    The controller cannot do that for a pod of another cluster.
    """
    # `grace_ms` is how long a lease that is bound to its pod outlasts the pod's forced deletion. That field alone does
    # not decide: a shared lease keeps it after the bound pod has left, but then has a TTL again.
    return bool(held.lease.grace_ms) and held.lease.expires_ms is None and not held.is_of_unknown_pod
