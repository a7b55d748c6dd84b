"""The pods that are known to be of this cluster. Only their absence means that they have ended.

A holder may be a pod of any cluster, such as a CI runner. It is of this one if a replica has seen its uid, or if this
cluster's webhook has marked it. Redis has notes of both, for a replica that starts after the pod has gone.
"""

from __future__ import annotations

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

MEMORY: Final = 900.0
"""Seconds for which a pod that is not in the cache is remembered: more than a complete check of all objects takes."""
REFRESH: Final = 3_600.0
"""Seconds after which the note of a pod that still holds something is written again."""


class KnownPods:
    """`places` has namespace and name of each known pod by its uid. `holds` tells if a pod holds or awaits permits."""

    def __init__(self, cache: ClusterCache, store: RedisStore, holds: Callable[[ObjectRef], bool]) -> None:
        self._cache = cache
        self._store = store
        self._holds = holds
        self.places = {pod.uid: key for key, pod in cache.pods.items.items()}
        self._outside_view: OrderedDict[str, float] = OrderedDict()
        """When each pod that the cache lacks was last seen, the latest last."""
        self.stopped: set[str] = set()
        """The uids of those pods whose containers were known to have stopped when they left the cache."""
        self._notes: WorkQueue[tuple[str, str]] = WorkQueue(
            self._write_note, workers=2, group=itemgetter(0), outages=(Unavailable,)
        )
        cache.pods.event_handlers.append(self._pod_changed)

    async def run(self) -> None:
        """Write notes until cancelled."""
        await self._notes.run()

    def _pod_changed(self, key: ObjectRef, before: Pod | None, after: Pod | None) -> None:
        if after is not None:
            self.places[after.uid] = key
            self._outside_view.pop(after.uid, None)
        if before is not None and (after is None or after.uid != before.uid):
            self.add(before.uid, key)
            if before.has_stopped:
                self.stopped.add(before.uid)

    def add(self, uid: str, place: ObjectRef) -> None:
        """Remember a pod of this cluster, and forget those that have not been seen for long."""
        self.places[uid] = place
        if (watched := self._cache.pod(place)) is not None and watched.uid == uid:
            return
        now = asyncio.get_running_loop().time()
        self._outside_view[uid] = now
        self._outside_view.move_to_end(uid)
        while next(iter(self._outside_view.values())) < now - MEMORY:
            forgotten, _ = self._outside_view.popitem(last=False)
            del self.places[forgotten]
            self.stopped.discard(forgotten)

    def keep_noted(self, namespace: str, uid: str, *, again: bool = False) -> None:
        """Keep a note in a namespace of a known pod that holds permits there. With `again`, Redis has lost it."""
        if uid in self.places and (again or (namespace, uid) not in self._notes):
            self._notes.add((namespace, uid))

    async def is_noted(self, namespace: str, uid: str) -> bool:
        """Tell if a namespace has a note that a pod is of this cluster. Raises `Unavailable`."""
        return await self._store.run(pod_notes.installation_of(namespace, uid)) == self._cache.installation

    async def _write_note(self, note: tuple[str, str]) -> float | None:
        namespace, uid = note
        if uid not in self.places or not self._holds(self.places[uid]):
            self._notes.forget(note)
            return None
        await self._store.run(pod_notes.note(namespace, uid, self._cache.installation))
        return REFRESH
