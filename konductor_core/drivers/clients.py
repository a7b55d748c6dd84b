"""Describe how a user's client of redis-py or valkey-py connects. The client is read once, and not kept.

Konductor opens connections of its own from the description. So a wait takes none from the client's pool, the client's
protocol, decoding and retries stay its own, and handles can be pickled and used by several event loops.
"""

from importlib import import_module
from typing import TYPE_CHECKING, Any, Final, NamedTuple, Protocol
from urllib.parse import quote

import redis
import redis.asyncio

from konductor_core.drivers import credentials
from konductor_core.drivers.options import FIXED, Options
from konductor_core.drivers.tls import SharedContext
from konductor_core.errors import InvalidInput

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from konductor_core.drivers.credentials import CredentialProvider
    from konductor_core.drivers.options import Address
    from konductor_core.settings.config import Settings

__all__ = ["ASYNCIO", "THREADS", "ClientDescription", "RedisClient", "describe"]

type _Classes = tuple[type, type]
"""The class of a client for one server, and that for a cluster."""
THREADS: Final = (redis.Redis, redis.RedisCluster)
ASYNCIO: Final = (redis.asyncio.Redis, redis.asyncio.RedisCluster)

FAKE_BLOCK: Final = 0.05
"""Seconds. fakeredis runs a blocking command in the thread that sends it, where no deadline can interrupt it."""

_CLIENT_BOUND_PREFIXES: Final = (
    *("cache", "client_cache", "connection_pool", "credential_provider", "driver_info", "event_dispatcher", "himport_"),
    *("lib_", "maint", "orig_", "oss_cluster_", "parser_class", "response_callbacks", "valkey_"),
)
"""Prefixes of the arguments that tie a connection to its client or pool."""
_SENTINEL_MANAGED: Final = (redis.sentinel.SentinelManagedConnection, redis.asyncio.sentinel.SentinelManagedConnection)
"""Connection classes that discover the master through the client's pool."""
_TLS: Final = (redis.SSLConnection, redis.asyncio.SSLConnection)


class RedisClient(Protocol):
    """A `Redis` or `RedisCluster` of redis-py, or its counterpart in valkey-py or fakeredis."""

    def get_encoder(self) -> Any:  # noqa: ANN401 - of its package
        """All of them have this method. Konductor does not call it."""


class ClientDescription(NamedTuple):
    """How a user's client connects."""

    url: str
    """Names the client's servers, without credentials."""
    bases: tuple[type, ...]
    """The base classes from which to build the class of Konductor's connections."""
    arguments: Mapping[str, Any]
    """The keyword arguments for that class."""
    provider: CredentialProvider | None
    discovery: Mapping[str, Any] = {}
    """Values for the fields of `Options` that say how addresses are found."""
    sentinels: ClientDescription | None = None
    """How the client connects to its Sentinels, if it has any."""

    def options(self, settings: Settings, provider: CredentialProvider | None) -> Options:
        """Return the options of connections. `settings` supplies the timeouts that the client does not set."""
        arguments = self.arguments
        provider = provider or self.provider
        kind = type("Connection", self.bases, {})
        is_fake = any(base.__module__.partition(".")[0] == "fakeredis" for base in kind.__mro__)
        if provider:
            login = credentials.provided(provider)
        else:
            login = credentials.fixed(arguments.get("username"), arguments.get("password"))
        options = Options(
            login,
            arguments.get("socket_connect_timeout") or settings.connect_timeout_ms / 1000,
            arguments.get("socket_timeout") or settings.socket_timeout_ms / 1000,
            arguments,
            kind=kind,
            tls=_shared_context(kind, arguments) if issubclass(kind, _TLS) and not is_fake else None,
            replicas=settings.min_replicas,
            allows_eviction=settings.allow_eviction,
            is_fake=is_fake,
            **self.discovery,
        )
        return options._replace(block=FAKE_BLOCK) if is_fake else options


def describe(client: Any, wanted: _Classes) -> ClientDescription:  # noqa: ANN401 - whatever the user gave
    """Return how a client connects. Raises `InvalidInput` unless it is of the `wanted` classes."""
    if not _is_client_of(client, wanted):
        name = f"{type(client).__module__}.{type(client).__name__}"
        raise InvalidInput(f"a {name} is neither a URL nor a Redis client that this class takes", hint=_remedy(client))
    _, cluster_class = wanted
    if _is_client_of(client, (cluster_class,)):
        return _describe_cluster(client)
    pool = client.connection_pool
    arguments = pool.connection_kwargs
    database = int(arguments.get("db") or 0)
    if manager := getattr(pool, "sentinel_manager", None):
        pools = [sentinel.connection_pool for sentinel in manager.sentinels]
        hosts = _join_hosts(_address(sentinel.connection_kwargs) for sentinel in pools)
        discovery = {
            "min_other_sentinels": manager.min_other_sentinels,
            "master_host": getattr(manager, "_force_master_ip", None),
        }
        master = _describe_pool(pool, f"+sentinel://{hosts}/{quote(pool.service_name, safe='')}/{database}")
        return master._replace(sentinels=_describe_pool(pools[0], "")._replace(discovery=discovery) if pools else None)
    if path := arguments.get("path"):
        return _describe_pool(pool, "")._replace(url=f"unix:///{quote(str(path).removeprefix('/'))}?db={database}")
    return _describe_pool(pool, f"://{_join_hosts([_address(arguments)])}/{database}")


