"""The data behind the screen: each object's last status and newest events, and whether Redis answers.

A thread reads it and another draws it. Both share a `Board`; each drawing shows one `Frame`.
"""

from __future__ import annotations

import heapq
import threading
import time
from contextlib import suppress
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from koncli.cluster.awaited_pods import PodReader
from koncli.flags import Flags
from koncli.live_snapshot import LiveSnapshot
from koncli.output.commands import with_options
from koncli.output.events import ObjectEvent
from konductor_core.errors import NotFound
from konductor_core.explain.live.causes import Diagnosis
from konductor_core.explain.live.graph import WaitGraph
from konductor_core.values.identity import ObjectRef

if TYPE_CHECKING:
    from collections.abc import Sequence

    from koncli.cluster.connection import Cluster
    from konductor_core.client import Konductor
    from konductor_core.errors import Unavailable
    from konductor_core.explain.live.causes import Cause
    from konductor_core.flows.reading.namespace_snapshots import (
        NamespaceSnapshot,
    )
    from konductor_core.models import Event, Status
    from konductor_core.values.identity import Kind

EVENTS: Final = 50
"""Number of newest events that are kept of each object, and shown of all."""

KEYS: Final = 20
"""Keys of one object that are shown: those in use, and those used last."""

WAITERS: Final = 50
"""Waiters that are listed of each key."""


@dataclass(frozen=True, slots=True)
class Seen:
    """The status of one object; `at` is the local monotonic clock when it was read."""

    status: Status
    at: float

    def now_ms(self, now: float) -> int:
        """Return the server's clock at the local moment `now`."""
        return self.status.now_ms + max(0, int((now - self.at) * 1000))


@dataclass(frozen=True, slots=True)
class Frame:
    """The content of one drawing; `outage` says why Redis is away since `outage_at`, monotonic."""

    namespace: str
    where: str
    objects: tuple[Seen, ...] = ()
    events: tuple[ObjectEvent, ...] = ()
    outage: str = ""
    outage_at: float = 0.0
    causes: tuple[Cause, ...] = ()
    ahead_ms: float = 0.0
    """The server's clock less the local monotonic one. A namespace may have waits, and no object with a time."""
    gated: int = 0
    """The number of pods whose `wait-for` is not met."""


class Board:
    """The objects and events of one namespace, as its `follower` reads them."""

    def __init__(self, client: Konductor, flags: Flags | None = None, cluster: Cluster | None = None) -> None:
        self._flags = flags or Flags()
        self._live = LiveSnapshot(client, self._read_rows, add_pods=PodReader(cluster).add_pods)
        self.follower = self._live.follower
        self._client = client
        self._lock = threading.Lock()
        self._seen: dict[tuple[Kind, str], list[Seen]] = {}
        self._events: dict[ObjectRef, list[Event]] = {}
        self._outage = ("", 0.0)
        self._newest: tuple[ObjectEvent, ...] | None = None
        self._diagnosed: NamespaceSnapshot | None = None
        self._causes: tuple[Cause, ...] = ()

    def _read_rows(self, key: tuple[Kind, str], statuses: Sequence[Status]) -> None:
        """Read what only the tables show: an object's events, also after its deletion, and its latest keys."""
        kind, name = key
        ref, handle = ObjectRef(kind, self._client.namespace, name), getattr(self._client, kind.key)(name)
        if error := self._live.unreadable.get(ref):
            raise error
        if statuses and statuses[0].spec.keyed:
            with suppress(NotFound):
                statuses = handle.keys(KEYS, waiters=WAITERS).statuses or statuses
        events = handle.events(limit=EVENTS)
        with self._lock:
            self._seen[key] = [Seen(status, time.monotonic()) for status in statuses]
            if events:
                self._events[ref], self._newest = events, None

    def lost(self, error: Unavailable) -> None:
        """Note that Redis is away."""
        with self._lock:
            self._outage = (error.message, self._outage[1] or time.monotonic())

    def answered(self) -> None:
        """Note that Redis answers."""
        with self._lock:
            self._outage = ("", 0.0)

    def frame(self) -> Frame:
        """Return the present data: objects by kind and name, the newest events first."""
        settings = self._client.settings
        with self._lock:
            objects = tuple(seen for key in sorted(self._seen) for seen in self._seen[key])
            if self._newest is None:
                every = (
                    ObjectEvent(ref._replace(key=event.key or ""), event)
                    for ref, events in self._events.items()
                    for event in events
                )
                self._newest = tuple(heapq.nlargest(EVENTS, every, key=lambda each: each.event.order))
            if (snapshot := self._live.latest) and snapshot is not self._diagnosed:
                self._diagnosed, self._causes = (
                    snapshot,
                    with_options(Diagnosis(WaitGraph(snapshot)).causes(), self._flags),
                )
            where = settings.redis.display
            return Frame(
                settings.namespace,
                where,
                objects,
                self._newest,
                *self._outage,
                causes=self._causes,
                ahead_ms=self._live.ahead_ms,
                gated=len(snapshot.notes.gated) if snapshot else 0,
            )
