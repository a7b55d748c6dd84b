"""Publishes the origin of each pod: in its namespace, and in the shared one in which it acquires."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

from konductor_core.controller.observability.clock import wall_clock_ms
from konductor_core.controller.pods.reporting.notes import NotePublisher
from konductor_core.flows.reading import origins
from konductor_core.values.results import STOPPED, Result

if TYPE_CHECKING:
    from collections.abc import Sequence

    from konductor_core.controller.datastore.store import RedisStore
    from konductor_core.controller.watches.cluster_cache import ClusterCache, Pod
    from konductor_core.values.identity import ObjectRef
    from konductor_core.values.origins import PastWait


class PodOriginPublisher:
    """Follows the pods while it runs. A pod is published even if it is gone before its namespace has its turn."""

    def __init__(self, cache: ClusterCache, store: RedisStore) -> None:
        self._cache = cache
        self._store = store
        self._notes = NotePublisher(self._write, spacing=1.0, longest=3.0)
        self._swept: set[str] = set()
        """The namespaces in which this leader has marked the pods that vanished before its time."""

    async def run(self) -> None:
        """Publish until cancelled."""
        self._swept.clear()
        with self._cache.pods.followed_by(self._pod_changed):  # a standby would collect pods without end
            await self._notes.run()

    def note_waits(self, key: ObjectRef, created_ms: int, waits: Sequence[PastWait]) -> None:
        """Record that waits of a pod's `wait-for` have ended, because they are met or the pod is over."""
        known, present = self._notes.get(key.namespace, key.name), self._cache.pod(key)
        if known and known.created_ms == created_ms:
            is_met = present is not None and present.is_active
            origin = known.origin._replace(waited=tuple(wait._replace(is_met=is_met) for wait in waits))
            self._notes.put(key.namespace, key.name, replace(known, origin=origin.after(known.origin)))

    def _pod_changed(self, _key: ObjectRef, before: Pod | None, after: Pod | None) -> None:
        if after is None and before is not None:
            # A pod that is deleted by force vanishes without a last status.
            result = before.origin.result if before.origin.result.state else Result(STOPPED, reason="Deleted")
            after = replace(before, origin=before.origin._replace(result=result, gone_ms=wall_clock_ms()))
        if after is None or (before is not None and before.origin == after.origin):
            return
        for namespace, name in after.names.items():
            known = self._notes.get(namespace, name)
            self._notes.put(namespace, name, replace(after, origin=after.origin.after(known.origin if known else None)))

    async def _write(self, namespace: str, entries: dict[str, Pod]) -> None:
        pods, published = dict(entries), {}
        for name, pod in pods.items():
            if self._cache.invites(namespace, pod.key.namespace):
                published[name] = pod.origin_in(namespace)
        if published and not self._cache.is_terminating(namespace):
            complete_at_ms = 0 if namespace in self._swept else wall_clock_ms()
            await self._store.run(origins.publish(namespace, published, complete_at_ms))
            self._swept.add(namespace)
        for name, pod in pods.items():
            # A pod that has ended and vanished during the call still has its result to publish.
            if self._cache.pod(pod.key) is None and entries[name] is pod:
                del entries[name]
