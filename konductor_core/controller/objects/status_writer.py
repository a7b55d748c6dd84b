"""Writes the statuses of custom resources, and keeps each in memory until the API has accepted it.

The API may hang or refuse for minutes, while locks go on passing from pod to pod in Redis. So the patches have a work
queue of their own, and no reconciliation waits for one. If Redis loses its data in that time, the restore uses the
statuses in memory, because those in the API list former holders.
"""

from dataclasses import replace
from typing import TYPE_CHECKING, Any, Final

from konductor_core.controller.objects.limits import StatusSizes
from konductor_core.controller.objects.projection import DEGRADED, status_patch
from konductor_core.controller.observability.clock import wall_clock_ms
from konductor_core.controller.work_queue import object_queue

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from konductor_core.controller.objects.resource_client import ResourceClient
    from konductor_core.controller.observability.events import EventRecorder
    from konductor_core.controller.watches.cluster_cache import ClusterCache, Resource
    from konductor_core.values.identity import ObjectRef

__all__ = ["StatusWriter"]

SPACING_S: Final = 0.05
"""The least seconds between two patches of one status. They can be few, because reconciliations have a backoff."""


class StatusWriter:
    """Patches each resource's status to the newest one that `put` has got for it."""

    def __init__(
        self,
        cache: ClusterCache,
        resources: ResourceClient,
        recorder: EventRecorder,
        *,
        workers: int,
        observe: Callable[[ObjectRef, float, float, bool], None],
    ) -> None:
        self._cache = cache
        self._resources = resources
        self._recorder = recorder
        self._queue = object_queue(
            self._write, workers=workers, spacing=SPACING_S, longest_spacing=SPACING_S, observe=observe
        )
        self.backlog = self._queue.backlog
        self._sizes = StatusSizes()
        self._unwritten: dict[ObjectRef, Mapping[str, Any]] = {}
        """The newest status of each resource, until the API has it."""
        self._losses: dict[ObjectRef, str] = {}
        """For each object that was restored incompletely, what was lost, until an Event has reported that."""
        self._is_running = False
        cache.resources.event_handlers.append(self._resource_changed)

    async def run(self) -> None:
        """Write until cancelled. Only the leader runs this."""
        self._is_running = True
        try:
            await self._queue.run()
        finally:
            self._is_running = False

    def newest(self, resource: Resource) -> Resource:
        """Return a resource with its newest status, written or not."""
        cached = self._cache.resource(resource.key)
        if cached is None or cached.uid != resource.uid:
            return resource
        return replace(resource, status=self._unwritten.get(resource.key, cached.status))

    def room(self, resource: Resource) -> int:
        """Return the bytes that each list in the next status of a resource may have."""
        return self._sizes.room(resource.key, resource.status)

    def put(self, resource: Resource, status: Mapping[str, Any]) -> None:
        """Have a status written, in place of any that still waits."""
        ref = resource.key
        cached = self._cache.resource(ref)
        if cached is None or cached.uid != resource.uid:
            return
        # A patch that is under way may still change the status that the cache has.
        if ref in self._unwritten or status_patch(cached.status, status):
            self._unwritten[ref] = status
            self._sizes.record(ref, status)
            self._queue.add(ref)

    def report_loss(self, ref: ObjectRef, message: str) -> None:
        """Have the Event `Degraded` written, about the state that a restore could not recover."""
        self._losses[ref] = message
        self._queue.add(ref)

    def _resource_changed(self, ref: ObjectRef, before: Resource | None, after: Resource | None) -> None:
        """Forget the unwritten status of a resource that is gone, or for which another leader has written one."""
        if before is None:
            return
        if after is None or after.uid != before.uid:
            self._unwritten.pop(ref, None)
            self._losses.pop(ref, None)
            self._sizes.forget(ref)
            self._queue.forget(ref)
        elif not self._is_running and after.status != before.status:
            self._unwritten.pop(ref, None)

    async def _write(self, ref: ObjectRef) -> float | None:
        """Write a resource's newest status, and then its Event about a loss. Return 0 to be called again, or None."""
        resource = self._cache.resource(ref)
        if resource is None:
            self._losses.pop(ref, None)
            return None
        status = self._unwritten.get(ref, resource.status)
        if patch := status_patch(resource.status, status):
            if await self._resources.patch(resource, {"status": patch}, part="status") is None:
                return 0.0  # deleted or changed
            self._sizes.charge(ref, status)
        if self._unwritten.get(ref) is status:
            del self._unwritten[ref]

        # The Event comes after the patch, which is retried while the API is away. An Event gets only one attempt.
        if loss := self._losses.pop(ref, ""):
            # An Event, not a status condition: Helm, Flux and Argo CD would wait for such a condition to clear.
            await self._recorder.emit(ref, resource.uid, DEGRADED, loss, identity=str(wall_clock_ms()))
        return None
