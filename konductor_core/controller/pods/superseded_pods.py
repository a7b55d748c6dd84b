"""Deletes the pods that hold a mutex with `onConflict: Replace` when a newer request has asked them to stop.

They have their grace period, and keep the lease until they have ended.
"""

from __future__ import annotations

from contextlib import suppress
from operator import attrgetter
from typing import TYPE_CHECKING

from konductor_core.controller.work_queue import WorkQueue
from konductor_core.errors import InvalidInput, Unavailable
from konductor_core.flows.reading.obstacles import printable
from konductor_core.kube_client import ApiUnavailable, Conflict, Missing
from konductor_core.models import MutexStatus
from konductor_core.pods.annotations import STOPPED, SUPERSEDED
from konductor_core.values.identity import ObjectRef

if TYPE_CHECKING:
    from konductor_core.controller.observability.events import Notices
    from konductor_core.controller.watches.view import Pod, View
    from konductor_core.kube_client import KubernetesClient
    from konductor_core.models.objects import Status

__all__ = ["SupersededPods"]


class SupersededPods:
    """`note` must be called with every snapshot. Programs that lock the mutex by themselves also stop by themselves."""

    def __init__(self, view: View, api: KubernetesClient, notices: Notices) -> None:
        self._view = view
        self._api = api
        self._notices = notices
        self._queue: WorkQueue[ObjectRef] = WorkQueue(
            self._work, workers=4, group=attrgetter("namespace"), outages=(Unavailable, ApiUnavailable)
        )
        self._due: dict[ObjectRef, tuple[str, ObjectRef, str]] = {}
        """The uid of each pod, its mutex and the winner."""

    async def run(self) -> None:
        """Delete pods until cancelled."""
        await self._queue.run()

    def note(self, key: ObjectRef, status: Status | None) -> None:
        """Queue the pods that a mutex asks to stop."""
        lease = status.first if isinstance(status, MutexStatus) else None
        for member in lease.users if lease and lease.superseded_by else ():
            if lease and member.pod and member.uid:
                pod = ObjectRef("Pod", lease.namespace or key.namespace, member.pod)
                self._due[pod] = member.uid, key, lease.superseded_by
                self._queue.add(pod)

    async def _work(self, key: ObjectRef) -> None:
        due, pod = self._due.get(key), self._view.pod(key)
        if due and pod and pod.uid == due[0] and not pod.ended and not pod.deleting and self._has_agreed(pod, due[1]):
            message = f"is superseded at {due[1].relative_to(key.namespace)} by {printable(due[2])}, and being deleted"
            await self._notices.tell(key, pod.uid, SUPERSEDED, message, identity="deleted")
            with suppress(Missing, Conflict):  # its Job may take an exit code of 0 for a success
                await self._api.patch(key, {"metadata": {"uid": pod.uid, "annotations": {STOPPED: SUPERSEDED}}})
            await self._api.delete(key, pod.uid)
        if self._due.get(key) is due:
            self._due.pop(key, None)
        self._queue.forget(key)

    def _has_agreed(self, pod: Pod, mutex: ObjectRef) -> bool:
        """Tell if the pod's annotations name a mutex whose resource has `Replace`. Users can write to Redis."""
        resource = self._view.resource(mutex.parent)
        with suppress(InvalidInput):
            is_named = any(each.ref(pod.key.namespace) == mutex for each in pod.coordination.acquires)
            return is_named and resource is not None and resource.spec.get("onConflict") == "Replace"
        return False
