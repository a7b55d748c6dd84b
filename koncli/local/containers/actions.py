"""Reads and performs the actions of probes and lifecycle hooks: a command, an HTTP request, a connection or a pause.

Performing an action returns the reason of its failure, or an empty string for success.
"""

import asyncio
import http.client
import os
import ssl
import textwrap
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from koncli.local.containers.process import Process
from konductor_core.errors import KonductorError
from konductor_core.values.durations import to_text

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from koncli.local.containers.process import Launch
    from koncli.local.fields import Fields

    Launcher = Callable[[tuple[str, ...]], Launch]
    """Returns the launch that runs a command in the surroundings of a container."""

_FIRST_ERROR_STATUS: Final = 400
_SETUP_MS: Final = 2_000
"""Extra time for a command beyond its timeout. Setting up its namespaces and mounts is slow on a busy machine."""
_MAX_SHOWN_COMMAND_CHARS: Final = 60


@dataclass(frozen=True, slots=True)
class Endpoint:
    """The address that an action connects to."""

    host: str
    port: int
    path: str = ""
    """The path of an HTTP GET. If it is empty, the action only opens a TCP connection."""
    https: bool = False
    headers: Mapping[str, str] | None = None

    def __str__(self) -> str:
        where = f"{self.host}:{self.port}"
        scheme = "https" if self.https else "http"
        return f"GET {scheme}://{where}{self.path}" if self.path else where


@dataclass(frozen=True, slots=True)
class Action:
    """One action of a probe or hook. It runs its command if it has one, else connects to its endpoint, else sleeps."""

    command: tuple[str, ...] = ()
    endpoint: Endpoint | None = None
    sleep_ms: int = 0

    def __str__(self) -> str:
        if self.command:
            return textwrap.shorten(" ".join(self.command), _MAX_SHOWN_COMMAND_CHARS, placeholder="…")
        return str(self.endpoint or f"sleep {to_text(self.sleep_ms)}")

    async def perform(self, launcher: Launcher, timeout_ms: int | None = None) -> str:
        """Perform the action in at most `timeout_ms`. Return why it failed, or an empty string. Never raises."""
        setup_ms = _SETUP_MS if self.command else 0
        seconds = None if timeout_ms is None else (timeout_ms + setup_ms) / 1000
        try:
            async with asyncio.timeout(seconds):
                why = await self._attempt(launcher, seconds)
        except TimeoutError:
            why = f"no answer within {to_text(timeout_ms or 0)}"
        except OSError as error:
            why = os.strerror(error.errno) if error.errno else str(error)
        except (KonductorError, RuntimeError) as error:  # RuntimeError: the machine has no room for another thread
            why = str(error)
        return f"{self}: {why}" if why else ""

    async def _attempt(self, launcher: Launcher, timeout: float | None) -> str:
        if self.command:
            return await _run_command(launcher(self.command))
        if self.endpoint is None:
            await asyncio.sleep(self.sleep_ms / 1000)
        elif self.endpoint.path:
            return await asyncio.to_thread(_request, self.endpoint, timeout)
        else:
            _, writer = await asyncio.open_connection(self.endpoint.host, self.endpoint.port)
            writer.close()
        return ""


def read_action(fields: Fields, ports: Mapping[str, int]) -> Action | None:
    """Return the action among the fields of a probe or hook, or None. `ports` are the container's ports by name."""
    action = None
    if "exec" in fields:
        command = fields.child("exec")
        action = Action(command.strings("command"))
        command.done()
    if "sleep" in fields:
        sleep = fields.child("sleep")
        action = Action(sleep_ms=1000 * (sleep.whole("seconds") or 0))
        sleep.done()
    for kind in ("httpGet", "tcpSocket", "grpc"):
        if kind in fields:
            endpoint = _read_endpoint(kind, fields.child(kind), ports)
            if endpoint:
                action = Action(endpoint=endpoint)
    return action


def _read_endpoint(kind: str, fields: Fields, ports: Mapping[str, int]) -> Endpoint | None:
    """Parse the address of a request. A gRPC server counts as healthy once it accepts connections."""
    number_or_name = fields.whole_or_text("port")
    port = number_or_name if isinstance(number_or_name, int) else ports.get(number_or_name or "", 0)
    if not port and isinstance(number_or_name, str) and number_or_name.isascii() and number_or_name.isdigit():
        port = int(number_or_name)
    if not port:
        fields.refuse("port", f"{number_or_name!r} is neither a port nor the name of one of the container's ports")
    host = fields.text("host", "127.0.0.1")
    https = False
    headers = {}
    path = ""
    if kind == "httpGet":
        https = fields.one_of("scheme", ("HTTP", "HTTPS")) == "HTTPS"
        headers = {header.text("name"): header.text("value") for header in fields.children("httpHeaders")}
        path = f"/{fields.text('path').removeprefix('/')}"
    elif kind == "grpc":
        fields.ignore("service", note=False)
    fields.done()
    return Endpoint(host, port, path, https, headers) if port else None


async def _run_command(launch: Launch) -> str:
    """Run a command and discard its output. Return why it failed, or an empty string. Cancellation kills it."""
    process = await Process.start(launch, lambda _: None)
    try:
        ended = await process.wait()
        return "" if ended.code == 0 else str(ended)
    finally:
        if process.running:
            await process.kill()


def _request(endpoint: Endpoint, timeout: float | None) -> str:
    """Request the page as the kubelet does: certificates are not verified, and any status below 400 is a success."""
    if endpoint.https:
        context = ssl.create_default_context()
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE
        connection: http.client.HTTPConnection = http.client.HTTPSConnection(
            endpoint.host, endpoint.port, timeout=timeout, context=context
        )
    else:
        connection = http.client.HTTPConnection(endpoint.host, endpoint.port, timeout=timeout)
    try:
        connection.request("GET", endpoint.path, headers=dict(endpoint.headers or {}))
        status = connection.getresponse().status
    except (http.client.HTTPException, ValueError) as error:  # ValueError: a header that cannot be sent
        return str(error) or type(error).__name__
    finally:
        connection.close()
    return f"status {status}" if status >= _FIRST_ERROR_STATUS else ""
