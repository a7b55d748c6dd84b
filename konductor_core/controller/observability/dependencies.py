"""Health checks of Redis and of the Kubernetes API, which every replica runs for its metrics and probes.

Redis can answer and still refuse writes: at `maxmemory`, with a full disk, or without its replicas. So the check of
Redis also writes.
"""

import asyncio
import logging
from contextlib import suppress
from typing import TYPE_CHECKING, Final

from redis.exceptions import RedisError, ResponseError

from konductor_core.controller.datastore.redis_users import NoRights
from konductor_core.drivers.failures import is_unsupported
from konductor_core.errors import Unavailable
from konductor_core.flows.maintenance import namespace_markers
from konductor_core.flows.protocol.steps import Command
from konductor_core.kube_client import ApiError
from konductor_core.pods.annotations import CONTROLLER
from konductor_core.storage import administration, keys
from konductor_core.values.identity import Kind, ObjectRef

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from konductor_core.controller.datastore.store import RedisStore
    from konductor_core.controller.datastore.usage import UsageReader
    from konductor_core.controller.observability.monitoring import Metrics
    from konductor_core.kube_client import KubernetesClient

__all__ = ["ApiCheck", "RedisCheck"]

log = logging.getLogger(__name__)

REDIS_INTERVAL: Final = 5.0
"""Seconds between two checks of Redis."""
API_INTERVAL: Final = 15.0
"""Seconds between two checks of the Kubernetes API."""
TRIALS_INTERVAL: Final = 600.0
"""Seconds between two trials of the administrative commands, which a managed Redis may lack."""


class RedisCheck:
    """Checks Redis at intervals, updates its metrics, and keeps a sentence on each problem. Empty text means none."""

    def __init__(
        self,
        store: RedisStore,
        usage: UsageReader,
        metrics: Metrics,
        *,
        has_users: bool,
        on_eviction_change: Callable[[], Awaitable[None]],
        may_write: Callable[[], bool],
    ) -> None:
        self._may_write = may_write
        """Returns whether Redis belongs to this installation. If it does not, the check only reads."""
        self._has_users = has_users
        """True if each namespace has its own Redis user, so that the commands for users are needed."""
        self._on_eviction_change = on_eviction_change
        """Awaited after `eviction` has changed."""
        self._next_trials_at = 0.0
        self.eviction = ""
        """A warning that Redis evicts keys when it is full."""
        self.missing = ""
        """Which administrative commands Redis lacks or denies."""
        self._store = store
        self._usage = usage
        self._metrics = metrics
        self.outage = "Redis has not answered yet"
        """Why Redis does not answer."""
        self.refusal = ""
        """Why Redis accepts no writes."""
        self.answered = False
        """True once Redis has answered this replica."""

    async def run(self) -> None:
        """Check until cancelled."""
        while True:
            try:
                await self._store.run(namespace_markers.is_marked(self._store.system))  # a plain read
            except Unavailable as error:
                self._metrics.redis_errors.inc()
                self._metrics.redis_servers.set(0)
                self.outage = error.message
                self._record_health(is_up=False, refusal="")
            else:
                self.outage = ""
                self.answered = True
                refusal = await self._try_write() if self._may_write() else ""
                self._record_health(is_up=True, refusal=refusal)
                await self._measure_load()
                await self._try_commands()
            await asyncio.sleep(REDIS_INTERVAL)

    async def _try_write(self) -> str:
        """Make a write that needs memory. Return why Redis refuses it, or empty text if it succeeds."""
        try:
            await self._store.run(namespace_markers.write(self._store.system))
        except Unavailable as error:
            return "; ".join(part for part in (error.message, error.hint) if part)
        return ""

    def _record_health(self, *, is_up: bool, refusal: str) -> None:
        self._metrics.redis_up.set(is_up)
        self._metrics.redis_writable.set(is_up and not refusal)
        if refusal and refusal != self.refusal:
            log.warning("%s", refusal)
        self.refusal = refusal

    async def _measure_load(self) -> None:
        """Read INFO from each server, and record the number of servers, their memory and connections, and eviction."""
        try:
            loads = (await self._usage.loads()).values()
        except Unavailable, NoRights:
            # An old count would hide a lost server. The ratios stay, because a full server may refuse this very check.
            self._metrics.redis_servers.set(0)
            return
        self._metrics.redis_servers.set(len(loads))
        memory_ratios = [load.memory / load.maxmemory for load in loads if load.is_master and load.maxmemory]
        self._metrics.redis_memory.set(max(memory_ratios, default=0.0))
        connection_ratios = [load.connections / load.maxclients for load in loads if load.maxclients]
        self._metrics.redis_connections.set(max(connection_ratios, default=0.0))
        former_eviction = self.eviction
        self.eviction = max((load.eviction for load in loads), default="")
        self._metrics.redis_evicts.set(bool(self.eviction))
        if self.eviction != former_eviction:
            await self._on_eviction_change()

    async def _try_commands(self) -> None:
        """If a trial is due, find out which administrative commands Redis lacks or denies, and log a change."""
        now = asyncio.get_running_loop().time()
        if now < self._next_trials_at:
            return
        key = keys.index(self._store.system)
        missing = []
        for trial in administration.trials(key):
            try:
                server = await self._store.driver.servers.owner(key)
                await server.perform(Command(trial.words))
            except ResponseError as error:
                # `loss` names the feature that needs the command. Some matter only if namespaces have their own users.
                is_needed = self._has_users or trial.loss not in administration.OF_USERS
                if is_unsupported(error) and is_needed:
                    missing.append(trial)
            except RedisError, OSError:
                return
        self._next_trials_at = now + TRIALS_INTERVAL
        text = f"Redis lacks commands, or denies them: {administration.sentence(missing)}" if missing else ""
        if text and text != self.missing:
            log.warning("%s", text)
        self.missing = text


class ApiCheck:
    """Keeps `konductor_api_up` current on a replica that has nothing else to ask the API for."""

    def __init__(self, api: KubernetesClient, system: str) -> None:
        self._api = api
        self._probed_ref = ObjectRef(Kind.SEMAPHORE, system, CONTROLLER)

    async def run(self) -> None:
        """Check until cancelled. The reply does not matter: the API client updates the metric after every request."""
        while True:
            with suppress(ApiError):
                await self._api.get(self._probed_ref)
            await asyncio.sleep(API_INTERVAL)
