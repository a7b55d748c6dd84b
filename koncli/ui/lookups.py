"""Reads the objects and keys that a page asks for, and that the feed of its namespace has left out.

A *feed* keeps a snapshot of a namespace up to date. A *key* is one of the independent copies of a keyed object, such as
`orders` in `mutex/table/orders`, and is *busy* while it is held or waited for. The snapshot has a limited number of
objects and busy keys, and few idle keys. So it cannot show that a name does not exist: only Redis can.
"""

import time
from contextlib import suppress
from dataclasses import replace
from typing import TYPE_CHECKING, Final, NamedTuple

from konductor_core.errors import NotFound, Unavailable, Unreadable
from konductor_core.flows.protocol.gathering import gather, or_none
from konductor_core.flows.protocol.objects import keys_of, list_objects
from konductor_core.flows.reading.namespace_snapshots import (
    ITEMS_READ,
    WAITERS_READ,
    read_object,
    read_with_waiters,
    unread_keys_of,
)
from konductor_core.flows.reading.snapshots import PAGES_AT_ONCE, read_keys
from konductor_core.storage.keys import keys_limit
from konductor_core.values.identity import Kind, ObjectRef

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping, Sequence

    from koncli.ui.page_reads import PageReader
    from konductor_core.flows.protocol.steps import Flow
    from konductor_core.flows.reading.namespace_snapshots import NamespaceSnapshot
    from konductor_core.models import Status

    Reading = tuple[Sequence[Status], int]
    """Statuses, and the number of busy keys of their object. That is 0 for a single key."""

    Reader = Callable[[ObjectRef], Flow[Reading]]

__all__ = ["Lookups"]

MAX_OBJECTS_FOUND: Final = 100
"""The most objects beyond the feed's limit that are read because their names match a filter."""

REST_FACTOR: Final = 5
"""A result is reused for this many times as long as its read took, so that an open page cannot keep Redis busy."""


class _Result(NamedTuple):
    reading: Reading
    reuse_until: float
    """A time of `time.monotonic`."""


class Lookups:
    """Adds statuses to the snapshots of one namespace. During an outage, they are those that were read last."""

    def __init__(self, page_reader: PageReader) -> None:
        self._page_reader = page_reader
        self._results: dict[tuple[Reader, ObjectRef], _Result] = {}

    def with_named(self, snapshot: NamespaceSnapshot, ref: ObjectRef) -> NamespaceSnapshot:
        """Return the snapshot with an object or key, if that exists. Raises `Unavailable` if that is not known."""
        if not _has(snapshot, ref.parent):
            snapshot = _with_objects(snapshot, {ref.parent: self._read(read_object, ref.parent)})
        if ref.key and not _has(snapshot, ref):
            statuses, _ = self._read(_one_key, ref)
            snapshot = _extended(snapshot, statuses)
        return snapshot

    def with_busy_keys(self, snapshot: NamespaceSnapshot) -> NamespaceSnapshot:
        """Return the snapshot with all busy keys of its objects. Those that cannot be read still count as `unread`."""
        unread_keys = dict(snapshot.unread_keys)
        unread = snapshot.unread
        keys: list[Status] = []
        for ref, (statuses, _) in self._read_all(_busy_keys, list(snapshot.unread_keys)).items():
            keys += statuses
            unread -= unread_keys.pop(ref)
        return replace(_extended(snapshot, keys), unread=unread, unread_keys=unread_keys)

    def with_matches(self, snapshot: NamespaceSnapshot, text: str) -> NamespaceSnapshot:
        """Return the snapshot with the objects and keys, also idle ones, whose names have a text in any case."""
        text = text.lower()
        keyed_refs = [status.ref for status in snapshot.statuses if status.spec.keyed and not status.key]
        matches: list[Status] = []
        for keys, _ in self._read_all(_all_keys, keyed_refs).values():
            matches += [key for key in keys if _names_key(text, key.ref)]
        with suppress(Unavailable):  # the page says so, and shows the matches among the last known objects
            unread_refs = [ref for ref in self._unread_objects(snapshot) if text in ref.id]
            snapshot = _with_objects(snapshot, self._read_all(read_object, unread_refs[:MAX_OBJECTS_FOUND]))
        return _extended(snapshot, matches)

    def _unread_objects(self, snapshot: NamespaceSnapshot) -> list[ObjectRef]:
        """Return the objects that are beyond the feed's limit. Raises `Unavailable`."""
        has_all_objects = snapshot.unread == sum(snapshot.unread_keys.values())
        if has_all_objects:
            return []
        listed = self._page_reader.read(list_objects(snapshot.namespace, None))
        listed_refs = {ObjectRef(kind, snapshot.namespace, name) for kind, name in listed}
        return sorted(listed_refs - {status.ref for status in snapshot.statuses})

    def _read(self, reader: Reader, ref: ObjectRef) -> Reading:
        """Return what a reader finds: nothing if `ref` does not exist. Raises `Unavailable` without an earlier find."""
        return self._page_reader.run(self._look_up(reader, ref))

    def _read_all(self, reader: Reader, refs: Sequence[ObjectRef]) -> dict[ObjectRef, Reading]:
        """Return what a reader finds for each object, except for those that cannot be read."""
        lookups = [or_none(self._look_up(reader, ref), Unavailable, Unreadable) for ref in refs]
        readings = self._page_reader.run(gather(lookups))
        return {ref: reading for ref, reading in zip(refs, readings, strict=True) if reading}

    def _look_up(self, reader: Reader, ref: ObjectRef) -> Flow[Reading]:
        """Return the last result of a reader while that may be reused, or in an outage, and else a new one."""
        last = self._results.get((reader, ref))
        began = time.monotonic()
        if last and began < last.reuse_until:
            return last.reading
        try:
            reading = yield from self._page_reader.guarded(reader(ref))
        except NotFound:
            self._results.pop((reader, ref), None)
            return (), 0
        except Unavailable:
            if last is None:
                raise
            return last.reading
        ended = time.monotonic()
        self._results[reader, ref] = _Result(reading, ended + REST_FACTOR * (ended - began))
        return reading


