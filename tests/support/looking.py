"""Stand-in for the controller that evaluates gates: reports the state of Jobs, and stores the verdict."""

from __future__ import annotations

from typing import TYPE_CHECKING

from konductor_core.conditions.evaluate import judge, references
from konductor_core.conditions.facts import Fact, fact_of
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
    return _note(k, status, {ObjectRef("Job", k.namespace, job): _fact(s) for job, s in jobs.items()})


def look_at_ours(k: Konductor, name: str) -> bool:
    """Look at a gate whose conditions are all about objects of ours that exist."""
    status, facts = k.gate(name).status(), {}
    for each in references(status.spec, k.namespace):
        found: Status = k.driver.run(snapshots.glance(ObjectKeys(each.namespace, Kind(each.kind), each.name)))
        facts[each] = fact_of(found)
    return _note(k, status, facts)


def _note(k: Konductor, status: GateStatus, facts: dict[ObjectRef, Fact]) -> bool:
    keys = ObjectKeys(k.namespace, Kind.GATE, status.name, status.key)
    verdict = judge(status.spec, k.namespace, facts)
    return k.driver.run(gates.evaluate(keys, status.epoch, status.spec, verdict))


def _fact(state: str) -> Fact:
    never = {"Complete", "Failed", "Running"} - {state} if state in FINAL else set()
    return Fact(state, frozenset({state}), never=frozenset(never))
