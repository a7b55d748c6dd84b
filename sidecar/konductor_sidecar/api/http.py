"""A small HTTP/1.1 server over asyncio's streams, with limits for clients, sizes and times. Replies are JSON.

It serves the local API of the *keeper*, the sidecar that renews a pod's locks.
"""

import asyncio
import json
import os
from contextlib import suppress
from dataclasses import dataclass, field
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler
from io import BytesIO
from typing import TYPE_CHECKING, Any, Final

from koncli.output.failures import print_traceback
from koncli.output.formats import message
from konductor_core.errors import KonductorError
from konductor_sidecar.tasks import end

if TYPE_CHECKING:
    from collections.abc import Callable, Coroutine, Mapping

__all__ = ["HttpServer", "Refusal", "Reply", "Request"]

PORT: Final = 9632
"""The port on loopback."""
MAX_CONNECTIONS: Final = 64
MAX_HEAD: Final = 16 * 1024
"""The most bytes of a request's first line and headers."""
MAX_BODY: Final = 64 * 1024
"""The most bytes of a request's body."""
IO_TIMEOUT: Final = 10.0
"""Seconds for a client to send a request, to take its reply, and to reuse an idle connection."""
CLOSE_TIMEOUT: Final = 1.0
"""Seconds for a client to close its connection after the last reply."""
CHECK_INTERVAL: Final = 0.25
"""Seconds between two checks whether a waiting client is still connected."""


class Refusal(KonductorError):  # noqa: N818 - named as the library names its own
    """An error with an HTTP status of its own; its phrase is the `code` of the reply's body."""

    def __init__(self, status: HTTPStatus, message: str, *, hint: str | None = None) -> None:
        super().__init__(message, hint=hint)
        self.status = status

    def to_dict(self) -> dict[str, str]:
        """Return the reply's body."""
        return {**super().to_dict(), "code": self.status.phrase.lower().replace(" ", "-")}


@dataclass(frozen=True, slots=True)
class Request:
    """One HTTP request."""

    method: str
    path: str
    body: bytes
    last: bool
    """True if the server closes the connection after the reply."""


@dataclass(frozen=True, slots=True)
class Reply:
    """A status, and a document as the body."""

    status: HTTPStatus
    document: Mapping[str, Any]
    headers: Mapping[str, str] = field(default_factory=dict)

    def encode(self, *, last: bool, bodiless: bool = False) -> bytes:
        """Return the reply as bytes. `last` announces that the connection closes. A reply to HEAD is `bodiless`."""
        body = json.dumps(self.document, ensure_ascii=False).encode() + b"\n"
        headers = {"Content-Type": "application/json", "Content-Length": str(len(body)), **self.headers}
        if last:
            headers["Connection"] = "close"
        lines = [f"HTTP/1.1 {self.status.value} {self.status.phrase}", *(f"{k}: {v}" for k, v in headers.items())]
        return "\r\n".join([*lines, "", ""]).encode() + (b"" if bodiless else body)


class _Head(BaseHTTPRequestHandler):
    """The first line and the headers of a request, parsed by the standard library.

    Only the parser of the base class is used. Its constructor is skipped, because that would serve a socket.
    """

    protocol_version = "HTTP/1.1"  # enables persistent connections and `Expect: 100-continue`

    def __init__(self, data: bytes) -> None:
        self.rfile = BytesIO(data)
        self.raw_requestline = self.rfile.readline()
        self.requestline = self.request_version = self.command = ""
        self.close_connection = True
        self.continues = False
        """True if the client waits for `100 Continue` before it sends the body."""
        self.refused = "begin it with a line like GET /v1/held HTTP/1.1"
        """What to tell the client if `parsed` is False."""
        self.parsed = self.parse_request() and bool(self.command)

    def send_error(self, code: int, message: str | None = None, explain: str | None = None) -> None:  # noqa: ARG002
        """Keep the reason for which the parser refuses the request. Its own messages quote Python's values."""
        if code == HTTPStatus.REQUEST_HEADER_FIELDS_TOO_LARGE:
            self.refused = "it has too many headers"

    def handle_expect_100(self) -> bool:
        """Note that the client waits for `100 Continue` before it sends the body."""
        self.continues = True
        return True


