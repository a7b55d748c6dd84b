"""Publishes the origin of each pod: in its namespace, and in the shared one in which it acquires."""

from __future__ import annotations

from collections import defaultdict
from dataclasses import replace
from typing import TYPE_CHECKING, Final

from konductor_core.controller.work_queue import WorkQueue
from konductor_core.errors import Unavailable
from konductor_core.flows.reading import origins
from konductor_core.values.results import STOPPED, Result

if TYPE_CHECKING:
    from konductor_core.controller.datastore.store import Store
    from konductor_core.controller.watches.view import Pod, View
    from konductor_core.values.identity import ObjectRef

REPEAT: Final = 25.0
"""Seconds after which a namespace with pods is checked again, because Redis may have lost data."""


class PodOrigins:
    """Follows the pods while it runs. A pod is published even if it is gone before its namespace has its turn."""

    def __init__(self, view: View, store: Store) -> None:
        self._view = view
        self._store = store
        self._pods: defaultdict[str, dict[str, Pod]] = defaultdict(dict)
        """The pods by namespace, and by the name that they have there."""
        self._queue = WorkQueue(self._publish, workers=2, spacing=1.0, longest_spacing=3.0, outages=(Unavailable,))

    async def run(self) -> None:
        """Publish until cancelled."""
        for key, pod in self._view.pods.items.items():
            self._pod_changed(key, None, pod)
        self._view.pods.listeners.append(self._pod_changed)
        try:
            await self._queue.run()
        finally:  # a standby would collect pods without end
            self._view.pods.listeners.remove(self._pod_changed)

    def _pod_changed(self, _key: ObjectRef, before: Pod | None, after: Pod | None) -> None:
        if after is None and before is not None and not before.origin.result.state:
            # A pod that is deleted by force vanishes without a last status.
            after = replace(before, origin=before.origin._replace(result=Result(STOPPED, reason="Deleted")))
        if after is None or (before is not None and before.origin == after.origin):
            return
        for namespace, name in after.names.items():
            known = self._pods[namespace].get(name)
            self._pods[namespace][name] = replace(after, origin=after.origin.after(known.origin if known else None))
            self._queue.add(namespace)

    async def _publish(self, namespace: str) -> float | None:
        pods, published = dict(self._pods[namespace]), {}
        for name, pod in pods.items():
            if self._view.invites(namespace, pod.key.namespace):
                published[name] = pod.origin_in(namespace)
        if published and not self._view.is_ending(namespace):
            await self._store.run(origins.publish(namespace, published))
        for name, pod in pods.items():
            # A pod that has ended and vanished during the call still has its result to publish.
            if self._view.pod(pod.key) is None and self._pods[namespace][name] is pod:
                del self._pods[namespace][name]
        if self._pods[namespace]:
            return REPEAT
        del self._pods[namespace]
        self._queue.forget(namespace)
        return None
