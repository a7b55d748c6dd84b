"""Reads and caches the *histories* of a namespace's objects: the events that Redis keeps about each.

A history costs one command, so only the pages that need them ask. The feed, which follows the namespace, reports each
change of an object. A history is read again only after such a change, or if more of its events are wanted.

A *key* is one of the independent copies of a keyed object, such as `orders` in `mutex/table/orders`. A *lease* is any
granted lock or permit.
"""

from collections import Counter, defaultdict
from contextlib import suppress
from dataclasses import replace
from typing import TYPE_CHECKING, Final, NamedTuple

from konductor_core.errors import NotFound, Unavailable, Unreadable
from konductor_core.flows.protocol.gathering import gather
from konductor_core.flows.protocol.objects import events, keys_of
from konductor_core.flows.reading import origins
from konductor_core.flows.reading.lease_events import lease_events
from konductor_core.flows.reading.snapshots import read_keys
from konductor_core.models import BarrierStatus, OnceStatus, PermitStatus, WaitGroupStatus
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.identity import Kind

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping, Sequence

    from koncli.ui.page_reads import PageReader
    from konductor_core.flows.protocol.steps import Flow
    from konductor_core.flows.reading.namespace_snapshots import NamespaceSnapshot
    from konductor_core.models import Event, Status
    from konductor_core.values.identity import ObjectRef

__all__ = ["Histories"]

EVENTS_KEPT: Final = 500
"""The number of events that Redis keeps of one object."""

MAX_HISTORIES: Final = 200
"""The most histories that `recent` reads of a namespace."""

MAX_EVENTS: Final = 10_000
"""The most events that `recent` reads of a namespace. Each object gets an equal share."""

MAX_KEYS: Final = 20
"""The most keys of one object whose histories are read. Those that were used last are chosen."""

MAX_KEYED_LOCKS: Final = 20
"""The most keyed locks of a namespace of which `of_keys` reads the leases."""

_NEVER_READ: Final = -1
"""A count of changes that no object has, so that the first read takes place."""


class _CachedEvents(NamedTuple):
    """The events that were read of one object."""

    events: Sequence[Event] = ()
    """Oldest first."""
    limit: int = 0
    """How many events were asked for."""
    changes: int = 0
    """The object's count of changes before the read. The events are stale once the count has moved on."""


