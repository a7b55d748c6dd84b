"""The state of a Service, from its EndpointSlices. Pure."""

from __future__ import annotations

from collections import defaultdict
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final, Self

from konductor_core.conditions.observed_states import NO_ENDPOINTS, ObservedState, endpoints_state
from konductor_core.values.identity import ObjectRef
from konductor_core.values.kube_objects import KubeObject
from konductor_core.values.shapes import Json, items, mapping

if TYPE_CHECKING:
    from collections.abc import Iterable

__all__ = ["SERVICE_NAME", "EndpointSlice", "with_endpoints"]

SERVICE_NAME: Final = "kubernetes.io/service-name"
"""Label of an EndpointSlice."""


@dataclass(frozen=True, slots=True)
class EndpointSlice:
    """The `ready` addresses in one slice of a Service. `service_uid` is empty unless a Service owns the slice."""

    key: ObjectRef
    service: ObjectRef
    service_uid: str
    family: str
    ready: frozenset[str]

    @classmethod
    def of(cls, body: Json) -> Self:
        """Return the slice in an answer of the API."""
        subject = KubeObject(body)
        owner = subject.controller
        return cls(
            subject.ref("EndpointSlice"),
            ObjectRef("Service", subject.namespace, subject.labels.get(SERVICE_NAME, "")),
            owner["uid"] if owner.get("kind") == "Service" else "",
            body.get("addressType", ""),
            frozenset(endpoint["addresses"][0] for endpoint in items(body, "endpoints") if _is_ready(endpoint)),
        )


def _is_ready(endpoint: Json) -> bool:
    # With publishNotReadyAddresses, as the headless Services of databases have it, `ready` is always true.
    conditions = mapping(endpoint, "conditions")
    return False not in (conditions.get("ready"), conditions.get("serving")) and not conditions.get("terminating")


def with_endpoints(service: ObservedState, uid: str, slices: Iterable[EndpointSlice]) -> ObservedState:
    """Complete the `service_state` of the Service with this uid. A pod with an IPv4 and an IPv6 address counts once."""
    if service != NO_ENDPOINTS:
        return service
    by_family: defaultdict[str, set[str]] = defaultdict(set)
    for endpoints in slices:
        if endpoints.service_uid in {"", uid}:
            by_family[endpoints.family] |= endpoints.ready
    return endpoints_state(max(map(len, by_family.values()), default=0))
