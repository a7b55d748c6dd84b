"""Read the data that explains waits.

`koncli explain` reads the objects of a namespace once, while `top` and the web UI follow them. All three then call
`complete`, which reads everything else that a diagnosis needs.
"""

from __future__ import annotations

from contextlib import suppress
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Any, Final

from konductor_core.conditions.evaluate import references
from konductor_core.errors import InvalidInput, NotFound, Unavailable, Unreadable
from konductor_core.flows.maintenance import election
from konductor_core.flows.maintenance.guests import hosts
from konductor_core.flows.maintenance.pod_notes import unknown_among
from konductor_core.flows.protocol.named_fields import rows_of, to_record
from konductor_core.flows.protocol.objects import events, list_objects
from konductor_core.flows.protocol.steps import Call, Flow
from konductor_core.flows.reading import gated_pods, idle, origins, shortages
from konductor_core.flows.reading.idle import IdleWork
from konductor_core.flows.reading.obstacles import Obstacle, parse, read_refused
from konductor_core.flows.reading.snapshots import READERS, listeners_of, read_keys, waiters_of
from konductor_core.models import BarrierStatus, GateStatus, MutexStatus, PermitStatus, WaitGroupStatus
from konductor_core.storage import keys as layout
from konductor_core.storage.functions import FUNCTIONS
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.holds import HoldEnd
from konductor_core.values.identity import Kind, ObjectRef

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from konductor_core.flows.reading.gated_pods import GatedPod
    from konductor_core.flows.reading.shortages import Shortage
    from konductor_core.models import Listener, Status, Waiter
    from konductor_core.values.awaited_pods import AwaitedPod
    from konductor_core.values.origins import Origin

__all__ = [
    "OBJECTS_READ",
    "NamespaceSnapshot",
    "WaitNotes",
    "complete",
    "named_object",
    "read_failed_waits",
    "read_namespace_snapshot",
    "read_object",
    "read_wait_notes",
    "read_with_hosts",
]

OBJECTS_READ: Final = 2_000
"""The limit of objects that are read. `NamespaceSnapshot.unread` counts the others."""

WAITERS_READ: Final = 1_000
"""The limit of waiters that are read of each object."""

KEYS_READ: Final = 200
"""The limit of keys in use that are read of each object, the busiest first."""

LATEST_READ: Final = 100
"""The limit of keys that were used last and are searched for failures, for which nothing need wait."""

ITEMS_READ: Final = 500
"""The limit of holders, arrivals or members that are read of each key."""

PODS_CHECKED: Final = 100
"""The limit of holders of which Redis is asked if their pods are known, each in one call."""


@dataclass(frozen=True, slots=True)
class WaitNotes:
    """The waiters for objects that do not exist: queues in serving order, and waiters for a latch.

    `obstacles` keep pods from starting, or from being created. `shortages` keep holds from going on. `gated` are
    the pods whose `wait-for` is not met.
    """

    now_ms: int = 0
    waiters: dict[ObjectRef, tuple[Waiter, ...]] = field(default_factory=dict)
    listeners: dict[ObjectRef, tuple[Listener, ...]] = field(default_factory=dict)
    obstacles: tuple[Obstacle, ...] = ()
    shortages: tuple[Shortage, ...] = ()
    idle: IdleWork = field(default_factory=IdleWork)
    gated: tuple[GatedPod, ...] = ()


