"""Loads a client's settings: from flags first, then KONDUCTOR_* variables, then the config file, then defaults.

The config file is TOML, `$KONDUCTOR_CONFIG` or else `~/.config/konductor/config.toml`. Its keys are the fields of
`Settings`, written with dashes and without `_ms`:

    redis-url = "rediss://redis.example:6380/0"
    namespace = "etl"
    min-replicas = 1
"""

import os
from collections.abc import Callable, Mapping
from typing import Any, Final, NamedTuple, Protocol

from konductor_core.errors import InvalidInput, quoted, refuse_unknown
from konductor_core.settings.exec_holders import MADE_UP_HOLDER, ExecHolders
from konductor_core.settings.redis_url import RedisUrl, parse_redis_url
from konductor_core.values import process
from konductor_core.values.durations import to_ms
from konductor_core.values.names import check_count, check_holder, check_key, check_namespace

__all__ = ["CONNECTION_SETTINGS", "DEFAULT_RETRIES", "DEFAULT_URL", "IN_CLUSTER_URL", "SOURCES", "Route", "Settings"]

IN_CLUSTER_URL: Final = "rediss://konductor-redis.konductor-system.svc:6380/0"
DEFAULT_URL: Final = "redis://localhost:6379/0"
DEFAULT_RETRIES: Final = 5
CONNECTION_SETTINGS: Final = ("redis_", "sentinel_", "connection_dir")
"""Prefixes of the settings that a user's own Redis client, or an Airflow connection, replaces all at once."""

_Reader = Callable[[object, str], object]
"""Checks and converts the value of a flag, a variable or the file. The second argument names that source in errors."""


def _text(value: object, what: str) -> str:
    if value == "":
        raise InvalidInput(f"{what} is empty: give it a value, or leave it out")
    if isinstance(value, str):
        return value
    raise InvalidInput(f"{what} {quoted(value)} is not text: put it in quotes")


def _url(value: object, what: str) -> str:
    return parse_redis_url(_text(value, what), what).url


def _duration(value: object, what: str) -> int:
    """Return a duration above zero, in milliseconds."""
    ms = to_ms(value, what=what)  # type: ignore[arg-type]  # other types raise there
    if ms == 0:
        raise InvalidInput(f"{what} {quoted(value)} is zero: give it at least 1ms")
    return ms


def _number(maximum: int) -> _Reader:
    """Return a reader for whole numbers from 0 to `maximum`."""

    def read(value: object, what: str) -> int:
        if isinstance(value, str):
            digits = value.removeprefix("-")
            if not (digits.isascii() and digits.isdigit() and len(digits) < 10):
                raise InvalidInput(f"{what} {quoted(value)} is not a whole number: use one from 0 to {maximum}")
            value = int(value)
        return check_count(value, what, 0, maximum)  # type: ignore[arg-type]  # other types raise there

    return read


def _namespace(value: object, what: str) -> str:
    return check_namespace(_text(value, what), what)


def _holder(value: object, what: str) -> str:
    return check_holder(_text(value, what), what)


def _key(value: object, what: str) -> str:
    return check_key(_text(value, what), what)


def _one_of(*choices: str) -> _Reader:
    """Return a reader that accepts only these words."""

    def read(value: object, what: str) -> str:
        if value not in choices:
            raise InvalidInput(f"{what} {quoted(value)} is unknown: use one of {', '.join(choices)}")
        return str(value)

    return read


def _switch(value: object, what: str) -> bool:
    """Return whether a switch is on. A variable with any text is on, as with NO_COLOR. The file has true or false."""
    if isinstance(value, (bool, str)):
        return bool(value)
    raise InvalidInput(f"{what} {quoted(value)} is neither true nor false")


def _truth(value: object, what: str) -> bool:
    """Return the value of `true`, `false`, `1` or `0`."""
    word = str(value).lower()
    if word not in {"true", "false", "1", "0"}:
        raise InvalidInput(f"{what} {quoted(value)} is neither true nor false")
    return word in {"true", "1"}


_OUTPUT: Final = _one_of("text", "wide", "json", "yaml", "name")
_LEVEL: Final = _one_of("debug", "info", "warning", "error")


def _log_level(value: object, what: str) -> object:
    return _LEVEL("warning" if value == "warn" else value, what)


def _limit(value: object, what: str) -> int:
    """Return a timeout in milliseconds, which may be zero."""
    return to_ms(value, what=what)  # type: ignore[arg-type]  # other types raise there


def _password_in(path: str, what: str = "password file") -> str:
    """Return the password in a file, without the line break at its end and the byte order mark of some editors."""
    try:
        with open(path, encoding="utf-8-sig", newline="") as file:  # noqa: PTH123 - pathlib is slow to import
            password = file.read().removesuffix("\n").removesuffix("\r")
    except (OSError, UnicodeDecodeError) as error:
        reason = error.strerror if isinstance(error, OSError) else "it is not text"
        raise InvalidInput(f"{what} {quoted(path)} cannot be read: {reason}") from None
    if not password:
        raise InvalidInput(f"{what} {quoted(path)} is empty")
    return password


