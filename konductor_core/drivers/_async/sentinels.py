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
from konductor_core.drivers.tasks.connection import AsyncConnection
from konductor_core.drivers.tasks.runtime import AsyncBackground, AsyncFlag
from konductor_core.drivers.topology.sentinels import SentinelList

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from konductor_core.drivers.options import Address, Options

__all__ = ["AsyncSentinels"]

QUIET: Final = 3.0
"""Seconds without a message after which a subscriber pings its Sentinel."""
FIRST_PAUSE: Final = 0.3
PAUSE: Final = 1.0
"""Seconds before the first subscription, which a short command does not need, and before each later one."""


class AsyncSentinels(SentinelList):
    """The Sentinels of a client."""

    def __init__(self, hosts: Sequence[Address], service: str, options: Options) -> None:
        super().__init__(hosts, service, options)
        self.background = AsyncBackground()
        self._closed = AsyncFlag()
        self._is_listening = False
        self._subscription: AsyncConnection | None = None

    async def master(self, *, is_patient: bool = False) -> Address:
        """Return the address of the master. Raises `RedisError`.

        Unless the caller `is_patient`, it may give up on a silent Sentinel. The next caller then begins with another.
        """
        hosts, problems = self.hosts, []
        if not is_patient:
            self.rotate()
        for host in hosts:
            try:
                if master := self._master_in(host, await self.ask(host, "SENTINEL", "MASTERS")):
                    return master
            except RedisError as error:
                problems.append(error)
        raise NoMasterError(problems)

    async def ask(self, host: Address, *words: str) -> Any:  # noqa: ANN401 - any reply
        """Return the reply of one Sentinel to a command. Raises `RedisError`."""
        connection = AsyncConnection(self._options, host)
        try:
            await connection.open(inf)
            return await connection.exchange(words)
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

    async def _listen(self, follow: weakref.WeakMethod[Callable[[Address], None]]) -> None:
        pause = FIRST_PAUSE
        while not await self._closed.wait(pause) and follow():
            host, pause = self.hosts[0], PAUSE
            self._subscription = connection = AsyncConnection(self._options, host)
            try:
                await connection.open(inf)
                await connection.exchange(("SUBSCRIBE", "+switch-master"))
                await self._tell(follow)
                while not self._closed.is_set() and follow():
                    try:
                        reply = await connection.read(QUIET)
                    except redis.TimeoutError:
                        reply = await connection.exchange(("PING",))
                    if self._hear(host, reply):
                        await self._tell(follow)
            except RedisError:
                self.hosts = sorted(self.hosts, key=host.__eq__)
                await self._tell(follow)
            finally:
                connection.close()

    async def _tell(self, follow: weakref.WeakMethod[Callable[[Address], None]]) -> None:
        with suppress(RedisError):  # no master yet
            if not self._closed.is_set() and (method := follow()):
                method(await self.master(is_patient=True))