@dataclass(frozen=True, slots=True)
class NamespaceSnapshot:
    """The objects of a namespace. Each snapshot is consistent, but they were read one after the other.

    `failed_waits` has the failed objects by the pods whose waits have ended there. `hosts` are the namespaces that are
    shared with this one. `unknown_pods` are the uids of holders that are no known pods of the cluster. Only those
    are checked that have no TTL, or keep others waiting.
    """

    namespace: str
    statuses: tuple[Status, ...]
    notes: WaitNotes = WaitNotes()
    unread: int = 0
    failed_waits: dict[str, ObjectRef] = field(default_factory=dict)
    hosts: tuple[NamespaceSnapshot, ...] = ()
    unknown_pods: frozenset[str] = frozenset()
    origins: dict[str, Origin] = field(default_factory=dict)
    missing_controller: str = ""
    """The namespace of the controllers, if none of them leads."""
    awaited_pods: dict[ObjectRef, tuple[AwaitedPod, ...]] = field(default_factory=dict)
    """By awaited Job, workload or Service. Redis does not have them: koncli adds them if it may read the cluster."""
    cluster_names: dict[tuple[str, str], tuple[str, ...]] = field(default_factory=dict)
    """By namespace and kind, the names that exist where an awaited one does not. koncli adds them from the cluster."""


def read_namespace_snapshot(
    namespace: str, first: ObjectRef | None = None, guest_locks: Sequence[ObjectRef] = ()
) -> Flow[NamespaceSnapshot]:
    """Read the objects of a namespace, and keys that are in use. `first` comes before all others.

    `guest_locks` are what a guest's failed work acquires. Raises `Unavailable`.
    """
    snapshot = yield from _read_objects(namespace, first)
    return (yield from _complete_namespace(snapshot, guest_locks))


def read_with_hosts(namespace: str, what: str = "") -> Flow[NamespaceSnapshot]:
    """Read a namespace and its hosts. `what` may name an object that comes first. Raises `Unavailable`."""
    snapshot = yield from _read_objects(namespace, named_object(what, namespace))
    return (yield from complete(snapshot, what))


def complete(snapshot: NamespaceSnapshot, what: str = "") -> Flow[NamespaceSnapshot]:
    """Add all that a diagnosis needs to a snapshot with the results of `read_object`. Raises `Unavailable`."""
    snapshot = yield from _complete_namespace(snapshot)
    shared = yield from read_hosts(snapshot.namespace, what, _locks_of_failures(snapshot.statuses))
    barriers = [ref for host in shared for ref in _behind_holds(host.statuses)]
    idle_keys = yield from _read_idle_keys(snapshot.statuses, barriers)
    vacancy = yield from election.read_vacancy(snapshot.notes.now_ms)
    return replace(snapshot, statuses=(*snapshot.statuses, *idle_keys), hosts=tuple(shared), missing_controller=vacancy)


def _read_objects(namespace: str, first: ObjectRef | None) -> Flow[NamespaceSnapshot]:
    found = yield from list_objects(namespace, None)
    found.sort(key=lambda each: first is None or each != (first.kind, first.name))
    statuses: list[Status] = []
    unread = max(0, len(found) - OBJECTS_READ)
    for kind, name in found[:OBJECTS_READ]:
        ref = ObjectRef(kind, namespace, name)
        with suppress(NotFound):  # deleted since it was listed
            read, more = yield from read_object(ref, first.key if first and first.parent == ref else "")
            statuses += read
            unread += more
    return NamespaceSnapshot(namespace, tuple(statuses), unread=unread)


def _complete_namespace(snapshot: NamespaceSnapshot, guest_locks: Sequence[ObjectRef] = ()) -> Flow[NamespaceSnapshot]:
    namespace, statuses = snapshot.namespace, list(snapshot.statuses)
    statuses += yield from _read_idle_keys(statuses, [*_behind_gates(statuses), *_behind_holds(statuses)])
    contested = _contested(statuses, [*_locks_of_failures(statuses), *guest_locks])
    statuses += yield from _read_idle_keys(statuses, contested)
    notes = yield from read_wait_notes(namespace)
    statuses += yield from _read_idle_keys(statuses, [unmet.check.ref for pod in notes.gated for unmet in pod.unmet])
    failed_waits = yield from read_failed_waits(statuses)
    unknown = yield from unknown_among(namespace, _pods_in_the_way(statuses)[:PODS_CHECKED])
    pods = yield from origins.read(namespace)
    return NamespaceSnapshot(namespace, tuple(statuses), notes, snapshot.unread, failed_waits, (), unknown, pods)


