"""Keeps the state of namespaces up to date while pages show them.

A *feed* follows one namespace in Redis, in a thread of its own, and all pages about that namespace share it. A *key* is
one of the independent copies of a keyed object, such as `orders` in `mutex/table/orders`.
"""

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
from koncli.ui.lookups import Lookups
from koncli.ui.page_reads import PageReader, for_pages
from koncli.ui.state import State
from konductor_core.client import Konductor
from konductor_core.errors import KonductorError, NotFound, Unavailable
from konductor_core.flows.reading import origins
from konductor_core.flows.reading.key_lists import read_key_list

if TYPE_CHECKING:
    from collections.abc import Callable

    from koncli.cluster.connection import Cluster
    from konductor_core.flows.reading.snapshots import KeysStatus
    from konductor_core.models import Status
    from konductor_core.values.identity import ObjectRef

__all__ = ["Feed", "Feeds"]

REST: Final = 5.0
"""Seconds between two reads where nothing changes: an open page must cost Redis next to nothing."""

FIRST_READ_WAIT_SECONDS: Final = 0.25
"""How long after a feed's start pages wait for all objects. Later, they show the objects that were read so far."""

OBJECTS: Final = 5_000
"""The most objects that are read at the start: a namespace's default quota. Others are read when they change, or when a
page names them."""

MAX_KEYS_LISTED: Final = 50
"""How many of its busiest keys the page of a keyed object lists, and how many of the keys that were used last."""


class Feed:
    """Follows the objects of one namespace. `on_change` is called in the feed's thread after each change."""

    def __init__(self, client: Konductor, on_change: Callable[[], None], cluster: Cluster | None = None) -> None:
        self.namespace = client.namespace
        self._live = LiveSnapshot(
            client,
            lambda key, _: self.histories.changed(*key),  # this `key` is the kind and name of an object
            limit=OBJECTS,
            rest=REST,
            add_pods=PodReader(cluster).add_pods,
        )
        self._feeder = Feeder(self._live.follower, client, self._handle_change, self._handle_outage)
        self._on_change = on_change
        self._lock = threading.Lock()
        self._outage = ""
        """Why Redis cannot be reached. Empty while it can."""
        self._outage_start_ms = 0
        self._first_read_deadline = 0.0
        page_client = Konductor(settings=for_pages(client.settings))
        self._reader = PageReader(page_client, lambda: self._outage, self._handle_outage)
        self.histories = Histories(self._reader)
        self._lookups = Lookups(self._reader)

    def start(self) -> None:
        """Begin to read."""
        self._first_read_deadline = time.monotonic() + FIRST_READ_WAIT_SECONDS
        self._feeder.start()

    def stop(self) -> None:
        """Stop reading, and close the connections."""
        self._feeder.stop()
        self._reader.close()

    def wait(self) -> None:
        """Wait until all objects were read, or until the deadline for that. Raises the error that ended the feed."""
        self._feeder.ready.wait(max(0.0, self._first_read_deadline - time.monotonic()))
        if self._feeder.error is not None:
            raise self._feeder.error

    @property
    def is_partial(self) -> bool:
        """True until every object was read once."""
        return not self._feeder.ready.is_set()

    @property
    def outage(self) -> str:
        """Why Redis cannot be reached. Empty while it can."""
        return self._outage

    def state(self, named: ObjectRef | None = None, *, all_busy_keys: bool = False, matching: str = "") -> State:
        """Return the present state of the namespace, with the keys that are in use, up to a limit.

        The arguments add what the feed may have left out: the object or key that is `named`, the keys in use beyond
        the limit, and the objects and keys whose names have the text `matching`. Raises `Unavailable` in an outage
        if nothing is known of the namespace, or of `named`.
        """
        partial = self.is_partial
        snapshot = self._live.latest or self._live.objects()
        if partial and not snapshot.statuses:
            # The feed notices a silent Redis only after its timeout, and until then the namespace would look empty.
            self._reader.read(origins.read(self.namespace))
        if named and named.parent not in self._live.unreadable:
            snapshot = self._lookups.with_named(snapshot, named)
        if matching:
            snapshot = self._lookups.with_matches(snapshot, matching)
        if all_busy_keys:  # last, because the objects that were added may have unread keys too
            snapshot = self._lookups.with_busy_keys(snapshot)
        with self._lock:
            now_ms = self._outage_start_ms if self._outage else self._live.now_ms()
            state = State.at(now_ms, snapshot)
            unreadable = self._live.unreadable.copy()
            return replace(state, outage=self._outage, partial=partial, unreadable=unreadable, named=named)

    def state_with_past(self) -> State:
        """Return the present state, and the histories of the objects that were used."""
        state = self.state()
        return replace(state, histories=self.histories.recent(state.snapshot.statuses))

    def state_of_holders(self, named: ObjectRef | None) -> State:
        """Return the present state with all keys in use, and the histories in which a holder is looked up.

        Redis has no list of what a holder has used, and a namespace may have too many histories to read them all. So a
        link to a holder has `named` the object or key on whose page it stands, and that history is always read.
        """
        state = self.state(named, all_busy_keys=True)
        statuses = state.snapshot.statuses
        # A key's own history replaces the one from `of_keys`, which lacks the waits.
        histories = {**self.histories.of_keys(statuses), **self.histories.recent(statuses)}
        if named:
            histories |= {ref: events for ref, events in self.histories.of([named]).items() if events}
        return replace(state, histories=histories)

    def keys(self, status: Status | None) -> KeysStatus | None:
        """Return a keyed object's keys that are in use or were used last. None for other objects, or in an outage."""
        if status and status.spec.keyed and not status.key:
            with suppress(NotFound, Unavailable):
                return self._reader.read(read_key_list(status.ref, MAX_KEYS_LISTED))
        return None

    # ------------------------------------------------ in the thread of the feed or a page

    def _handle_change(self) -> None:
        """Note that Redis can be reached, because a read has succeeded, and pass the change on."""
        with self._lock:
            self._outage = ""
        self._on_change()

    def _handle_outage(self, error: Unavailable) -> None:
        """Note that Redis cannot be reached, and since when: the durations on the pages stop at that moment."""
        with self._lock:
            if not self._outage:
                self._outage_start_ms = self._live.now_ms()
            self._outage = error.message
        self._on_change()


