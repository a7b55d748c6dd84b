"""Finds the object that a user may have meant by a misspelt name or a wrong kind."""

import re
from typing import TYPE_CHECKING, Final

from konductor_core.errors import InvalidInput, did_you_mean
from konductor_core.values.amounts import LEASED
from konductor_core.values.identity import GROUP, Kind
from konductor_core.values.names import check_name

if TYPE_CHECKING:
    from collections.abc import Iterable

    from konductor_core.values.identity import ObjectRef

__all__ = ["behind_kind", "is_other_version", "kind_advice", "similar_object"]

_HASH_OR_NUMBER: Final = re.compile(r"\b(?=[a-f]*\d)[0-9a-f]+\b|\d+")


def is_other_version(ref: ObjectRef, name: str) -> bool:
    """Return whether the name of a Job differs from `name` only in numbers or hashes, like `migrate-v1` and `-v2`.

    That is no typo to correct: a pod that waited for the Job of the last release would start too early.
    """
    return ref.kind == "Job" and _HASH_OR_NUMBER.sub("0", ref.name) == _HASH_OR_NUMBER.sub("0", name)


def similar_object(ref: ObjectRef, known: Iterable[ObjectRef]) -> ObjectRef | None:
    """Return the object with the closest name in the same namespace, of any kind; None if no name is close.

    For a semaphore, lease or lock, those kinds are searched first; for any other kind, the others are. Of objects with
    one name, that of the same kind wins.
    """
    others = sorted({other.parent for other in known if other.namespace == ref.namespace} - {ref.parent})
    others = [other for other in others if other.name == ref.name or not is_other_version(ref, other.name)]
    same_mechanism = [other for other in others if (other.kind in LEASED) == (ref.kind in LEASED)]
    for candidates in (same_mechanism, others):
        if name := did_you_mean(ref.name, [other.name for other in candidates]):
            namesakes = [other for other in candidates if other.name == name]
            return min(namesakes, key=lambda other: other.kind != ref.kind)
    return None


def behind_kind(ref: ObjectRef) -> ObjectRef | None:
    """Return the object that a user may have meant who wrote its kind before its name; None for other references.

    `acquire-semaphore: semaphore/warehouse` names the key `warehouse` of a semaphore called `semaphore`. That is valid,
    so call this only if no such object exists.
    """
    name = ref.key.partition("/")[0]
    try:
        if Kind.parse(ref.name.removesuffix(f".{GROUP}")) == ref.kind:
            return ref._replace(name=check_name(name, "name"), key="")
    except InvalidInput:  # the name is no kind, or the key is no name
        pass
    return None


def kind_advice(ref: ObjectRef) -> str:
    """Return what to write instead of a reference for which `behind_kind` finds an object. Else return ""."""
    meant = behind_kind(ref)
    if meant is None:
        return ""
    return (
        f"write {meant.name} in place of {ref.name}/{meant.name}, which is read as a key of a {ref.kind.lower()} "
        f"named {ref.name}"
    )
