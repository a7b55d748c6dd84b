"""Performs the steps in which a flow waits, and keeps the connection on which it blocks or is subscribed.

That connection belongs to one server. When the key moves to another server, because of its slot or a failover, the next
step opens a connection there: a waiter would never be woken at the old one.

The first waits for permits have a connection each. Further ones get a mailbox at a listener, which blocks for many (see
`multiplexer.py`). Where no more connections are allowed, a waiter polls: it pauses, and its flow asks again.
"""

from typing import TYPE_CHECKING, Any, Final

import redis
from redis.exceptions import MovedError, RedisError, ResponseError

from konductor_core.drivers.asyncio_runtime.connection import AsyncConnection
from konductor_core.drivers.asyncio_runtime.runtime import AsyncFlag
from konductor_core.drivers.failures import is_demoted, is_full, is_moving
from konductor_core.drivers.topology.pools import ASK_INTERVAL, PROBE_INTERVAL, SERVER_GRACE, Borrowed
from konductor_core.flows.protocol.steps import (
    KEPT,
    RESUBSCRIBED,
    Answer,
    Block,
    Lane,
    Listen,
    Receive,
    Send,
    Sleep,
    Subscribe,
)
from konductor_core.flows.protocol.waiting import MIN_CALL_TIMEOUT
from konductor_core.values.clock import boottime
from konductor_core.values.interruptions import reraise_interruption, tolerate

if TYPE_CHECKING:
    from collections.abc import Callable

    from konductor_core.drivers._async.multiplexer import AsyncMailbox
    from konductor_core.drivers._async.routing import AsyncServers
    from konductor_core.drivers._async.server import AsyncServer
    from konductor_core.drivers.asyncio_runtime.subscriptions import AsyncSubscription
    from konductor_core.flows.protocol.steps import Call, Step

__all__ = ["AsyncSession"]

DENIED_PAUSE: Final = 5.0
"""Seconds between the polls of a waiter whose user may not subscribe to the channel."""


class AsyncSession:
    """Performs the waiting steps of one flow, and keeps its connection or mailbox between them.

    `connect_timeout` is in seconds. Setting `stop` ends a pause. A listener that this session starts makes its calls
    with `call`. With `may_merge`, a subscription may take the client's last connection for calls, and then carries the
    calls too.
    """

    def __init__(
        self,
        servers: AsyncServers,
        connect_timeout: float,
        stop: AsyncFlag | None = None,
        *,
        call: Callable[[Call], Any],
        may_merge: bool = False,
    ) -> None:
        self._may_merge = may_merge
        self._servers = servers
        self._call = call
        self._mailbox: AsyncMailbox | None = None
        self._connect_timeout = connect_timeout
        self._stop = stop
        self._server: AsyncServer | None = None
        self._borrowed: _Blocker | AsyncSubscription | None = None

    async def perform(self, step: Step) -> Any:  # noqa: ANN401 - each step has its own result
        """Perform a step that waits. Raises `RedisError`."""
        if isinstance(step, Sleep):
            return await self._pause(step.seconds)
        if isinstance(step, Send):
            return await self._send(step.call)
        if isinstance(step, Receive):
            return await step.sent.receive(step.seconds, step.then)
        if not isinstance(step, (Block, Subscribe, Listen)):
            raise TypeError(f"a flow yielded {step!r}")
        try:
            return await self._wait(step, boottime() + min(step.connect_timeout, self._connect_timeout))
        except RedisError as error:
            reraise_interruption(error)  # do not swallow what a signal handler has raised
            is_withdrawn = self._borrowed and self._borrowed.is_withdrawn
            if not is_full(error) and not is_withdrawn:
                self._lost(error)
                raise
        # No further connection is allowed, or a call has taken over this one. Go on without a connection.
        self.close()
        if isinstance(step, Subscribe):
            return None
        if isinstance(step, Block) and self._server and is_withdrawn:
            self._mailbox = self._server.multiplexer.mailbox(step, self._call)
            return RESUBSCRIBED
        await self._pause(min(step.seconds, ASK_INTERVAL))
        return RESUBSCRIBED

    async def call(self, step: Call) -> Answer | None:
        """Make a call on the subscription's connection. Return None if that carries no calls, or if the call fails.

        After None, the driver makes the call on a connection of the pool. For that case, this may change the step's
        `lane` and `seconds`.
        """
        borrowed = self._borrowed
        if self._mailbox:
            self._mailbox.note_call(step)
        elif isinstance(borrowed, _Blocker):
            step.lane = Lane.ORDINARY  # these waiters are few, and notice no grant while their calls queue
        if borrowed is None or isinstance(borrowed, _Blocker) or not borrowed.carries_calls or step.replicas:
            return None
        began = boottime()
        answer = await borrowed.call(step, began + min(step.seconds, self._connect_timeout))
        step.seconds = max(step.seconds - (boottime() - began), step.seconds / 2)  # what is left for a second try
        return answer

    def close(self) -> None:
        """Return or close the connection. This does not wait, so no cancellation interrupts it."""
        if self._mailbox:
            self._mailbox.close()
            self._mailbox = None
        borrowed, self._borrowed = self._borrowed, None
        if borrowed:
            borrowed.close()

    async def _wait(self, step: Block | Subscribe | Listen, connect_until: float) -> str | None:
        """Block, subscribe or listen at the server that has the step's key now. Return the message, if any."""
        key = step.keys[0] if isinstance(step, Block) else step.channel
        server = await self._servers.owner(key, connect_until)
        borrowed = self._borrowed
        if isinstance(step, Listen) and not (borrowed and borrowed.carries_calls):
            await server.probe(step.channel, max(step.seconds, MIN_CALL_TIMEOUT))
        # Give up a connection that leads to a former server, or that a new subscription replaces.
        if borrowed and (
            server is not self._server
            or borrowed.master_identity != server.pool.master_identity
            or isinstance(step, Subscribe)
        ):
            self.close()
        self._server = server
        borrowed = self._borrowed
        if isinstance(step, Block):
            return await self._block(server, step, connect_until)
        if borrowed is None or isinstance(borrowed, _Blocker) or isinstance(step, Subscribe):
            self._borrowed = await server.subscriptions.subscribe(
                step.channel, connect_until, may_merge=self._may_merge
            )
            return RESUBSCRIBED if isinstance(step, Listen) else None
        if borrowed.is_denied:
            await self._pause(min(step.seconds, DENIED_PAUSE))
            return RESUBSCRIBED
        return await borrowed.listen(min(step.seconds, PROBE_INTERVAL))

    async def _block(self, server: AsyncServer, step: Block, connect_until: float) -> str | None:
        """Block on a connection of this wait if it can have one, and else on those of a listener."""
        if self._mailbox and self._mailbox.keys != step.keys:
            self.close()
        if self._mailbox is None:
            try:
                if not isinstance(self._borrowed, _Blocker):
                    self._borrowed = await _Blocker.open(server, connect_until)
                if self._borrowed:
                    return await self._borrowed.wait(step.keys, step.seconds)
            except RedisError as error:
                reraise_interruption(error)  # do not swallow what a signal handler has raised
                if not is_full(error):
                    raise
                self.close()
            self._mailbox = server.multiplexer.mailbox(step, self._call)
        if step.is_far_back:
            self._mailbox.is_kept = True
            return KEPT
        message = await self._mailbox.wait(server.pool, step.seconds)
        if message == RESUBSCRIBED:
            self.close()
        return message

    async def _send(self, call: Call) -> _Blocker | None:
        """Send a call on the connection of the last wait, and return the blocker from which to receive the reply.

        Return None if there is no such connection, if sending fails, or if replicas must acknowledge calls.
        """
        borrowed = self._borrowed
        if isinstance(borrowed, _Blocker) and self._server and not self._server.replicas.is_needed:
            with tolerate(RedisError):
                await borrowed.send(call)
                self._borrowed = None
                return borrowed
        self.close()
        return None

    async def _pause(self, seconds: float) -> bool:
        """Wait for `seconds` of the boot clock; return whether the flow was told to stop."""
        stop = self._stop or AsyncFlag()
        return await stop.wait_until(boottime() + seconds)

    def _lost(self, error: RedisError) -> None:
        """Close the connection after an error, and record what it says about the servers."""
        borrowed, server = self._borrowed, self._server
        self.close()
        if borrowed and server and isinstance(error, MovedError):
            self._servers.follow(error, server)
        elif borrowed and server and not is_moving(error):
            if is_demoted(error):
                server.pool.leave(borrowed.master_identity.term)
            self._servers.lost(server)


