"""Resolves the kinds that gates name beyond the built-in ones, and checks that the controller may read them.

A gate may wait for a resource of another project, such as a Certificate of cert-manager. API discovery tells which
resource the gate's name for the kind means. The administrator must also have listed the kind in `--gate-kinds`.

Where a kind cannot be read, the result is an `ObservedState` with the reason and a remedy, which the gate then shows.
"""

import asyncio
import logging
from contextlib import suppress
from typing import TYPE_CHECKING, Final

from konductor_core.conditions.observed_states import ObservedState
from konductor_core.errors import did_you_mean
from konductor_core.kube_client import ApiError, Forbidden
from konductor_core.values.api_kinds import ApiKind

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Sequence

    from konductor_core.kube_client import KubernetesClient, ServedKind

__all__ = ["KindDiscovery", "resolve"]

log = logging.getLogger(__name__)

CHART_VALUE: Final = "the chart value controller.gateKinds"
RETRY_SECONDS: Final = 5.0
"""The time between two discoveries while a wanted kind cannot be read."""
REFRESH_SECONDS: Final = 30.0
"""The time between two discoveries while all wanted kinds can be read."""
MIN_PAUSE_SECONDS: Final = 0.5
"""The least time between two discoveries, even if one is requested."""


def resolve(kind: ApiKind, served: Sequence[ServedKind], listed: Collection[ApiKind]) -> ApiKind | ObservedState:
    """Return the API resource that a gate means by `kind`, or an `ObservedState` that says why gates cannot read it.

    `served` has the kinds that the API serves in that group. `listed` has the kinds that the administrator has allowed.
    """
    versions = [candidate for candidate in served if kind.name.lower() in candidate.names]
    if not versions:
        remedy = f"install the CRD of {kind}, and list it in {CHART_VALUE} as PLURAL.GROUP"
        if guess := did_you_mean(kind.name.lower(), [name for candidate in served for name in candidate.names]):
            remedy = f"name the kind {guess} in the gate, or {remedy}"
        return ObservedState("its kind is not installed", remedy=remedy)
    if not versions[0].is_namespaced:
        return ObservedState("its kind has no namespace", remedy="name a namespaced resource in the gate")
    preferred = versions[0].resource
    entry = preferred._replace(version="")
    if entry not in listed:
        return ObservedState("its kind is not listed", remedy=f"add {entry} to {CHART_VALUE}")
    for candidate in versions:
        if kind.version in {"", candidate.resource.version}:
            return candidate.resource
    return ObservedState("its version is not served", remedy=f"name the apiVersion {preferred.api_version} in the gate")


def _api_unavailable(kind: ApiKind) -> ObservedState:
    return ObservedState("its API does not answer", remedy=f"see why kubectl get {kind} fails")


class KindDiscovery:
    """Resolves the wanted kinds at intervals, and calls `changed` with each kind whose entry in `known` changes."""

    def __init__(self, api: KubernetesClient, listed: Collection[ApiKind], changed: Callable[[str], None]) -> None:
        self._api = api
        self._listed = listed
        self._on_change = changed
        self._wanted: set[str] = set()
        self._refresh_requested = asyncio.Event()
        self.known: dict[str, ApiKind | ObservedState] = {}
        """For each kind as a gate spells it: its API resource, or why it cannot be read."""

    def want(self, kinds: set[str]) -> None:
        """Set the kinds to resolve. Other kinds stay known if they are readable, so that the next pod does not wait."""
        if kinds - self._wanted:
            self.refresh()
        for kind in self.known.keys() - kinds:
            if isinstance(self.known[kind], ObservedState):
                del self.known[kind]
        self._wanted = kinds

    def refresh(self) -> None:
        """Discover the kinds again soon."""
        self._refresh_requested.set()

    async def run(self) -> None:
        """Discover until cancelled."""
        while True:
            self._refresh_requested.clear()
            await self._discover()
            await asyncio.sleep(MIN_PAUSE_SECONDS)
            is_complete = all(isinstance(self.known.get(kind), ApiKind) for kind in self._wanted)
            with suppress(TimeoutError):
                async with asyncio.timeout(REFRESH_SECONDS if is_complete else RETRY_SECONDS):
                    await self._refresh_requested.wait()

    async def _discover(self) -> None:
        """Resolve all wanted kinds, and update `known`."""
        kinds = {name: ApiKind.parse(name) for name in self._wanted}
        if not kinds:
            return
        try:
            served = await self._api.discover({kind.group for kind in kinds.values()})
        except ApiError as error:
            log.warning("%s; retrying until it works", error)
            return
        access_results: dict[ApiKind, ApiKind | ObservedState] = {}
        for name, kind in kinds.items():
            is_served = kind.group in served
            result = resolve(kind, served[kind.group], self._listed) if is_served else _api_unavailable(kind)
            if isinstance(result, ApiKind):
                if result not in access_results:
                    access_results[result] = await self._check_access(result)
                result = access_results[result]
            if name in self._wanted and self.known.get(name) != result:
                self.known[name] = result
                self._on_change(name)

    async def _check_access(self, resource: ApiKind) -> ApiKind | ObservedState:
        """Try to list a resource. Return the resource if that works, and else why it cannot be read.

        In an installation without Helm, a kind may be in `--gate-kinds` although RBAC does not grant it.
        """
        try:
            await self._api.has_any(str(resource))
        except Forbidden:
            rights = f"get, list and watch on {resource._replace(version='')}"
            return ObservedState(
                "its kind is forbidden", remedy=f"add {rights} to the ClusterRole konductor-controller"
            )
        except ApiError as error:
            log.debug("%s", error)
            return _api_unavailable(resource)
        return resource
