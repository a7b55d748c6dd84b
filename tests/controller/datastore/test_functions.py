"""The controller loads the functions that tenants call, on every master and whatever happens to it."""

import asyncio
from typing import TYPE_CHECKING, Any

import pytest
import redis

from konductor_core import Konductor
from konductor_core.controller.datastore.functions import RESERVE
from konductor_core.storage import acl
from konductor_core.storage.library import NAME
from konductor_core.storage.source import read_source
from tests.controller.stage import Stage, eventually
from tests.support.clusters import ClusterSet
from tests.support.tiers import SERVERS

if TYPE_CHECKING:
    from pathlib import Path

    from tests.conftest import FreshServer
    from tests.support.servers import Server

OTHER = "konductor_0123456789"


def libraries(server: Server) -> set[str]:
    with server.client(decode_responses=True) as client:
        return {each[1] for each in client.function_list(library="konductor_*")}


@pytest.fixture(params=SERVERS)
def own_server(request: pytest.FixtureRequest, fresh_server: FreshServer) -> Server:
    return fresh_server(request.param)


async def test_functions_are_there_again_after_a_restart_without_data(own_server, monkeypatch):
    monkeypatch.setattr("konductor_core.controller.datastore.functions.INTERVAL", 0.05)
    async with Stage(own_server.url) as stage, stage.controller():
        await eventually(lambda: libraries(own_server) == {NAME, RESERVE}, "the functions are loaded")
        own_server.kill()
        own_server.start()
        await eventually(lambda: libraries(own_server) == {NAME, RESERVE}, "they are loaded again")


async def test_those_of_another_release_are_loaded_again_too(own_server: Server) -> None:
    with own_server.client() as client:
        client.function_load(read_source().replace(NAME, OTHER))
    async with Stage(own_server.url) as stage, stage.controller() as controller:
        await eventually(lambda: OTHER in controller.functions._texts, "the controller knows them")
        own_server.kill()
        own_server.start()
        await eventually(lambda: OTHER in libraries(own_server), "old pods can go on")


async def test_a_version_that_nothing_has_called_for_a_month_is_removed(
    own_server: Server, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("konductor_core.controller.datastore.functions.UNUSED_FOR", 0)
    monkeypatch.setattr("konductor_core.controller.datastore.functions.INTERVAL", 0.05)
    with own_server.client() as client:
        client.function_load(read_source().replace(NAME, OTHER))
    async with Stage(own_server.url) as stage, stage.controller():
        await eventually(lambda: libraries(own_server) == {NAME, RESERVE}, "only the own one is left")


async def test_a_full_server_takes_a_new_version_in_place_of_the_reserve(own_server: Server) -> None:
    async with Stage(own_server.url) as stage:
        async with stage.controller():
            await eventually(lambda: libraries(own_server) == {NAME, RESERVE}, "the functions are loaded")
        with own_server.client() as client:
            client.function_delete(NAME)
            client.function_load(read_source().replace(NAME, OTHER))
            used: Any = client.info("memory")["used_memory"]
            client.config_set("maxmemory", used - 10_000)
            with pytest.raises(redis.OutOfMemoryError):
                client.set("more", 1)
        async with stage.controller():
            await eventually(lambda: {NAME, OTHER} <= libraries(own_server), "both versions are there")


async def test_every_master_of_a_cluster_has_them(fresh_server: FreshServer, tmp_path: Path) -> None:
    fresh_server("valkey")
    with ClusterSet("valkey", tmp_path) as cluster:
        async with Stage(cluster.url) as stage, stage.controller():
            await eventually(lambda: all(NAME in libraries(node) for node in cluster.nodes), "each has the functions")


async def test_a_tenant_waits_until_the_functions_are_loaded(own_server: Server) -> None:
    with own_server.client() as admin:
        admin.execute_command("ACL", "SETUSER", "team", "on", ">pw", *acl.tenant("team"))
        url = own_server.url.replace("unix://", "unix://team:pw@")

        def acquire() -> Any:
            with Konductor(url, namespace="team") as k:
                k.semaphore("x").define(1)
                return k.semaphore("x").acquire(timeout="20s").token

        acquired = asyncio.create_task(asyncio.to_thread(acquire))
        await asyncio.sleep(0.3)
        admin.function_load(read_source())
        assert await acquired


async def test_without_the_right_to_load_them_the_status_says_so(own_server: Server) -> None:
    with own_server.client() as admin:
        admin.execute_command("ACL", "SETUSER", "tame", "on", ">pw", *acl.controller(), "-function")
    url = own_server.url.replace("unix://", "unix://tame:pw@")
    async with Stage(url) as stage, stage.controller() as controller:
        await eventually(lambda: controller.functions.problem, "there is a problem")
        _, status = await stage.get(controller, "/status")
        assert "does not let the controller load functions" in status
