"""The pool of a client's connections to one server.

A *call* borrows a connection for one reply. A *wait* keeps one while it blocks or is subscribed. A call always gets a
connection, even where the server or the process allows fewer connections than there are waits. For that, a wait never
takes the last idle one. A call that is refused a new connection waits for that of another call, and then ends the
connection of a wait to make room.
"""

from contextlib import suppress
from math import inf
from typing import TYPE_CHECKING, Final

import redis
from redis.exceptions import RedisError, ResponseError

from konductor_core.drivers._async.sentinels import AsyncSentinels
from konductor_core.drivers.asyncio_runtime.connection import AsyncConnection
from konductor_core.drivers.asyncio_runtime.runtime import AsyncBackground, AsyncFlag
from konductor_core.drivers.failures import is_full
from konductor_core.drivers.topology.open_files import end_reservation, reserve_file
from konductor_core.drivers.topology.pools import PoolState
from konductor_core.values.clock import boottime
from konductor_core.values.interruptions import tolerate

if TYPE_CHECKING:
    from konductor_core.drivers.options import Options, Target
    from konductor_core.drivers.topology.sentinels import SentinelList

__all__ = ["AsyncConnectionPool"]

FULL_PAUSE: Final = 2.0
"""Seconds for which waits open no connection after one was refused."""
TAKEOVER_PAUSES: Final = (0.05, 0.1, 0.2, 0.4, 0.8)
"""Seconds that a call waits for another call's connection, before each attempt to replace that of a wait."""
ASSURED_CONNECTIONS: Final = 3
"""The pool size up to which a call may use the file descriptors that are otherwise left to the user's program. A
subscription and an unanswered call may already have two connections."""
MIN_OPEN_TIMEOUT: Final = 1.0
"""Seconds for each step of opening a connection, even if its caller has less: it then serves the next call."""
HELLO: Final = ("HELLO", "2")
"""Its reply has the server's role. Unlike ROLE, every user may send it."""


class AsyncConnectionPool(PoolState[AsyncConnection]):
    """Opens and lends the connections to one server. All methods but `close` raise `RedisError`."""

    def __init__(self, options: Options, target: Target | SentinelList) -> None:
        super().__init__(options, target)
        self.background: AsyncBackground = AsyncBackground()

    @property
    def sentinels(self) -> AsyncSentinels | None:
        """The Sentinels that name the server, if there are any."""
        return self._target if isinstance(self._target, AsyncSentinels) else None

    async def borrow_new(self, until: float) -> AsyncConnection:
        """Return a new connection for a call."""
        return await self._open(until, assured=1)  # with more, the call may take over a connection instead

    async def take_over(self, error: RedisError, until: float) -> AsyncConnection:
        """Return a connection for a call, after `error` has refused it a new one. Raises `error` if none is found.

        The result is another call's connection once that is idle, or a new one in place of a wait's.
        """
        self._full_until = boottime() + FULL_PAUSE
        for seconds in TAKEOVER_PAUSES:
            if connection := await self.next_idle(min(until, boottime() + seconds)):
                return connection
            if boottime() >= until:
                break
            has_freed_a_file = self._withdraw(spare_listeners=self._count_for_calls() > 0)
            try:
                return await self._open(until, assured=inf if has_freed_a_file else ASSURED_CONNECTIONS)
            except RedisError as next_error:
                if not is_full(next_error):
                    raise
        raise error

    async def borrow_for_wait(self, until: float, *, shared: bool = False) -> AsyncConnection:
        """Return a connection for a wait. A call may take it over, unless it is `shared`.

        Behind Sentinels the connection is new, because an idle one may still lead to a former master. Elsewhere it is
        the idle one that has answered last, since a wait would not notice that its connection has died.
        """
        connection = None
        if not self.sentinels and len(self._idle) > 1:  # the last idle one stays for calls
            connection = self.borrow_idle(newest=True)
        if connection is None:
            if boottime() < self._full_until:
                raise redis.ConnectionError("Too many connections")
            connection = await self._open(until, assured=0)
        connection.is_waiting, connection.is_shared = not shared, shared
        return connection

    async def borrow_for_listener(self, *, is_needed: bool) -> AsyncConnection:
        """Return a connection that serves many waits. A call takes it over only if there is no other.

        With `is_needed`, if no new connection is allowed, the listener takes over that of a call or of a single wait.
        """
        until = boottime() + self.options.connect_timeout + self.options.timeout
        try:
            connection = await self._confirm_accepted(await self.borrow_for_wait(until))
        except RedisError as error:
            has_single_wait = any(other.is_waiting and not other.is_shared for other in self._connections())
            may_take_over = is_needed and is_full(error) and (has_single_wait or self._count_for_calls() > 1)
            if not may_take_over:
                raise
            connection = await self.take_over(error, until)
        connection.is_waiting = connection.is_shared = True
        return connection

    async def close(self) -> None:
        """Close all connections for good. Callers that are using one get an error."""
        self._closed = True
        self.disconnect()
        for connection in self._connections():
            connection.shut_down()
        if self.sentinels:
            self.sentinels.close()
            await self.sentinels.background.ended()
        await self.background.ended()

    async def next_idle(self, until: float) -> AsyncConnection | None:
        """Return an idle connection, or the next that becomes idle before `until`, or None."""
        while not (connection := self.borrow_idle()) and boottime() < until:
            released = AsyncFlag()
            self._idle_callbacks.append(released.set)
            await released.wait(until - boottime())
            with tolerate(ValueError):  # `release` has removed it already, to wake this caller
                self._idle_callbacks.remove(released.set)
        return connection

    async def _confirm_accepted(self, connection: AsyncConnection) -> AsyncConnection:
        """Return `connection` after it has answered a PING. A full server may refuse it only in its first reply."""
        connection.is_waiting = False
        try:
            with suppress(ResponseError):  # not every user may ask
                await connection.exchange(("PING",))
        except BaseException as error:
            self.drop(connection)
            if isinstance(error, RedisError) and is_full(error):
                self._full_until = boottime() + FULL_PAUSE
            raise
        return connection

    async def _open(self, until: float, *, assured: float) -> AsyncConnection:
        """Open a connection by `until`. One that opens later becomes idle.

        Up to a pool size of `assured`, it may use a file descriptor that is otherwise left to the user's program.
        """
        self._check_open()
        seconds = max(MIN_OPEN_TIMEOUT, until - boottime())
        return await self.background.within(until, lambda: self._connect(seconds, assured), late=self.release)

    async def _connect(self, seconds: float, assured: float) -> AsyncConnection:
        """Find the server, connect, and check its role. Each step may take `seconds`."""
        target: Target = self._target  # type: ignore[assignment]
        if sentinels := self.sentinels:
            sentinels.listen(self.follow)
            target = await sentinels.master()
            self.follow(target)
        connection = AsyncConnection(self.options, target)
        timeout = min(seconds, self.options.timeout)
        try:
            self._add(connection)
            is_assured = len(self._all) <= assured
            if not reserve_file(connection) and not is_assured:
                self._full_until = boottime() + FULL_PAUSE
                raise redis.ConnectionError("Too many open files: the rest is for the program itself")  # noqa: TRY301 - to drop it
            await connection.open(seconds)
            if sentinels:
                with suppress(ResponseError):  # the command may be renamed
                    sentinels.check_role(await connection.exchange(HELLO, timeout))
                if target != self._master:
                    raise redis.ConnectionError("another server is the master now")  # noqa: TRY301 - to drop it
            self.known = True
            self._check_open()  # it may have been closed meanwhile
        except BaseException:
            self.drop(connection)
            raise
        finally:
            end_reservation(connection)
        return connection
