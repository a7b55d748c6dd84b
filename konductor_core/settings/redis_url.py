"""Parse and check Redis URLs.

    redis://[user[:password]@]host[:port][/db]           rediss:// is the same over TLS
    unix://[user[:password]@]/path/to.sock[?db=N]
    redis+sentinel://[user[:password]@]host[:port][,host[:port]…]/service[/db]
    redis+cluster://[user[:password]@]host[:port][,host[:port]…]

`rediss+sentinel://` and `rediss+cluster://` are the last two over TLS. Options follow as `?name=value&…`. The
forms of redis-py, valkey-py and Celery are rewritten to these.
"""

import math
import re
from typing import TYPE_CHECKING, Final, Literal, NamedTuple
from urllib.parse import parse_qsl, quote, unquote, urlencode

from konductor_core.errors import InvalidInput, quoted, refuse_unknown

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

__all__ = ["SCHEMES", "RedisUrl", "parse_redis_url", "with_client_name", "with_user"]

Topology = Literal["standalone", "unix", "sentinel", "cluster"]

SCHEMES: Final[dict[str, tuple[Topology, bool]]] = {
    "redis": ("standalone", False),
    "rediss": ("standalone", True),
    "unix": ("unix", False),
    "redis+sentinel": ("sentinel", False),
    "rediss+sentinel": ("sentinel", True),
    "redis+cluster": ("cluster", False),
    "rediss+cluster": ("cluster", True),
    "sentinel": ("sentinel", False),
}
"""Scheme -> (topology, TLS). Celery's `sentinel://` has no service in its path."""
_SAME_SCHEMES: Final = {"valkey": "redis", "valkeys": "rediss", "redis+socket": "unix", "socket": "unix"}
"""Scheme of another client → the scheme that it stands for."""

type _Option = str | int | float | bool


def _truth(text: str) -> bool:
    if text.lower() in {"1", "t", "true", "y", "yes", "on", "enabled"}:
        return True
    if text.lower() in {"0", "f", "false", "n", "no", "off", "disabled"}:
        return False
    raise ValueError


def _seconds(text: str) -> float:
    seconds = float(text)
    if not 0 < seconds < math.inf:
        raise ValueError
    return seconds


def _count(text: str) -> int:
    if not (text.isascii() and text.isdigit() and 0 < len(text) < 10):
        raise ValueError
    return int(text)


def _requirement(text: str) -> str:
    """Return a value of `ssl_cert_reqs`, which may also be written like `CERT_REQUIRED`."""
    requirement = text.lower().removeprefix("cert_")
    if requirement not in {"required", "optional", "none"}:
        raise ValueError
    return requirement


def _version(text: str) -> str:
    """Return a value of `ssl_min_version`, which may also be the number of an `ssl.TLSVersion`."""
    return {"TLSv1_2": "TLSv1_2", "771": "TLSv1_2", "TLSv1_3": "TLSv1_3", "772": "TLSv1_3"}[text]


def _off(text: str) -> bool:
    """Parse an option that Konductor supports only when it is turned off."""
    if _truth(text):
        raise ValueError
    return False


OPTIONS: Final[dict[str, tuple[Callable[[str], _Option], str]]] = {
    "client_name": (str, "a name"),
    "db": (str, "a number"),
    "health_check_interval": (_count, "a number of seconds, or 0"),
    "master_name": (str, "the name of a Sentinel's service"),
    "max_connections": (_count, "a number"),
    "password": (str, "a password"),
    "socket_connect_timeout": (_seconds, "a number of seconds above 0"),
    "socket_keepalive": (_truth, "true or false"),
    "socket_read_size": (lambda text: max(1, _count(text)), "a number of bytes"),
    "socket_timeout": (_seconds, "a number of seconds above 0"),
    "ssl_ca_certs": (str, "a file"),
    "ssl_ca_data": (str, "certificates as PEM"),
    "ssl_ca_path": (str, "a directory"),
    "ssl_cert_reqs": (_requirement, "required, optional or none"),
    "ssl_certfile": (str, "a file"),
    "ssl_check_hostname": (_truth, "true or false"),
    "ssl_ciphers": (str, "a list of ciphers"),
    "ssl_exclude_verify_flags": (str, "names of ssl.VerifyFlags"),
    "ssl_include_verify_flags": (str, "names of ssl.VerifyFlags"),
    "ssl_keyfile": (str, "a file"),
    "ssl_min_version": (_version, "TLSv1_2 or TLSv1_3"),
    "ssl_password": (str, "the passphrase of the key"),
    "ssl_server_name": (str, "the name in the server's certificate"),
    "ssl_validate_ocsp": (_off, "false, or give the library a redis-py client that validates"),
    "ssl_validate_ocsp_stapled": (_off, "false, or give the library a redis-py client that validates"),
    "username": (str, "a name"),
    "virtual_host": (str, "a number"),
}
"""The options in a URL, each with its parser and a description of valid values."""