class _ConnectionReservation:
    """Counts as one of the multiplexer's `dedicated_waits`, even before the wait's connection is open."""


class _Blocker(Borrowed[AsyncConnection]):
    """A connection on which one waiter blocks with BLPOP. Its methods raise `RedisError`.

    The BLPOP goes on between two calls of `wait`, so no message is missed. The client's clock ends a `wait`, because an
    idle server looks at its timeouts only ten times a second.
    """

    carries_calls = False
    _overdue = 0.0
    """0 if no reply is due. During a BLPOP, the moment by which the server must reply. After `send`, when it sent."""

    def __init__(self, server: AsyncServer, connection: AsyncConnection, reservation: _ConnectionReservation) -> None:
        super().__init__(server.pool, connection)
        self._dedicated_waits = server.multiplexer.dedicated_waits
        self._reservation = reservation

    @classmethod
    async def open(cls, server: AsyncServer, until: float) -> _Blocker | None:
        """Return a blocker with a connection, or None if too many waits have one."""
        reservation = _ConnectionReservation()
        if not server.multiplexer.admit_dedicated_wait(reservation):
            return None
        try:
            return cls(server, await server.pool.borrow_for_wait(until), reservation)
        except BaseException:
            server.multiplexer.dedicated_waits.discard(reservation)
            raise

    async def wait(self, keys: tuple[str, ...], seconds: float) -> str | None:
        """Return the next message, or None after `seconds`."""
        if not self._overdue:
            block = self.pool.options.block
            self._overdue = boottime() + block + SERVER_GRACE  # before sending, which may be interrupted
            await self.connection.send(("BLPOP", *keys, str(block)))
        try:
            reply = await self.connection.read(min(seconds, self._overdue - boottime()))
        except redis.TimeoutError as error:
            reraise_interruption(error)  # do not swallow what a signal handler has raised
            if boottime() >= self._overdue:
                raise
            return None
        self._overdue = 0.0
        return str(reply[1]) if reply else None

    async def send(self, call: Call) -> None:
        """Send a call in place of the next wait."""
        self._overdue = boottime()
        await self.connection.send(call.words)

    async def receive(self, seconds: float, then: Call | None) -> Answer:
        """Return the answer to the call of `send`, and give the connection back.

        With `then`, send that call too, discard the first reply, and return the answer to `then`.
        """
        try:
            if then:
                await self.send(then)
                with tolerate(ResponseError):
                    await self.connection.read(seconds)
            reply = await self.connection.read(seconds)
            sent, self._overdue = self._overdue, 0.0
            return Answer(sent, reply, 0, boottime())
        finally:
            self.close()

    def close(self) -> None:
        """Return the connection, or close it if a reply is still due."""
        self._dedicated_waits.discard(self._reservation)
        if self._overdue:
            self.pool.drop(self.connection)
        else:
            self.pool.release(self.connection)