def _describe_cluster(client: Any) -> ClientDescription:  # noqa: ANN401 - for threads or asyncio
    nodes = list(client.nodes_manager.startup_nodes.values())
    pool = nodes[0]
    if not _is_client_of(client, ASYNCIO):
        client_of = getattr(client, "get_valkey_connection", None) or client.get_redis_connection
        pool = client_of(client.get_nodes()[0]).connection_pool
    description = _describe_pool(pool, f"+cluster://{_join_hosts((node.host, node.port) for node in nodes)}")
    arguments = {**description.arguments}
    if getattr(arguments.get("redis_connect_func"), "__self__", None) is client:
        arguments["redis_connect_func"] = _OnConnect.of(getattr(client, "user_on_connect_func", None))
    return description._replace(arguments=arguments, discovery={"remap": client.nodes_manager.address_remap})


class _OnConnect(NamedTuple):
    """Logs in and then calls the user's function, as a `RedisCluster` for threads does."""

    function: Any

    @classmethod
    def of(cls, function: object) -> _OnConnect | None:
        return None if function is None else cls(function)

    def __call__(self, connection: Any) -> None:  # noqa: ANN401 - redis-py's
        connection.on_connect()
        self.function(connection)


def _describe_pool(pool: Any, rest_of_url: str) -> ClientDescription:  # noqa: ANN401 - a pool, or a node of a cluster in asyncio
    """Describe the connections of a pool. `rest_of_url` is what follows `redis` or `rediss` in the URL.

    A connection class that Konductor cannot use is replaced by its mixins and base classes.
    """
    given = pool.connection_kwargs
    classes = pool.connection_class.__mro__
    usable_classes = [base for base in map(_in_redis_py, classes) if base and not issubclass(base, _SENTINEL_MANAGED)]
    # Keep only the most derived ones, which bring their own ancestors.
    bases = tuple(base for base in usable_classes if not any(base in other.__mro__[1:] for other in usable_classes))
    is_tls = any(issubclass(base, _TLS) for base in bases)
    # A value that is a plain `object()` marks a default.
    arguments = {
        name: value
        for name, value in given.items()
        if not (name.startswith(_CLIENT_BOUND_PREFIXES) or name in FIXED or type(value) is object)
    }
    if _is_from_valkey(pool.connection_class):
        arguments.pop("client_class", None)
        arguments = {name: value for name, value in arguments.items() if value is not None}
        if is_tls:
            arguments = {"ssl_check_hostname": False, **arguments}  # the default of valkey-py
    scheme = "rediss" if is_tls else "redis"
    return ClientDescription(scheme + rest_of_url, bases, arguments, given.get("credential_provider"))


def _is_from_valkey(kind: type) -> bool:
    return any(base.__module__.partition(".")[0] == "valkey" for base in kind.__mro__)


def _in_redis_py(kind: type) -> type | None:
    """Return redis-py's counterpart of a class of valkey-py, and any unrelated class as it is.

    Return None if there is no counterpart, as for a user's subclass of a class of valkey-py.
    """
    if not _is_from_valkey(kind):
        return kind
    package, _, module = kind.__module__.partition(".")
    if package != "valkey" or module.startswith(("commands", "typing")):
        return None
    return getattr(import_module(f"redis.{module}"), kind.__name__.replace("Valkey", "Redis"), None)


def _is_client_of(client: object, classes: tuple[type, ...]) -> bool:
    """Return whether `client` is an instance of one of redis-py's `classes`, or of its counterpart in valkey-py."""
    return any(base in classes for base in map(_in_redis_py, type(client).__mro__)) or isinstance(client, classes)


def _shared_context(kind: type, arguments: Mapping[str, Any]) -> SharedContext | None:
    """Return a holder for one shared TLS context. None if the client checks OCSP, or wraps sockets in its own way."""
    wrap = getattr(kind, "_wrap_socket_with_ssl", None)
    checks_ocsp = arguments.get("ssl_validate_ocsp") or arguments.get("ssl_validate_ocsp_stapled")
    if checks_ocsp or (wrap and not wrap.__module__.startswith("redis.")):
        return None
    return SharedContext([arguments.get(f"ssl_{name}") for name in ("certfile", "keyfile", "ca_certs", "ca_path")])


def _address(arguments: Mapping[str, Any]) -> Address:
    return arguments.get("host") or "localhost", arguments.get("port") or 6379


def _join_hosts(addresses: Iterable[Address]) -> str:
    return ",".join(f"[{host}]:{port}" if ":" in host else f"{host}:{port}" for host, port in addresses)


def _remedy(client: object) -> str:
    """Return the hint for a user who has passed the wrong sort of client."""
    if _is_client_of(client, ASYNCIO):
        return "give a client for asyncio to AsyncKonductor"
    if _is_client_of(client, THREADS):
        return "give a client for threads to Konductor"
    if _is_client_of(client, (redis.Sentinel, redis.asyncio.Sentinel)):
        return 'give the client of its master: sentinel.master_for("mymaster")'
    if _is_client_of(client, (redis.ConnectionPool, redis.asyncio.ConnectionPool)):
        return "give a client of this pool: Redis(connection_pool=pool)"
    return "give a URL like redis://localhost:6379/0, or a Redis or RedisCluster of redis-py or valkey-py"
