"""Checks of pods that acquire their locks in another namespace, with `acquire-namespace`. Does no I/O."""

from typing import TYPE_CHECKING

from konductor_core.errors import InvalidInput
from konductor_core.pods.annotations import Annotation
from konductor_core.values.guests import ONE_NAMESPACE, SHARED_WITH, listed, not_shared
from konductor_core.values.shapes import mapping

if TYPE_CHECKING:
    from collections.abc import Container

    from konductor_core.pods.parsed_annotations import ParsedAnnotations
    from konductor_core.values.identity import ObjectRef
    from konductor_core.values.shapes import Json

__all__ = ["refuse_spanning", "refuse_uninvited"]


def refuse_uninvited(requested: ParsedAnnotations, namespace: str, host: Json | None) -> None:
    """Raise `InvalidInput` unless the namespace in `acquire-namespace` shares its locks with `namespace`.

    `host` is the Namespace that the annotation names, or None if it does not exist.
    """
    name = requested.acquire_namespace
    if name in {"", namespace}:
        return
    what = f"annotation {Annotation.ACQUIRE_NAMESPACE}"
    if host is None:
        raise InvalidInput(
            f"{what}: namespace {name} does not exist: correct the name, or have an administrator create it with the "
            f"annotation {SHARED_WITH}={namespace}"
        )
    invited = str(mapping(mapping(host, "metadata"), "annotations", "metadata.").get(SHARED_WITH) or "")
    if namespace not in listed(invited):
        error = not_shared(name, namespace, invited)
        raise InvalidInput(f"{what}: {error.message}: {error.hint}")


def refuse_spanning(requested: ParsedAnnotations, namespace: str, existing: Container[ObjectRef]) -> None:
    """Raise `InvalidInput` if some of a pod's locks exist in the shared namespace, and others only in the pod's own."""
    refs = [acquire.ref(namespace).parent for acquire in requested.acquires]
    shared = [ref for ref in refs if ref in existing]
    own = [ref for ref in refs if ref not in existing and ref._replace(namespace=namespace) in existing]
    if shared and own:
        host = requested.acquire_namespace
        raise InvalidInput(
            f"{shared[0].id} is in namespace {host} and {own[0].id} in {namespace}, but {ONE_NAMESPACE}: create "
            f"{own[0].id} in {host}, or acquire it inside the pod with koncli exec"
        )
