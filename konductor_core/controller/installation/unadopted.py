"""Finds and deletes the objects and Redis users that came with a takeover and that this cluster has not adopted.

After Redis is taken over from another cluster, its objects and users are *inherited* until a custom resource or
namespace of the same name adopts them. The rest is deleted only at a user's request.
"""

from contextlib import suppress
from typing import TYPE_CHECKING, NamedTuple

from konductor_core.controller.datastore.redis_users import NoRights
from konductor_core.errors import Owned
from konductor_core.flows.maintenance import namespace_markers
from konductor_core.models import PermitStatus
from konductor_core.values.installation import INHERITED, INHERITED_OWNER

if TYPE_CHECKING:
    from collections.abc import Collection

    from konductor_core.controller.datastore.redis_users import RedisUserManager
    from konductor_core.controller.datastore.store import RedisStore
    from konductor_core.models.objects import Status
    from konductor_core.values.identity import ObjectRef

__all__ = ["Leftover", "delete_unused", "find_unadopted"]


class Leftover(NamedTuple):
    """An object or a Redis user that nothing in this cluster has adopted."""

    namespace: str
    key: ObjectRef | None
    """The object. None if the leftover is the namespace's Redis user."""
    is_in_use: bool
    owner: str = ""
    """The owner that Redis records for the object."""

    @property
    def name(self) -> str:
        """The name to print, such as `mutex/db`, or `user`."""
        return self.key.id if self.key else "user"


async def find_unadopted(store: RedisStore, users: RedisUserManager, existing: Collection[str]) -> list[Leftover]:
    """Return the inherited objects and users, and all objects of namespaces that are not among the `existing` ones."""
    uids = await store.run(namespace_markers.users(store.system))
    leftovers = []
    marked_namespaces = await store.run(namespace_markers.marked(store.system))
    for namespace in sorted({*uids, *marked_namespaces}):
        objects = []
        for ref in await store.objects(namespace):
            status = await store.read_summary(ref)
            if status is not None and (status.owner == INHERITED_OWNER or namespace not in existing):
                objects.append(Leftover(namespace, ref, await _is_in_use(status, store), status.owner))
        leftovers += objects
        with suppress(NoRights):  # then no user was made
            if uids.get(namespace) == INHERITED and await users.name_of(namespace):
                # A *guest* may use the locks of another namespace, and so may hold permits there.
                is_in_use = any(leftover.is_in_use for leftover in objects) or await users.is_guest(namespace)
                leftovers.append(Leftover(namespace, None, is_in_use))
    return leftovers


async def _is_in_use(status: Status, store: RedisStore) -> bool:
    """Return whether an object is held or waited for. Of a keyed object, any of its copies (*keys*) counts."""
    if status.spec.keyed:
        return bool((await store.keys(status.ref)).busy)
    is_held = isinstance(status, PermitStatus) and status.holders_total > 0
    return is_held or bool(status.to_dict().get("waiting"))


async def delete_unused(leftover: Leftover, store: RedisStore, users: RedisUserManager) -> bool:
    """Delete a leftover; return False if it is in use, or was adopted since it was listed."""
    if leftover.is_in_use:
        return False
    if leftover.key is not None:
        with suppress(Owned):
            return await store.delete(leftover.key, leftover.owner)
        return False
    uids = await store.run(namespace_markers.users(store.system))
    if uids.get(leftover.namespace) != INHERITED:
        return False
    await users.delete(leftover.namespace)
    await store.run(namespace_markers.note_user(store.system, leftover.namespace, ""))
    return True
