"""API group, kinds, rules for names, and the identity of the caller.

Every name passes one of the `check_*` functions before it reaches Redis. Each returns its argument, or raises
`InvalidInput` with the value and the remedy.
"""

from __future__ import annotations

import os
import re
from enum import StrEnum
from typing import TYPE_CHECKING, Final, NamedTuple, Self

from konductor_core.errors import InvalidInput, did_you_mean, quoted

if TYPE_CHECKING:
    from collections.abc import Mapping

__all__ = [
    "API_VERSION",
    "GROUP",
    "VERSION",
    "Kind",
    "ObjectRef",
    "Owner",
    "arrival_id",
    "arrival_name",
    "base_holder",
    "check_count",
    "check_holder",
    "check_key",
    "check_name",
    "check_namespace",
    "check_priority",
    "check_text",
    "deployment_of",
    "is_shared",
    "join_key",
    "namespace",
    "new_request_id",
    "owner",
    "random_suffix",
    "read",
    "split_key",
    "split_place",
    "unescaped",
    "workload_of",
    "workloads_of",
]

GROUP: Final = "konductor.io"
VERSION: Final = "v1"
API_VERSION: Final = f"{GROUP}/{VERSION}"

NAME_MAX: Final = 253
LABEL_MAX: Final = 63
HOLDER_MAX_BYTES: Final = 253
TEXT_MAX: Final = 1_000
COUNT_MAX: Final = 1_000_000
PRIORITY_MAX: Final = 1000

NAME_PATTERN: Final = r"[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*"
LABEL_PATTERN: Final = r"[a-z0-9]([-a-z0-9]*[a-z0-9])?"
_NAME: Final = re.compile(NAME_PATTERN)
_LABEL: Final = re.compile(LABEL_PATTERN)
_MISREAD: Final = re.compile(r"[\x00-*,:-?\[-^`{-}\x7F]")
"""The characters of a key that a reference has as `%XX`. Shells, annotations and Redis keys give them a meaning.

They are all ASCII characters but letters, digits and `-._~+@/`. The opposite set takes long to compile.
"""
_ESCAPE: Final = re.compile(rb"%([0-9A-Fa-f]{2})?")

SERVICE_ACCOUNT_NAMESPACE: Final = "/var/run/secrets/kubernetes.io/serviceaccount/namespace"
MOUNTINFO: Final = "/proc/self/mountinfo"
_POD_MOUNT: Final = re.compile(r"/pods/([0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12})(?:/|$)")
_KUBELET_FILES: Final = {"/etc/hosts", "/dev/termination-log"}


class Kind(StrEnum):
    """The eight kinds. The value is the kind in manifests."""

    BARRIER = "Barrier"
    SEMAPHORE = "Semaphore"
    LEASE = "Lease"
    MUTEX = "Mutex"
    RWMUTEX = "RWMutex"
    ONCE = "Once"
    WAITGROUP = "WaitGroup"
    GATE = "Gate"

    @property
    def key(self) -> str:
        """The kind in Redis keys and koncli commands: `rwmutex`."""
        return self.value.lower()

    @property
    def plural(self) -> str:
        """The resource's name in the Kubernetes API: `rwmutexes`."""
        return self.key + ("es" if self is Kind.MUTEX or self is Kind.RWMUTEX else "s")

    @property
    def short(self) -> str:
        """The short name: `rwm`."""
        return _SHORT[self]

    @property
    def opens(self) -> bool:
        """True for kinds that open, false for those that grant permits. A run is the default key of what opens."""
        return self in _OPENING

    @classmethod
    def parse(cls, text: str) -> Kind:
        """Return the kind for a kind, plural or short name in any case. Raises `InvalidInput`."""
        if kind := _KINDS.get(text.lower()):
            return kind
        guess = did_you_mean(text, [*(kind.value for kind in cls), *(kind.plural for kind in cls)])
        remedy = f"did you mean {guess}?" if guess else "choose one of " + ", ".join(kind.value for kind in cls)
        raise InvalidInput(f"kind {quoted(text)} is unknown: {remedy}")


_SHORT: Final = dict(zip(Kind, ("bar", "sem", "kl", "mtx", "rwm", "once", "wg", "gate"), strict=True))
_KINDS: Final = {word: kind for kind in Kind for word in (kind.key, kind.plural, kind.short)}
_OPENING: Final = frozenset({Kind.BARRIER, Kind.ONCE, Kind.WAITGROUP, Kind.GATE})


