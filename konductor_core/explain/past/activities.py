"""Answers "who waited for this object, who held it, and who arrived, from when to when?" Does no I/O.

The method is a replay of the object's events, oldest first. It keeps the open waits and leases, and makes an `Activity`
of each one that ends. The events `granted a`, `queued b`, `released a`, `granted b` give three activities: `a` held the
lock, `b` waited until `a` released it, and `b` holds it still. Redis keeps only the latest events, so leases and waits
that began before those are taken from the object's present status.

A *lease* is any granted lock or permit. A *latch* is an object that opens, such as a barrier, and a *participant* is a
Job or pod that it counts. *Superseded* work was skipped or cancelled because of a mutex's `onConflict`. A *key* is one
of the independent copies of a keyed object. A *bar* is an activity as the timeline draws it.
"""

from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Final, Literal

from konductor_core.explain.live.statuses import failures, is_superseded
from konductor_core.models.semaphore import SemaphoreStatus
from konductor_core.values.guests import guest_of, holder_in
from konductor_core.values.identity import Kind

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping, Sequence

    from konductor_core.explain.live.graph import WaitGraph
    from konductor_core.models import Event, Status
    from konductor_core.values.identity import ObjectRef

__all__ = [
    "ACTS",
    "ARRIVALS",
    "LEASE_ENDS",
    "SPECIFIES",
    "WAIT_ENDS",
    "Activity",
    "Replay",
    "Trigger",
    "ended_at",
    "superseded_events",
]

ARRIVALS: Final = frozenset({"arrived", "finished"})
"""Types of events by which a participant lets an object open."""

LEASE_ENDS: Final = ("released", "force-released", "reclaimed", "expired", "returned", "lapsed", "failed", "completed")
"""Types of events that end the lease of their holder."""

WAIT_ENDS: Final = ("timeout", "cancelled", "ejected", "abandoned", "moved")
"""Types of events by which a request leaves a queue without a grant."""

SPECIFIES: Final = frozenset({"created", "updated", "replaced"})
"""Types of events that set the spec of an object."""

_LATCHES: Final = frozenset(kind for kind in Kind if kind.opens)

type Doing = Literal["waited", "held", "arrived", "started", "failed", "worked"]


@dataclass(frozen=True, slots=True)
class Trigger:
    """The event that ended a wait."""

    at_ms: int
    event: str
    """The type of the event."""
    actor: str = ""
    """Who brought it about, such as the holder that released. Empty if no holder or participant did."""
    detail: str = ""


@dataclass(frozen=True, slots=True)
class Activity:
    """One bar of a timeline: a wait, a lease, or work. An arrival or a participant's failure takes no time."""

    actor: str
    """The holder, pod or Job that did it."""
    ref: ObjectRef
    kind: Doing
    """What was done. `started` is a grant of a semaphore with a window, which counts it until `end_ms`."""
    start_ms: int
    end_ms: int | None
    """None if it has not ended."""
    outcome: str = ""
    """How it ended; usually the type of the event that ended it."""
    permits: int = 1
    cause: Trigger | None = None
    """Of a wait: what allowed it to end."""
    is_condition: bool = False
    """True for a wait of `wait-for`, whose object may be of any kind."""
    job: str = ""
    """Of a wait of `wait-for`: the Job whose end it needed."""

    @property
    def is_at_latch(self) -> bool:
        """True if its object is one that opens, such as a barrier."""
        return self.ref.kind in _LATCHES


@dataclass(slots=True)
class _Begun:
    """A lease or a wait in the queue that has begun, and has not ended yet."""

    start_ms: int
    permits: int = 1
    token: int | None = None
    is_superseded: bool = False


def ended_at(event: Event) -> int:
    """Return when the lease or wait of an ending event really ended.

    Redis records an expiry only at the next call on the object, so that event may be later than the end.
    """
    if event.type in {"expired", "lapsed"}:
        return min(event.at_ms, event.until_ms or event.at_ms)
    return event.at_ms


def superseded_events(status: Status | None, events: Iterable[Event]) -> list[Event]:
    """Return the failure events that were due to superseded work, according to the object's present status."""
    latest = {(event.type, event.holder or ""): event for event in events}
    wanted = [("participant-failed", failure.id) for failure in failures(status) if not failure.needs_action]
    if status and status.phase == "Failed" and is_superseded(status):
        wanted.append(("failed", ""))
    return [latest[what] for what in wanted if what in latest]


