"""Reads everything in Redis that can explain why something in a namespace waits.

`koncli explain` reads the objects of a namespace once, while `top` and the web UI follow them. All three then call
`complete`, which reads everything else that a diagnosis needs.

A *host* is another namespace whose locks this one, its *guest*, may use. A *hold* is a lock that belongs to a whole Job
or run. A keyed object has an independent copy for each *key*, and usually only the busy keys, which are held or waited
for, are read.

A *latch* is a barrier, wait group, gate or Once: an object that opens for all its waiters at once.
"""

from contextlib import suppress
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Any, Final

from konductor_core.conditions.evaluate import references
from konductor_core.errors import InvalidInput, NotFound, Unavailable, Unreadable
from konductor_core.flows.maintenance import election
from konductor_core.flows.maintenance.guests import hosts
from konductor_core.flows.maintenance.pod_notes import unknown_among
from konductor_core.flows.protocol.gathering import gather, or_none
from konductor_core.flows.protocol.named_fields import rows_of, to_record
from konductor_core.flows.protocol.objects import events, keys_of, list_objects
from konductor_core.flows.protocol.steps import Call, Flow
from konductor_core.flows.reading import gated_pods, idle, origins, shortages
from konductor_core.flows.reading.idle import IdleWork
from konductor_core.flows.reading.obstacles import Obstacle, parse, read_denied, read_refused
from konductor_core.flows.reading.snapshots import PAGES_AT_ONCE, READERS, listeners_of, read_keys, waiters_of
from konductor_core.models import BarrierStatus, GateStatus, MutexStatus, PermitStatus, WaitGroupStatus
from konductor_core.settings.scripts import ended_script
from konductor_core.storage import keys as layout
from konductor_core.storage.functions import FUNCTIONS
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.holds import HoldEnd
from konductor_core.values.identity import Kind, ObjectRef

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping, Sequence

    from konductor_core.flows.reading.gated_pods import GatedPod
    from konductor_core.flows.reading.shortages import Shortage
    from konductor_core.models import Listener, Status, Waiter
    from konductor_core.pods.skipped_runs import SkippedRuns
    from konductor_core.values.awaited_pods import AwaitedPod
    from konductor_core.values.failed_jobs import JobFailure
    from konductor_core.values.origins import Origin

__all__ = [
    "OBJECTS_EXPLAINED",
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
    "read_with_waiters",
    "unread_keys_of",
]

OBJECTS_READ: Final = 2_000
"""The limit of objects that are read. `NamespaceSnapshot.unread` counts the others."""

OBJECTS_EXPLAINED: Final = 10_000
"""The limit of objects for a user who asks once. The controller reads all namespaces again and again, and so fewer."""

WAITERS_READ: Final = 1_000
"""The limit of waiters that are read of each object."""

KEYS_READ: Final = 200
"""The limit of busy keys that are read of each object, the busiest first."""

LATEST_READ: Final = 100
"""The limit of recently used keys that are searched for failures. A failed key need not be busy."""

ITEMS_READ: Final = 500
"""The limit of holders, arrivals or members that are read of each key."""

PODS_CHECKED: Final = 100
"""The limit of holders' pods that are looked up among the known pods of the cluster. Each takes one call."""


@dataclass(frozen=True, slots=True)
class WaitNotes:
    """The waits, and causes of waits, that the status of no object shows."""

    now_ms: int = 0
    """The server's time, in milliseconds since 1970."""
    waiters: dict[ObjectRef, tuple[Waiter, ...]] = field(default_factory=dict)
    """The queue of each lock or semaphore that does not exist, in serving order."""
    listeners: dict[ObjectRef, tuple[Listener, ...]] = field(default_factory=dict)
    """The waiters for each object that does not exist and has no queue, such as a barrier."""
    obstacles: tuple[Obstacle, ...] = ()
    """What keeps pods from starting, or from being created."""
    shortages: tuple[Shortage, ...] = ()
    """The holds whose next pod lacks room."""
    idle: IdleWork = field(default_factory=IdleWork)
    """The suspended Jobs, and the pods that run on after their main containers have ended."""
    gated: tuple[GatedPod, ...] = ()
    """The pods whose `wait-for` is not met."""