class Feeds:
    """Keeps one feed for each namespace that is shown.

    `connect` returns the client of a namespace, or raises. `on_change` is called with the namespace, in the feed's
    thread, after each change.
    """

    def __init__(
        self, connect: Callable[[str], Konductor], on_change: Callable[[str], None], cluster: Cluster | None = None
    ) -> None:
        self._cluster = cluster
        self._connect = connect
        self._on_change = on_change
        self._feeds: dict[str, Feed] = {}
        self._last_used: dict[str, float] = {}
        self._start_locks: dict[str, threading.Lock] = defaultdict(threading.Lock)

    def get(self, namespace: str) -> Feed:
        """Return the feed of a namespace, started if it is new. Raises `KonductorError` if it cannot be read."""
        self._last_used[namespace] = time.monotonic()
        with self._start_locks[namespace]:
            feed = self._feeds.get(namespace)
            if feed is None:
                source_client = self._connect(namespace)
                client = Konductor(settings=source_client.settings._replace(retries=0, run=None))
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
        cutoff = time.monotonic() - seconds
        for namespace, last_used in list(self._last_used.items()):
            if last_used < cutoff:
                self._end(namespace)

    def close(self) -> None:
        """End all feeds."""
        for namespace in list(self._feeds):
            self._end(namespace)

    def _end(self, namespace: str) -> None:
        self._last_used.pop(namespace, None)
        feed = self._feeds.pop(namespace, None)
        if feed is not None:
            feed.stop()
