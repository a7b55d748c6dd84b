"""The page of one pod or holder: what it holds, what it waits for and why, and what it did before."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final

from konductor_core.errors import NotFound
from konductor_core.explain.live.explanation import explain_in
from konductor_core.explain.live.sentences import amount, reason, taking_part
from konductor_core.explain.past.activity_text import activity_text

if TYPE_CHECKING:
    from koncli.ui.state import State

__all__ = ["view"]

ACTIVITIES_SHOWN: Final = 100


def view(state: State, name: str) -> dict[str, Any]:
    """Return the content of holder.html. Raises `NotFound` for a name under which nothing is known."""
    graph, past = state.graph, state.past.of(name)
    holders = sorted(graph.names().get(name, {name}))
    held = {id(each): each for holder in holders for each in graph.held_by(holder)}
    waits = {id(each): each for holder in holders for each in graph.waits_of(holder)}
    try:
        explanation = explain_in(graph, name, is_holder=True)
    except NotFound:
        if not past:
            raise
        explanation = None
    return {
        "explanation": explanation,
        "name": name,
        "held": [(each, amount(each.ref.kind, each.lease.permits, each.lease.mode)) for each in held.values()],
        "waits": [(each, reason(graph, each)) for each in waits.values()],
        "taking_part": [(part, taking_part(part)) for part in graph.parts_of(name)] if held or waits else (),
        "past": [(each, activity_text(graph, each)) for each in reversed(past[-ACTIVITIES_SHOWN:])],
    }