@dataclass(frozen=True, slots=True)
class NamespaceSnapshot:
    """The objects of a namespace. Each status is consistent, but they were read one after the other."""

    namespace: str
    statuses: tuple[Status, ...]
    """The objects, and those of their keys that were read."""
    notes: WaitNotes = WaitNotes()
    unread: int = 0
    """The number of objects and busy keys that were left out because of the limits. 1 for an unreadable host."""
    unread_keys: dict[ObjectRef, int] = field(default_factory=dict)
    """For each object with more busy keys than were read, the number of the others. `unread` includes them."""
    busy_keys: dict[ObjectRef, int] = field(default_factory=dict)
    """The number of busy keys of each object that has any, as Redis counts them. `statuses` also has some idle keys."""
    failed_waits: dict[str, ObjectRef] = field(default_factory=dict)
    """A pod or other waiter → the failed object that has ended its wait."""
    hosts: tuple[NamespaceSnapshot, ...] = ()
    """The namespaces that are shared with this one."""
    unknown_pods: frozenset[str] = frozenset()
    """The UIDs of holders that are no known pods of the cluster.

    Only those holders are checked that keep others waiting, or whose leases have no TTL.
    """
    ended_scripts: dict[tuple[ObjectRef, str], str] = field(default_factory=dict)
    """Object and holder of each lease whose script has ended on the reader's machine → a clause that says so."""
    origins: dict[str, Origin] = field(default_factory=dict)
    """The workload, run and result of each pod, by the pod's name."""
    missing_controller: str = ""
    """The namespace of the controllers, if none of them leads."""
    awaited_pods: dict[ObjectRef, tuple[AwaitedPod, ...]] = field(default_factory=dict)
    """The pods of each awaited Job, workload or Service. Redis lacks them: koncli adds them if it may read the
    cluster."""
    cluster_names: dict[tuple[str, str], tuple[str, ...]] = field(default_factory=dict)
    """Namespace and kind of an awaited object that does not exist → the names that do. koncli reads them in the
    cluster."""
    job_failures: dict[str, JobFailure] = field(default_factory=dict)
    """The failed Jobs of the namespace, by name. koncli lists them in the cluster if a wait may involve one."""
    job_outcomes: dict[str, str] | None = None
    """The outcome of each Job of the namespace: `Complete`, `Failed`, or "" until it ends. None if none were listed."""
    skipped_runs: tuple[SkippedRuns, ...] = ()
    """The runs that CronJobs with `concurrencyPolicy: Forbid` have skipped. koncli reads them in the cluster."""


def read_namespace_snapshot(
    namespace: str, first: ObjectRef | None = None, guest_locks: Sequence[ObjectRef] = ()
) -> Flow[NamespaceSnapshot]:
    """Read the objects of a namespace and their busy keys, but not its hosts. Raises `Unavailable`.

    `first` is read before all others, so that no limit leaves it out. `guest_locks` are the locks that the failed
    participants of a guest acquire.
    """
    snapshot = yield from _read_objects(namespace, first, OBJECTS_READ)
    return (yield from _complete_namespace(snapshot, guest_locks))


def read_with_hosts(namespace: str, what: str = "", *, max_objects: int = OBJECTS_READ) -> Flow[NamespaceSnapshot]:
    """Read a namespace and its hosts. If `what` names an object, that is read first. Raises `Unavailable`.

    `max_objects` limits the objects that are read of the namespace itself.
    """
    snapshot = yield from _read_objects(namespace, named_object(what, namespace), max_objects)
    return (yield from complete(snapshot, what))


def complete(snapshot: NamespaceSnapshot, what: str = "") -> Flow[NamespaceSnapshot]:
    """Return the snapshot with all else that a diagnosis needs. Raises `Unavailable`.

    The given snapshot needs only the statuses that `read_object` returns. If `what` names an object, that is read first
    in each host.
    """
    snapshot = yield from _complete_namespace(snapshot)
    host_snapshots = yield from read_hosts(snapshot.namespace, what, _locks_of_failures(snapshot.statuses))
    hold_ends = [ref for host in host_snapshots for ref in _ends_of_holds(host.statuses)]
    idle_keys = yield from _read_idle_keys(snapshot.statuses, hold_ends)
    missing_controller = yield from election.read_vacancy(snapshot.notes.now_ms)
    return replace(
        snapshot,
        statuses=(*snapshot.statuses, *idle_keys),
        hosts=tuple(host_snapshots),
        missing_controller=missing_controller,
    )


