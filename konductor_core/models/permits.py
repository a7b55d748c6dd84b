"""Shared by the kinds that grant permits: holders, waiters, and specs with a fixed number of permits."""

from dataclasses import dataclass, field
from typing import TYPE_CHECKING, ClassVar, Final, Literal

from konductor_core.models.base import (
    Model,
    Spec,
    count,
    duration,
    flag,
    items,
    limit,
    mapping,
    moment,
    nested_spec,
    slot_names,
    text,
)
from konductor_core.models.holds import Hold
from konductor_core.models.objects import Status
from konductor_core.models.pauses import Pause
from konductor_core.models.storing import restored, stored
from konductor_core.values.durations import DEFAULT_TTL, MAX_BYPASS, SECOND
from konductor_core.values.names import PRIORITY_MAX

if TYPE_CHECKING:
    from collections.abc import Mapping

__all__ = [
    "ABOUT_MAX_BYPASS",
    "ABOUT_TTL",
    "MAX_HOLD",
    "Holder",
    "LeaseMember",
    "LimitedLockSpec",
    "LockSpec",
    "NamespaceUse",
    "PermitStatus",
    "Policy",
    "Waiter",
]

Policy = Literal["Strict", "Backfill"]

ABOUT_TTL: Final = (
    "How long a lease outlasts a dead program; 0 means until it is released. By default, a pod keeps its leases until "
    "it has stopped."
)
ABOUT_MAX_BYPASS: Final = (
    "No request passes a waiter that is older than this, whatever its priority. The default is 1m; forever is no limit."
)
MAX_HOLD: Final = duration(
    "The longest time from a grant until its holder is stopped and counts as failed. The default is no limit.",
    minimum_ms=SECOND,
)


@dataclass(frozen=True, slots=True)
class LockSpec(Spec):
    """The spec of a kind with a fixed number of permits. With a `ttl_ms` of 0 leases never expire.

    Requests are granted strictly in order. A waiter older than `max_bypass_ms` passes every priority.
    """

    permits: ClassVar[int] = 1
    policy: ClassVar[Policy] = "Strict"
    _derived: ClassVar[tuple[str, ...]] = ("permits", "policy")

    ttl_ms: int = field(default=DEFAULT_TTL, metadata=duration(ABOUT_TTL))
    max_bypass_ms: int = field(
        default=MAX_BYPASS, kw_only=True, metadata=limit(ABOUT_MAX_BYPASS, sparse=True) | stored("bypass")
    )


@dataclass(frozen=True, slots=True)
class LimitedLockSpec(LockSpec):
    """The spec of a lock or lease, which may limit how long it is held. A once has no such limit."""

    max_hold_ms: int | None = field(default=None, kw_only=True, metadata=MAX_HOLD)


@dataclass(frozen=True, slots=True, kw_only=True)
class LeaseMember(Model):
    """One of the pods and clients that hold or wait under the same name."""

    pod: str = field(default="", metadata=text("The pod, where known.", sparse=True))
    uid: str = field(default="", metadata=text("The uid of the pod.", sparse=True))
    node: str = field(default="", metadata=text("The node of the pod.", sparse=True))
    client: str = field(default="", metadata=text("The ID of the client, unless it is the pod itself.", sparse=True))


@dataclass(frozen=True, slots=True, kw_only=True)
class Holder(Model):
    """One lease. An `expires_ms` of None never expires. A `pending` one is not confirmed by its waiter yet."""

    holder: str = field(metadata=text("The name of the holder.") | restored())
    mode: str = field(default="", metadata=text("The mode of an RWMutex: read or write.", sparse=True))
    permits: int = field(metadata=count("The number of permits.", minimum=1) | restored())
    slots: tuple[str, ...] = field(
        default=(), metadata=slot_names("The names of its permits, if they have names.") | restored()
    )
    token: int = field(metadata=count("The fencing token of the grant.", maximum=2**53 - 1) | restored())
    since_ms: int = field(metadata=moment("The start time.") | restored())
    expires_ms: int | None = field(
        default=None, metadata=moment("The time at which it expires unless renewed; absent if it never does.")
    )
    ttl_ms: int | None = field(
        default=None, metadata=duration("The TTL of a renewal; 0s if it needs none.") | restored()
    )
    pod: str = field(default="", metadata=text("The pod, where known.", sparse=True) | restored())
    namespace: str = field(default="", metadata=text("The namespace of the pod, if it is another.", sparse=True))
    uid: str = field(default="", metadata=text("The uid of the pod.", sparse=True) | restored())
    node: str = field(default="", metadata=text("The node of the pod.", sparse=True) | restored())
    within: str = field(
        default="", metadata=text("Outside pods, the holder of the enclosing koncli exec.", sparse=True)
    )
    process: str = field(default="", metadata=text("Outside pods, the Python process that has asked.", sparse=True))
    pending: bool = field(
        default=False,
        metadata=flag("Granted to a waiter that has not confirmed it yet.", sparse=True) | stored("claim"),
    )
    client: str = field(
        default="", metadata=text("The ID of the client that holds the lease.", sparse=True) | restored()
    )
    members: tuple[LeaseMember, ...] = field(
        default=(), metadata=items("The pods and clients that share the lease.", LeaseMember, sparse=True)
    )
    hold: bool = field(
        default=False, metadata=flag("True if konductor.io/hold-until keeps it between pods.", sparse=True) | restored()
    )
    superseded_by: str = field(default="", metadata=text("The newer holder that has asked it to stop.", sparse=True))
    due_ms: int | None = field(default=None, metadata=moment("The time at which it reaches maxHold.", name="dueAt"))
    overdue_ms: int | None = field(
        default=None, metadata=moment("When it was asked to stop for maxHold.", name="overdueAt") | restored()
    )
    grace_ms: int | None = field(
        default=None,
        metadata=duration("Of a lease that is bound to its pod: how long it outlasts a forced deletion.") | restored(),
    )
    installation: str = field(
        default="", metadata=text("Of such a lease: the ID of the pod's cluster.", sparse=True) | restored()
    )

    @property
    def users(self) -> tuple[LeaseMember, ...]:
        """The members of a shared lease, else its only one. A hold has none between two pods."""
        if self.members or self.hold:
            return self.members
        return (LeaseMember(pod=self.pod, uid=self.uid, node=self.node, client=self.client),)


