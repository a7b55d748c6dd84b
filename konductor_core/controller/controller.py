"""The life cycle of one replica of the controller: decides when each of the parts in `wiring.py` runs.

An *installation* is Konductor in one cluster, and a Redis belongs to one installation. A replica's parts run in four
groups:

- Always: the watches of the cluster, the checks of Redis and of the API, and the HTTP server.
- Unless Redis is known to belong to another installation: the parts that start pods that need no Redis.
- While Redis belongs to this installation: the loader of Redis Functions, the heartbeat, the guard of pods' leases,
  and the leader election.
- While the replica is the leader, also called *active*: all other parts, such as the reconciliation of objects.

An *object* is a lock, barrier or the like in Redis, and its *resource* is the custom resource in Kubernetes. A
*sweep* queues all objects for reconciliation, changed or not.
"""

import asyncio
import logging
from functools import partial
from typing import TYPE_CHECKING, Final

from konductor_core.controller import http_answers
from konductor_core.controller.objects.sweep import kinds_in_use, refresh, retry
from konductor_core.controller.observability.faults import keep_running
from konductor_core.controller.pods.pod_watch import PodWatcher
from konductor_core.controller.watches.cluster_cache import Namespace
from konductor_core.controller.watches.reflector import Reflector
from konductor_core.controller.wiring import Wiring
from konductor_core.flows.maintenance import election
from konductor_core.kube_client import Scope

if TYPE_CHECKING:
    from kubernetes.aio.client import Configuration

    from konductor_core.controller.observability.monitoring import HttpServer
    from konductor_core.controller.pods.parts import Part
    from konductor_core.controller.settings import ControllerSettings
    from konductor_core.controller.watches.watching import WatchEnded

__all__ = ["Controller"]

log = logging.getLogger(__name__)

WATCH_RESTART_PAUSE_SECONDS: Final = 2.0
"""The pause before a watch that kopf has given up starts again."""


