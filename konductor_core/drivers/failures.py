"""Classifies the errors of connections and servers, and translates them into Konductor's errors, with hints.

Only this module depends on the error texts of servers, redis-py and OpenSSL.
"""

import re
from typing import TYPE_CHECKING, Final, NamedTuple

from redis import exceptions
from redis.exceptions import AuthenticationError, InvalidResponse, MovedError, NoPermissionError, RedisError

from konductor_core.drivers.credentials import NoCredentialsError
from konductor_core.errors import Denied, InvalidInput, KeyNeeded, KonductorError, NotShared, Unavailable, Unreadable
from konductor_core.storage.keys import keys_limit
from konductor_core.storage.library import NAME
from konductor_core.values.guests import SHARED_WITH, USER_PREFIX
from konductor_core.values.identity import Kind
from konductor_core.values.interruptions import reraise_interruption

if TYPE_CHECKING:
    from konductor_core.settings.redis_url import RedisUrl

__all__ = [
    "CLOSED",
    "ENDED",
    "IO_ERRORS",
    "NoMasterError",
    "TooLongError",
    "UnacknowledgedError",
    "UnconfirmedError",
    "for_client",
    "is_demoted",
    "is_full",
    "is_lasting_refusal",
    "is_loaded_already",
    "is_lost",
    "is_moving",
    "is_transient",
    "is_unsupported",
    "lacks_functions",
    "no_answer",
    "normalized",
    "translate",
]

CLOSED: Final = "closed by this process"
"""The text of errors that a closed client raises."""
ENDED: Final = "the client has ended this connection"
"""The text of errors of one connection that the client has ended, as to a former master. Another one may work."""
IO_ERRORS: Final = (RedisError, OSError, ValueError, IndexError)
"""What redis-py's connections raise. `IndexError` comes in place of an `OSError` without arguments."""


class TooLongError(RedisError):
    """The reply is longer than any that Konductor asks for."""


class UnacknowledgedError(exceptions.ResponseError):
    """The master has run a call, but too few replicas have acknowledged it."""


class UnconfirmedError(UnacknowledgedError):
    """A replica has not acknowledged a call, and the Sentinels or the cluster do not confirm its master."""


class NoMasterError(exceptions.ConnectionError):
    """No Sentinel has named a master.

    `problems` has one error for each Sentinel that could not be reached, refused the request, or has promoted a replica
    without naming it. A Sentinel that merely knows no usable master adds none.
    """

    def __init__(self, problems: list[RedisError]) -> None:
        super().__init__(f"no master: {'; '.join(map(str, problems))}")
        self.problems = problems


class HiddenMasterError(exceptions.ConnectionError):
    """A Sentinel has promoted a replica, and does not tell this user which one."""


def no_answer() -> RedisError:
    """Return the error for a deadline that has passed."""
    return exceptions.TimeoutError("timed out")


def normalized(error: Exception, server: tuple[str, int] | str | None, *, is_new: bool = False) -> RedisError:
    """Return a connection's error in the same form for threads and asyncio, with `server` as an attribute.

    `is_new` says that the connection has sent no command yet. Raises a signal handler's exception that looks like an
    error of a connection, or that redis-py has turned into one.
    """
    reraise_interruption(error)  # do not swallow what a signal handler has raised
    text = str(error)
    cause = error.__context__
    # If redis-py has wrapped an `OSError`, and quotes its text, go by that original.
    if is_lost(error) and isinstance(cause, OSError) and cause.args and repr(cause.args[-1])[1:-1] in repr(text):
        error = cause
    result: RedisError
    if is_new and isinstance(server, str) and isinstance(error, BrokenPipeError | ConnectionResetError):
        # A full server closes a Unix socket before the first command is sent, and redis-py does not read its reason.
        result = exceptions.ConnectionError("max number of clients reached")
    elif isinstance(error, TimeoutError | exceptions.TimeoutError):
        result = no_answer()
    elif isinstance(error, OSError):
        result = exceptions.ConnectionError(error.strerror or str(error))
    elif not isinstance(error, RedisError):
        result = InvalidResponse(f"no reply of Redis: {text}")
    elif text.startswith("MOVED "):
        is_valid = re.fullmatch(r"MOVED \d+ \S*:\d+", text)
        result = MovedError(text.removeprefix("MOVED ")) if is_valid else InvalidResponse(f"no reply of Redis: {text}")
    else:
        result = error
    result.server = server  # type: ignore[attr-defined]
    return result


