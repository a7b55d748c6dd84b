"""Runs commands on every server of a Redis deployment, for state that Redis does not replicate, such as ACL users."""

import asyncio
from math import inf
from typing import TYPE_CHECKING, Any, Final

from redis.exceptions import RedisError, ResponseError

from konductor_core.drivers._async.pool import AsyncConnectionPool
from konductor_core.drivers._async.server import AsyncServer
from konductor_core.drivers.failures import is_full, is_unsupported
from konductor_core.drivers.topology.slots import SLOTS, UNKNOWN_HOST
from konductor_core.flows.protocol.steps import Command
from konductor_core.storage import keys

if TYPE_CHECKING:
    from collections.abc import Sequence

    from konductor_core.drivers._async.driver import AsyncDriver
    from konductor_core.drivers.options import Address
    from konductor_core.settings.config import Settings

__all__ = ["RedisServers", "perform_all"]

ROLE: Final = Command(("ROLE",))


async def perform_all(server: AsyncServer, commands: Sequence[Command]) -> list[Any]:
    """Send commands in a pipeline, and return all replies. The first error reply raises, and drops the connection."""
    pool = server.pool
    connection = pool.borrow_idle() or await pool.borrow_new(inf)
    try:
        async with asyncio.timeout(pool.options.timeout):
            for command in commands:
                await connection.send(command.args)
            replies = [await connection.read(inf) for _ in commands]
    except BaseException:
        pool.drop(connection)
        raise
    pool.release(connection)
    return replies


class RedisServers:
    """Reaches all servers of a deployment, replicas too. For each command, Redis is asked which servers it has."""

    def __init__(self, settings: Settings, driver: AsyncDriver) -> None:
        self._settings = settings
        self._driver = driver
        self._servers_by_address: dict[Address, AsyncServer] = {}
        """The servers to which this object has connections of its own, beside the driver's."""

    async def run(self, *words: str, masters: bool = False) -> dict[str, Any]:
        """Run a command on each server, or with `masters` on each master. Return each server's reply or error.

        The keys of the result are `master`, which comes first, and `host:port` for the replicas. In Redis Cluster, all
        keys are `host:port`. Raises `OSError` or `RedisError` if the deployment does not report its servers.
        """
        command = Command(words)
        answers: dict[str, Any] = {}
        for name, server in (await self.servers(masters=masters)).items():
            try:
                answers[name] = (await server.perform(command)).reply
            except ResponseError as error:
                answers[name] = error
            except (RedisError, OSError) as error:
                if not is_full(error):  # a full server would not accept new connections
                    server.pool.disconnect()
                answers[name] = error
        return answers

    async def servers(self, *, masters: bool = False) -> dict[str, AsyncServer]:
        """Return all servers, or all masters, by the names that `run` uses. Raises `OSError` and `RedisError`."""
        # Ask the master that has the keys of the controller's own namespace.
        master = await self._driver.servers.owner(keys.index(self._settings.namespace))
        try:
            return await self._listed_by(master, masters=masters)
        except (RedisError, OSError) as error:
            if not is_full(error):
                self._driver.servers.lost(master)
            raise

    async def _listed_by(self, master: AsyncServer, *, masters: bool) -> dict[str, AsyncServer]:
        """Return the servers that `master` reports: by CLUSTER SLOTS in Redis Cluster, and else by ROLE."""
        if self._settings.redis.topology == "cluster":
            rows = (await master.perform(SLOTS)).reply
            seed_host = self._settings.redis.hosts[0][0]
            addresses = set()
            for _first_slot, _last_slot, *nodes in rows:  # the master of these slots comes before its replicas
                for host, port, *_ in nodes[:1] if masters else nodes:
                    addresses.add((seed_host if host in UNKNOWN_HOST else str(host), int(port)))
            return {f"{host}:{port}": self._server_at((host, port)) for host, port in sorted(addresses)}
        try:
            role = (await master.perform(ROLE)).reply
        except ResponseError as error:
            if is_unsupported(error):  # as on managed services, which show one server
                return {"master": master}
            raise
        if role[0] != "master":  # after a failover, new connections lead to the new master
            master.pool.leave(master.pool.term)
            role = (await master.perform(ROLE)).reply
        if masters or role[0] != "master":
            return {"master": master}
        replicas = [(str(host), int(port)) for host, port, *_ in role[2]]
        return {"master": master, **{f"{host}:{port}": self._server_at((host, port)) for host, port in replicas}}

    async def close(self) -> None:
        """Close all connections but the driver's."""
        for server in self._servers_by_address.values():
            await server.pool.close()

    def _server_at(self, address: Address) -> AsyncServer:
        if address not in self._servers_by_address:
            self._servers_by_address[address] = AsyncServer(
                AsyncConnectionPool(self._driver.deployment.options, address)
            )
        return self._servers_by_address[address]
