"""Limits for what the controller writes and reads for one namespace: it is told, and the others go on."""

import asyncio
from typing import TYPE_CHECKING

import pytest
import redis

from konductor_core import Konductor
from konductor_core.controller.objects.projection import MAX_BYTES
from konductor_core.storage.library import NAME as LIBRARY
from konductor_core.values.identity import Kind
from tests.controller.emulation.api import EVENTS, NAMESPACES
from tests.controller.stage import Stage, eventually
from tests.hostile.neighbours import runs
from tests.support.tiers import SERVERS

if TYPE_CHECKING:
    from tests.conftest import FreshServer
    from tests.support.servers import Kind as ServerKind
    from tests.support.servers import Server

pytestmark = pytest.mark.connections


B, S = Kind.BARRIER, Kind.SEMAPHORE
MEGABYTE = 2**20


async def test_objects_beyond_the_limit_say_so_and_are_created_when_another_is_gone(any_server: Server) -> None:
    async with Stage(any_server.url, object_quota=2) as stage, stage.controller():
        for name in ("a", "b"):
            await stage.api.apply(B, name, {"expected": 1})
            await stage.shown(name, arrived=0)
        await stage.api.apply(B, "c", {"expected": 1})
        await eventually(lambda: stage.api.condition(B, "c", "Ready").get("reason") == "TooManyObjects", "it says so")
        await stage.api._send("DELETE", "/apis/konductor.io/v1/namespaces/etl/barriers/a", None)
        await stage.shown("c", arrived=0)


async def test_objects_of_the_library_beyond_the_limit_get_no_resource(any_server: Server) -> None:
    async with Stage(any_server.url, object_quota=2) as stage, stage.controller():
        for name in "abcd":
            await stage.konductor.barrier(name).define(1)
        await eventually(lambda: stage.api.events("konductor-connection"), "an Event says so")
        assert stage.api.events("konductor-connection")[0]["reason"] == "TooManyObjects"
        assert sum(stage.api.found(B, name) is not None for name in "abcd") == 2


async def test_a_namespace_that_lists_too_many_objects_is_told_and_not_read(
    any_server: Server, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("konductor_core.controller.datastore.store.MOST_OBJECTS", 100)
    with any_server.client() as client:
        client.sadd("konductor:{evil}:index", *(f"barrier/b-{number}" for number in range(101)))
    async with Stage(any_server.url) as stage:
        await stage.api.add(NAMESPACES, "evil")
        async with stage.controller(resync_ms=200):
            await eventually(lambda: stage.api.events("konductor-connection"), "an Event says so")
            assert "it lists 101 objects" in stage.api.events("konductor-connection")[0]["message"]
            await runs(stage, "first")


@pytest.mark.parametrize("kind", SERVERS)
def test_a_call_on_an_object_with_long_names_takes_little_memory_and_time(
    kind: ServerKind, fresh_server: FreshServer
) -> None:
    server = fresh_server(kind)
    with Konductor(server.url, namespace="evil") as k, server.client() as client:
        k.semaphore("s").define(1)
        for number in range(150):
            client.zadd("konductor:{evil}:semaphore:s:leases", {b"%03d" % number + b"x" * MEGABYTE: 1e15})
        before = client.info("memory")["used_memory_peak"]
        with pytest.raises(redis.ResponseError, match="more text than an object"):
            client.fcall(f"{LIBRARY}_permit_read", 1, "konductor:{evil}:semaphore:s", 20_000, 0)
        assert client.info("memory")["used_memory_peak"] - before < 100 * MEGABYTE


async def test_the_statuses_of_a_namespace_have_short_lists_once_they_are_long_together(
    any_server: Server, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("konductor_core.controller.objects.limits.MOST_BYTES", MAX_BYTES + 10_000)
    monkeypatch.setattr("konductor_core.controller.objects.limits.BYTES_PER_SECOND", 1e9)
    async with Stage(any_server.url) as stage, stage.controller():
        for name in ("first", "second"):
            await stage.konductor.barrier(name).define(1_000)
            await asyncio.gather(*(stage.konductor.barrier(name).arrive(f"{n:0200}") for n in range(80)))
            await stage.shown(name, arrived=80)
        assert len(stage.api.status(B, "first")["arrivals"]) == 80
        assert len(stage.api.status(B, "second")["arrivals"]) < 10
        assert "Its lists are short" in stage.api.condition(B, "second", "Ready")["message"]


async def test_forged_histories_make_a_limited_number_of_events(
    any_server: Server, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("konductor_core.controller.observability.events.NAMESPACE_BURST", 3)
    monkeypatch.setattr("konductor_core.controller.observability.events.NAMESPACE_REFILL", 3600.0)
    async with Stage(any_server.url) as stage, stage.controller():
        for number in range(6):
            await stage.konductor.semaphore(f"s-{number}").define(1)
            await stage.shown(f"s-{number}", S, available=1)
        with any_server.client() as client:
            for number in range(6):
                fields = {"type": "expired", "holder": "x", "token": 1, "permits": 1, "detail": "", "name": ""}
                client.xadd(f"konductor:{{etl}}:semaphore:s-{number}:events", fields)
                client.publish("konductor:{etl}:nudge", f"semaphore/s-{number}")
        await eventually(lambda: _events(stage) == 3, "some are reported")
        await runs(stage, "other")
        assert _events(stage) == 3


def _events(stage: Stage) -> int:
    return sum(resource == EVENTS for resource, _, _ in stage.api.objects)


async def test_messages_about_unknown_objects_delay_no_other_namespace(any_server: Server) -> None:
    async with Stage(any_server.url) as stage:
        await stage.api.add(NAMESPACES, "evil")
        async with stage.controller():
            await runs(stage, "before")
            with any_server.client() as client, client.pipeline(transaction=False) as pipeline:
                for number in range(20_000):
                    pipeline.publish("konductor:{evil}:nudge", f"barrier/b-{number}")
                await asyncio.to_thread(pipeline.execute)
            await runs(stage, "after")


async def test_no_namespace_takes_all_metrics_of_objects(any_server: Server) -> None:
    async with Stage(any_server.url, metrics_objects=3) as stage:
        await stage.api.add(NAMESPACES, "evil")
        async with stage.controller() as controller:
            for number in range(5):
                await stage.api.apply(B, f"b-{number}", {"expected": 1}, namespace="evil")
                await eventually(lambda: stage.api.status(B, f"b-{number}", "evil"), "it has a status")  # noqa: B023
            await runs(stage, "other")
            _, metrics = await stage.get(controller, "/metrics")
            assert 'konductor_barrier_expected{name="other",namespace="etl"} 1.0' in metrics
