"""Translate the errors of connections and servers into those with a remedy, and decide which commands are retried.

Only this module knows the error texts of servers and OpenSSL. Scripts are idempotent, so retries are safe.
"""

from __future__ import annotations

import random
import re
from typing import TYPE_CHECKING, Final, NamedTuple

from konductor_core.drivers.credentials import PROVIDER_FAILED
from konductor_core.drivers.refusals import (
    AuthenticationError,
    InvalidResponse,
    NoMasterError,
    NoPermissionError,
    RedisError,
    RejectedError,
    TooLongError,
)
from konductor_core.errors import Denied, InvalidInput, KeyNeeded, KonductorError, Unavailable, Unreadable
from konductor_core.storage.library import NAME
from konductor_core.values.identity import Kind

if TYPE_CHECKING:
    from konductor_core.settings.redis_url import RedisUrl

__all__ = [
    "CLOSED",
    "Attempts",
    "is_demoted",
    "is_full",
    "is_moving",
    "lacks_functions",
    "translate",
]

CLOSED: Final = "closed by this process"
"""The text of errors that a closed client raises."""


KEYS_LIMIT: Final = 10_000
"""The limit for keys of one object that are not forgotten yet. `lua/lib/keys.lua` has the same."""


class _Kind(NamedTuple):
    """The message of a failure, "Redis at … <what>". A wait continues if it is `passing`."""

    what: str
    hint: str | None = None
    passing: bool = False


_PASSWORD: Final = "check the URL, or KONDUCTOR_REDIS_USERNAME and KONDUCTOR_REDIS_PASSWORD"  # noqa: S105 - no password
_NO_PASSWORD: Final = _Kind("wants a password", "put it into the URL or KONDUCTOR_REDIS_PASSWORD")
_MOVING: Final = _Kind("is moving this namespace to another node", None, passing=True)
_LACKING: Final = _Kind(
    f"lacks the functions of this release, {NAME}, and does not allow this user to load them",
    "a controller of this release loads them; without one, run koncli doctor once as a user with +function|load",
    passing=True,
)
_RIGHTS: Final = _Kind("does not allow this user to do that", "see docs/redis.md for the rights a user needs")
_NO_CLUSTER: Final = _Kind("is not part of a cluster", "use redis:// instead of redis+cluster://")
_NOT_TLS: Final = _Kind("does not speak TLS on this port", "use redis:// instead of rediss://, or the port with TLS")
_CLIENT_CERTIFICATE: Final = _Kind(
    "does not accept this client's certificate, or the lack of one",
    "set KONDUCTOR_REDIS_CERT_FILE and KONDUCTOR_REDIS_KEY_FILE",
)

_BY_CODE: Final[dict[str, _Kind]] = {
    "ASK": _MOVING,
    "BUSY": _Kind("is busy with a script or function", None, passing=True),
    "CLUSTERDOWN": _Kind("belongs to a cluster that is down", "see what CLUSTER INFO says", passing=True),
    "DENIED": _Kind("is in protected mode and serves its own host only", "set a password there, or bind it"),
    "LOADING": _Kind("is loading its data", None, passing=True),
    "MASTERDOWN": _Kind("is a replica that has lost its master", None, passing=True),
    "MISCONF": _Kind("takes no writes because it cannot save to disk", "see its log and its disk", passing=True),
    "MOVED": _Kind("has moved this namespace to another node", None, passing=True),
    "NOAUTH": _NO_PASSWORD,
    "NOPERM": _RIGHTS,
    "NOREPLICAS": _Kind("has too few replicas to take writes", "see its min-replicas-to-write", passing=True),
    "OOM": _Kind(
        "is out of memory and takes no writes", "raise maxmemory or free memory; releases still work", passing=True
    ),
    "READONLY": _Kind("is a read-only replica", "point the URL at the master, or use redis+sentinel://", passing=True),
    "TRYAGAIN": _MOVING,
    "UNBLOCKED": _Kind("ended a blocked wait, most likely in a failover", None, passing=True),
    "WRONGPASS": _Kind("refused the user name or password", _PASSWORD),
}
"""By the first word of a server's error."""

