"""Deletes the pods that hold a mutex with `onConflict: Replace` when a newer request has asked them to stop.

They have their grace period, and keep the lease until they have ended.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from konductor_core.controller.pods.stopping import stop_pod
from konductor_core.controller.work_queue import object_queue
from konductor_core.flows.reading.obstacles import printable
from konductor_core.models import MutexStatus
from konductor_core.values.identity import ObjectRef
from konductor_core.work.decisions import stop_if_superseded

if TYPE_CHECKING:
    from konductor_core.controller.observability.events import Notices
    from konductor_core.controller.watches.view import View
    from konductor_core.kube_client import KubernetesClient
    from konductor_core.models.objects import Status

__all__ = ["SupersededPods"]


class SupersededPods:
    """`note` must be called with every snapshot."""

    def __init__(self, view: View, api: KubernetesClient, notices: Notices) -> None:
        self._view = view
        self._api = api
        self._notices = notices
        self._queue = object_queue(self._work, workers=4)
        self._due: dict[ObjectRef, MutexStatus] = {}
        """The mutex that asks each pod to stop."""

    async def run(self) -> None:
        """Delete pods until cancelled."""
        await self._queue.run()

    def note(self, key: ObjectRef, status: Status | None) -> None:
        """Queue the pods that a mutex asks to stop."""
        if not isinstance(status, MutexStatus) or not status.first or not status.first.superseded_by:
            return
        for member in status.first.users:
            pod = ObjectRef("Pod", status.first.namespace or key.namespace, member.pod)
            if member.pod and member.uid:
                self._due[pod] = status
                self._queue.add(pod)

    async def _work(self, key: ObjectRef) -> None:
        mutex, pod = self._due.get(key), self._view.pod(key)
        resource = self._view.resource(mutex.ref.parent) if mutex else None
        if mutex and pod and resource and (stop := stop_if_superseded(pod, mutex, resource.spec.get("onConflict", ""))):
            winner = printable(mutex.holders[0].superseded_by)
            message = f"is superseded at {mutex.ref.relative_to(key.namespace)} by {winner}, and being deleted"
            await self._notices.tell(key, pod.uid, stop.reason, message, identity="deleted")
            await stop_pod(self._api, pod, stop)
        if self._due.get(key) is mutex:
            self._due.pop(key, None)
        self._queue.forget(key)
