# Made from konductor_core/drivers/_async/sentinels.py by `make generate`: edit that file.
"""Ask Sentinels for the master, and hear of a new one.

After a planned failover the former master accepts writes for some seconds more, and a lost one does not close its
connections. So a client subscribes to the announcements of one Sentinel. Only that connection stays open.

The Sentinel that leads a failover announces `+switch-master` and updates SENTINEL MASTERS only when all replicas follow
the new master, which may take minutes. Until then, only `+promoted-slave` and GET-MASTER-ADDR-BY-NAME tell of it. A
user may lack both rights: it then polls SENTINEL MASTERS on a second connection, and asks the other Sentinels.
"""

from __future__ import annotations

import weakref
from contextlib import suppress
from math import inf
from typing import TYPE_CHECKING, Any, Final

import redis
from redis.exceptions import RedisError, ResponseError

from konductor_core.drivers.failures import HiddenMasterError, NoMasterError
from konductor_core.drivers.thread_runtime.connection import Connection
from konductor_core.drivers.thread_runtime.runtime import Background, Flag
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
POLL: Final = 1.0
"""Seconds between two checks for a promotion, by a user that may not subscribe to promotions."""
MASTERS: Final = ("SENTINEL", "MASTERS")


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
                reply = self.ask(host, *MASTERS)
                promoted = self._promoted_by(host) if self._note_promotion(reply) else None
                if master := self._master_in(host, reply, promoted):
                    return master
            except RedisError as error:
                problems.append(error)
        raise NoMasterError(problems)

    def _promoted_by(self, host: Address) -> Address:
        """Return the replica that a Sentinel has promoted. Raises `RedisError`."""
        reply = None
        with suppress(ResponseError):  # not every user may ask
            reply = self.ask(host, "SENTINEL", "GET-MASTER-ADDR-BY-NAME", self.service)
        if not reply:
            raise HiddenMasterError("a Sentinel has promoted a replica, and does not name it")
        return self._address(*reply)

    def ask(self, host: Address, *words: str) -> Any:  # noqa: ANN401 - any reply
        """Return the reply of one Sentinel to a command. Raises `RedisError`."""
        connection = Connection(self._options, host)
        try:
            connection.open(inf)
            return connection.exchange(words)
        finally:
            connection.close()

    def listen(self, follow: Callable[[Address | None], None]) -> None:
        """Call a method with the master whenever that may have changed, until `close` or the end of its object.

        The method gets None if the master was replaced, and no Sentinel names the new one.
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

    def _listen(self, follow: weakref.WeakMethod[Callable[[Address | None], None]]) -> None:
        pause = FIRST_PAUSE
        while not self._closed.wait(pause) and follow():
            host, pause = self.hosts[0], PAUSE
            self._subscription = connection = Connection(self._options, host)
            polled: Connection | None = None
            try:
                connection.open(inf)
                connection.exchange(("SUBSCRIBE", "+switch-master"))
                try:
                    connection.exchange(("SUBSCRIBE", "+promoted-slave"))
                except ResponseError:
                    polled = Connection(self._options, host)
                    polled.open(inf)
                self._tell(follow)
                while not self._closed.is_set() and follow():
                    if self._has_news(host, connection, polled):
                        self._tell(follow)
            except RedisError:
                self.hosts = sorted(self.hosts, key=host.__eq__)
                self._tell(follow)
            finally:
                connection.close()
                if polled:
                    polled.close()

    def _has_news(self, host: Address, subscription: Connection, polled: Connection | None) -> bool:
        """Wait a moment for a message; return whether the Sentinel knows a new master. Raises `RedisError`."""
        try:
            reply = subscription.read(POLL if polled else QUIET)
        except redis.TimeoutError:
            reply = subscription.exchange(("PING",))
        if self._hear(host, reply):
            return True
        return polled is not None and self._note_promotion(polled.exchange(MASTERS))

    def _tell(self, follow: weakref.WeakMethod[Callable[[Address | None], None]]) -> None:
        if self._closed.is_set() or not (method := follow()):
            return
        try:
            method(self.master(is_patient=True))
        except RedisError:  # no master yet
            if self._named is None:
                method(None)
