"""Reads and patches Konductor's custom resources, and stores each reply of the API in the cluster cache."""

from typing import TYPE_CHECKING, Any

from konductor_core.controller.watches.cluster_cache import Resource
from konductor_core.kube_client import Conflict, ObjectMissing
from konductor_core.values.identity import Kind

if TYPE_CHECKING:
    from collections.abc import Mapping

    from konductor_core.controller.watches.cluster_cache import ClusterCache
    from konductor_core.kube_client import KubernetesClient
    from konductor_core.values.identity import ObjectRef

__all__ = ["ResourceClient"]


class ResourceClient:
    """Calls the API for one resource at a time. Its methods raise `ApiError`."""

    def __init__(self, cache: ClusterCache, api: KubernetesClient) -> None:
        self._cache = cache
        self._api = api

    async def patch(self, resource: Resource, patch: Mapping[str, Any], part: str = "") -> Resource | None:
        """Patch a resource and return it, or None if it was deleted or has changed. The cache gets its new state."""
        earlier = self._cache.resource(resource.key)
        try:
            body = await self._api.patch(resource.key, patch, version=resource.version, part=part)
        except ObjectMissing, Conflict:
            await self.fetch(resource.key)
            return None
        patched = Resource.of(resource.kind, body)
        self._cache.resources.put_reply(resource.key, patched, earlier=earlier, silently=True)
        return patched

    async def fetch(self, key: ObjectRef) -> Resource | None:
        """Read a resource from the API into the cache, and return it. None if it does not exist."""
        earlier = self._cache.resource(key)
        body = await self._api.get(key)
        resource = None if body is None else Resource.of(Kind(key.kind), body)
        self._cache.resources.put_reply(key, resource, earlier=earlier)
        return resource
