"""Publishes the origin of each pod: in its namespace, and in the shared one in which it acquires."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

from konductor_core.controller.pods.reporting.notes import NotePublisher
from konductor_core.flows.reading import origins
from konductor_core.values.results import STOPPED, Result

if TYPE_CHECKING:
    from konductor_core.controller.datastore.store import Store
    from konductor_core.controller.watches.view import Pod, View
    from konductor_core.values.identity import ObjectRef


class PodOrigins:
    """Follows the pods while it runs. A pod is published even if it is gone before its namespace has its turn."""

    def __init__(self, view: View, store: Store) -> None:
        self._view = view
        self._store = store
        self._notes = NotePublisher(self._write, spacing=1.0, longest=3.0)

    async def run(self) -> None:
        """Publish until cancelled."""
        with self._view.pods.followed_by(self._pod_changed):  # a standby would collect pods without end
            await self._notes.run()

    def _pod_changed(self, _key: ObjectRef, before: Pod | None, after: Pod | None) -> None:
        if after is None and before is not None and not before.origin.result.state:
            # A pod that is deleted by force vanishes without a last status.
            after = replace(before, origin=before.origin._replace(result=Result(STOPPED, reason="Deleted")))
        if after is None or (before is not None and before.origin == after.origin):
            return
        for namespace, name in after.names.items():
            known = self._notes.get(namespace, name)
            self._notes.put(namespace, name, replace(after, origin=after.origin.after(known.origin if known else None)))

    async def _write(self, namespace: str, entries: dict[str, Pod]) -> None:
        pods, published = dict(entries), {}
        for name, pod in pods.items():
            if self._view.invites(namespace, pod.key.namespace):
                published[name] = pod.origin_in(namespace)
        if published and not self._view.is_ending(namespace):
            await self._store.run(origins.publish(namespace, published))
        for name, pod in pods.items():
            # A pod that has ended and vanished during the call still has its result to publish.
            if self._view.pod(pod.key) is None and entries[name] is pod:
                del entries[name]
