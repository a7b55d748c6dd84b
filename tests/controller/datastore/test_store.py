"""Redis as the controller uses it: objects and change messages of all namespaces."""

import asyncio
from functools import partial
from typing import TYPE_CHECKING

from konductor_core import Konductor
from konductor_core.controller.datastore.store import RedisStore
from konductor_core.flows.maintenance import namespace_markers
from konductor_core.models import SemaphoreSpec
from konductor_core.settings.config import Settings
from konductor_core.values.identity import Kind, ObjectRef
from tests.support.servers import PATIENCE

if TYPE_CHECKING:
    from collections.abc import AsyncIterator

    from tests.support.servers import Server

X = ObjectRef(Kind.SEMAPHORE, "team-a", "x")
UID = "11111111-0000-4000-8000-000000000001"


def store_on(server: Server) -> RedisStore:
    return RedisStore(Settings.load({"redis_url": server.url}, {"HOSTNAME": "controller"}))


async def next_of(nudges: AsyncIterator[ObjectRef | None]) -> ObjectRef | None:
    return await asyncio.wait_for(anext(nudges), PATIENCE)


async def test_objects_of_any_namespace_are_defined_read_and_deleted(server: Server) -> None:
    async with store_on(server) as store:
        assert (await store.define(X, SemaphoreSpec(permits=2), {"a": "b"}, f"cr/{UID}")).action == "created"
        status = await store.read(X)
        assert status is not None
        assert (status.owner, status.labels) == (f"cr/{UID}", {"a": "b"})
        assert await store.objects("team-a") == [X]
        assert await store.objects("team-b") == []
        assert await store.delete(X, f"cr/{UID}")
        assert not await store.delete(X, f"cr/{UID}")
        assert await store.read(X) is None


async def test_nudges_of_all_namespaces_come_over_one_connection(server: Server) -> None:
    async with store_on(server) as store:
        nudges = store.nudges()
        assert await next_of(nudges) is None
        for namespace in ("team-a", "team-b"):
            with Konductor(server.url, namespace=namespace) as k:
                k.semaphore("x").define(1)
            assert await next_of(nudges) == ObjectRef(Kind.SEMAPHORE, namespace, "x")
        await nudges.aclose()  # type: ignore[attr-defined]


async def test_a_lost_connection_is_reported_as_a_gap(server: Server) -> None:
    async with store_on(server) as store:
        nudges = store.nudges()
        assert await next_of(nudges) is None
        with server.client() as admin:
            admin.execute_command("CLIENT", "KILL", "TYPE", "pubsub")
        assert await next_of(nudges) is None
        await nudges.aclose()  # type: ignore[attr-defined]


async def test_changed_objects_are_listed_until_they_were_reconciled(server: Server) -> None:
    async with store_on(server) as store:
        await store.define(X, SemaphoreSpec(permits=2), {}, "cli")
        assert await store.changed("team-a") == [X]
        status = await store.read(X)
        assert status is not None
        await store.reconciled("team-a", {X: status.now_ms + 1})
        assert await store.changed("team-a") == []


async def test_a_change_in_the_millisecond_of_the_snapshot_stays_listed(server: Server) -> None:
    async with store_on(server) as store:
        await store.define(X, SemaphoreSpec(permits=2), {}, "cli")
        with server.client() as raw:
            changed_at = int(raw.zscore("konductor:{team-a}:dirty", "semaphore/x") or 0)
        await store.reconciled("team-a", {X: changed_at})
        assert await store.changed("team-a") == [X]


async def test_a_marker_lasts_as_long_as_the_data(server: Server) -> None:
    async with store_on(server) as store:
        is_marked = partial(namespace_markers.is_marked, "team-a")
        assert not await store.run(is_marked())
        await store.run(namespace_markers.mark(store.system, "team-a"))
        assert await store.run(is_marked())
        assert await store.run(namespace_markers.marked(store.system)) == ["team-a"]
        with server.client() as admin:
            admin.flushall()
        assert not await store.run(is_marked())
        await store.run(namespace_markers.mark(store.system, "team-a"))
        await store.run(namespace_markers.unmark(store.system, "team-a"))
        assert not await store.run(is_marked())
        assert await store.run(namespace_markers.marked(store.system)) == []
