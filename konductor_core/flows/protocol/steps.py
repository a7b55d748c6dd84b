"""The steps of flows. A flow is a generator: it yields steps to its driver, is sent their results, and returns its own.

Flows do no I/O and read no clock, so the sync and the async driver share them, and tests run them without a server.
A driver throws the `KonductorError` of a step into the flow. Any other exception ends the flow where it is, so a flow
says beforehand how to clean up: see `Undo`.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Generator
from enum import IntEnum
from typing import Any, Final, TypeAlias, TypeVar

__all__ = [
    "BEHIND_SENTINELS",
    "CONFIGURED",
    "HEARTBEAT_DUE",
    "KEPT",
    "NO_FAILOVER",
    "RESUBSCRIBED",
    "Answer",
    "Block",
    "Call",
    "Clock",
    "Command",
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

Words: TypeAlias = tuple[str | int, ...]
"""A command with its arguments."""


class Progress:
    """The progress of a wait for `what`: one line of text, and the seconds to its deadline, if it has one."""

    __slots__ = ("deadline_in", "text", "what")

    def __init__(self, text: str, deadline_in: float | None = None, what: str = "") -> None:
        self.text = text
        self.deadline_in = deadline_in
        self.what = what


Notify: TypeAlias = Callable[[Progress], object]
"""Called with the progress of a wait."""


CONFIGURED: Final = -1
"""As the `replicas` of a call: as many as the client's settings say. With fewer, the call raises `Unavailable`."""
BEHIND_SENTINELS: Final = -2
"""The same behind Sentinels, where the call is repeated at the next master; elsewhere none."""
REPORTED: Final = -3
"""As `CONFIGURED`, but without Sentinels the flow decides what follows from too few: see `Answer`."""
NO_FAILOVER: Final = -1.0
"""As the `seconds` of a call: the client's call timeout, also behind Sentinels, where other calls await a failover."""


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


class Answer:
    """The reply of a function. `acks` replicas have acknowledged the call, of the `replicas` that had to.

    It was `sent` just after that moment of the boot clock, and the reply was there at `received`.
    """

    __slots__ = ("acks", "received", "replicas", "reply", "sent")

    def __init__(self, sent: float, reply: list[Any], acks: int, received: float, replicas: int = 0) -> None:
        self.sent = sent
        self.reply = reply
        self.acks = acks
        self.received = received
        self.replicas = replicas


class Call:
    """Call a function of the library; the result is an `Answer`. `replicas` is one of the rules above, or 0.

    `key` leads to the server. Raises `Unavailable`, at the latest after `seconds` or the client's call timeout; the
    function may still run then.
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
        self.args = args
        self.replicas = replicas
        self.seconds = seconds

    @property
    def words(self) -> Words:
        """The command that makes the call."""
        return ("FCALL", self.function, "1", self.key, *self.args)

    @property
    def only_reads(self) -> bool:
        """True if a replica would also run it, on old data."""
        return self.function.endswith("_read")


class Command:
    """Run a plain command that changes nothing; the result is its reply."""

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
        """Its first key, which leads to the server."""
        return str(self.args[1])


class Undo:
    """If the flow ends with an exception from here on, make the call that `call_for` returns for it, if any.

    The driver finishes that call even if the caller is cancelled again. Later steps are undone first.
    """

    __slots__ = ("call_for",)

    def __init__(self, call_for: Callable[[BaseException], Call | None]) -> None:
        self.call_for = call_for


class Block:
    """Pop the first list that has text, waiting up to `seconds`: text, or None. The same lists may be blocked on again.

    The first list is that of the `request`, and any waiter of an object may pop the others. For a waiter that
    `is_far_back` in its queue, the result may be `KEPT`.
    Here and below, opening a connection for it may take `connect_timeout` seconds.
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

    The result is for `Receive`, also in another flow. It is None if the call could not be sent.
    """

    __slots__ = ("call",)

    def __init__(self, call: Call) -> None:
        self.call = call


class Receive:
    """Wait up to `seconds` for the `Answer` to a call that was sent. Raises `Unavailable`.

    With `then`, this call is sent after it on the same connection, and the answer is that to `then`.
    """

    __slots__ = ("seconds", "sent", "then")

    def __init__(self, sent: Any, seconds: float, then: Call | None = None) -> None:  # noqa: ANN401 - a connection
        self.sent = sent
        self.seconds = seconds
        self.then = then


class Subscribe:
    """Start to listen to a channel; done once the server has said so."""

    __slots__ = ("channel", "connect_timeout")

    def __init__(self, channel: str, connect_timeout: float = math.inf) -> None:
        self.channel = channel
        self.connect_timeout = connect_timeout


class Listen:
    """Wait up to `seconds` for a message on the subscribed channel: text, `RESUBSCRIBED`, or None."""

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
    """Read the boot clock: seconds."""

    __slots__ = ()


class Report:
    """Report the progress of a wait to the caller."""

    __slots__ = ("progress",)

    def __init__(self, progress: Progress) -> None:
        self.progress = progress


class Warn:
    """Write a warning to the log, unless the caller is told of progress."""

    __slots__ = ("text",)

    def __init__(self, text: str) -> None:
        self.text = text


Step: TypeAlias = Call | Command | Undo | Block | Send | Receive | Subscribe | Listen | Sleep | Clock | Report | Warn

T = TypeVar("T")
Flow: TypeAlias = Generator[Step, Any, T]
