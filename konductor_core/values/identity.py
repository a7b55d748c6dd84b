"""Defines Konductor's API group, its kinds, and `ObjectRef`, the reference to an object of any kind."""

from enum import StrEnum
from typing import Final, NamedTuple, Self

from konductor_core.errors import InvalidInput, did_you_mean, quoted
from konductor_core.values.names import join_key, unescaped
from konductor_core.values.selectors import is_selector, selected_owner, selector_text

__all__ = ["API_VERSION", "GROUP", "VERSION", "Kind", "ObjectRef", "as_written"]

GROUP: Final = "konductor.io"
VERSION: Final = "v1"
API_VERSION: Final = f"{GROUP}/{VERSION}"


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
        """True for kinds that open, false for those that grant permits."""
        # To *open* is to let all waiters continue at once, as a barrier, wait group, gate or Once does.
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
_GRANTING: Final = frozenset(Kind) - _OPENING


class ObjectRef(NamedTuple):
    """A reference to an object in a cluster, or to one key of a keyed object."""

    kind: str
    """A `Kind` for objects of Konductor, or a name such as `Pod` for others."""
    namespace: str
    """The object's namespace."""
    name: str
    """The object's name."""
    key: str = ""
    """The key, which is any text; empty for the whole object."""

    def __str__(self) -> str:
        """Return `team-a/semaphore/x`."""
        return f"{self.namespace}/{self.id}"

    @property
    def id(self) -> str:
        """The name within the namespace: `semaphore/x`, or `barrier/x/2026-12-17` for a key."""
        if is_selector(self.name):
            namespace, slash, _ = self.kind.rpartition("/")  # `explain` has kinds such as `team-b/Job`
            return namespace + slash + join_key(selector_text(self.name), self.key)
        return f"{self.kind.lower()}/{self.target}"

    @property
    def target(self) -> str:
        """The name as koncli takes it after the kind: `x`, or `x/2026-12-17` for a key."""
        return join_key(self.name, self.key)

    @property
    def parent(self) -> Self:
        """The object itself, without a key."""
        return self._replace(key="") if self.key else self

    def in_run(self, run: str, *, is_keyed: bool = True) -> Self:
        """Return the object that a pod means by this reference, given the pod's run, such as tonight's date.

        The run is the default key of a keyed barrier, wait group, gate or Once, and never that of a lock. If it is
        unknown whether the object is keyed, leave out `is_keyed`: the result is then the key that the pod would use.
        """
        if self.key or not is_keyed or self.kind in _GRANTING:
            return self
        return self._replace(key=run)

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


def as_written(ref: ObjectRef) -> ObjectRef:
    """Return the reference for a text that shows kind and name apart. A selector by owner becomes its CronJob."""
    owner = selected_owner(ref.name)
    return ref._replace(kind=ref.kind.removesuffix("Job") + "CronJob", name=owner) if owner else ref
