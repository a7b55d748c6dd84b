"""Resources of added containers in a pod that sets resources as a whole, in `spec.resources`. Pure.

The requests of its containers must not add up to more than the pod's, and no limit may exceed the pod's. Added
containers name no such resource, unless a LimitRange would then give them its defaults, or refuse them.
"""

from __future__ import annotations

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
    of_pod, limits = mapping(spec, "resources", "spec."), defaults.limits
    requests, maxima = (mapping(of_pod, part, "spec.resources.") for part in ("requests", "limits"))
    shared = requests.keys() | maxima.keys()
    usual = (amount for amount in (*RESOURCES, *defaults.resources) if amount.resource in shared & limits.demanded)
    chosen = {amount.resource: amount for amount in (*(fit(amount, limits) for amount in usual), *amounts)}
    warnings = []
    for name in sorted(shared & chosen.keys()):
        amount = chosen[name]
        limit = min(amount.limit, str(maxima.get(name, amount.limit)), key=size_of)
        # Without a request, the API server gives the pod that of its own containers.
        whole = size_of(requests.get(name, 0))
        room = whole - _requested(spec, name, limits, beside_app=has_sidecar)
        if has_sidecar:  # the keeper also runs beside another added container
            room = min(room, (whole - _requested(spec, name, limits, beside_app=False)) // 2)
        request = min(amount.request, limit, quantity(name, max(0, room)), key=size_of)
        chosen[name] = replace(amount, request=request, limit=limit)
        # A ratio is first met by a lower CPU limit, which only slows the start. Memory has no such choice.
        if (ratio := size_of(limits.ratio.get(name))) and name == "cpu" and room > 0:
            chosen[name] = replace(
                chosen[name], limit=min(limit, quantity(name, size_of(request) * ratio // 1_000), key=size_of)
            )
        if name in limits.demanded and size_of(fit(chosen[name], limits).request) > size_of(request):
            warnings.append(
                f"a LimitRange makes Konductor's containers request {name}, which spec.resources has no room for, so "
                f"the pod is refused: leave room for two of {amount.request} in its requests"
            )
    return tuple(chosen.values()), warnings


def _requested(spec: Json, name: str, limits: Limits, *, beside_app: bool) -> int:
    """Return what those containers request that may run together with an added one, in thousandths."""
    own = [container for container in named(spec, "initContainers", "spec.") if not is_ours(container)]
    sidecars = [container for container in own if container.get("restartPolicy") == "Always"]
    total = 0
    for container in (*sidecars, *(named(spec, "containers", "spec.") if beside_app else ())):
        resources = mapping(container, "resources", "spec.containers.")
        limit = mapping(resources, "limits", "resources.").get(name, limits.default_requests.get(name, 0))
        total += size_of(mapping(resources, "requests", "resources.").get(name, limit))
    return total
