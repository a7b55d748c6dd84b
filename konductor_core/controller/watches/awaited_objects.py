"""Watches the Kubernetes objects that the conditions of Gates and of `wait-for` name.

Each watch covers one kind in one namespace, and runs only while it is wanted. This module also reads the observed
states of Services, which need their EndpointSlices, and of *further kinds*: kinds such as Certificate, which an
administrator has allowed in conditions.
"""

import asyncio
from collections import defaultdict
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Any

from konductor_core.conditions.observed_states import STATE_FROM_BODY, ObservedState, service_state
from konductor_core.conditions.services import SERVICE_NAME, EndpointSlice, with_endpoints
from konductor_core.controller.watches.cluster_cache import AwaitedObject, Table
from konductor_core.controller.watches.gate_kinds import KindDiscovery
from konductor_core.controller.watches.reflector import NamespaceReflectors
from konductor_core.kube_client import ApiError, Scope
from konductor_core.rules.wait_for.awaited_objects import awaited_state
from konductor_core.values.api_kinds import ApiKind
from konductor_core.values.kube_objects import KubeObject

if TYPE_CHECKING:
    from collections.abc import Callable, Collection

    from konductor_core.kube_client import KubernetesClient
    from konductor_core.values.identity import ObjectRef

__all__ = ["AwaitedObjectWatcher"]


class AwaitedObjectWatcher:
    """Keeps the awaited objects in `table` up to date. `listed` are the further kinds that are allowed.

    `changed` is called with each object whose state may have changed, and `kind_changed` with each further kind whose
    discovery has a new result. Both get kinds as the conditions spell them. All spellings of a further kind share one
    watch, and `table` has its objects under the name of its API resource.
    """

    def __init__(
        self,
        api: KubernetesClient,
        table: Table[ObjectRef, AwaitedObject],
        listed: Collection[ApiKind],
        *,
        changed: Callable[[ObjectRef], None],
        kind_changed: Callable[[str], None],
    ) -> None:
        self._api = api
        self._table = table
        self._changed = changed
        self._kind_changed = kind_changed
        self._scopes: Collection[tuple[str, str]] = ()
        self._kinds = KindDiscovery(api, listed, self._kind_discovered)
        self._parsers: dict[str, Callable[[Any], AwaitedObject]] = {}
        self._watches = NamespaceReflectors(api, table, self._parsers)
        slices: Table[ObjectRef, EndpointSlice] = Table()
        self._slice_watches = NamespaceReflectors(api, slices, {"EndpointSlice": EndpointSlice.of})
        self._slices_of: defaultdict[ObjectRef, set[EndpointSlice]] = defaultdict(set)
        """The EndpointSlices of each Service."""
        table.event_handlers.append(self._object_changed)
        slices.event_handlers.append(self._slice_changed)

    async def run(self) -> None:
        """Watch until cancelled."""
        async with asyncio.TaskGroup() as tasks:
            for part in (self._kinds, self._watches, self._slice_watches):
                tasks.create_task(part.run())

    def want(self, scopes: Collection[tuple[str, str]]) -> None:
        """Watch these pairs of a kind and a namespace, and no others."""
        self._scopes = scopes
        # `STATE_FROM_BODY` has the built-in kinds, such as Job. All others need discovery.
        self._kinds.want({kind for kind, _ in scopes if kind not in STATE_FROM_BODY})
        namespaces: defaultdict[str, set[str]] = defaultdict(set)
        for kind, namespace in scopes:
            if kind in STATE_FROM_BODY:
                namespaces[kind].add(namespace)
                continue
            resource = self._kinds.known.get(kind)
            if isinstance(resource, ApiKind):  # otherwise discovery has not found the kind
                namespaces[str(resource)].add(namespace)
        for kind in namespaces:
            self._parsers[kind] = partial(AwaitedObject.of, kind)
        for kind in self._parsers:  # also the kinds that are no longer wanted, so that their watches end
            self._watches.want(kind, namespaces[kind])
        self._slice_watches.want("EndpointSlice", namespaces["Service"])

    def covers(self, target: ObjectRef) -> bool:
        """Return whether a watch covers the object, so that the table has the object if it exists."""
        return self._watches.covers(target.kind, target.namespace)

    async def service(self, target: ObjectRef, *, fresh: bool) -> ObservedState | None:
        """Return the state of a Service, or None if it does not exist. A `fresh` state is read from the API."""
        if not fresh and self.covers(target) and self._slice_watches.covers("EndpointSlice", target.namespace):
            watched = self._table.items.get(target)
            if watched is None:
                return None
            return with_endpoints(watched.observed_state, watched.uid, self._slices_of.get(target, ()))
        body = await self._api.get(target)
        if body is None:
            return None
        scope = Scope("EndpointSlice", target.namespace, f"{SERVICE_NAME}={target.name}")
        slices, _ = await self._api.snapshot(scope, EndpointSlice.of)
        return with_endpoints(service_state(body), KubeObject(body).uid, slices)

    async def resource(self, target: ObjectRef, *, fresh: bool) -> ObservedState | None:
        """Return the state of an object of a further kind, or None if the object does not exist.

        A `fresh` state is read from the API. If the kind cannot be read, the state says why.
        """
        resource = self._kinds.known.get(target.kind, ObservedState("its kind is being looked up"))
        if isinstance(resource, ObservedState):
            return resource
        target = target._replace(kind=str(resource))
        if not fresh and self.covers(target):
            watched = self._table.items.get(target)
            return watched.observed_state if watched else None
        try:
            body = await self._api.get(target)
        except ApiError:
            self._kinds.refresh()  # its CRD or the right to read it may be gone
            raise
        return None if body is None else awaited_state(target.kind, body)

    def _kind_discovered(self, kind: str) -> None:
        """Start or stop the watches of a further kind whose discovery has a new result, and report that kind."""
        self.want(self._scopes)
        self._kind_changed(kind)

    def _object_changed(self, key: ObjectRef, before: AwaitedObject | None, after: AwaitedObject | None) -> None:
        """Call `changed` for each spelling of the object's kind, unless only its `resourceVersion` has changed."""
        if before and after and replace(before, version=after.version) == after:
            return
        if key.kind in STATE_FROM_BODY:
            self._changed(key)
            return
        watched_resource = ApiKind.parse(key.kind)
        for kind, resource in self._kinds.known.items():
            if resource == watched_resource:
                self._changed(key._replace(kind=kind))

    def _slice_changed(self, _key: ObjectRef, before: EndpointSlice | None, after: EndpointSlice | None) -> None:
        """Keep `_slices_of` up to date, and report the Service of a changed EndpointSlice."""
        if before:
            self._slices_of[before.service].discard(before)
            if not self._slices_of[before.service]:
                del self._slices_of[before.service]
            self._changed(before.service)
        if after:
            self._slices_of[after.service].add(after)
            self._changed(after.service)
