"""One connection to Redis for threads. It wraps redis-py's, and adds deadlines and uniform errors."""

import _socket
import ssl
from functools import partial
from math import inf
from typing import TYPE_CHECKING, Any, Final

import redis
from redis._parsers import _RESP3Parser

from konductor_core.drivers.copied_tls import relax_for_threads
from konductor_core.drivers.failures import ENDED, IO_ERRORS, is_full, is_lost, is_unsupported, no_answer, normalized
from konductor_core.drivers.options import certified_name, packed, packed_together
from konductor_core.drivers.topology.pools import Pooled
from konductor_core.values.interruptions import tolerate

if TYPE_CHECKING:
    import socket
    from collections.abc import Iterable

    from konductor_core.drivers.options import Options, Target
    from konductor_core.flows.protocol.steps import Words
    from konductor_core.settings.config import Route

__all__ = ["Connection"]

MIN_TIMEOUT: Final = 0.001
"""Seconds. A timeout of 0 would make the socket non-blocking."""


class _TcpConnection(redis.Connection):
    """A connection with an optional TLS context, and an optional route such as a port-forward.

    redis-py's `SSLConnection` would also trust the system's authorities, and verify no name but the host's.
    """

    def __init__(self, tls: ssl.SSLContext | None, tls_name: str | None, route: Route | None, **arguments: Any) -> None:  # noqa: ANN401 - redis-py's
        super().__init__(**arguments)
        self._tls = tls
        self._tls_name = tls_name or certified_name(self.host)
        self._route = route
        self._address = (self.host, self.port)
        """The server's own address. With a route, `host` and `port` change to where the route begins."""

    def connect(self) -> None:
        """Connect and log in. If the route has led nowhere, renew it and try once more."""
        try:
            super().connect()
        except redis.RedisError as error:
            if not (self._route and is_lost(error) and not is_full(error) and self._route.renew(*self._address)):
                raise
            super().connect()

    def _connect(self) -> socket.socket:
        if self._route:
            self.host, self.port = self._route.address(*self._address)
        plain: socket.socket = super()._connect()
        if self._tls is None:
            return plain
        with plain:  # detached on success
            return self._tls.wrap_socket(plain, server_hostname=self._tls_name)