def _read_objects(namespace: str, first: ObjectRef | None, max_objects: int) -> Flow[NamespaceSnapshot]:
    """Return a snapshot that has only the objects and their busy keys. `first` is read before all others."""
    kinds_and_names = yield from list_objects(namespace, None)
    if first is not None:
        kinds_and_names.sort(key=lambda kind_and_name: kind_and_name != (first.kind, first.name))
    refs = [ObjectRef(kind, namespace, name) for kind, name in kinds_and_names[:max_objects]]
    named_keys = {first.parent: first.key} if first else {}
    # An object may have been deleted since it was listed.
    readings = yield from gather(or_none(read_object(ref, named_keys.get(ref, "")), NotFound) for ref in refs)
    statuses: list[Status] = []
    busy_keys = {}
    for ref, reading in zip(refs, readings, strict=True):
        object_statuses, busy_key_count = reading or ([], 0)
        statuses += object_statuses
        if busy_key_count:
            busy_keys[ref] = busy_key_count
    unread_keys = unread_keys_of(busy_keys)
    unread = max(0, len(kinds_and_names) - max_objects) + sum(unread_keys.values())
    return NamespaceSnapshot(namespace, tuple(statuses), unread=unread, unread_keys=unread_keys, busy_keys=busy_keys)


def unread_keys_of(busy_keys: Mapping[ObjectRef, int]) -> dict[ObjectRef, int]:
    """Return how many busy keys `read_object` leaves out, for each object with more than it reads."""
    return {ref: count - KEYS_READ for ref, count in busy_keys.items() if count > KEYS_READ}


def _complete_namespace(snapshot: NamespaceSnapshot, guest_locks: Sequence[ObjectRef] = ()) -> Flow[NamespaceSnapshot]:
    """Return the snapshot with all that a diagnosis needs of its own namespace."""
    namespace = snapshot.namespace
    statuses = list(snapshot.statuses)

    notes = yield from read_wait_notes(namespace)
    pod_origins = yield from origins.read(namespace)

    # Add the idle keys that `wait-for` names, and those for which pods have given up waiting. They may be gates.
    awaited_by_pods = [unmet.check.ref for pod in notes.gated for unmet in pod.unmet]
    statuses += yield from _read_idle_keys(statuses, [*awaited_by_pods, *_given_up(namespace, pod_origins)])
    # Then add the idle keys that gates and holds wait for, and those that failed participants acquire.
    statuses += yield from _read_idle_keys(statuses, [*_awaited_by_gates(statuses), *_ends_of_holds(statuses)])
    conflict_locks = _locks_with_on_conflict(statuses, [*_locks_of_failures(statuses), *guest_locks])
    statuses += yield from _read_idle_keys(statuses, conflict_locks)

    failed_waits = yield from read_failed_waits(statuses)
    unknown_pods = yield from unknown_among(namespace, _holder_uids_to_check(statuses)[:PODS_CHECKED])
    return NamespaceSnapshot(
        namespace,
        tuple(statuses),
        notes=notes,
        unread=snapshot.unread,
        unread_keys=snapshot.unread_keys,
        busy_keys=snapshot.busy_keys,
        failed_waits=failed_waits,
        unknown_pods=unknown_pods,
        ended_scripts=_ended_scripts(statuses),
        origins=pod_origins,
    )


def _ended_scripts(statuses: Iterable[Status]) -> dict[tuple[ObjectRef, str], str]:
    locks = [status for status in statuses if isinstance(status, PermitStatus)]
    leases = [(lock.ref, lease) for lock in locks for lease in lock.holders]
    return {(ref, lease.holder): ended for ref, lease in leases if (ended := ended_script(lease.users))}


def _given_up(namespace: str, pod_origins: dict[str, Origin]) -> list[ObjectRef]:
    """Return the latches in whose waits pods may have failed, beginning with those of the newest pods."""
    newest_first = sorted(pod_origins.values(), key=lambda origin: -origin.created_ms)
    targets = dict.fromkeys(target for origin in newest_first for target in origin.expired_targets)
    refs = [named_object(target, namespace) for target in targets]
    return [ref for ref in refs if ref and Kind(ref.kind).opens]


def _awaited_by_gates(statuses: list[Status]) -> list[ObjectRef]:
    """Return the objects in the unmet conditions of waiting gates; of a gate that lists none, all its objects."""
    refs: list[ObjectRef] = []
    for gate in statuses:
        if isinstance(gate, GateStatus) and gate.phase == "Waiting":
            unmet_refs = [check.ref for check in gate.checks if not check.met]
            refs += unmet_refs or references(gate.spec, gate.namespace)
    return refs