IGNORED: Final = (
    *("decode_responses", "encoding", "encoding_errors", "legacy_responses", "lib_name", "lib_version", "protocol"),
    *("retry_on_error", "retry_on_timeout", "timeout"),
)
"""Options of other clients of the same URL. Konductor has its own encoding, pool and retries."""

_LOCAL: Final = frozenset({"ssl_ca_certs", "ssl_ca_path", "ssl_certfile", "ssl_keyfile", "ssl_password"})
"""Options about files of this machine, which mean nothing in a pod."""
DEFAULT_PORT: Final = 6379
DEFAULT_SENTINEL_PORT: Final = 26379
DATABASE_MAX: Final = 65_535
_ESCAPES: Final = "in a password write / as %2F, : as %3A, @ as %40, ? as %3F"


class RedisUrl(NamedTuple):
    """A parsed URL. `hosts` has one entry for redis:// and none for unix://. `service` is Sentinel's master name."""

    url: str
    topology: Topology
    tls: bool
    hosts: tuple[tuple[str, int], ...]
    db: int
    username: str | None
    password: str | None
    options: Mapping[str, _Option]
    path: str = ""
    service: str = ""

    def __repr__(self) -> str:
        """Leave out the password, which is in the URL, too."""
        return f"<RedisUrl {self.display}>"

    @property
    def display(self) -> str:
        """The URL for messages: without user, password and options."""
        scheme = self.url.partition("://")[0].lower()
        if self.topology == "unix":
            return f"{scheme}://{self.path}"
        hosts = ",".join(f"[{host}]:{port}" if ":" in host else f"{host}:{port}" for host, port in self.hosts)
        tail = f"/{self.service}" if self.service else ""
        scheme = "redis+sentinel" if tail and scheme == "sentinel" else scheme
        return f"{scheme}://{hosts}{tail}" + (f"/{self.db}" if self.db else "")


def parse_redis_url(url: str, what: str = "Redis URL") -> RedisUrl:
    """Parse `url`. Raises `InvalidInput` with the problem, and without the password."""
    if not url.isprintable() or " " in url:
        raise InvalidInput(f"{what} contains a space or control character: leave it out, or write it as %20")
    url = _normalized(url, what)
    scheme, separator, rest = url.partition("://")
    if not separator or scheme.lower() not in SCHEMES:
        raise InvalidInput(f"{what} has {_scheme_problem(scheme, separator)}: begin it with one of {_beginnings()}")
    topology, tls = SCHEMES[scheme.lower()]

    # The options, among which redis-py also takes the database and the login.
    rest, _, query = rest.partition("?")
    # Checked before any part is quoted in an error: this may be part of a password.
    _require(
        "@" not in re.sub(r"(^|&)(username|password|ssl_password)=[^&]*", "", query),
        what,
        f"has an @ after its '?'; {_ESCAPES}",
    )
    options = _options(query.partition("#")[0], what, tls=tls)
    database = str(options.pop("db", options.pop("virtual_host", "0")))
    option_username = str(options.pop("username", "")) or None
    option_password = str(options.pop("password", "")) or None

    # The login, the hosts and the path. What the path means depends on the topology.
    authority, slash, path = rest.partition("/")
    credentials, _, hosts = authority.rpartition("@")
    username, colon, password = credentials.partition(":")
    segments = [unquote(segment) for segment in path.split("/") if segment]
    named: dict[str, str] = {}
    if topology == "unix":
        _require(not hosts, what, "has a host, which unix:// does not: write unix:///path/to.sock")
        _require(bool(segments), what, "names no socket: write unix:///path/to.sock")
        named["path"] = slash + unquote(path)
        segments = []
    elif scheme.lower() == "sentinel":
        named["service"] = str(options.pop("master_name", ""))
    elif topology == "sentinel":
        _require(bool(segments), what, "names no service: write redis+sentinel://host:26379/service")
        named["service"] = segments.pop(0)
    _require("master_name" not in options, what, "has master_name, which only sentinel:// takes")
    _require(len(segments) <= 1, what, "has too much after the host")
    return RedisUrl(
        url=url,
        topology=topology,
        tls=tls,
        hosts=_hosts(hosts, topology, what),
        db=_database(segments, database, topology, what),
        username=unquote(username) or option_username,
        password=unquote(password) or option_password or ("" if colon else None),
        options=options,
        **named,
    )


def with_user(url: str, username: str, password: str) -> str:
    """Return the URL with other credentials, and without options about files of this machine."""
    parsed = parse_redis_url(url)
    scheme, _, rest = parsed.url.partition("://")
    rest, _, query = rest.partition("?")
    authority, slash, path = rest.partition("/")
    hosts = authority.rpartition("@")[2]
    pairs = parse_qsl(query.partition("#")[0])
    kept = [(name, text) for name, text in pairs if name not in {*_LOCAL, *IGNORED, "username", "password"}]
    options = f"?{urlencode(kept)}" if kept else ""
    return f"{scheme}://{quote(username, safe='')}:{quote(password, safe='')}@{hosts}{slash}{path}{options}"