_BY_TEXT: Final[tuple[tuple[str, _Kind], ...]] = (
    ("access a non local key", _MOVING),
    # Before AUTH a server refuses any command of more than ten words by closing the connection.
    ("unauthenticated", _NO_PASSWORD),
    ("without any password", _Kind("has no password set, but one was given", _PASSWORD)),
    ("The user executing the script can't", _RIGHTS),  # Redis 7.0
    ("ACL failure in script", _RIGHTS),  # Valkey 9
    ("cluster support disabled", _NO_CLUSTER),
    ("SELECT is not allowed in cluster mode", _Kind("is a node of a cluster, which has no databases", "use /0")),
    ("DB index is out of range", _Kind("has no database of that number", "see its setting `databases`, or use /0")),
    (
        "max number of clients reached",
        _Kind("has as many clients as it takes", "raise its maxclients", passing=True),
    ),
    (
        "Too many open files",
        _Kind("gets no connection: this process has as many files open as it may", "raise `ulimit -n`", passing=True),
    ),
    (
        "Too many connections",
        _Kind("is reached by as many connections as max_connections in the URL allows", "leave it out", passing=True),
    ),
    (CLOSED, _Kind("cannot be used: this client is closed", "create a new one")),
    (
        "Hostname mismatch",
        _Kind(
            "has a certificate for another host",
            "use a host name that the certificate has, or ssl_check_hostname=false",
        ),
    ),
    (
        "IP address mismatch",
        _Kind("has a certificate without this address", "use a host name that it has, or ssl_check_hostname=false"),
    ),
    ("certificate has expired", _Kind("has a certificate that has expired", "renew it")),
    ("certificate is not yet valid", _Kind("has a certificate that is not valid yet", "is the clock right here?")),
    (
        "CERTIFICATE_VERIFY_FAILED",
        _Kind(
            "has a certificate that is not trusted here",
            "set KONDUCTOR_REDIS_CA_FILE to the CA that signed it; in a pod, set KONDUCTOR_REDIS_CA from the key "
            "ca.crt of the Secret konductor-connection",
        ),
    ),
    ("PROTOCOL_VERSION", _Kind("speaks no version of TLS that this client takes", "see ssl_min_version in the URL")),
    ("_ALERT_", _CLIENT_CERTIFICATE),
    ("WRONG_VERSION_NUMBER", _NOT_TLS),
    ("RECORD_LAYER_FAILURE", _NOT_TLS),
)
"""By a part of the text of an error."""

_UNKNOWN_COMMAND: Final = re.compile(r"unknown command '(FCALL|FUNCTION|CLUSTER)'", re.IGNORECASE)
_DENIED_COMMAND: Final = re.compile(r"no permissions to run the '([^']+)' command")

_TLS_ALERT: Final = r"\x15"
"""The beginning of a TLS record, as an `InvalidResponse` quotes it."""


_REFUSAL: Final = re.compile(r"KONDUCTOR ([A-Z]+) (\S+)")
"""The refusal of a call by a function: a word, and the object that it is about."""


def _refusal(text: str) -> KonductorError | None:
    """Return the error for a call that a function has refused."""
    found = _REFUSAL.search(text)
    word, name = found.groups() if found else ("", "")
    match word:
        case "KEYED":
            run = ", or a run with --run, KONDUCTOR_RUN or run=" if Kind.parse(name.partition("/")[0]).opens else ""
            return KeyNeeded(f"{name} is keyed, and no key was named", hint=f"name one, like {name}/KEY{run}")
        case "NOTKEYED":
            plain = "/".join(name.split("/", 2)[:2])
            return InvalidInput(f"{plain} is not keyed", hint="leave out the key, or create the object anew with keyed")
        case "KEYLIMIT":
            return Denied(
                f"{name} has {KEYS_LIMIT:,} keys in use, the limit",
                hint="delete some, or lower its keyTTL so that unused ones are forgotten sooner",
            )
    return None


def translate(error: Exception, url: RedisUrl, *, managed: bool = False) -> KonductorError:
    """Return the error to raise for one of a connection to the servers of `url`.

    With `managed` the controller keeps the connection. So a wait continues when the password is refused, or when the
    certificate is not trusted: a new user or authority comes soon.
    """
    text = str(error)
    if refusal := _refusal(text):
        return refusal
    kind = _known(error, text, url)
    refused = isinstance(error, AuthenticationError)
    if kind is None and refused:
        kind = _Kind("refused the user name or password", _PASSWORD)
    if kind is not None and refused and (url.password or "").endswith(("\n", "\r")):
        kind = kind._replace(hint="the password ends with a line break: leave that out")
    if kind is not None:
        what = f"Redis at {url.display} {kind.what}"
        comes_soon = managed and (refused or "CERTIFICATE_VERIFY_FAILED" in text)
        return Unavailable(what, hint=kind.hint, passing=kind.passing or comes_soon, forgotten=refused)
    if isinstance(error, OSError):
        return _unreachable(error, error.strerror or text, url)
    if isinstance(error, TooLongError) or "WRONGTYPE" in text:
        return Unreadable(f"Redis at {url.display} holds something else under a key of Konductor: {_short(text)}")
    return KonductorError(f"Redis at {url.display} answered: {_short(text.removeprefix('ERR '))}")


def _known(error: Exception, text: str, url: RedisUrl) -> _Kind | None:
    code = text.partition(" ")[0]
    if code in {"MOVED", "ASK"} and url.topology != "cluster":
        return _Kind("is one node of a cluster", "use redis+cluster:// instead of redis://")
    if "unknown command" in text and "SENTINEL" in text.upper():
        return _Kind("is not a Sentinel", "use redis:// for it, or name the Sentinels")
    if unknown := _UNKNOWN_COMMAND.search(text):
        return _Kind(
            f"does not know {unknown[1]}, which Konductor needs",
            "allow the command there (rename-command); for a Sentinel, use redis+sentinel://host:port/service",
        )
    if denied := _DENIED_COMMAND.search(text):
        return (
            _LACKING
            if cannot_load(error)
            else _RIGHTS._replace(what=f"does not allow this user to run {denied[1].upper()}")
        )
    if isinstance(error, InvalidResponse) and _TLS_ALERT in text:
        return _Kind("speaks TLS on this port", "use rediss:// instead of redis://")
    if text.startswith(PROVIDER_FAILED):
        return _Kind(f"cannot be asked for anything: {text.removeprefix(PROVIDER_FAILED)}")
    if isinstance(error, NoMasterError):
        return _no_master(error, url)
    return next((kind for part, kind in _BY_TEXT if part in text), None) or _BY_CODE.get(code)