class Histories:
    """The cached histories of one namespace. During an outage of Redis, they are those that were read last."""

    def __init__(self, reader: PageReader) -> None:
        self._reader = reader
        self._change_counts: Counter[tuple[str, str]] = Counter()
        """How often each object has changed, by kind and name."""
        self._events: dict[ObjectRef, _CachedEvents] = {}
        self._keys: dict[ObjectRef, tuple[list[Status], int]] = {}
        """The keys of each keyed object, and its count of changes before they were read."""
        self._lease_events: dict[ObjectRef, _CachedEvents] = {}

    def changed(self, kind: str, name: str) -> None:
        """Note that an object may have new events."""
        self._change_counts[kind, name] += 1

    def of(self, refs: Sequence[ObjectRef], limit: int = EVENTS_KEPT) -> dict[ObjectRef, Sequence[Event]]:
        """Return the newest events of objects, oldest first."""
        stale_refs = [ref for ref in refs if self._is_stale(ref, limit)]
        with suppress(Unavailable):
            self._reader.read(gather(self._read(ref, limit) for ref in stale_refs))
        return {ref: self._events.get(ref, _CachedEvents()).events[-limit:] for ref in refs}

    def of_leases(self, status: Status | None, key: str = "") -> Sequence[Event] | None:
        """Return all events that Redis has about the leases of an object, or of one `key`, oldest first.

        Returns None if the object grants no leases, or if its events could never be read.
        """
        if not isinstance(status, PermitStatus):
            return None
        ref = status.ref._replace(key=key)
        cached = self._lease_events.get(ref, _CachedEvents(changes=_NEVER_READ))
        changes = self._change_counts[ref.kind, ref.name]
        if cached.changes != changes:
            redis_keys = ObjectKeys(ref.namespace, Kind(ref.kind), ref.name, key)
            with suppress(Unavailable, Unreadable):
                read_events = self._reader.read(lease_events(redis_keys, is_keyed=status.spec.keyed))
                cached = self._lease_events[ref] = _CachedEvents(read_events, MAX_EVENTS, changes)
        return None if cached.changes == _NEVER_READ else cached.events

    def with_present_pods(self, snapshot: NamespaceSnapshot) -> NamespaceSnapshot:
        """Return a snapshot with the latest start and end times and results of its pods, read from Redis now.

        Those of the feed may be out of date, because Redis announces no change of them.
        """
        with suppress(Unavailable):
            pods = self._reader.read(origins.read(snapshot.namespace))
            return replace(snapshot, origins=pods)
        return snapshot

    def recent(self, statuses: Iterable[Status]) -> Mapping[ObjectRef, Sequence[Event]]:
        """Return the newest events of all objects that were used, and of the keys that were used last."""
        statuses = list(statuses)
        keyed_refs = [status.ref for status in statuses if status.spec.keyed and not status.key]
        with suppress(Unavailable):
            self._reader.read(gather(self._read_keys(ref) for ref in keyed_refs))
        refs = [ref for status in statuses for ref in self._refs_with_history(status)]
        chosen_refs = list(dict.fromkeys(refs))[:MAX_HISTORIES]
        return self.of(chosen_refs, min(EVENTS_KEPT, MAX_EVENTS // max(1, len(chosen_refs))))

    def of_keys(self, statuses: Iterable[Status]) -> Mapping[ObjectRef, Sequence[Event]]:
        """Return the events that `koncli history` has of keyed locks, by key. That takes one read for all keys."""
        locks = [status for status in statuses if isinstance(status, PermitStatus)]
        keyed_locks = [lock for lock in locks if lock.spec.keyed and not lock.key]
        events_by_key = defaultdict(list)
        for lock in keyed_locks[:MAX_KEYED_LOCKS]:
            for event in self.of_leases(lock) or ():
                if event.key:
                    events_by_key[lock.ref._replace(key=event.key)].append(replace(event, key=None))
        return events_by_key

    def keys(self, statuses: Iterable[Status]) -> list[Status]:
        """Return the statuses of the keys that `recent` has found for these objects. Reads nothing."""
        key_statuses: list[Status] = []
        for status in statuses:
            if status.spec.keyed:
                cached_keys, _ = self._keys.get(status.ref, ([], _NEVER_READ))
                key_statuses += cached_keys
        return key_statuses

    def _is_stale(self, ref: ObjectRef, limit: int) -> bool:
        cached = self._events.get(ref)
        return cached is None or cached.limit < limit or cached.changes != self._change_counts[ref.kind, ref.name]

    def _read(self, ref: ObjectRef, limit: int) -> Flow[None]:
        """Read the new events of an object. Raises `Unavailable`."""
        cached = self._events.get(ref, _CachedEvents())
        changes = self._change_counts[ref.kind, ref.name]
        redis_keys = keys_of(ref)
        # Read only the events after the cached ones, unless more events are wanted than last time.
        after_id = cached.events[-1].id if cached.events and cached.limit >= limit else None
        new_events: list[Event] = []
        with suppress(Unreadable):
            new_events = yield from events(redis_keys, limit, after_id)
            if after_id and len(new_events) == limit:
                # These are the oldest of the new events, and there may be more. Read the newest ones instead.
                new_events = yield from events(redis_keys, limit, None)
                after_id = None
        older_events = cached.events if after_id else ()
        self._events[ref] = _CachedEvents([*older_events, *new_events][-EVENTS_KEPT:], limit, changes)

    def _read_keys(self, ref: ObjectRef) -> Flow[None]:
        """Read the keys of a keyed object that were used last, if it has changed. Raises `Unavailable`."""
        keys, changes_before = self._keys.get(ref, ([], _NEVER_READ))
        changes = self._change_counts[ref.kind, ref.name]
        if changes != changes_before:
            with suppress(NotFound, Unreadable):
                listing = yield from read_keys(keys_of(ref), 0, MAX_KEYS)
                keys = list(listing.statuses)
            self._keys[ref] = keys, changes

    def _refs_with_history(self, status: Status) -> list[ObjectRef]:
        """Return the object if it was ever used, or the keys that were read of a keyed one."""
        if status.key or not status.spec.keyed:
            return [status.ref] if _was_used(status) else []
        return [key_status.ref for key_status in self.keys([status])]


def _was_used(status: Status) -> bool:
    """Return whether anyone has used an object, so that its events are worth reading. Gates and Onces always count."""
    match status:
        case PermitStatus():
            return bool(status.counters.get("grants") or status.waiting or isinstance(status, OnceStatus))
        case BarrierStatus():
            return bool(status.arrived or status.waiting or status.last_opened_cycle or status.failures)
        case WaitGroupStatus():
            return bool(status.added or status.waiting)
    return True
