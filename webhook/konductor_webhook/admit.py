"""Admission decisions: pods are mutated, pod templates and Konductor's objects are validated. Pure.

`koncli local run` uses the same functions, so that each check applies to local runs, too.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from konductor_core.errors import InvalidInput
from konductor_core.pods.annotations import MIRROR_LABEL
from konductor_core.pods.typo_warnings import selector_warnings
from konductor_core.values.identity import GROUP, Kind
from konductor_core.values.kube_objects import KubeObject
from konductor_core.values.shapes import mapping, text
from konductor_webhook.injection.environment import NO_JOB
from konductor_webhook.injection.inject import inject
from konductor_webhook.review import Request, Verdict, difference
from konductor_webhook.validation.objects import check_deletion, check_object, referred, refuse_cycle, search_from
from konductor_webhook.validation.templates import TEMPLATES, inspect, misplaced

if TYPE_CHECKING:
    from konductor_core.conditions.cycles import CycleSearch
    from konductor_core.values.identity import ObjectRef
    from konductor_core.values.shapes import Json
    from konductor_webhook.injection.containers import Defaults
    from konductor_webhook.injection.environment import PodJob

__all__ = ["gate_search", "is_new_pod", "mutate", "review", "validate"]

_ALLOWED: Final = Verdict()


def review(document: Json, defaults: Defaults, gates: dict[ObjectRef, list[ObjectRef]]) -> Verdict:
    """Return the verdict on the creation of a document, without the patch.

    `gates` maps the gates created so far to the gates that they wait for. A new gate is added.
    """
    try:
        group, _, _ = text(document, "apiVersion").rpartition("/")
        namespace = text(mapping(document, "metadata"), "namespace", "metadata.")
        request = Request("", (group, text(document, "kind")), "CREATE", namespace, "", "", document, {})
        if search := gate_search(request):
            gates[search.start] = referred(document, namespace)
            while search.pending:
                gate = search.next()
                search.add(gate, gates.get(gate, ()))
            refuse_cycle(search)
    except InvalidInput as error:
        return Verdict(refusal=error.message)
    mutated, validated = mutate(request, defaults), validate(request, defaults)
    return Verdict(mutated.refusal or validated.refusal, (*mutated.warnings, *validated.warnings))


def is_new_pod(request: Request) -> bool:
    """Return whether the request creates a pod. Only such requests are mutated."""
    return request.kind == ("", "Pod") and request.operation == "CREATE" and not request.subresource


def mutate(request: Request, defaults: Defaults, job: PodJob = NO_JOB) -> Verdict:
    """Return the patch for a new pod of this Job; other requests are allowed unchanged."""
    if not is_new_pod(request):
        return _ALLOWED
    try:
        injection = inject(request.object, defaults, job)
    except InvalidInput as error:
        return Verdict(refusal=error.message)
    patch = tuple(difference(request.object, injection.pod))
    written = KubeObject(request.object).annotations if injection.requested.conditions else {}
    warnings = (*injection.warnings, *(f"konductor: {each}" for each in selector_warnings(written)))
    return Verdict(warnings=warnings, patch=patch, requested=injection.requested)


def validate(request: Request, defaults: Defaults) -> Verdict:
    """Validate a pod template or an object of Konductor; the verdict has warnings for its author."""
    if request.kind[0] == GROUP and request.operation == "DELETE":
        return Verdict(warnings=check_deletion(request.kind[1], request.old))
    if not _is_stored(request):
        return _ALLOWED
    try:
        if search := gate_search(request):
            refuse_cycle(search)
        if request.kind[0] == GROUP:
            return Verdict(warnings=check_object(request.kind[1], request.object, request.old))
        if request.kind in TEMPLATES:
            return Verdict(warnings=inspect(TEMPLATES[request.kind], request.object, request.old, defaults))
        if is_new_pod(request):
            return Verdict(warnings=tuple(f"konductor: {each}" for each in misplaced(request.object)))
    except InvalidInput as error:
        return Verdict(refusal=error.message)
    return _ALLOWED


def gate_search(request: Request) -> CycleSearch | None:
    """Return a search for dependency cycles from a gate with a new spec; None for any other request.

    Mirrors are not searched: they show gates that exist already, and a refusal would only hide the cycle.
    """
    if request.kind != (GROUP, Kind.GATE) or not _is_stored(request):
        return None
    if mapping(mapping(request.object, "metadata"), "labels").get(MIRROR_LABEL) == "true":
        return None
    if request.old and request.old.get("spec") == request.object.get("spec"):
        return None
    return search_from(request.object, request.namespace)


def _is_stored(request: Request) -> bool:
    """Return whether the request stores an object. A refusal must not block the deletion of an invalid object."""
    if request.operation not in {"CREATE", "UPDATE"} or request.subresource:
        return False
    metadata = request.object.get("metadata")
    return not (isinstance(metadata, dict) and metadata.get("deletionTimestamp"))