def _ends_of_holds(statuses: Iterable[Status]) -> list[ObjectRef]:
    """Return the Jobs and barriers until which these objects are held."""
    refs = []
    for status in statuses:
        if isinstance(status, PermitStatus):
            ends = [HoldEnd.of(lease.holder, status.namespace) for lease in status.holders if lease.hold]
            refs += [end.ref for end in ends if end]
    return refs


def _locks_of_failures(statuses: Iterable[Status]) -> list[ObjectRef]:
    """Return the locks that the failed participants of barriers and wait groups acquire, also in other namespaces."""
    refs: list[ObjectRef | None] = []
    for latch in statuses:
        if isinstance(latch, BarrierStatus | WaitGroupStatus):
            refs += [
                named_object(lock, latch.namespace) for failure in latch.failures for lock in failure.locks.split()
            ]
    return sorted({ref for ref in refs if ref})


def _locks_with_on_conflict(statuses: Iterable[Status], locks: Iterable[ObjectRef]) -> list[ObjectRef]:
    """Return those `locks` whose mutex has an `onConflict` other than `Queue`.

    Their state decides whether a failed participant can run again.
    """
    mutexes = {
        status.ref for status in statuses if isinstance(status, MutexStatus) and status.spec.on_conflict != "Queue"
    }
    return [ref for ref in locks if ref.parent in mutexes]


def _read_idle_keys(statuses: Sequence[Status], refs: list[ObjectRef]) -> Flow[list[Status]]:
    """Read those keys among `refs` that `statuses` lack.

    Only busy keys were read so far. A gate or a hold does not count as a waiter, so the key that it waits for may be
    idle.
    """
    read_refs = {status.ref for status in statuses}
    keyed_objects = {status.ref for status in statuses if status.spec.keyed}
    unread_refs = [ref for ref in dict.fromkeys(refs) if ref.parent in keyed_objects and ref not in read_refs]
    # A key may be unused, or Konductor may not have written it.
    idle_keys = yield from gather(
        or_none(read_with_waiters(ref), NotFound, InvalidInput, Unreadable) for ref in unread_refs[:KEYS_READ]
    )
    return [status for status in idle_keys if status]


def _holder_uids_to_check(statuses: Iterable[Status]) -> list[str]:
    """Return the uids of the pods that hold what others wait for, then of those whose leases never expire."""
    endless_uids: list[str] = []
    blocking_uids: list[str] = []
    for status in statuses:
        if not isinstance(status, PermitStatus):
            continue
        for lease in status.holders:
            uids = [user.uid for user in lease.users if user.uid]
            if status.waiting:
                blocking_uids += uids
            elif lease.expires_ms is None:
                endless_uids += uids
    return list(dict.fromkeys([*blocking_uids, *endless_uids]))


def read_failed_waits(statuses: Iterable[Status]) -> Flow[dict[str, ObjectRef]]:
    """Return, for each pod or other waiter, the failed object that has ended its wait. Raises `Unavailable`."""
    failed_waits: dict[str, ObjectRef] = {}
    failed_refs = [status.ref for status in statuses if status.phase == "Failed"][:LATEST_READ]
    # One damaged history must not hide the other causes.
    histories = yield from gather(or_none(events(keys_of(ref), ITEMS_READ, None), Unreadable) for ref in failed_refs)
    for ref, history in zip(failed_refs, histories, strict=True):
        pods = []
        for event in history or ():
            if event.type == "waited":
                pods.append(event.who)
            elif event.type in {"reset", "replaced", "waiting"}:  # the earlier waits belong to an earlier run
                pods.clear()
        failed_waits |= dict.fromkeys(pods, ref)
    return failed_waits


def named_object(what: str, namespace: str) -> ObjectRef | None:
    """Parse the name of an object; return None for any other text."""
    try:
        return ObjectRef.parse(what, namespace)
    except InvalidInput:
        return None


