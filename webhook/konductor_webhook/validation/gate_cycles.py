"""Finds the dependency cycle that a new or changed Gate would add. Does no I/O.

A cluster can have a cycle already, for example if two Gates were created at the same moment. Its Gates can still be
updated, because the search begins only at the gates that the change makes a Gate wait for.
"""

from contextlib import suppress
from typing import TYPE_CHECKING

from konductor_core.conditions.cycles import CycleSearch, gates_to_open
from konductor_core.errors import InvalidInput
from konductor_core.models import Condition
from konductor_core.values.identity import Kind, ObjectRef
from konductor_core.values.shapes import mapping

if TYPE_CHECKING:
    from konductor_core.values.shapes import Json

__all__ = ["refuse_cycle", "search_from", "targets_of"]


def targets_of(document: Json, namespace: str) -> list[ObjectRef]:
    """Return the gates that must open before a Gate of this namespace can. Malformed conditions are skipped."""
    written = mapping(document, "spec").get("conditions")
    conditions = []
    for fields in written if isinstance(written, list) else []:
        with suppress(InvalidInput):
            conditions.append(Condition.from_dict(fields))
    return gates_to_open(conditions, namespace)


def search_from(document: Json, old: Json, namespace: str) -> CycleSearch:
    """Return a search for a cycle that a change of a Gate adds. `old` is the Gate before an update, or else empty."""
    name = mapping(document, "metadata").get("name")
    old_targets = set(targets_of(old, namespace))
    added_targets = [target for target in targets_of(document, namespace) if target not in old_targets]
    return CycleSearch(ObjectRef(Kind.GATE, namespace, str(name or "")), added_targets)


def refuse_cycle(search: CycleSearch) -> None:
    """Raise `InvalidInput` if the search has found a cycle so far."""
    if search.cycle:
        raise InvalidInput(f"{search.describe()}: none of them could open; take out one of these conditions")