def _behind_gates(statuses: list[Status]) -> list[ObjectRef]:
    """Return the objects that waiting gates name."""
    named: list[ObjectRef] = []
    for gate in statuses:
        if isinstance(gate, GateStatus) and gate.phase == "Waiting":
            named += [check.ref for check in gate.checks if not check.met] or references(gate.spec, gate.namespace)
    return named


def _behind_holds(statuses: Iterable[Status]) -> list[ObjectRef]:
    """Return the Jobs and barriers until which these objects are held."""
    refs = []
    for status in statuses:
        if isinstance(status, PermitStatus):
            ends = [HoldEnd.of(lease.holder, status.namespace) for lease in status.holders if lease.hold]
            refs += [end.ref for end in ends if end]
    return refs


def _locks_of_failures(statuses: Iterable[Status]) -> list[ObjectRef]:
    """Return what failed work acquires, also in shared namespaces."""
    refs: list[ObjectRef | None] = []
    for latch in statuses:
        if isinstance(latch, BarrierStatus | WaitGroupStatus):
            refs += [named_object(lock, latch.namespace) for each in latch.failures for lock in each.locks.split()]
    return sorted({ref for ref in refs if ref})


def _contested(statuses: Iterable[Status], locks: Iterable[ObjectRef]) -> list[ObjectRef]:
    """Return the `locks` whose mutex has `onConflict`. They decide if failed work can run again."""
    mutexes = {each.ref for each in statuses if isinstance(each, MutexStatus) and each.spec.on_conflict != "Queue"}
    return [ref for ref in locks if ref.parent in mutexes]


def _read_idle_keys(statuses: Sequence[Status], named: list[ObjectRef]) -> Flow[list[Status]]:
    """Read the `named` keys that `statuses` lack. Gates and holds are no waiters, so their keys may not be in use."""
    read = {status.ref for status in statuses}
    keyed = {status.ref for status in statuses if status.spec.keyed}
    idle = []
    for ref in [ref for ref in dict.fromkeys(named) if ref.parent in keyed and ref not in read][:KEYS_READ]:
        with suppress(NotFound, InvalidInput, Unreadable):  # unused so far, or not written by Konductor
            keys = ObjectKeys(ref.namespace, Kind(ref.kind), ref.name, ref.key)
            idle.append((yield from READERS[keys.kind](keys, waiters=WAITERS_READ)))
    return idle


def _pods_in_the_way(statuses: Iterable[Status]) -> list[str]:
    """Return the uids of the pods that hold what others wait for, then of those whose leases never expire."""
    endless: list[str] = []
    awaited: list[str] = []
    for status in statuses:
        if not isinstance(status, PermitStatus):
            continue
        for lease in status.holders:
            uids = [user.uid for user in lease.users if user.uid]
            if status.waiting:
                awaited += uids
            elif lease.expires_ms is None:
                endless += uids
    return list(dict.fromkeys([*awaited, *endless]))


def read_failed_waits(statuses: Iterable[Status]) -> Flow[dict[str, ObjectRef]]:
    """Read whose waits the failed ones of these objects have ended. Raises `Unavailable`."""
    found: dict[str, ObjectRef] = {}
    for status in [status for status in statuses if status.phase == "Failed"][:LATEST_READ]:
        keys = ObjectKeys(status.namespace, status.kind, status.name, status.key)
        try:
            history = yield from events(keys, ITEMS_READ, None)
        except Unreadable:  # one damaged history must not hide the other causes
            continue
        pods = []
        for event in history:
            if event.type == "waited":
                pods.append(event.who)
            elif event.type in {"reset", "replaced", "waiting"}:  # the earlier waits belong to an earlier run
                pods.clear()
        found |= dict.fromkeys(pods, status.ref)
    return found


