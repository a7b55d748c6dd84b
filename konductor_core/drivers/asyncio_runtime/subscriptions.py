"""Pub/Sub subscriptions for asyncio. A client's subscriptions in one event loop share one connection per server.

Only two background tasks use that connection, so a subscriber that is cancelled disturbs no other one.
"""

import asyncio
from collections import deque
from math import inf
from typing import TYPE_CHECKING

import redis
from redis.exceptions import NoPermissionError, RedisError

from konductor_core.drivers.failures import no_answer

if TYPE_CHECKING:
    from konductor_core.drivers.asyncio_runtime.connection import AsyncConnection
    from konductor_core.drivers.topology.pools import PoolState
    from konductor_core.flows.protocol.steps import Answer, Call

__all__ = ["AsyncSubscription", "AsyncSubscriptions"]


class AsyncSubscription:
    """A subscription to one channel. `is_denied` is true if the user may not subscribe to it."""

    is_denied = is_withdrawn = carries_calls = False

    def __init__(self, hub: _Hub, channel: str) -> None:
        self._hub = hub
        self.channel = channel
        self.master_identity = hub.master_identity
        self._messages: deque[str | RedisError] = deque()
        self._wakeup: asyncio.Future[None] | None = None

    def deliver(self, message: str | RedisError) -> None:
        """Pass a message, or the error that broke the connection, to `listen`."""
        self._messages.append(message)
        self._wake()

    def _wake(self) -> None:
        if self._wakeup is not None and not self._wakeup.done():
            self._wakeup.set_result(None)

    async def listen(self, seconds: float) -> str | None:
        """Return the next message, or None after `seconds`. Raises the error that broke the connection.

        One message may wake thousands of tasks, and a future costs less than a queue with a timeout.
        """
        if not self._messages:
            loop = asyncio.get_running_loop()
            self._wakeup = loop.create_future()
            timer = loop.call_later(seconds, self._wake)
            try:
                await self._wakeup
            finally:
                timer.cancel()
        message = self._messages.popleft() if self._messages else None
        if isinstance(message, RedisError):
            raise message
        return message

    async def call(self, _step: Call, _until: float) -> Answer | None:
        """Return None: the connection of all subscriptions carries no calls."""

    def close(self) -> None:
        """Stop listening."""
        self._hub.leave(self)


class _Hub:
    """One connection, on which each channel is subscribed once. When it breaks, each subscription gets the error."""

    def __init__(self, pool: PoolState[AsyncConnection]) -> None:
        self._pool = pool
        self.master_identity = pool.master_identity
        self.error: RedisError | None = None
        self._commands: asyncio.Queue[tuple[str, str]] = asyncio.Queue()
        self._subscriptions: dict[str, set[AsyncSubscription]] = {}
        self._confirmations: dict[str, asyncio.Future[bool]] = {}
        """For each channel, whether the server has allowed the subscription."""
        self._unconfirmed: deque[asyncio.Future[bool]] = deque()
        """The confirmations that are still due, in the order of the server's replies."""
        self._tasks = [pool.background.spawn(self._send)]

    def join(self, subscription: AsyncSubscription) -> asyncio.Future[bool]:
        """Add a subscription. Return a future that says whether the server has allowed its channel."""
        channel = subscription.channel
        if channel not in self._subscriptions:
            self._subscriptions[channel] = set()
            self._confirmations[channel] = asyncio.get_running_loop().create_future()
            self._unconfirmed.append(self._confirmations[channel])
            self._commands.put_nowait(("SUBSCRIBE", channel))
        self._subscriptions[channel].add(subscription)
        return self._confirmations[channel]

    def leave(self, subscription: AsyncSubscription) -> None:
        """Remove a subscription, and unsubscribe if it was the last one of its channel."""
        channel = subscription.channel
        subscribers = self._subscriptions.get(channel, set())
        if subscription not in subscribers:
            return
        subscribers.remove(subscription)
        if not subscribers:
            del self._subscriptions[channel]
            confirmation = self._confirmations.pop(channel)
            was_refused = confirmation.done() and not confirmation.result()
            if not was_refused:
                self._commands.put_nowait(("UNSUBSCRIBE", channel))

    def fail(self, error: RedisError) -> None:
        """End the hub for good, and pass `error` to every subscription. Only the first error counts."""
        if self.error is None:
            self.error = error
            while self._unconfirmed:
                self._unconfirmed.popleft().set_result(False)
            for subscription in set().union(*self._subscriptions.values()):
                subscription.deliver(error)
            for task in self._tasks:
                task.cancel()

    async def _send(self) -> None:
        """Open the connection, start the reader, and send the queued commands."""
        connection = None
        try:
            connection = opened = await self._pool.borrow_for_wait(inf, shared=True)
            self.master_identity = self._pool.master_identity
            self._tasks.append(self._pool.background.spawn(lambda: self._read(opened)))
            while True:
                await connection.send(await self._commands.get())
        except RedisError as error:
            self.fail(error)
        finally:
            self.fail(redis.ConnectionError("the connection was closed"))
            if connection is not None:
                self._pool.drop(connection)

    async def _read(self, connection: AsyncConnection) -> None:
        """Resolve the confirmations and deliver the messages, until the hub fails."""
        while self.error is None:
            try:
                kind, channel, text = await connection.read(inf)
            except RedisError as error:
                is_denied = isinstance(error, NoPermissionError)
                if is_denied and self._unconfirmed and "'unsubscribe'" not in str(error):
                    self._unconfirmed.popleft().set_result(False)  # the error answers the oldest SUBSCRIBE
                else:
                    self.fail(redis.ConnectionError(error) if is_denied else error)
                continue
            if kind == "subscribe":
                self._unconfirmed.popleft().set_result(True)
            elif kind == "message":
                for subscription in self._subscriptions.get(channel, ()):
                    subscription.deliver(text)


class AsyncSubscriptions:
    """The subscriptions to one server."""

    def __init__(self, pool: PoolState[AsyncConnection]) -> None:
        self._pool = pool
        self._hub: _Hub | None = None

    async def subscribe(self, channel: str, until: float, *, may_merge: bool = False) -> AsyncSubscription:  # noqa: ARG002 - as for threads
        """Return a subscription that the server has confirmed. Raises `RedisError`."""
        if self._hub and self._hub.master_identity != self._pool.master_identity:
            self._hub.fail(redis.ConnectionError("another server is the master now"))
        former = self._hub
        hub = self._hub = former if former and not former.error else _Hub(self._pool)
        subscription = AsyncSubscription(hub, channel)
        confirmation = hub.join(subscription)
        try:
            await asyncio.wait({confirmation}, timeout=self._pool.timeout(until, is_reused=hub is former))
            if not confirmation.done():
                hub.fail(no_answer())
            if hub.error:
                raise hub.error  # noqa: TRY301 - so that the subscription is closed below
        except BaseException:
            subscription.close()
            raise
        subscription.master_identity = hub.master_identity
        subscription.is_denied = not confirmation.result()
        return subscription
