"""Writes the defaults of `on-lost` and `acquire-for` into the annotations of a new pod that takes locks.

The controller reads both from the pod. A running pod that lacks them was admitted when they had other defaults, and
must keep those: it would otherwise be stopped for a lock that it has lost long ago.
"""

from typing import TYPE_CHECKING

from konductor_core.check.lock_scope import default_acquire_for, first_working_init, is_ambiguous
from konductor_core.pods.annotations import Annotation
from konductor_core.pods.plan import Plan
from konductor_webhook.injection.placement import own_init_containers

if TYPE_CHECKING:
    from konductor_core.pods.parsed_annotations import ParsedAnnotations
    from konductor_core.values.kube_objects import KubePod

__all__ = ["ambiguous_scope", "missing_defaults"]


def missing_defaults(requested: ParsedAnnotations, pod: KubePod) -> dict[str, str]:
    """Return the annotations to add to a pod, whose own ones are `requested`."""
    if not requested.acquires:
        return {}
    defaults = {}
    if Annotation.ON_LOST not in pod.annotations:
        defaults[str(Annotation.ON_LOST)] = "delete-pod"
    if not requested.acquire_for:
        names = default_acquire_for(Plan.of(requested, own_init_containers(pod.spec)), pod)
        if names:
            defaults[str(Annotation.ACQUIRE_FOR)] = ",".join(names)
    return defaults


def ambiguous_scope(plan: Plan, pod: KubePod) -> str:
    """Return a message with both remedies if a pod must say whether its init containers need its permits; else ""."""
    if not pod.app_containers or not is_ambiguous(plan, pod):
        return ""
    init_name = first_working_init(plan, pod)
    app_names = [container["name"] for container in pod.app_containers]
    app_name = (plan.requested.releases_after(app_names) or app_names)[0]
    return (
        f"init container {init_name} may need {plan.requested.acquires[0].id} or not: add {Annotation.ACQUIRE_FOR}: "
        f'"{init_name},{app_name}" if it does the limited work, or "{app_name}" if it only prepares or waits'
    )
