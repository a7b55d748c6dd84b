"""Pods without a sidecar that have their permits, but get no node, volumes or network.

Nothing can hold such a pod back once its gate is gone, so its permits cannot simply go to others. If others need them
after its timeout, the pod is deleted, and `reclaim` releases them. `obstacles.stuck_pods` judges its containers.
"""

from __future__ import annotations

import asyncio
import logging
from typing import TYPE_CHECKING, Final

from konductor_core.controller.pods.stopping.stopping import stop_pod
from konductor_core.controller.work_queue import object_queue
from konductor_core.kube_client import ApiError, KubernetesClient, Scope
from konductor_core.models import PermitStatus
from konductor_core.pods.annotations import Annotation
from konductor_core.values.durations import SECOND, about
from konductor_core.work.lifecycle.decisions import FailedStart, Stop, note_demand

if TYPE_CHECKING:
    from konductor_core.controller.datastore.store import Store
    from konductor_core.controller.observability.events import Notices
    from konductor_core.controller.watches.view import Pod, View
    from konductor_core.values.identity import ObjectRef

__all__ = ["UnstartedHolders", "has_pulled"]

log = logging.getLogger(__name__)

INTERVAL: Final = 5.0
"""Seconds between two looks for waiters, once a pod is past its timeout."""


class UnstartedHolders:
    """Follows the pods of a view."""

    def __init__(self, view: View, api: KubernetesClient, store: Store, notices: Notices) -> None:
        self._view = view
        self._api = api
        self._store = store
        self._notices = notices
        self._starts: dict[ObjectRef, FailedStart] = {}
        self._queue = object_queue(self._work, workers=2)
        view.pods.listeners.append(self._pod_changed)

    async def run(self) -> None:
        """Delete pods until cancelled."""
        for key in self._starts:
            self._queue.add(key)
        await self._queue.run()

    def _pod_changed(self, key: ObjectRef, _before: Pod | None, after: Pod | None) -> None:
        known = self._starts.get(key)
        if after is None or not after.bound_leases or not after.is_active or after.containers.has_sandbox:
            if self._starts.pop(key, None):
                self._queue.forget(key)
        elif known is None or (known.pod.uid, known.pod.node) != (after.uid, after.node):
            self._starts[key] = FailedStart(after, "", asyncio.get_running_loop().time())
            self._queue.add(key)

    async def _work(self, key: ObjectRef) -> float | None:
        if (start := self._starts.get(key)) is None:
            self._queue.forget(key)
            return None
        pod = start.pod
        timeout_ms = pod.wanted.start_timeout_ms if pod.node else pod.wanted.schedule_timeout_ms
        if (left := start.since + timeout_ms / SECOND - asyncio.get_running_loop().time()) > 0:
            return left
        held = await self._held_by(pod)
        noted, is_needed = note_demand(start, held)
        if is_needed and pod.node and await has_pulled(self._api, pod):
            return None
        if self._starts.get(key) is start:  # else it has made progress meanwhile
            self._starts[key] = noted
            if is_needed:
                await self._stop(pod, held, about(timeout_ms))
        return INTERVAL

    async def _held_by(self, pod: Pod) -> list[PermitStatus]:
        """Return the objects that the end of a pod would free. A start in a window ends by itself."""
        held = []
        for ref in pod.acquires:
            status = await self._store.glance(ref) if self._view.invites(ref.namespace, pod.key.namespace) else None
            if isinstance(status, PermitStatus) and not getattr(status.spec, "window_ms", None):
                held.append(status)
        return held

    async def _stop(self, pod: Pod, held: list[PermitStatus], timeout: str) -> None:
        if pod.node:
            cause = f"has no container on node {pod.node} after {timeout} ({Annotation.START_TIMEOUT})"
        else:
            cause = f"was not scheduled within {timeout} ({Annotation.SCHEDULE_TIMEOUT})"
        stop, names = Stop("StartTimedOut", is_marked=False), ", ".join(status.ref.id for status in held)
        message = f"holds {names}, which others need, and {cause}, so it is being deleted"
        await self._notices.tell(pod.key, pod.uid, stop.reason, message, identity="once")
        await stop_pod(self._api, pod, stop)


async def has_pulled(api: KubernetesClient, pod: Pod) -> bool:
    """Tell if the kubelet has begun to pull an image. During the first pull, it does not update the status."""
    scope = Scope("Event", pod.key.namespace, fields=f"involvedObject.uid={pod.uid},reason=Pulling")
    try:
        reasons, _ = await api.snapshot(scope, lambda event: event.get("reason"))
    except ApiError as error:
        log.warning("%s: cannot read its Events: %s", pod.key, error)
        return False
    return "Pulling" in reasons
