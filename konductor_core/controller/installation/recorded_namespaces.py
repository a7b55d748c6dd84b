"""Reads which namespaces controllers have recorded in Redis, whatever their release and wherever they ran.

The records show whose a Redis without an installation ID is, and what a takeover must inherit.

An *installation* is Konductor in one cluster. In a *takeover*, this one gets the Redis of another.
"""

from typing import TYPE_CHECKING, NamedTuple

from konductor_core.flows.maintenance import namespace_markers, object_metadata
from konductor_core.flows.protocol.objects import keys_of
from konductor_core.pods.annotations import SYSTEM_NAMESPACE
from konductor_core.storage import keys as layout

if TYPE_CHECKING:
    from konductor_core.controller.datastore.store import RedisStore
    from konductor_core.controller.watches.cluster_cache import ClusterCache

__all__ = ["RecordedNamespaces"]


class RecordedNamespaces(NamedTuple):
    """The namespaces that the controllers of a Redis have recorded in it."""

    systems: set[str]
    """The namespaces in which the controllers ran."""
    namespaces: set[str]
    """The namespaces that the controllers have managed."""
    users: dict[str, str]
    """The UID of each namespace that got a Redis user. Stored format 1 lacks this record."""

    @classmethod
    async def read(cls, store: RedisStore) -> RecordedNamespaces:
        """Read the records. Without the right to SCAN, only the controller's namespace and the default are searched."""
        scanned_systems = [layout.namespace_of(key) for key in await store.scan(layout.namespaces("*"))]
        records = cls(set(), set(), {})
        for system in {store.system, SYSTEM_NAMESPACE, *scanned_systems}:
            marked = await store.run(namespace_markers.marked(system))
            users = await store.run(namespace_markers.users(system))
            if marked or users:
                records.systems.add(system)
                records.namespaces.update(marked, users)
                records.users.update(users)
        return records

    async def are_of(self, cache: ClusterCache, store: RedisStore) -> bool:
        """Return whether Redis has the UID of a namespace or resource of this cluster, which no other cluster has."""
        if any(self.users.get(name) == namespace.uid for name, namespace in cache.namespaces.items.items()):
            return True
        for ref, resource in tuple(cache.resources.items.items()):
            # A *mirror* only shows an object that koncli or the library has created. Redis has the mirror's UID apart
            # from the object's owner, which has the UID of any other resource.
            if resource.is_mirror:
                is_recorded = await store.run(object_metadata.mirror_of(keys_of(ref))) == resource.uid
            else:
                epoch = await store.run(object_metadata.epoch_of(keys_of(ref)))
                is_recorded = epoch is not None and epoch.owner == resource.owner
            if is_recorded:
                return True
        return False
