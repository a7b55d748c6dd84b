"""Derives a Service's observed state from the ready addresses in its EndpointSlices. Does no I/O."""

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
"""The label with which an EndpointSlice names its Service."""


@dataclass(frozen=True, slots=True)
class EndpointSlice:
    """The parts of an EndpointSlice that are needed to count a Service's ready endpoints."""

    key: ObjectRef
    service: ObjectRef
    service_uid: str
    """The uid of the Service that owns the slice. Empty if no Service owns it."""
    family: str
    """The `addressType`, such as `IPv4`."""
    ready: frozenset[str]
    """The first address of each ready endpoint."""

    @classmethod
    def of(cls, body: Json) -> Self:
        """Parse an EndpointSlice from the API."""
        endpoint_slice = KubeObject(body)
        owner = endpoint_slice.controller
        return cls(
            endpoint_slice.ref("EndpointSlice"),
            ObjectRef("Service", endpoint_slice.namespace, endpoint_slice.labels.get(SERVICE_NAME, "")),
            owner["uid"] if owner.get("kind") == "Service" else "",
            body.get("addressType", ""),
            frozenset(endpoint["addresses"][0] for endpoint in items(body, "endpoints") if _is_ready(endpoint)),
        )


def _is_ready(endpoint: Json) -> bool:
    # `ready` alone is not enough: it is always true with `publishNotReadyAddresses`, which the headless Services of
    # databases set. A condition that is absent does not count against the endpoint.
    conditions = mapping(endpoint, "conditions")
    return False not in (conditions.get("ready"), conditions.get("serving")) and not conditions.get("terminating")


def with_endpoints(service: ObservedState, uid: str, slices: Iterable[EndpointSlice]) -> ObservedState:
    """Return the state of the Service with this uid, with its ready endpoints counted.

    `service` is the result of `service_state`. A pod with an IPv4 and an IPv6 address counts once.
    """
    if service != NO_ENDPOINTS:
        return service
    addresses_by_family: defaultdict[str, set[str]] = defaultdict(set)
    for endpoint_slice in slices:
        # A slice with another owner is left over from a deleted Service of the same name.
        if endpoint_slice.service_uid in {"", uid}:
            addresses_by_family[endpoint_slice.family] |= endpoint_slice.ready
    ready_count = max((len(addresses) for addresses in addresses_by_family.values()), default=0)
    return endpoints_state(ready_count)