def _names_key(text: str, ref: ObjectRef) -> bool:
    """Return whether a text is about one key: `2027` and `loaded/2` for `barrier/loaded/2027`, but not `loaded`."""
    return text in ref.key.lower() or (text in ref.id.lower() and text not in ref.parent.id)


def _has(snapshot: NamespaceSnapshot, ref: ObjectRef) -> bool:
    return any(status.ref == ref for status in snapshot.statuses)


def _extended(snapshot: NamespaceSnapshot, statuses: Iterable[Status]) -> NamespaceSnapshot:
    """Return the snapshot with those of the statuses that it lacks, in the order of their names."""
    status_by_ref = {status.ref: status for status in (*statuses, *snapshot.statuses)}
    return replace(snapshot, statuses=tuple(status_by_ref[ref] for ref in sorted(status_by_ref)))


def _with_objects(snapshot: NamespaceSnapshot, readings: Mapping[ObjectRef, Reading]) -> NamespaceSnapshot:
    """Return the snapshot with the objects and their busiest keys that `read_object` has found."""
    statuses: list[Status] = []
    busy_keys = {}
    unread_object_count = snapshot.unread - sum(snapshot.unread_keys.values())
    for ref, (object_statuses, busy_count) in readings.items():
        statuses += object_statuses
        if object_statuses and unread_object_count:  # else it is new, and was not counted
            unread_object_count -= 1
        if busy_count:
            busy_keys[ref] = busy_count
    unread_keys = snapshot.unread_keys | unread_keys_of(busy_keys)
    return replace(
        _extended(snapshot, statuses),
        unread=unread_object_count + sum(unread_keys.values()),
        unread_keys=unread_keys,
        busy_keys=snapshot.busy_keys | busy_keys,
    )


def _one_key(ref: ObjectRef) -> Flow[Reading]:
    status = yield from read_with_waiters(ref)
    return [status], 0


def _busy_keys(ref: ObjectRef) -> Flow[Reading]:
    return _listed_keys(ref, busiest=keys_limit(Kind(ref.kind)))


def _all_keys(ref: ObjectRef) -> Flow[Reading]:
    return _listed_keys(ref, latest=keys_limit(Kind(ref.kind)))


def _listed_keys(ref: ObjectRef, busiest: int = 0, latest: int = 0) -> Flow[Reading]:
    listing = yield from read_keys(
        keys_of(ref), busiest, latest, items=ITEMS_READ, waiters=WAITERS_READ, pages_at_once=PAGES_AT_ONCE
    )
    return listing.statuses, listing.busy
