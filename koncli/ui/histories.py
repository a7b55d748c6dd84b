"""Reads the histories of a namespace's objects. That costs a command for each, so only the pages that need them ask."""

from __future__ import annotations

from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import replace
from itertools import repeat
from typing import TYPE_CHECKING, Final, NamedTuple

from koncli.follow import PARALLEL_READS
from konductor_core.errors import NotFound, Unavailable, Unreadable
from konductor_core.flows.protocol.objects import events
from konductor_core.flows.reading import origins
from konductor_core.flows.reading.lease_events import lease_events
from konductor_core.flows.reading.snapshots import read_keys
from konductor_core.models import BarrierStatus, OnceStatus, PermitStatus, WaitGroupStatus
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.identity import Kind

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence

    from konductor_core.client import Konductor
    from konductor_core.flows.reading.namespace_snapshots import NamespaceSnapshot
    from konductor_core.models import Event, Status
    from konductor_core.values.identity import ObjectRef

__all__ = ["Histories"]

HISTORY: Final = 500
"""Events of one object that Redis keeps."""

OBJECTS_READ: Final = 200
"""The limit of histories of a namespace."""

EVENTS_READ: Final = 10_000
"""The limit of events of a namespace. Many objects have an equal share each."""

KEYS_READ: Final = 20
"""The limit of keys of one object, those used last."""


class _Known(NamedTuple):
    """The events of an object, oldest first, how many were asked for, and how often the object had changed then."""

    events: Sequence[Event] = ()
    limit: int = 0
    changes: int = 0


class Histories:
    """The histories of one namespace. Only new events are read, and none while Redis `is_away`."""

    def __init__(self, client: Konductor, is_away: Callable[[], bool]) -> None:
        self._client = client
        self._is_away = is_away
        self._changes: Counter[tuple[str, str]] = Counter()
        self._known: dict[ObjectRef, _Known] = {}
        self._keys: dict[ObjectRef, tuple[list[Status], int]] = {}
        self._leases: dict[ObjectRef, _Known] = {}

    def changed(self, kind: str, name: str) -> None:
        """Note that an object may have new events."""
        self._changes[kind, name] += 1

    def of(self, refs: Sequence[ObjectRef], limit: int = HISTORY) -> dict[ObjectRef, Sequence[Event]]:
        """Return the newest events of objects, oldest first."""
        old = [] if self._is_away() else [ref for ref in refs if self._is_old(ref, limit)]
        with suppress(Unavailable), ThreadPoolExecutor(PARALLEL_READS) as pool:  # the feed notices an outage, too
            list(pool.map(self._read, old, repeat(limit)))
        return {ref: self._known.get(ref, _Known()).events[-limit:] for ref in refs}

    def of_leases(self, status: Status | None, key: str = "") -> Sequence[Event]:
        """Return all events that Redis has about the leases of an object, or of one `key`, oldest first."""
        if not isinstance(status, PermitStatus):
            return ()
        ref = status.ref._replace(key=key)
        known, changes = self._leases.get(ref, _Known(changes=-1)), self._changes[ref.kind, ref.name]
        if known.changes != changes and not self._is_away():
            keys = ObjectKeys(ref.namespace, Kind(ref.kind), ref.name, key)
            with suppress(Unavailable, Unreadable):
                read = self._client.driver.run(lease_events(keys, is_keyed=status.spec.keyed))
                known = self._leases[ref] = _Known(read, EVENTS_READ, changes)
        return known.events

    def with_present_pods(self, snapshot: NamespaceSnapshot) -> NamespaceSnapshot:
        """Return a snapshot with the latest times and results of its pods. No nudge tells the feed about those."""
        if not self._is_away():
            with suppress(Unavailable):
                pods = self._client.driver.run(origins.read(snapshot.namespace))
                return replace(snapshot, origins=pods)
        return snapshot

    def recent(self, statuses: Iterable[Status]) -> Mapping[ObjectRef, Sequence[Event]]:
        """Return the newest events of all objects that were used, and of the keys that were used last."""
        refs: list[ObjectRef] = []
        with suppress(Unavailable):
            for status in statuses:
                refs += self._used(status)
        chosen = list(dict.fromkeys(refs))[:OBJECTS_READ]
        return self.of(chosen, min(HISTORY, EVENTS_READ // max(1, len(chosen))))

    def keys(self, statuses: Iterable[Status]) -> list[Status]:
        """Return the keys of these objects that `recent` has found."""
        return [key for each in statuses if each.spec.keyed for key in self._keys.get(each.ref, ([], 0))[0]]

    def _is_old(self, ref: ObjectRef, limit: int) -> bool:
        known = self._known.get(ref)
        return known is None or known.limit < limit or known.changes != self._changes[ref.kind, ref.name]

    def _read(self, ref: ObjectRef, limit: int) -> None:
        """Read the new events of an object. Raises `Unavailable`."""
        known, changes = self._known.get(ref, _Known()), self._changes[ref.kind, ref.name]
        keys = ObjectKeys(ref.namespace, Kind(ref.kind), ref.name, ref.key)
        since = known.events[-1].id if known.events and known.limit >= limit else None
        found: list[Event] = []
        with suppress(Unreadable):
            found = self._client.driver.run(events(keys, limit, since))
            if since and len(found) == limit:  # these are the first ones since then, and there may be more
                found, since = self._client.driver.run(events(keys, limit, None)), None
        self._known[ref] = _Known([*(known.events if since else ()), *found][-HISTORY:], limit, changes)

    def _used(self, status: Status) -> Iterator[ObjectRef]:
        """Return the object, if it was ever used, or the keys of a keyed one. Raises `Unavailable`."""
        ref = status.ref
        if ref.key or not status.spec.keyed:
            if _was_used(status):
                yield ref
            return
        keys, changes = self._keys.get(ref, ([], -1))
        if changes != self._changes[ref.kind, ref.name] and not self._is_away():
            changes = self._changes[ref.kind, ref.name]
            with suppress(NotFound, Unreadable):
                found = self._client.driver.run(
                    read_keys(ObjectKeys(ref.namespace, Kind(ref.kind), ref.name), 0, KEYS_READ)
                )
                keys = list(found.statuses)
            self._keys[ref] = keys, changes
        yield from (each.ref for each in keys)


def _was_used(status: Status) -> bool:
    match status:
        case PermitStatus():
            return bool(status.counters.get("grants") or status.waiting or isinstance(status, OnceStatus))
        case BarrierStatus():
            return bool(status.arrived or status.waiting or status.last_opened_cycle or status.failures)
        case WaitGroupStatus():
            return bool(status.added or status.waiting)
    return True