class _Diagnosis(NamedTuple):
    """What to tell the user about one sort of failure."""

    what: str
    """The rest of the message that begins with "Redis at <address>"."""
    hint: str | None = None
    is_transient: bool = False
    """True if the failure may end by itself, so that a wait continues."""


_PASSWORD: Final = "check the URL, or KONDUCTOR_REDIS_USERNAME and KONDUCTOR_REDIS_PASSWORD"  # noqa: S105 - no password
_NO_PASSWORD: Final = _Diagnosis("wants a password", "put it into the URL or KONDUCTOR_REDIS_PASSWORD")
_MOVING: Final = _Diagnosis("is moving this namespace to another node", None, is_transient=True)
_LACKS_FUNCTIONS: Final = _Diagnosis(
    f"lacks the functions of this release, {NAME}, and does not allow this user to load them",
    "a controller of this release loads them; without one, run koncli doctor once as a user with +function|load",
    is_transient=True,
)
_RIGHTS: Final = _Diagnosis("does not allow this user to do that", "see docs/redis.md for the rights a user needs")
_NO_CLUSTER: Final = _Diagnosis("is not part of a cluster", "use redis:// instead of redis+cluster://")
_NOT_TLS: Final = _Diagnosis(
    "does not speak TLS on this port", "use redis:// instead of rediss://, or the port with TLS"
)
_CLIENT_CERTIFICATE: Final = _Diagnosis(
    "does not accept this client's certificate, or the lack of one",
    "set KONDUCTOR_REDIS_CERT_FILE and KONDUCTOR_REDIS_KEY_FILE",
)

_BY_CODE: Final[dict[str, _Diagnosis]] = {
    "ASK": _MOVING,
    "BUSY": _Diagnosis("is busy with a script or function", None, is_transient=True),
    "CLUSTERDOWN": _Diagnosis("belongs to a cluster that is down", "see what CLUSTER INFO says", is_transient=True),
    "DENIED": _Diagnosis("is in protected mode and serves its own host only", "set a password there, or bind it"),
    "LOADING": _Diagnosis("is loading its data", None, is_transient=True),
    "MASTERDOWN": _Diagnosis("is a replica that has lost its master", None, is_transient=True),
    "MISCONF": _Diagnosis(
        "takes no writes because it cannot save to disk", "see its log and its disk", is_transient=True
    ),
    "MOVED": _Diagnosis("has moved this namespace to another node", None, is_transient=True),
    "NOPERM": _RIGHTS,
    "NOREPLICAS": _Diagnosis("has too few replicas to take writes", "see its min-replicas-to-write", is_transient=True),
    "OOM": _Diagnosis(
        "is out of memory and takes no writes", "raise maxmemory or free memory; releases still work", is_transient=True
    ),
    "READONLY": _Diagnosis(
        "is a read-only replica", "point the URL at the master, or use redis+sentinel://", is_transient=True
    ),
    "TRYAGAIN": _MOVING,
    "UNBLOCKED": _Diagnosis("ended a blocked wait, most likely in a failover", None, is_transient=True),
}
"""By the first word of a server's error."""

_CODES: Final[dict[type, str]] = {
    exceptions.AskError: "ASK",
    exceptions.BusyLoadingError: "LOADING",
    exceptions.ClusterDownError: "CLUSTERDOWN",
    exceptions.MasterDownError: "MASTERDOWN",
    exceptions.MovedError: "MOVED",
    exceptions.NoPermissionError: "NOPERM",
    exceptions.OutOfMemoryError: "OOM",
    exceptions.ReadOnlyError: "READONLY",
    exceptions.TryAgainError: "TRYAGAIN",
    UnacknowledgedError: "NOREPLICAS",
    UnconfirmedError: "NOREPLICAS",
}
"""The code of each error class from whose text redis-py removes that first word."""

