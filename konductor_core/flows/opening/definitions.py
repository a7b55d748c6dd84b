"""Defines many objects in few round trips, with the same result as one definition after the other.

Most definitions do not depend on each other, so they are sent together. Two sorts must wait for their turn:

- a second definition of one object, which has to win;
- a gate that may close a dependency cycle. If `a` waits for `b` and `b` for `a`, the first is created and the second
  refused. Side by side, neither would find the other in Redis.
"""

from collections import Counter, defaultdict
from contextlib import suppress
from graphlib import CycleError, TopologicalSorter
from typing import TYPE_CHECKING, NamedTuple

from konductor_core.conditions.cycles import MOST_GATES, gates_to_open
from konductor_core.errors import Unavailable
from konductor_core.flows.opening import gates
from konductor_core.flows.protocol import objects
from konductor_core.flows.protocol.gathering import gather, gather_outcomes
from konductor_core.models import GateSpec

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from konductor_core.flows.protocol.gathering import Outcome
    from konductor_core.flows.protocol.objects import Defined
    from konductor_core.flows.protocol.steps import Flow
    from konductor_core.models import Spec
    from konductor_core.values.identity import ObjectRef

__all__ = ["Definition", "define_all"]


class Definition(NamedTuple):
    """An object, with the spec and the labels that it shall have."""

    ref: ObjectRef
    spec: Spec
    labels: Mapping[str, str] | None = None


def define_all(definitions: Sequence[Definition], owner: str) -> Flow[list[Outcome[Defined]]]:
    """Create or update objects of one namespace, and return the result or the error of each definition.

    After an `Unavailable`, the definitions that were not sent yet get that error too. Raises `Unavailable` if nothing
    was written because the stored gates cannot be read.
    """
    endangered_gates = yield from _gates_that_reach_a_cycle(definitions)

    def define(definition: Definition) -> Flow[Defined]:
        ref, spec, labels = definition
        if isinstance(spec, GateSpec) and ref in endangered_gates:
            return gates.define(objects.keys_of(ref), spec, labels, owner)
        return objects.define(objects.keys_of(ref), spec, labels, owner)

    outcomes: dict[int, Outcome[Defined]] = {}
    for positions in _turns([definition.ref for definition in definitions], endangered_gates):
        turn_outcomes = yield from gather_outcomes(define(definitions[position]) for position in positions)
        outcomes.update(zip(positions, turn_outcomes, strict=True))
        outages = [outcome for outcome in turn_outcomes if isinstance(outcome, Unavailable)]
        if outages:
            return [outcomes.get(position, outages[0]) for position in range(len(definitions))]
    return [outcomes[position] for position in range(len(definitions))]


def _turns(refs: Sequence[ObjectRef], endangered_gates: set[ObjectRef]) -> list[list[int]]:
    """Return the positions of the definitions, in groups that may each be sent together."""
    shared_turns: defaultdict[int, list[int]] = defaultdict(list)
    own_turns = []
    definition_counts: Counter[ObjectRef] = Counter()
    for position, ref in enumerate(refs):
        if ref in endangered_gates:
            own_turns.append([position])
        else:
            shared_turns[definition_counts[ref]].append(position)
            definition_counts[ref] += 1
    return [*shared_turns.values(), *own_turns]


def _gates_that_reach_a_cycle(definitions: Sequence[Definition]) -> Flow[set[ObjectRef]]:
    """Return the gates that are in a dependency cycle or wait for one, by their stored and new conditions together.

    Both count because a definition may be refused, and its gate then keeps the stored conditions.
    """
    targets: defaultdict[ObjectRef, list[ObjectRef]] = defaultdict(list)
    for ref, spec, _ in definitions:
        if isinstance(spec, GateSpec):
            targets[ref] += gates_to_open(spec.conditions, ref.namespace)
    if not any(targets.values()):
        return set()

    # Add the stored conditions: first of the gates to define, then of the further gates that these lead to.
    namespace = definitions[0].ref.namespace
    max_gates = len(targets) + MOST_GATES
    unread_gates = list(targets)
    while unread_gates and len(targets) < max_gates:
        stored_targets = yield from gather(gates.targets_of(gate, namespace) for gate in unread_gates)
        for gate, own_targets in zip(unread_gates, stored_targets, strict=True):
            targets[gate] += own_targets
        unread_gates = sorted({target for gate in unread_gates for target in targets[gate]} - targets.keys())

    # Take away each gate whose targets are all taken away. A gate that was not read stays, as it may lead anywhere.
    sorter = TopologicalSorter(targets)
    for gate in unread_gates:
        sorter.add(gate, gate)
    with suppress(CycleError):  # the sorter still yields all gates that no cycle blocks
        sorter.prepare()
    endangered_gates = set(targets)
    while ready_gates := sorter.get_ready():
        endangered_gates.difference_update(ready_gates)
        sorter.done(*ready_gates)
    return endangered_gates
