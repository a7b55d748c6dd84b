"""Publishes the origin of each pod to Redis, for `koncli explain`.

A pod's *origin* names the Job or other workload that has made it, and says how the pod has ended. It is published in
the pod's namespace, and in the shared namespace in which the pod acquires, if there is one.
"""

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
    """Publishes each change of a pod's origin, even if the pod is gone before its namespace is next written."""

    def __init__(self, cache: ClusterCache, store: RedisStore) -> None:
        self._cache = cache
        self._store = store
        self._notes = NotePublisher(self._write, spacing=1.0, longest=3.0)
        self._swept: set[str] = set()
        """The namespaces in which this leader has marked as gone the pods that vanished before it became the leader."""
        self.is_local = False
        """True in a local run. It does not know the pods of a cluster that shares its Redis, and marks none as gone."""

    async def run(self) -> None:
        """Publish until cancelled."""
        self._swept.clear()
        # Follow the pods only while leading, or a standby would collect them without end.
        with self._cache.pods.followed_by(self._pod_changed):
            await self._notes.run()

    def note_waits(self, ref: ObjectRef, created_ms: int, waits: Sequence[PastWait]) -> None:
        """Record that waits of a pod's `wait-for` have ended, because they are met or the pod is over."""
        noted_pod, cached_pod = self._notes.get(ref.namespace, ref.name), self._cache.pod(ref)
        # Another creation time means another pod of the same name.
        if noted_pod and noted_pod.created_ms == created_ms:
            is_met = cached_pod is not None and cached_pod.is_active
            origin = noted_pod.origin._replace(waited=tuple(wait._replace(is_met=is_met) for wait in waits))
            self._notes.put(ref.namespace, ref.name, replace(noted_pod, origin=origin.after(noted_pod.origin)))

    def _pod_changed(self, _ref: ObjectRef, before: Pod | None, after: Pod | None) -> None:
        if after is None and before is not None:
            # A pod that is deleted by force vanishes without a last status.
            result = before.origin.result if before.origin.result.state else Result(STOPPED, reason="Deleted")
            after = replace(before, origin=before.origin._replace(result=result, gone_ms=wall_clock_ms()))
        if after is None or (before is not None and before.origin == after.origin):
            return
        # `names` has the pod's name as a holder, for its own namespace and for that of its locks.
        for namespace, name in after.names.items():
            noted_pod = self._notes.get(namespace, name)
            merged_origin = after.origin.after(noted_pod.origin if noted_pod else None)
            self._notes.put(namespace, name, replace(after, origin=merged_origin))

    async def _write(self, namespace: str, entries: dict[str, Pod]) -> None:
        """Publish the origins of a namespace, and then remove the pods that are gone from `entries`."""
        pods = dict(entries)
        published = {}
        for name, pod in pods.items():
            if self._cache.invites(namespace, pod.key.namespace):
                published[name] = pod.origin_in(namespace)._replace(is_local=self.is_local)
        if published and not self._cache.is_terminating(namespace):
            # With a time, `publish` marks all other pods of the namespace as gone. That is needed once per leader.
            complete_at_ms = 0 if namespace in self._swept or self.is_local else wall_clock_ms()
            await self._store.run(origins.publish(namespace, published, complete_at_ms))
            self._swept.add(namespace)
        for name, pod in pods.items():
            # A pod that has ended and vanished during the call still has its result to publish.
            if self._cache.pod(pod.key) is None and entries[name] is pod:
                del entries[name]
