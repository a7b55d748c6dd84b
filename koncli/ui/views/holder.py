"""The page of one pod or holder: what it holds, what it waits for and why, and what it did before."""

from typing import TYPE_CHECKING, Any, Final

from konductor_core.errors import NotFound
from konductor_core.explain.live.explanation import explain_in
from konductor_core.explain.live.sentences import amount, counted, reason, taking_part
from konductor_core.explain.past.activity_text import activity_text

if TYPE_CHECKING:
    from koncli.ui.state import State
    from konductor_core.explain.past.activities import Activity

__all__ = ["view"]

ACTIVITIES_SHOWN: Final = 100

NOT_ALL_EVENTS: Final = "Only recent events were searched: follow a link on the page of an object that it has used."


def view(state: State, name: str) -> dict[str, Any]:
    """Return the content of holder.html. Raises `NotFound` for a name under which nothing is known."""
    graph = state.graph
    name = graph.shown(name)
    activities = state.past.of(name)
    holders = sorted(graph.names().get(name, {name}))
    # By identity, so that a lease or wait that is found under several of these names is listed once.
    leases = {id(held): held for holder in holders for held in graph.held_by(holder)}
    waits = {id(wait): wait for holder in holders for wait in graph.waits_of(holder)}
    unread_count = state.snapshot.unread
    verb = "was" if unread_count == 1 else "were"
    unread_note = f"{counted(unread_count, 'object')} {verb} not read, and may name it." if unread_count else ""
    try:
        explanation = explain_in(graph, name, is_holder=True)
    except NotFound as error:
        if not activities:
            raise NotFound(f"{error.message}. {NOT_ALL_EVENTS}", hint=unread_note or error.hint) from None
        explanation = None  # only its past is known
    return {
        "explanation": explanation,
        "name": name,
        "unread_note": unread_note,
        "held": [(held, amount(held.ref.kind, held.lease.permits, held.lease.mode)) for held in leases.values()],
        "waits": [(wait, reason(graph, wait)) for wait in waits.values()],
        "taking_part": [(part, taking_part(part)) for part in graph.parts_of(name)] if leases or waits else (),
        "past": [(activity, _text(state, activity)) for activity in reversed(activities[-ACTIVITIES_SHOWN:])],
    }


def _text(state: State, activity: Activity) -> str:
    # A key that was not read is idle or has expired, so its lease has ended even if no event says so.
    is_open_lease = activity.kind == "held" and activity.end_ms is None
    if is_open_lease and activity.ref not in state.graph.statuses:
        return f"held {activity.ref.id}; the end is not recorded"
    return activity_text(state.graph, activity)
