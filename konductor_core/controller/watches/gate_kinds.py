"""The further kinds that gates name: which resource each name means, and whether the controller may read it."""

from __future__ import annotations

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
RETRY: Final = 5.0
REFRESH: Final = 30.0
"""Seconds between two discoveries while a kind cannot be read, and while all can."""
REST: Final = 0.5
"""The least seconds between two discoveries."""


def resolve(kind: ApiKind, served: Sequence[ServedKind], listed: Collection[ApiKind]) -> ApiKind | ObservedState:
    """Return the resource that a name means among those `served` in its group, or why gates cannot read it."""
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


def _silent(kind: ApiKind) -> ObservedState:
    return ObservedState("its API does not answer", remedy=f"see why kubectl get {kind} fails")


class KindDiscovery:
    """Discovers the wanted kinds, and calls `changed` with each one whose entry in `known` is new."""

    def __init__(self, api: KubernetesClient, listed: Collection[ApiKind], changed: Callable[[str], None]) -> None:
        self._api = api
        self._listed = listed
        self._changed = changed
        self._wanted: set[str] = set()
        self._due = asyncio.Event()
        self.known: dict[str, ApiKind | ObservedState] = {}
        """The resource of each kind as a gate spells it, or why it cannot be read."""

    def want(self, kinds: set[str]) -> None:
        """Keep these kinds discovered. Others stay known if they are readable, so that the next pod does not wait."""
        if kinds - self._wanted:
            self.refresh()
        for kind in self.known.keys() - kinds:
            if isinstance(self.known[kind], ObservedState):
                del self.known[kind]
        self._wanted = kinds

    def refresh(self) -> None:
        """Discover the kinds again soon."""
        self._due.set()

    async def run(self) -> None:
        """Discover until cancelled."""
        while True:
            self._due.clear()
            await self._discover()
            await asyncio.sleep(REST)
            is_complete = all(isinstance(self.known.get(kind), ApiKind) for kind in self._wanted)
            with suppress(TimeoutError):
                async with asyncio.timeout(REFRESH if is_complete else RETRY):
                    await self._due.wait()

    async def _discover(self) -> None:
        kinds = {name: ApiKind.parse(name) for name in self._wanted}
        if not kinds:
            return
        try:
            served = await self._api.discover({kind.group for kind in kinds.values()})
        except ApiError as error:
            log.warning("%s; retrying until it works", error)
            return
        tried: dict[ApiKind, ApiKind | ObservedState] = {}
        for name, kind in kinds.items():
            result = resolve(kind, served[kind.group], self._listed) if kind.group in served else _silent(kind)
            if isinstance(result, ApiKind):
                if result not in tried:
                    tried[result] = await self._try(result)
                result = tried[result]
            if name in self._wanted and self.known.get(name) != result:
                self.known[name] = result
                self._changed(name)

    async def _try(self, resource: ApiKind) -> ApiKind | ObservedState:
        """Return the resource, or why a list of it fails. Without Helm, a kind may be listed but not granted."""
        try:
            await self._api.has_any(str(resource))
        except Forbidden:
            rights = f"get, list and watch on {resource._replace(version='')}"
            return ObservedState(
                "its kind is forbidden", remedy=f"add {rights} to the ClusterRole konductor-controller"
            )
        except ApiError as error:
            log.debug("%s", error)
            return _silent(resource)
        return resource