_BY_TEXT: Final[tuple[tuple[str, _Diagnosis], ...]] = (
    ("access a non local key", _MOVING),
    # Before AUTH a server refuses any command of more than ten words by closing the connection.
    ("unauthenticated", _NO_PASSWORD),
    ("Authentication required", _NO_PASSWORD),
    ("without any password", _Diagnosis("has no password set, but one was given", _PASSWORD)),
    ("The user executing the script can't", _RIGHTS),  # Redis 7.0
    ("ACL failure in script", _RIGHTS),  # Valkey 9
    ("cluster support disabled", _NO_CLUSTER),
    ("SELECT is not allowed in cluster mode", _Diagnosis("is a node of a cluster, which has no databases", "use /0")),
    (
        "DB index is out of range",
        _Diagnosis("has no database of that number", "see its setting `databases`, or use /0"),
    ),
    (
        "max number of clients reached",
        _Diagnosis("has as many clients as it takes", "raise its maxclients", is_transient=True),
    ),
    (
        "Too many open files",
        _Diagnosis(
            "gets no connection: this process has as many files open as it may", "raise `ulimit -n`", is_transient=True
        ),
    ),
    (
        "Too many connections",
        _Diagnosis(
            "is reached by as many connections as max_connections in the URL allows", "leave it out", is_transient=True
        ),
    ),
    (CLOSED, _Diagnosis("cannot be used: this client is closed", "create a new one")),
    (
        "Hostname mismatch",
        _Diagnosis(
            "has a certificate for another host",
            "use a host name that the certificate has, or ssl_check_hostname=false",
        ),
    ),
    (
        "IP address mismatch",
        _Diagnosis(
            "has a certificate without this address", "use a host name that it has, or ssl_check_hostname=false"
        ),
    ),
    ("certificate has expired", _Diagnosis("has a certificate that has expired", "renew it")),
    ("certificate is not yet valid", _Diagnosis("has a certificate that is not valid yet", "is the clock right here?")),
    (
        "CERTIFICATE_VERIFY_FAILED",
        _Diagnosis(
            "has a certificate that is not trusted here",
            "set KONDUCTOR_REDIS_CA_FILE to the CA that signed it; in a pod, set KONDUCTOR_REDIS_CA from the key "
            "ca.crt of the Secret konductor-connection",
        ),
    ),
    (
        "PROTOCOL_VERSION",
        _Diagnosis("speaks no version of TLS that this client takes", "see ssl_min_version in the URL"),
    ),
    ("_ALERT_", _CLIENT_CERTIFICATE),
    ("WRONG_VERSION_NUMBER", _NOT_TLS),
    ("RECORD_LAYER_FAILURE", _NOT_TLS),
)
"""By a part of the text of an error."""

_UNSUPPORTED: Final = re.compile(
    r"unknown (sub)?command|unsupported|command .*(not (allowed|available|supported)|disabled)", re.IGNORECASE
)
"""How servers and managed services refuse a command that they do not offer."""
_NEEDED_COMMAND: Final = re.compile(r"['`](FCALL|FUNCTION|CLUSTER)\b", re.IGNORECASE)
_SERVERS: Final = "it takes Redis 7.0 or newer, or Valkey, with Functions"
_NO_FUNCTIONS: Final = (
    "docs/deployments.md lists the services that have them; on such a server, allow the command (rename-command); "
    "for a Sentinel, use redis+sentinel://host:port/service"
)
_DENIED_COMMAND: Final = re.compile(r"no permissions to run the '([^']+)' command")
_DENIED_KEY: Final = re.compile(r"permissions to access .*(key|channel)")

_TLS_ALERT: Final = r"\x15"
"""The beginning of a TLS record, as an `InvalidResponse` quotes it."""


_REFUSAL: Final = re.compile(r"KONDUCTOR ([A-Z]+) (\S+)")
"""The refusal of a call by a function: a word, and the object that it is about."""