async def _read_request(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> Request | None:
    """Return the next request, None at the end of the connection. The connection is unusable after a `Refusal`."""
    try:
        data = await reader.readuntil(b"\r\n\r\n")
    except asyncio.IncompleteReadError as error:
        if not error.partial.strip():
            return None
        raise Refusal(HTTPStatus.BAD_REQUEST, "the request ends in the middle of its head") from None
    except asyncio.LimitOverrunError:
        raise Refusal(
            HTTPStatus.REQUEST_HEADER_FIELDS_TOO_LARGE, f"the head of the request is longer than {MAX_HEAD} bytes"
        ) from None
    head = _Head(data.lstrip(b"\r\n"))
    if not head.parsed:
        raise Refusal(HTTPStatus.BAD_REQUEST, f"the request cannot be read: {head.refused}")
    size = _body_size(head)
    if head.continues and size:
        writer.write(b"HTTP/1.1 100 Continue\r\n\r\n")
    try:
        body = await reader.readexactly(size)
    except asyncio.IncompleteReadError:
        raise Refusal(HTTPStatus.BAD_REQUEST, "the request ends in the middle of its body") from None
    return Request(head.command, head.path, body, last=head.close_connection)


def _body_size(head: _Head) -> int:
    """Return the request's Content-Length. Raises `Refusal` if it is malformed or too large, and for a chunked body."""
    if head.headers.get("Transfer-Encoding"):
        raise Refusal(HTTPStatus.LENGTH_REQUIRED, "a body in chunks is not read: send it with a Content-Length")
    lengths = set(head.headers.get_all("Content-Length", ["0"]))
    text = lengths.pop()
    has_several_lengths = bool(lengths)
    is_number = text.isascii() and text.isdigit() and len(text) < 16
    if has_several_lengths or not is_number:
        raise Refusal(HTTPStatus.BAD_REQUEST, "the Content-Length is not one whole number")
    if int(text) > MAX_BODY:
        raise Refusal(HTTPStatus.REQUEST_ENTITY_TOO_LARGE, f"the body is longer than {MAX_BODY} bytes")
    return int(text)


class HttpServer:
    """Serves `answer` on a Unix socket and on loopback until it is stopped.

    `answer` is cancelled if the client disconnects before its reply.
    """

    def __init__(self, answer: Callable[[Request], Coroutine[None, None, Reply]], socket: str) -> None:
        self._answer = answer
        self._socket = socket
        self._servers: list[asyncio.Server] = []
        self._clients: set[asyncio.Task[None]] = set()

    async def start(self, *, loopback: bool) -> None:
        """Listen on the socket, and with `loopback` also on 127.0.0.1. Raises `KonductorError`."""
        with suppress(FileNotFoundError):
            os.remove(self._socket)  # noqa: PTH107 - left by an earlier keeper
        try:
            server = await asyncio.start_unix_server(self._connected, self._socket, limit=MAX_HEAD)
        except OSError as error:
            raise KonductorError(f"the API cannot be served on {self._socket}: {error}") from error
        os.chmod(self._socket, 0o666)  # noqa: PTH101, S103 - for all users of the pod
        self._servers.append(server)
        if loopback:
            try:
                self._servers.append(await asyncio.start_server(self._connected, "127.0.0.1", PORT, limit=MAX_HEAD))
            except OSError as error:
                message(f"the API is on its socket only: 127.0.0.1:{PORT} cannot be used ({error.strerror})")

    async def stop(self) -> None:
        """Stop listening, and cancel the requests in progress."""
        for server in self._servers:
            server.close()
        await asyncio.gather(*(end(client) for client in self._clients))

    async def _connected(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Serve one connection and close it. A client beyond `MAX_CONNECTIONS` gets a 503."""
        task = asyncio.current_task()
        assert task is not None  # noqa: S101 - for the type checker: asyncio runs this as a task
        if len(self._clients) >= MAX_CONNECTIONS:
            busy = Refusal(HTTPStatus.SERVICE_UNAVAILABLE, f"{MAX_CONNECTIONS} clients are connected already")
            writer.write(Reply(busy.status, busy.to_dict(), {"Retry-After": "1"}).encode(last=True))
            await _close(reader, writer)
            return
        self._clients.add(task)
        try:
            await self._serve(reader, writer)
            await _close(reader, writer)
        except ConnectionError, TimeoutError:
            pass  # the client has disconnected, or does not take its reply
        except asyncio.CancelledError:
            pass  # the keeper ends; asyncio would log it as an error of this connection
        finally:
            self._clients.discard(task)
            writer.close()

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Answer the requests of one connection in turn, until it ends, is idle for too long, or has a bad request."""
        last = False
        while not last:
            try:
                request = await asyncio.wait_for(_read_request(reader, writer), IO_TIMEOUT)
            except TimeoutError:
                return
            except Refusal as error:
                writer.write(Reply(error.status, error.to_dict()).encode(last=True))
                return
            if request is None:
                return
            reply = await self._reply(request, reader)
            last = request.last
            if reply is None:
                return
            writer.write(reply.encode(last=last, bodiless=request.method == "HEAD"))
            await asyncio.wait_for(writer.drain(), IO_TIMEOUT)

    async def _reply(self, request: Request, reader: asyncio.StreamReader) -> Reply | None:
        """Return the reply, or None if the client disconnects before it."""
        answering = asyncio.create_task(self._answer(request))
        try:
            while not answering.done():
                await asyncio.wait({answering}, timeout=CHECK_INTERVAL)
                if not answering.done() and (reader.at_eof() or reader.exception() is not None):
                    return None
            return answering.result()
        except Exception as error:  # noqa: BLE001 - a bug must not end the keeper
            print_traceback(error)
            message(f"{request.method} {request.path}: unexpected {type(error).__name__}: {error}")
            document = {"code": "error", "error": f"unexpected {type(error).__name__}: {error}"}
            return Reply(HTTPStatus.INTERNAL_SERVER_ERROR, document)
        finally:
            await end(answering)


async def _close(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    """Close a connection after its reply. Unread data of the client would reset it, so that is read first."""
    with suppress(OSError, TimeoutError):
        async with asyncio.timeout(CLOSE_TIMEOUT):
            await writer.drain()
            if writer.can_write_eof():
                writer.write_eof()
            while await reader.read(MAX_HEAD):
                pass
    writer.close()
