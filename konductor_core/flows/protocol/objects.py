"""Define, list, reset and delete objects of all kinds, and read their events.

An *epoch* identifies one life of an object, from its creation or reset to the next. A keyed object has an independent
copy for each *key*, such as tonight's date.
"""

from contextlib import suppress
from math import inf
from typing import TYPE_CHECKING, Any, Final, Literal, NamedTuple, cast

from konductor_core import models
from konductor_core.errors import InvalidInput, NotFound, Owned
from konductor_core.flows.protocol.named_fields import to_record, to_words
from konductor_core.flows.protocol.steps import Answer, Call, Command, Flow
from konductor_core.flows.protocol.unreadable import MISREAD, reads
from konductor_core.storage import keys as layout
from konductor_core.storage.functions import FUNCTIONS
from konductor_core.storage.keys import ObjectKeys
from konductor_core.storage.reply_codes import Code
from konductor_core.values.amounts import LEASED
from konductor_core.values.identity import Kind
from konductor_core.values.interruptions import reraise_interruption
from konductor_core.values.names import check_name, unescaped
from konductor_core.values.process import new_request_id, split_place

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from konductor_core.models import Event, GateSpec, Spec
    from konductor_core.values.identity import ObjectRef

__all__ = [
    "Defined",
    "absent",
    "call",
    "define",
    "delete",
    "events",
    "find",
    "keys_of",
    "list_objects",
    "reset",
    "resolve",
]

_MECHANISM: Final = {
    **dict.fromkeys((*LEASED, Kind.ONCE), "permit"),
    Kind.BARRIER: "barrier",
    Kind.WAITGROUP: "waitgroup",
    Kind.GATE: "gate",
}
"""Kind → the first word in the names of its Redis Functions."""

_CREATE: Final = {"barrier": " --expected N", "semaphore": " --permits N", "gate": " --condition TYPE/NAME"}
"""Kind → the options without which koncli cannot create it."""


class Defined(NamedTuple):
    """The result of defining an object."""

    action: Literal["created", "updated", "unchanged"]
    """What the call has done."""
    epoch: str
    """The ID of the object's present life; a reset or a new creation changes it."""
    owner: str
    """Who manages the definition."""


def keys_of(ref: ObjectRef) -> ObjectKeys:
    """Return the Redis keys of an object, or of one key of a keyed object."""
    return ObjectKeys(ref.namespace, Kind(ref.kind), ref.name, ref.key)


def absent(keys: ObjectKeys) -> NotFound:
    """Return the error for an object, or a key, that does not exist."""
    if keys.key:
        return NotFound(
            f"{keys.id} does not exist in namespace {keys.namespace}",
            hint="its first use creates it, and it is forgotten after its last",
        )
    create = f"koncli {keys.kind.key} create {keys.name}{_CREATE.get(keys.kind.key, '')}"
    hint = f"if its name and kind are right, create it: {create}"
    if keys.name == keys.kind.key:
        hint = f"if you wrote {keys.name}/NAME as its name, leave out the kind; else create it: {create}"
    return NotFound(f"{keys.id} does not exist in namespace {keys.namespace}", hint=hint)


def call(keys: ObjectKeys, verb: str, *args: str | int) -> Flow[Answer]:
    """Call the Redis Function that does `verb` to objects of this kind, such as `permit_reset`.

    One call ends at most a few thousand leases and waits, so it is repeated until it has ended all that it has to.
    """
    function = FUNCTIONS.get(f"{_MECHANISM[keys.kind]}_{verb}") or FUNCTIONS[f"latch_{verb}"]
    while True:
        answer: Answer = yield Call(function, keys.meta, args)
        if answer.reply[0] != Code.UNFINISHED:
            return answer


def find(keys: ObjectKeys, seconds: float = inf) -> Flow[ObjectKeys | None]:
    """Return the Redis keys to use for an object that a caller with a run has named. None if it does not exist yet.

    If the object is keyed, the run is its key. Otherwise the run is ignored.
    """
    epoch, keyed = yield Command(("HMGET", keys.meta, "epoch", "keyed"), seconds)
    if not epoch:
        return None
    return keys.of_run if keyed else keys.without_run


def resolve(ref: ObjectRef, run: str) -> Flow[ObjectRef]:
    """Return what `ObjectRef.in_run` does, after asking Redis whether the object is keyed."""
    if ref.in_run(run) == ref:
        return ref
    keys = yield from find(ObjectKeys(ref.namespace, Kind(ref.kind), ref.name, run=run))
    return ref if keys is None else ref._replace(key=keys.key)