class ObjectRef(NamedTuple):
    """A reference to an object in a cluster, or to one key of a keyed object.

    `kind` is a `Kind` for objects of Konductor, or a name such as `Pod` for others. `key` is empty, or any text.
    """

    kind: str
    namespace: str
    name: str
    key: str = ""

    def __str__(self) -> str:
        """Return `team-a/semaphore/x`."""
        return f"{self.namespace}/{self.id}"

    @property
    def id(self) -> str:
        """The name within the namespace: `semaphore/x`, or `barrier/x/2026-12-17` for a key."""
        return f"{self.kind.lower()}/{self.target}"

    @property
    def target(self) -> str:
        """The name as koncli takes it after the kind: `x`, or `x/2026-12-17` for a key."""
        return join_key(self.name, self.key)

    @property
    def parent(self) -> Self:
        """The object itself, without a key."""
        return self._replace(key="") if self.key else self

    def to_dict(self) -> dict[str, str]:
        """Return the first fields of each JSON document about an object: kind, name, key if it has one, namespace."""
        key = {"key": self.key} if self.key else {}
        return {"kind": str(self.kind), "name": self.name, **key, "namespace": self.namespace}

    def relative_to(self, namespace: str) -> str:
        """Return `semaphore/x` for an object of this namespace, else `team-a/semaphore/x`."""
        return self.id if self.namespace == namespace else str(self)

    @classmethod
    def parse(cls, text: str, namespace: str = "default") -> Self:
        """Parse `semaphore/x`, `barrier/x/2026-12-17`, or either behind a namespace: `team-a/semaphore/x`.

        The key is everything after the name. `namespace` is the default. Raises `InvalidInput`.
        """
        first, _, rest = text.partition("/")
        if first and first.lower() not in _KINDS and "/" in rest:
            namespace, text = first, rest
        kind, _, target = text.partition("/")
        name, slash, key = target.partition("/")
        if not (kind and name) or (slash and not key):
            raise InvalidInput(f"object {quoted(text)} is not valid: write kind/name, for example semaphore/builds")
        return cls(Kind.parse(kind), namespace, name, unescaped(key))


# ------------------------------------------------------------------------ keys


def join_key(name: str, key: str) -> str:
    """Return name and key as references have them: `x/feature/login%20page`, or the name alone without a key."""
    return f"{name}/{_MISREAD.sub(_escape, key)}" if key else name


def split_key(target: str, what: str = "name") -> tuple[str, str]:
    """Return the checked name and key of `x` or `x/2026-12-17`; an empty key for the former. Raises `InvalidInput`."""
    name, slash, key = target.partition("/") if isinstance(target, str) else (target, "", "")
    check_name(name, what)
    what += f" {quoted(name)}: key"
    return name, check_key(unescaped(key, what), what) if slash else ""


def _escape(match: re.Match[str]) -> str:
    return f"%{ord(match[0]):02X}"


def unescaped(key: str, what: str = "key") -> str:
    """Return a key from a reference, where `%XX` is a byte of it. Raises `InvalidInput`."""
    if "%" not in key:
        return key

    def byte(match: re.Match[bytes]) -> bytes:
        if match[1] is None:
            raise InvalidInput(f"{what} {quoted(key)} has a % without two hexadecimal digits: write % as %25")
        return bytes([int(match[1], 16)])

    try:
        return _ESCAPE.sub(byte, key.encode(errors="surrogatepass")).decode()
    except UnicodeDecodeError:
        raise InvalidInput(f"{what} {quoted(key)} has %XX that are not UTF-8") from None


def _check_text(value: str, what: str) -> None:
    if not isinstance(value, str):
        raise InvalidInput(f"{what} {quoted(value)} is not text: put it in quotes")


def check_name(value: str, what: str = "name") -> str:
    """Return `value` if it is an RFC 1123 subdomain: the name of an object."""
    _check_text(value, what)
    if len(value) > NAME_MAX:
        raise InvalidInput(f"{what} {quoted(value)} is too long: use at most {NAME_MAX} characters")
    if not _NAME.fullmatch(value):
        raise InvalidInput(
            f"{what} {quoted(value)} is not valid: use lower-case letters, digits, '-' and '.', "
            "beginning and ending with a letter or digit"
        )
    return value