def _password_file(value: object, what: str) -> str:
    """Return the path of a password file, after checking that it can be read."""
    path = _text(value, what)
    _password_in(path, what)
    return path


SOURCES: Final[dict[str, tuple[str, _Reader]]] = {
    "redis_url": ("KONDUCTOR_REDIS_URL", _url),
    "namespace": ("KONDUCTOR_NAMESPACE KONCLI_NAMESPACE", _namespace),
    "holder": ("KONDUCTOR_HOLDER KONDUCTOR_HOLDER_ID", _holder),
    "holder_takeover": ("KONDUCTOR_HOLDER_TAKEOVER", _truth),
    "run": ("KONDUCTOR_RUN", _key),
    "context": ("KONDUCTOR_CONTEXT", _text),
    "redis_username": ("KONDUCTOR_REDIS_USERNAME", _text),
    "redis_password": ("KONDUCTOR_REDIS_PASSWORD", _text),
    "redis_password_file": ("KONDUCTOR_REDIS_PASSWORD_FILE", _password_file),
    "redis_ca": ("KONDUCTOR_REDIS_CA", _text),
    "redis_ca_file": ("KONDUCTOR_REDIS_CA_FILE", _text),
    "connection_dir": ("KONDUCTOR_CONNECTION_DIR", _text),
    "redis_cert_file": ("KONDUCTOR_REDIS_CERT_FILE", _text),
    "redis_key_file": ("KONDUCTOR_REDIS_KEY_FILE", _text),
    "sentinel_username": ("KONDUCTOR_SENTINEL_USERNAME", _text),
    "sentinel_password": ("KONDUCTOR_SENTINEL_PASSWORD", _text),
    "min_replicas": ("KONDUCTOR_MIN_REPLICAS", _number(100)),
    "allow_eviction": ("KONDUCTOR_ALLOW_EVICTION", _truth),
    "connect_timeout_ms": ("KONDUCTOR_CONNECT_TIMEOUT", _duration),
    "socket_timeout_ms": ("KONDUCTOR_SOCKET_TIMEOUT", _duration),
    "call_timeout_ms": ("KONDUCTOR_CALL_TIMEOUT", _duration),
    "retries": ("KONDUCTOR_RETRIES", _number(100)),
    "timeout_ms": ("KONDUCTOR_TIMEOUT", _limit),
    "output": ("KONDUCTOR_OUTPUT KONCLI_OUTPUT", _OUTPUT),
    "log_level": ("KONDUCTOR_LOG_LEVEL KONCLI_LOG_LEVEL", _log_level),
    "no_color": ("KONDUCTOR_NO_COLOR NO_COLOR", _switch),
}
"""Setting → the variables that set it, and the reader of its value. Of several variables, the first one set counts."""


class Route(Protocol):
    """The way to servers whose addresses lead nowhere on this machine, such as a port-forward."""

    def address(self, host: str, port: int) -> tuple[str, int]:
        """Return the host and port that lead to a server. Raises `OSError`."""

    # A connection calls this when it is lost while connecting. koncli then ends a port-forward that leads nowhere,
    # so that the next `address` starts a new one. If the result is True, the connection tries once more.
    def renew(self, host: str, port: int) -> bool:
        """Return whether another attempt makes sense, on a new way, after a connection was made and got no answer."""


