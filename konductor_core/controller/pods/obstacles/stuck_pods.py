"""Pods that cannot start. One that keeps permits from others is deleted after its `start-timeout`.

The kubelet pulls an image only when it is the container's turn, which is after the acquire. It starts the container as
soon as it can, whatever has become of the lease. So the permits are safe to give away only once the pod has ended.
"""

from __future__ import annotations

import time
from collections import defaultdict
from dataclasses import dataclass
from typing import TYPE_CHECKING

from konductor_core.errors import InvalidInput
from konductor_core.flows.reading.obstacles import Obstacle
from konductor_core.models import PermitStatus
from konductor_core.pods.annotations import Annotation
from konductor_core.values.durations import SECOND, about

if TYPE_CHECKING:
    from collections.abc import Callable

    from konductor_core.controller.datastore.store import Store
    from konductor_core.controller.observability.events import Notices
    from konductor_core.controller.watches.view import Pod, View
    from konductor_core.kube_client import KubernetesClient
    from konductor_core.values.identity import ObjectRef

__all__ = ["StuckPods"]


@dataclass(slots=True)
class _Stuck:
    """Since when a container of a pod fails to start, and how many requests its objects had refused by then."""

    pod: Pod
    container: str
    since: float
    refusals: int | None = None


class StuckPods:
    """Follows the pods of a view. `on_news` is called with the namespace of one that fails to start."""

    def __init__(
        self, view: View, api: KubernetesClient, store: Store, notices: Notices, on_news: Callable[[str], None]
    ) -> None:
        self._api = api
        self._store = store
        self._notices = notices
        self._on_news = on_news
        self._stuck: defaultdict[str, dict[str, _Stuck]] = defaultdict(dict)
        view.pods.listeners.append(self._pod_changed)

    def _pod_changed(self, key: ObjectRef, before: Pod | None, after: Pod | None) -> None:
        known = self._stuck[key.namespace].pop(before.uid, None) if before and key.namespace in self._stuck else None
        if after is None or after.ended or after.deleting or after.containers.has_started:
            return
        container = after.containers.stuck
        if known and known.pod.uid == after.uid and container in {"", known.container}:  # also between two attempts
            known.pod = after
            self._stuck[key.namespace][after.uid] = known
        elif container:
            self._stuck[key.namespace][after.uid] = _Stuck(after, container, time.monotonic())
        if container:
            self._on_news(key.namespace)

    @property
    def namespaces(self) -> list[str]:
        """The namespaces with such pods."""
        return [namespace for namespace, pods in self._stuck.items() if pods]

    async def check(self, namespace: str) -> list[Obstacle]:
        """Return why pods of a namespace cannot start, those with permits first. Delete those whose time is up."""
        statuses: dict[ObjectRef, PermitStatus | None] = {}
        found = []
        for stuck in [each for each in self._stuck.get(namespace, {}).values() if each.pod.containers.stuck]:
            pod = stuck.pod
            held = await self._held_by(pod, statuses)
            found.append((not held, Obstacle(pod.key.name, pod.containers.reason)))
            if held:
                await self._limit_hold(stuck, pod, held)
        return [obstacle for _, obstacle in sorted(found)]

    async def _held_by(self, pod: Pod, statuses: dict[ObjectRef, PermitStatus | None]) -> list[PermitStatus]:
        """Return the objects of its annotations that a pod holds. `statuses` has those that were read already."""
        try:
            refs = [each.ref(pod.key.namespace) for each in pod.coordination.acquires]
            for ref in set(refs) - statuses.keys():
                status = await self._store.read(ref)
                statuses[ref] = status if isinstance(status, PermitStatus) else None
        except InvalidInput:
            return []
        found = filter(None, map(statuses.get, refs))
        return [each for each in found if any(user.uid == pod.uid for lease in each.holders for user in lease.users)]

    async def _limit_hold(self, stuck: _Stuck, pod: Pod, held: list[PermitStatus]) -> None:
        """Delete a pod that has been stuck for too long, if others wait for its permits or were refused them."""
        refusals = sum(each.counters.get("refusals", 0) for each in held)
        if stuck.refusals is None:
            stuck.refusals = refusals
        timeout_ms = pod.coordination.start_timeout_ms
        is_late = time.monotonic() - stuck.since >= timeout_ms / SECOND
        if is_late and stuck.pod.containers.stuck and (refusals > stuck.refusals or any(each.waiting for each in held)):
            message = (
                f"holds {', '.join(each.ref.id for each in held)}, which others need, and has not started within "
                f"{about(timeout_ms)} ({Annotation.START_TIMEOUT}), so it is being deleted: {pod.containers.reason}"
            )
            await self._notices.tell(pod.key, pod.uid, "StartTimedOut", message, identity="once")
            await self._api.delete(pod.key, pod.uid)
