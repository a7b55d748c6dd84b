# Made from konductor_core/drivers/_async/sentinels.py by `make generate`: edit that file.
"""Ask Sentinels for the master, and hear of a new one.

After a planned failover the former master accepts writes for some seconds more, and a lost one does not close its
connections. So a client subscribes to the announcements of one Sentinel. Only that connection stays open.
"""

from __future__ import annotations

import weakref
from contextlib import suppress
from math import inf
from typing import TYPE_CHECKING, Any, Final

import redis
from redis.exceptions import RedisError

from konductor_core.drivers.failures import NoMasterError
from konductor_core.drivers.threads.connection import Connection
from konductor_core.drivers.threads.runtime import Background, Flag
from konductor_core.drivers.topology.sentinels import SentinelList

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from konductor_core.drivers.options import Address, Options

__all__ = ["Sentinels"]

QUIET: Final = 3.0
"""Seconds without a message after which a subscriber pings its Sentinel."""
FIRST_PAUSE: Final = 0.3
PAUSE: Final = 1.0
"""Seconds before the first subscription, which a short command does not need, and before each later one."""


class Sentinels(SentinelList):
    """The Sentinels of a client."""

    def __init__(self, hosts: Sequence[Address], service: str, options: Options) -> None:
        super().__init__(hosts, service, options)
        self.background = Background()
        self._closed = Flag()
        self._is_listening = False
        self._subscription: Connection | None = None

    def master(self, *, is_patient: bool = False) -> Address:
        """Return the address of the master. Raises `RedisError`.

        Unless the caller `is_patient`, it may give up on a silent Sentinel. The next caller then begins with another.
        """
        hosts, problems = self.hosts, []
        if not is_patient:
            self.rotate()
        for host in hosts:
            try:
                if master := self._master_in(host, self.ask(host, "SENTINEL", "MASTERS")):
                    return master
            except RedisError as error:
                problems.append(error)
        raise NoMasterError(problems)

    def ask(self, host: Address, *words: str) -> Any:  # noqa: ANN401 - any reply
        """Return the reply of one Sentinel to a command. Raises `RedisError`."""
        connection = Connection(self._options, host)
        try:
            connection.open(inf)
            return connection.exchange(words)
        finally:
            connection.close()

    def listen(self, follow: Callable[[Address], None]) -> None:
        """Call a method with the master whenever that may have changed, until `close` or the end of its object.

        Where no thread can start, the client leaves a former master at its first refusal.
        """
        if not self._is_listening:
            self._is_listening, method = True, weakref.WeakMethod(follow)
            self.background.spawn(lambda: self._listen(method))

    def close(self) -> None:
        """End the subscription for good."""
        self._closed.set()
        self.background.cancel()
        if self._subscription:
            self._subscription.shut_down()

    def _listen(self, follow: weakref.WeakMethod[Callable[[Address], None]]) -> None:
        pause = FIRST_PAUSE
        while not self._closed.wait(pause) and follow():
            host, pause = self.hosts[0], PAUSE
            self._subscription = connection = Connection(self._options, host)
            try:
                connection.open(inf)
                connection.exchange(("SUBSCRIBE", "+switch-master"))
                self._tell(follow)
                while not self._closed.is_set() and follow():
                    try:
                        reply = connection.read(QUIET)
                    except redis.TimeoutError:
                        reply = connection.exchange(("PING",))
                    if self._hear(host, reply):
                        self._tell(follow)
            except RedisError:
                self.hosts = sorted(self.hosts, key=host.__eq__)
                self._tell(follow)
            finally:
                connection.close()

    def _tell(self, follow: weakref.WeakMethod[Callable[[Address], None]]) -> None:
        with suppress(RedisError):  # no master yet
            if not self._closed.is_set() and (method := follow()):
                method(self.master(is_patient=True))
