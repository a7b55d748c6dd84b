"""The subcommands `take-over` and `unadopted` of `konductor-controller`, which move a Redis between clusters.

They run beside the controller, with its settings and rights.
"""

from contextlib import asynccontextmanager
from typing import TYPE_CHECKING

import click

from konductor_core.controller.datastore.redis_users import RedisUserManager
from konductor_core.controller.datastore.store import RedisStore
from konductor_core.controller.installation import takeover
from konductor_core.controller.installation.unadopted import delete_unused, find_unadopted
from konductor_core.controller.watches.access import configuration, connect
from konductor_core.controller.watches.cluster_cache import ClusterCache, Namespace
from konductor_core.errors import Denied
from konductor_core.flows.maintenance.installation import read_mark
from konductor_core.values.installation import GUIDE

if TYPE_CHECKING:
    from collections.abc import AsyncIterator

    from konductor_core.controller.settings import ControllerSettings

__all__ = ["take_over", "unadopted"]


@asynccontextmanager
async def _connected(settings: ControllerSettings) -> AsyncIterator[tuple[ClusterCache, RedisStore, RedisUserManager]]:
    """Yield a cluster cache that has only the namespaces, and the connections to Redis' objects and users."""
    cache = ClusterCache()
    async with connect(await configuration(settings.kubeconfig, settings.context)) as api:
        for namespace in await api.list("Namespace", Namespace.of):
            cache.namespaces.put(namespace.key, namespace)
    async with (
        RedisStore(settings.redis) as store,
        RedisUserManager(settings.redis, lambda: cache.installation) as users,
    ):
        yield cache, store, users


async def take_over(settings: ControllerSettings) -> None:
    """Take Redis over for this cluster. Raises `KonductorError`."""
    async with _connected(settings) as (cache, store, users):
        click.echo(await takeover.take_over(cache.installation, store, users, settings))


async def unadopted(settings: ControllerSettings, *, delete: bool) -> None:
    """Print the objects and users of a takeover that this cluster has not adopted. Raises `KonductorError`.

    With `delete`, also delete those that are not in use.
    """
    async with _connected(settings) as (cache, store, users):
        # The *mark* in Redis has the ID of the installation (Konductor in one cluster) that Redis belongs to.
        mark = await store.run(read_mark())
        refusal = mark.refusal(cache.installation) if mark else "no controller has claimed this Redis yet"
        if refusal:
            raise Denied(refusal, hint=GUIDE)
        leftovers = await find_unadopted(store, users, cache.namespaces.items)
        for leftover in leftovers:
            state = "in use" if leftover.is_in_use else "unused"
            if delete:
                state = "deleted" if await delete_unused(leftover, store, users) else "kept: in use"
            click.echo(f"{leftover.namespace}  {leftover.name}  {state}")
        if not leftovers:
            click.echo("everything is adopted", err=True)
