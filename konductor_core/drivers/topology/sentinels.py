"""What a client knows of its Sentinels: which one to ask first, and what their replies and announcements say."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final

import redis

from konductor_core.values.clock import boottime

if TYPE_CHECKING:
    from collections.abc import Sequence

    from konductor_core.drivers.options import Address, Options

__all__ = ["SentinelList"]

FAILOVER: Final = 15.0
"""Seconds for which calls are retried while a failover may be in progress."""
TIMEOUT: Final = 2.0
"""Seconds after which the next Sentinel is asked."""


def _fields(reply: list[Any]) -> dict[str, Any]:
    return dict(zip(reply[::2], reply[1::2], strict=True))


class SentinelList:
    """The addresses of all Sentinels, in the order in which they are asked. `options` are for Sentinels."""

    def __init__(self, hosts: Sequence[Address], service: str, options: Options) -> None:
        if not options.route:  # a port-forward is slow
            options = options._replace(
                connect_timeout=min(TIMEOUT, options.connect_timeout), timeout=min(TIMEOUT, options.timeout)
            )
        self.hosts = list(hosts)
        self.service = service
        self.patience = 0.0
        """Seconds for which to retry a call: none until a Sentinel has known the service."""
        self._options = options
        self._switched: dict[Address, Address] = {}
        self._switched_until = 0.0

    def close(self) -> None:
        """End the subscription for good."""
        raise NotImplementedError

    def rotate(self) -> None:
        """Ask another Sentinel first: the last one may be cut off together with the server that it has named."""
        first, *others = self.hosts
        self.hosts = [*others, first]

    def check_role(self, hello: list[Any]) -> None:
        """Raise `RedisError` if a reply to `HELLO` is that of a replica: the Sentinel's answer was outdated."""
        if _fields(hello).get("role", "master") != "master":
            self.rotate()
            raise redis.ConnectionError("the Sentinels name a replica as the master")

    def _hear(self, host: Address, reply: list[str]) -> bool:
        """Note a message of a subscription, and return whether it announces a new master of the service."""
        words = reply[-1].split(" ")
        if reply[0] != "message" or len(words) != 5 or words[0] != self.service:
            return False
        self._switched = {(words[1], int(words[2])): (words[3], int(words[4]))}
        self._switched_until = boottime() + FAILOVER
        self.hosts = sorted(self.hosts, key=host.__ne__)
        return True

    def _master_in(self, host: Address, reply: list[list[Any]]) -> Address | None:
        """Return the healthy master in a Sentinel's reply to SENTINEL MASTERS, or its announced successor.

        Sentinels switch one after the other. A URL that names no service, as Celery's do, means the only one.
        """
        masters = {fields["name"]: fields for fields in map(_fields, reply)}
        if not self.service and len(masters) == 1:
            [self.service] = masters
        if (fields := masters.get(self.service)) is None:
            return None
        self.patience = FAILOVER
        is_down = {"s_down", "o_down"}.intersection(fields["flags"].split(","))
        if is_down or int(fields["num-other-sentinels"]) < self._options.min_other_sentinels:
            return None
        self.hosts = sorted(self.hosts, key=host.__ne__)
        master = (self._options.master_host or fields["ip"], int(fields["port"]))
        return self._switched.get(master, master) if boottime() < self._switched_until else master