class Replay:
    """Replays the events of one object when it is created. `ACTS` names the method for each type of event.

    Unknown types and impossible orders are ignored, because users with access to Redis can write any history.
    """

    def __init__(self, ref: ObjectRef, events: Sequence[Event], graph: WaitGraph) -> None:
        self.ref = ref
        self.activities: list[Activity] = []
        """The result of the replay."""
        self.resets: list[int] = []
        """The time of each reset. An object that is deleted and created again has been reset too."""
        self.arriving: list[tuple[int, int]] = []
        """For each time that a latch has opened or failed: the time of its first arrival, and of that end."""
        self.limits: list[tuple[int, int]] = []
        """The time of each change of the spec, with the number of permits from then on."""
        self.pods: dict[str, str] = {}
        """The pod of each holder that has waited at a latch, if its event names one."""
        status = graph.statuses.get(ref)
        self._counts_starts = isinstance(status, SemaphoreStatus) and status.spec.window_ms is not None
        """True for a semaphore with a window, which limits the starts per time instead of the holders."""
        self._first_ms = events[0].at_ms if events else graph.now_ms + 1
        self._lacks_beginning = not events or events[0].type not in {"created", "queued"}
        # Begin with the present waits and leases that are older than the events. If the beginning is lost, that
        # includes those from the first event's millisecond, whose own events may have come just before it.
        before_ms = self._first_ms if self._lacks_beginning else self._first_ms - 1
        self._queue = {
            wait.holder: _Begun(wait.since_ms, wait.place.permits if wait.place else 1)
            for wait in graph.queues.get(ref, ())
            if wait.since_ms <= before_ms
        }
        # An event's time can be a millisecond after its lease's start, so the token decides.
        granted_tokens = {event.token for event in events if event.type == "granted"}
        self._held = {
            held.holder: _Begun(held.lease.since_ms, held.lease.permits, held.lease.token)
            for held in graph.held.get(ref, ())
            if held.lease.since_ms <= before_ms and held.lease.token not in granted_tokens
        }
        self._cause: Trigger | None = None
        """The latest event that may have let a waiter proceed."""
        self._pending_waited_events: list[Event] = []
        self._survivors: dict[str, int] = {}
        """By holder: the index in `activities` of a lease that ended with its object. A recreated object may take it
        over."""
        self._opened_ms = 0
        self._first_arrival_ms = 0
        self._superseded_event_ids = {event.id for event in superseded_events(status, events)}
        for event in events:
            if event.type in ACTS and not event.key:  # an event of one key is replayed from that key's history
                ACTS[event.type](self, event)
        self._add_ongoing(graph)

    # --------------------------------------------------------------------- events

    def queue(self, event: Event) -> None:
        """Begin a wait. If a waiter was skipped and queues again under its name, its wait keeps the first start."""
        self._queue.setdefault(event.holder or "", _Begun(event.at_ms, event.permits or 1))

    def leave(self, event: Event) -> None:
        """End a wait without a grant. That may let the next waiter proceed."""
        holder = event.holder or ""
        if self._counts_starts:  # a semaphore with a window lists each request as `HOLDER#REQUEST`
            holder = holder.rpartition("#")[0] or holder
        if begun := self._queue.pop(holder, None):
            self._add_activity("waited", holder, begun, event)
        self._cause = Trigger(event.at_ms, event.type, holder)

    def supersede(self, event: Event) -> None:
        """End the wait of a superseded waiter. A superseded holder keeps its lease until it has stopped."""
        if lease := self._held.get(event.holder or ""):
            lease.is_superseded = True
        elif event.holder in self._queue:
            self.leave(event)

    def grant(self, event: Event) -> None:
        """End a wait, if there was one, and begin a lease."""
        holder = event.holder or ""
        if begun := self._queue.pop(holder, None):
            cause = self._cause if self._cause and self._cause.at_ms >= begun.start_ms else None
            self._add_activity("waited", holder, begun, event, cause)
        if self._counts_starts:
            end_ms = max(event.at_ms, event.until_ms or 0)
            self.activities.append(
                Activity(holder, self.ref, "started", event.at_ms, end_ms, "started", event.permits or 1)
            )
            return
        earlier_lease = self._held.pop(holder, None)
        if earlier_lease and earlier_lease.token != event.token:
            self._add_activity("held", holder, earlier_lease, event)
        self._survivors.pop(holder, None)
        self._held[holder] = _Begun(event.at_ms, event.permits or 1, event.token)

    def resize(self, event: Event) -> None:
        """End the bar of a lease, and begin one with another number of permits."""
        holder = event.holder or ""
        if lease := self._held.pop(holder, None):
            self._add_activity("held", holder, lease, event)
        self._held[holder] = _Begun(event.at_ms, event.permits or 1, event.token)

    def end(self, event: Event) -> None:
        """End a lease, or the run of a Once. The completion of a Once ends all waits for it."""
        if holder := event.holder:
            lease = self._held.pop(holder, None)
            survivor = self._survivors.pop(holder, None)
            if (
                lease is None and survivor is not None
            ):  # the lease has outlived a deletion of its object: extend its bar
                self.activities[survivor] = replace(self.activities[survivor], end_ms=event.at_ms, outcome=event.type)
            elif lease or (self._lacks_beginning and not self._counts_starts):
                self._add_activity("held", holder, lease or _Begun(self._first_ms), event)
            self._cause = Trigger(event.at_ms, event.type, holder, event.detail or "")
        if event.type == "completed":
            for waiter, begun in self._queue.items():
                self._add_activity("waited", waiter, begun, event, self._cause)
            self._queue.clear()
        if event.type == "completed" or (event.type == "failed" and not event.holder):
            self.open(event)

    def change(self, event: Event) -> None:
        """Note a change of the object. Any change but an update or a restore ends all its leases."""
        if event.holder:  # this `replaced` is about a request, which continues to wait, and not about the object
            return
        if event.type in SPECIFIES and event.permits is not None:
            self.limits.append((event.at_ms, event.permits))
        if event.type == "reset" or (event.type == "deleted" and not self.ref.key):
            self.resets.append(event.at_ms)
            self._first_arrival_ms = 0
        if event.type not in {"updated", "restored"}:
            for holder, lease in self._held.items():
                self._survivors[holder] = len(self.activities)
                self._add_activity("held", holder, lease, event)
            self._held.clear()
        if event.type == "deleted":  # waiters that are alive queue for the next object of that name
            for holder, begun in self._queue.items():
                self._add_activity("waited", holder, begun, event)
            self._queue.clear()
        self._cause = Trigger(event.at_ms, event.type)

    def arrive(self, event: Event) -> None:
        """Note an arrival, or that a member is done."""
        self._cause = Trigger(event.at_ms, event.type, event.who)
        self._first_arrival_ms = self._first_arrival_ms or event.at_ms
        self.activities.append(Activity(event.who, self.ref, "arrived", event.at_ms, event.at_ms, event.type))

    def fail(self, event: Event) -> None:
        """Note that a participant has failed."""
        outcome = "superseded" if event.id in self._superseded_event_ids else "failed"
        self.activities.append(Activity(event.who, self.ref, "failed", event.at_ms, event.at_ms, outcome))

    def listen(self, event: Event) -> None:
        """Keep a `waited` event for `open`: it comes just before the opening or failure that has ended the wait."""
        self._pending_waited_events.append(event)

    def open(self, event: Event) -> None:
        """End the waits at a latch that has opened or failed."""
        cause = self._cause
        if cause is None or self.ref.kind == Kind.GATE or event.type == "failed":
            cause = Trigger(event.at_ms, event.type, "", event.detail or "")
        outcome = "superseded" if event.id in self._superseded_event_ids else event.type
        for waited in self._pending_waited_events:
            holder = waited.holder or ""
            start_ms = min(waited.since_ms or waited.at_ms, waited.at_ms)
            if waited.name:
                self.pods[holder] = holder_in(self.ref.namespace, guest_of(holder, self.ref.namespace), waited.name)
            self.activities.append(Activity(holder, self.ref, "waited", start_ms, waited.at_ms, outcome, cause=cause))
        self._pending_waited_events.clear()
        self._opened_ms = event.at_ms
        if self._first_arrival_ms:
            self.arriving.append((self._first_arrival_ms, event.at_ms))
            self._first_arrival_ms = 0

    def _add_activity(self, kind: Doing, holder: str, begun: _Begun, end: Event, cause: Trigger | None = None) -> None:
        """Record a wait or lease that the event `end` has ended."""
        end_ms = ended_at(end)
        start_ms = min(begun.start_ms, end_ms)
        outcome = "superseded" if begun.is_superseded else end.type
        self.activities.append(Activity(holder, self.ref, kind, start_ms, end_ms, outcome, begun.permits, cause))

    # ------------------------------------------------------------------ the present

    def _add_ongoing(self, graph: WaitGraph) -> None:
        """Add the leases and waits that have not ended."""
        for holder, begun in self._held.items():
            self.activities.append(Activity(holder, self.ref, "held", begun.start_ms, None, permits=begun.permits))
        for holder, begun in self._queue.items():
            self.activities.append(Activity(holder, self.ref, "waited", begun.start_ms, None, permits=begun.permits))
        for held in graph.held.get(self.ref, ()):
            if held.holder in self._survivors:
                index = self._survivors[held.holder]
                self.activities[index] = replace(self.activities[index], end_ms=None, outcome="")
        for wait in graph.listeners.get(self.ref, ()):
            if wait.since_ms > self._opened_ms and not wait.condition:
                self.activities.append(Activity(wait.holder, self.ref, "waited", wait.since_ms, None))


ACTS: Final[Mapping[str, Callable[[Replay, Event], None]]] = {
    "queued": Replay.queue,
    **dict.fromkeys(WAIT_ENDS, Replay.leave),
    "superseded": Replay.supersede,
    "granted": Replay.grant,
    "resized": Replay.resize,
    **dict.fromkeys(LEASE_ENDS, Replay.end),
    **dict.fromkeys((*SPECIFIES, "restored", "reset", "deleted"), Replay.change),
    **dict.fromkeys(ARRIVALS, Replay.arrive),
    "participant-failed": Replay.fail,
    "waited": Replay.listen,
    **dict.fromkeys(("opened", "done"), Replay.open),
}
"""The method that plays each type of event. Other types change nothing that is shown."""
