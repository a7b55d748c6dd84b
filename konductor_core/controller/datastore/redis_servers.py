"""Run commands on all servers of a deployment, replicas too. Users, for example, are not replicated."""

from __future__ import annotations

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
    """Run commands without waiting for each reply, and return all replies. A refusal ends it."""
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
    """All servers that the deployment reports at the time of a command."""

    def __init__(self, settings: Settings, driver: AsyncDriver) -> None:
        self._settings = settings
        self._driver = driver
        self._others: dict[Address, AsyncServer] = {}

    async def run(self, *words: str, masters: bool = False) -> dict[str, Any]:
        """Run a command on each server, or on each master, and return the reply or the error of each.

        The keys are addresses as `host:port`, and `master`, which is the first. Raises `OSError`, `RedisError` if the
        deployment does not report its servers.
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
        master = await self._driver.servers.owner(keys.index(self._settings.namespace))
        try:
            return await self._listed_by(master, masters=masters)
        except (RedisError, OSError) as error:
            if not is_full(error):
                self._driver.servers.lost(master)
            raise

    async def _listed_by(self, master: AsyncServer, *, masters: bool) -> dict[str, AsyncServer]:
        if self._settings.redis.topology == "cluster":
            rows = (await master.perform(SLOTS)).reply
            seed = self._settings.redis.hosts[0][0]
            nodes = [node for row in rows for node in (row[2:3] if masters else row[2:])]
            found = {(seed if node[0] in UNKNOWN_HOST else str(node[0]), int(node[1])) for node in nodes}
            return {f"{host}:{port}": self._other((host, port)) for host, port in sorted(found)}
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
        return {"master": master, **{f"{host}:{port}": self._other((host, port)) for host, port in replicas}}

    async def close(self) -> None:
        """Close all connections but the driver's."""
        for server in self._others.values():
            await server.pool.close()

    def _other(self, address: Address) -> AsyncServer:
        if address not in self._others:
            self._others[address] = AsyncServer(AsyncConnectionPool(self._driver.deployment.options, address))
        return self._others[address]