def check_namespace(value: str, what: str = "namespace") -> str:
    """Return `value` if it is an RFC 1123 label."""
    _check_text(value, what)
    if len(value) > LABEL_MAX:
        raise InvalidInput(f"{what} {quoted(value)} is too long: use at most {LABEL_MAX} characters")
    if not _LABEL.fullmatch(value):
        raise InvalidInput(
            f"{what} {quoted(value)} is not valid: use lower-case letters, digits and '-', "
            "beginning and ending with a letter or digit"
        )
    return value


def check_holder(value: str, what: str = "holder") -> str:
    """Return `value` if it can name a holder or an arrival: printable text of 1 to 253 bytes of UTF-8."""
    _check_text(value, what)
    if not value:
        raise InvalidInput(f"{what} is empty: give it a name, for example the pod's")
    if len(value) > HOLDER_MAX_BYTES or len(value.encode(errors="surrogatepass")) > HOLDER_MAX_BYTES:
        raise InvalidInput(f"{what} {quoted(value)} is too long: use at most {HOLDER_MAX_BYTES} bytes")
    if not value.isprintable():
        raise InvalidInput(f"{what} {quoted(value)} is not valid: leave out line breaks and other control characters")
    if value != value.strip():
        raise InvalidInput(f"{what} {quoted(value)} is not valid: leave out the space at its beginning or end")
    return value


def check_key(value: str, what: str = "key") -> str:
    """Return `value` if it can be a key of a keyed object: printable text of 1 to 253 bytes of UTF-8."""
    if value == "":
        raise InvalidInput(f"{what} is empty: write what it stands for, for example a date or a customer")
    return check_holder(value, what)


def check_text(value: str, what: str) -> str:
    """Return `value` if it is text of at most 1,000 characters."""
    _check_text(value, what)
    if len(value) > TEXT_MAX:
        raise InvalidInput(f"{what} {quoted(value)} is too long: use at most {TEXT_MAX} characters")
    return value


def check_count(value: int, what: str, minimum: int, maximum: int = COUNT_MAX) -> int:
    """Return `value` if it is a whole number from `minimum` to `maximum`."""
    if not isinstance(value, int) or isinstance(value, bool):
        raise InvalidInput(f"{what} {quoted(value)} is not a whole number: use one from {minimum} to {maximum}")
    if not minimum <= value <= maximum:
        raise InvalidInput(f"{what} {quoted(value)} is out of range: use a number from {minimum} to {maximum}")
    return value


def check_priority(value: int) -> int:
    """Return `value` if it is a whole number from -1000 to 1000. Higher priorities are served first."""
    return check_count(value, "priority", -PRIORITY_MAX, PRIORITY_MAX)


def new_request_id() -> str:
    """Return a new request ID: 32 hexadecimal digits."""
    return os.urandom(16).hex()


def random_suffix() -> str:
    """Return ten random hexadecimal digits for names that must be unique on a host."""
    return os.urandom(5).hex()


def base_holder(env: Mapping[str, str]) -> str:
    """Return the default holder, before any suffix: a name from the environment, else the host's.

    In a pod the host's name is followed by the pod's uid, because pods with `hostNetwork` have the name of their node.
    """
    if value := _named_holder(env):
        return value
    host, uid = env.get("HOSTNAME") or os.uname().nodename or "localhost", owner(env).uid
    return check_holder(f"{host}/{uid}" if uid else host, "the host's name")


def is_shared(env: Mapping[str, str]) -> bool:
    """Return whether `base_holder` is the name of a host outside Kubernetes, which all its processes share."""
    return not (_named_holder(env) or owner(env).uid or env.get("KUBERNETES_SERVICE_HOST"))


def _named_holder(env: Mapping[str, str]) -> str:
    return _first(env, "KONDUCTOR_HOLDER", "KONDUCTOR_HOLDER_ID", "KONDUCTOR_POD_NAME", "POD_NAME")


def _first(env: Mapping[str, str], *variables: str) -> str:
    """Return the value of the first variable that is set, checked as a holder's name. Return nothing if none is."""
    return next((check_holder(env[variable], variable) for variable in variables if env.get(variable)), "")


def arrival_id(env: Mapping[str, str], holder: str) -> str:
    """Return the caller's arrival ID at barriers: KONDUCTOR_ARRIVAL_ID, else `holder`."""
    if value := env.get("KONDUCTOR_ARRIVAL_ID"):
        return check_holder(value, "KONDUCTOR_ARRIVAL_ID")
    return holder