def read_hosts(guest: str, what: str = "", locks: Sequence[ObjectRef] = ()) -> Flow[list[NamespaceSnapshot]]:
    """Read the shared namespaces that a guest has access to. Those that Redis denies to this user are left out.

    If `what` names an object, that is read first. `locks` are those that the guest's failed participants acquire.
    Raises `Unavailable`.
    """
    host_snapshots = []
    host_names = yield from hosts(guest)
    for host in host_names:
        try:
            host_snapshots.append((yield from read_namespace_snapshot(host, named_object(what, host), locks)))
        except Unreadable:
            # All guests can write to the host. One guest's bad data must not keep another from explaining its waits.
            host_snapshots.append(NamespaceSnapshot(host, (), unread=1))
        except Unavailable as error:
            # Skip the host only if Redis has answered with a lasting refusal.
            if error.is_transient or not error.answered:
                raise
    return host_snapshots


def read_with_waiters(ref: ObjectRef) -> Flow[Status]:
    """Read one object or key with all the waiters that a diagnosis takes. Raises `NotFound`, `Unavailable`."""
    status: Status = yield from READERS[Kind(ref.kind)](keys_of(ref), waiters=WAITERS_READ)
    return status


def read_object(ref: ObjectRef, named: str = "") -> Flow[tuple[list[Status], int]]:
    """Read an object and, if it is keyed, its busy keys, its recently failed keys, and the key `named`.

    Return their statuses, and the number of all its busy keys. Raises `NotFound`, `Unavailable`.
    """
    status = yield from read_with_waiters(ref.parent)
    if not status.spec.keyed:
        return [status], 0
    keys, busy_count = yield from _read_keys(ref, named)
    return [status, *sorted(keys, key=lambda key: key.key)], busy_count


def _read_keys(ref: ObjectRef, named: str) -> Flow[tuple[list[Status], int]]:
    """Read an object's busy keys, its recently failed keys, and the key `named`. Count all its busy keys."""
    kind = Kind(ref.kind)
    object_keys = ObjectKeys(ref.namespace, kind, ref.name)
    busy_keys = yield from read_keys(
        object_keys, KEYS_READ, items=ITEMS_READ, waiters=WAITERS_READ, pages_at_once=PAGES_AT_ONCE
    )
    statuses = list(busy_keys.statuses)

    # A failed key need not be busy. Search the latest keys without their lists, and read the failed ones in full below.
    further_keys = {named} if named else set()
    if kind.opens and busy_keys.total > len(statuses):  # a kind that `opens` is a latch
        latest_keys = yield from read_keys(object_keys, 0, LATEST_READ, items=0, pages_at_once=PAGES_AT_ONCE)
        for status in latest_keys.statuses:
            has_failure = getattr(status, "failures", ()) or status.phase == "Failed"
            if has_failure and status.key:
                further_keys.add(status.key)

    further_keys -= {status.key for status in statuses}
    further_refs = [ref._replace(key=key) for key in sorted(further_keys)]
    further_statuses = yield from gather(or_none(read_with_waiters(key_ref), NotFound) for key_ref in further_refs)
    statuses += [status for status in further_statuses if status]
    return statuses, busy_keys.busy


def read_wait_notes(namespace: str) -> Flow[WaitNotes]:
    """Read the waiters for objects that do not exist, and the controller's notes. Raises `Unavailable`."""
    answer = yield Call(FUNCTIONS["awaited_read"], layout.awaited(namespace), (OBJECTS_READ, WAITERS_READ))
    reply = to_record(answer.reply, 2)
    waiter_rows = _by_object(rows_of(reply, "waiters"), namespace)
    listener_rows = _by_object(rows_of(reply, "listeners"), namespace)
    waiters = {ref: waiters_of(ref, rows) for ref, rows in waiter_rows.items()}
    listeners = {}
    for ref, rows in listener_rows.items():
        named_listeners = listeners_of(rows)
        if named_listeners:
            listeners[ref] = named_listeners

    hold_shortages = yield from shortages.read(namespace)
    idle_work = yield from idle.read(namespace)
    gated = yield from gated_pods.read(namespace)
    obstacles = parse(reply["obstacles"])
    obstacles += yield from read_refused(namespace)
    obstacles += yield from read_denied(namespace)
    return WaitNotes(int(reply["now"]), waiters, listeners, obstacles, hold_shortages, idle_work, gated)


def _by_object(rows: list[dict[str, Any]], namespace: str) -> dict[ObjectRef, list[dict[str, Any]]]:
    groups: dict[ObjectRef, list[dict[str, Any]]] = {}
    for row in rows:
        with suppress(InvalidInput):  # no function has written that name
            groups.setdefault(ObjectRef.parse(row["object"], namespace), []).append(row)
    return groups
