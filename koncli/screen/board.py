"""The data behind `koncli top`: each object's last status and newest events, and whether Redis answers.

One thread reads from Redis into a `Board`. Another thread takes a `Frame` from that Board for each drawing. A keyed
object has an independent copy for each *key* (`NAME/KEY`), and each copy has a status of its own.
"""

import heapq
import threading
import time
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Final

from koncli.cluster.awaited_pods import PodReader
from koncli.flags import Flags
from koncli.live_snapshot import LiveSnapshot
from koncli.output.commands import with_options
from koncli.output.events import ObjectEvent
from konductor_core.explain.live.causes import Diagnosis
from konductor_core.explain.live.graph import WaitGraph
from konductor_core.flows.protocol.objects import events as read_events
from konductor_core.flows.protocol.objects import keys_of
from konductor_core.flows.reading.snapshots import read_keys
from konductor_core.values.identity import Kind, ObjectRef

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from koncli.cluster.connection import Cluster
    from konductor_core.client import Konductor
    from konductor_core.errors import Unavailable
    from konductor_core.explain.live.causes import Cause
    from konductor_core.flows.protocol.steps import Flow
    from konductor_core.flows.reading.namespace_snapshots import (
        NamespaceSnapshot,
    )
    from konductor_core.flows.reading.snapshots import KeysStatus
    from konductor_core.models import Event, Status

MAX_EVENTS: Final = 50
"""How many of the newest events are kept for each object, and shown for all objects together."""

LATEST_KEYS: Final = 20
"""How many of the keys that were used last are shown of one object, besides the keys that a diagnosis reads."""


@dataclass(frozen=True, slots=True)
class Seen:
    """The status of one object or key, with the time at which it was read."""

    status: Status
    at: float
    """When the status was read, by this process' monotonic clock."""

    def now_ms(self, now: float) -> int:
        """Return the server's clock at the local moment `now`."""
        return self.status.now_ms + max(0, int((now - self.at) * 1000))


@dataclass(frozen=True, slots=True)
class Frame:
    """The content of one drawing."""

    namespace: str
    where: str
    """The address of Redis."""
    objects: tuple[Seen, ...] = ()
    events: tuple[ObjectEvent, ...] = ()
    outage: str = ""
    """Why Redis is unreachable. Empty while it answers."""
    outage_at: float = 0.0
    """When the outage began, by this process' monotonic clock."""
    causes: tuple[Cause, ...] = ()
    """The root causes of the waits, as `koncli explain` gives them."""
    ahead_ms: float = 0.0
    """The server's clock minus the monotonic one. It gives the time in a namespace that has waiting pods but no
    objects."""
    gated: int = 0
    """The number of pods whose `wait-for` is not met."""
    key_lists: Mapping[ObjectRef, KeysStatus] = field(default_factory=dict)
    """For each keyed object, the counts of all its keys, and those keys that are among `objects`."""


class Board:
    """The objects and events of one namespace, as its `follower` reads them."""

    def __init__(self, client: Konductor, flags: Flags | None = None, cluster: Cluster | None = None) -> None:
        self._flags = flags or Flags()
        self._live = LiveSnapshot(client, self._read_rows, add_pods=PodReader(cluster).add_pods)
        self.follower = self._live.follower
        self._client = client
        self._lock = threading.Lock()
        self._seen: dict[tuple[Kind, str], list[Seen]] = {}
        self._key_lists: dict[ObjectRef, KeysStatus] = {}
        self._events: dict[ObjectRef, list[Event]] = {}
        self._outage = ("", 0.0)
        """The message of the present outage, and when that began."""
        self._newest: tuple[ObjectEvent, ...] | None = None
        """The newest events of all objects. None if they must be chosen again."""
        self._diagnosed: NamespaceSnapshot | None = None
        """The snapshot from which `_causes` were derived."""
        self._causes: tuple[Cause, ...] = ()

    def _read_rows(self, kind_and_name: tuple[Kind, str], statuses: Sequence[Status]) -> Flow[None]:
        """After each read of an object, read what only `top` shows: its events, and its recently used keys.

        The events of a deleted object are still read, so that the deletion shows.
        """
        kind, name = kind_and_name
        ref = ObjectRef(kind, self._client.namespace, name)
        if error := self._live.unreadable.get(ref):
            raise error
        listing = None
        if statuses and statuses[0].spec.keyed:
            listing = yield from self._with_latest_keys(ref, statuses[1:])
            statuses = listing.statuses or statuses
        events = yield from read_events(keys_of(ref), MAX_EVENTS, None)
        with self._lock:
            self._seen[kind_and_name] = [Seen(status, time.monotonic()) for status in statuses]
            if listing:
                self._key_lists[ref] = listing
            else:
                self._key_lists.pop(ref, None)
            if events:
                self._events[ref] = events
                self._newest = None

    def _with_latest_keys(self, ref: ObjectRef, key_statuses: Sequence[Status]) -> Flow[KeysStatus]:
        """Return the list of an object's keys: the busy and failed ones in `key_statuses`, then those used last."""
        latest = yield from read_keys(keys_of(ref), 0, LATEST_KEYS)
        known_keys = {status.key for status in key_statuses}
        further_statuses = [status for status in latest.statuses if status.key not in known_keys]
        return replace(latest, statuses=(*key_statuses, *further_statuses))

    def lost(self, error: Unavailable) -> None:
        """Record that Redis is unreachable. A repeated failure keeps the time of the first."""
        with self._lock:
            _, began_at = self._outage
            self._outage = (error.message, began_at or time.monotonic())

    def answered(self) -> None:
        """Record that Redis answers."""
        with self._lock:
            self._outage = ("", 0.0)

    def frame(self) -> Frame:
        """Return the present data: objects by kind and name, the newest events first."""
        settings = self._client.settings
        with self._lock:
            objects = tuple(seen for key in sorted(self._seen) for seen in self._seen[key])
            # The screen is drawn every second, so choose the events and diagnose only after a change.
            if self._newest is None:
                self._newest = self._newest_events()
            snapshot = self._live.latest
            if snapshot and snapshot is not self._diagnosed:
                # `with_options` adds the user's --context, --kubeconfig and --redis-url to the remedies' commands.
                self._causes = with_options(Diagnosis(WaitGraph(snapshot)).causes(), self._flags)
                self._diagnosed = snapshot
            outage, outage_at = self._outage
            return Frame(
                settings.namespace,
                settings.redis.display,
                objects,
                self._newest,
                outage,
                outage_at,
                causes=self._causes,
                ahead_ms=self._live.ahead_ms,
                gated=len(snapshot.notes.gated) if snapshot else 0,
                key_lists=self._key_lists.copy(),
            )

    def _newest_events(self) -> tuple[ObjectEvent, ...]:
        entries: list[ObjectEvent] = []
        for ref, events in self._events.items():
            entries += [ObjectEvent(ref._replace(key=event.key or ""), event) for event in events]
        return tuple(heapq.nlargest(MAX_EVENTS, entries, key=lambda entry: entry.event.order))
