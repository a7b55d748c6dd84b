"""Finds the waits of which no object has an event, for a timeline. Does no I/O.

If `report` waits for `job/load`, no object of Konductor has an event about that. So ended waits come from the pods'
*origins*, which are the controller's records of them, and ongoing waits from the wait graph. A wait that times out at a
*latch*, which is an object that opens, leaves no event either.
"""

from typing import TYPE_CHECKING

from konductor_core.conditions.evaluate import references
from konductor_core.explain.past.activities import Activity, Trigger
from konductor_core.flows.reading.namespace_snapshots import named_object
from konductor_core.models.gate import GateStatus
from konductor_core.values.identity import ObjectRef
from konductor_core.values.results import FAILED
from konductor_core.values.selectors import is_selector, selector_in

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator

    from konductor_core.explain.live.graph import WaitGraph

__all__ = ["expired_latch_waits", "job_of", "ref_of", "targets_of", "waits_for_conditions"]


def waits_for_conditions(graph: WaitGraph) -> list[Activity]:
    """Return the ended and the present waits of `wait-for`."""
    return [*_ended_waits(graph), *_present_waits(graph)]


def _ended_waits(graph: WaitGraph) -> Iterator[Activity]:
    for pod, origin in graph.origins.pods.items():
        for wait in origin.waited:
            ref = ref_of(wait.target, graph.namespace)
            outcome = "met" if wait.is_met else "cancelled"
            cause = Trigger(wait.until_ms, "met") if wait.is_met else None
            start_ms = min(origin.created_ms, wait.until_ms)
            job = wait.job or job_of(ref)
            yield Activity(
                pod, ref, "waited", start_ms, wait.until_ms, outcome, cause=cause, is_condition=True, job=job
            )


def _present_waits(graph: WaitGraph) -> Iterator[Activity]:
    for wait in graph.waits():
        if wait.condition:
            selected_jobs = wait.condition.jobs
            job = selected_jobs[0] if selected_jobs else job_of(wait.ref)
            yield Activity(wait.actor, wait.ref, "waited", wait.since_ms, None, is_condition=True, job=job)


def expired_latch_waits(graph: WaitGraph, recorded: Collection[tuple[str, ObjectRef]]) -> Iterator[Activity]:
    """Yield the waits at latches in which pods have ended before their apps began. `recorded` waits are left out."""
    for pod, origin in graph.origins.pods.items():
        end_ms = origin.ended_ms or origin.gone_ms
        if origin.result.is_bad and end_ms and not origin.started_ms:
            for latch in graph.failed_jobs.expired_latches(pod, origin):
                if (pod, latch) not in recorded:
                    outcome = "timeout" if origin.result.state == FAILED else "cancelled"
                    yield Activity(pod, latch, "waited", min(origin.created_ms, end_ms), end_ms, outcome)


def targets_of(graph: WaitGraph, ref: ObjectRef) -> tuple[ObjectRef, ...]:
    """Return the objects on which a wait depends: those in the conditions of a gate, or else the awaited one."""
    gate = graph.statuses.get(ref.parent)
    if not isinstance(gate, GateStatus):
        return (ref,)
    # A condition on a keyed object means the key of the gate.
    targets = references(gate.spec, ref.namespace)
    return tuple(graph.defined(target.in_run(ref.key)) or target for target in targets)


def ref_of(target: str, namespace: str) -> ObjectRef:
    """Parse the target of a wait into a reference whose `id` is that text, so that the timeline can show it.

    barrier/ready   → the reference of that Konductor object
    job/load        → kind `job`, name `load`
    job[app=etl]    → kind `job`, name `[app=etl]`
    cronjob/load    → kind `job`, and the selector by owner as its name
    team-b/job/load → kind `team-b/job`, name `load`, in this namespace, where the wait graph keeps such waits too
    """
    konductor_object = named_object(target, namespace)
    if konductor_object and konductor_object.namespace == namespace:
        return konductor_object
    if selector := selector_in(target):
        return ObjectRef("job", namespace, selector)
    other_namespace, _, rest = target.partition("/")
    if selector := selector_in(rest):
        return ObjectRef(f"{other_namespace}/job", namespace, selector)
    kind, _, name = target.rpartition("/")
    return ObjectRef(kind, namespace, name)


def job_of(ref: ObjectRef) -> str:
    """Return the name of the Job that a reference names, or "" for a selector or another kind."""
    return ref.name if ref.kind.lower() == "job" and not is_selector(ref.name) else ""
