"""The takeover of Redis from another cluster, with all its state. Each step may be repeated after a crash."""

from __future__ import annotations

from contextlib import AsyncExitStack, suppress
from typing import TYPE_CHECKING, Final

from konductor_core.controller.datastore.redis_users import NoRights
from konductor_core.controller.installation.recorded_namespaces import RecordedNamespaces
from konductor_core.errors import Denied, NotFound, WaitTimeout
from konductor_core.flows.maintenance import installation, namespace_markers
from konductor_core.handles._async.permits import AsyncSemaphore
from konductor_core.handles.caller import Caller
from konductor_core.pods.annotations import CONTROLLER
from konductor_core.storage import keys as layout
from konductor_core.values.identity import Kind
from konductor_core.values.installation import INHERITED, InstallationMarker

if TYPE_CHECKING:
    from konductor_core.controller.datastore.redis_users import RedisUserManager
    from konductor_core.controller.datastore.store import RedisStore
    from konductor_core.controller.settings import ControllerSettings

__all__ = ["take_over"]

PATIENCE: Final = 45.0
"""Seconds for the former leader to stand down, or for its lease to expire, also after a grace period."""
TTL: Final = 15.0


async def take_over(own: str, store: RedisStore, users: RedisUserManager, settings: ControllerSettings) -> str:
    """Give Redis to the installation `own`, and return a sentence about that. Raises `Denied`, `Unavailable`."""
    former = await store.run(installation.read_mark())
    if former == InstallationMarker(own):
        return f"this Redis belongs to this installation already, {own}"
    await store.run(installation.write_mark(InstallationMarker(own, is_taking_over=True)))
    async with AsyncExitStack() as leases:
        for system in sorted((await RecordedNamespaces.read(store)).systems):
            try:
                await _displace_leader(system, store, settings, leases)
            except WaitTimeout:
                await store.run(installation.write_mark(former))
                raise Denied(
                    f"nothing was taken over: a controller of the other cluster still leads, in namespace {system}",
                    hint="controllers up to 0.2.0 do not stand down: scale that Deployment to 0, or upgrade it",
                ) from None
        records = await RecordedNamespaces.read(store)  # the former leader may have added to them
        count = await _inherit(records, store)
        if settings.tenancy == "isolated":
            with suppress(NoRights):  # the controller reports that
                await users.adopt(records.users)
        await store.run(installation.write_mark(InstallationMarker(own)))
    return f"installation {own} has taken over {count} objects in {len(records.namespaces)} namespaces"


async def _displace_leader(
    system: str, store: RedisStore, settings: ControllerSettings, leases: AsyncExitStack
) -> None:
    """Hold the permit of a controller's election. A leader releases it when it has seen the new mark, and stopped."""
    caller = Caller.of(settings.redis._replace(holder="take-over"), None)
    semaphore = AsyncSemaphore(store.driver, caller, layout.ObjectKeys(system, Kind.SEMAPHORE, CONTROLLER))
    with suppress(NotFound):
        lease = await semaphore.acquire(ttl=TTL, timeout=PATIENCE, renew=True, must_exist=True)
        await leases.enter_async_context(lease)


async def _inherit(records: RecordedNamespaces, store: RedisStore) -> int:
    """Replace the uids of the former cluster, whose absence would mean a deletion. Return the number of objects."""
    count = 0
    for namespace in sorted(records.namespaces):
        count += await store.run(installation.inherit_objects(namespace))
    for system in {store.system, *records.systems}:  # no record of the former cluster may stay as it is
        for namespace in records.namespaces:
            await store.run(namespace_markers.list_namespace(system, namespace))
        for namespace in records.users:
            await store.run(namespace_markers.note_user(system, namespace, INHERITED))
    return count
