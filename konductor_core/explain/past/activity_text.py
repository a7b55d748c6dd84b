"""Describes the activities of pods in sentences without a subject: `waited 7s for barrier/extracted, until …`."""

from typing import TYPE_CHECKING, Final

from konductor_core.explain.live.awaited_pods import failed_pod_of
from konductor_core.explain.live.sentences import reason, standing
from konductor_core.values.durations import about
from konductor_core.values.results import STOPPED
from konductor_core.values.selectors import is_selector

if TYPE_CHECKING:
    from konductor_core.explain.live.graph import WaitGraph
    from konductor_core.explain.past.activities import Activity
    from konductor_core.values.results import Result

__all__ = ["activity_text"]

_WAIT_ENDINGS: Final = {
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

_GIVING_UP_ENDINGS: Final = {
    "timeout": "and gave up",
    "cancelled": "and was cancelled",
    "superseded": "and was superseded",
    "abandoned": "and died",
    "moved": "and went on to wait for another object",
    "ejected": "and was refused, because it asked for more than there is",
}
"""The end of a sentence by the event with which a waiter left the queue without a grant."""

_LEASE_ENDINGS: Final = {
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
    name = each.ref.id
    is_ongoing = each.end_ms is None
    end_ms = graph.now_ms if each.end_ms is None else each.end_ms
    duration = about(end_ms - each.start_ms)
    match each.kind:
        case "waited" if is_ongoing:
            own = [wait for wait in graph.waits_of_pod(each.actor) if wait.condition and wait.ref == each.ref]
            return f"has waited {duration} for {name}: {reason(graph, own[0]) if own else standing(graph, each.ref)}"
        case "waited":
            return f"waited {duration} for {name}{_ending(each)}"
        case "held" if is_ongoing:
            return f"has held {name} for {duration}"
        case "held":
            ending = _LEASE_ENDINGS.get(each.outcome)
            return f"held {name} for {duration}" + (f", {ending}" if ending else "")
        case "worked":
            result = graph.origins.of(each.actor).result
            ending = f", and {_predicate(result)}" if result.is_bad else ""
            return f"has worked {duration}" if is_ongoing else f"worked {duration}{ending}"
        case "failed":
            return _failure_text(graph, each)
        case "started":
            return f"was allowed to start by {name}"
    return f"was done at {name}" if each.outcome == "finished" else f"arrived at {name}"


def _failure_text(graph: WaitGraph, failure: Activity) -> str:
    """Describe the failure of a Job whose pods are not known, of a pod that has not begun, or of a participant."""
    if failure.ref.kind == "Job":
        pod = failed_pod_of(graph, failure.ref)
        return f"failed ({graph.failed_jobs.listed[failure.actor].reason})" + (f": {pod.text}" if pod else "")
    if failure.ref.kind == "Pod":
        return f"{_predicate(graph.origins.of(failure.actor).result)} before its app began"
    verb = "was superseded" if failure.outcome == "superseded" else "failed"
    return f"{verb} before it arrived at {failure.ref.id}"


def _predicate(result: Result) -> str:
    """Return a bad result as a predicate: `failed (exit code 3)`, `was stopped (Evicted)`."""
    return f"was {result}" if result.state == STOPPED else str(result)


def _ending(wait: Activity) -> str:
    """Return the clause that says why a wait ended, with its leading comma; or "" if there is nothing to say."""
    if wait.outcome in _GIVING_UP_ENDINGS:
        return f", {_GIVING_UP_ENDINGS[wait.outcome]}"
    cause = wait.cause
    if cause is None:
        return ""
    if wait.is_condition:
        return f", until job/{wait.job} had ended" if wait.job and is_selector(wait.ref.name) else ""
    if cause.event == "failed" and cause.actor:
        return f", until the run of {cause.actor} failed"
    if cause.event in _GIVING_UP_ENDINGS:
        return f", until {cause.actor} left the queue"
    return ", " + _WAIT_ENDINGS.get(cause.event, "until it was changed").format(actor=cause.actor, detail=cause.detail)
