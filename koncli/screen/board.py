"""The data behind the screen: each object's last status and newest events, and whether Redis answers.

A thread reads it and another draws it. Both share a `Board`; each drawing shows one `Picture`.
"""

from __future__ import annotations

import heapq
import threading
import time
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Final

from koncli.follow import AT_ONCE, Follower
from koncli.hold_barriers import HoldBarriers
from konductor_core.errors import NotFound
from konductor_core.explain.live.causes import Diagnosis
from konductor_core.explain.live.graph import WaitGraph
from konductor_core.flows.reading.scenes import (
    NamespaceSnapshot,
    read_failed_waits,
    read_surroundings,
)
from konductor_core.values.identity import ObjectRef

if TYPE_CHECKING:
    from konductor_core.client import Konductor
    from konductor_core.errors import Unavailable
    from konductor_core.explain.live.causes import Cause
    from konductor_core.models import Event, Status
    from konductor_core.values.identity import Kind

EVENTS: Final = 50
"""Number of newest events that are kept of each object, and shown of all."""

KEYS: Final = 20
"""Keys of one object that are shown: those in use, and those used last."""

WAITERS: Final = 50
"""Waiters that are listed of each key."""

CALM: Final = 0.2
"""Seconds between two reads of one object, however often it changes."""


@dataclass(frozen=True, slots=True)
class Seen:
    """The status of one object; `at` is the local monotonic clock when it was read."""

    status: Status
    at: float

    def now_ms(self, now: float) -> int:
        """Return the server's clock at the local moment `now`."""
        return self.status.now_ms + max(0, int((now - self.at) * 1000))


@dataclass(frozen=True, slots=True)
class Happened:
    """One event and its object."""

    ref: ObjectRef
    event: Event


@dataclass(frozen=True, slots=True)
class Picture:
    """The content of one drawing; `trouble` says why Redis is away since `trouble_at`, monotonic."""

    namespace: str
    where: str
    objects: tuple[Seen, ...] = ()
    events: tuple[Happened, ...] = ()
    trouble: str = ""
    trouble_at: float = 0.0
    causes: tuple[Cause, ...] = ()


class Board:
    """The objects and events of one namespace, as its `follower` reads them."""

    def __init__(self, client: Konductor) -> None:
        self.follower = Follower(client, self._find, self._read, calm=CALM, at_once=AT_ONCE)
        self._client = client
        self._lock = threading.Lock()
        self._seen: dict[tuple[Kind, str], list[Seen]] = {}
        self._parents: dict[tuple[Kind, str], Status] = {}
        """The keyed objects that are shown by their keys."""
        self._events: dict[ObjectRef, list[Event]] = {}
        self._trouble = ("", 0.0)
        self._newest: tuple[Happened, ...] | None = None
        self._surroundings = NamespaceSnapshot(client.namespace, ())
        """What no object's status has: waits for objects that do not exist, obstacles, and the hosts."""
        self._failed_waits: dict[tuple[Kind, str], dict[str, ObjectRef]] = {}
        self._hold_barriers = HoldBarriers(client)
        self._causes: tuple[Cause, ...] | None = None

    def _find(self) -> list[tuple[Kind, str]]:
        found = self._client.driver.run(read_surroundings(self._client.namespace))
        self._hold_barriers.note_hosts(found.hosts)
        with self._lock:
            self._surroundings, self._causes = found, None
        return self._client.objects()

    def _read(self, key: tuple[Kind, str]) -> int | None:
        kind, name = key
        handle = getattr(self._client, kind.key)(name)
        try:
            status: Status | None = handle.status()
        except NotFound:
            status = None
        statuses = handle.keys(KEYS, waiters=WAITERS).statuses if status is not None and status.spec.keyed else ()
        events = handle.events(limit=EVENTS)
        shown = statuses or [*filter(None, [status])]
        failed_waits = self._client.driver.run(read_failed_waits(shown))
        self._hold_barriers.note(ObjectRef(kind, self._client.namespace, name), shown)
        with self._lock:
            self._failed_waits[key], self._causes = failed_waits, None
            if events:
                self._events[ObjectRef(kind, self._client.namespace, name)] = events
                self._newest = None
            self._parents.pop(key, None)
            if status is None:  # its events remain readable
                self._seen.pop(key, None)
                return None
            self._seen[key] = [Seen(each, time.monotonic()) for each in statuses or (status,)]
            if statuses:
                self._parents[key] = status
        return min((each.next_change_ms for each in statuses or (status,) if each.next_change_ms >= 0), default=-1)

    def lost(self, error: Unavailable) -> None:
        """Note that Redis is away."""
        with self._lock:
            self._trouble = (error.message, self._trouble[1] or time.monotonic())

    def answered(self) -> None:
        """Note that Redis answers."""
        with self._lock:
            self._trouble = ("", 0.0)

    def picture(self) -> Picture:
        """Return the present data: objects by kind and name, the newest events first."""
        settings = self._client.settings
        with self._lock:
            objects = tuple(seen for key in sorted(self._seen) for seen in self._seen[key])
            if self._newest is None:
                every = (
                    Happened(ref._replace(key=event.key or ""), event)
                    for ref, events in self._events.items()
                    for event in events
                )
                self._newest = tuple(heapq.nlargest(EVENTS, every, key=lambda each: each.event.order))
            if self._causes is None:
                failed_waits = {pod: ref for found in self._failed_waits.values() for pod, ref in found.items()}
                statuses = (*self._parents.values(), *(seen.status for seen in objects))
                scene = replace(self._surroundings, statuses=statuses, failed_waits=failed_waits)
                self._causes = Diagnosis(WaitGraph(self._hold_barriers.added_to(scene))).causes()
            where = settings.redis.display
            return Picture(settings.namespace, where, objects, self._newest, *self._trouble, causes=self._causes)
