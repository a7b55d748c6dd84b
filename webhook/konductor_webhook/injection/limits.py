"""Limits of a namespace for the containers that Konductor adds: its LimitRanges and ResourceQuotas. Pure.

Requests and limits are fitted into a LimitRange. What cannot be fitted becomes a warning, because the refusal of the
pod would name no annotation.
"""

from __future__ import annotations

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

KONCLI_MEMORY: Final = "32Mi"
"""The least memory limit under which `koncli exec` of Konductor's images runs a small command."""
LEAST_MEMORY: Final = "48Mi"
"""The smallest memory limit of an added container: a keeper with its API and its hook, and some room."""


@dataclass(frozen=True, slots=True)
class Total:
    """The most that a pod, or all pods together, may ask for: `part` is requests or limits. `source` sets it."""

    source: str
    part: str
    resource: str
    most: str
    is_quota: bool


@dataclass(frozen=True, slots=True)
class Limits:
    """The bounds of each container by resource, the resources with defaults, and the totals.

    A ratio for pods counts as one for each container. `demanded` has the resources that each container must name, or
    gets a default for.
    """

    minimum: Mapping[str, str] = field(default_factory=dict)
    maximum: Mapping[str, str] = field(default_factory=dict)
    ratio: Mapping[str, str] = field(default_factory=dict)
    filled: frozenset[str] = frozenset()
    totals: tuple[Total, ...] = ()
    default_requests: Mapping[str, str] = field(default_factory=dict)
    demanded: frozenset[str] = frozenset()


def limits_of(ranges: Iterable[Json], quotas: Iterable[Json]) -> Limits:
    """Return the limits that LimitRanges and ResourceQuotas set. The strictest bound of each resource counts."""
    containers: list[Json] = []
    pods: list[Json] = []
    totals: list[Total] = []
    for document in ranges:
        source = f"LimitRange {mapping(document, 'metadata').get('name')}"
        for each in items(mapping(document, "spec"), "limits", "spec."):
            if each.get("type") == "Container":
                containers.append(each)
            elif each.get("type") == "Pod":
                pods.append(each)
                most = mapping(each, "max")
                totals += [Total(source, "limits", name, str(value), is_quota=False) for name, value in most.items()]
    for document in quotas:
        source = f"ResourceQuota {mapping(document, 'metadata').get('name')}"
        for key, value in mapping(mapping(document, "spec"), "hard", "spec.").items():
            part, _, name = key.rpartition(".")
            if name in RESOURCE_NAMES and part in {"", *_PARTS}:
                totals.append(Total(source, part or "requests", name, str(value), is_quota=True))
    filled = {name for each in containers for name in (*mapping(each, "default"), *mapping(each, "defaultRequest"))}
    minimum, maximum, ratio = (_strictest(containers, key) for key in ("min", "max", "maxLimitRequestRatio"))
    requests = {name: str(value) for each in containers for name, value in mapping(each, "defaultRequest").items()}
    demanded = frozenset({*filled, *minimum, *maximum, *ratio})
    ratio = _strictest([*containers, *pods], "maxLimitRequestRatio")
    return Limits(minimum, maximum, ratio, frozenset(filled), tuple(totals), requests, demanded)


def _strictest(containers: Iterable[Json], key: str) -> dict[str, str]:
    """Return the largest minimum, or the smallest of any other bound, for each resource."""
    found: dict[str, str] = {}
    for name, value in (pair for each in containers for pair in mapping(each, key).items()):
        if name not in found or (size_of(value) > size_of(found[name])) == (key == "min"):
            found[name] = str(value)
    return found


def size_of(amount: object) -> int:
    """Return a quantity in thousandths; 0 if Konductor cannot parse it."""
    with suppress(InvalidInput):
        return milli(str(amount), "limit")
    return 0


def fitted(amounts: Iterable[Amount], limits: Limits, own: Iterable[Amount]) -> tuple[Amount, ...]:
    """Return the resources of added containers within the bounds of the namespace. `own`, which the pod names, stay."""
    fixed = {each.resource for each in own}
    return tuple(each if each.resource in fixed else fit(each, limits) for each in amounts)


