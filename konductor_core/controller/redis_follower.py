"""Queues the objects that change in Redis for reconciliation, on the active replica.

Each change of an *object*, such as a lock, publishes a Pub/Sub message. It also adds the object to its namespace's set
of changed objects, which shows what a broken subscription has missed.
"""

import asyncio
import logging
from collections import defaultdict
from typing import TYPE_CHECKING, Final

from konductor_core.errors import Unavailable

if TYPE_CHECKING:
    from konductor_core.controller.datastore.store import RedisStore
    from konductor_core.controller.objects.sweep import Sweeper
    from konductor_core.controller.observability.faults import ErrorReporter
    from konductor_core.controller.observability.monitoring import Metrics
    from konductor_core.controller.pods.parts import PodParts
    from konductor_core.controller.watches.cluster_cache import ClusterCache
    from konductor_core.controller.work_queue import WorkQueue
    from konductor_core.values.identity import ObjectRef

__all__ = ["RedisFollower"]

log = logging.getLogger(__name__)

CLEAN_INTERVAL_SECONDS: Final = 1.0
"""How often reconciled objects are removed from the sets of changed objects in Redis."""


class RedisFollower:
    """Follows the messages of Redis. The caller must pass each reconciled object to `note_reconciled`."""

    def __init__(
        self,
        cache: ClusterCache,
        store: RedisStore,
        queue: WorkQueue[ObjectRef],
        pods: PodParts,
        *,
        sweep: Sweeper,
        metrics: Metrics,
        error_reporter: ErrorReporter,
    ) -> None:
        self._cache = cache
        self._store = store
        self._queue = queue
        self._pods = pods
        self._sweep = sweep
        self._metrics = metrics
        self._error_reporter = error_reporter
        self._reconciled_at_ms: defaultdict[str, dict[ObjectRef, int]] = defaultdict(dict)
        """By namespace, the objects reconciled since `clean_changes` last ran, each with the time of its snapshot."""

    def note_reconciled(self, key: ObjectRef, snapshot_ms: int) -> None:
        """Record that an object has been reconciled, as it was at this time of Redis."""
        self._reconciled_at_ms[key.namespace][key] = snapshot_ms

    async def run(self) -> None:
        """Queue the objects that change in Redis, as its Pub/Sub messages announce them, until cancelled."""
        async for key in self._store.nudges():
            if key is None:  # the subscription has begun, or begun again, so messages may have been missed
                await self._catch_up()
            elif key.kind == "Pod":  # its name is the pod's UID
                self._pods.hear(key.namespace, key.name)
            else:
                self._metrics.nudges.inc()
                # If the namespace has a long backlog, an object without a resource is left for the next sweep.
                if self._cache.resource(key) is not None or not self._queue.is_crowded(key.namespace):
                    self._queue.add(key)

    async def _catch_up(self) -> None:
        """Check what may have changed while no messages arrived: pods' requests and leases, and changed objects."""
        self._pods.catch_up()
        try:
            for namespace in tuple(self._cache.namespaces.items):
                async with self._error_reporter.contained(namespace, "cannot read which objects have changed"):
                    for key in await self._store.changed(namespace):
                        self._queue.add(key)
        except Unavailable as error:
            log.warning("cannot read which objects have changed: %s; checking all objects instead", error)
            self._sweep.request()

    async def clean_changes(self) -> None:
        """Remove reconciled objects from Redis' sets of changed objects, at intervals, until cancelled."""
        while True:
            await asyncio.sleep(CLEAN_INTERVAL_SECONDS)
            reconciled, self._reconciled_at_ms = self._reconciled_at_ms, defaultdict(dict)
            for namespace, snapshot_times_ms in reconciled.items():
                try:
                    async with self._error_reporter.contained(namespace, "cannot clean the set of changed objects"):
                        await self._store.reconciled(namespace, snapshot_times_ms)
                except Unavailable as error:
                    log.debug("%s: %s", namespace, error)  # these objects are reconciled once more