class Connection(Pooled):
    """A connection for one thread at a time. It never reconnects.

    All methods but `shut_down` and `close` raise `RedisError`. Deadlines, `shut_down` and the shared TLS context need
    parts of redis-py that have no public names.
    """

    _redis: Any = None
    _socket: Any = None
    """fakeredis has none."""
    _timeout = inf
    has_pushes = False
    """True with RESP 3, where `read` returns messages of channels between the replies to commands."""

    def __init__(self, options: Options, target: Target) -> None:
        self.options = options
        self.target = target
        self._is_new = True
        """True until the first command is sent."""
        self._ended = False

    def open(self, seconds: float) -> None:
        """Connect, and log in. Each reply may take `seconds`."""
        options, target = self.options, self.target
        arguments = options.of(target, options.credentials.read(), seconds)
        name = arguments.pop("client_name", None)  # redis-py would give up the connection if the server blocks CLIENT
        context = options.tls.get() if options.tls else None
        if options.kind or isinstance(target, str):
            self._redis = (options.kind or redis.UnixDomainSocketConnection)(**arguments)
            if context:
                self._redis._wrap_socket_with_ssl = partial(context.wrap_socket, server_hostname=target[0])  # noqa: SLF001
            else:
                relax_for_threads(self._redis)
        else:
            self._redis = _TcpConnection(context, options.tls_name, options.route, **arguments)
        try:
            self._redis.connect()
        except IO_ERRORS as error:
            raise normalized(error, target, is_new=True) from None
        self._socket = None if options.is_fake else self._redis._sock  # noqa: SLF001
        if options.tls and not context:
            options.tls.share(self._socket.context)
        if name:
            self._set_name(name, min(seconds, options.timeout))

    def _set_name(self, name: str, seconds: float) -> None:
        """Name the connection, if the server allows that."""
        try:
            self.exchange(("CLIENT", "SETNAME", name), seconds)
        except redis.ResponseError as error:
            if not is_unsupported(error):
                raise

    def exchange(self, command: Words, seconds: float | None = None) -> Any:  # noqa: ANN401 - any reply
        """Send a command, and return its reply as `read` does."""
        self.send(command, seconds)
        return self.read(seconds)

    def send(self, command: Words, seconds: float | None = None) -> None:
        """Send a command. That takes up to `seconds` if it is long and the server does not read."""
        self._write(packed(self._redis, command), seconds)

    def send_all(self, commands: Iterable[Words], seconds: float) -> None:
        """Send several commands at once, as `send` does. `read` then returns their replies in order."""
        self._write(packed_together(self._redis, commands), seconds)

    def _write(self, data: object, seconds: float | None) -> None:
        if self._ended:
            raise redis.ConnectionError(ENDED)
        try:
            if seconds != self._timeout:
                self._set_timeout(seconds)
            self._redis.send_packed_command(data, check_health=False)
        except IO_ERRORS as error:
            self._ended = True
            self._clear_tls_errors()
            raise normalized(error, self.target, is_new=self._is_new) from None
        self._is_new = False

    def read(self, seconds: float | None = None) -> Any:  # noqa: ANN401 - any reply
        """Return the next reply. Raises after `seconds`, by default the socket timeout, but a later read gets it."""
        try:
            if seconds != self._timeout:
                self._set_timeout(seconds)
            if self._socket is None and not self._redis.can_read(self._timeout):
                raise no_answer()
            if self.has_pushes:
                return self._redis.read_response(disconnect_on_error=False, push_request=True)
            return self._redis.read_response(disconnect_on_error=False)
        except IO_ERRORS as error:
            self._clear_tls_errors()
            raise normalized(error, self.target) from None

    def _clear_tls_errors(self) -> None:
        """Empty OpenSSL's queue of errors for this thread.

        Python leaves an error such as a broken pipe in that queue, and then raises it for every connection with TLS on
        which the thread waits (https://github.com/python/cpython/issues/148594). Creating a TLS object empties the
        queue. A new connection would not help, because the pool opens it in another thread.
        """
        if context := getattr(self._socket, "context", None):
            context.wrap_bio(ssl.MemoryBIO(), ssl.MemoryBIO(), server_hostname="unused")

    @property
    def is_plain(self) -> bool:
        """True for a connection of redis-py's own classes to a real server."""
        return self.options.kind is None and self._socket is not None

    def use_resp3(self, seconds: float) -> None:
        """Switch a plain connection to RESP 3. If this raises, the connection must be closed.

        redis-py chooses the version while connecting, and cannot fall back. Only its parser in Python returns messages
        of channels in the same way in all its releases.
        """
        self.send(("HELLO", "3"), seconds)
        self._redis.protocol = 3
        self._redis.set_parser(_RESP3Parser)
        parser = self._redis._parser  # noqa: SLF001
        parser.on_connect(self._redis)
        parser.set_pubsub_push_handler(lambda message: message)  # the default one logs each
        self.has_pushes = True
        self.read(seconds)

    def _set_timeout(self, seconds: float | None) -> None:
        self._timeout = self.options.timeout if seconds is None else max(MIN_TIMEOUT, seconds)
        if self._socket is not None:
            self._socket.settimeout(self._timeout)

    def shut_down(self) -> None:
        """End the connection. Another thread that uses it gets an error."""
        self._ended = True
        with tolerate(OSError):  # it may be closed
            if isinstance(self._socket, _socket.socket):
                # The method of an SSLSocket would end TLS first, and the other thread go on without it.
                _socket.socket.shutdown(self._socket, _socket.SHUT_RDWR)
            elif self._socket is not None:  # that of gevent or eventlet
                self._socket.shutdown(_socket.SHUT_RDWR)

    def close(self) -> None:
        """Close the connection. In a forked child, it stays open for the parent."""
        self._ended = True
        if self._redis is not None:
            self._redis.disconnect()
