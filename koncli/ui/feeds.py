"""Keeps the state of namespaces up to date, each in a thread, while pages show them."""

from __future__ import annotations

import threading
import time
from collections import defaultdict
from contextlib import suppress
from dataclasses import replace
from typing import TYPE_CHECKING, Final

from koncli.cluster.awaited_pods import PodReader
from koncli.follow import Feeder
from koncli.live_snapshot import LiveSnapshot
from koncli.ui.histories import Histories
from koncli.ui.state import State
from konductor_core.client import Konductor
from konductor_core.errors import KonductorError, NotFound, Unavailable
from konductor_core.values.identity import Kind, ObjectRef

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from koncli.cluster.connection import Cluster
    from konductor_core.flows.reading.snapshots import KeysStatus
    from konductor_core.models import Status

__all__ = ["Feed", "Feeds"]

REST: Final = 5.0
"""Seconds between two reads where nothing changes: an open page must cost Redis next to nothing."""

FIRST_READ: Final = 0.25
"""Seconds from the start of a feed in which pages wait for all objects. Then they show those that were read."""

OBJECTS: Final = 5_000
"""Objects that are read at the start: a namespace's default quota. Others are read when they change or are named."""

KEYS: Final = 50
"""Keys of one object that its page lists."""


class Feed:
    """The objects of one namespace. `on_change` is called in the feed's thread after each change."""

    def __init__(self, client: Konductor, on_change: Callable[[], None], cluster: Cluster | None = None) -> None:
        self.namespace = client.namespace
        self._client = client
        self._live = LiveSnapshot(
            client,
            lambda key, _: self.histories.changed(*key),
            limit=OBJECTS,
            rest=REST,
            add_pods=PodReader(cluster).add_pods,
        )
        self._feeder = Feeder(self._live.follower, client, self._changed, self._lost)
        self._on_change = on_change
        self._lock = threading.Lock()
        self._outage = ""
        self._outage_ms = 0
        self._partial_from = 0.0
        self.histories = Histories(client, lambda: bool(self._outage))

    def start(self) -> None:
        """Begin to read."""
        self._partial_from = time.monotonic() + FIRST_READ
        self._feeder.start()

    def stop(self) -> None:
        """End, and close the connections."""
        self._feeder.stop()

    def wait(self) -> None:
        """Wait until all objects were read, or `FIRST_READ` is over. Raises the error that ended the feed, if any."""
        self._feeder.ready.wait(max(0.0, self._partial_from - time.monotonic()))
        if self._feeder.error is not None:
            raise self._feeder.error

    @property
    def is_partial(self) -> bool:
        """True until every object was read once."""
        return not self._feeder.ready.is_set()

    def state_with_past(self) -> State:
        """Return the present state, and the histories of the objects that were used."""
        state = self.state()
        return replace(state, histories=self.histories.recent(state.snapshot.statuses))

    def state(self, named: ObjectRef | None = None) -> State:
        """Return the present state. It has the keys that are in use, and also a `named` one or a `named` object."""
        partial = self.is_partial
        snapshot = self._live.latest or self._live.objects()
        may_be_unread = named and (named.key or partial or snapshot.unread)
        if named and may_be_unread and all(status.ref != named for status in snapshot.statuses):
            snapshot = replace(snapshot, statuses=(*snapshot.statuses, *self._read_named(named)))
        with self._lock:
            state = State.at(self._outage_ms if self._outage else self._live.now_ms(), snapshot)
            return replace(state, outage=self._outage, partial=partial, unreadable=self._live.unreadable.copy())

    def keys(self, ref: ObjectRef) -> Sequence[Status]:
        """Return the keys of a keyed object that are in use, and those used last; none while Redis is away."""
        is_keyed = any(status.spec.keyed and status.ref == ref for status in self._live.objects().statuses)
        if is_keyed and not ref.key and not self._outage:
            with suppress(NotFound, Unavailable):
                found: KeysStatus = getattr(self._client, Kind(ref.kind).key)(ref.name).keys(KEYS)
                return found.statuses
        return ()

    def _read_named(self, ref: ObjectRef) -> list[Status]:
        if not self._outage:
            with suppress(NotFound, Unavailable):
                return [getattr(self._client, Kind(ref.kind).key)(ref.name, key=ref.key or None).status()]
        return []

    # ------------------------------------------------------------- in the feed's thread

    def _changed(self) -> None:
        with self._lock:
            self._outage = ""
        self._on_change()

    def _lost(self, error: Unavailable) -> None:
        with self._lock:
            self._outage_ms = self._outage_ms if self._outage else self._live.now_ms()
            self._outage = error.message
        self._on_change()


class Feeds:
    """One feed for each namespace that is shown. `connect` returns the client of a namespace, or raises.

    `on_change` is called with the namespace, in a thread, after each change.
    """

    def __init__(
        self, connect: Callable[[str], Konductor], on_change: Callable[[str], None], cluster: Cluster | None = None
    ) -> None:
        self._cluster = cluster
        self._connect = connect
        self._on_change = on_change
        self._feeds: dict[str, Feed] = {}
        self._used: dict[str, float] = {}
        self._starting: dict[str, threading.Lock] = defaultdict(threading.Lock)

    def get(self, namespace: str) -> Feed:
        """Return the feed of a namespace, started if it is new. Raises `KonductorError` if it cannot be read."""
        self._used[namespace] = time.monotonic()
        with self._starting[namespace]:
            feed = self._feeds.get(namespace)
            if feed is None:
                first = self._connect(namespace)
                client = Konductor(settings=first.settings._replace(retries=0, run=None))
                feed = self._feeds[namespace] = Feed(client, lambda: self._on_change(namespace), self._cluster)
                feed.start()
        try:
            feed.wait()
        except KonductorError:
            self._end(namespace)
            raise
        return feed

    def end_unused(self, seconds: float) -> None:
        """End the feeds that no page has used for this long."""
        unused = time.monotonic() - seconds
        for namespace, used in list(self._used.items()):
            if used < unused:
                self._end(namespace)

    def close(self) -> None:
        """End all feeds."""
        for namespace in list(self._feeds):
            self._end(namespace)

    def _end(self, namespace: str) -> None:
        self._used.pop(namespace, None)
        feed = self._feeds.pop(namespace, None)
        if feed is not None:
            feed.stop()
