"""Fits the containers that Konductor adds into a namespace's LimitRanges and ResourceQuotas. Does no I/O.

Requests and limits are adjusted to a LimitRange. What cannot be adjusted becomes a warning, because Kubernetes' own
refusal of the pod would not name the annotation to change.
"""

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Final

from konductor_core.errors import InvalidInput
from konductor_core.pods.annotations import Annotation
from konductor_core.values.kube_objects import containers_of
from konductor_core.values.quantities import RESOURCE_NAMES, Amount, milli
from konductor_core.values.shapes import items, mapping, named

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from konductor_core.values.shapes import Json

__all__ = ["Limits", "enough_memory", "fit", "fitted", "limits_of", "problems", "quantity", "size_of", "starved"]

_PARTS: Final = ("requests", "limits")
_WANTED_BY_QUOTAS: Final = ("cpu", "memory")
"""The resources that each container must name if a ResourceQuota bounds them. Of others, a container may name none."""

KONCLI_MEMORY: Final = "32Mi"
"""The least memory limit under which `koncli exec` of Konductor's images runs a small command."""
LEAST_MEMORY: Final = "48Mi"
"""The smallest memory limit of an added container: enough for the sidecar with its local API and its postStart hook,
and some room."""


@dataclass(frozen=True, slots=True)
class Total:
    """An upper bound for the sum of one resource: over a pod's containers, or over all pods of a namespace."""

    source: str
    """The object that sets the bound, such as `ResourceQuota compute`."""
    part: str
    """`requests` or `limits`."""
    resource: str
    most: str
    """The bound, as a quantity."""
    is_quota: bool


@dataclass(frozen=True, slots=True)
class Limits:
    """What the LimitRanges and ResourceQuotas of a namespace allow. The mappings are by resource name."""

    minimum: Mapping[str, str] = field(default_factory=dict)
    """The least that each container must ask for."""
    maximum: Mapping[str, str] = field(default_factory=dict)
    """The most that each container may ask for."""
    ratio: Mapping[str, str] = field(default_factory=dict)
    """The `maxLimitRequestRatio` for each container. A ratio for whole pods is applied to each container too."""
    filled: frozenset[str] = frozenset()
    """The resources for which a LimitRange gives containers a default request or limit."""
    totals: tuple[Total, ...] = ()
    default_requests: Mapping[str, str] = field(default_factory=dict)
    demanded: frozenset[str] = frozenset()
    """The resources that each container must name, or gets a default for."""


def limits_of(ranges: Iterable[Json], quotas: Iterable[Json]) -> Limits:
    """Return the limits that LimitRanges and ResourceQuotas set. The strictest bound of each resource counts."""
    container_entries: list[Json] = []
    pod_entries: list[Json] = []
    totals: list[Total] = []
    for document in ranges:
        source = f"LimitRange {mapping(document, 'metadata').get('name')}"
        for entry in items(mapping(document, "spec"), "limits", "spec."):
            if entry.get("type") == "Container":
                container_entries.append(entry)
            elif entry.get("type") == "Pod":
                pod_entries.append(entry)
                most = mapping(entry, "max")
                totals += [Total(source, "limits", name, str(value), is_quota=False) for name, value in most.items()]
    for document in quotas:
        source = f"ResourceQuota {mapping(document, 'metadata').get('name')}"
        for key, value in mapping(mapping(document, "spec"), "hard", "spec.").items():
            part, _, name = key.rpartition(".")
            if name in RESOURCE_NAMES and part in {"", *_PARTS}:
                totals.append(Total(source, part or "requests", name, str(value), is_quota=True))
    filled = {
        name for entry in container_entries for name in (*mapping(entry, "default"), *mapping(entry, "defaultRequest"))
    }
    minimum, maximum, ratio = (_strictest(container_entries, key) for key in ("min", "max", "maxLimitRequestRatio"))
    requests = {
        name: str(value) for entry in container_entries for name, value in mapping(entry, "defaultRequest").items()
    }
    demanded = frozenset({*filled, *minimum, *maximum, *ratio})
    ratio = _strictest([*container_entries, *pod_entries], "maxLimitRequestRatio")
    return Limits(minimum, maximum, ratio, frozenset(filled), tuple(totals), requests, demanded)


def _strictest(entries: Iterable[Json], key: str) -> dict[str, str]:
    """Return the largest minimum, or the smallest of any other bound, for each resource."""
    bounds: dict[str, str] = {}
    wants_largest = key == "min"
    for entry in entries:
        for name, value in mapping(entry, key).items():
            if name not in bounds or (size_of(value) > size_of(bounds[name])) == wants_largest:
                bounds[name] = str(value)
    return bounds


def size_of(amount: object) -> int:
    """Return a quantity in thousandths; 0 if Konductor cannot parse it."""
    with suppress(InvalidInput):
        return milli(str(amount), "limit")
    return 0


def fitted(amounts: Iterable[Amount], limits: Limits, own: Iterable[Amount]) -> tuple[Amount, ...]:
    """Return the resources of added containers within the namespace's bounds. Those in `own` are left unchanged.

    `own` has the resources that the pod's annotation sets.
    """
    own_names = {amount.resource for amount in own}
    return tuple(amount if amount.resource in own_names else fit(amount, limits) for amount in amounts)