def _refusal(text: str) -> KonductorError | None:
    """Return the error for a call that a function has refused."""
    refusal = _REFUSAL.search(text)
    reason, name = refusal.groups() if refusal else ("", "")
    match reason:
        case "KEYED":
            run_hint = (
                ", or a run with --run, KONDUCTOR_RUN or run=" if Kind.parse(name.partition("/")[0]).opens else ""
            )
            return KeyNeeded(f"{name} is keyed, and no key was named", hint=f"name one, like {name}/KEY{run_hint}")
        case "NOTKEYED":
            unkeyed_name = "/".join(name.split("/", 2)[:2])
            return InvalidInput(
                f"{unkeyed_name} is not keyed", hint="leave out the key, or create the object anew with keyed"
            )
        case "KEYLIMIT":
            limit = keys_limit(Kind.parse(name.partition("/")[0]))
            return Denied(
                f"{name} has {limit:,} keys, the limit, and none can make room",
                hint="set or lower its keyTTL so that old keys are forgotten, or delete keys; if all are in use, wait",
            )
    return None


def translate(error: Exception, url: RedisUrl, *, managed: bool = False) -> KonductorError:
    """Return the Konductor error to raise for an error of a connection to the servers of `url`.

    `managed` says that the controller maintains the connection's settings. A wait then continues when the password is
    refused or the certificate is not trusted, because a new user or authority comes soon.
    """
    text = str(error)
    if refusal := _refusal(text):
        return refusal
    guest = (url.username or "").removeprefix(USER_PREFIX)
    is_namespace_user = guest != (url.username or "")
    if isinstance(error, NoPermissionError) and is_namespace_user and _DENIED_KEY.search(text):
        return NotShared(
            f"{_server_phrase(error, url)} does not allow this user to do that: it is that of namespace {guest}",
            hint=f"to use another namespace, have an administrator add {guest} to its annotation {SHARED_WITH}",
        )
    diagnosis = _diagnose(error, text, url)
    if isinstance(error, UnacknowledgedError):
        remedy = "check the replicas, or lower KONDUCTOR_MIN_REPLICAS"
        if isinstance(error, UnconfirmedError):
            witnesses = "Sentinels in the URL" if url.topology == "sentinel" else "cluster's masters"
            remedy = f"bring back the replicas, or a majority of the {witnesses}"
        hint = f"{remedy}; a repeated call counts once"
        diagnosis = _Diagnosis(f"may lose a write in a failover: {text}", hint, is_transient=True)
    is_login_refused = isinstance(error, AuthenticationError)
    if diagnosis is None and is_login_refused:
        diagnosis = _Diagnosis("refused the user name or password", _PASSWORD)
    if diagnosis is not None and is_login_refused and (url.password or "").endswith(("\n", "\r")):
        diagnosis = diagnosis._replace(hint="the password ends with a line break: leave that out")
    if diagnosis is not None:
        what = f"{_server_phrase(error, url)} {diagnosis.what}"
        is_repaired_soon = managed and (is_login_refused or "CERTIFICATE_VERIFY_FAILED" in text)
        return Unavailable(
            what, hint=diagnosis.hint, passing=diagnosis.is_transient or is_repaired_soon, forgotten=is_login_refused
        )
    if is_lost(error):
        return _unreachable(error, text, url)
    if isinstance(error, TooLongError) or "WRONGTYPE" in text:
        return Unreadable(f"Redis at {url.display} holds something else under a key of Konductor: {_short(text)}")
    return KonductorError(f"Redis at {url.display} answered: {_short(text)}")


def for_client(failure: KonductorError, *, is_fake: bool) -> KonductorError:
    """Return `failure`, with its hint adapted to a user's own redis-py client, which no URL or variable configures."""
    if is_fake and re.search(r"(does not know|unknown command) .?(FCALL|FUNCTION)", failure.message, re.IGNORECASE):
        failure.hint = "install fakeredis 2.40 or newer, with its extra lua"
    elif re.search(r"URL|KONDUCTOR_(REDIS|SENTINEL)|://", failure.hint or ""):
        failure.hint = "check the arguments of the redis-py client that Konductor was given"
    return failure


