"""Deletes the pods that `onConflict: Replace` or `maxHold` has asked to stop.

They have their grace period, and keep the lease until they have ended.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from konductor_core.controller.pods.stopping import stop_pod
from konductor_core.controller.work_queue import object_queue
from konductor_core.flows.reading.obstacles import printable
from konductor_core.models import PermitStatus
from konductor_core.pods.annotations import SUPERSEDED
from konductor_core.values.identity import ObjectRef
from konductor_core.work.decisions import stop_if_asked

if TYPE_CHECKING:
    from konductor_core.controller.observability.events import Notices
    from konductor_core.controller.watches.view import View
    from konductor_core.kube_client import KubernetesClient
    from konductor_core.models.objects import Status

__all__ = ["StopRequests"]


class StopRequests:
    """`note` must be called with every snapshot."""

    def __init__(self, view: View, api: KubernetesClient, notices: Notices) -> None:
        self._view = view
        self._api = api
        self._notices = notices
        self._queue = object_queue(self._work, workers=4)
        self._due: dict[ObjectRef, dict[ObjectRef, PermitStatus]] = {}
        """The objects that ask each pod to stop."""

    async def run(self) -> None:
        """Delete pods until cancelled."""
        await self._queue.run()

    def note(self, key: ObjectRef, status: Status | None) -> None:
        """Queue the pods that an object asks to stop."""
        if not isinstance(status, PermitStatus):
            return
        for lease in status.holders:
            for member in lease.users if lease.superseded_by or lease.overdue_ms else ():
                pod = ObjectRef("Pod", lease.namespace or key.namespace, member.pod)
                if member.pod and member.uid:
                    self._due[pod] = self._due.get(pod, {}) | {key: status}
                    self._queue.add(pod)

    async def _work(self, key: ObjectRef) -> None:
        asking, pod = self._due.get(key, {}), self._view.pod(key)
        for status in asking.values():
            resource = self._view.resource(status.ref.parent)
            if pod and resource and (stop := stop_if_asked(pod, status, resource.spec)):
                message, is_normal = f"{printable(stop.cause)}, and being deleted", stop.reason == SUPERSEDED
                await self._notices.tell(key, pod.uid, stop.reason, message, identity="deleted", is_normal=is_normal)
                await stop_pod(self._api, pod, stop)
                break
        if self._due.get(key) is asking:
            del self._due[key]
        self._queue.forget(key)
