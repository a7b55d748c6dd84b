"""Draws the *leases* of one object, its granted locks or permits, as a timeline. Does no I/O.

A *key* is one of the independent copies of a keyed object, such as `orders` in `mutex/table/orders`.

A *lane* is one row of the timeline. Each *slot*, a permit with a name, has a lane of its own. Other leases take the
first lanes that are free: leases from 1:00 to 3:00, 2:00 to 4:00 and 3:00 to 5:00 go into the lanes 1, 2 and 1.
"""

from collections import defaultdict
from typing import TYPE_CHECKING, Final, NamedTuple

from koncli.output.leases import cells, summary
from koncli.ui.views.timeline import LEAST_WIDTH, WIDTH, Scale
from konductor_core.explain.past.lease_history import lease_history
from konductor_core.models import PermitStatus
from konductor_core.values.identity import Kind

if TYPE_CHECKING:
    from collections.abc import Sequence

    from koncli.ui.state import State
    from konductor_core.explain.past.lease_history import LeaseHistory
    from konductor_core.explain.past.leases import PastLease
    from konductor_core.models import Event
    from konductor_core.values.identity import ObjectRef

__all__ = ["Lanes", "draw", "lanes_of"]

LANES_SHOWN: Final = 40
ROWS_SHOWN: Final = 10
PERIODS: Final = ("15m", "1h", "12h", "24h")
"""The lengths of the timeline that the page offers."""

_STYLES: Final = {
    **dict.fromkeys(("overdue", "expired", "force-released", "failed"), "failed"),
    **dict.fromkeys(("superseded", "lapsed", "returned", "unknown"), "superseded"),
}
"""The style of a bar, by the way in which its lease was stopped or has ended."""


class Bar(NamedTuple):
    """One lease in a lane. `x` and `width` are in percent."""

    x: float
    width: float
    style: str
    label: str
    text: str


class Lanes(NamedTuple):
    """The content of leases.html."""

    bars: dict[str, list[Bar]]
    """The bars by the name of their lane."""
    hidden: int
    """The number of lanes that are left out."""
    scale: Scale
    rows: list[dict[str, str]]
    """The table of the latest leases, newest first."""
    row_keys: list[str]
    """For each row, a text by which the page's script finds that row again after an update."""
    summary: list[tuple[str, str]]
    periods: Sequence[str] = PERIODS


def draw(state: State, ref: ObjectRef, events: Sequence[Event], span_ms: int | None) -> Lanes | None:
    """Return the timeline of an object or one of its keys, over the last `span_ms` if that is given.

    Returns None if the object grants no leases, or if it has had none and no period was asked for.
    """
    object_and_keys = [status for status in state.snapshot.statuses if status.ref.parent == ref.parent]
    statuses = sorted(
        (status for status in object_and_keys if isinstance(status, PermitStatus)), key=lambda status: status.key
    )
    if not statuses:
        return None
    history = lease_history(ref, statuses, events, state.snapshot.origins, state.read_ms, span_ms=span_ms)
    if not history.leases and span_ms is None:
        return None
    scale = _scale(history, span_ms)
    lanes = lanes_of(history)
    # Show the lanes that were used last.
    shown_lanes = set(sorted(lanes, key=lambda name: -_end_ms(history, lanes[name][-1]))[:LANES_SHOWN])
    bars = {
        name: [_bar(history, lease, scale) for lease in leases] for name, leases in lanes.items() if name in shown_lanes
    }
    latest_leases = history.leases[-ROWS_SHOWN:][::-1]
    rows = [cells(history, lease) for lease in latest_leases]
    row_keys = [f"{lease.granted_ms} {lease.key} {lease.holder}" for lease in latest_leases]
    return Lanes(bars, len(lanes) - len(bars), scale, rows, row_keys, summary(history))


def lanes_of(history: LeaseHistory) -> dict[str, list[PastLease]]:
    """Return the leases by the names of their lanes: that of a slot, or one such as `permit 2` or `orders holder 1`.

    Permits other than slots cannot be told apart, so such a lease takes the first lanes that are free.
    """
    lane_by_slot: defaultdict[str, list[PastLease]] = defaultdict(list)
    lanes_by_key: defaultdict[str, list[list[PastLease]]] = defaultdict(list)
    for lease in history.leases:
        for slot in lease.slots:
            lane_by_slot[slot].append(lease)
        if not lease.slots:
            _add_to_free_lanes(history, lease, lanes_by_key[lease.key])
    named_lanes = dict(sorted(lane_by_slot.items()))
    noun = "permit" if history.ref.kind == Kind.SEMAPHORE else "holder"
    for key, lanes in sorted(lanes_by_key.items()):
        for number, lane in enumerate(lanes, 1):
            numbered_name = f"{key} {noun} {number}".lstrip()
            plain_name = key or noun
            named_lanes[numbered_name if len(lanes) > 1 else plain_name] = lane
    return named_lanes


def _add_to_free_lanes(history: LeaseHistory, lease: PastLease, lanes: list[list[PastLease]]) -> None:
    """Add a lease to one lane for each of its permits. New lanes are appended if too few are free."""
    lanes_needed = min(lease.permits or 1, LANES_SHOWN) if history.ref.kind == Kind.SEMAPHORE else 1
    for lane in lanes:
        if _end_ms(history, lane[-1]) <= (lease.granted_ms or 0):
            lane.append(lease)
            lanes_needed -= 1
            if not lanes_needed:
                return
    lanes.extend([lease] for _ in range(lanes_needed))


def _end_ms(history: LeaseHistory, lease: PastLease) -> int:
    """Return when a lease ended, else when it was last seen. One that is still held ends just after now."""
    if lease.end == "held":
        return history.now_ms + 1
    return lease.ended_ms or lease.seen_ms


def _scale(history: LeaseHistory, span_ms: int | None) -> Scale:
    """Return the period that was asked for, else the time from the first lease to the last."""
    if span_ms is not None:
        return Scale(history.start_ms, history.now_ms)
    end_ms = max(_end_ms(history, lease) for lease in history.leases)
    return Scale(max(history.start_ms, history.leases[0].granted_ms or 0), min(end_ms, history.now_ms))


def _bar(history: LeaseHistory, lease: PastLease, scale: Scale) -> Bar:
    left = min(scale.x(lease.granted_ms or 0), WIDTH - LEAST_WIDTH)
    width = max(LEAST_WIDTH, scale.x(_end_ms(history, lease)) - left)
    row = cells(history, lease)
    text = "\n".join(f"{header.split()[0].lower()}: {cell}" for header, cell in row.items() if cell)
    style = _STYLES.get(lease.stop.type if lease.stop else lease.end, "")
    if not style and history.result_of(lease).is_bad:
        style = "failed"
    has_room_for_label = width > WIDTH / 25
    label = (row["JOB"] or lease.shown) if has_room_for_label else ""
    return Bar(round(100 * left / WIDTH, 2), round(100 * width / WIDTH, 2), style, label, text)
