"""Warnings about valid annotations that a new user is likely to write, and that do not do what they seem to.

For example, `acquire-semaphore: semaphore/db` names the key `db` of a semaphore called `semaphore`, and a priority may
have no effect at the lock that the pod acquires. The warnings depend on the resources that a pod names. Both pod
templates and pods get them. Does no I/O.
"""

from contextlib import suppress
from typing import TYPE_CHECKING

from konductor_core.errors import InvalidInput
from konductor_core.models.registry import SPECS
from konductor_core.pods.priorities import priority_warning
from konductor_core.values.identity import Kind
from konductor_core.values.similar import behind_kind, kind_advice

if TYPE_CHECKING:
    from collections.abc import Mapping

    from konductor_core.pods.parsed_annotations import ParsedAnnotations
    from konductor_core.values.identity import ObjectRef
    from konductor_core.values.shapes import Json

__all__ = ["guess_warnings", "objects_to_read"]


def objects_to_read(namespace: str, requested: ParsedAnnotations) -> list[ObjectRef]:
    """Return the resources on which the `guess_warnings` of a pod depend."""
    # `behind_kind` finds a name like `semaphore/db`, which begins with a kind. `parent` is a reference without its key.
    refs = [ref.parent for ref in _named_objects(namespace, requested) if behind_kind(ref)]
    if requested.priority > 0:
        refs += _locks(namespace, requested)
    return [*dict.fromkeys(refs)]


def guess_warnings(
    namespace: str, requested: ParsedAnnotations, documents: Mapping[ObjectRef, Json | None]
) -> list[str]:
    """Return the warnings. `documents` has the resources that were looked up, with None for those that do not exist."""
    absent = {ref for ref, document in documents.items() if document is None}
    warnings = [kind_advice(ref) for ref in _named_objects(namespace, requested) if ref.parent in absent]
    for lock in _locks(namespace, requested):
        if document := documents.get(lock):
            with suppress(InvalidInput):  # the resource's own status reports an invalid spec
                spec = SPECS[Kind(lock.kind)].from_dict(document.get("spec"))
                warnings.append(priority_warning(requested.priority, lock.relative_to(namespace), spec))
    return [warning for warning in dict.fromkeys(warnings) if warning]


def _named_objects(namespace: str, requested: ParsedAnnotations) -> list[ObjectRef]:
    return [target.ref(namespace) for target in (*requested.waits, *requested.arrives, *requested.acquires)]


def _locks(namespace: str, requested: ParsedAnnotations) -> list[ObjectRef]:
    return [acquire.ref(namespace).parent for acquire in requested.acquires]