def enough_memory(amounts: Iterable[Amount], limits: Limits) -> tuple[tuple[Amount, ...], list[str]]:
    """Return the resources with a memory limit of at least `LEAST_MEMORY`, and a warning if it was less.

    A request that equals the limit is raised too, since the pod's quality of service class depends on that.
    """
    found, warnings = [], []
    for each in amounts:
        if each.resource != "memory" or size_of(each.limit) >= size_of(LEAST_MEMORY):
            found.append(each)
            continue
        request = LEAST_MEMORY if size_of(each.request) == size_of(each.limit) else each.request
        found.append(raised := fit(Amount("memory", request, LEAST_MEMORY), limits))
        warnings.append(
            f"the memory limit of added containers is raised from {each.limit} to {raised.limit}, which they need: "
            f"set that in {Annotation.RESOURCES}"
            if raised.limit == LEAST_MEMORY
            else f"added containers need {LEAST_MEMORY} of memory, and a LimitRange allows {raised.limit}: raise that"
        )
    return tuple(found), warnings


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
    request, limit = (_clamped(each, limits, name) for each in (amount.request, amount.limit))
    ratio = size_of(limits.ratio.get(name))
    if ratio and size_of(limit) * 1_000 > size_of(request) * ratio:
        least = -(-size_of(limit) * 1_000 // ratio)  # the limit stays, since a slow start would delay the pod
        request = quantity(name, -(-least // 1_000) * 1_000 if name != "cpu" else least)
    return replace(amount, request=request, limit=limit)


def quantity(name: str, thousandths: int) -> str:
    """Return an amount of a resource as Kubernetes writes it."""
    if name == "cpu":
        return f"{thousandths}m"
    mebibytes, rest = divmod(thousandths // 1_000, 2**20)
    return f"{mebibytes}Mi" if mebibytes and not rest else str(thousandths // 1_000)


def _clamped(amount: str, limits: Limits, name: str) -> str:
    least, most = limits.minimum.get(name), limits.maximum.get(name)
    if least is not None and size_of(amount) < size_of(least):
        return least
    if most is not None and size_of(amount) > size_of(most) > 0:
        return most
    return amount


def problems(before: Json, after: Json, limits: Limits) -> Iterator[str]:
    """Yield why the namespace would refuse a pod with Konductor's containers that it takes without. Both are specs."""
    own = {each["name"] for each in containers_of(before)}
    added = [each for each in containers_of(after) if each["name"] not in own]
    if not added or mapping(after, "resources", "spec."):
        return
    for total in limits.totals:
        name, most = total.resource, size_of(total.most)
        if total.is_quota and name not in limits.filled and any(_of(each, total) == 0 for each in added):
            yield (
                f"{total.source} wants {total.part}.{name} of each container, which Konductor's lack: "
                f"add it to {Annotation.RESOURCES}"
            )
        elif _sum(before, total) <= most < _sum(after, total):
            yield (
                f"with Konductor's containers a pod asks for more {total.part}.{name} than {total.source} allows, "
                f"{total.most}: lower that in {Annotation.RESOURCES}"
            )


def _of(container: Json, total: Total) -> int:
    """Return what a container asks for. A missing request is its limit."""
    resources = mapping(container, "resources", "spec.containers.")
    limit = mapping(resources, "limits", "resources.").get(total.resource)
    asked = mapping(resources, "requests", "resources.").get(total.resource) if total.part == "requests" else None
    return size_of(limit if asked is None else asked)


def _sum(spec: Json, total: Total) -> int:
    """Return what a pod asks for: its containers together, or if that is more, one init container and its sidecars."""
    sidecars = most = 0
    for each in named(spec, "initContainers", "spec."):
        if each.get("restartPolicy") == "Always":
            sidecars += _of(each, total)
            most = max(most, sidecars)
        else:
            most = max(most, sidecars + _of(each, total))
    return max(most, sidecars + sum(_of(each, total) for each in named(spec, "containers", "spec.")))
