"""Decides when a failed run stops raising alarms. The alerts, `kubectl get` and every diagnosis ask here.

A *run* is one execution of a pipeline, and has its own key of a barrier, wait group or gate. Monday's failure becomes a
*past failure* once Tuesday's run has succeeded, unless something still waits for Monday's.
"""

from typing import TYPE_CHECKING

from konductor_core.explain.live.sentences import named
from konductor_core.explain.live.statuses import needs_repair
from konductor_core.models import BarrierStatus, GateStatus, WaitGroupStatus

if TYPE_CHECKING:
    from collections.abc import Container, Sequence

    from konductor_core.explain.live.graph import WaitGraph
    from konductor_core.models import Status
    from konductor_core.values.identity import ObjectRef

__all__ = ["awaited_through", "describe_past_failures", "is_past_failure", "past_failures"]


def is_past_failure(status: Status | None, awaited: Container[ObjectRef] = ()) -> bool:
    """Return whether a run has failed, a later run has succeeded, and nothing waits for the failed one.

    A status counts only its own waiters. `awaited` has what pods wait for through `wait-for` or a gate.
    """
    if not isinstance(status, BarrierStatus | WaitGroupStatus | GateStatus) or not needs_repair(status):
        return False
    return status.has_later_success and not status.waiting and status.ref not in awaited


def awaited_through(status: Status | None) -> set[ObjectRef]:
    """Return the objects that the waiters of a gate still need; none for another kind."""
    if not isinstance(status, GateStatus) or not status.waiting:
        return set()
    return {check.ref for check in status.checks if not check.met}


def past_failures(graph: WaitGraph) -> list[ObjectRef]:
    """Return the past failures of a namespace."""
    awaited = graph.awaited.union(*map(awaited_through, graph.statuses.values()))
    return sorted(ref for ref, status in graph.statuses.items() if is_past_failure(status, awaited))


def describe_past_failures(objects: Sequence[str]) -> str:
    """Return the line that keeps past failures visible."""
    return f"failed, but a later run has succeeded: {named(objects)}"
