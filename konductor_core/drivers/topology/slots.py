"""The slot map of a Redis Cluster: which master has which keys."""

from typing import TYPE_CHECKING, Any, Final

import redis
from redis.crc import REDIS_CLUSTER_HASH_SLOTS, key_slot
from redis.exceptions import MovedError, ResponseError

from konductor_core.drivers.failures import CLOSED
from konductor_core.flows.protocol.steps import Command
from konductor_core.values.jitter import JITTER

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from konductor_core.drivers.options import Address, Remap

__all__ = ["NOT_SERVED", "SLOTS", "UNKNOWN_HOST", "SlotMap", "slot_row"]

SLOTS: Final = Command(("CLUSTER", "SLOTS"))
UNKNOWN_HOST: Final = ("", "?", None)
"""What a server announces as its host if it does not know that. The client then uses the host that it asked."""

NOT_SERVED: Final = "CLUSTERDOWN Hash slot not served"
"""The error of servers and clients for a slot without a master."""


def slot_row(rows: list[Any], key: str) -> list[Any] | None:
    """Return the row of CLUSTER SLOTS that has a key: first slot, last slot, master, and the working replicas."""
    slot = key_slot(key.encode())
    return next((row for row in rows if int(row[0]) <= slot <= int(row[1])), None)


class SlotMap[S]:
    """The masters of a cluster and their slots.

    `seeds` are the addresses in the URL. `make` returns the server object for an address, and `remap` translates the
    addresses that the cluster announces.
    """

    def __init__(self, seeds: tuple[Address, ...], make: Callable[[Address], S], remap: Remap | None) -> None:
        self._remap = remap
        self._seeds = seeds
        self._make = make
        self._servers: dict[Address, S] = {}
        self._owners: list[Address | None] = [None] * REDIS_CLUSTER_HASH_SLOTS
        self._doubted: set[Address] = set()
        """The servers to ask last, because they have failed or were already asked since the last map."""
        self._closed = False
        self.stale = True
        """True if the map must be loaded before the next call."""

    def close(self) -> list[S]:
        """Use no more servers. Return those that were used, for the caller to close."""
        self._closed = True
        return list(self._servers.values())

    def at(self, address: Address) -> S:
        """Return the server at an address. Raises `ConnectionError` after `close`."""
        if self._closed:
            raise redis.ConnectionError(CLOSED)
        return self._servers.get(address) or self._servers.setdefault(address, self._make(address))

    def owner(self, key: str) -> S:
        """Return the server that has a key. Raises `ResponseError` if none has it."""
        address = self._owners[key_slot(key.encode())]
        if address is None:
            self.stale = True
            raise ResponseError(NOT_SERVED)
        return self.at(address)

    def masters(self) -> list[S]:
        """Return all servers that have slots."""
        return [self.at(address) for address in self.master_addresses()]

    def master_addresses(self) -> list[Address]:
        """Return the addresses of all servers that have slots."""
        return [address for address in dict.fromkeys(self._owners) if address]

    def owner_in(self, rows: list[Any], asked: Address, key: str) -> Address | None:
        """Return the master that has a key, by a reply of CLUSTER SLOTS from the server at `asked`."""
        row = slot_row(rows, key)
        if row is None:
            return None
        host, port, *_ = row[2]
        return self._reachable_address(host, port, asked)

    def lose(self, server: S) -> None:
        """Record that a server has failed: load a new map before the next call, and ask this server last."""
        self._doubted.update([address for address, candidate in list(self._servers.items()) if candidate is server])
        self.stale = True

    def learn(self, rows: list[Any], asked: Address) -> None:
        """Replace the map by a reply of CLUSTER SLOTS: rows of first slot, last slot, master and replicas."""
        owners: list[Address | None] = [None] * len(self._owners)
        for first, last, master, *_ in rows:
            address = self._reachable_address(master[0], master[1], asked)
            owners[int(first) : int(last) + 1] = [address] * (int(last) + 1 - int(first))
        self._owners = owners
        self._doubted = set()
        self.stale = False

    def follow(self, error: MovedError, server: S) -> S:
        """Return the new owner of the slot that a MOVED from `server` names, and remember it."""
        asked = next(address for address, candidate in list(self._servers.items()) if candidate is server)
        address = self._reachable_address(error.host, error.port, asked)
        self._owners[error.slot_id] = address
        return self.at(address)

    def candidates(self) -> Iterator[Address]:
        """Yield the servers to ask for the map: the known masters in random order, then those of the URL.

        If the caller gives up on a silent one, the next attempt begins with another.
        """
        known = list({address for address in self._owners if address})
        JITTER.shuffle(known)
        known += [seed for seed in self._seeds if seed not in known]
        for address in sorted(known, key=self._doubted.__contains__):
            self._doubted.add(address)
            yield address

    def _reachable_address(self, host: str | None, port: int, asked: Address) -> Address:
        """Return the address at which this process reaches a node that the server at `asked` has announced."""
        address = (asked[0] if host in UNKNOWN_HOST else str(host), int(port))
        host, port = self._remap(address) if self._remap else address
        return host, int(port)
