"""Moves a Redis, with all its state, from another cluster's installation of Konductor to this one.

Redis has a *mark* with the ID of the installation that it belongs to. A takeover has three steps, each of which may be
repeated after a crash:

- Change the mark to "taking over", which stops all controllers, and wait until the former leader has stopped.
- Replace the former cluster's UIDs with the placeholder `INHERITED`, so that this cluster can adopt the objects.
- Write the final mark, which lets this cluster's controller start.
"""

from contextlib import AsyncExitStack, suppress
from typing import TYPE_CHECKING, Final

from konductor_core.controller.datastore.election_semaphore import ElectionSemaphore
from konductor_core.controller.datastore.redis_users import NoRights
from konductor_core.controller.installation.recorded_namespaces import RecordedNamespaces
from konductor_core.errors import Denied, NotFound, WaitTimeout
from konductor_core.flows.maintenance import installation, namespace_markers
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

LEADER_TIMEOUT_SECONDS: Final = 45.0
"""How long to wait for the former leader to stop, or for its lease to expire, even after a grace period."""
LEASE_TTL_SECONDS: Final = 15.0
"""The TTL with which the takeover holds the leader's permit."""


async def take_over(own: str, store: RedisStore, users: RedisUserManager, settings: ControllerSettings) -> str:
    """Give Redis to the installation with the ID `own`, and return a summary. Raises `Denied`, `Unavailable`."""
    former_mark = await store.run(installation.read_mark())
    if former_mark == InstallationMarker(own):
        return f"this Redis belongs to this installation already, {own}"
    await store.run(installation.write_mark(InstallationMarker(own, is_taking_over=True)))
    async with AsyncExitStack() as leases:
        for system in sorted((await RecordedNamespaces.read(store)).systems):
            try:
                await _displace_leader(system, store, settings, leases)
            except WaitTimeout:
                await store.run(installation.write_mark(former_mark))
                raise Denied(
                    f"nothing was taken over: a controller of the other cluster still leads, in namespace {system}",
                    hint="scale the other cluster's controller Deployment to 0, and try again",
                ) from None
        records = await RecordedNamespaces.read(store)  # the former leader may have added to them
        object_count = await _inherit(records, store)
        if settings.tenancy == "isolated":  # each namespace has its own Redis user
            with suppress(NoRights):  # the controller reports that
                await users.adopt(records.users)
        await store.run(installation.write_mark(InstallationMarker(own)))
    return f"installation {own} has taken over {object_count} objects in {len(records.namespaces)} namespaces"


async def _displace_leader(
    system: str, store: RedisStore, settings: ControllerSettings, leases: AsyncExitStack
) -> None:
    """Acquire the leader's permit of the controllers in the namespace `system`, and hold it until `leases` closes.

    A leader releases the permit when it has seen the new mark and has stopped its work.
    """
    caller = Caller.of(settings.redis._replace(holder="take-over"), None)
    semaphore = ElectionSemaphore(store.driver, caller, layout.ObjectKeys(system, Kind.SEMAPHORE, CONTROLLER))
    with suppress(NotFound):
        lease = await semaphore.acquire(
            ttl=LEASE_TTL_SECONDS, timeout=LEADER_TIMEOUT_SECONDS, renew=True, must_exist=True
        )
        await leases.enter_async_context(lease)


async def _inherit(records: RecordedNamespaces, store: RedisStore) -> int:
    """Replace the former cluster's UIDs with `INHERITED`, and return the number of objects.

    Otherwise this cluster's controller would find no resource or namespace with those UIDs, and take that for a
    deletion.
    """
    count = 0
    for namespace in sorted(records.namespaces):
        count += await store.run(installation.inherit_objects(namespace))
    for system in {store.system, *records.systems}:  # no record of the former cluster may stay as it is
        for namespace in records.namespaces:
            await store.run(namespace_markers.list_namespace(system, namespace))
        for namespace in records.users:
            await store.run(namespace_markers.note_user(system, namespace, INHERITED))
    return count