def _no_master(error: NoMasterError, url: RedisUrl) -> _Kind:
    """Return the failure of all Sentinels."""
    if any(isinstance(each, AuthenticationError) for each in error.problems):
        return _Kind("has Sentinels that refuse the password, or the lack of one", "set KONDUCTOR_SENTINEL_PASSWORD")
    if error.problems:
        return _Kind(
            "has no Sentinel that answers", "are they running there, with TLS if the URL says so?", passing=True
        )
    name = url.service
    return _Kind(
        f"has no master for the service {name}: its Sentinels do not know it, or it is down",
        f"see what SENTINEL MASTER {name} says",
        passing=True,
    )


def _unreachable(error: OSError, text: str, url: RedisUrl) -> Unavailable:
    late = isinstance(error, TimeoutError)
    reason = "does not answer in time" if late else "cannot be reached"
    hint = "is it running, and is --redis-url or KONDUCTOR_REDIS_URL right?"
    if late and url.tls:
        hint = "is it running, and does it speak TLS on this port?"
    elif not url.tls and url.topology != "unix" and ("reset by peer" in text or "closed by server" in text):
        hint = "is it running? if its port is one for TLS, use rediss://"
    reason += f" ({_short(text)})" if text else ""
    return Unavailable(f"Redis at {url.display} {reason}", hint=hint, passing=True, answered=False)


def _short(text: str) -> str:
    line = " ".join(text.split())
    return line if len(line) <= 160 else line[:157] + "..."


# ------------------------------------------------------------------- retries

_BRIEF: Final = {"CLUSTERDOWN", "MASTERDOWN", "READONLY"}
"""Codes of refusals that often end soon, like a lost or rejected connection: an election, a failover."""

_NO_MASTER: Final = {"LOADING", "MASTERDOWN", "READONLY", "UNBLOCKED"}

_FULL: Final = ("max number of clients reached", "Too many connections", "Too many open files")
"""Parts of errors: the server's maxclients, max_connections in the URL, open files."""

FIRST_PAUSE: Final = 0.1
LONGEST_PAUSE: Final = 2.0
"""Seconds. A pause is a random part of these, and of twice as much after each failure."""


def _code(error: BaseException) -> str:
    return error.code if isinstance(error, RedisError) else ""


def _is_brief(error: Exception) -> bool:
    return isinstance(error, (OSError, RejectedError)) or _code(error) in _BRIEF


def is_moving(error: Exception) -> bool:
    """Return whether the keys' slot is migrating to another server. Until it ends, functions run on neither server.

    ASK is not followed: a function needs all keys of its namespace, and the other server has only some of them.
    """
    return _code(error) in {"ASK", "TRYAGAIN"} or "access a non local key" in str(error)


def is_demoted(error: BaseException) -> bool:
    """Return whether the error shows that the server is a replica now, or becomes one.

    After a failover by name or proxy, open connections still lead to such a server. New ones do not.
    """
    return _code(error) in _NO_MASTER


def lacks_functions(error: Exception) -> bool:
    """Return whether the server does not have this release's functions."""
    return "Function not found" in str(error)


def cannot_load(error: Exception) -> bool:
    """Return whether the server does not let this user load functions. The controller does soon."""
    return isinstance(error, NoPermissionError) and "function|load" in str(error)


def is_full(error: Exception) -> bool:
    """Return whether a connection was refused because the server, the URL or this process allows no more of them."""
    return any(part in str(error) for part in _FULL)


class Attempts:
    """The attempts of one command. The second one has no pause, since an idle connection may have been closed."""

    __slots__ = ("_failed", "_retries", "_unanswered")

    def __init__(self, retries: int) -> None:
        self._retries = retries
        self._failed = 0
        self._unanswered = 0

    def pause(self, error: Exception, failure: KonductorError, *, known: bool = False) -> float:
        """Return the seconds until the next attempt. Raises `failure`, the translation of `error`, if there is none.

        A refused password is retried if the server accepted one before (`known`), because it may be changing. After a
        timeout there is only one more attempt, because each takes the whole timeout.
        """
        self._failed += 1
        if isinstance(error, TimeoutError):
            self._unanswered += 1
        retryable = (
            (_is_brief(error) or is_moving(error) or cannot_load(error))
            and isinstance(failure, Unavailable)
            and (failure.passing or (failure.forgotten and known))
        )
        if not retryable or self._failed > self._retries or self._unanswered > 1:
            raise failure from None
        return 0.0 if self._failed == 1 else random.random() * min(LONGEST_PAUSE, FIRST_PAUSE * 2 ** (self._failed - 1))
