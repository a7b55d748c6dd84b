"""Finds the server that has a key, with or without Redis Cluster. Servers connect when they are first used."""

from math import inf
from typing import TYPE_CHECKING

from redis.exceptions import MovedError, RedisError, ResponseError

from konductor_core.drivers._async.pool import AsyncConnectionPool
from konductor_core.drivers._async.sentinels import AsyncSentinels
from konductor_core.drivers._async.server import AsyncServer
from konductor_core.drivers._async.witnesses import AsyncWitnesses
from konductor_core.drivers.asyncio_runtime.runtime import AsyncBackground
from konductor_core.drivers.topology.slots import NOT_SERVED, SLOTS, SlotMap
from konductor_core.values.clock import boottime
from konductor_core.values.interruptions import reraise_interruption

if TYPE_CHECKING:
    from konductor_core.drivers.options import Address, Target
    from konductor_core.drivers.topology.deployment import Deployment

__all__ = ["AsyncServers", "servers_of"]


class AsyncSingle:
    """The server of a deployment without Redis Cluster: standalone, or the master that Sentinels name."""

    def __init__(self, deployment: Deployment) -> None:
        self._server = AsyncServer(AsyncConnectionPool(deployment.options, deployment.target(AsyncSentinels)))
        self._reloader = deployment.reloader(AsyncSentinels)
        self.background = AsyncBackground()
        """Runs the flows that outlast their callers. They end when the connections are closed."""

    @property
    def failover_timeout(self) -> float:
        """Seconds for which to retry a call, because a failover may be in progress."""
        sentinels = self._server.pool.sentinels
        return sentinels.failover_timeout if sentinels else 0.0

    async def owner(self, _key: str, _until: float = inf) -> AsyncServer:
        """Return the only server, after applying any change of the mounted connection Secret."""
        if self._reloader:
            self._reloader.apply(self._server.pool)
        return self._server

    async def masters(self) -> list[AsyncServer]:
        """Return all servers that have keys."""
        return [await self.owner("")]

    def lost(self, server: AsyncServer) -> None:
        """Close idle connections, after a connection broke or the server refused to serve."""
        server.pool.disconnect()
        if self._reloader:
            self._reloader.invalidate()

    def follow(self, _error: MovedError, _server: AsyncServer) -> None:
        """Do not follow a redirection: the URL is that of one server."""

    async def close(self) -> None:
        """Close all connections for good."""
        await self._server.close()
        await self.background.ended()


class AsyncCluster:
    """The masters of a Redis Cluster, with the same methods as `AsyncSingle`."""

    failover_timeout = 0.0

    def __init__(self, deployment: Deployment) -> None:
        options, seeds = deployment.options, deployment.url.hosts

        def server_at(address: Address) -> AsyncServer:
            return AsyncServer(AsyncConnectionPool(options, address), self._confirms)

        self._map = SlotMap(seeds, server_at, options.remap)
        self._witnesses = AsyncWitnesses()
        self.background = AsyncBackground()
        """Runs the flows that outlast their callers. They end when the connections are closed."""

    async def owner(self, key: str, until: float = inf) -> AsyncServer:
        """Return the server that has a key. Raises `RedisError`."""
        if self._map.stale:
            await self._learn(until)
        return self._map.owner(key)

    async def masters(self) -> list[AsyncServer]:
        """Return all servers that have keys. Raises `RedisError`."""
        await self._learn(inf)
        return self._map.masters()

    def lost(self, server: AsyncServer) -> None:
        """Close idle connections, after a connection broke or the server refused to serve. Its slots may have moved."""
        server.pool.disconnect()
        self._map.lose(server)

    def follow(self, error: MovedError, server: AsyncServer) -> AsyncServer:
        """Return the server that a MOVED from `server` points to, and remember it."""
        return self._map.follow(error, server)

    async def close(self) -> None:
        """Close all connections for good."""
        for server in self._map.close():
            await server.close()
        await self.background.ended()

    async def _confirms(self, server: Target, key: str, until: float) -> bool:
        """Return whether a majority of the masters answers, and all of these say that `server` has the key."""

        async def names_server(master: Address, answer_by: float) -> bool:
            if master == server:  # it has just run a call on the key
                return True
            answer = await self._map.at(master).perform(SLOTS, answer_by)
            return self._map.owner_in(answer.reply, master, key) == server

        return await self._witnesses.agree(self._map.master_addresses(), names_server, until)

    async def _learn(self, until: float) -> None:
        """Load the slot map from the first server that has one. Raises the last error if none has.

        Each server gets half of the time that is left.
        """
        last_error: RedisError = ResponseError(NOT_SERVED)
        for address in self._map.candidates():
            try:
                answer = await self._map.at(address).perform(SLOTS, (boottime() + until) / 2)
                if answer.reply:
                    self._map.learn(answer.reply, address)
                    return
            except RedisError as error:
                reraise_interruption(error)  # do not swallow what a signal handler has raised
                last_error = error
        raise last_error


type AsyncServers = AsyncSingle | AsyncCluster


def servers_of(deployment: Deployment) -> AsyncServers:
    """Return the servers of a deployment."""
    return AsyncCluster(deployment) if deployment.url.topology == "cluster" else AsyncSingle(deployment)
