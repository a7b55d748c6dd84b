"""Finds dependency cycles among Gates: a Gate that waits for itself through other Gates can never open."""

from collections import deque
from typing import TYPE_CHECKING, Final

from konductor_core.conditions.evaluate import reference_of
from konductor_core.values.identity import Kind

if TYPE_CHECKING:
    from collections.abc import Iterable

    from konductor_core.models import Condition
    from konductor_core.values.identity import ObjectRef

__all__ = ["CycleSearch", "gates_to_open"]

MOST_GATES: Final = 1_000
"""The search ends after this many gates: chains can be longer than a caller has time for."""


def gates_to_open(conditions: Iterable[Condition], namespace: str) -> list[ObjectRef]:
    """Return the gates that must open before a gate of `namespace` with these conditions can.

    Keys are left out: all keys of a gate have the same conditions, so no key escapes a cycle.
    """
    return [
        reference_of(condition, namespace).parent
        for condition in conditions
        if condition.type == Kind.GATE and condition.wanted == "Open"
    ]


class CycleSearch:
    """A breadth-first search for the shortest cycle through the gate `start`, whose caller does the reading.

    While `pending` is true, take a gate with `next`, read which gates it waits for, and pass them to `add`.
    """

    def __init__(self, start: ObjectRef, targets: Iterable[ObjectRef], most: float = MOST_GATES) -> None:
        self.start = start
        self._max_gates = most
        self._came_from: dict[ObjectRef, ObjectRef] = {}
        """For each gate that the search has reached, the first gate found to wait for it."""
        self._queue: deque[ObjectRef] = deque()
        self.cycle: tuple[ObjectRef, ...] = ()
        """The cycle, which begins and ends with `start`. Empty while none is found."""
        self.add(start, targets)

    @property
    def pending(self) -> bool:
        """True while gates are left to read and no cycle was found."""
        return bool(self._queue) and not self.cycle

    def next(self) -> ObjectRef:
        """Return the next gate to read."""
        return self._queue.popleft()

    def add(self, gate: ObjectRef, targets: Iterable[ObjectRef]) -> None:
        """Add the gates that `gate` waits for."""
        for target in targets:
            if target == self.start and not self.cycle:
                self.cycle = (*self._path_to(gate), target)
            elif target not in self._came_from and len(self._came_from) < self._max_gates:
                self._came_from[target] = gate
                self._queue.append(target)

    def describe(self) -> str:
        """Return the cycle as text: `gate/a waits for gate/b, which waits for gate/a`.

        Names of gates in other namespaces are hidden, except for those that `start` itself refers to.
        """
        names = [self._display_name(gate) for gate in self.cycle]
        return f"{names[0]} waits for " + ", which waits for ".join(names[1:])

    def _path_to(self, gate: ObjectRef) -> list[ObjectRef]:
        path = [gate]
        while path[-1] != self.start:
            path.append(self._came_from[path[-1]])
        return path[::-1]

    def _display_name(self, gate: ObjectRef) -> str:
        home = self.start.namespace
        may_be_named = gate.namespace == home or self._came_from.get(gate) == self.start
        return gate.relative_to(home) if may_be_named else "a gate of another namespace"
