"""Resources of added containers in a pod that has pod-level resources, in `spec.resources`. Does no I/O.

The requests of its containers must not add up to more than the pod's, and no limit may exceed the pod's. So added
containers leave such a resource out, unless a LimitRange would then give them its defaults, or refuse them.
"""

from dataclasses import replace
from typing import TYPE_CHECKING

from konductor_core.values.shapes import mapping, named
from konductor_webhook.injection.containers import RESOURCES
from konductor_webhook.injection.limits import fit, quantity, size_of
from konductor_webhook.injection.placement import is_ours

if TYPE_CHECKING:
    from collections.abc import Iterable

    from konductor_core.values.quantities import Amount
    from konductor_core.values.shapes import Json
    from konductor_webhook.injection.containers import Defaults
    from konductor_webhook.injection.limits import Limits

__all__ = ["within_pod"]


def within_pod(
    spec: Json, amounts: Iterable[Amount], defaults: Defaults, *, has_sidecar: bool
) -> tuple[tuple[Amount, ...], list[str]]:
    """Return the resources of added containers within those of the pod, and a warning for each that cannot be."""
    limits = defaults.limits
    pod_resources = mapping(spec, "resources", "spec.")
    pod_requests = mapping(pod_resources, "requests", "spec.resources.")
    pod_limits = mapping(pod_resources, "limits", "spec.resources.")
    pod_level_names = pod_requests.keys() | pod_limits.keys()
    # `fit` moves an amount into the LimitRange's bounds, and `size_of` returns a quantity in thousandths.
    # Start with the usual amounts of the pod-level resources that a LimitRange demands. `amounts` override them.
    usual = (
        amount for amount in (*RESOURCES, *defaults.resources) if amount.resource in pod_level_names & limits.demanded
    )
    chosen = {amount.resource: amount for amount in (*(fit(amount, limits) for amount in usual), *amounts)}
    warnings = []
    for name in sorted(pod_level_names & chosen.keys()):
        amount = chosen[name]
        limit = min(amount.limit, str(pod_limits.get(name, amount.limit)), key=size_of)
        # A pod without a request has no room to spare: the API server sets it to the sum of its own containers.
        pod_request = size_of(pod_requests.get(name, 0))
        room = pod_request - _requested(spec, name, limits, beside_app=has_sidecar)
        if has_sidecar:  # Konductor's sidecar also runs beside another added container, so each gets half
            room = min(room, (pod_request - _requested(spec, name, limits, beside_app=False)) // 2)
        request = min(amount.request, limit, quantity(name, max(0, room)), key=size_of)
        chosen[name] = replace(amount, request=request, limit=limit)
        # Meet a `maxLimitRequestRatio` for CPU with a lower limit, which only slows the start. Memory cannot be cut so.
        ratio = size_of(limits.ratio.get(name))
        if ratio and name == "cpu" and room > 0:
            highest_limit = quantity(name, size_of(request) * ratio // 1_000)
            chosen[name] = replace(chosen[name], limit=min(limit, highest_limit, key=size_of))
        if name in limits.demanded and size_of(fit(chosen[name], limits).request) > size_of(request):
            warnings.append(
                f"a LimitRange makes Konductor's containers request {name}, which spec.resources has no room for, so "
                f"the pod is refused: leave room for two of {amount.request} in its requests"
            )
    return tuple(chosen.values()), warnings


def _requested(spec: Json, name: str, limits: Limits, *, beside_app: bool) -> int:
    """Return the sum of the requests for a resource, in thousandths, of the pod's own native sidecars.

    With `beside_app`, the app's containers count too. These are the containers that may run beside an added one.
    """
    own = [container for container in named(spec, "initContainers", "spec.") if not is_ours(container)]
    sidecars = [container for container in own if container.get("restartPolicy") == "Always"]
    total = 0
    for container in (*sidecars, *(named(spec, "containers", "spec.") if beside_app else ())):
        resources = mapping(container, "resources", "spec.containers.")
        limit = mapping(resources, "limits", "resources.").get(name, limits.default_requests.get(name, 0))
        total += size_of(mapping(resources, "requests", "resources.").get(name, limit))
    return total
