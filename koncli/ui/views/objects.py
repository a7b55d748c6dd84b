"""The page of one object: the reasons of its waits, its holders and waiters, its keys, and its last events.

A *key* is one of the independent copies of a keyed object, such as `orders` in `mutex/table/orders`. A *participant* is
a Job or pod that a barrier or wait group counts. It is *superseded* if it was cancelled in favour of another Job.
"""

import re
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from koncli.output.events import event_facts
from koncli.output.tables import labels_text, pause_fields, phase_of
from koncli.output.views import view_of
from koncli.ui.views.load import chart
from koncli.ui.views.shares import glance, share_of
from konductor_core.explain.live.caps import cap_of
from konductor_core.explain.live.explanation import explain_in
from konductor_core.explain.live.sentences import amount, reason
from konductor_core.explain.live.statuses import failures
from konductor_core.flows.reading.key_lists import unlisted_count
from konductor_core.models import BarrierStatus, GateStatus, PermitStatus, SemaphoreStatus, WaitGroupStatus
from konductor_core.values.identity import Kind

if TYPE_CHECKING:
    from koncli.ui.state import State
    from konductor_core.flows.reading.snapshots import KeysStatus
    from konductor_core.models import Event, Status
    from konductor_core.values.identity import ObjectRef

__all__ = ["view"]

EVENTS_SHOWN: Final = 25
ROWS_SHOWN: Final = 500

_UNINFORMATIVE_FIELDS: Final = re.compile(r" ?\b(?:seq=\d+|priority=0|cycle=1)(?!\S)")

_SHOWN_ELSEWHERE: Final = frozenset(
    {"Phase", "Waiting", "Holder", "Expires", "Permits", "Arrived", "Met", "Counter", "Added", "Writer", "Readers"}
)
"""Fields of `koncli status` that the head of the page or a table has."""


class _ParticipantRow(NamedTuple):
    name: str
    at_ms: int | None
    state: str


def view(state: State, ref: ObjectRef, keys: KeysStatus | None) -> dict[str, Any]:
    """Return the content of object.html. `keys` are those of a keyed object.

    Raises `NotFound` if the object does not exist and no request waits for it.
    """
    explanation = explain_in(state.graph, ref.id)
    status = state.graph.statuses.get(ref)
    events = state.histories.get(ref, ())
    waiting_count = state.graph.waiting(ref)
    is_keyed = status is not None and status.spec.keyed and not ref.key
    # Without causes, the explanation is left out where a table says as much: the table of keys for a keyed object, and
    # the table of holders for a lock whose explanation has no deeply nested lines.
    is_simple_lock = isinstance(status, PermitStatus) and all(link.depth < 2 for link in explanation.chain)
    key_statuses = keys.statuses if keys else ()
    return {
        "explanation": explanation,
        "is_explained": bool(explanation.causes) or not (is_keyed or is_simple_lock),
        "ref": ref,
        "status": status,
        "in_hosts": _namesakes_in_hosts(state, ref) if ref not in state.graph.refs() else [],
        "glance": status and glance(state, status),
        "fields": [] if status is None else _fields(status),
        "namespaces": status.namespaces if isinstance(status, PermitStatus) else (),
        "cap": cap_of(status),
        "holders": _holders(status),
        "waiters": [(wait, reason(state.graph, wait)) for wait in state.graph.waiting_for(ref)[:ROWS_SHOWN]],
        "waiting": waiting_count,
        "parts_shown": () if is_keyed else _with_failures(status, _participants(status)),
        "conditions": status.checks if isinstance(status, GateStatus) else (),
        "is_decided": isinstance(status, GateStatus) and status.verdict != "Waiting",
        "keys": [(key_status, phase_of(key_status), share_of(key_status)) for key_status in key_statuses],
        "unlisted_keys": unlisted_count(keys) if keys else 0,
        "load": chart(status, events, state.graph) if isinstance(status, SemaphoreStatus) else None,
        "events": [(event, _event_details(ref, event)) for event in reversed(events[-EVENTS_SHOWN:])],
    }


def _namesakes_in_hosts(state: State, ref: ObjectRef) -> list[ObjectRef]:
    """Return the objects with this name in the namespaces that share their locks with this one."""
    return [other for host in state.graph.hosts if (other := ref._replace(namespace=host.namespace)) in host.refs()]


def _fields(status: Status) -> list[tuple[str, str]]:
    """Return the fields of `koncli status`, without those that the page shows elsewhere."""
    pairs = [
        *view_of(Kind(status.kind)).fields(status),
        *pause_fields(status),
        ("Managed with", "koncli" if status.owner == "cli" else "kubectl"),
        ("Labels", labels_text(status.labels)),
    ]
    return [(name, text) for name, text in pairs if text and name not in _SHOWN_ELSEWHERE]


def _event_details(ref: ObjectRef, event: Event) -> str:
    """Return an event's details beyond its type and holder, without usual values such as `priority=0`."""
    text = " ".join(event_facts(ref, event))
    return _UNINFORMATIVE_FIELDS.sub("", text) if event.type in {"queued", "arrived"} else text


def _holders(status: Status | None) -> list[tuple[Any, str]]:
    """Return each lease of a lock or semaphore, with what it holds in words."""
    if not isinstance(status, PermitStatus):
        return []
    return [
        (lease, amount(status.kind, lease.permits, lease.mode, lease.slots)) for lease in status.holders[:ROWS_SHOWN]
    ]


def _with_failures(status: Status | None, rows: list[_ParticipantRow]) -> list[_ParticipantRow]:
    """Return the rows of the participants, with those that have failed or were superseded first."""
    failed_rows = {}
    for failure in failures(status):
        state = "failed" if failure.needs_action else "superseded"
        failed_rows[failure.shown] = _ParticipantRow(failure.shown, failure.at_ms, state)
    return [*failed_rows.values(), *(row for row in rows if row.name not in failed_rows)]


def _participants(status: Status | None) -> list[_ParticipantRow]:
    """Return the participants of a barrier or a wait group, with those that are missing first."""
    if isinstance(status, BarrierStatus):
        rows = [_ParticipantRow(missing.shown, None, "missing") for missing in status.missing]
        unnamed_count = status.remaining - len(status.missing)
        if status.phase == "Waiting" and unnamed_count > 0:
            rows.append(_ParticipantRow(f"{unnamed_count} more", None, "missing"))
        rows += [_ParticipantRow(arrival.shown, arrival.at_ms, "arrived") for arrival in status.arrivals[:ROWS_SHOWN]]
        return rows
    if isinstance(status, WaitGroupStatus):
        rows = [_ParticipantRow(missing.shown, None, "expected") for missing in status.missing]
        rows += [_ParticipantRow(member.shown, member.at_ms, "not done") for member in status.members[:ROWS_SHOWN]]
        return rows
    return []
