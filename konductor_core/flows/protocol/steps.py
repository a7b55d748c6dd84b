"""The steps of flows.

A *flow* is a generator that describes one operation, such as an acquire. It yields steps to a *driver*, is sent the
result of each, and returns its own result. Flows do no I/O and read no clock, so the drivers for threads and for
asyncio share them, and tests run them without a server.

A driver throws the `KonductorError` of a step into the flow. Any other exception ends the flow where it is, so a flow
says beforehand how to clean up: see `Undo`. All moments are seconds of the boot clock.
"""

import math
from collections.abc import Callable, Generator, Sequence
from enum import IntEnum
from typing import Any, Final, NamedTuple

__all__ = [
    "BEHIND_SENTINELS",
    "CONFIGURED",
    "HEARTBEAT_DUE",
    "KEPT",
    "NO_FAILOVER",
    "RESUBSCRIBED",
    "Answer",
    "Batch",
    "Block",
    "Call",
    "Clock",
    "Command",
    "Eviction",
    "Flow",
    "Lane",
    "Listen",
    "Notify",
    "Progress",
    "Receive",
    "Report",
    "Send",
    "Sleep",
    "Step",
    "Subscribe",
    "Undo",
    "Warn",
    "Words",
]

RESUBSCRIBED: Final = "\x00resubscribed"
"""The result of `Listen` or `Block` after a reconnect: messages may have been missed."""
KEPT: Final = "\x00kept"
"""The result of `Block` if the driver sends the waiter's heartbeats from now on."""
HEARTBEAT_DUE: Final = "\x00heartbeat"
"""The result of `Block` when the waiter must send a heartbeat by itself again."""

type Words = tuple[str | int, ...]
"""A command with its arguments."""


class Progress:
    """The progress of a wait for `what`: one line of text, and the seconds to its deadline, if it has one."""

    __slots__ = ("deadline_in", "text", "what")

    def __init__(self, text: str, deadline_in: float | None = None, what: str = "") -> None:
        self.text = text
        self.deadline_in = deadline_in
        self.what = what


type Notify = Callable[[Progress], object]
"""Called with the progress of a wait."""


CONFIGURED: Final = -1
"""A value of `Call.replicas`: as many as the client's settings say. With fewer, the call raises `Unavailable`."""
BEHIND_SENTINELS: Final = -2
"""A value of `Call.replicas`: like `CONFIGURED` behind Sentinels, where the call is repeated at the next master.

Without Sentinels, no replica has to acknowledge the call.
"""
REPORTED: Final = -3
"""A value of `Call.replicas`: like `CONFIGURED`, but without Sentinels too few are only reported in the `Answer`."""
NO_FAILOVER: Final = -1.0
"""A value of `Call.seconds`: the client's call timeout, even behind Sentinels, where other calls await a failover."""


class Lane(IntEnum):
    """Where a call queues in a busy client. Calls that come by the thousand have lanes of their own."""

    ORDINARY = 0
    JOINING = 1
    """The first call of an acquire."""
    WAITING = 2
    """An acquire that is repeated although no message has asked for that."""
    LEAVING = 3
    """The cancellation of an acquire."""
    LISTENER = 4
    """A call for all waiters that share connections."""


class Eviction(NamedTuple):
    """How a server evicts keys when it is full."""

    policy: str
    """Its `maxmemory-policy`."""
    evicted_keys: int
    """The number of keys that it has evicted since its start, of all its users."""


class Answer:
    """The result of a `Call`: the function's `reply`, with its times and acknowledgements."""

    __slots__ = ("acks", "eviction", "must_ask", "received", "replicas", "reply", "sent")

    def __init__(  # noqa: PLR0917 - a keyword is slower
        self,
        sent: float,
        reply: list[Any],
        acks: int,
        received: float,
        replicas: int = 0,
        eviction: Eviction | None = None,
        must_ask: bool = False,  # noqa: FBT001, FBT002
    ) -> None:
        self.sent = sent
        """A moment just before the call was sent."""
        self.reply = reply
        self.acks = acks
        """The number of replicas that have acknowledged the call."""
        self.received = received
        """When the reply arrived."""
        self.replicas = replicas
        """The number of replicas that had to acknowledge the call."""
        self.eviction = eviction
        """None unless the server's policy evicts keys. If the reply tells of a grant, it was read after that grant."""
        self.must_ask = must_ask
        """True if a renewal may pass on a former master, so that a waiter must confirm its grant by an acquire."""


class Call:
    """Call a Redis Function. The result is an `Answer`.

    Raises `Unavailable`, at the latest after `seconds` or the client's call timeout. The function may still run then.
    """

    __slots__ = ("args", "function", "key", "lane", "replicas", "seconds")

    def __init__(  # noqa: PLR0917 - a keyword is slower
        self,
        function: str,
        key: str,
        args: tuple[str | int, ...],
        replicas: int = 0,
        seconds: float = math.inf,
        lane: Lane = Lane.ORDINARY,
    ) -> None:
        self.lane = lane
        self.function = function
        self.key = key
        """The Redis key that the function gets. In a cluster, it decides the server."""
        self.args = args
        self.replicas = replicas
        """The replicas that must acknowledge the call: 0, `CONFIGURED`, `BEHIND_SENTINELS` or `REPORTED`."""
        self.seconds = seconds

    @property
    def words(self) -> Words:
        """The command that makes the call."""
        return ("FCALL", self.function, "1", self.key, *self.args)

    @property
    def only_reads(self) -> bool:
        """True if the function only reads, so that a replica would also run it, on data that may be old."""
        return self.function.endswith("_read")


