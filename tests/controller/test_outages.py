"""The controller recovers from outages of the API and of Redis, failed calls and missed events."""

import asyncio
from datetime import timedelta
from typing import TYPE_CHECKING

from kopf._cogs.clients import watching
from kubernetes.aio.client import Configuration
from kubernetes.aio.config.incluster_config import InClusterConfigLoader

from konductor_core.pods.annotations import CONTROLLER
from konductor_core.values.identity import Kind
from tests.controller.emulation.api import resource_of
from tests.controller.stage import Stage, eventually
from tests.controller.tenants.namespaces import connected
from tests.support.proxy import without_timeout
from tests.support.servers import PATIENCE

if TYPE_CHECKING:
    from pathlib import Path

    import kmock
    import pytest

    from tests.conftest import FreshServer
    from tests.support.servers import Server

B, S = Kind.BARRIER, Kind.SEMAPHORE


async def test_a_failing_patch_is_retried_until_it_succeeds(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller():
        failures = iter([500, 503, 429, 504, 500, 503])
        stage.api.refuse = lambda request: next(failures, None) if request.subresource == "status" else None
        await stage.api.apply(B, "b", {"expected": 2})
        await stage.shown("b", progress="0/2")
        assert next(failures, None) is None


async def test_a_permanent_refusal_affects_one_object_only(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller() as controller:
        stage.api.refuse = lambda request: 422 if request.subresource == "status" and request.name == "bad" else None
        await stage.api.apply(B, "bad", {"expected": 2})
        await stage.api.apply(B, "good", {"expected": 2})
        await stage.shown("good", progress="0/2")
        await eventually(lambda: "failures_total 0" not in controller.metrics.text().decode(), "the refusal is counted")
        assert stage.api.status(B, "bad") == {}
        stage.api.refuse = lambda _: None
        await stage.shown("bad", progress="0/2")


async def test_a_resource_that_is_replaced_during_a_patch_gets_its_own_status(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller():
        swapped = asyncio.Event()

        def swap(request: kmock.Request) -> int | None:
            if request.subresource == "status" and not swapped.is_set():
                swapped.set()
                return 409
            return None

        stage.api.refuse = swap
        await stage.api.apply(B, "b", {"expected": 2})
        await eventually(swapped.is_set, "the first patch was refused")
        await stage.api.remove(B, "b")
        await stage.api.apply(B, "b", {"expected": 3})
        await stage.shown("b", progress="0/3")


async def test_changes_during_an_outage_of_the_api_show_afterwards(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller() as controller:
        await stage.api.apply(B, "b", {"expected": 2})
        await stage.shown("b", progress="0/2")
        await stage.close_api()
        for arrival in ("x", "y"):
            await stage.konductor.barrier("b").arrive(arrival)
        await eventually(lambda: "konductor_api_up 0" in controller.metrics.text().decode(), "the outage is noticed")
        await stage.open_api()
        await stage.shown("b", phase="Open")
        status, text = await stage.get(controller, "/healthz")
        assert (status, text) == (200, "ok\n")


async def test_a_resource_applied_while_the_watch_is_broken_is_reconciled_afterwards(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller():
        await stage.api.apply(B, "b", {"expected": 2})
        await stage.shown("b", progress="0/2")
        await stage.close_api()
        await stage.open_api()
        await stage.api.apply(B, "b", {"expected": 4})
        await stage.shown("b", progress="0/4")


async def test_it_waits_for_the_watches_of_all_existing_kinds(any_server: Server) -> None:
    async with Stage(any_server.url) as stage:
        await stage.api.apply(B, "b", {"expected": 2})
        refused = asyncio.Event()

        def refuse_kopf(request: kmock.Request) -> int | None:
            if request.resource != resource_of(B) or request.headers.get("User-Agent") == CONTROLLER:
                return None
            refused.set()
            return 503

        stage.api.refuse = refuse_kopf
        async with stage.controller() as controller:
            await asyncio.wait_for(refused.wait(), PATIENCE)
            assert not await controller.watch.hears({B})
            assert not controller.cache.synced
            stage.api.refuse = lambda _: None
            await eventually(lambda: controller.cache.synced, "it starts")


async def test_a_deletion_without_an_event_is_found(any_server: Server) -> None:
    async with Stage(any_server.url, resync_ms=300) as stage, stage.controller():
        await stage.api.apply(B, "b", {"expected": 2})
        await stage.shown("b", progress="0/2")
        stage.api.objects[resource_of(B), "etl", "b"].delete()
        await eventually(lambda: _gone(stage), "the object is gone")


async def test_a_deletion_between_an_expired_watch_and_the_next_list_is_found(any_server, monkeypatch):
    """A restarted API server no longer knows the version of a watch, and says so in the stream."""
    expired = asyncio.Event()
    watch_objs = watching.watch_objs

    async def expiring(**arguments):
        if arguments["resource"].kind == B and not expired.is_set():
            await expired.wait()
            yield {"type": "ERROR", "object": {"code": 410}}
        else:
            async for event in watch_objs(**arguments):
                yield event

    monkeypatch.setattr(watching, "watch_objs", expiring)
    async with Stage(any_server.url, resync_ms=3_600_000) as stage:
        await stage.api.apply(B, "b", {"expected": 2})
        async with stage.controller() as controller:
            await stage.shown("b", progress="0/2")
            await connected(stage)
            sweep = controller.sweep
            await eventually(lambda: sweep.done_at, "the first check is done")
            first = sweep.done_at
            sweep.request()  # joins the check that a new namespace causes, which would find the deletion too
            await eventually(lambda: sweep.done_at != first, "no check is due")
            await stage.api.remove(B, "b")
            expired.set()
            await eventually(lambda: _gone(stage), "the object is gone")


async def _gone(stage: Stage) -> bool:
    return not await stage.konductor.objects()


async def test_an_object_is_kept_when_the_api_stops_serving_its_kind(any_server: Server) -> None:
    async with Stage(any_server.url, resync_ms=300) as stage, stage.controller() as controller:
        await stage.api.apply(B, "b", {"expected": 2})
        await stage.shown("b", progress="0/2")
        forgotten = asyncio.Event()

        def unserved(request: kmock.Request) -> int | None:
            if request.name == "b":
                forgotten.set()
                return 404
            return None

        stage.api.refuse = unserved
        stage.api.objects[resource_of(B), "etl", "b"].delete()
        await eventually(forgotten.is_set, "the controller asked for the resource")
        await eventually(lambda: "failures_total 0" not in controller.metrics.text().decode(), "the failure is counted")
        assert not await _gone(stage)


async def test_it_runs_as_a_user_without_a_name(any_server: Server, monkeypatch: pytest.MonkeyPatch) -> None:
    def nameless() -> str:
        raise KeyError("getpwuid(): uid not found: 65532")

    monkeypatch.setattr("getpass.getuser", nameless)
    async with Stage(any_server.url) as stage, stage.controller():
        await stage.api.apply(B, "b", {"expected": 2})
        await stage.shown("b", progress="0/2")


async def test_it_starts_without_redis(fresh_server: FreshServer) -> None:
    server = fresh_server()
    server.kill()
    async with Stage(server.url) as stage, stage.controller() as controller:
        await stage.api.apply(B, "b", {"expected": 2})
        await eventually(lambda: "konductor_redis_up 0" in controller.metrics.text().decode(), "the outage is noticed")
        assert (await stage.get(controller, "/healthz"))[0] == 200
        server.start()
        await stage.shown("b", progress="0/2")


async def test_changes_during_an_outage_of_redis_show_afterwards(fresh_server: FreshServer) -> None:
    server = fresh_server(options={"appendonly": "yes", "appendfsync": "always"})
    async with Stage(server.url) as stage, stage.controller():
        await stage.api.apply(B, "b", {"expected": 2})
        await stage.shown("b", progress="0/2")
        server.kill()
        await stage.api.apply(B, "c", {"expected": 3})
        server.start()
        await stage.konductor.barrier("b").arrive("x")
        await stage.shown("b", progress="1/2")
        await stage.shown("c", progress="0/3")


async def test_a_change_whose_message_was_lost_is_found_in_the_set_of_changed_objects(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller() as controller:
        await stage.api.apply(B, "b", {"expected": 2})
        await stage.shown("b", progress="0/2")
        with any_server.client() as client:
            key = "konductor:{etl}:dirty"
            await eventually(lambda: client.zcard(key) == 0, "reconciled objects are removed from the set")
            for connection in client.client_list(_type="pubsub"):
                client.client_kill_filter(_id=connection["id"])
            await stage.konductor.barrier("b").arrive("x")
        await stage.shown("b", progress="1/2")
        assert controller.leader.leads


async def test_it_stops_although_neither_redis_nor_the_api_ever_answers(fresh_server: FreshServer) -> None:
    server = fresh_server()
    async with Stage(without_timeout(server.url)) as stage:
        async with stage.controller() as controller:
            await stage.api.apply(B, "b", {"expected": 2})
            await stage.shown("b", progress="0/2")
            server.pause()
            await stage.close_api()
        assert not controller.leader.leads
        server.resume()


async def test_a_renewed_token_is_used(any_server: Server, tmp_path: Path) -> None:
    token, authority = tmp_path / "token", tmp_path / "ca.crt"
    token.write_text("first")
    authority.write_text("unused, since the test's API speaks HTTP")
    environment = {"KUBERNETES_SERVICE_HOST": "unused", "KUBERNETES_SERVICE_PORT": "1"}
    loader = InClusterConfigLoader(str(token), str(authority), environ=environment)
    loader._token_refresh_period = timedelta(0)
    configuration = Configuration()
    loader.load_and_set(configuration)
    async with Stage(any_server.url) as stage:
        for each in (loader, configuration):
            each.host, each.ssl_ca_cert = stage.api_url, None
        stage.api.refuse = lambda request: None if _may(request, token.read_text()) else 401
        async with stage.controller(configuration):
            await stage.api.apply(B, "b", {"expected": 2})
            await stage.shown("b", progress="0/2")
            token.write_text("second")
            await stage.close_api()
            await stage.open_api()
            await stage.api.apply(B, "b", {"expected": 3})
            await stage.shown("b", progress="0/3")


def _may(request: kmock.Request, token: str) -> bool:
    is_test = request.headers.get("User-Agent", "").startswith("kmock")
    return is_test or request.headers.get("Authorization", "").lower() == f"bearer {token}"


async def test_after_a_single_401_it_logs_in_again_and_goes_on_watching(any_server, caplog):
    refused = []

    def once(request):
        if "barriers" in request.url.path and "watch" in request.url.query and not refused:
            refused.append(request)
            return 401
        return None

    async with Stage(any_server.url) as stage:
        stage.api.refuse = once
        async with stage.controller():
            await eventually(lambda: refused, "a watch is refused")
            for expected in (2, 3):
                await stage.api.apply(B, "b", {"expected": expected})
                await stage.shown("b", progress=f"0/{expected}")
    # kopf closes all streams at a new login. One that is between two reads then raises, and is started again.
    ends = {each for each in caplog.messages if each.startswith("the watches ended")}
    assert ends <= {"the watches ended: Connection closed.; starting them again"}
