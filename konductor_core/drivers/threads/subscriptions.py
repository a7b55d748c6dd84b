"""Subscriptions for threads: each has a connection of its own."""

from __future__ import annotations

from typing import TYPE_CHECKING

from redis.exceptions import NoPermissionError
from redis.exceptions import TimeoutError as RedisTimeoutError

from konductor_core.drivers.topology.pools import Borrowed
from konductor_core.values.interruptions import reraise_interruption

if TYPE_CHECKING:
    from konductor_core.drivers.threads.connection import Connection
    from konductor_core.drivers.topology.pools import Lender

__all__ = ["Subscription", "Subscriptions"]


class Subscription(Borrowed["Connection"]):
    """A subscription to one channel. It `is_denied` if the user may not have it."""

    is_denied = False

    def listen(self, seconds: float) -> str | None:
        """Return the next message, or None after `seconds`. Raises `RedisError`."""
        try:
            return str(self.connection.read(seconds)[2])
        except RedisTimeoutError as error:
            reraise_interruption(error)
            return None


class Subscriptions:
    """The subscriptions to one server."""

    def __init__(self, pool: Lender[Connection]) -> None:
        self._pool = pool

    def subscribe(self, channel: str, until: float) -> Subscription:
        """Return a subscription that the server has confirmed. Raises `RedisError`."""
        subscription = Subscription(self._pool, self._pool.borrow_for_wait(until))
        try:
            subscription.connection.exchange(("SUBSCRIBE", channel), self._pool.timeout(until))
        except NoPermissionError:
            subscription.is_denied = True
        except BaseException:
            subscription.close()
            raise
        return subscription
