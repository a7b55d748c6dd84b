"""The overview of a namespace: what is stuck, then every object in a fixed order."""

from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Final
from urllib.parse import urlencode

from koncli.arguments.targets import parse_selector
from koncli.ui.views.shares import Share, glance
from konductor_core.errors import InvalidInput
from konductor_core.explain.live.past_failures import describe_past_failures, past_failures
from konductor_core.explain.live.sentences import superseded
from konductor_core.values.identity import Kind

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from koncli.ui.state import State
    from konductor_core.models import Status
    from konductor_core.values.identity import ObjectRef

__all__ = ["Row", "filters_of", "view"]

ROWS_SHOWN: Final = 100
"""The most rows that are shown unless the query has `all`. With more, the browser's layout takes longer than koncli."""


@dataclass(frozen=True, slots=True)
class Row:
    """One object in the table."""

    ref: ObjectRef
    phase: str
    share: Share
    """How full the object is, such as 2 of 5 permits in use."""
    waiting: int
    """The number of requests that wait for it."""
    since_ms: int | None
    """The start of the longest wait for it."""
    labels: tuple[str, ...]


def filters_of(query: Mapping[str, str]) -> dict[str, str]:
    """Return the value of each filter in a query. It is empty if the filter is not used."""
    return {name: query.get(name, "").strip() for name in ("text", "label", "kind", "waiting")}


def view(state: State, query: Mapping[str, str]) -> dict[str, Any]:
    """Return the content of overview.html. The query has `text`, `label` (a selector), `kind`, `waiting` or `all`."""
    filters = filters_of(query)
    problem = ""
    try:
        statuses = list(_matching_statuses(state, **filters))
    except InvalidInput as error:
        statuses = []
        problem = error.message
    superseded_ids = [ref.id for ref in state.graph.superseded]
    past_failure_ids = [ref.id for ref in past_failures(state.graph)]
    shown_statuses = statuses if query.get("all") else statuses[:ROWS_SHOWN]
    return {
        "rows": [_row(state, status) for status in shown_statuses],
        "superseded": superseded(superseded_ids) if superseded_ids else "",
        "past_failures": describe_past_failures(past_failure_ids) if past_failure_ids else "",
        "found": len(statuses) if any(filters.values()) else state.object_count,
        "every": "" if query.get("all") else f"?{urlencode({**filters, 'all': 1})}",
        "total": state.object_count,
        "wanted": filters,
        "problem": problem,
        "kinds": [kind.key for kind in Kind],
    }


def _matching_statuses(state: State, text: str, label: str, kind: str, waiting: str) -> Iterable[Status]:
    """Yield the objects that pass all filters that are not empty. Raises `InvalidInput` for an invalid selector."""
    matches_labels = parse_selector(label or None)
    text = text.lower()
    for status in state.snapshot.statuses:
        if waiting and not state.graph.waiting(status.ref):  # `graph.waiting` counts the requests that wait for it
            continue
        if kind and status.kind.key != kind:
            continue
        if matches_labels(status.labels) and (not text or _mentions(status, text)):
            yield status


def _mentions(status: Status, text: str) -> bool:
    """Return whether a text in lower case is in the name of an object, of one of its holders, or of a waiter."""
    users = (*getattr(status, "holders", ()), *getattr(status, "waiters", ()))
    names = [name for user in users for name in (user.holder, user.process)]
    return any(text in name.lower() for name in (status.ref.id, *names))


def _row(state: State, status: Status) -> Row:
    ref = status.ref
    waiting = state.graph.waiting(ref)
    phase, share = glance(state, status)
    return Row(
        ref=ref,
        phase=phase,
        share=share,
        waiting=waiting,
        since_ms=min((wait.since_ms for wait in state.graph.waiting_for(ref)), default=None),
        labels=tuple(f"{key}={value}" for key, value in sorted(status.labels.items())),
    )
