"""Pub/Sub subscriptions for threads. Each has a connection of its own.

A process that does nothing but wait, such as the init container of a pod, would need a second connection for its
heartbeats. With RESP 3, one connection can carry both the subscription and the calls. This *merge* halves the memory
that Redis needs for the waiter.
"""

from collections import deque
from math import inf
from typing import TYPE_CHECKING, Any, Final

from redis.exceptions import NoPermissionError, RedisError
from redis.exceptions import TimeoutError as RedisTimeoutError

from konductor_core.drivers.topology.pools import PROBE_INTERVAL, PROBE_TIMEOUT, Borrowed
from konductor_core.flows.protocol.steps import RESUBSCRIBED, Answer
from konductor_core.flows.protocol.waiting import MIN_CALL_TIMEOUT
from konductor_core.values.clock import boottime
from konductor_core.values.interruptions import reraise_interruption

if TYPE_CHECKING:
    from konductor_core.drivers.thread_runtime.connection import Connection
    from konductor_core.drivers.topology.pools import PoolState
    from konductor_core.flows.protocol.steps import Call, Words

__all__ = ["Subscription", "Subscriptions"]

MERGE_AFTER: Final = 1.0
"""Seconds of waiting after which the two connections become one. The next call after the wait must connect again."""


class Subscription(Borrowed["Connection"]):
    """A subscription to one channel. `is_denied` is true if the user may not subscribe to it."""

    is_denied = False

    def __init__(self, pool: PoolState[Connection], connection: Connection, channel: str, *, may_merge: bool) -> None:
        super().__init__(pool, connection)
        self._channel = channel
        self._messages: deque[str] = deque()
        """The messages that came while a call waited for its reply."""
        self._due = boottime() + MERGE_AFTER if may_merge else inf
        """When to merge the connections, and after the merge, when to probe the server next."""

    @property
    def carries_calls(self) -> bool:
        """True if calls can use this connection. It then also probes the server by itself."""
        return self.connection.has_pushes and self.master_identity == self.pool.master_identity

    def listen(self, seconds: float) -> str | None:
        """Return the next message, or None after at most `seconds`. Raises `RedisError`."""
        if boottime() >= self._due:
            until = boottime() + min(max(seconds, MIN_CALL_TIMEOUT) / 2, PROBE_TIMEOUT)
            may_have_missed_messages = self._probe(until) if self.connection.has_pushes else self._merge(until)
            if may_have_missed_messages:
                return RESUBSCRIBED
            seconds = max(0.0, seconds - PROBE_TIMEOUT)
        if self._messages:
            return self._messages.popleft()
        try:
            return str(self.connection.read(min(seconds, self._due - boottime()))[2])
        except RedisTimeoutError as error:
            reraise_interruption(error)  # do not swallow what a signal handler has raised
            return None

    def call(self, step: Call, until: float) -> Answer | None:
        """Return the answer to a call, or None if it must be made on another connection."""
        sent = boottime()
        reply = self._exchange(step.words, self.pool.timeout(until, is_reused=True))
        return None if reply is None else Answer(sent, reply, 0, boottime())

    def _probe(self, until: float) -> bool:
        """Send a write that changes nothing, as `Server.probe` does. Return True if it fails, as on a replica."""
        self._due = boottime() + PROBE_INTERVAL
        return self._exchange(("PERSIST", f"{self._channel}:probe"), self.pool.timeout(until)) is None

    def _exchange(self, words: Words, seconds: float) -> Any:  # noqa: ANN401 - any reply
        """Return the reply to a command. After an error return None: the next wait then subscribes anew."""
        until = boottime() + seconds
        try:
            reply = self.connection.exchange(words, seconds)
            while isinstance(reply, list) and reply[:1] == ["message"]:
                self._messages.append(str(reply[2]))
                reply = self.connection.read(until - boottime())
        except RedisError as error:
            reraise_interruption(error)  # do not swallow what a signal handler has raised
            self.pool.leave(self.master_identity.term)
            return None
        return reply

    def _merge(self, until: float) -> bool:
        """Move the subscription to the connection for calls, if the client has no third. Return whether it moved."""
        pool = self.pool
        self._due = inf
        call_connection = pool.borrow_other() if pool.may_use_resp3 and self.connection.is_plain else None
        if call_connection is None:
            return False
        pool.may_use_resp3 = False  # stays so unless the switch works: a proxy may refuse it, or hang up
        try:
            call_connection.use_resp3(pool.timeout(until))
            call_connection.exchange(("SUBSCRIBE", self._channel), pool.timeout(until))
        except BaseException as error:
            pool.drop(call_connection)
            reraise_interruption(error)  # do not swallow what a signal handler has raised
            if isinstance(error, RedisError):
                return False
            raise
        pool.may_use_resp3 = call_connection.is_waiting = True
        former, self.connection, self._due = self.connection, call_connection, boottime() + PROBE_INTERVAL
        pool.drop(former)
        return True


class Subscriptions:
    """The subscriptions to one server."""

    def __init__(self, pool: PoolState[Connection]) -> None:
        self._pool = pool

    def subscribe(self, channel: str, until: float, *, may_merge: bool = False) -> Subscription:
        """Return a subscription that the server has confirmed. Raises `RedisError`.

        With `may_merge`, it may take the last connection that the client has for calls.
        """
        subscription = Subscription(self._pool, self._pool.borrow_for_wait(until), channel, may_merge=may_merge)
        try:
            subscription.connection.exchange(("SUBSCRIBE", channel), self._pool.timeout(until))
        except NoPermissionError:
            subscription.is_denied = True
        except BaseException:
            subscription.close()
            raise
        return subscription