def named_object(what: str, namespace: str) -> ObjectRef | None:
    """Parse the name of an object; return None for any other text."""
    try:
        return ObjectRef.parse(what, namespace)
    except InvalidInput:
        return None


def read_hosts(guest: str, what: str = "", locks: Sequence[ObjectRef] = ()) -> Flow[list[NamespaceSnapshot]]:
    """Read the shared namespaces that a guest has access to, except those that Redis refuses this user.

    `what` may name an object that comes first. `locks` are those of the guest's failed work. Raises `Unavailable`.
    """
    host_snapshots = []
    for host in (yield from hosts(guest)):
        try:
            host_snapshots.append((yield from read_namespace_snapshot(host, named_object(what, host), locks)))
        except Unreadable:  # all its guests write there, and none may keep another from explaining its own namespace
            host_snapshots.append(NamespaceSnapshot(host, (), unread=1))
        except Unavailable as error:
            if error.is_transient or not error.answered:
                raise
    return host_snapshots


def read_object(ref: ObjectRef, named: str = "") -> Flow[tuple[list[Status], int]]:
    """Read an object and those of its keys that are in use, also the `named` one.

    Return them, and the number of busy keys that were not read. Raises `NotFound`, `Unavailable`.
    """
    kind = Kind(ref.kind)
    status = yield from READERS[kind](ObjectKeys(ref.namespace, kind, ref.name), waiters=WAITERS_READ)
    if not status.spec.keyed:
        return [status], 0
    keys, unread = yield from _read_keys(ref, named)
    return [status, *sorted(keys, key=lambda key: key.key)], unread


def _read_keys(ref: ObjectRef, named: str) -> Flow[tuple[list[Status], int]]:
    """Read the keys of an object that are in use or have failed, and the `named` one. Count those not read."""
    kind = Kind(ref.kind)
    used = yield from read_keys(
        ObjectKeys(ref.namespace, kind, ref.name), KEYS_READ, items=ITEMS_READ, waiters=WAITERS_READ
    )
    found = list(used.statuses)
    more = {named}
    if kind.opens and used.total > len(found):
        latest = yield from read_keys(ObjectKeys(ref.namespace, kind, ref.name), 0, LATEST_READ, items=0)
        more |= {s.key for s in latest.statuses if getattr(s, "failures", ()) or s.phase == "Failed"}
    for key in sorted(more - {"", *(status.key for status in found)}):
        with suppress(NotFound):
            keys = ObjectKeys(ref.namespace, kind, ref.name, key)
            found.append((yield from READERS[kind](keys, waiters=WAITERS_READ)))
    return found, max(0, used.busy - KEYS_READ)


def read_wait_notes(namespace: str) -> Flow[WaitNotes]:
    """Read the waiters for objects that do not exist. Raises `Unavailable`."""
    answer = yield Call(FUNCTIONS["awaited_read"], layout.awaited(namespace), (OBJECTS_READ, WAITERS_READ))
    reply = to_record(answer.reply, 2)
    queues, listening = (_by_object(rows_of(reply, name), namespace) for name in ("waiters", "listeners"))
    waiters = {ref: waiters_of(ref, rows) for ref, rows in queues.items()}
    listeners = {ref: named for ref, rows in listening.items() if (named := listeners_of(rows))}
    without_room = yield from shortages.read(namespace)
    idle_work = yield from idle.read(namespace)
    gated = yield from gated_pods.read(namespace)
    obstacles = (*parse(reply["obstacles"]), *(yield from read_refused(namespace)))
    return WaitNotes(int(reply["now"]), waiters, listeners, obstacles, without_room, idle_work, gated)


def _by_object(rows: list[dict[str, Any]], namespace: str) -> dict[ObjectRef, list[dict[str, Any]]]:
    groups: dict[ObjectRef, list[dict[str, Any]]] = {}
    for row in rows:
        with suppress(InvalidInput):  # no function has written that name
            groups.setdefault(ObjectRef.parse(row["object"], namespace), []).append(row)
    return groups
