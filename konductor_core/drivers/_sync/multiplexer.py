# Made from konductor_core/drivers/_async/multiplexer.py by `make generate`: edit that file.
"""Shares connections among the waits for permits, once a client has too many waits to give each a connection.

A waiter learns of its grant from a message on a Redis list, on which it normally blocks with a connection of its own.
Beyond `OWN_CONNECTIONS` waits at one server, each further waiter gets a *mailbox*, which a *listener* fills.

A listener serves one namespace, since one command may name only keys of one slot. It divides its waiters into groups,
and blocks on all lists of a group with one BLPOP. It also subscribes to a channel, which shows Redis that its waiters
are alive.

Only the listener's own threads or tasks use its connections, so a waiter that is interrupted disturbs no other one. Any
failure ends the whole listener. Its waiters then repeat their acquires, which make up for lost messages.
"""

import logging
from collections import OrderedDict, deque
from contextlib import suppress
from functools import partial
from math import inf
from typing import TYPE_CHECKING, Any, Final
from weakref import WeakSet

import redis
from redis.exceptions import RedisError, ResponseError

from konductor_core.drivers.failures import is_full
from konductor_core.drivers.thread_runtime.runtime import Flag
from konductor_core.drivers.topology.pools import ASK_INTERVAL, SERVER_GRACE
from konductor_core.errors import KonductorError
from konductor_core.flows.acquisition.listeners import heartbeat_call, listen_call
from konductor_core.flows.protocol.steps import HEARTBEAT_DUE, RESUBSCRIBED, Lane
from konductor_core.storage import keys
from konductor_core.values import durations
from konductor_core.values.clock import boottime
from konductor_core.values.process import new_request_id

if TYPE_CHECKING:
    from collections.abc import Callable

    from konductor_core.drivers._sync.call_limiter import CallLimiter
    from konductor_core.drivers._sync.pool import ConnectionPool
    from konductor_core.drivers.thread_runtime.connection import Connection
    from konductor_core.flows.protocol.steps import Block, Call

__all__ = ["Mailbox", "WaitMultiplexer"]


OWN_CONNECTIONS: Final = 16
"""The number of waits at one server that get a connection each. That is the fastest way to a grant."""
MAX_GROUPS: Final = 28
GROWTH: Final = 8
"""n groups serve up to `GROWTH` * n * n waiters. Small groups are faster, since each message costs a whole BLPOP."""
MAX_FRONT_GROUPS: Final = 4
MAX_WAITERS_PER_FRONT: Final = 8
MIN_WAITERS_FOR_FRONTS: Final = 200
"""With so many waiters, the oldest move to *front groups*, which stay small. In a long queue they get all messages."""
MAX_JOINS_PER_CALL: Final = 100
MAX_HEARTBEATS_PER_CALL: Final = 1000
HEARTBEAT_AFTER: Final = 0.6
"""The fraction of the heartbeat interval after which a listener sends the next. The rest is for a busy process."""
IDLE_CHECK_INTERVAL: Final = 1.0
"""Seconds between the checks whether a listener still has waiters."""


class WaitMultiplexer:
    """Decides which waits at one server get a connection of their own, and has the listeners for the others."""

    def __init__(self, pool: ConnectionPool, call_limiter: CallLimiter) -> None:
        self.pool = pool
        self.call_limiter = call_limiter
        self.dedicated_waits: WeakSet[object] = WeakSet()
        """The waits with a connection of their own. Weak, so that a wait drops out if an exception skips its
        `close`."""
        self._listeners: dict[str, _NamespaceListener] = {}
        self._has_warned = False

    def admit_dedicated_wait(self, wait: object) -> bool:
        """Add a wait to the `dedicated_waits` if there is room; return whether there was."""
        self.dedicated_waits.add(wait)  # before counting, or several threads would take the last place
        if len(self.dedicated_waits) <= OWN_CONNECTIONS:
            return True
        self.dedicated_waits.discard(wait)
        return False

    def mailbox(self, step: Block, call: Callable[[Call], Any]) -> Mailbox:
        """Return a mailbox for the lists of a step. A new listener makes its calls with `call`."""
        listener = self._listeners.get(step.namespace)
        if listener and listener.master_identity != self.pool.master_identity:
            listener.end()
            listener = None
        if listener is None:
            listener = self._listeners.setdefault(step.namespace, _NamespaceListener(self, step.namespace, call))
        return Mailbox(listener, step)

    def forget(self, listener: _NamespaceListener) -> None:
        """Remove a listener, so that the next wait in its namespace starts a new one."""
        if self._listeners.get(listener.namespace) is listener:
            self._listeners.pop(listener.namespace, None)

    def warn_of_polling(self, reason: object) -> None:
        """Log once that waiters cannot be notified."""
        if not self._has_warned:
            self._has_warned = True
            logging.getLogger("konductor_core").warning(
                "Redis cannot notify this client's waiters, so they poll every %g s meanwhile: %s", ASK_INTERVAL, reason
            )

    def close(self) -> None:
        """Wake all waiters, since the client was closed."""
        for listener in list(self._listeners.values()):
            listener.end()