def with_client_name(url: str, name: str) -> str:
    """Return the URL with a name for its connections, unless it has one."""
    parsed = parse_redis_url(url)
    if "client_name" in parsed.options:
        return url
    address, _, options = parsed.url.partition("#")[0].partition("?")
    return f"{address}?{options}{'&' if options else ''}client_name={name}"


def _normalized(url: str, what: str) -> str:
    """Return the URL with a scheme of `SCHEMES`, and Celery's list of Sentinels as one URL."""
    url = re.sub(r"(?i)^unix:/(?!/)", "unix:///", url)
    scheme, separator, rest = url.partition("://")
    if scheme.lower() != "sentinel":
        return _SAME_SCHEMES.get(scheme.lower(), scheme) + separator + rest

    # Celery writes `sentinel://a:26379/0;sentinel://b:26379/0`.
    logins = set()
    paths = set()
    hosts = []
    queries = []
    for sentinel in re.split(r"(?i);sentinel://", rest.removesuffix(";")):
        address, _, query = sentinel.partition("?")
        authority, _, path = address.partition("/")
        login, _, host = authority.rpartition("@")
        hosts.append(host)
        if login:
            logins.add(f"{login}@")
        if path:
            paths.add(f"/{path}")
        if query:
            queries.append(query)
    _require(len(logins) <= 1 and len(paths) <= 1, what, "has Sentinels with different passwords or databases")
    options = f"?{'&'.join(queries)}" if queries else ""
    return f"sentinel://{''.join(logins)}{','.join(hosts)}{''.join(paths)}{options}"


def _scheme_problem(scheme: str, separator: str) -> str:
    return f"the unknown scheme {quoted(scheme)}" if separator else "no scheme"


def _beginnings() -> str:
    return "redis://, rediss://, unix://, redis+sentinel://, redis+cluster://"


def _require(condition: bool, what: str, problem: str) -> None:  # noqa: FBT001 - reads as an assertion
    """Raise `InvalidInput` with the `problem` unless a condition is true."""
    if not condition:
        raise InvalidInput(f"{what} {problem}")


def _hosts(text: str, topology: Topology, what: str) -> tuple[tuple[str, int], ...]:
    if topology == "unix":
        return ()
    default = DEFAULT_SENTINEL_PORT if topology == "sentinel" else DEFAULT_PORT
    parts = text.split(",")
    _require(topology == "standalone" or all(part.partition(":")[0] for part in parts), what, "names no host")
    hosts = tuple(_host(part, default, what) for part in parts)
    _require(topology != "standalone" or len(hosts) == 1, what, "names several hosts: use redis+cluster://")
    return hosts


def _host(text: str, default_port: int, what: str) -> tuple[str, int]:
    """Return the host and the port of `host`, `host:port` or `[address]:port`."""
    if text.startswith("["):
        host, bracket, tail = text[1:].partition("]")
        host = host.replace("%25", "%")  # before the zone of a link-local address
        colon, port = tail[:1], tail[1:]
        _require(bool(bracket) and colon in {"", ":"}, what, "has a malformed host: write [address]:port")
    else:
        host, colon, port = text.partition(":")
    host = host or "localhost"  # as in redis-py
    if not colon:
        return host, default_port
    if not (port.isascii() and port.isdigit() and len(port) <= 5 and 0 < int(port) < 65_536):
        # Not quoted: an unescaped password may have been taken for the port.
        raise InvalidInput(f"{what} has a port that is no number from 1 to 65535; {_ESCAPES}")
    return host, int(port)


def _database(segments: list[str], option: str, topology: Topology, what: str) -> int:
    """Return the number of the database: from the `segments` of the path, or else from the `option`."""
    text = segments[0] if segments else option
    if not (text.isascii() and text.isdigit() and len(text) <= 5 and int(text) <= DATABASE_MAX):
        raise InvalidInput(f"{what} has a database that is no number, as in /0; {_ESCAPES}")
    _require(topology != "cluster" or int(text) == 0, what, "has a database, which a cluster does not: leave it out")
    return int(text)


def _options(query: str, what: str, *, tls: bool) -> dict[str, _Option]:
    """Return the checked options in a URL's query, without those that are empty or `IGNORED`."""
    if not query:
        return {}
    options = {}
    pairs = parse_qsl(query, keep_blank_values=True)
    refuse_unknown([name for name, _ in pairs], sorted([*OPTIONS, *IGNORED]), what, "option")
    for name, text in pairs:
        if name in IGNORED or not text:
            continue
        _require(tls or not name.startswith("ssl_"), what, f"has {name}, but no TLS: begin it with rediss")
        read, valid_values = OPTIONS[name]
        try:
            options[name] = read(text)
        except ValueError, KeyError:
            raise InvalidInput(f"{what} has {name}={quoted(text)}: use {valid_values}") from None
    return options
