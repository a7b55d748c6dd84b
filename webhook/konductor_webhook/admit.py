"""Admission decisions: mutates new pods, and validates pod templates and Konductor's objects. Does no I/O.

`koncli local run` uses the same functions as the webhook's server, so that each check applies to local runs, too.
"""

from typing import TYPE_CHECKING, Final

from konductor_core.check.selector_faults import Waiter
from konductor_core.errors import InvalidInput
from konductor_core.pods.annotations import MIRROR_LABEL, Annotation
from konductor_core.values.identity import GROUP, Kind
from konductor_core.values.kube_objects import KubePod
from konductor_core.values.shapes import mapping, text
from konductor_webhook.injection.copies import has_marks
from konductor_webhook.injection.environment import NO_JOB
from konductor_webhook.injection.inject import inject
from konductor_webhook.review import Request, Verdict, difference
from konductor_webhook.validation.faults import faults_of, refuse_added
from konductor_webhook.validation.gate_cycles import refuse_cycle, search_from, targets_of
from konductor_webhook.validation.objects import check_deletion, check_object
from konductor_webhook.validation.templates import TEMPLATES, inspect, misplaced

if TYPE_CHECKING:
    from konductor_core.conditions.cycles import CycleSearch
    from konductor_core.values.identity import ObjectRef
    from konductor_core.values.shapes import Json
    from konductor_webhook.injection.containers import Defaults
    from konductor_webhook.injection.environment import PodJob

__all__ = ["gate_search", "is_new_pod", "is_stored", "mutate", "review", "validate"]

_ALLOWED: Final = Verdict()


def review(
    document: Json, defaults: Defaults, gates: dict[ObjectRef, list[ObjectRef]], default_namespace: str = ""
) -> Verdict:
    """Mutate and validate a manifest without a cluster, as if it were created. Return the verdict without its patch.

    `gates` maps each Gate that was reviewed so far to the Gates that it waits for, so that dependency cycles are found.
    If the manifest is a Gate, it is added. `default_namespace` is for a manifest that names no namespace.
    """
    try:
        group, _, _ = text(document, "apiVersion").rpartition("/")
        namespace = text(mapping(document, "metadata"), "namespace", "metadata.") or default_namespace
        request = Request("", (group, text(document, "kind")), "CREATE", namespace, "", "", document, {})
        if search := gate_search(request):
            gates[search.start] = targets_of(document, namespace)
            while search.pending:
                gate = search.next()
                search.add(gate, gates.get(gate, ()))
            refuse_cycle(search)
    except InvalidInput as error:
        return Verdict(refusal=error.message)
    mutated = mutate(request, defaults)
    validated = validate(request, defaults)
    return Verdict(mutated.refusal or validated.refusal, (*mutated.warnings, *validated.warnings))


def is_new_pod(request: Request) -> bool:
    """Return whether the request creates a pod. Only such requests are mutated."""
    return request.kind == ("", "Pod") and request.operation == "CREATE" and not request.subresource


def mutate(request: Request, defaults: Defaults, job: PodJob = NO_JOB) -> Verdict:
    """Return the patch for a new pod, or its refusal. Any other request is allowed unchanged.

    `job` describes the Job that owns the pod.
    """
    if not is_new_pod(request):
        return _ALLOWED
    try:
        injection = inject(request.object, defaults, job)
        faults = list(faults_of("Pod", request.object, injection))
        was_admitted = _was_admitted(KubePod(request.object), asks=injection.requested.asks)
        known = {fault.subject for fault in faults if was_admitted}
        own_warnings = refuse_added(request.object, faults, known)
    except InvalidInput as error:
        return Verdict(refusal=error.message)
    # The variables of a pod that was admitted before are replaced, so each of its selectors would look constant.
    if injection.requested.conditions and not was_admitted:
        own_warnings += Waiter.of("Pod", request.object).warnings()
    patch = tuple(difference(request.object, injection.pod))
    warnings = (*injection.warnings, *(f"konductor: {warning}" for warning in own_warnings))
    return Verdict(warnings=warnings, patch=patch, requested=injection.requested)


def _was_admitted(pod: KubePod, *, asks: bool) -> bool:
    """Return whether a new pod was injected before: it is restored from a backup, or reviewed a second time.

    Unless the pod `asks` to wait, acquire or arrive, an injection has given it only variables.
    """
    if asks:
        return Annotation.STATUS in pod.annotations
    return any(has_marks(container) for container in pod.app_containers)


def validate(request: Request, defaults: Defaults) -> Verdict:
    """Validate a workload, a new pod or an object of Konductor. The verdict has warnings for its author."""
    group, kind = request.kind
    if group == GROUP and request.operation == "DELETE":
        return Verdict(warnings=check_deletion(kind, request.old))
    if not is_stored(request):  # a refusal could block a deletion
        return _ALLOWED
    try:
        if group == GROUP:
            if search := gate_search(request):
                refuse_cycle(search)  # no other Gate was read, but this one may name itself
            return Verdict(warnings=check_object(kind, request.object, request.old))
        if request.kind in TEMPLATES:
            return Verdict(warnings=inspect(TEMPLATES[request.kind], request.object, request.old, defaults))
        if is_new_pod(request):
            warnings, faults = misplaced(request.object)
            warnings += refuse_added(request.object, faults)
            return Verdict(warnings=tuple(f"konductor: {warning}" for warning in warnings))
    except InvalidInput as error:
        return Verdict(refusal=error.message)
    return _ALLOWED


def gate_search(request: Request) -> CycleSearch | None:
    """Return a search for the dependency cycles that a request adds. None unless it creates or updates a Gate.

    A *mirror* is not searched. That is a Gate resource which the controller creates for a gate that exists in Redis
    already, so a refusal would only hide the cycle.
    """
    if request.kind != (GROUP, Kind.GATE) or not is_stored(request):
        return None
    if mapping(mapping(request.object, "metadata"), "labels").get(MIRROR_LABEL) == "true":
        return None
    return search_from(request.object, request.old, request.namespace)


def is_stored(request: Request) -> bool:
    """Return whether the request creates or updates an object that has no `deletionTimestamp`.

    Other requests are never refused, because a refusal could block the deletion of an invalid object.
    """
    if request.operation not in {"CREATE", "UPDATE"} or request.subresource:
        return False
    metadata = request.object.get("metadata")
    return not (isinstance(metadata, dict) and metadata.get("deletionTimestamp"))
