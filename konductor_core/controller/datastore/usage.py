"""Measures how much of Redis each namespace uses, for the quotas: its user's connections, and its keys' memory.

INFO tells cheaply how full a server is. Only on a server that is nearly full does the controller list the connections
and measure the keys, a few at a time.
"""

import asyncio
import re
from collections import Counter
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from redis.exceptions import RedisError

from konductor_core.controller.datastore.redis_servers import perform_all
from konductor_core.controller.datastore.redis_users import NoRights
from konductor_core.drivers.eviction import eviction, info_fields
from konductor_core.drivers.failures import is_unsupported
from konductor_core.flows.protocol.steps import Command
from konductor_core.storage import keys
from konductor_core.values.clock import boottime

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Iterable

    from konductor_core.controller.datastore.redis_users import RedisUserManager
    from konductor_core.drivers._async.server import AsyncServer

__all__ = ["Client", "ServerLoad", "UsageReader"]

KEYS_AT_ONCE: Final = 200
"""The COUNT of the SCAN in one call of a script that measures or deletes keys."""
SAMPLES: Final = 1_000
"""From how many of its elements the size of a key is estimated."""
ALL_SAMPLES: Final = 10_000_000
"""A number of samples that covers all elements. That takes up to a second for a key with millions of them."""

_MEASURE_SCRIPT: Final = """
local found, sums = redis.call('SCAN', ARGV[1], 'MATCH', ARGV[2], 'COUNT', ARGV[3]), {}
for _, key in ipairs(found[2]) do
  local namespace = string.match(key, '^konductor:{([^}]+)}:')
  if namespace then
    sums[namespace] = (sums[namespace] or 0) + (redis.call('MEMORY', 'USAGE', key, 'SAMPLES', ARGV[4]) or 0)
  end
end
local reply = {found[1]}
for namespace, bytes in pairs(sums) do
  reply[#reply + 1], reply[#reply + 2] = namespace, bytes
end
return reply
"""
"""Measures one SCAN page of keys on the server, which takes one call instead of one for each key.

It returns the next cursor, followed by pairs of a namespace and its bytes.
"""

_CLEAR_SCRIPT: Final = """
local found = redis.call('SCAN', ARGV[1], 'MATCH', ARGV[2], 'COUNT', ARGV[3])
for _, key in ipairs(found[2]) do
  local object = ARGV[4] == 'keep' and string.match(key, '^konductor:{[^}]+}:%a+:[^:/]+')
  local has_leases = object and redis.call('TYPE', object).ok == 'hash' and redis.call('HGET', object, 'former')
  if not has_leases and not (ARGV[4] == 'keep' and key == ARGV[5]) then
    redis.call('UNLINK', key)
  end
end
return found[1]
"""
"""Deletes one SCAN page of keys, and returns the next cursor. Key names may be any bytes, so they stay in Redis."""

_CLIENT_LIST_LINE: Final = re.compile(r"^id=(\d+) addr=(\S*) .*? name=(\S*) age=(\d+) .* user=(\S*)", re.MULTILINE)


class ServerLoad(NamedTuple):
    """The connections and the bytes of memory that a server uses, each with its limit. A limit of 0 means none."""

    connections: int
    maxclients: int
    memory: int
    maxmemory: int
    is_master: bool
    eviction: str
    """A warning if the server evicts keys."""


class Client(NamedTuple):
    """One connection in the reply of CLIENT LIST."""

    id: str
    host: str
    """The client's address, without the port."""
    name: str
    """The name that the client has set, or empty text."""
    age: int
    """Seconds since the connection was opened."""
    user: str