@dataclass(frozen=True, slots=True, kw_only=True)
class Waiter(Model):
    """One queued request; `position` 1 is the head."""

    holder: str = field(metadata=text("The holder that waits."))
    mode: str = field(default="", metadata=text("The mode of an RWMutex: read or write.", sparse=True))
    permits: int = field(metadata=count("The number of permits requested.", minimum=1))
    priority: int = field(
        default=0,
        metadata=count("The priority; higher ones are served first.", minimum=-PRIORITY_MAX, maximum=PRIORITY_MAX),
    )
    position: int = field(metadata=count("The position in the queue, from 1.", minimum=1))
    since_ms: int = field(metadata=moment("The start time."))
    request: str = field(metadata=text("The ID of the request."))
    pod: str = field(default="", metadata=text("The pod, where known.", sparse=True))
    namespace: str = field(default="", metadata=text("The namespace of the pod, if it is another.", sparse=True))
    within: str = field(
        default="", metadata=text("Outside pods, the holder of the enclosing koncli exec.", sparse=True)
    )
    process: str = field(default="", metadata=text("Outside pods, the Python process that has asked.", sparse=True))
    followers: tuple[LeaseMember, ...] = field(
        default=(), metadata=items("The other members of the holder that wait with it.", LeaseMember, sparse=True)
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class NamespaceUse(Model):
    """The part that one namespace has in an object."""

    namespace: str = field(metadata=text("The namespace."))
    in_use: int = field(metadata=count("Its permits of a semaphore, or its holders of a lock."))
    waiting: int = field(metadata=count("The number of its queued requests."))


@dataclass(frozen=True, slots=True, kw_only=True)
class PermitStatus(Status):
    """A snapshot of an object that grants permits."""

    spec: Spec = field(metadata=nested_spec())
    waiting: int = field(metadata=count("The number of queued requests."))
    holders_total: int = field(metadata=count("The number of leases, listed or not."))
    holders: tuple[Holder, ...] = field(default=(), metadata=items("The holders.", Holder))
    waiters: tuple[Waiter, ...] = field(default=(), metadata=items("The waiters.", Waiter))
    namespaces: tuple[NamespaceUse, ...] = field(
        default=(),
        metadata=items(
            "Use and waits by namespace, if it is shared or has maxPerNamespace.", NamespaceUse, sparse=True
        ),
    )
    holds: tuple[Hold, ...] = field(
        default=(),
        metadata=items("The last 50 holds of the object and its keys, incomplete ones first.", Hold, sparse=True),
    )
    pauses: tuple[Pause, ...] = field(
        default=(),
        metadata=items("The pauses of the object and of the key, the one that ends last first.", Pause, sparse=True),
    )
    counters: Mapping[str, int] = field(
        default_factory=dict, metadata=mapping("Counters since the object was created or reset.")
    )

    @property
    def pause(self) -> Pause | None:
        """The pause that ends last; None unless it is paused."""
        return self.pauses[0] if self.pauses else None

    @property
    def max_hold_ms(self) -> int | None:
        """The `maxHold` of its spec; None without one, and for a once."""
        return getattr(self.spec, "max_hold_ms", None)

    @property
    def first(self) -> Holder | None:
        """The first holder, for kinds with at most one; else None."""
        return self.holders[0] if self.holders else None