class Controller(Wiring):
    """Runs the parts of one replica. The kopf handlers in `handlers` start it, pass events to it, and stop it."""

    def __init__(self, settings: ControllerSettings, configuration: Configuration) -> None:
        super().__init__(settings, configuration, self._work_as_leader)
        self.listening: asyncio.Future[int] = asyncio.get_running_loop().create_future()
        """Gets the port of the HTTP server, once that listens."""
        self.configuration = configuration
        self.kinds_served = asyncio.Event()
        """Set once the API server has answered for each of Konductor's kinds, so their CRDs are installed."""
        self._pod_watch = PodWatcher(self.cache, self.api)
        self._namespaces = Reflector(self.api, Scope("Namespace"), self.cache.namespaces, Namespace.of)
        self.stuck = partial(http_answers.stuck, self)
        self.unready = partial(http_answers.unready, self)
        self.metrics_text = partial(http_answers.metrics_text, self)
        self.status_document = partial(http_answers.status_document, self)

    async def run(self, http: HttpServer) -> None:
        """Run all parts until cancelled. Raises `OSError` if the port is in use."""
        async with self.store, self.api, self.redis_users, self.functions, asyncio.TaskGroup() as tasks:
            tasks.create_task(http.run(self.settings.host, self.settings.port, self.listening.set_result))
            tasks.create_task(keep_running(self.redis_check.run, "the check of Redis"))
            await retry(partial(kinds_in_use, self.api), "waiting for the Kubernetes API")
            tasks.create_task(keep_running(self.api_check.run, "the check of the Kubernetes API"))
            self.kinds_served.set()
            tasks.create_task(keep_running(self._namespaces.run, "the watch of namespaces"))
            # The requests that are made for pods carry the installation's ID, which is the UID of `kube-system`.
            await self._namespaces.synced.wait()
            for watch in (self._pod_watch, self.pods.attempt_cache):
                tasks.create_task(keep_running(watch.run, type(watch).__name__))
            await keep_running(self._list_everything, "listing the objects of the cluster")
            tasks.create_task(keep_running(self.ownership.run, "the claim of Redis"))
            tasks.create_task(self.ownership.while_it_stands(self._use_redis))
            tasks.create_task(self.ownership.unless_refused(self._work_without_redis))

    async def _work_without_redis(self) -> None:
        """Run the parts that look after pods while Redis is away or no replica leads, until cancelled."""
        async with asyncio.TaskGroup() as tasks:
            for part in (*self.pods.of_every_replica, self.redis_outage):
                tasks.create_task(keep_running(part.run, type(part).__name__))
            tasks.create_task(keep_running(self.pods.scheduling_gates.run_without_redis, "removing scheduling gates"))

    async def _use_redis(self) -> None:
        """Run the parts that write to Redis, until cancelled."""
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(keep_running(self.functions.run, "loading functions"))  # an election needs them
            tasks.create_task(keep_running(self._old_clients.run, "reporting old clients"))
            tasks.create_task(keep_running(self.pods.heartbeat.run, "the pulse"))
            tasks.create_task(keep_running(self.pods.lease_guard.run, "the guard of leases"))
            tasks.create_task(self.leader.run())

    async def before_watch_restarts(self, kind: str, error: WatchEnded) -> None:
        """Wait until the API serves all kinds again, and request a sweep. Called before kopf restarts a failed watch.

        The new watch begins with a list, which has no event for a resource that was deleted meanwhile. The sweep finds
        those.
        """
        log.warning("%s; starting them again", error)
        await asyncio.sleep(WATCH_RESTART_PAUSE_SECONDS)
        await retry(partial(kinds_in_use, self.api), "waiting for the Kubernetes API")
        self.watch.heard.discard(kind)
        self.check_all()

    async def _list_everything(self) -> None:
        """Fill the cache with all resources, and set `cache.synced` once the watches of their kinds are running.

        The list comes after the watches have started, in case a resource has changed before its watch ran.
        """
        await self._pod_watch.synced.wait()
        while not self.cache.synced:
            used_kinds = await retry(partial(kinds_in_use, self.api), "looking for the objects of the cluster")
            if await self.watch.hears(used_kinds):  # an event of each kind proves that its watch runs
                await retry(partial(refresh, self.cache, self.api), "listing the objects of the cluster")
                # The list may have found a further kind, whose watch has not sent an event yet. Then begin again.
                self.cache.synced = self.cache.kinds() <= self.watch.heard

    # ---------------------------------------------------------------------------------------- the active replica

    async def _work_as_leader(self) -> None:
        """Run the parts that only the active replica has, until cancelled."""
        await self.ownership.confirm()
        self.metrics.active.set(1)
        for key, resource in self.cache.resources.items.items():
            if resource.is_in_use:  # its pods may have ended while no replica was active
                self.queue.add(key)
        parts: tuple[Part, ...] = (
            self.queue,
            self.statuses,
            self.restore,
            self.unlisted_holders,
            self.connection_secrets,
            self.redis_tls,
            self.quotas,
            self.gates,
            self.sweep,
            self.events,
            *self.pods.of_leader,
            # Reports about pods:
            self.long_waits,
            self.pod_failures,
            self.open_barriers,
            self.idle_reports,
        )
        try:
            async with asyncio.TaskGroup() as tasks:
                for part in parts:
                    tasks.create_task(keep_running(part.run, type(part).__name__))
                if self.redis_check.eviction:
                    tasks.create_task(self._report_eviction())
                tasks.create_task(keep_running(self._announce_election, "announcing the election"))
                tasks.create_task(keep_running(self.redis_follower.run, "following Redis"))
                tasks.create_task(keep_running(self.redis_follower.clean_changes, "cleaning the changes"))
        finally:
            self.metrics.active.set(0)
            self.metrics.forget_objects()

    async def _announce_election(self) -> None:
        """Store the controllers' namespace in Redis, so that `koncli explain` can see whether any of them leads."""
        await self.store.run(election.announce(self.settings.redis.namespace))
