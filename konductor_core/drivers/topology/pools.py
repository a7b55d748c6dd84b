"""The bookkeeping of a connection pool: which connections are idle, which wait, and which lead to a former master."""

import weakref
from collections import deque
from math import inf
from typing import TYPE_CHECKING, Any, Final, NamedTuple

import redis

from konductor_core.drivers.failures import CLOSED
from konductor_core.drivers.retries import reuse_timeout
from konductor_core.drivers.topology.sentinels import SentinelList
from konductor_core.values.clock import boottime

if TYPE_CHECKING:
    from collections.abc import Callable

    from konductor_core.drivers.options import Address, Options, Target

__all__ = ["Borrowed", "MasterIdentity", "PoolState", "Pooled"]

DISTRUST_IDLE_AFTER: Final = 0.5
"""Seconds without a reply on one connection, after which giving it up also closes the idle ones."""
PROBE_INTERVAL: Final = 5.0
"""Seconds between two checks that a server is still the master."""
PROBE_TIMEOUT: Final = 1.0
"""The most seconds for one such check."""
SERVER_GRACE: Final = 5.0
"""Seconds that the server may be late to end a blocking command by itself. After that, the connection is dead."""
ASK_INTERVAL: Final = 2.0
"""Seconds between the polls of a waiter without a connection. Less than half its time to confirm a grant."""
MAX_IDLE_WHEN_FULL: Final = 2
"""Idle connections that a pool keeps once it was refused one: other processes need the rest."""


class MasterIdentity(NamedTuple):
    """Identifies the server that new connections lead to, as far as a client can tell one from another."""

    term: int
    """Grows each time the pool stops using its connections, as when their server is no master any more."""
    master: Address | None
    """The address that the Sentinels named, if there are any."""


class Pooled:
    """The base class of connections, with what their pool records about them."""

    target: Target
    term = 0
    """The pool's term when the connection was opened. A connection of an earlier term is not reused."""
    is_waiting = False
    """True while a wait has the connection, and a call may end it to make room."""
    is_shared = False
    """True if the connection serves many waits."""
    is_withdrawn = False
    """True once a call has ended the connection to make room."""
    has_served = False
    """True once the connection was returned to the pool, which shows that the server has accepted it."""

    def shut_down(self) -> None:
        """End the connection, which another thread or task uses."""
        raise NotImplementedError

    def close(self) -> None:
        """Close the connection."""
        raise NotImplementedError