def define(
    keys: ObjectKeys,
    spec: Spec,
    labels: Mapping[str, str] | None,
    owner: str,
    bound: Sequence[Mapping[str, str | int]] = (),
) -> Flow[Defined]:
    """Create the object, or update it to this spec. A new object begins with the `bound` leases of running pods.

    Raises `Owned` if that would change the object of a custom resource. Raises `InvalidInput` for labels that
    Kubernetes would refuse, for a key, which has the spec of its object, and if `keyed` or a `window` would be added or
    removed.
    """
    from konductor_core.models.storing import compact, encode_spec  # few programs define objects
    from konductor_core.values.labels import check_labels

    if keys.key:
        raise InvalidInput(f"{keys.id} is a key of {keys.parent.id}, and has its spec: define that")
    stored_labels, fields = compact(check_labels(labels)), encode_spec(spec)
    if keys.kind is Kind.GATE:
        # Other conditions void a gate's verdict, but the function can compare only texts. So tell it if the stored text
        # is just another spelling of the new conditions.
        stored = yield Command(("HGET", keys.meta, "conditions"))
        if stored and stored != fields["conditions"] and _means_same(stored, cast("GateSpec", spec), keys.namespace):
            fields["respells"] = stored
    answer = yield from call(keys, "define", owner, stored_labels, *to_words(fields, bound=bound))
    code, _, epoch, current = answer.reply
    if code == Code.OWNED:
        raise _owned(keys, "change")
    if code == Code.FIXED:
        was = "not keyed" if spec.keyed else "keyed"
        if isinstance(spec, models.SemaphoreSpec) and spec.keyed == (current == "keyed"):
            was = "limited by how many hold it" if spec.window_ms else "limited by how many start"
        raise InvalidInput(f"{keys.id} is {was}, and that cannot change", hint="delete it, and create it again")
    return Defined(cast("Any", str(code)), epoch, current)


def _means_same(stored: str, spec: GateSpec, namespace: str) -> bool:
    """Return whether the stored conditions of a gate mean the same as those of a spec. Unreadable ones do not."""
    from konductor_core.models.storing import decoder

    try:
        former = decoder(models.GateSpec)({"conditions": stored})
    except (InvalidInput, *MISREAD) as error:
        reraise_interruption(error)  # do not swallow what a signal handler has raised
        return False
    return former.conditions_hash(namespace) == spec.conditions_hash(namespace)


def _owned(keys: ObjectKeys, verb: str) -> Owned:
    """Return the error for an attempt to change or delete the object of a custom resource."""
    command = "edit" if verb == "change" else verb
    return Owned(
        f"{keys.id} belongs to a custom resource of the cluster",
        hint=f"{verb} it there: kubectl -n {keys.namespace} {command} {keys.kind.plural}.konductor.io {keys.name}",
    )


def delete(keys: ObjectKeys, owner: str, *, is_mirror: bool = False) -> Flow[bool]:
    """Delete the object; return False if there was none. Raises `Owned` for an object of a custom resource.

    `is_mirror` says that a user has deleted the resource that showed the object. A lock then keeps its holders for a
    new resource, as it does when any other resource is deleted.
    """
    options = ("mirror",) if is_mirror and not keys.kind.opens else ()
    answer = yield from call(keys, "delete", new_request_id(), owner, *options)
    if answer.reply[0] == Code.OWNED:
        raise _owned(keys, "delete")
    return bool(answer.reply[0] == Code.DELETED)


def reset(keys: ObjectKeys, detail: str = "") -> Flow[str]:
    """Start a new epoch of an object, and return it. The event in the history gets the `detail`. Raises `NotFound`."""
    answer = yield from call(keys, "reset", new_request_id(), detail)
    if answer.reply[0] == Code.ABSENT:
        raise absent(keys)
    return str(answer.reply[2])


def list_objects(namespace: str, kind: Kind | None) -> Flow[list[tuple[Kind, str]]]:
    """Return the kind and the name of every object of a namespace, sorted. Malformed entries in Redis are left out."""
    members = yield Command(("SMEMBERS", layout.index(namespace)))
    objects = []
    for member in members:
        kind_key, _, name = member.partition("/")
        with suppress(InvalidInput):
            if kind is None or kind_key == kind.key:
                objects.append((Kind.parse(kind_key), check_name(name)))
    return sorted(objects)


@reads
def events(keys: ObjectKeys, limit: int, since_id: str | None, *, of_keys: bool = False) -> Flow[list[Event]]:
    """Return the newest `limit` events, or the first `limit` after `since_id`, the oldest first.

    With `of_keys`, return the events that a keyed object keeps about the leases of all its keys.
    """
    return (yield from read_stream(keys.history if of_keys else keys.events, limit, since_id))


def read_stream(stream: str, limit: int, since_id: str | None = None) -> Flow[list[Event]]:
    """Return events as `events` does, from any stream that has some."""
    if since_id is None:
        rows = yield Command(("XREVRANGE", stream, "+", "-", "COUNT", limit))
        rows = rows[::-1]
    else:
        rows = yield Command(("XRANGE", stream, f"({since_id}", "+", "COUNT", limit))
    return [_event(row[0], row[1] if isinstance(row[1], dict) else to_record(row[1])) for row in rows]


def _event(entry_id: str, fields: dict[str, str]) -> Event:
    """Return the event of a stream's entry. The entry's ID begins with its time."""
    return models.Event(
        at_ms=int(entry_id.partition("-")[0]),
        id=entry_id,
        type=fields["type"],
        holder=fields.get("holder") or None,
        name=fields.get("name") or None,
        token=int(fields["token"]) if fields.get("token") else None,
        permits=int(fields["permits"]) if fields.get("permits") else None,
        key=unescaped(fields["key"]) if fields.get("key") else None,
        detail=fields.get("detail") or None,
        slots=tuple(fields.get("slots", "").split()),
        pod=split_place(fields.get("pod", "")).pod or None,
        waited_ms=int(fields["waited"]) if fields.get("waited") else None,
        limit=int(fields["limit"]) if fields.get("limit") else None,
        result=fields.get("result") or None,
        exit_code=int(fields["code"]) if fields.get("code") else None,
    )
