"""Interprets the replies and announcements of Sentinels, and decides which one to ask first. Does no I/O."""

from typing import TYPE_CHECKING, Any, Final, NamedTuple

import redis

from konductor_core.values.clock import boottime

if TYPE_CHECKING:
    from collections.abc import Sequence

    from konductor_core.drivers.options import Address, Options, Target

__all__ = ["Replica", "SentinelList", "living_replicas_in"]

FAILOVER_TIMEOUT: Final = 15.0
"""Seconds for which calls are retried while a failover may be in progress."""
SENTINEL_TIMEOUT: Final = 2.0
"""Seconds after which the next Sentinel is asked."""
MAX_PING_AGE_MS: Final = 2500
"""A server whose last reply to a Sentinel is older is not healthy. Sentinels ping each second, but by default they
call a master down only after 30 s."""
_PROMOTED_STATES: Final = ("reconf_slaves", "update_config")
"""The states of a failover in which a replica is the master already, while SENTINEL MASTERS names the former one."""


def _fields(reply: list[Any]) -> dict[str, Any]:
    """Return a reply of alternating names and values as a dict."""
    return dict(zip(reply[::2], reply[1::2], strict=True))


class Replica(NamedTuple):
    """A replica, as one Sentinel last saw it."""

    address: Address
    is_promoted: bool
    """True if the Sentinel leads a failover to this replica."""
    is_cut_off: bool
    """True if the replica has reported a broken link to its master. The Sentinel then asks it again each second."""


def living_replicas_in(reply: list[list[Any]]) -> list[Replica]:
    """Return those replicas in a reply to SENTINEL REPLICAS that answer the Sentinel."""
    return [
        Replica(
            (fields["ip"], int(fields["port"])),
            is_promoted="promoted" in fields["flags"].split(","),
            is_cut_off=int(fields["master-link-down-time"]) != 0,
        )
        for fields in map(_fields, reply)
        if int(fields["last-ok-ping-reply"]) <= MAX_PING_AGE_MS
    ]


class SentinelList:
    """The addresses of all Sentinels, in the order in which they are asked. `options` are for Sentinels."""

    def __init__(self, hosts: Sequence[Address], service: str, options: Options) -> None:
        if not options.route:  # a port-forward is slow
            options = options._replace(
                connect_timeout=min(SENTINEL_TIMEOUT, options.connect_timeout),
                timeout=min(SENTINEL_TIMEOUT, options.timeout),
            )
        self.hosts = list(hosts)
        self.service = service
        self.failover_timeout = 0.0
        """Seconds for which to retry a call: none until a Sentinel has known the service."""
        self.replica_count = 0
        """How many replicas the last answer of a Sentinel has counted, or the master since, if that has more."""
        self.has_unlisted = False
        """True if the last answer of a Sentinel has counted more Sentinels than `hosts` has."""
        self._options = options
        self._switched: dict[Address, Address] = {}
        """The former master -> the new one, from the last `+switch-master`. It counts until `_switched_until`."""
        self._switched_until = 0.0
        self._last_master: Address | None = None
        """The master that was named last; None once it is known to be replaced."""
        self._promoted_epoch = 0
        """The `config-epoch` of the last promotion that a Sentinel has shown."""
        self._promoted_until = 0.0
        """Until when to pass over Sentinels with an earlier epoch. Not for ever: new Sentinels begin at 0."""
        self._no_replica_at: float | None = None
        """When the last answer of a Sentinel came, if that knows no replica of the service. Otherwise None."""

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

    def _note_announcement(self, host: Address, reply: list[str]) -> bool:
        """Note a message of a subscription, and return whether it announces a new master of the service."""
        if reply[0] != "message":
            return False
        channel, words = reply[1], reply[2].split(" ")
        if channel == "+promoted-slave":  # slave NAME HOST PORT @ SERVICE HOST PORT
            if words[5:6] != [self.service]:
                return False
        elif len(words) == 5 and words[0] == self.service:  # +switch-master: SERVICE OLD-HOST PORT NEW-HOST PORT
            self._switched = {(words[1], int(words[2])): (words[3], int(words[4]))}
            self._switched_until = boottime() + FAILOVER_TIMEOUT
        else:
            return False
        self.hosts = sorted(self.hosts, key=host.__ne__)  # ask this Sentinel first
        return True

    def _service_in(self, reply: list[list[Any]]) -> dict[str, Any] | None:
        """Return the service's entry in a reply to SENTINEL MASTERS.

        A URL that names no service, as Celery's do, means the only one.
        """
        services = {fields["name"]: fields for fields in map(_fields, reply)}
        if not self.service and len(services) == 1:
            [self.service] = services
        if self.service in services:
            self.failover_timeout = FAILOVER_TIMEOUT
            # `num-slaves` also counts dead replicas, and after a failover the former master.
            self.replica_count = int(services[self.service]["num-slaves"])
            self._no_replica_at = None if self.replica_count else boottime()
            self.has_unlisted = int(services[self.service]["num-other-sentinels"]) >= len(self.hosts)
        return services.get(self.service)

    def _confirms(self, reply: list[list[Any]], master: Target) -> bool | None:
        """Return whether a reply to SENTINEL MASTERS names `master`, as healthy and in no failover.

        Return None if the Sentinel names `master` and is in no failover, but does not reach that server.

        A failover that has already promoted a replica counts only against the master that it has replaced. It goes on
        until the other replicas follow the new master, which may take minutes.
        """
        service = self._service_in(reply)
        if service is None:
            return False
        is_named = self._address(service["ip"], service["port"]) == master
        if service.get("failover-state") in _PROMOTED_STATES:
            return not is_named
        flags = set(service["flags"].split(","))  # such as `o_down`, if a quorum agrees, and `failover_in_progress`
        if not is_named or not flags <= {"master", "s_down", "disconnected"}:
            return False
        is_reached = flags == {"master"} and int(service["last-ok-ping-reply"]) <= MAX_PING_AGE_MS
        return True if is_reached else None

    def _note_promotion(self, reply: list[list[Any]]) -> bool:
        """Return whether a reply to SENTINEL MASTERS names a master that its Sentinel has replaced, and note that."""
        service = self._service_in(reply)
        if service is None or service.get("failover-state") not in _PROMOTED_STATES:
            return False
        self._promoted_epoch, self._promoted_until = int(service["config-epoch"]), boottime() + FAILOVER_TIMEOUT
        self._switched = {}  # this failover may undo the one that was announced before
        if self._last_master == self._address(service["ip"], service["port"]):
            self._last_master = None
        return True

    def _master_in(self, host: Address, reply: list[list[Any]], promoted: Address | None) -> Address | None:
        """Return the healthy master in a Sentinel's reply to SENTINEL MASTERS, or its successor, or None.

        The successor is `promoted`, the replica that this Sentinel has promoted. It may also be the one that another
        Sentinel has announced, because Sentinels switch one after the other.
        """
        service = self._service_in(reply)
        if service is None or int(service["num-other-sentinels"]) < self._options.min_other_sentinels:
            return None
        if boottime() < self._promoted_until and int(service["config-epoch"]) < self._promoted_epoch:
            return None
        is_down = {"s_down", "o_down"}.intersection(service["flags"].split(","))
        if is_down and not promoted:
            return None
        self.hosts = sorted(self.hosts, key=host.__ne__)  # ask this Sentinel first
        master = promoted or self._address(service["ip"], service["port"])
        if boottime() < self._switched_until:
            master = self._switched.get(master, master)
        self._last_master = master
        return master

    def _address(self, ip: str, port: str) -> Address:
        return (self._options.master_host or ip, int(port))