def enough_memory(amounts: Iterable[Amount], limits: Limits) -> tuple[tuple[Amount, ...], list[str]]:
    """Return the resources with a memory limit of at least `LEAST_MEMORY`, and a warning if it was less.

    A request that equals the limit is raised too, since the pod's quality of service class depends on that.
    """
    adjusted, warnings = [], []
    for amount in amounts:
        if amount.resource != "memory" or size_of(amount.limit) >= size_of(LEAST_MEMORY):
            adjusted.append(amount)
            continue
        request = LEAST_MEMORY if size_of(amount.request) == size_of(amount.limit) else amount.request
        raised = fit(Amount("memory", request, LEAST_MEMORY), limits)
        adjusted.append(raised)
        if raised.limit == LEAST_MEMORY:
            warnings.append(
                f"the memory limit of added containers is raised from {amount.limit} to {raised.limit}, which they "
                f"need: set that in {Annotation.RESOURCES}"
            )
        else:
            warnings.append(
                f"added containers need {LEAST_MEMORY} of memory, and a LimitRange allows {raised.limit}: raise that"
            )
    return tuple(adjusted), warnings


def starved(spec: Json) -> list[str]:
    """Return a warning for each container whose command names koncli, and whose memory limit is too low for that."""
    warnings = []
    for container in containers_of(spec):
        resources = container.get("resources")
        limits = resources.get("limits") if isinstance(resources, Mapping) else None
        limit = limits.get("memory") if isinstance(limits, Mapping) else None
        if limit and 0 < size_of(limit) < size_of(KONCLI_MEMORY):
            program = str([container.get(field) for field in ("image", "command", "args")])
            if "koncli" in program:
                text = f"container {container['name']} has a memory limit of {limit}"
                warnings.append(f"{text}, and koncli needs {KONCLI_MEMORY}: raise the limit")
    return warnings


def fit(amount: Amount, limits: Limits) -> Amount:
    """Return an amount within the bounds that a namespace has for each container."""
    name = amount.resource
    request, limit = (_clamped(value, limits, name) for value in (amount.request, amount.limit))
    ratio = size_of(limits.ratio.get(name))
    if ratio and size_of(limit) * 1_000 > size_of(request) * ratio:
        # Raise the request and keep the limit, because a slow start would delay the pod. `-(-a // b)` rounds up.
        least_request = -(-size_of(limit) * 1_000 // ratio)
        if name != "cpu":
            least_request = -(-least_request // 1_000) * 1_000  # whole bytes
        request = quantity(name, least_request)
    return replace(amount, request=request, limit=limit)


def quantity(name: str, thousandths: int) -> str:
    """Return an amount of a resource as Kubernetes writes it."""
    if name == "cpu":
        return f"{thousandths}m"
    mebibytes, rest = divmod(thousandths // 1_000, 2**20)
    return f"{mebibytes}Mi" if mebibytes and not rest else str(thousandths // 1_000)


def _clamped(amount: str, limits: Limits, name: str) -> str:
    """Return a quantity of the resource `name`, moved into the range that the namespace allows for a container."""
    least, most = limits.minimum.get(name), limits.maximum.get(name)
    if least is not None and size_of(amount) < size_of(least):
        return least
    if most is not None and size_of(amount) > size_of(most) > 0:
        return most
    return amount


def problems(before: Json, after: Json, limits: Limits) -> Iterator[str]:
    """Yield each reason why the namespace would refuse a pod only because of Konductor's containers.

    `before` and `after` are the pod's spec without and with those containers.
    """
    own = {container["name"] for container in containers_of(before)}
    added = [container for container in containers_of(after) if container["name"] not in own]
    if not added or mapping(after, "resources", "spec."):
        return
    for total in limits.totals:
        name = total.resource
        most = size_of(total.most)
        must_be_named = total.is_quota and name in _WANTED_BY_QUOTAS and name not in limits.filled
        if must_be_named and any(_container_amount(container, total) == 0 for container in added):
            yield (
                f"{total.source} wants {total.part}.{name} of each container, which Konductor's lack: "
                f"add it to {Annotation.RESOURCES}"
            )
        elif _pod_amount(before, total) <= most < _pod_amount(after, total):
            yield (
                f"with Konductor's containers a pod asks for more {total.part}.{name} than {total.source} allows, "
                f"{total.most}: lower that in {Annotation.RESOURCES}"
            )


def _container_amount(container: Json, total: Total) -> int:
    """Return what a container asks for. A missing request is its limit."""
    resources = mapping(container, "resources", "spec.containers.")
    limit = mapping(resources, "limits", "resources.").get(total.resource)
    asked = mapping(resources, "requests", "resources.").get(total.resource) if total.part == "requests" else None
    return size_of(limit if asked is None else asked)


def _pod_amount(spec: Json, total: Total) -> int:
    """Return what a pod asks for: its containers together, or if that is more, one init container and its sidecars."""
    sidecars = init_peak = 0
    for container in named(spec, "initContainers", "spec."):
        if container.get("restartPolicy") == "Always":
            sidecars += _container_amount(container, total)
            init_peak = max(init_peak, sidecars)
        else:
            init_peak = max(init_peak, sidecars + _container_amount(container, total))
    return max(
        init_peak,
        sidecars + sum(_container_amount(container, total) for container in named(spec, "containers", "spec.")),
    )
