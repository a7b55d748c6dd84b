"""Reads each object of a local run's namespaces when it changes in Redis, for the controller's parts.

An *object* is a lock, barrier or the like, and a *snapshot* (`status`) is its state as read from Redis. In a cluster,
the reconciler reads the snapshots. It also restores, mirrors and deletes objects, which a local run must not do to a
Redis that others use.
"""

import asyncio
from contextlib import suppress
from typing import TYPE_CHECKING

from konductor_core.controller.objects.key_reader import KeyReader, seconds_to_next_change
from konductor_core.controller.watches.cluster_cache import Resource
from konductor_core.controller.work_queue import object_queue
from konductor_core.errors import Unreadable
from konductor_core.models import PermitStatus
from konductor_core.values.durations import HEARTBEAT, SECOND
from konductor_core.values.identity import ObjectRef

if TYPE_CHECKING:
    from collections.abc import Callable

    from konductor_core.controller.datastore.store import RedisStore
    from konductor_core.controller.pods.parts import PodParts
    from konductor_core.controller.watches.cluster_cache import ClusterCache
    from konductor_core.models import Status


class ObjectFollower:
    """Passes the snapshots of the objects in `store.namespaces`, and those of their keys, to `observe`."""

    def __init__(
        self,
        cache: ClusterCache,
        store: RedisStore,
        pods: PodParts,
        observe: Callable[[ObjectRef, Status | None], None],
    ) -> None:
        self._cache = cache
        self._store = store
        self._pods = pods
        self._observe = observe
        self._keys = KeyReader(store, observe, pods.scheduling_gates.note_keys)
        self._queue = object_queue(self._read, spacing=0.02, longest_spacing=0.1)
        self._reading = asyncio.Lock()

    async def run(self) -> None:
        """Follow the messages of Redis until cancelled."""
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._queue.run())
            async for ref in self._store.nudges():
                if ref is None:  # the subscription has begun, or begun again
                    self._pods.catch_up()
                    for namespace in self._store.namespaces:
                        self._queue.add(ObjectRef("Namespace", namespace, ""))
                elif ref.kind == "Pod":
                    self._pods.hear(ref.namespace, ref.name)
                else:
                    self._queue.add(ref.parent)

    async def read_all(self) -> None:
        """Read all objects now, because the message of a change may still be under way. Raises `Unavailable`."""
        for namespace in self._store.namespaces:
            for ref in await self._store.objects(namespace):
                await self._read(ref)

    async def _read(self, ref: ObjectRef) -> float | None:
        """Read one object, or queue all objects of a namespace. Return the seconds until that is due again, or None."""
        if ref.kind == "Namespace":
            for listed in await self._store.objects(ref.namespace):
                self._queue.add(listed)
            return HEARTBEAT / SECOND
        async with self._reading:  # or a snapshot of the queue could follow a newer one of `read_all`
            with suppress(Unreadable):  # the object may be another's. A part that needs it reads it too, and fails
                return await self._read_object(ref)
        return None

    async def _read_object(self, ref: ObjectRef) -> float | None:
        status = await self._store.read(ref)
        resource = self._resource_of(status) if status else None
        self._cache.resources.put(ref, resource)
        keys = None
        if status and status.spec.keyed:
            keys = await self._keys.read(status)
        else:
            self._keys.forget(ref)
        self._observe(ref, status)
        if resource and isinstance(status, PermitStatus) and (await self._pods.history.read(resource)).is_full:
            return 0.0
        return seconds_to_next_change(status, keys) if status else None

    def _resource_of(self, status: Status) -> Resource:
        """Return a custom resource for an object, because the parts trust only the spec of a resource."""
        spec, before = status.spec.to_dict(), self._cache.resource(status.ref)
        generation = before.generation + (before.spec != spec) if before else 1
        metadata = {"name": status.name, "namespace": status.namespace, "generation": generation}
        body = {"metadata": metadata, "spec": spec, "status": {"observedGeneration": generation}}
        return Resource.of(status.kind, body)
