"""Index of the leases and queued requests of all objects, by pod."""

from __future__ import annotations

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
    """A lease (with `token`) or a queued request (with `request`), and its pod.

    `pod` is where to look for the pod, and proves nothing; its name is empty if only the uid is known. The uid of a
    waiter is only in Redis, unless the controller has asked for the pod. A lease without a uid is no holding, and one
    that `is_shared` has a holding for each of its pods. A bound lease has `grace_ms` and the `installation` of its pod.
    """

    key: ObjectRef
    holder: str
    pod: ObjectRef
    uid: str
    token: int = 0
    request: str = ""
    is_shared: bool = False
    grace_ms: int = 0
    installation: str = ""
    is_of_program: bool = False
    """True for the share of a lease that a program in the pod has acquired."""

    @property
    def is_shared_name(self) -> bool:
        """Tell if a later pod of the same name would have the same holder name, and so take over the lease."""
        if self.is_shared or self.grace_ms:
            return False
        return _base_of(self.holder) == split_guest(self.holder)[1]


def _base_of(holder: str) -> str:
    """Return a holder's name without a guest's namespace, and without the suffixes of processes and host names."""
    name = split_guest(holder)[1]
    return name.partition("/")[0] or name


class LeaseIndex:
    """Index of everything that is held or queued, by object and by pod, from the latest snapshots.

    `pods` has the known pods of all namespaces by uid. `is_shared` tells if a namespace has guests.
    """

    def __init__(self, pods: Mapping[str, ObjectRef], is_shared: Callable[[str], bool]) -> None:
        self._pods = pods
        self._is_shared = is_shared
        self._by_key: dict[ObjectRef, frozenset[LeaseOrRequest]] = {}
        self._by_pod: dict[ObjectRef, set[LeaseOrRequest]] = {}

    def __iter__(self) -> Iterator[LeaseOrRequest]:
        return (each for held in self._by_key.values() for each in held)

    def of(self, pod: ObjectRef) -> tuple[LeaseOrRequest, ...]:
        """Return what pods of this name hold and wait for."""
        return tuple(self._by_pod.get(pod, ()))

    def update(self, key: ObjectRef, status: Status | None) -> frozenset[LeaseOrRequest]:
        """Apply a snapshot, or None for a deleted object; return the new holdings.

        A snapshot that does not list all holders ends nothing.
        """
        before = self._by_key.get(key, frozenset())
        after = self._found(key, status) if isinstance(status, PermitStatus) else frozenset()
        if isinstance(status, PermitStatus) and not is_complete(status):
            after |= before
        for each in before - after:
            self._by_pod[each.pod].discard(each)
            if not self._by_pod[each.pod]:
                del self._by_pod[each.pod]
        for each in after - before:
            self._by_pod.setdefault(each.pod, set()).add(each)
        if after:
            self._by_key[key] = after
        else:
            self._by_key.pop(key, None)
        return after - before

    def _found(self, key: ObjectRef, status: PermitStatus) -> frozenset[LeaseOrRequest]:
        leases = {
            LeaseOrRequest(
                key,
                each.holder,
                pod,
                user.uid,
                token=each.token,
                is_shared=bool(each.members),
                grace_ms=each.grace_ms or 0,
                installation="" if each.members else each.installation,  # other members may be of other clusters
                is_of_program=bool(user.client),
            )
            for each in status.holders
            for user in each.users
            for pod in [self._pod_of(key, each, user.pod, user.uid)]
            if user.uid
        }
        waits = {
            LeaseOrRequest(key, each.holder, self._pod_of(key, each, each.pod, uid), uid, request=each.request)
            for each in status.waiters
            for uid in [parked.pod_of(each.request)]
        }
        return frozenset(leases | waits)

    def _pod_of(self, key: ObjectRef, entry: Holder | Waiter, pod: str, uid: str) -> ObjectRef:
        """Return the pod of a lease or a request, without a name if only a search by its uid can find it.

        The namespace in a holder's name counts only where guests are expected. And there, a name without one may still
        be a guest's, with a client of an earlier release.
        """
        if uid in self._pods:
            return self._pods[uid]
        is_shared = self._is_shared(key.namespace)
        name = pod or ("" if uid else _base_of(entry.holder))
        if bool(entry.namespace) != is_shared and (uid or entry.namespace):
            return ObjectRef("Pod", key.namespace, "")
        return ObjectRef("Pod", entry.namespace or key.namespace, name)


def is_complete(status: PermitStatus) -> bool:
    """Tell if a snapshot lists every holder."""
    return len(status.holders) == status.holders_total
