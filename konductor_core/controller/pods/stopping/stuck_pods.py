"""Pods that cannot start. One that keeps permits from others is deleted after its `start-timeout`.

The kubelet pulls an image only when it is the container's turn, which is after the acquire. It starts the container as
soon as it can, whatever has become of the lease. So the permits are safe to give away only once the pod has ended.
"""

from __future__ import annotations

import time
from collections import defaultdict, deque
from typing import TYPE_CHECKING

from konductor_core.controller.pods.stopping.stopping import stop_pod
from konductor_core.errors import InvalidInput
from konductor_core.flows import holds
from konductor_core.flows.reading.obstacles import Obstacle
from konductor_core.models import PermitStatus
from konductor_core.pods.annotations import Annotation
from konductor_core.values.durations import about
from konductor_core.values.members import MEMBERS_LIMIT
from konductor_core.work.lifecycle.decisions import (
    FailedStart,
    follow_start,
    goes_with,
    has_never_run,
    held_by,
    stop_if_stuck,
)

if TYPE_CHECKING:
    from collections.abc import Callable

    from konductor_core.controller.datastore.store import Store
    from konductor_core.controller.observability.events import Notices
    from konductor_core.controller.watches.view import Pod, View
    from konductor_core.kube_client import KubernetesClient
    from konductor_core.values.identity import ObjectRef

__all__ = ["StuckPods"]


class StuckPods:
    """Follows the pods of a view. `on_news` is called with the namespace of one that fails to start."""

    def __init__(
        self, view: View, api: KubernetesClient, store: Store, notices: Notices, on_news: Callable[[str], None]
    ) -> None:
        self._view = view
        self._api = api
        self._store = store
        self._notices = notices
        self._on_news = on_news
        self._stuck: defaultdict[str, dict[str, FailedStart]] = defaultdict(dict)
        self._unstarted: defaultdict[str, deque[Pod]] = defaultdict(lambda: deque(maxlen=MEMBERS_LIMIT))
        """Pods of holds that have ended without a start, until Redis knows that."""
        view.pods.listeners.append(self._pod_changed)

    def _pod_changed(self, key: ObjectRef, before: Pod | None, after: Pod | None) -> None:
        known = self._stuck[key.namespace].pop(before.uid, None) if before and key.namespace in self._stuck else None
        if after and (start := follow_start(known, after, time.monotonic())):
            self._stuck[key.namespace][after.uid] = start
            if after.containers.stuck:
                self._on_news(key.namespace)
        elif known and after and after.uid == known.pod.uid and after.deleting and has_never_run(after):
            self._unstarted[key.namespace].append(after)
            self._on_news(key.namespace)

    @property
    def namespaces(self) -> list[str]:
        """The namespaces with such pods."""
        return [namespace for namespace, pods in self._stuck.items() if pods or namespace in self._unstarted]

    async def check(self, namespace: str) -> list[Obstacle]:
        """Return why pods of a namespace cannot start, those with permits first. Delete those whose time is up."""
        for pod in tuple(self._unstarted.get(namespace, ())):
            locks = [ref for ref in pod.acquires if self._view.invites(ref.namespace, namespace)]
            await self._store.run(holds.note_unstarted(locks, pod.hold, pod.uid))
            self._unstarted[namespace].popleft()
        if not self._unstarted[namespace]:
            del self._unstarted[namespace]
        statuses: dict[ObjectRef, PermitStatus | None] = {}
        obstacles = []
        for pod in [start.pod for start in self._stuck.get(namespace, {}).values() if start.pod.containers.stuck]:
            held = await self._held_by(pod, statuses)
            obstacles.append((not held, Obstacle(pod.key.name, pod.containers.reason)))
            await self._limit_start(pod, held)
        return [obstacle for _, obstacle in sorted(obstacles)]

    async def _held_by(self, pod: Pod, statuses: dict[ObjectRef, PermitStatus | None]) -> list[PermitStatus]:
        """Return the objects of its annotations that a pod holds. `statuses` has those that were read already."""
        try:
            for ref in set(pod.acquires) - statuses.keys():
                status = await self._store.read(ref)
                statuses[ref] = status if isinstance(status, PermitStatus) else None
        except InvalidInput:  # it names a key of an object that has none
            return []
        return held_by(pod, filter(None, map(statuses.get, pod.acquires)))

    async def _limit_start(self, pod: Pod, held: list[PermitStatus]) -> None:
        """Delete a pod that has been stuck for too long, if others wait for its permits or were refused them."""
        starts = self._stuck[pod.key.namespace]
        if pod.uid not in starts:  # it has started or ended while Redis was read
            return
        starts[pod.uid], stop = stop_if_stuck(starts[pod.uid], held, time.monotonic())
        if stop:
            timeout = about(pod.wanted.start_timeout_ms)
            message = (
                f"holds {', '.join(status.ref.id for status in held)}, which others need, and has not started within "
                f"{timeout} ({Annotation.START_TIMEOUT}), so it is being deleted: {pod.containers.reason}"
            )
            for doomed in [start.pod for start in starts.values() if goes_with(pod, start.pod)]:
                await self._notices.tell(doomed.key, doomed.uid, stop.reason, message, identity="once")
                await stop_pod(self._api, doomed, stop)
