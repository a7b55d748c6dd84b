"""Remembers which pods are of this cluster, because only for those does absence mean that they have ended.

A holder may be a pod of any cluster, such as a CI runner. It is of this cluster if a replica has seen its UID, or if
this cluster's webhook has marked it. Redis has a *note* of either, for a replica that starts after the pod has gone.
"""

import asyncio
from collections import OrderedDict
from operator import itemgetter
from typing import TYPE_CHECKING, Final

from konductor_core.controller.work_queue import WorkQueue
from konductor_core.errors import Unavailable
from konductor_core.flows.maintenance import pod_notes

if TYPE_CHECKING:
    from collections.abc import Callable

    from konductor_core.controller.datastore.store import RedisStore
    from konductor_core.controller.watches.cluster_cache import ClusterCache, Pod
    from konductor_core.values.identity import ObjectRef

__all__ = ["KnownPods"]

REMEMBER_FOR_S: Final = 900.0
"""Seconds for which a pod outside the cluster cache is remembered: longer than a sweep of all objects takes."""
NOTE_REFRESH_S: Final = 3_600.0
"""Seconds after which the note of a pod that still holds something is written again."""


class KnownPods:
    """The pods of this cluster that exist or have just gone. Also keeps the notes in Redis about those with permits.

    `has_holdings(ref)` returns whether a pod holds or waits for permits.
    """

    def __init__(self, cache: ClusterCache, store: RedisStore, has_holdings: Callable[[ObjectRef], bool]) -> None:
        self._cache = cache
        self._store = store
        self._has_holdings = has_holdings
        self.refs_by_uid = {pod.uid: ref for ref, pod in cache.pods.items.items()}
        """The namespace and name of each known pod."""
        self._last_seen: OrderedDict[str, float] = OrderedDict()
        """When each known pod outside the cluster cache was last seen, by UID and oldest first."""
        self.stopped: set[str] = set()
        """The UIDs of the pods whose containers were known to have stopped when they left the cluster cache."""
        self.grace_ms: dict[str, int] = {}
        """By UID, the termination grace period of each other pod that has left the cluster cache."""
        self._notes: WorkQueue[tuple[str, str]] = WorkQueue(
            self._write_note, workers=2, group=itemgetter(0), outages=(Unavailable,)
        )
        cache.pods.event_handlers.append(self._pod_changed)

    async def run(self) -> None:
        """Write notes until cancelled."""
        await self._notes.run()

    def _pod_changed(self, ref: ObjectRef, before: Pod | None, after: Pod | None) -> None:
        """Remember each pod in the cluster cache. For a pod that leaves the cache, start its `REMEMBER_FOR_S`."""
        if after is not None:
            self.refs_by_uid[after.uid] = ref
            self._last_seen.pop(after.uid, None)
        if before is not None and (after is None or after.uid != before.uid):
            self.add(before.uid, ref)
            if before.has_stopped:
                self.stopped.add(before.uid)
            else:
                self.grace_ms[before.uid] = before.grace_ms

    def add(self, uid: str, ref: ObjectRef) -> None:
        """Remember a pod of this cluster, and forget those that have not been seen for long."""
        self.refs_by_uid[uid] = ref
        cached_pod = self._cache.pod(ref)
        if cached_pod is not None and cached_pod.uid == uid:
            return  # its time starts when it leaves the cluster cache
        now = asyncio.get_running_loop().time()
        self._last_seen[uid] = now
        self._last_seen.move_to_end(uid)
        while next(iter(self._last_seen.values())) < now - REMEMBER_FOR_S:
            forgotten_uid, _ = self._last_seen.popitem(last=False)
            del self.refs_by_uid[forgotten_uid]
            self.stopped.discard(forgotten_uid)
            self.grace_ms.pop(forgotten_uid, None)

    def keep_noted(self, namespace: str, uid: str, *, again: bool = False) -> None:
        """Keep a note about a known pod in a namespace where it has permits, for as long as it has any.

        With `again`, write the note now even if a refresh is planned, because Redis has lost it.
        """
        if uid in self.refs_by_uid and (again or (namespace, uid) not in self._notes):
            self._notes.add((namespace, uid))

    async def is_noted(self, namespace: str, uid: str) -> bool:
        """Return whether a namespace has a note that a pod is of this cluster. Raises `Unavailable`."""
        # An *installation* is Konductor in one cluster.
        return await self._store.run(pod_notes.installation_of(namespace, uid)) == self._cache.installation

    async def _write_note(self, note: tuple[str, str]) -> float | None:
        """Write the note of a pod, unless it holds nothing any more. Return the seconds until the refresh, or None."""
        namespace, uid = note
        if uid not in self.refs_by_uid or not self._has_holdings(self.refs_by_uid[uid]):
            self._notes.forget(note)
            return None
        await self._store.run(pod_notes.note(namespace, uid, self._cache.installation))
        return NOTE_REFRESH_S