def _failed_address(error: Exception, url: RedisUrl) -> str:
    """Return the address of the cluster node or master that failed, or "" if the URL says as much."""
    server = getattr(error, "server", None)
    if url.topology not in {"cluster", "sentinel"} or server is None or (server,) == url.hosts:
        return ""
    host, port = server[0], server[1]
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"


def _server_phrase(error: Exception, url: RedisUrl) -> str:
    """Return the beginning of a message, "Redis at <address>", for the server that failed."""
    node = _failed_address(error, url)
    role = "a node of the cluster" if url.topology == "cluster" else "which the Sentinels name"
    return f"Redis at {node}, {role}," if node else f"Redis at {url.display}"


def _diagnose(error: Exception, text: str, url: RedisUrl) -> _Diagnosis | None:
    """Return the diagnosis of a known error, or None."""
    code = _code(error)
    if code in {"MOVED", "ASK"} and url.topology != "cluster":
        return _Diagnosis("is one node of a cluster", "use redis+cluster:// instead of redis://")
    if "unknown command" in text and "SENTINEL" in text.upper():
        return _Diagnosis("is not a Sentinel", "use redis:// for it, or name the Sentinels")
    is_unknown_command = not isinstance(error, NoPermissionError) and is_unsupported(error)
    needed_command = _NEEDED_COMMAND.search(text) if is_unknown_command else None
    if needed_command:
        command = needed_command[1].upper()
        what = f"does not know {command}, which Konductor needs"
        return _NO_CLUSTER if command == "CLUSTER" else _Diagnosis(f"{what}: {_SERVERS}", _NO_FUNCTIONS)
    if denied := _DENIED_COMMAND.search(text):
        what = f"does not allow this user to run {denied[1].upper()}"
        return _LACKS_FUNCTIONS if cannot_load(error) else _RIGHTS._replace(what=what)
    if isinstance(error, InvalidResponse) and _TLS_ALERT in text:
        return _Diagnosis("speaks TLS on this port", "use rediss:// instead of redis://")
    if isinstance(error, NoCredentialsError):
        return _Diagnosis(f"cannot be asked for anything: {text}")
    if isinstance(error, NoMasterError):
        return _no_master(error.problems, url)
    by_text = next((diagnosis for part, diagnosis in _BY_TEXT if part in text), None)
    return by_text or _BY_CODE.get(code)


def _no_master(problems: list[RedisError], url: RedisUrl) -> _Diagnosis:
    """Return why no Sentinel has named a master.

    `problems` has one error for each Sentinel that could not be reached, refused the request, or has promoted a replica
    without naming it.
    """
    if any(isinstance(problem, AuthenticationError) for problem in problems):
        return _Diagnosis(
            "has Sentinels that refuse the password, or the lack of one", "set KONDUCTOR_SENTINEL_PASSWORD"
        )
    if any(isinstance(problem, HiddenMasterError) for problem in problems):
        return _Diagnosis(
            "is in a failover, and no Sentinel names the new master to this user yet",
            "wait until the replicas follow it, or allow the Sentinels' user +sentinel|get-master-addr-by-name",
            is_transient=True,
        )
    if len(problems) >= len(url.hosts):
        return _Diagnosis(
            "has no Sentinel that answers", "are they running there, with TLS if the URL says so?", is_transient=True
        )
    name = url.service
    if not name:
        what = "has Sentinels that know no master, several, or one that is down"
        return _Diagnosis(what, "if there are several, name one in the URL: ?master_name=NAME", is_transient=True)
    return _Diagnosis(
        f"has no master for the service {name}: its Sentinels do not know it, or it is down",
        f"see what SENTINEL MASTER {name} says",
        is_transient=True,
    )


def _unreachable(error: Exception, text: str, url: RedisUrl) -> Unavailable:
    is_timeout = isinstance(error, TimeoutError | exceptions.TimeoutError)
    reason = "does not answer in time" if is_timeout else "cannot be reached"
    hint = "is it running, and is --redis-url or KONDUCTOR_REDIS_URL right?"
    if _failed_address(error, url) and error.server not in url.hosts:  # type: ignore[attr-defined]
        hint = "is it running, and can this client reach the addresses that the servers announce?"
    elif is_timeout and url.tls:
        hint = "is it running, and does it speak TLS on this port?"
    elif not url.tls and url.topology != "unix" and ("reset by peer" in text or "closed by server" in text):
        hint = "is it running? if its port is one for TLS, use rediss://"
    reason += f" ({_short(text)})" if text else ""
    return Unavailable(f"{_server_phrase(error, url)} {reason}", hint=hint, passing=True, answered=False)


