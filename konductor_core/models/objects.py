"""The models that all kinds share: the common fields of a status, the waiters at a latch, and events.

A *latch* is a barrier, wait group, gate or Once: an object that opens for all its waiters at once. An *epoch*
identifies one life of an object, from its creation or reset to the next.
"""

from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, ClassVar

from konductor_core.models.base import Column, Model, count, duration, internal, mapping, moment, slot_names, text
from konductor_core.models.storing import restored
from konductor_core.values.identity import Kind, ObjectRef

if TYPE_CHECKING:
    from collections.abc import Mapping

    from konductor_core.models.base import Spec

__all__ = ["Event", "Listener", "Missing", "Named", "Status", "named"]


@dataclass(frozen=True, slots=True, kw_only=True)
class Status(Model):
    """The fields that the status of every kind has.

    An `epoch` is one life of the object, from its creation or reset on. `now_ms` is the server's time of the snapshot.
    """

    kind: ClassVar[Kind]
    """The kind of the object."""
    columns: ClassVar[tuple[Column, ...]]
    """What `kubectl get` shows of the kind."""

    name: str = field(metadata=text("Name of the object."))
    key: str = field(default="", metadata=text("For a keyed object, the key that this status describes.", sparse=True))
    namespace: str = field(metadata=text("Namespace of the object."))
    epoch: str = field(
        metadata=text("The epoch of the object. A new epoch starts with nothing held and nothing arrived.") | restored()
    )
    owner: str = field(metadata=text("The owner: cr/<uid> for a custom resource, cr/inherited, or cli."))
    labels: Mapping[str, str] = field(default_factory=dict, metadata=mapping("Labels of the object."))
    created_ms: int = field(metadata=moment("The time at which this epoch began.", name="createdAt") | restored())
    now_ms: int = field(metadata=moment("The server's time of this snapshot.", name="observedAt"))
    next_change_ms: int = field(metadata=internal())
    """The milliseconds until the status changes without a call, as when a lease expires; -1 if it will not."""

    @property
    def ref(self) -> ObjectRef:
        """Kind, namespace and name of the object, and its key."""
        return ObjectRef(self.kind, self.namespace, self.name, self.key)

    if TYPE_CHECKING:

        @property
        def spec(self) -> Spec:
            """The spec, a field of every kind's status."""

        @property
        def phase(self) -> str:
            """The phase, which every kind's status has."""

    def to_dict(self) -> dict[str, Any]:
        """Return the flat JSON of `koncli KIND status`: kind, name, namespace, the kind's summary, all other fields."""
        document = Model.to_dict(self)
        head = {"kind": str(self.kind)}
        head |= {name: document.pop(name) for name in ("name", "key", "namespace") if name in document}
        tail = {
            name: document.pop(name) for name in ("labels", "epoch", "owner", "counters", "createdAt", "observedAt")
        }
        return head | self._summary() | document | tail

    def _summary(self) -> dict[str, Any]:
        """Return the derived fields, under JSON names."""
        return {}


@dataclass(frozen=True, slots=True, kw_only=True)
class Listener(Model):
    """A waiter that listens until an object opens, and stands in no queue."""

    holder: str = field(metadata=text("The holder that waits."))
    pod: str = field(default="", metadata=text("The pod of the waiter.", sparse=True))
    within: str = field(
        default="", metadata=text("Outside pods, the holder of the enclosing koncli exec.", sparse=True)
    )
    process: str = field(default="", metadata=text("Outside pods, the Python process that has asked.", sparse=True))
    since_ms: int = field(metadata=moment("The start time."))
    request: str = field(metadata=text("The ID of the request."))


class Named:
    """Adds `shown` to models of arrivals and members, which have an ID and perhaps a name."""

    __slots__ = ()

    if TYPE_CHECKING:
        id: str
        name: str

    @property
    def shown(self) -> str:
        """The name under which people know it, else the ID."""
        return self.name or self.id


def named() -> dict[str, Any]:
    """Describe the name of an arrival or a member."""
    return text("The name of its Job, with the index, or of its pod.", sparse=True)


@dataclass(frozen=True, slots=True)
class Missing(Named, Model):
    """A pod that is known to arrive, or to be done at its end, by its annotations."""

    id: str = field(metadata=text("The arrival ID."))
    name: str = field(default="", metadata=named())


@dataclass(frozen=True, slots=True, kw_only=True)
class Event(Model):
    """One entry of an object's bounded history, in the server's order of `id`."""

    at_ms: int = field(metadata=moment("The time of the event."))
    id: str = field(metadata=text("The position in the history."))
    type: str = field(metadata=text("The type of the event."))
    key: str | None = field(default=None, metadata=text("The key of the object that it is about.", sparse=True))
    holder: str | None = field(default=None, metadata=text("The holder or the arrival.", sparse=True))
    name: str | None = field(
        default=None, metadata=text("The Job or pod that arrived, or the pod that waited.", sparse=True)
    )
    token: int | None = field(default=None, metadata=count("The fencing token of the grant."))
    permits: int | None = field(default=None, metadata=count("The number of permits."))
    detail: str | None = field(default=None, metadata=text("Further details.", sparse=True))
    slots: tuple[str, ...] = field(default=(), metadata=slot_names("The slots of the grant."))
    pod: str | None = field(default=None, metadata=text("The pod of the grant, unless it is the holder.", sparse=True))
    waited_ms: int | None = field(default=None, metadata=duration("The wait before the grant, if there was one."))
    limit: int | None = field(default=None, metadata=count("The permits of the key at the time of the grant."))
    result: str | None = field(default=None, metadata=text("Of a command: succeeded, failed or stopped.", sparse=True))
    exit_code: int | None = field(default=None, metadata=count("The exit code of that command."))

    @property
    def order(self) -> tuple[int, ...]:
        """A key that sorts events by time, and those of one millisecond as they happened."""
        return tuple(map(int, self.id.split("-")))

    @property
    def until_ms(self) -> int | None:
        """The end of the lease that was granted, renewed or has expired; None for other events."""
        if self.type == "overdue":  # its detail is a duration
            return None
        return self._moment() if self.token or self.type in {"expired", "lapsed"} else None

    @property
    def since_ms(self) -> int | None:
        """The start of a wait that the opening or failure of its object has ended; None for other events."""
        return self._moment() if self.type == "waited" else None

    def _moment(self) -> int | None:
        """Return the time in the event's `detail`, if that is a time."""
        detail = self.detail or ""
        return int(detail) if detail.isdecimal() and len(detail) < 15 else None

    @property
    def who(self) -> str:
        """The holder or, of an arrival or a waiter, the name under which people know it."""
        return self.name or self.holder or ""