class UsageReader:
    """Measures the load of servers and the use by namespaces, and frees both, over the connections of `users`.

    A parameter `server` is a name from the last result of `loads`. Methods raise `Unavailable`, and `NoRights` if Redis
    denies a command to the controller.
    """

    def __init__(self, users: RedisUserManager) -> None:
        self._users = users
        self._servers: dict[str, AsyncServer] = {}

    async def loads(self) -> dict[str, ServerLoad]:
        """Return the load of each server."""
        try:
            self._servers = await self._users.redis_servers.servers()
        except (RedisError, OSError) as error:
            raise self._users.driver.failure(error) from None
        return {server: _parse_load(await self._run(server, "INFO")) for server in self._servers}

    async def clients(self, server: str) -> list[Client]:
        """Return all connections to a server."""
        rows = _CLIENT_LIST_LINE.findall(await self._run(server, "CLIENT", "LIST"))
        return [
            Client(id_, addr.rpartition(":")[0].strip("[]"), name, int(age), user)
            for id_, addr, name, age, user in rows
        ]

    async def close_clients(self, server: str, clients: Iterable[Client]) -> None:
        """Close connections to a server."""
        commands = [Command(("CLIENT", "KILL", "ID", client.id)) for client in clients]
        try:
            await perform_all(self._servers[server], commands)
        except (RedisError, OSError) as error:
            raise self._failure(error) from None

    async def set_maxmemory(self, server: str, size: int) -> None:
        """Change the memory limit of a server, in bytes."""
        await self._run(server, "CONFIG", "SET", "maxmemory", str(size))

    async def memory(
        self, server: str, namespace: str = "*", *, samples: int = SAMPLES, is_urgent: bool = False
    ) -> AsyncIterator[Counter[str]]:
        """Measure all keys of Konductor, or those of one namespace. After each page, yield the totals by namespace.

        Pauses keep this to at most a tenth of the server's time, or to half of it with `is_urgent`.
        """
        cursor = "0"
        sizes = Counter[str]()
        while True:
            started = boottime()
            words = (cursor, keys.everything(namespace), str(KEYS_AT_ONCE), str(samples))
            cursor, *pairs = await self._run(server, "EVAL", _MEASURE_SCRIPT, "0", *words)
            sizes.update(dict(zip(pairs[::2], pairs[1::2], strict=True)))
            yield sizes
            if cursor == "0":
                return
            await asyncio.sleep((boottime() - started) * (1 if is_urgent else 9))

    async def clear(self, namespace: str, *, keep_leases: bool = False) -> None:
        """Delete all keys of a namespace, also those that Konductor did not write.

        When a custom resource is deleted, its leases stay for up to a day, so that a new one of the same name can take
        them over. `keep_leases` spares those. The script knows such an object by the field `former` in its hash.
        It also spares the note that the namespace had guests, which tells a repeated clean-up to keep those leases.
        """
        for server, load in (await self.loads()).items():
            if not load.is_master:
                continue
            cursor = ""
            while cursor != "0":
                words = (cursor or "0", keys.everything(namespace), str(KEYS_AT_ONCE), "keep" if keep_leases else "")
                cursor = await self._run(server, "EVAL", _CLEAR_SCRIPT, "0", *words, keys.guests(namespace))

    async def _run(self, server: str, *words: str) -> Any:  # noqa: ANN401 - any reply
        try:
            return (await self._servers[server].perform(Command(words))).reply
        except (RedisError, OSError) as error:
            raise self._failure(error) from None

    def _failure(self, error: Exception) -> Exception:
        if is_unsupported(error):
            return NoRights(f"Redis does not let the controller measure what namespaces use: {error}")
        return self._users.driver.failure(error)


def _parse_load(info: str) -> ServerLoad:
    """Return the load in a reply of INFO. Managed services leave out some of its fields."""
    fields = info_fields(info)
    return ServerLoad(
        connections=int(fields.get("connected_clients", 0)),
        maxclients=int(fields.get("maxclients", 0)),
        memory=int(fields.get("used_memory", 0)),
        maxmemory=int(fields.get("maxmemory", 0)),
        is_master=fields.get("role", "master") == "master",
        eviction=eviction(fields),
    )
