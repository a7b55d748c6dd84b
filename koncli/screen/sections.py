"""Turns a `Frame` into the parts of `koncli top`: a header, and tables of causes, objects, holders, waiters and events.

`now` is always this process' monotonic clock. Work is *superseded* if a mutex's `onConflict` has ended it in favour of
other work. That is no failure that needs a repair, so it is shown in grey.
"""

from __future__ import annotations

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
from konductor_core.models import PermitStatus, Waiter
from konductor_core.values.durations import MINUTE, SECOND, about, rfc3339

if TYPE_CHECKING:
    from koncli.output.events import ObjectEvent
    from koncli.screen.board import Frame
    from konductor_core.models import Status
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
    """Return the header: the namespace, counts, and Redis' time and address. During an outage, add a red line."""
    locks = [seen.status for seen in frame.objects if isinstance(seen.status, PermitStatus)]
    counts = ", ".join(
        _count(number, what)
        for number, what in (
            (len(frame.objects), "object"),
            (sum(status.holders_total for status in locks), "holder"),
            (sum(_waiting(seen.status) for seen in frame.objects) + frame.gated, "waiter"),
        )
    )
    newest = max(frame.objects, key=lambda seen: seen.at, default=None)
    clock = "" if newest is None or frame.outage else f"  {rfc3339(newest.now_ms(now))[11:19]} UTC"
    lines: list[Line] = [
        (Span(frame.namespace, HEADER), Span(f"  {counts}{clock}"), Span(f"  {frame.where}", DIM)),
    ]
    if frame.outage:
        ago = about(int((now - frame.outage_at) * 1000) // SECOND * SECOND)
        lines.append((Span(f"NO CONNECTION for {ago}, showing the last known state: {frame.outage}", ALERT),))
    return lines


def _count(number: int, what: str) -> str:
    return f"{number} {what}{'' if number == 1 else 's'}"


def urgency(status: Status) -> int:
    """Return the rank of an object: 0 if it is full and waited for, 1 if only waited for, 2 if only full, else 3.

    A superseded object without waiters comes last.
    """
    if is_superseded(status) and not _waiting(status):
        return 4
    is_full = status.phase in _FULL_PHASES
    return 2 * (_waiting(status) == 0) + (not is_full)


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
        columns_shown = (column for column in view_of(seen.status.kind).columns if not column.wide)
        cells = {column.header: column.text(seen.status) for column in columns_shown}
        phase = cells.pop("PHASE", "")
        counts = ", ".join(f"{header.lower()} {text}" for header, text in cells.items() if text != "0")
        if isinstance(seen.status, PermitStatus) and seen.status.namespaces:
            counts = "; ".join(filter(None, (counts, by_namespace(seen.status, NAMESPACES_SHOWN))))
        age = _round(seen.now_ms(now) - seen.status.created_ms)
        rows.append((Span(seen.status.ref.id), Span(phase, PHASE_COLORS.get(phase, "")), Span(counts), Span(age)))
    return Section(columns, rows, len(rows))


def _causes(frame: Frame, now: float) -> Section:
    """Return the root causes that need action, each with what it blocks and its first remedies."""
    now_ms = max((seen.now_ms(now) for seen in frame.objects), default=int(now * SECOND + frame.ahead_ms))
    cards = without_repeats(cause.rows(now_ms // SECOND * SECOND) for cause in frame.causes if cause.needs_action)
    rows = [
        (Span(label), Span(one_line(text), "red" if label == "Cause" else "")) for card in cards for label, text in card
    ]
    return Section((Column("STUCK"), Column("", flexible=True)), rows, len(rows), wraps=True)


def _holders(frame: Frame, now: float) -> Section:
    columns = (
        Column("HOLDER", flexible=True),
        Column("OBJECT", flexible=True),
        Column("PERMITS", drop=1),
        Column("SINCE", drop=2),
        Column("EXPIRES IN"),
    )
    rows, total = [], 0
    for seen in frame.objects:
        if not isinstance(seen.status, PermitStatus):
            continue
        total += seen.status.holders_total
        at_ms = seen.now_ms(now)
        for holder in seen.status.holders:
            if holder.pending:
                left = Span("not confirmed", "yellow")
            elif holder.expires_ms is None:
                left = Span("with its pod" if holder.grace_ms else "never")
            else:
                left_ms = holder.expires_ms - at_ms
                left = Span(_round(left_ms) if left_ms > 0 else "due", "yellow" if left_ms < 10 * SECOND else "")
            held = Span(_round(at_ms - holder.since_ms))
            rows.append(
                (
                    Span(holder.holder),
                    Span(seen.status.ref.id),
                    Span(holder.mode or ",".join(holder.slots) or str(holder.permits)),
                    held,
                    left,
                )
            )
    return Section(columns, rows, total)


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
            facts = (
                (waiter.position, waiter.mode or waiter.permits, waiter.priority)
                if isinstance(waiter, Waiter)
                else "---"
            )
            numbers = (Span(str(fact)) for fact in facts)
            rows.append(
                (Span(waiter.holder), Span(seen.status.ref.id), *numbers, Span(_round(at_ms - waiter.since_ms)))
            )
    return Section(columns, rows, sum(_waiting(seen.status) for seen in frame.objects))


def _waiting(status: Status) -> int:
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
    rows = [
        (
            Span(rfc3339(entry.event.at_ms)[11:19], DIM),
            _event_type("superseded" if (entry.ref, entry.event.id) in superseded else entry.event.type),
            Span(entry.ref.id),
            Span(entry.event.who),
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
    until, since = entry.event.until_ms, entry.event.since_ms
    if until is not None:
        return f"until {rfc3339(until)[11:19]}"
    return one_line(detail_of(entry.event)) if since is None else f"since {rfc3339(since)[11:19]}"


def _round(ms: int) -> str:
    """Return a duration as text, without fractions of a second, which would flicker."""
    return about(ms) if ms >= 10 * MINUTE else about(max(0, ms) // SECOND * SECOND)
