"""Describes the events in an object's history, such as grants, for `koncli events`, `koncli top` and the web UI."""

from typing import TYPE_CHECKING, NamedTuple

from konductor_core.values.amounts import mode_of
from konductor_core.values.durations import rfc3339
from konductor_core.values.identity import Kind, ObjectRef

if TYPE_CHECKING:
    from konductor_core.models import Event


class ObjectEvent(NamedTuple):
    """An event, with the object in whose history it stands."""

    ref: ObjectRef
    event: Event


def event_facts(ref: ObjectRef, event: Event) -> list[str]:
    """Return what an event says beyond its object, type and holder: `permits=2`, `token=17…`, `until=…`, `since=…`."""
    # Some events store a time as their detail.
    if event.until_ms is not None:
        detail = f"until={rfc3339(event.until_ms)}"
    elif event.since_ms is not None:
        detail = f"since={rfc3339(event.since_ms)}"
    else:
        detail = detail_of(event)
    token = f"token={event.token}" if event.token else ""
    return [fact for fact in (_amount_of(ref, event), token, detail) if fact]


def detail_of(event: Event) -> str:
    """Return an event's detail in a form for people, to whom the UID of a custom resource would mean nothing."""
    if event.type == "overdue":  # held for longer than `maxHold`; the detail is that limit
        return f"maxHold={event.detail}ms"
    if _is_by_resource(event.detail):
        return "by its custom resource"
    return event.detail or ""


def _is_by_resource(detail: str | None) -> bool:
    """Return whether the stored detail of an event names a custom resource as the actor."""
    return (detail or "").startswith("by cr/")


def _amount_of(ref: ObjectRef, event: Event) -> str:
    """Return the slots, mode or permits of an event, or "" for a kind whose grants are all alike."""
    if event.slots:
        return f"slots={','.join(event.slots)}"
    if event.permits and ref.kind is Kind.RWMUTEX and event.holder:
        return f"mode={mode_of(event.permits)}"
    return f"permits={event.permits}" if event.permits and ref.kind is Kind.SEMAPHORE else ""