class Settings(NamedTuple):
    """The settings of a client. Every value is checked. Times are in milliseconds.

    The `redis_…` settings replace parts of the URL. Only koncli reads `context`, `output`, `log_level` and `no_color`.
    `docs/library.md` describes each setting, and how `call_timeout_ms` follows from the others.
    """

    redis_url: str
    namespace: str
    holder: str
    """The default holder name, without a suffix."""
    holder_is_shared: bool = False
    """True if `holder` is the name of a host outside Kubernetes, where each process is a holder of its own."""
    holder_is_default: bool = False
    """True if the user has not chosen `holder`: it is the name of the pod or host, or one that koncli has made up."""
    run: str | None = None
    """The default key of keyed objects that open."""
    url_from: str = ""
    """The flag, variable or file that the URL comes from. Empty for the default URL."""
    route: Route | None = None
    """How koncli's blocking client reaches a Redis in a cluster."""
    context: str | None = None
    redis_username: str | None = None
    redis_password: str | None = None
    redis_password_file: str | None = None
    redis_ca: str | None = None
    redis_ca_file: str | None = None
    connection_dir: str | None = None
    redis_cert_file: str | None = None
    redis_key_file: str | None = None
    sentinel_username: str | None = None
    sentinel_password: str | None = None
    min_replicas: int | None = None
    """The number of replicas that must acknowledge a grant. With None, dead replicas stop no grant."""
    connect_timeout_ms: int = 5_000
    socket_timeout_ms: int = 10_000
    retries: int = DEFAULT_RETRIES
    """How often a command is retried after a lost connection."""
    timeout_ms: int | None = None
    """The limit of koncli's waits without `--timeout`."""
    output: str = "text"
    log_level: str = "warning"
    no_color: bool = False
    call_timeout_ms: int | None = None
    holder_takeover: bool | None = None
    allow_eviction: bool = False
    """True if a Redis that has evicted keys may still grant locks."""

    def __repr__(self) -> str:
        """Leave out the passwords: an error may show this text."""
        return f"<Settings for namespace {self.namespace} at {parse_redis_url(self.redis_url).display}>"

    @property
    def redis(self) -> RedisUrl:
        """The parsed Redis URL. The separate user name and password replace those in the URL.

        The password file is read each time. Raises `InvalidInput` if that fails.
        """
        url = parse_redis_url(self.redis_url)
        password = self.redis_password or url.password
        if self.redis_password_file:
            password = _password_in(self.redis_password_file)
        return url._replace(username=self.redis_username or url.username, password=password)

    @classmethod
    def load(
        cls,
        flags: Mapping[str, object] | None = None,
        env: Mapping[str, str] = os.environ,
        ignore: tuple[str, ...] = (),
    ) -> Settings:
        """Return the settings. `flags` has a value for each field, or None if the flag was not given.

        Fields that begin with one of `ignore` are read neither from variables nor from the file.
        Raises `InvalidInput` for a bad value, with the name of its flag, variable or file.
        """
        given = {name: value for name, value in (flags or {}).items() if value is not None}
        values: dict[str, Any] = {}
        file = _read_file(env)
        # Under `koncli exec`, KONDUCTOR_HOLDER may be a name that koncli has made up for the locks that it holds.
        # Hide that name, so that it does not become the default holder for all other objects.
        env = ExecHolders.read(env).hide(env)
        for name, (variables, reader) in SOURCES.items():
            dashed = _dashed(name)
            variable = next((candidate for candidate in variables.split() if env.get(candidate)), None)
            if name in given:
                source, value = f"--{dashed}", given.pop(name)
            elif name.startswith(ignore):
                continue
            elif variable:
                source, value = variable, env[variable]
            elif dashed in file:
                path, value = file[dashed]
                source = f"{path}: {dashed}"
            else:
                continue
            values[name] = reader(value, source)
            if name == "redis_url":
                values["url_from"] = source
        if given:
            raise TypeError(f"no setting is called {', '.join(sorted(given))}")

        # The defaults that depend on where the process runs.
        values.setdefault("redis_url", IN_CLUSTER_URL if _in_cluster(env) else DEFAULT_URL)
        if "namespace" not in values:
            values["namespace"] = process.namespace(env, values.get("context"))
        values["holder_is_default"] = values.get("holder") in {None, env.get(MADE_UP_HOLDER)}
        if "holder" not in values:
            values["holder"] = process.base_holder(env)
            values["holder_is_shared"] = process.is_shared(env)
        return cls(**values)


def _dashed(name: str) -> str:
    """Return the flag and the config file's key for a field of `Settings`: `call-timeout` for `call_timeout_ms`."""
    return name.removesuffix("_ms").replace("_", "-")


def _in_cluster(env: Mapping[str, str]) -> bool:
    """Return whether this is a container of a pod. One of `koncli local run` must not fall back to localhost either."""
    return bool(env.get("KUBERNETES_SERVICE_HOST") or env.get(process.LOCAL_CONTAINER))


def _read_file(env: Mapping[str, str]) -> dict[str, tuple[str, object]]:
    """Return each key of the config file with its path and value. A missing file has no keys."""
    chosen_path = env.get("KONDUCTOR_CONFIG")
    config_folder = env.get("XDG_CONFIG_HOME") or (f"{env['HOME']}/.config" if env.get("HOME") else "")
    path = chosen_path or (f"{config_folder}/konductor/config.toml" if config_folder else "")
    if not path or (not chosen_path and not os.path.exists(path)):  # noqa: PTH110 - pathlib is slow to import
        return {}
    import tomllib

    try:
        with open(path, encoding="utf-8-sig") as file:  # noqa: PTH123 - pathlib is slow to import
            values = tomllib.loads(file.read())
    except OSError as error:
        raise InvalidInput(f"config file {path} cannot be read: {error.strerror}") from None
    except (tomllib.TOMLDecodeError, UnicodeDecodeError) as error:
        raise InvalidInput(f"config file {path} is not TOML: {error}") from None
    refuse_unknown(values, [_dashed(name) for name in SOURCES], f"config file {path}", "key")
    return {key: (path, value) for key, value in values.items()}