class Mailbox:
    """The messages for one waiter, which a listener pops from the waiter's lists."""

    def __init__(self, listener: _NamespaceListener, step: Block) -> None:
        self._listener = listener
        self.request = step.request
        self.keys = step.keys
        """The waiter's lists. The first is its own, and the others belong to the objects that it waits for."""
        self.is_closed = False
        self.is_in_front = False
        """True once the mailbox has moved to a front group."""
        self._has_joined = False
        self.is_kept = False
        """True while the listener sends this waiter's heartbeats, which keep its place in the queue."""
        self._call: Call | None = None
        """The waiter's latest call, which may still be queued in the call limiter."""
        self._messages: deque[tuple[str, str]] = deque()
        """The unread messages, each as the key of its list and its text."""
        self._arrived = Flag()

    def wait(self, pool: ConnectionPool, seconds: float) -> str | None:
        """Return the next message, or None after `seconds`. `pool` leads to the server that has the lists now.

        After `RESUBSCRIBED` no more messages come, and some may have been lost.
        """
        listener = self._listener
        until = boottime() + seconds
        self._arrived = Flag()  # before the checks, or another thread's message could come unnoticed
        has_moved = listener.pool is not pool or listener.master_identity != pool.master_identity
        if has_moved and not listener.has_ended:
            listener.end()
        elif not self._has_joined:
            self._has_joined = True
            listener.join(self)
        if not self._messages and not listener.has_ended:
            self._arrived.wait(seconds)
        if self._messages:
            _key, text = self._messages.popleft()
            return text
        if not listener.has_ended:
            return None
        Flag().wait(min(until, listener.ask_at) - boottime())
        return RESUBSCRIBED

    def note_call(self, call: Call) -> None:
        """Record the waiter's next call, which moves to the ordinary lane as soon as there is a message.

        Otherwise a grant could expire while the call queues behind many heartbeats.
        """
        self._call, self.is_kept = call, False
        if self._messages:
            call.lane = Lane.ORDINARY

    def deliver(self, key: str, text: str) -> None:
        """Store a message from the list `key`, wake the waiter, and speed up its queued call."""
        self._messages.append((key, text))
        self.wake()
        if call := self._call:
            call.lane = Lane.ORDINARY
            self._listener.call_limiter.hurry(call)
        if self.is_closed:
            self._return_messages()

    def wake(self) -> None:
        """End the present `wait`."""
        self._arrived.set()

    def close(self) -> None:
        """Leave the listener. Doing it twice does no harm."""
        self.is_closed = True
        self._listener.leave(self)
        self._return_messages()

    def _return_messages(self) -> None:
        """Put the unread messages back that came from an object's list, and not from this waiter's own.

        Any waiter of the object may act on such a message. If it were dropped, nobody would look for a dead waiter.
        """
        while self._messages:  # no other thread comes between this line and the next
            key, text = self._messages.popleft()
            if key != self.keys[0]:
                self._listener.send(key, text)


class _Group:
    """Waiters that share one BLPOP."""

    def __init__(self, namespace: str, *, is_front: bool) -> None:
        self.is_front = is_front
        self.interrupt_key = keys.wake(namespace, new_request_id())
        """A list on which the BLPOP also blocks. A message there ends it, so that the next includes new waiters."""
        self.mailboxes: dict[Mailbox, None] = {}

    def recipients(self) -> dict[str, Mailbox]:
        """Return the mailbox for each list, and drop the mailboxes that are closed or have moved to a front group.

        An object's list goes to its newest waiter, which will stay longest.
        """
        recipients = {}
        for mailbox in list(self.mailboxes):
            if mailbox.is_closed or (mailbox.is_in_front and not self.is_front):
                del self.mailboxes[mailbox]
                continue
            for key in mailbox.keys:
                recipients[key] = mailbox
        return recipients


