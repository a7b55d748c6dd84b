"""One connection to Redis for asyncio. It wraps redis-py's, and adds deadlines and uniform errors."""

import asyncio
from contextlib import suppress
from typing import TYPE_CHECKING, Any, Final

import redis.asyncio

from konductor_core.drivers.asyncio_runtime.runtime import at_most
from konductor_core.drivers.copied_tls import relax_for_asyncio
from konductor_core.drivers.failures import ENDED, IO_ERRORS, TooLongError, is_unsupported, normalized
from konductor_core.drivers.options import certified_name, packed, packed_together
from konductor_core.drivers.topology.pools import Pooled

if TYPE_CHECKING:
    import ssl
    from collections.abc import Iterable, Mapping

    from konductor_core.drivers.options import Options, Target
    from konductor_core.flows.protocol.steps import Words

__all__ = ["AsyncConnection"]

MAX_REPLY_BYTES: Final = 32 << 20
"""Users may write text of any length where the controller reads, and the controller must not run out of memory."""


class _TcpConnection(redis.asyncio.Connection):
    """A connection with an optional TLS context, which trusts only the authorities that it names."""

    def __init__(self, tls: ssl.SSLContext | None, tls_name: str | None, **arguments: Any) -> None:  # noqa: ANN401 - redis-py's
        super().__init__(**arguments)
        self._tls = {"ssl": tls, "server_hostname": tls_name or certified_name(self.host)} if tls else {}

    def _connection_arguments(self) -> Mapping[str, Any]:
        return {**super()._connection_arguments(), **self._tls}


class AsyncConnection(Pooled):
    """A connection for one task at a time. It never reconnects. Its coroutines raise `RedisError`.

    The limit for replies and `close` need redis-py's streams, for which it has no public names.
    """

    _redis: Any = None
    _reply_bytes = 0
    """The bytes received since the last reply was read."""

    def __init__(self, options: Options, target: Target) -> None:
        self.options = options
        self.target = target
        self._is_new = True
        """True until the first command is sent."""
        self._ended = False

    async def open(self, seconds: float) -> None:
        """Connect, and log in. Each of the two may take `seconds`."""
        options, target = self.options, self.target
        arguments = options.of(target, await options.credentials.read_async(), seconds)
        total_seconds = arguments["socket_connect_timeout"] + arguments["socket_timeout"]
        arguments["socket_timeout"] = None  # or redis-py would start a task for each command that it sends
        name = arguments.pop("client_name", None)  # redis-py would give up the connection if the server blocks CLIENT
        context = options.tls.get() if options.tls else None
        if options.kind or isinstance(target, str):
            self._redis = (options.kind or redis.asyncio.UnixDomainSocketConnection)(**arguments)
            if context:
                self._redis.ssl_context.context = context
        else:
            self._redis = _TcpConnection(context, options.tls_name, **arguments)
        try:
            relax_for_asyncio(self._redis)
            async with asyncio.timeout(total_seconds):
                await self._redis.connect()
        except IO_ERRORS as error:
            raise normalized(error, target, is_new=True) from None
        if options.tls and not context:
            options.tls.share(self._redis.ssl_context.get())
        if not options.is_fake:
            self._limit_replies(self._redis._reader)  # noqa: SLF001
        if name:
            await self._set_name(name, min(seconds, options.timeout))

    async def _set_name(self, name: str, seconds: float) -> None:
        """Name the connection, if the server allows that."""
        try:
            await self.exchange(("CLIENT", "SETNAME", name), seconds)
        except redis.ResponseError as error:
            if not is_unsupported(error):
                raise

    def _limit_replies(self, reader: asyncio.StreamReader) -> None:
        """Fail the read of a reply that exceeds `MAX_REPLY_BYTES`."""
        feed = reader.feed_data

        def count(data: bytes) -> None:
            self._reply_bytes += len(data)
            if self._reply_bytes > MAX_REPLY_BYTES:
                reader.set_exception(TooLongError(f"a reply has more than {MAX_REPLY_BYTES >> 20} MB"))
            else:
                feed(data)

        reader.feed_data = count  # type: ignore[method-assign,assignment]

    async def exchange(self, command: Words, seconds: float | None = None) -> Any:  # noqa: ANN401 - any reply
        """Send a command, unless it is empty, and return the next reply as `read` does."""
        is_sent = not command
        try:
            try:
                async with at_most(self.options.timeout if seconds is None else seconds):
                    if not is_sent:
                        await self.send(command)
                        is_sent = True
                    reply = await self._redis.read_response(disconnect_on_error=False)
            except TimeoutError:
                if not is_sent:
                    raise
                async with asyncio.timeout(0):  # the reply may have come while a task blocked the event loop
                    reply = await self._redis.read_response(disconnect_on_error=False)
        except IO_ERRORS as error:
            raise normalized(error, self.target) from None
        self._reply_bytes = 0
        return reply

    async def send(self, command: Words) -> None:
        """Send a command. This suspends the task only if the connection is broken or clogged."""
        await self._write(packed(self._redis, command))

    async def send_all(self, commands: Iterable[Words], seconds: float) -> None:
        """Send several commands at once, within `seconds`. `read` then returns their replies in order."""
        try:
            async with at_most(seconds):
                await self._write(packed_together(self._redis, commands))
        except IO_ERRORS as error:
            raise normalized(error, self.target) from None

    async def _write(self, data: object) -> None:
        if self._ended:
            raise redis.ConnectionError(ENDED)
        try:
            await self._redis.send_packed_command(data, check_health=False)
        except redis.RedisError as error:
            self._ended = True
            raise normalized(error, self.target, is_new=self._is_new) from None
        self._is_new = False

    async def read(self, seconds: float | None = None) -> Any:  # noqa: ANN401 - any reply
        """Return the next reply. Raises after `seconds`, by default the socket timeout, but a later read gets it."""
        return await self.exchange((), seconds)

    def close(self) -> None:
        """Abort the connection, since closing TLS would wait for a silent server. A task that uses it gets an error."""
        self._ended = True
        if self._redis is not None:
            with suppress(AttributeError):  # it is being opened, or closed
                self._redis._writer.transport.abort()  # noqa: SLF001
            self._redis._close()  # noqa: SLF001 - `disconnect` is a coroutine

    shut_down = close
