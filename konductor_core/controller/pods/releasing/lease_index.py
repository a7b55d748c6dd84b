"""Indexes the leases and queued requests of all objects by pod, so that they can be ended when the pod ends.

A *holding* is one lease or one queued request of one pod. A *guest* is a pod that acquires in another namespace, which
is shared with its own.

A *snapshot* (`status`) is the state of a lock or semaphore, as read from Redis. Here a `key` is the `ObjectRef` of such
an object, and no Redis key.
"""

from dataclasses import dataclass
from typing import TYPE_CHECKING

from konductor_core.flows.acquisition import parked
from konductor_core.models import PermitStatus
from konductor_core.values.guests import split_guest
from konductor_core.values.identity import ObjectRef

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Mapping

    from konductor_core.models import Holder, Waiter
    from konductor_core.models.objects import Status

__all__ = ["LeaseIndex", "LeaseOrRequest", "is_complete"]


@dataclass(frozen=True, slots=True)
class LeaseOrRequest:
    """A holding: a lease or a queued request, with its pod.

    A lease that several pods share has one holding for each of them. A lease that records no pod's UID has none.
    """

    key: ObjectRef
    """The object that is held or waited for."""
    holder: str
    pod: ObjectRef
    """Where to look for the pod. Unless the pod is known, this comes from Redis and proves nothing. The name is empty
    if only a search by UID can find the pod.
    """
    uid: str
    """The pod's UID. Empty for a request, unless the controller has made it: snapshots lack the UIDs of other waiters.
    """
    token: int = 0
    """The fencing token of a lease, or 0 for a request."""
    request: str = ""
    """The ID of a request, or empty for a lease."""
    is_shared: bool = False
    """True for a lease with members, which several pods can share."""
    grace_ms: int = 0
    """For a bound lease (one without a TTL), the termination grace period of its pod. Otherwise 0."""
    installation: str = ""
    """For a bound lease, the ID of its pod's cluster."""
    is_of_program: bool = False
    """True for the share of a lease that a program in the pod has acquired."""

    @property
    def is_shared_name(self) -> bool:
        """True if a later pod of the same name would have the same holder name, and so take over the lease."""
        is_bound = bool(self.grace_ms)
        if self.is_shared or is_bound:
            return False
        # The holder is a plain pod name such as `db-0` if it has no suffix that identifies a process.
        return _pod_name_in(self.holder) == split_guest(self.holder)[1]


def _pod_name_in(holder: str) -> str:
    """Return a holder's name without a guest's namespace, and without the suffixes of processes and host names."""
    name = split_guest(holder)[1]
    return name.partition("/")[0] or name


class LeaseIndex:
    """All holdings by object and by pod, from the latest snapshots.

    `pods` maps the UID of each known pod to its namespace and name. `is_shared(namespace)` returns whether a namespace
    has guests.
    """

    def __init__(self, pods: Mapping[str, ObjectRef], is_shared: Callable[[str], bool]) -> None:
        self._pods = pods
        self._is_shared = is_shared
        self._by_key: dict[ObjectRef, frozenset[LeaseOrRequest]] = {}
        self._by_pod: dict[ObjectRef, set[LeaseOrRequest]] = {}

    def __iter__(self) -> Iterator[LeaseOrRequest]:
        return (holding for holdings in self._by_key.values() for holding in holdings)

    def of(self, pod: ObjectRef) -> tuple[LeaseOrRequest, ...]:
        """Return what pods of this name hold and wait for."""
        return tuple(self._by_pod.get(pod, ()))

    def update(self, key: ObjectRef, status: Status | None) -> frozenset[LeaseOrRequest]:
        """Apply a snapshot, or None for a deleted object. Return the holdings that are new.

        A snapshot that does not list all holders only adds holdings, and removes none.
        """
        before = self._by_key.get(key, frozenset())
        after = self._holdings_in(key, status) if isinstance(status, PermitStatus) else frozenset()
        if isinstance(status, PermitStatus) and not is_complete(status):
            after |= before
        for holding in before - after:
            self._by_pod[holding.pod].discard(holding)
            if not self._by_pod[holding.pod]:
                del self._by_pod[holding.pod]
        for holding in after - before:
            self._by_pod.setdefault(holding.pod, set()).add(holding)
        if after:
            self._by_key[key] = after
        else:
            self._by_key.pop(key, None)
        return after - before

    def _holdings_in(self, key: ObjectRef, status: PermitStatus) -> frozenset[LeaseOrRequest]:
        """Return an entry for each pod that uses a lease of an object, and for each request in its queue.

        A lease's `users` are its `members` if it is shared or a hold, and else its only holder. A user with a `client`
        is a program in the pod, as opposed to the pod's annotations.
        """
        leases = {
            LeaseOrRequest(
                key,
                lease.holder,
                self._pod_of(key, lease, user.pod, user.uid),
                user.uid,
                token=lease.token,
                is_shared=bool(lease.members),
                grace_ms=lease.grace_ms or 0,
                installation="" if lease.members else lease.installation,  # other members may be of other clusters
                is_of_program=bool(user.client),
            )
            for lease in status.holders
            for user in lease.users
            if user.uid
        }
        requests = set()
        for waiter in status.waiters:
            # The ID of a request that the controller has made for an unscheduled pod contains that pod's UID.
            uid = parked.pod_of(waiter.request)
            pod = self._pod_of(key, waiter, waiter.pod, uid)
            requests.add(LeaseOrRequest(key, waiter.holder, pod, uid, request=waiter.request))
        return frozenset(leases | requests)

    def _pod_of(self, key: ObjectRef, entry: Holder | Waiter, pod_name: str, uid: str) -> ObjectRef:
        """Return the pod of a lease or a request; without a name if only a search by its UID can find it."""
        if uid in self._pods:
            return self._pods[uid]
        has_guests = self._is_shared(key.namespace)
        # A holder name that claims another namespace counts only where guests are expected.
        if entry.namespace and not has_guests:
            return ObjectRef("Pod", key.namespace, "")
        # In a namespace with guests, a holder that names no namespace may still be a guest: leases of stored formats
        # 1 and 2 name none, and neither does a client that finds its pod's UID but not its pod's namespace.
        if has_guests and uid and not entry.namespace:
            return ObjectRef("Pod", key.namespace, "")
        if not pod_name and not uid:
            pod_name = _pod_name_in(entry.holder)
        return ObjectRef("Pod", entry.namespace or key.namespace, pod_name)


def is_complete(status: PermitStatus) -> bool:
    """Return whether a snapshot lists every holder of its object."""
    return len(status.holders) == status.holders_total
