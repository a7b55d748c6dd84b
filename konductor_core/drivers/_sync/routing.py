# Made from konductor_core/drivers/_async/routing.py by `make generate`: edit that file.
"""Finds the server that has a key, with or without Redis Cluster. Servers connect when they are first used."""

from math import inf
from typing import TYPE_CHECKING

from redis.exceptions import MovedError, RedisError, ResponseError

from konductor_core.drivers._sync.pool import ConnectionPool
from konductor_core.drivers._sync.sentinels import Sentinels
from konductor_core.drivers._sync.server import Server
from konductor_core.drivers._sync.witnesses import Witnesses
from konductor_core.drivers.thread_runtime.runtime import Background
from konductor_core.drivers.topology.slots import NOT_SERVED, SLOTS, SlotMap
from konductor_core.values.clock import boottime
from konductor_core.values.interruptions import reraise_interruption

if TYPE_CHECKING:
    from konductor_core.drivers.options import Address, Target
    from konductor_core.drivers.topology.deployment import Deployment

__all__ = ["Servers", "servers_of"]


class Single:
    """The server of a deployment without Redis Cluster: standalone, or the master that Sentinels name."""

    def __init__(self, deployment: Deployment) -> None:
        self._server = Server(ConnectionPool(deployment.options, deployment.target(Sentinels)))
        self._reloader = deployment.reloader(Sentinels)
        self.background = Background()
        """Runs the flows that outlast their callers. They end when the connections are closed."""

    @property
    def failover_timeout(self) -> float:
        """Seconds for which to retry a call, because a failover may be in progress."""
        sentinels = self._server.pool.sentinels
        return sentinels.failover_timeout if sentinels else 0.0

    def owner(self, _key: str, _until: float = inf) -> Server:
        """Return the only server, after applying any change of the mounted connection Secret."""
        if self._reloader:
            self._reloader.apply(self._server.pool)
        return self._server

    def masters(self) -> list[Server]:
        """Return all servers that have keys."""
        return [self.owner("")]

    def lost(self, server: Server) -> None:
        """Close idle connections, after a connection broke or the server refused to serve."""
        server.pool.disconnect()
        if self._reloader:
            self._reloader.invalidate()

    def follow(self, _error: MovedError, _server: Server) -> None:
        """Do not follow a redirection: the URL is that of one server."""

    def close(self) -> None:
        """Close all connections for good."""
        self._server.close()
        self.background.ended()


class Cluster:
    """The masters of a Redis Cluster, with the same methods as `Single`."""

    failover_timeout = 0.0

    def __init__(self, deployment: Deployment) -> None:
        options, seeds = deployment.options, deployment.url.hosts

        def server_at(address: Address) -> Server:
            return Server(ConnectionPool(options, address), self._confirms)

        self._map = SlotMap(seeds, server_at, options.remap)
        self._witnesses = Witnesses()
        self.background = Background()
        """Runs the flows that outlast their callers. They end when the connections are closed."""

    def owner(self, key: str, until: float = inf) -> Server:
        """Return the server that has a key. Raises `RedisError`."""
        if self._map.stale:
            self._learn(until)
        return self._map.owner(key)

    def masters(self) -> list[Server]:
        """Return all servers that have keys. Raises `RedisError`."""
        self._learn(inf)
        return self._map.masters()

    def lost(self, server: Server) -> None:
        """Close idle connections, after a connection broke or the server refused to serve. Its slots may have moved."""
        server.pool.disconnect()
        self._map.lose(server)

    def follow(self, error: MovedError, server: Server) -> Server:
        """Return the server that a MOVED from `server` points to, and remember it."""
        return self._map.follow(error, server)

    def close(self) -> None:
        """Close all connections for good."""
        for server in self._map.close():
            server.close()
        self.background.ended()

    def _confirms(self, server: Target, key: str, until: float) -> bool:
        """Return whether a majority of the masters answers, and all of these say that `server` has the key."""

        def names_server(master: Address, answer_by: float) -> bool:
            if master == server:  # it has just run a call on the key
                return True
            answer = self._map.at(master).perform(SLOTS, answer_by)
            return self._map.owner_in(answer.reply, master, key) == server

        return self._witnesses.agree(self._map.master_addresses(), names_server, until)

    def _learn(self, until: float) -> None:
        """Load the slot map from the first server that has one. Raises the last error if none has.

        Each server gets half of the time that is left.
        """
        last_error: RedisError = ResponseError(NOT_SERVED)
        for address in self._map.candidates():
            try:
                answer = self._map.at(address).perform(SLOTS, (boottime() + until) / 2)
                if answer.reply:
                    self._map.learn(answer.reply, address)
                    return
            except RedisError as error:
                reraise_interruption(error)  # do not swallow what a signal handler has raised
                last_error = error
        raise last_error


type Servers = Single | Cluster


def servers_of(deployment: Deployment) -> Servers:
    """Return the servers of a deployment."""
    return Cluster(deployment) if deployment.url.topology == "cluster" else Single(deployment)