def arrival_name(env: Mapping[str, str], arrival: str) -> str:
    """Return the name under which people know the caller's own arrival: that of its Job or pod. Else return nothing."""
    is_own = arrival == env.get("KONDUCTOR_ARRIVAL_ID")
    return _first(env, "KONDUCTOR_ARRIVAL_NAME") if is_own else ""


def namespace(env: Mapping[str, str], context: str | None = None) -> str:
    """Return the caller's namespace: environment, service account, kubeconfig's current context, `default`.

    With a `context` of kubeconfig, the service account does not count.
    """
    for variable in ("KONDUCTOR_NAMESPACE", "KONDUCTOR_POD_NAMESPACE", "POD_NAMESPACE"):
        if value := env.get(variable):
            return check_namespace(value, variable)
    if not context and (value := read(SERVICE_ACCOUNT_NAMESPACE).strip()):
        return check_namespace(value, SERVICE_ACCOUNT_NAMESPACE)
    from konductor_core.values.kubeconfig import find_context

    found = find_context(env, context)
    if found and found.namespace:
        return check_namespace(found.namespace, f"the namespace of kubeconfig's context {found.name}")
    return "default"


class Owner(NamedTuple):
    """The pod that holds a lease. Its fields are empty outside pods.

    There, `within` is the holder of the `koncli exec` that runs this process, if any: it cannot release before that.
    """

    pod: str = ""
    uid: str = ""
    node: str = ""
    within: str = ""

    @property
    def place(self) -> str:
        """The pod or, after a slash, the outer holder, as Redis records one of them."""
        return self.pod or (f"/{self.within}" if self.within else "")


def split_place(place: str) -> tuple[str, str]:
    """Return the pod and the outer holder of a recorded place; one of them is empty."""
    return ("", place[1:]) if place.startswith("/") else (place, "")


_DEPLOYED: Final = re.compile(
    r"(.+)-(?!\d+-)[bcdfghjklmnpqrstvwxz2456789]{8,10}-[bcdfghjklmnpqrstvwxz2456789]{5}"  # digits are a CronJob's time
)
_GENERATED: Final = re.compile(r"(.+)-[bcdfghjklmnpqrstvwxz2456789]{5}")
"""Names that Kubernetes has generated: their letters make no words."""


def deployment_of(pod: str) -> str:
    """Return the Deployment that a pod's name shows, such as `shop` for `shop-7d9c5b8f64-x7k2p`, or nothing."""
    match = _DEPLOYED.fullmatch(pod)
    return match[1] if match else ""


def workload_of(pod: str) -> str:
    """Return the Deployment or Job that a pod's name shows, such as `load` for `load-x7k2p`, else the pod itself."""
    match = _DEPLOYED.fullmatch(pod) or _GENERATED.fullmatch(pod)
    return match[1] if match else pod


def workloads_of(pod: str) -> list[str]:
    """Return the names that a pod's workload may have: also without an index, and without the time of a CronJob."""
    names = [workload_of(pod)]
    while (parts := names[-1].rpartition("-"))[0] and parts[2].isdecimal():
        names.append(parts[0])
    return names


def owner(env: Mapping[str, str]) -> Owner:
    """Return the pod of this process, from the environment and the pod's mounts."""
    pod = _first(env, "KONDUCTOR_POD_NAME", "POD_NAME")
    return Owner(
        pod=pod,
        within="" if pod else _first(env, "KONDUCTOR_WITHIN"),
        uid=_first(env, "KONDUCTOR_POD_UID", "POD_UID") or _mounted_pod_uid(read(MOUNTINFO)),
        node=_first(env, "KONDUCTOR_NODE_NAME", "NODE_NAME"),
    )


def _mounted_pod_uid(mountinfo: str) -> str:
    """Return the pod's UID from the host path of a file that the kubelet mounts into every container, or nothing.

    Other mounts are not read: a process on the node itself sees those of every pod.
    """
    for line in mountinfo.splitlines():
        fields = line.split(" ")
        if len(fields) > 4 and fields[4] in _KUBELET_FILES and (match := _POD_MOUNT.search(fields[3])):
            return match[1]
    return ""


def read(path: str) -> str:
    """Return a file's text, or nothing if it cannot be read."""
    try:
        with open(path, encoding="utf-8", errors="replace") as file:  # noqa: PTH123 - pathlib is slow to import
            return file.read()
    except OSError:
        return ""
