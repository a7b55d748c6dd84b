"""Enforces each namespace's quota of connections and memory in Redis, which has no limits per user.

A quota counts only while a server is nearly full. The controller then disables the Redis users of the namespaces that
are over their quota. Later it enables them again, if their namespaces use less.

Two more steps apply to the Redis that comes with Konductor. The controller closes connections that do not log in. And
it keeps a part of the memory in reserve, which it opens while a user is disabled. Other namespaces can then write,
although the disabled namespace's data is still there. Only that namespace's owner deletes the data.
"""

import asyncio
import logging
from collections import Counter
from typing import TYPE_CHECKING, Any, Final

from konductor_core.controller.datastore.redis_users import NoRights
from konductor_core.controller.datastore.usage import ALL_SAMPLES, SAMPLES, UsageReader
from konductor_core.errors import Unavailable
from konductor_core.kube_client import ApiError, Scope
from konductor_core.pods.annotations import CLEAR, CONNECTION_SECRET
from konductor_core.values.guests import namespace_of_user

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Mapping

    from konductor_core.controller.datastore.usage import Client, ServerLoad
    from konductor_core.controller.settings import ControllerSettings
    from konductor_core.controller.tenants.disabled_users import UserSuspender
    from konductor_core.kube_client import KubernetesClient

__all__ = ["QuotaEnforcer"]

log = logging.getLogger(__name__)

INTERVAL: Final = 1.0
"""Seconds between two checks of how full the servers are."""
PRESSURE: Final = 0.75
"""Quotas count once this fraction of a server's connections or memory is in use."""
LOGIN_TIME: Final = 2
"""Seconds after which a nearly full server's connection is closed if it has not logged in."""
SCAN_INTERVAL: Final = 5.0
"""Seconds between two estimates of each namespace's memory, which scan all keys."""
FULL_SCAN_INTERVAL: Final = 60.0
"""Seconds between two exact measurements, which take longer."""
BASE: Final = 0.8
"""The fraction of the bundled Redis' memory that is usable while the reserve is closed."""


