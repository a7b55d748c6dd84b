"""Connections to a server, for threads. `async_connection` is for asyncio.

They are our own because to import redis-py takes more time and memory than all that a container of a pod does.
"""

from __future__ import annotations

import os
import socket
from contextlib import suppress
from math import inf
from typing import TYPE_CHECKING, Any, Final

from konductor_core.drivers.failures import is_full
from konductor_core.drivers.options import encoded
from konductor_core.drivers.refusals import RedisError
from konductor_core.drivers.resp import CHUNK, INCOMPLETE, checked, packed, reader
from konductor_core.values.clock import boottime

if TYPE_CHECKING:
    from konductor_core.drivers.options import Options, Target

__all__ = ["PING", "Connection"]

MIN_TIMEOUT: Final = 0.001
"""Seconds. A timeout of 0 would make the socket non-blocking."""
PING: Final = packed("PING")


class Connection:
    """A connection for one thread at a time. All methods but the last two raise `OSError` and `RedisError`."""

    __slots__ = ("_options", "_ping_after", "_pinged", "_process", "_replies", "_socket", "_target", "_timeout")

    _socket: socket.socket
    """There is none before `open`."""

    def __init__(self, options: Options, target: Target) -> None:
        self._options = options
        self._target = target
        self._timeout = options.timeout
        self._ping_after = options.ping_after
        self._pinged = 0.0
        self._process = os.getpid()

    def __del__(self) -> None:
        """Close the connection of a client that was not closed, and in a forked child that of its parent."""
        self.close()

    def open(self) -> None:
        """Connect, and log in."""
        route, target = self._options.route, self._target
        try:
            self._open()
        except OSError as error:
            if route is None or isinstance(target, str) or is_full(error) or not route.renew(*target):
                raise
            self.close()
            self._open()

    def _open(self) -> None:
        options = self._options
        commands, count = options.greeting(options.credentials.read())
        self._replies = reader()
        self._socket = _connected(self._target, options)
        self._pinged = boottime()
        if count:
            self.send(commands)
            for _ in range(count):
                self.read()

    def exchange(self, command: bytes, until: float = inf) -> Any:  # noqa: ANN401 - any reply
        """Send a packed command, and return its reply if it comes by a moment of the boot clock."""
        if self._ping_after and boottime() > self._pinged + self._ping_after:
            self._pinged = boottime()
            self.send(PING)
            self.read()
        self.send(command)
        if until < inf and (left := until - boottime()) < self._timeout - MIN_TIMEOUT:
            return self.read(left)
        return self.read()

    def send(self, command: bytes) -> None:
        """Send a packed command."""
        try:
            self._socket.sendall(command)
        except BrokenPipeError:
            self.read(MIN_TIMEOUT)  # raises the reason, if the server gave one before it closed: too many clients
            raise

    def read(self, seconds: float | None = None) -> Any:  # noqa: ANN401 - any reply
        """Return the next reply.

        `TimeoutError` comes after `seconds`, by default after the timeout of the URL or the settings. The reply can
        still be read afterwards.
        """
        replies, connected = self._replies, self._socket
        if seconds is not None:
            connected.settimeout(max(MIN_TIMEOUT, seconds))
        try:
            while (reply := replies.gets()) is INCOMPLETE:
                replies.feed(checked(connected.recv(CHUNK)))
        finally:
            if seconds is not None:
                connected.settimeout(self._timeout)
        if isinstance(reply, RedisError):
            raise reply
        return reply

    def shut_down(self) -> None:
        """End the connection. Another thread that uses it gets an error."""
        with suppress(OSError, AttributeError):  # it may be closed, or not open yet
            # The method of an SSLSocket would end TLS first, and the other thread go on without it.
            socket.socket.shutdown(self._socket, socket.SHUT_RDWR)

    def close(self) -> None:
        """Close the connection."""
        if self._process == os.getpid():
            self.shut_down()  # a forked child may have it open, too
        with suppress(AttributeError):
            self._socket.close()


def _connected(target: Target, options: Options) -> socket.socket:
    """Return a connected socket, with TLS if the options say so."""
    if isinstance(target, str):
        plain = socket.socket(socket.AF_UNIX)
        plain.settimeout(options.connect_timeout)
    else:
        host, port = options.route.address(*target) if options.route else target
        plain = socket.create_connection((encoded(host), port), options.connect_timeout)
    try:
        if isinstance(target, str):
            plain.connect(target)
        else:
            plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            options.keep_alive(plain)
        plain.settimeout(options.timeout)
        if options.tls is None:
            return plain
        return options.tls.wrap_socket(plain, server_hostname=encoded(options.name_for(target) or ""))
    except BaseException:
        plain.close()
        raise
