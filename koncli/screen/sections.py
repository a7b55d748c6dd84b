"""Turns a `Frame` into the parts of `koncli top`: a header, and tables of causes, objects, holders, waiters and events.

`now` is always this process' monotonic clock. Work is *superseded* if a mutex's `onConflict` has ended it in favour of
other work. That is no failure that needs a repair, so it is shown in grey.
"""

from dataclasses import replace
from typing import TYPE_CHECKING

from koncli.output.events import detail_of
from koncli.output.formats import GREY, PHASE_COLORS
from koncli.output.views import view_of
from koncli.screen.layout import ALERT, DIM, HEADER, Column, Line, Section, Span
from konductor_core.errors import one_line
from konductor_core.explain.live.causes import without_repeats
from konductor_core.explain.live.sentences import by_namespace
from konductor_core.explain.live.statuses import is_superseded
from konductor_core.explain.past.activities import superseded_events
from konductor_core.flows.reading.key_lists import unlisted_count
from konductor_core.flows.reading.namespace_snapshots import KEYS_READ
from konductor_core.models import PermitStatus, Waiter
from konductor_core.values.durations import MINUTE, SECOND, about, rfc3339
from konductor_core.values.programs import program_of

if TYPE_CHECKING:
    from koncli.output.events import ObjectEvent
    from koncli.screen.board import Frame
    from konductor_core.models import Holder, Status
    from konductor_core.values.identity import ObjectRef

NAMESPACES_SHOWN = 3
"""How many namespaces are listed in the row of a semaphore that several namespaces share."""

EVENT_COLORS = {
    "failed": "red",
    "participant-failed": "red",
    "expired": "red",
    "force-released": "red",
    "lost": "red",
    "superseded": GREY,
    "opened": "green",
    "granted": "green",
}


_FULL_PHASES = frozenset({"Full", "Held", "Locked", "Paused", "ReadLocked", "Running", "WriteLocked"})
"""Phases in which an object grants nothing, or not to every request."""