def _short(text: str) -> str:
    line = " ".join(text.split())
    return line if len(line) <= 160 else line[:157] + "..."


# ------------------------------------------------------------ classification

_TRANSIENT_CODES: Final = {"CLUSTERDOWN", "MASTERDOWN", "NOREPLICAS", "READONLY"}
"""Codes of refusals that often end soon, like a lost or rejected connection: an election, a failover."""

_DEMOTED_CODES: Final = {"LOADING", "MASTERDOWN", "NOREPLICAS", "READONLY", "UNBLOCKED"}
"""Codes of refusals by a server that is a replica now, or may become one."""

_FULL: Final = ("max number of clients reached", "Too many connections", "Too many open files")
"""Parts of the errors for a connection beyond the server's maxclients, the URL's max_connections, or `ulimit -n`."""


def _code(error: BaseException) -> str:
    """Return the first word of a server's error, such as `READONLY`."""
    if "WAIT cannot be used with replica" in str(error):  # the master was demoted between a call and its WAIT
        return "READONLY"
    return _CODES.get(type(error)) or str(error).partition(" ")[0]


def is_lost(error: Exception) -> bool:
    """Return whether a connection could not be made, has broken or is silent."""
    lost_errors = OSError | exceptions.ConnectionError | exceptions.TimeoutError
    return isinstance(error, lost_errors) and not isinstance(error, AuthenticationError | exceptions.BusyLoadingError)


def is_transient(error: Exception) -> bool:
    """Return whether an error often ends soon, so that a call is retried."""
    is_lost_or_refused = isinstance(error, exceptions.ConnectionError | exceptions.TimeoutError)
    return is_lost_or_refused or _code(error) in _TRANSIENT_CODES or is_moving(error) or cannot_load(error)


def is_moving(error: Exception) -> bool:
    """Return whether the keys' slot is migrating to another server. Until it ends, functions run on neither server.

    ASK is not followed: a function needs all keys of its namespace, and the other server has only some of them.
    """
    return _code(error) in {"ASK", "TRYAGAIN"} or "access a non local key" in str(error)


def is_demoted(error: BaseException) -> bool:
    """Return whether the error shows that the server is a replica now, or may become one.

    After a failover by name or proxy, open connections still lead to such a server. New ones do not.
    """
    return _code(error) in _DEMOTED_CODES


def is_unsupported(error: object) -> bool:
    """Return whether a reply says that the server does not offer the command, or not to this user."""
    return isinstance(error, NoPermissionError) or (
        isinstance(error, exceptions.ResponseError)
        and bool(_UNSUPPORTED.search(str(error)))
        and "OOM" not in _code(error)
    )


def is_lasting_refusal(error: exceptions.ResponseError) -> bool:
    """Return whether repeating the refused command would not help, whatever words a managed service has for that."""
    return not (is_transient(error) or is_demoted(error) or _code(error) == "BUSY")


def lacks_functions(error: Exception) -> bool:
    """Return whether the server does not have this release's functions."""
    return "Function not found" in str(error)


def is_loaded_already(error: Exception) -> bool:
    """Return whether `FUNCTION LOAD` was refused because the server has that library, whose name has its version.

    That is no failure. With `REPLACE`, the library would forget when it was last called.
    """
    return "already exists" in str(error)


def cannot_load(error: Exception) -> bool:
    """Return whether the server does not let this user load functions. The controller will load them soon."""
    return isinstance(error, NoPermissionError) and "function|load" in str(error)


def is_full(error: Exception) -> bool:
    """Return whether a connection was refused because the server, the URL or this process allows no more of them."""
    return any(part in str(error) for part in _FULL)