class _NamespaceListener:
    """Pops the messages for many waiters of one namespace, and sends their heartbeats."""

    def __init__(self, multiplexer: WaitMultiplexer, namespace: str, call: Callable[[Call], Any]) -> None:
        self._multiplexer = multiplexer
        self.namespace = namespace
        self._call = call
        self.pool = multiplexer.pool
        self.master_identity = multiplexer.pool.master_identity
        self.call_limiter = multiplexer.call_limiter
        self.mailboxes: dict[Mailbox, None] = {}
        self.has_ended = self._has_started = self._is_subscribed = False
        self.ask_at = 0.0
        """The moment from which the waiters may ask Redis again, once the listener has ended."""
        self._began = boottime()
        self._id = new_request_id()
        self._groups: list[_Group] = []
        self._front_groups: list[_Group] = []
        self._not_in_front: OrderedDict[Mailbox, None] = OrderedDict()
        """The mailboxes that are in no front group, the oldest first."""
        self._connections: list[Connection] = []
        self._joining: deque[Mailbox] = deque()
        """The mailboxes that are in no group yet."""
        self._unsent_messages: deque[tuple[str, str]] = deque()
        self._has_work = Flag()

    def join(self, mailbox: Mailbox) -> None:
        """Add a waiter. The first one starts the listener."""
        self.mailboxes[mailbox] = self._not_in_front[mailbox] = None
        self._joining.append(mailbox)
        self._has_work.set()
        try:
            has_started, self._has_started = self._has_started, True  # no other thread comes in between
            if not has_started:
                self._spawn(self._serve)
        except BaseException:  # of a signal: later waiters would join a listener that never runs
            self.end()
            raise

    def leave(self, mailbox: Mailbox) -> None:
        """Forget a waiter. Its group drops it before the next BLPOP."""
        self.mailboxes.pop(mailbox, None)
        self._not_in_front.pop(mailbox, None)

    def send(self, key: str, text: str) -> None:
        """Queue a message, which the listener soon pushes to the list `key`."""
        self._unsent_messages.append((key, text))
        self._has_work.set()

    def end(self) -> None:
        """End the connections, and wake all waiters."""
        self._multiplexer.forget(self)
        self.has_ended = True
        self._has_work.set()
        for connection in list(self._connections):
            connection.shut_down()
        for mailbox in list(self.mailboxes):
            mailbox.wake()

    def _fail(self) -> None:
        """End after a failure, and delay the waiters' next calls.

        If one listener after the other fails at once, the waiters then poll instead of spinning.
        """
        if not self.has_ended:
            self.ask_at = self._began + ASK_INTERVAL
        self.end()

    def _spawn(self, work: Callable[[], Any], connection: Connection | None = None) -> None:
        """Run `work` in the background. When it ends, end the listener and close `connection`."""

        def clean_up() -> None:
            self._fail()
            if connection:
                self.pool.drop(connection)

        def run() -> None:
            try:
                work()
            except (RedisError, KonductorError) as error:
                # The waiters' own calls report an outage, but would not show these causes.
                if isinstance(error, RedisError) and (is_full(error) or str(error).startswith("WRONGTYPE")):
                    self._multiplexer.warn_of_polling(error)
            finally:
                clean_up()

        if connection:
            self._connections.append(connection)
        started: object = self.pool.background.spawn(run)
        if started is False:
            self._multiplexer.warn_of_polling("no thread can start")
            clean_up()

    def _serve(self) -> None:
        """Subscribe, send heartbeats and enlist new waiters, for as long as the listener has waiters or messages."""
        self._add_group()
        heartbeats_due: deque[Mailbox] = deque()
        heartbeats_sent_at = subscribe_at = boottime()
        while not self.has_ended and (self.mailboxes or self._unsent_messages):
            self._has_work = Flag()
            if not self._is_subscribed and boottime() >= subscribe_at:
                subscribe_at = self._subscribe()
            if not heartbeats_due and boottime() >= heartbeats_sent_at + HEARTBEAT_AFTER * durations.HEARTBEAT / 1000:
                heartbeats_due.extend(mailbox for mailbox in self.mailboxes.copy() if mailbox.is_kept)
                heartbeats_sent_at = boottime()
            if heartbeats_due:
                self._send_heartbeats(_take(heartbeats_due, MAX_HEARTBEATS_PER_CALL))
            if self._joining or self._unsent_messages:
                self._enlist(_take(self._joining, MAX_JOINS_PER_CALL))
            elif not heartbeats_due:
                self._has_work.wait(IDLE_CHECK_INTERVAL)
        self.end()

    def _enlist(self, mailboxes: list[Mailbox]) -> None:
        """Put new waiters into the smallest group, tell Redis of them, and send the unsent messages."""
        messages = _take(self._unsent_messages, MAX_JOINS_PER_CALL)
        group = min(self._groups, key=lambda group: len(group.mailboxes))
        if mailboxes:
            group.mailboxes.update(dict.fromkeys(mailboxes))
            messages.append((group.interrupt_key, "look"))
            messages += [(front.interrupt_key, "look") for front in self._front_groups if not front.mailboxes]
        requests = [mailbox.request for mailbox in mailboxes] if self._is_subscribed else []
        self._call(listen_call(self.namespace, self._id, requests, messages))
        with suppress(RedisError):  # without another connection, the present groups grow instead
            self._grow()

    def _grow(self) -> None:
        """Add one group if the number of waiters calls for it. Front groups come first."""
        count = len(self._groups)
        if len(self._front_groups) < MAX_FRONT_GROUPS and len(self.mailboxes) >= MIN_WAITERS_FOR_FRONTS:
            self._add_group(is_front=True)
        elif count < MAX_GROUPS and len(self.mailboxes) > GROWTH * count * count:
            self._add_group()

    def _send_heartbeats(self, mailboxes: list[Mailbox]) -> None:
        """Send one heartbeat for many waiters. Tell those that Redis does not list as kept to send their own."""
        answer = self._call(heartbeat_call(self.namespace, self._id, [mailbox.request for mailbox in mailboxes]))
        kept_requests = set(answer.reply[2:])
        for mailbox in mailboxes:
            if mailbox.request not in kept_requests:
                mailbox.is_kept = False
                mailbox.deliver(mailbox.keys[0], HEARTBEAT_DUE)

    def _add_group(self, *, is_front: bool = False) -> None:
        connection = self.pool.borrow_for_listener(is_needed=not self._groups)
        group = _Group(self.namespace, is_front=is_front)
        groups = self._front_groups if is_front else self._groups
        groups.append(group)
        self._spawn(partial(self._pop, connection, group), connection)

    def _pop(self, connection: Connection, group: _Group) -> None:
        """Block on a group's lists and deliver their messages, until the listener ends."""
        block_seconds = self.pool.options.block
        while not self.has_ended:
            if group.is_front:
                self._fill(group)
            recipients = group.recipients()
            reply = connection.exchange(
                ("BLPOP", group.interrupt_key, *recipients, str(block_seconds)), block_seconds + SERVER_GRACE
            )
            if reply and reply[0] != group.interrupt_key:
                recipients[reply[0]].deliver(reply[0], str(reply[1]))

    def _fill(self, front: _Group) -> None:
        """Move the oldest waiters to a front group. Their former groups still deliver what they pop for them."""
        with suppress(KeyError):  # no waiter is left
            for _ in range(MAX_WAITERS_PER_FRONT - sum(not mailbox.is_closed for mailbox in front.mailboxes)):
                mailbox, _ = self._not_in_front.popitem(last=False)
                front.mailboxes[mailbox] = None
                mailbox.is_in_front = True

    def _subscribe(self) -> float:
        """Subscribe to the listener's channel. Return when to try again, or `inf` for never.

        Without the subscription, Redis judges whether the waiters are alive by whether they pop their messages.
        """
        command = ("SUBSCRIBE", keys.listener(self.namespace, self._id))
        connection = None
        try:
            connection = self.pool.borrow_for_listener(is_needed=True)
            connection.exchange(command)
        except BaseException as error:
            if connection:
                self.pool.drop(connection)
            if isinstance(error, RedisError) and is_full(error):
                return boottime() + ASK_INTERVAL
            if isinstance(error, ResponseError):  # not every user may subscribe
                return inf
            raise
        self._is_subscribed = True
        self._spawn(partial(self._stay_subscribed, connection, command), connection)
        # Tell Redis of the waiters that have joined before the subscription.
        earlier_requests = deque(mailbox.request for mailbox in self.mailboxes.copy())
        while earlier_requests:
            self._call(listen_call(self.namespace, self._id, _take(earlier_requests, MAX_JOINS_PER_CALL), ()))
        return inf

    def _stay_subscribed(self, connection: Connection, command: tuple[str, str]) -> None:
        """Discard the channel's messages, and test the connection by repeating `command` after each silence."""
        while not self.has_ended:
            try:
                connection.read(self.pool.options.block)  # Redis' functions only count the receivers
            except redis.TimeoutError:
                connection.exchange(command, SERVER_GRACE)  # a firewall may have dropped the connection


def _take[T](queue: deque[T], max_count: int) -> list[T]:
    """Remove and return the first items of a queue, from which no other thread takes any."""
    return [queue.popleft() for _ in range(min(max_count, len(queue)))]