class QuotaEnforcer:
    """Measures what each namespace uses in Redis, and has the users of those over their quota disabled."""

    def __init__(
        self, api: KubernetesClient, usage: UsageReader, disabled: UserSuspender, settings: ControllerSettings
    ) -> None:
        self._api = api
        self._usage = usage
        self._disabled = disabled
        self._settings = settings
        self._loads: Mapping[str, ServerLoad] = {}
        """The latest load of each server, by its name in `UsageReader.loads`."""
        self._measured_exactly_at = float("-inf")

    async def run(self) -> None:
        """Enforce the quotas until cancelled. If all namespaces share one user, there is none to disable."""
        if self._settings.tenancy == "shared":
            log.info("all namespaces share one Redis user, so none has a quota in Redis")
            return
        self._loads = {}
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(_repeat(self._check_connections))
            tasks.create_task(_repeat(self._check_memory))

    # -------------------------------------------------------------------------------------------- connections

    async def _check_connections(self) -> None:
        if not self._loads:  # the first check since this replica became active
            await self._disabled.load()
        self._loads = await self._usage.loads()
        for server, load in self._loads.items():
            if load.maxclients and load.connections >= PRESSURE * load.maxclients:
                await self._limit_connections(server, load.maxclients)

    async def _limit_connections(self, server: str, maxclients: int) -> None:
        """Disable the users with too many connections to a server, and close the connections without a login."""
        quota = self._settings.connection_quota.of(maxclients)
        remedy = "Let them open fewer."
        clients = await self._usage.clients(server)
        for user, count in Counter(client.user for client in clients).items():
            namespace = namespace_of_user(user)
            if count > quota and namespace:
                excess = f"{count:,} connections; its quota is {quota:,.0f}"
                await self._disabled.disable(namespace, excess, remedy, user=user)

        without_login = [client for client in clients if _lacks_login(client)]
        # Only the bundled Redis has `redis_maxmemory`. On another server, such connections may be other programs'.
        is_bundled_redis = bool(self._settings.redis_maxmemory)
        if not is_bundled_redis or not without_login:
            return
        await self._usage.close_clients(server, without_login)
        host, count = Counter(client.host for client in without_login).most_common(1)[0]
        log.warning(
            "closed %d connections to Redis without a login, %d of them from %s", len(without_login), count, host
        )
        if count <= quota:
            return
        namespace = await self._namespace_at(host)
        if namespace:
            excess = f"{count:,} connections without a login; its quota is {quota:,.0f}"
            await self._disabled.disable(namespace, excess, remedy)

    async def _namespace_at(self, host: str) -> str:
        """Return the namespace of the pod with an IP address, or "" if no pod has that address for itself."""

        def address_and_namespace(pod: Mapping[str, Any]) -> tuple[str, str]:
            shares_node_address = (pod.get("spec") or {}).get("hostNetwork")
            address = "" if shares_node_address else (pod.get("status") or {}).get("podIP", "")
            return address, pod["metadata"]["namespace"]

        try:
            pods, _ = await self._api.snapshot(Scope("Pod", fields=f"status.podIP={host}"), address_and_namespace)
        except ApiError as error:
            log.warning("cannot find the pod with the address %s: %s", host, error)
            return ""
        return dict(pods).get(host, "")

    # ------------------------------------------------------------------------------------------------- memory

    async def _check_memory(self) -> None:
        for server, load in tuple(self._loads.items()):
            if load.is_master:
                await self._keep_reserve(server, load)
                if load.maxmemory and load.memory >= PRESSURE * load.maxmemory:
                    await self._limit_memory(server, load)
        for namespace in self._disabled.due():
            await self._reconsider(namespace)

    async def _keep_reserve(self, server: str, load: ServerLoad) -> None:
        """Let the bundled Redis use its whole memory while a user is disabled, and else keep a reserve."""
        whole = self._settings.redis_maxmemory
        base = int(whole * BASE)
        limit = whole if self._disabled else base
        is_own_limit = load.maxmemory in {whole, base}  # an operator may have set another one, which stays
        if is_own_limit and load.maxmemory != limit:
            await self._usage.set_maxmemory(server, limit)

    async def _limit_memory(self, server: str, load: ServerLoad) -> None:
        """Disable the users of namespaces over their quota. If an estimate finds none in a full Redis, be exact."""
        quota = self._memory_quota(load)
        is_full = load.memory >= load.maxmemory
        is_found = await self._disable_large(server, quota, SAMPLES, is_urgent=is_full)
        now = asyncio.get_running_loop().time()
        if not is_found and is_full and now > self._measured_exactly_at + FULL_SCAN_INTERVAL:
            self._measured_exactly_at = now
            await self._disable_large(server, quota, ALL_SAMPLES, is_urgent=True)
        await asyncio.sleep(SCAN_INTERVAL)

    async def _disable_large(self, server: str, quota: float, samples: int, *, is_urgent: bool) -> bool:
        """Measure each namespace's memory, and disable the users of those over `quota`. Return whether any is."""
        over_quota = set()
        async for sizes in self._usage.memory(server, samples=samples, is_urgent=is_urgent):
            for namespace, size in sizes.items():
                if size > quota and namespace not in over_quota:
                    over_quota.add(namespace)
                    excess = f"at least {_megabytes(size)} of data in it; its quota is {_megabytes(quota)}"
                    remedy = (
                        "Delete objects that are not needed, or all of its data: "
                        f"kubectl -n {namespace} annotate secret {CONNECTION_SECRET} {CLEAR}=true"
                    )
                    await self._disabled.disable(namespace, excess, remedy)
        return bool(over_quota)

    async def _reconsider(self, namespace: str) -> None:
        """Enable a disabled user, unless its namespace still has more data than its quota."""
        if not self._disabled.is_exempt(namespace):
            for server, load in self._loads.items():
                if load.is_master and await self._size(server, namespace) > self._memory_quota(load):
                    self._disabled.wait_longer(namespace)
                    return
        await self._disabled.enable(namespace)

    async def _size(self, server: str, namespace: str) -> int:
        """Return the bytes that a namespace uses on a server. The scan yields running totals, so the last counts."""
        size = 0
        async for sizes in self._usage.memory(server, namespace):
            size = sizes[namespace]
        return size

    def _memory_quota(self, load: ServerLoad) -> float:
        return self._settings.memory_quota.of(self._settings.redis_maxmemory or load.maxmemory)


async def _repeat(check: Callable[[], Awaitable[None]]) -> None:
    """Repeat a check at intervals. Log a missing right once."""
    logged = ""
    while True:
        try:
            await check()
        except NoRights as error:
            if str(error) != logged:
                log.warning("%s: namespaces have no quotas", error)
            logged = str(error)
        except Unavailable as error:
            log.debug("cannot check the quotas in Redis: %s", error)
        await asyncio.sleep(INTERVAL)


def _lacks_login(client: Client) -> bool:
    """Return whether a connection has failed to log in in time.

    A connection is the user `default` until it logs in. The controller may log in as that user, but its connections
    have a name, which only a login allows.
    """
    return client.user == "default" and not client.name and client.age >= LOGIN_TIME


def _megabytes(size: float) -> str:
    return f"{size / 2**20:,.0f} MB"
