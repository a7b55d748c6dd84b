"""Content that a user writes under the keys of a namespace: the controller goes on with all others."""

from typing import TYPE_CHECKING

import pytest

from tests.controller.emulation.api import NAMESPACES
from tests.controller.stage import Stage, eventually
from tests.hostile.neighbours import S, runs

if TYPE_CHECKING:
    from tests.support.servers import Server

KEYS = ("index", "dirty", "awaited", "seq", "marker", "mirrors")


@pytest.mark.parametrize("member", ["junk/x", "junk", "", "semaphore/", "semaphore/../x", "semaphore/\n", "a/b/c/d"])
async def test_members_of_the_index_that_name_no_object_are_ignored(any_server: Server, member: str) -> None:
    async with Stage(any_server.url) as stage:
        await stage.api.add(NAMESPACES, "evil")
        async with stage.controller(resync_ms=200):
            await stage.api.apply(S, "own", {"permits": 1}, namespace="evil")
            with any_server.client() as client:
                client.sadd("konductor:{evil}:index", member)
            await runs(stage, "first")
            async with stage.namespace("evil") as evil:
                assert await evil.objects() == [(S, "own")]


@pytest.mark.parametrize("key", KEYS)
async def test_a_key_of_another_type_stops_no_other_namespace(any_server: Server, key: str) -> None:
    async with Stage(any_server.url) as stage:
        await stage.api.add(NAMESPACES, "evil")
        with any_server.client() as client:
            client.rpush(f"konductor:{{evil}}:{key}", "junk")
        async with stage.controller(resync_ms=200) as controller:
            await stage.api.apply(S, "own", {"permits": 1}, namespace="evil")
            await runs(stage, "first")
            with any_server.client() as client:
                client.publish("konductor:{evil}:nudge", "semaphore/own")
            await runs(stage, "second")
            assert (await stage.get(controller, "/healthz"))[0] == 200


async def test_an_unreadable_namespace_is_told_in_its_events_and_metrics(any_server: Server) -> None:
    async with Stage(any_server.url) as stage:
        await stage.api.add(NAMESPACES, "evil")
        with any_server.client() as client:
            client.set("konductor:{evil}:dirty", "junk")
        async with stage.controller() as controller:
            await stage.api.apply(S, "own", {"permits": 1}, namespace="evil")
            await eventually(lambda: stage.api.events("konductor-connection"), "there is an Event")
            _, metrics = await stage.get(controller, "/metrics")
            assert 'konductor_namespace_failures_total{namespace="evil"}' in metrics


async def test_an_object_with_foreign_content_says_so_in_its_status(any_server: Server, caplog) -> None:
    async with Stage(any_server.url) as stage, stage.controller():
        await stage.api.apply(S, "s", {"permits": 1})
        await stage.shown("s", S, available=1)
        with any_server.client() as client:
            client.hset("konductor:{etl}:semaphore:s", "ttl", "soon")
            client.publish("konductor:{etl}:nudge", "semaphore/s")
        await eventually(lambda: stage.api.condition(S, "s", "Ready")["reason"] == "Unreadable", "its status says so")
        assert stage.api.status(S, "s")["epoch"], "what a restoration needs stays"
        assert any(record.exc_info for record in caplog.records if record.name.endswith("reconcile"))