class Command:
    """Run a plain Redis command. The result is its reply."""

    __slots__ = ("args", "seconds")

    only_reads = True
    lane = Lane.ORDINARY

    def __init__(self, args: Words, seconds: float = math.inf) -> None:
        self.args = args
        self.seconds = seconds

    @property
    def words(self) -> Words:
        """The command."""
        return self.args

    @property
    def key(self) -> str:
        """The command's first key, which decides the server."""
        return str(self.args[1])


class Batch:
    """Perform many calls and commands in few round trips. Flows yield this step through `gathering.py`.

    The result is a list with the result of each step, or the `KonductorError` that the step alone would have raised.
    Once Redis has become unavailable, the steps without an answer all get that error, and may or may not have run.

    A batch is no transaction, and a retry can change the order in which its steps take effect. No call of a batch can
    wait for replicas.
    """

    __slots__ = ("steps",)

    def __init__(self, steps: Sequence[Call | Command]) -> None:
        if any(type(step) is Call and step.replicas for step in steps):
            raise NotImplementedError("a call of a batch cannot wait for replicas")
        self.steps = steps


class Undo:
    """If the flow ends with an exception from here on, make the call that `call_for` returns for it, if any.

    The driver finishes that call even if the caller is cancelled again. Later steps are undone first.
    """

    __slots__ = ("call_for",)

    def __init__(self, call_for: Callable[[BaseException], Call | None]) -> None:
        self.call_for = call_for


class Block:
    """Wait up to `seconds` for a message on one of the lists `keys`, and pop it. The result is its text, or None.

    The first list is that of the `request`, and any waiter of an object may pop the others. The flow may block on the
    same lists again. For a waiter that `is_far_back` in its queue, the result may be `KEPT`. Opening a connection for
    the wait may take `connect_timeout` seconds.
    """

    __slots__ = ("connect_timeout", "is_far_back", "keys", "namespace", "request", "seconds")

    def __init__(
        self,
        namespace: str,
        request: str,
        keys: tuple[str, ...],
        seconds: float,
        connect_timeout: float = math.inf,
        *,
        is_far_back: bool = False,
    ) -> None:
        self.is_far_back = is_far_back
        self.namespace = namespace
        self.request = request
        self.keys = keys
        self.seconds = seconds
        self.connect_timeout = connect_timeout


class Send:
    """Send a call on the connection that the flow has blocked on, without waiting for the reply.

    The result is a token for `Receive`, which another flow may also use. It is None if the call could not be sent.
    """

    __slots__ = ("call",)

    def __init__(self, call: Call) -> None:
        self.call = call


class Receive:
    """Wait up to `seconds` for the `Answer` to a call that `Send` has sent. Raises `Unavailable`.

    With a call `then`, that call follows on the same connection, and the result is the answer to `then`.
    """

    __slots__ = ("seconds", "sent", "then")

    def __init__(self, sent: Any, seconds: float, then: Call | None = None) -> None:  # noqa: ANN401 - a connection
        self.sent = sent
        self.seconds = seconds
        self.then = then


class Subscribe:
    """Subscribe to a channel. The step ends once the server has confirmed that.

    Opening a connection for it may take `connect_timeout` seconds.
    """

    __slots__ = ("channel", "connect_timeout")

    def __init__(self, channel: str, connect_timeout: float = math.inf) -> None:
        self.channel = channel
        self.connect_timeout = connect_timeout


class Listen:
    """Wait up to `seconds` for a message on the subscribed channel: text, `RESUBSCRIBED`, or None.

    Opening a connection for it may take `connect_timeout` seconds.
    """

    __slots__ = ("channel", "connect_timeout", "seconds")

    def __init__(self, channel: str, seconds: float, connect_timeout: float = math.inf) -> None:
        self.channel = channel
        self.seconds = seconds
        self.connect_timeout = connect_timeout


class Sleep:
    """Wait `seconds`; the result is True if the flow was told to stop meanwhile."""

    __slots__ = ("seconds",)

    def __init__(self, seconds: float) -> None:
        self.seconds = seconds


class Clock:
    """Read the boot clock. The result is in seconds."""

    __slots__ = ()


class Report:
    """Report the progress of a wait to the caller."""

    __slots__ = ("progress",)

    def __init__(self, progress: Progress) -> None:
        self.progress = progress


class Warn:
    """Write a warning to the log, unless the caller gets progress reports, which say the same."""

    __slots__ = ("text",)

    def __init__(self, text: str) -> None:
        self.text = text


type Step = Call | Command | Batch | Undo | Block | Send | Receive | Subscribe | Listen | Sleep | Clock | Report | Warn

type Flow[T] = Generator[Step, Any, T]
