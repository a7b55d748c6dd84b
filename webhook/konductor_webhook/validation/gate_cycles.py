"""Finds the dependency cycle that a new or changed Gate would complete. Does no I/O.

A cycle is refused if all its conditions are written as `type: Gate`. Earlier releases accepted the other forms of a
condition, such as `apiVersion` and `kind`, in a cycle. So a cycle with one of those only gets a warning.
"""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING, NamedTuple

from konductor_core.conditions.cycles import CYCLE_ADVICE, CycleSearch, gates_to_open
from konductor_core.errors import InvalidInput
from konductor_core.models import Condition
from konductor_core.values.shapes import mapping
from konductor_webhook.validation.objects import referred, refuse_cycle, search_from

if TYPE_CHECKING:
    from collections.abc import Iterator

    from konductor_core.values.identity import ObjectRef
    from konductor_core.values.shapes import Json

__all__ = ["GateSearch", "GateTargets", "targets_of"]


class GateTargets(NamedTuple):
    """The gates that one Gate waits for."""

    by_type: tuple[ObjectRef, ...] = ()
    """Those that its conditions name with `type: Gate`."""
    in_any_form: tuple[ObjectRef, ...] = ()
    """Those that must open before it can, however its conditions are written."""


def targets_of(document: Json, namespace: str) -> GateTargets:
    """Return the gates that a Gate of this namespace waits for. Malformed conditions are skipped."""
    written = mapping(document, "spec").get("conditions")
    conditions = []
    for fields in written if isinstance(written, list) else []:
        with suppress(InvalidInput):
            conditions.append(Condition.from_dict(fields))
    return GateTargets(tuple(referred(document, namespace)), tuple(gates_to_open(conditions, namespace)))


class GateSearch:
    """A search for cycles through one Gate, whose caller reads the other Gates.

    For each gate that `unread` yields, put its targets into `targets`. Then call `conclude`.
    """

    def __init__(self, document: Json, namespace: str) -> None:
        self._by_type = search_from(document, namespace)
        self.start = self._by_type.start
        own_targets = targets_of(document, namespace)
        self.targets = {self.start: own_targets}
        """The targets of each gate that was read."""
        self._in_any_form = CycleSearch(self.start, own_targets.in_any_form)

    def unread(self) -> Iterator[ObjectRef]:
        """Yield each gate whose targets the search needs, once."""
        while self._by_type.pending:
            gate = self._by_type.next()
            yield gate
            self._by_type.add(gate, self.targets[gate].by_type)
        while self._in_any_form.pending and not self._by_type.cycle:
            gate = self._in_any_form.next()
            if gate not in self.targets:
                yield gate
            self._in_any_form.add(gate, self.targets[gate].in_any_form)

    def conclude(self) -> tuple[str, ...]:
        """Return the warning about a cycle that was found so far. Raises `InvalidInput` for one that is refused."""
        refuse_cycle(self._by_type)
        if self._in_any_form.cycle:
            return (f"konductor: {self._in_any_form.describe()}: {CYCLE_ADVICE}",)
        return ()
