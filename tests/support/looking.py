"""Stand-in for the controller that evaluates gates: reports the state of Jobs, and stores the verdict."""

from typing import TYPE_CHECKING

from konductor_core.conditions.evaluate import judge, references
from konductor_core.conditions.observed_states import ObservedState, state_from_status
from konductor_core.flows.opening import gates
from konductor_core.flows.reading import snapshots
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.identity import Kind, ObjectRef

if TYPE_CHECKING:
    from konductor_core import Konductor
    from konductor_core.models import GateStatus, Status

__all__ = ["look", "look_at_ours"]

FINAL = frozenset({"Complete", "Failed"})


def look(k: Konductor, name: str, key: str | None = None, /, **jobs: str) -> bool:
    """Look at a gate: `migrate="Running"` says how the Job `migrate` stands, any other does not exist.

    Returns whether that was news.
    """
    status = k.gate(name, key=key).status()
    return _note(k, status, {ObjectRef("Job", k.namespace, job): _observed_state(s) for job, s in jobs.items()})


def look_at_ours(k: Konductor, name: str) -> bool:
    """Look at a gate whose conditions are all about objects of ours that exist."""
    status, observed_states = k.gate(name).status(), {}
    for each in references(status.spec, k.namespace):
        found: Status = k.driver.run(snapshots.read_summary(ObjectKeys(each.namespace, Kind(each.kind), each.name)))
        observed_states[each] = state_from_status(found)
    return _note(k, status, observed_states)


def _note(k: Konductor, status: GateStatus, observed_states: dict[ObjectRef, ObservedState]) -> bool:
    keys = ObjectKeys(k.namespace, Kind.GATE, status.name, status.key)
    verdict = judge(status.spec, k.namespace, observed_states)
    return k.driver.run(gates.evaluate(keys, status.epoch, status.spec, verdict))


def _observed_state(state: str) -> ObservedState:
    never = {"Complete", "Failed", "Running"} - {state} if state in FINAL else set()
    return ObservedState(state, frozenset({state}), unreachable_states=frozenset(never))