def head(frame: Frame, now: float) -> list[Line]:
    """Return the header: the namespace, counts, and Redis' time and address.

    Further lines report an outage, and the objects whose holders and waiters are not all counted.
    """
    holders = sum(seen.status.holders_total for seen in frame.objects if isinstance(seen.status, PermitStatus))
    # `frame.gated` counts the pods whose `wait-for` is not met.
    waiters = sum(_waiter_count(seen.status) for seen in frame.objects) + frame.gated
    partly_counted = {
        ref: listing
        for ref, listing in sorted(frame.key_lists.items())
        if listing.busy > KEYS_READ and unlisted_count(listing)
    }
    bound = "at least " if partly_counted else ""
    counts = ", ".join(
        [_count(_object_count(frame), "object"), bound + _count(holders, "holder"), bound + _count(waiters, "waiter")]
    )
    newest = max(frame.objects, key=lambda seen: seen.at, default=None)
    clock = "" if newest is None or frame.outage else f"  {_time_of_day(newest.now_ms(now))} UTC"
    lines: list[Line] = [
        (Span(frame.namespace, HEADER), Span(f"  {counts}{clock}"), Span(f"  {frame.where}", DIM)),
    ]
    if frame.outage:
        duration = about(int((now - frame.outage_at) * 1000) // SECOND * SECOND)
        lines.append((Span(f"NO CONNECTION for {duration}, showing the last known state: {frame.outage}", ALERT),))
    for ref, listing in partly_counted.items():
        text = f"{ref.id} has {listing.busy} keys in use; only its {len(listing.statuses)} listed keys are counted"
        lines.append((Span(text, "yellow"),))
    return lines


def _object_count(frame: Frame) -> int:
    """Return the number of objects, listed or not. Each key counts as an object."""
    return len(frame.objects) + sum(unlisted_count(listing) for listing in frame.key_lists.values())


def _count(number: int, what: str) -> str:
    return f"{number} {what}{'' if number == 1 else 's'}"


def urgency(status: Status) -> int:
    """Return the rank of an object on the screen, from 0 for the top.

    The order is: full with waiters, others with waiters, full without waiters, the rest, and superseded ones.
    """
    is_full = status.phase in _FULL_PHASES
    if _waiter_count(status):
        return 0 if is_full else 1
    if is_superseded(status):
        return 4
    return 2 if is_full else 3


def sections(frame: Frame, now: float) -> list[Section]:
    """Return the tables that have rows, the most important first. All list the most urgent objects first."""
    frame = replace(frame, objects=tuple(sorted(frame.objects, key=lambda seen: urgency(seen.status))))
    all_sections = (
        _causes(frame, now),
        _objects(frame, now),
        _holders(frame, now),
        _waiters(frame, now),
        _events(frame),
    )
    return [section for section in all_sections if section.total]


def _objects(frame: Frame, now: float) -> Section:
    columns = (Column("OBJECT", flexible=True), Column("PHASE"), Column("COUNTS", flexible=True), Column("AGE", drop=1))
    rows = []
    for seen in frame.objects:
        # COUNTS sums up the columns that `koncli get` shows for the kind, as in "permits 3, in-use 2".
        columns_shown = (column for column in view_of(seen.status.kind).columns if not column.wide)
        cells = {column.header: column.text(seen.status) for column in columns_shown}
        phase = cells.pop("PHASE", "")
        if "HOLDER" in cells and isinstance(seen.status, PermitStatus) and (first := seen.status.first):
            cells["HOLDER"] = program_of(first.holder, {first.pod}, first.process)
        counts = ", ".join(f"{header.lower()} {text}" for header, text in cells.items() if text != "0")
        if isinstance(seen.status, PermitStatus) and seen.status.namespaces:
            counts = "; ".join(filter(None, (counts, by_namespace(seen.status, NAMESPACES_SHOWN))))
        age = _duration_text(seen.now_ms(now) - seen.status.created_ms)
        rows.append((Span(seen.status.ref.id), Span(phase, PHASE_COLORS.get(phase, "")), Span(counts), Span(age)))
    return Section(columns, rows, _object_count(frame))


def _causes(frame: Frame, now: float) -> Section:
    """Return the root causes that need action, each with what it blocks and its first remedies."""
    # The server's time. Without any object to take it from, use the known offset between the two clocks.
    now_ms = max((seen.now_ms(now) for seen in frame.objects), default=int(now * SECOND + frame.ahead_ms))
    cards = without_repeats(cause.rows(now_ms // SECOND * SECOND) for cause in frame.causes if cause.needs_action)
    rows = []
    for card in cards:  # the labelled lines of one cause
        for label, text in card:
            rows.append((Span(label), Span(one_line(text), "red" if label == "Cause" else "")))
    return Section((Column("STUCK"), Column("", flexible=True)), rows, len(rows), wraps=True)


def _holders(frame: Frame, now: float) -> Section:
    columns = (
        Column("HOLDER", flexible=True),
        Column("OBJECT", flexible=True),
        Column("PERMITS", drop=1),
        Column("SINCE", drop=2),
        Column("EXPIRES IN"),
    )
    rows = []
    total = 0
    for seen in frame.objects:
        if not isinstance(seen.status, PermitStatus):
            continue
        total += seen.status.holders_total
        at_ms = seen.now_ms(now)
        for holder in seen.status.holders:
            amount = holder.mode or ",".join(holder.slots) or str(holder.permits)
            held = _duration_text(at_ms - holder.since_ms)
            expiry = _expiry(holder, at_ms)
            name = program_of(holder.holder, {holder.pod}, holder.process)
            rows.append((Span(name), Span(seen.status.ref.id), Span(amount), Span(held), expiry))
    return Section(columns, rows, total)


def _expiry(holder: Holder, at_ms: int) -> Span:
    """Return the time until a holder's lease expires, in yellow if that is soon."""
    if holder.pending:  # the waiter has yet to confirm its grant
        return Span("not confirmed", "yellow")
    if holder.expires_ms is None:
        # A `grace_ms` marks a lease that is bound to its pod. Any other lease without an expiry has `ttl: 0`.
        return Span("with its pod" if holder.grace_ms else "never")
    left_ms = holder.expires_ms - at_ms
    return Span(_duration_text(left_ms) if left_ms > 0 else "due", "yellow" if left_ms < 10 * SECOND else "")


def _waiters(frame: Frame, now: float) -> Section:
    columns = (
        Column("WAITER", flexible=True),
        Column("OBJECT", flexible=True),
        Column("POSITION"),
        Column("PERMITS", drop=1),
        Column("PRIORITY", drop=2),
        Column("SINCE"),
    )
    rows = []
    for seen in frame.objects:
        at_ms = seen.now_ms(now)
        for waiter in (*getattr(seen.status, "waiters", ()), *getattr(seen.status, "listeners", ())):
            if isinstance(waiter, Waiter):
                place_in_queue = [str(waiter.position), waiter.mode or str(waiter.permits), str(waiter.priority)]
            else:  # it waits until a barrier or the like opens, so it stands in no queue
                place_in_queue = ["-", "-", "-"]
            name = program_of(waiter.holder, {waiter.pod}, waiter.process)
            cells = [name, seen.status.ref.id, *place_in_queue, _duration_text(at_ms - waiter.since_ms)]
            rows.append(tuple(Span(cell) for cell in cells))
    return Section(columns, rows, sum(_waiter_count(seen.status) for seen in frame.objects))


def _waiter_count(status: Status) -> int:
    """Return the number of an object's waiters. A Once has both a queue, and listeners for its result."""
    return int(getattr(status, "waiting", 0)) + int(getattr(status, "listening", 0))


def _events(frame: Frame) -> Section:
    columns = (
        Column("TIME (UTC)"),
        Column("EVENT"),
        Column("OBJECT", flexible=True),
        Column("HOLDER", drop=1, flexible=True),
        Column("DETAIL", drop=2, flexible=True),
    )
    superseded = _superseded(frame)
    pods = {entry.event.pod for entry in frame.events if entry.event.pod}
    rows = [
        (
            Span(_time_of_day(entry.event.at_ms), DIM),
            _event_type("superseded" if (entry.ref, entry.event.id) in superseded else entry.event.type),
            Span(entry.ref.id),
            Span(program_of(entry.event.who, pods)),
            Span(_detail(entry), DIM),
        )
        for entry in frame.events
    ]
    return Section(columns, rows, len(rows), rest="earlier")


def _superseded(frame: Frame) -> set[tuple[ObjectRef, str]]:
    """Return the object and ID of each event that Redis has stored as a failure, but that is due to superseded work."""
    statuses = {seen.status.ref: seen.status for seen in frame.objects}
    marked = set()
    for ref in {entry.ref for entry in frame.events}:
        history = [entry.event for entry in reversed(frame.events) if entry.ref == ref]
        marked |= {(ref, event.id) for event in superseded_events(statuses.get(ref), history)}
    return marked


def _event_type(name: str) -> Span:
    return Span(one_line(name), EVENT_COLORS.get(name, ""))


def _detail(entry: ObjectEvent) -> str:
    """Return the DETAIL cell of an event. A detail that is a time is shown as in "until 03:04:05"."""
    event = entry.event
    if event.until_ms is not None:
        return f"until {_time_of_day(event.until_ms)}"
    if event.since_ms is not None:
        return f"since {_time_of_day(event.since_ms)}"
    return one_line(detail_of(event))


def _time_of_day(at_ms: int) -> str:
    """Return a moment as `03:04:05`, in UTC."""
    return rfc3339(at_ms)[11:19]


def _duration_text(ms: int) -> str:
    """Return a duration as text, without fractions of a second, which would flicker."""
    return about(ms) if ms >= 10 * MINUTE else about(max(0, ms) // SECOND * SECOND)
