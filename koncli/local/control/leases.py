"""Releases the *leases* (granted locks and permits) that the ended pods of a local run still hold.

A pod's program may have acquired any object. To read all objects after each pod would be slow, so only those are read
that Redis lists in its *dirty set* of changed objects, and those at which the pod was seen before.
"""

import contextlib
import threading
import time
from collections import defaultdict
from math import inf
from typing import TYPE_CHECKING, Final

from konductor_core.errors import NotFound
from konductor_core.flows.maintenance import dirty_set
from konductor_core.flows.maintenance.reclaiming import reclaim
from konductor_core.flows.reading.snapshots import read_permits
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.amounts import LEASED
from konductor_core.values.identity import Kind, ObjectRef

if TYPE_CHECKING:
    from collections.abc import Iterable

    from konductor_core import Konductor
    from konductor_core.models import PermitStatus

KEYS: Final = 1_000
"""The most keys that are read of one keyed object. A *key* is an independent copy of the object, such as one per
table."""
_KINDS_WITH_HOLDERS: Final = {kind.key: kind for kind in (*LEASED, Kind.ONCE)}
_LISTING_INTERVAL_S: Final = 60.0
"""Seconds after which all objects are read again, because the dirty set expires."""


class LeaseReleaser:
    """Releases the leases of ended pods in some namespaces. Its calls block, and may come from several threads.

    `owns_server` is false for an external Redis, whose dirty set a controller may empty. All locks are read there.
    """

    def __init__(self, client: Konductor, namespaces: Iterable[str], *, owns_server: bool) -> None:
        self._client = client
        self._namespaces = tuple(namespaces)
        self._owns_server = owns_server
        self._lock = threading.Lock()
        self._listed_at = -inf
        """When all objects were last read, in monotonic seconds."""
        self._objects_by_pod: dict[str, set[ObjectRef]] = defaultdict(set)
        """For the uid of each pod, the objects at which it was seen as a holder."""

    def release(self, uid: str) -> list[tuple[ObjectRef, str]]:
        """Release the leases of the pod with this uid. Return the object and the holder of each."""
        if not self._owns_server:
            return self._release(uid, self._listed())
        with self._lock:
            started = time.monotonic()
            read_at_ms = {name: self._client.driver.run(dirty_set.now_ms(name)) for name in self._namespaces}
            changes = {name: self._client.driver.run(dirty_set.changed(name)) for name in self._namespaces}
            is_cut = any(len(ids) >= dirty_set.CHANGED for ids in changes.values())
            needs_listing = is_cut or started > self._listed_at + _LISTING_INTERVAL_S
            refs = self._listed() if needs_listing else _with_holders(changes) | self._objects_by_pod[uid]
            released = self._release(uid, refs)
            for namespace, ids in changes.items():
                self._client.driver.run(dirty_set.clean(namespace, dict.fromkeys(ids, read_at_ms[namespace])))
            if needs_listing:
                self._listed_at = started
            return released

    def _release(self, uid: str, refs: Iterable[ObjectRef]) -> list[tuple[ObjectRef, str]]:
        """Release a pod's leases at these objects and their keys, and note which other pods hold them."""
        released = []
        for object_ref in sorted(refs):
            with contextlib.suppress(NotFound):  # deleted since it was listed
                for status in self._statuses_with_keys(object_ref):
                    for lease in status.holders:
                        uids = {user.uid for user in lease.users}
                        for user_uid in uids:
                            self._objects_by_pod[user_uid].add(object_ref)
                        if uid in uids:
                            self._client.driver.run(reclaim(_keys_of(status.ref), lease.holder, lease.token, uid))
                            released.append((status.ref, lease.holder))
        return released

    def _listed(self) -> set[ObjectRef]:
        """Return all objects that can have holders, also those that the run has not created."""
        return {
            ObjectRef(kind, namespace, name)
            for namespace in self._namespaces
            for kind, name in self._client.in_namespace(namespace).objects()
            if kind.key in _KINDS_WITH_HOLDERS
        }

    def _statuses_with_keys(self, ref: ObjectRef) -> list[PermitStatus]:
        """Return the status of an object and, if it is keyed, those of its keys. Raises `NotFound`."""
        status = self._client.driver.run(read_permits(_keys_of(ref), waiters=0))
        if not status.spec.keyed:
            return [status]
        handle = getattr(self._client.in_namespace(ref.namespace), ref.kind.lower())(ref.name)
        return [status, *handle.keys(KEYS).statuses]


def _with_holders(changes: dict[str, list[str]]) -> set[ObjectRef]:
    """Return the objects that can have holders, from IDs such as `mutex/db` by namespace."""
    refs = set()
    for namespace, ids in changes.items():
        for object_id in ids:
            kind_key, _, name = object_id.partition("/")
            if kind_key in _KINDS_WITH_HOLDERS:
                refs.add(ObjectRef(_KINDS_WITH_HOLDERS[kind_key], namespace, name))
    return refs


def _keys_of(ref: ObjectRef) -> ObjectKeys:
    return ObjectKeys(ref.namespace, Kind(ref.kind), ref.name, ref.key)
