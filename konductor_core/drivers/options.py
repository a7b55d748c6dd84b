"""The options of a client's connections, and how they encode commands."""

import socket
from collections.abc import Callable
from functools import partial
from importlib import import_module
from typing import TYPE_CHECKING, Any, Final, NamedTuple

import redis

from konductor_core.drivers.tls import SharedContext, context, files_of

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from konductor_core.drivers.credentials import Credentials
    from konductor_core.flows.protocol.steps import Words
    from konductor_core.settings.config import Route, Settings
    from konductor_core.settings.redis_url import RedisUrl

__all__ = [
    "FIXED",
    "Address",
    "Options",
    "Remap",
    "Target",
    "certified_name",
    "options_of",
    "packed",
    "packed_together",
]

type Address = tuple[str, int]
"""Host and port."""
type Target = Address | str
"""The address of a server, or the path of its Unix socket."""
type Remap = Callable[[Address], Address]

_HIREDIS: Final = import_module("hiredis") if redis.utils.HIREDIS_AVAILABLE else None

_KEEPALIVE: Final = {
    getattr(socket, name): value
    for name, value in (("TCP_KEEPIDLE", 30), ("TCP_KEEPINTVL", 5), ("TCP_KEEPCNT", 3))
    if hasattr(socket, name)  # macOS has other names
}
"""TCP keepalive: after 30 s without traffic the kernel sends a probe every 5 s, and gives up after 3 probes."""

FIXED: Final[dict[str, Any]] = {
    "protocol": 2,
    "decode_responses": True,
    "encoding": "utf-8",
    "encoding_errors": "backslashreplace",
    "health_check_interval": 0,  # a PING would have no deadline; a call gives up a dead connection by itself
    "retry": None,
    "retry_on_timeout": False,
    "retry_on_error": (),
    "driver_info": None,  # tenants may not send CLIENT SETINFO
}
"""Arguments of all connections. The drivers read replies of RESP 2 as text, and retry by request ID."""

_PASSED_ON: Final = ("client_name", "socket_read_size")
"""Options of a URL that redis-py takes as they are."""


class Options(NamedTuple):
    """The options of a client's connections. Times are in seconds."""

    credentials: Credentials
    connect_timeout: float
    timeout: float
    """How long to wait for one reply."""
    arguments: Mapping[str, Any]
    """The keyword arguments for redis-py's connection class."""
    kind: type | None = None
    """The connection class, if Konductor copies a user's own client."""
    limit: int = 0
    """The most connections that a pool opens, or 0 for no limit."""
    block: float = 25
    """The timeout of a blocking command, after which the server ends it."""
    route: Route | None = None
    """Leads to a server that cannot be reached directly, as through a port-forward."""
    remap: Remap | None = None
    """Translates the addresses that a cluster announces."""
    min_other_sentinels: int = 0
    """The number of other Sentinels that a Sentinel must know for its answer to count."""
    master_host: str | None = None
    """Replaces the host that Sentinels name."""
    tls: SharedContext | None = None
    tls_name: str | None = None
    """The name to expect in the server's certificate, in place of the host."""
    is_fake: bool = False
    """True for fakeredis."""
    replicas: int | None = None
    """The number of replicas that must acknowledge grants, renewals and arrivals. None means one, if there is one."""
    allows_eviction: bool = False
    """True if a server that has evicted keys may still grant locks."""

    @property
    def wait_ms(self) -> int:
        """The milliseconds that WAIT may take. Its reply must come before the socket's timeout."""
        return max(1, int(self.timeout * 500))  # half of the timeout, which is in seconds

    def of(self, target: Target, login: tuple[str, ...], seconds: float) -> dict[str, Any]:
        """Return redis-py's arguments for one connection, with timeouts of at most `seconds`.

        `login` has the arguments of AUTH: none, a password, or a user name and a password.
        """
        address = {"path": target} if isinstance(target, str) else {"host": target[0], "port": target[1]}
        username, password = (None, None, *login)[-2:]
        timeouts = {
            "socket_connect_timeout": min(seconds, self.connect_timeout),
            "socket_timeout": min(seconds, self.timeout),
        }
        return {**self.arguments, **address, **timeouts, **FIXED, "username": username, "password": password}


def options_of(settings: Settings, url: RedisUrl, credentials: Credentials) -> Options:
    """Return the options for `settings`. An option in the URL overrides its setting. Raises `InvalidInput`."""
    url_options: Mapping[str, Any] = url.options
    arguments = {"db": url.db, **{name: url_options[name] for name in _PASSED_ON if name in url_options}}
    if url.topology != "unix":
        arguments |= {
            "socket_keepalive": url_options.get("socket_keepalive", True),
            "socket_keepalive_options": _KEEPALIVE,
        }
    return Options(
        credentials,
        url_options.get("socket_connect_timeout", settings.connect_timeout_ms / 1000),
        url_options.get("socket_timeout", settings.socket_timeout_ms / 1000),
        arguments,
        limit=url_options.get("max_connections", 0),
        route=settings.route,
        tls=SharedContext(files_of(settings, url), partial(context, settings, url)) if url.tls else None,
        tls_name=url_options.get("ssl_server_name"),
        replicas=settings.min_replicas,
        allows_eviction=settings.allow_eviction,
    )


def certified_name(host: str) -> str:
    """Return the name that the certificate of a host has. That of `fe80::1%eth0` is fe80::1."""
    return host.partition("%")[0]


def packed_together(connection: Any, commands: Iterable[Words]) -> Any:  # noqa: ANN401 - redis-py's
    """Return several commands, encoded as one piece. redis-py would send each piece in a packet of its own."""
    return (b"".join([piece for command in commands for piece in packed(connection, command)]),)


def packed(connection: Any, command: Words) -> Any:  # noqa: ANN401 - redis-py's, for threads or asyncio
    """Return a command, encoded for redis-py's `send_packed_command`.

    Where redis-py would use hiredis, this calls hiredis directly, because redis-py's checks of each argument take
    longer than all else. hiredis gets only text: it crashes if a signal's exception is raised while it converts a
    number.
    """
    if not _HIREDIS:
        # Encode here, because bytes pass the first of redis-py's checks of an argument.
        return connection.pack_command(*[f"{word}".encode(errors="backslashreplace") for word in command])
    words = tuple([f"{word}" for word in command])
    try:
        return (_HIREDIS.pack_command(words),)
    except UnicodeError:  # a surrogate, as in a variable that is not UTF-8
        return (_HIREDIS.pack_command(tuple(word.encode(errors="backslashreplace") for word in words)),)