class PoolState[C: Pooled]:
    """The connections to one server. `target` is that server, or the Sentinels that name it.

    The pool refers weakly to borrowed connections. If an exception keeps a borrower from returning one, garbage
    collection closes it.
    """

    borrow_for_wait: Callable[..., Any]
    background: Any

    def __init__(self, options: Options, target: Target | SentinelList) -> None:
        self.options = options
        self._target = target
        self._master: Address | None = None
        self._idle: deque[C] = deque()
        self._all: set[weakref.ref[C]] = set()
        self._idle_callbacks: deque[Callable[[], object]] = deque()
        """Each wakes one call that waits for an idle connection."""
        self._full_until = 0.0
        """Until when waits open no connection, because one was refused. 0 if none ever was."""
        self._closed = False
        self.term = 0
        """Grows when `leave` ends the present term. Connections of earlier terms are not reused."""
        self.latency = 0.0
        """Seconds that the last call took."""
        self.surveyed_at = -inf
        """When the server was last asked for its eviction policy and its replicas."""
        self.may_use_resp3 = True
        self.known = False
        """True once the server has accepted a connection of this process."""

    @property
    def master_identity(self) -> MasterIdentity:
        """The server that new connections lead to: another one after a failover, by Sentinels, name or proxy."""
        return MasterIdentity(self.term, self._master)

    def timeout(self, until: float, *, is_reused: bool = False) -> float:
        """Return the seconds to wait for one reply. With `is_reused`, leave time for another try before `until`."""
        left = until - boottime()
        if is_reused:
            shorter = reuse_timeout(left, self.latency)
            if shorter < left:  # noqa: PLR1730 - `min` is slower, and this is on the path of each call
                left = shorter
        return self.options.timeout if self.options.timeout < left else left  # noqa: FURB136 - on the path of each call

    def borrow_idle(self, *, newest: bool = False) -> C | None:
        """Return the connection that has been idle for longest, or the `newest`, or None."""
        if not self._idle:  # neither a signal nor another thread comes between this line and the next
            return None
        return self._idle.pop() if newest else self._idle.popleft()

    def borrow_other(self) -> C | None:
        """Return the idle connection if the pool has just that and the caller's, else None."""
        return self.borrow_idle() if len(self._all) == 2 else None

    def release(self, connection: C) -> None:
        """Take back a connection on which no reply is due. Keep it as idle, or close it if it is outdated or spare."""
        is_spare = self._full_until and len(self._idle) >= MAX_IDLE_WHEN_FULL
        if connection.is_waiting and self._idle and isinstance(self._target, SentinelList):
            is_spare = True  # behind Sentinels each wait opens a new connection, so these would pile up
        if self._closed or connection.term != self.term or connection.is_withdrawn or is_spare:
            self.drop(connection)
            return
        connection.is_waiting, connection.has_served = False, True
        self._idle.append(connection)
        if self._idle_callbacks:
            self._idle_callbacks.popleft()()

    def drop(self, connection: C) -> None:
        """Close a borrowed connection."""
        self._all.discard(weakref.ref(connection))
        connection.close()

    def give_up(self, connection: C, sent: float) -> None:
        """Close a borrowed connection that has not answered the command sent at the moment `sent`.

        After a long silence, close the idle connections too. If the server or the path to it has vanished, all are as
        silent as this one. To find that out one by one would take longer than a lease lasts.
        """
        self.drop(connection)
        if boottime() > sent + DISTRUST_IDLE_AFTER:
            self.disconnect()

    def leave(self, term: int) -> None:
        """Stop reusing the connections of `term`, because their server is no master any more, or may not be."""
        if term == self.term:
            self.term = term + 1
            self.disconnect()

    def note_refusal(self, term: int) -> None:
        """Leave a server that has refused a write on a connection of `term`, as a former master does."""
        if isinstance(self._target, SentinelList) and term == self.term:
            self._target.rotate()
        self.leave(term)

    def move(self, options: Options, target: Target | SentinelList) -> None:
        """Use another server from now on, or other options."""
        if isinstance(self._target, SentinelList):
            self._target.close()
        self.options, self._target, self._master = options, target, None
        self.leave(self.term)

    def follow(self, master: Address | None) -> None:
        """Record the master that Sentinels name. If it has changed, end all connections elsewhere, even if in use."""
        former, self._master = self._master, master
        if former not in {None, master}:
            self.leave(self.term)
            for connection in self._connections():
                if connection.target != master:
                    connection.shut_down()

    def disconnect(self) -> None:
        """Close all idle connections. New ones may lead to another server, so that needs a new survey."""
        self.surveyed_at = -inf
        while connection := self.borrow_idle():
            self.drop(connection)

    def _connections(self) -> list[C]:
        return [connection for reference in list(self._all) if (connection := reference())]

    def _count_for_calls(self) -> int:
        """Return the number of open connections that no wait has."""
        return sum(
            connection.has_served and not (connection.is_waiting or connection.is_shared or connection.is_withdrawn)
            for connection in self._connections()
        )

    def _withdraw(self, *, spare_listeners: bool) -> bool:
        """End the connection of one wait, to make room for a call. Return whether there was one.

        A listener's connection serves many waits, so it comes last, and never with `spare_listeners`.
        """
        for connection in sorted(self._connections(), key=lambda connection: connection.is_shared):
            if connection.is_waiting and not (connection.is_shared and spare_listeners):
                connection.is_waiting, connection.is_withdrawn = False, True
                connection.shut_down()
                return True
        return False

    def _check_open(self) -> None:
        if self._closed:
            raise redis.ConnectionError(CLOSED)

    def _add(self, connection: C) -> None:
        """Count a connection that is being opened. Raises `RedisError` if the URL does not allow so many."""
        connection.term = self.term
        self._all.add(weakref.ref(connection, self._all.discard))
        if 0 < self.options.limit < len(self._all):
            raise redis.ConnectionError("Too many connections")


class Borrowed[C: Pooled]:
    """A connection that a wait has borrowed, with the identity of the master that it leads to."""

    def __init__(self, pool: PoolState[C], connection: C) -> None:
        self.pool = pool
        self.master_identity = pool.master_identity  # read after connecting, which asks the Sentinels
        self.connection = connection

    @property
    def is_withdrawn(self) -> bool:
        """True if a call has taken the connection."""
        return self.connection.is_withdrawn

    def close(self) -> None:
        """Close the connection, since messages may still come."""
        self.pool.drop(self.connection)
