"""The object that a misspelt name or a wrong kind may have meant."""

from __future__ import annotations

from typing import TYPE_CHECKING

from konductor_core.errors import did_you_mean
from konductor_core.values.amounts import LEASED

if TYPE_CHECKING:
    from collections.abc import Iterable

    from konductor_core.values.identity import ObjectRef

__all__ = ["similar_object"]


def similar_object(ref: ObjectRef, known: Iterable[ObjectRef]) -> ObjectRef | None:
    """Return the object with the closest name in the same namespace, of any kind; None if no name is close.

    For a semaphore, lease or lock, those kinds are searched first; for any other kind, the others are. Of objects with
    one name, that of the same kind wins.
    """
    others = sorted({other.parent for other in known if other.namespace == ref.namespace} - {ref.parent})
    alike = [other for other in others if (other.kind in LEASED) == (ref.kind in LEASED)]
    for candidates in (alike, others):
        if name := did_you_mean(ref.name, [other.name for other in candidates]):
            namesakes = [other for other in candidates if other.name == name]
            return min(namesakes, key=lambda other: other.kind != ref.kind)
    return None
