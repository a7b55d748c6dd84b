"""Describes the activities of pods in sentences without a subject: `waited 7s for barrier/extracted, until …`."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from konductor_core.explain.live.sentences import standing
from konductor_core.values.durations import about
from konductor_core.values.selectors import is_selector

if TYPE_CHECKING:
    from konductor_core.explain.live.graph import WaitGraph
    from konductor_core.explain.past.activities import Activity

__all__ = ["activity_text"]

_CAUSES: Final = {
    "arrived": "until {actor} arrived",
    "finished": "until {actor} was done",
    "released": "until {actor} released it",
    "returned": "until {actor} returned it",
    "force-released": "until the lease of {actor} was ended by force",
    "reclaimed": "until the pod of {actor} was gone",
    "expired": "until the lease of {actor} expired",
    "lapsed": "until {actor} had not confirmed its grant",
    "completed": "until {actor} completed it",
    "created": "until it was created",
    "reset": "until it was reset",
    "opened": "until it was open: {detail}",
    "failed": "until it failed: {detail}",
}
"""The end of a sentence by the event that ended a wait."""

_GIVEN_UP: Final = {
    "timeout": "and gave up",
    "cancelled": "and was cancelled",
    "superseded": "and was superseded",
    "abandoned": "and died",
    "moved": "and went on to wait for another object",
    "ejected": "and was refused, because it asked for more than there is",
}

_LOST: Final = {
    "force-released": "until the lease was ended by force",
    "reclaimed": "until its pod was gone",
    "expired": "until the lease expired",
    "lapsed": "and did not confirm the grant",
    "failed": "and failed",
    "superseded": "and was superseded",
    "reset": "until it was reset",
    "deleted": "until it was deleted",
    "replaced": "until it was replaced",
}
"""The end of a sentence by the event that ended a lease, except for those that its holder ends."""


def activity_text(graph: WaitGraph, each: Activity) -> str:
    """Describe an activity: what was done, with which object, for how long, and why it ended."""
    name, taken = each.ref.id, about((graph.now_ms if each.end_ms is None else each.end_ms) - each.start_ms)
    match each.kind:
        case "waited" if each.end_ms is None:
            return f"has waited {taken} for {name}: {standing(graph, each.ref)}"
        case "waited":
            return f"waited {taken} for {name}{_ending(each)}"
        case "held" if each.end_ms is None:
            return f"has held {name} for {taken}"
        case "held":
            return f"held {name} for {taken}" + (f", {_LOST[each.outcome]}" if each.outcome in _LOST else "")
        case "worked":
            return f"{'has worked' if each.end_ms is None else 'worked'} {taken}"
        case "failed":
            return f"{'was superseded' if each.outcome == 'superseded' else 'failed'} before it arrived at {name}"
        case "started":
            return f"was allowed to start by {name}"
    return f"{'was done' if each.outcome == 'finished' else 'arrived'} at {name}"


def _ending(wait: Activity) -> str:
    """Return the words that say why a wait ended, after a comma."""
    if wait.outcome in _GIVEN_UP:
        return f", {_GIVEN_UP[wait.outcome]}"
    cause = wait.cause
    if cause is None:
        return ""
    if wait.is_condition:
        return f", until job/{wait.job} had ended" if wait.job and is_selector(wait.ref.name) else ""
    if cause.event == "failed" and cause.actor:
        return f", until the run of {cause.actor} failed"
    if cause.event in _GIVEN_UP:
        return f", until {cause.actor} left the queue"
    return ", " + _CAUSES.get(cause.event, "until it was changed").format(actor=cause.actor, detail=cause.detail)
