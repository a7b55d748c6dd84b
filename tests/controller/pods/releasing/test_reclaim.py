"""The leases of ended pods are released, and no others."""

import asyncio
from typing import TYPE_CHECKING

import kmock
import pytest

from konductor_core import Konductor
from konductor_core.controller.watches.cluster_cache import Pod
from konductor_core.explain.live.overview import overview
from konductor_core.flows.acquisition.permits import AcquireRequest
from konductor_core.flows.maintenance import pod_notes, presence
from konductor_core.flows.reading.namespace_snapshots import read_namespace_snapshot
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.identity import Kind, ObjectRef
from konductor_core.values.process import Owner
from tests.controller.emulation import pods
from tests.controller.emulation.api import PODS
from tests.controller.stage import Stage, eventually
from tests.support.servers import PATIENCE

if TYPE_CHECKING:
    from tests.support.servers import Server

S = Kind.SEMAPHORE


async def holders(stage: Stage) -> set[str]:
    return {each.holder for each in (await stage.konductor.semaphore("s").status()).holders}


async def only(stage: Stage, *wanted: str) -> None:
    """Wait until exactly these are the holders."""

    async def is_so() -> bool:
        return await holders(stage) == set(wanted)

    await eventually(is_so, f"only {wanted} hold")


@pytest.mark.parametrize("phase", ["Succeeded", "Failed"])
async def test_the_leases_of_an_ended_pod_are_released(phase: str, server: Server) -> None:
    async with Stage(server.url) as stage, stage.controller():
        await stage.api.apply(S, "s", {"permits": 5})
        await stage.shown("s", S, available=5)
        uid = await pods.new(stage, "a")
        await pods.acquire(stage, "a", pod="a", uid=uid)
        await pods.acquire(stage, "a/0123456789", pod="a", uid=uid)
        await pods.acquire(stage, "named", pod="a", uid=uid, ttl_ms=0)
        await pods.acquire(stage, "elsewhere")
        await stage.shown("s", S, inUse=4)
        await pods.end(stage, "a", phase)
        await only(stage, "elsewhere")
        await stage.shown("s", S, inUse=1)


async def test_the_leases_of_a_deleted_pod_are_released(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller():
        await stage.konductor.semaphore("s").define(2)
        uid = await pods.new(stage, "a")
        await pods.acquire(stage, "a", pod="a", uid=uid)
        await stage.shown("s", S, inUse=1)
        await pods.delete(stage, "a")
        await only(stage)


@pytest.mark.usefixtures("no_heartbeat")
async def test_a_reclaimed_permit_goes_to_the_next_waiter(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller():
        await stage.konductor.semaphore("s").define(1)
        uid = await pods.new(stage, "a")
        await pods.acquire(stage, "a", pod="a", uid=uid)
        waiting = asyncio.create_task(pods.acquire(stage, "b", wait=True))
        await stage.shown("s", S, inUse=1, waiting=1)
        await pods.end(stage, "a")
        await asyncio.wait_for(waiting, PATIENCE)
        await only(stage, "b")


async def test_leases_of_pods_that_ended_while_no_controller_ran_are_released_at_its_start(any_server: Server) -> None:
    async with Stage(any_server.url) as stage:
        await stage.konductor.semaphore("s").define(2)
        await pods.acquire(stage, "gone", pod="gone", uid="11111111-0000-4000-8000-000000000001", marked=True)
        await pods.acquire(stage, "nameless", uid="11111111-0000-4000-8000-000000000002", marked=True)
        async with stage.controller():
            await only(stage)


@pytest.mark.parametrize("named", [{}, {"pod": "a"}], ids=["by uid alone", "by name"])
@pytest.mark.parametrize(
    "metadata", [{}, {"labels": {}}, {"deletionTimestamp": "2026-12-14T22:30:00Z", "finalizers": ["example.org/x"]}]
)
async def test_a_running_pod_keeps_its_lease_when_those_of_others_are_released(any_server, named, metadata):
    """The pod is watched, has no label, or terminates. Two rounds make sure that its own lease was checked."""
    async with Stage(any_server.url) as stage:
        await stage.konductor.semaphore("s").define(2)
        uid = await pods.new(stage, "a", metadata=metadata)
        await pods.acquire(stage, "running", uid=uid, **named)
        async with stage.controller():
            for dead in ("11111111-0000-4000-8000-000000000001", "11111111-0000-4000-8000-000000000002"):
                await pods.acquire(stage, "gone", uid=dead, marked=True)
                await eventually(lambda: holders_without(stage, "gone"), "the lease of a pod that is gone is released")
            assert await holders(stage) == {"running"}


async def test_a_new_pod_of_the_same_name_keeps_its_leases_and_takes_over_shared_ones(any_server: Server) -> None:
    async with Stage(any_server.url) as stage:
        await stage.konductor.semaphore("s").define(5)
        dead = "11111111-0000-4000-8000-000000000001"
        before = await pods.acquire(stage, "a", pod="a", uid=dead, marked=True)
        await pods.acquire(stage, "a/0123456789", pod="a", uid=dead, marked=True)
        uid = await pods.new(stage, "a")
        await pods.acquire(stage, "a/abcdefabcd", pod="a", uid=uid)
        async with stage.controller():
            await only(stage, "a", "a/abcdefabcd")
            assert (await pods.acquire(stage, "a", pod="a", uid=uid)).token == before.token
            await pods.end(stage, "a")
            await only(stage)


async def holders_without(stage: Stage, holder: str) -> bool:
    return holder not in await holders(stage)


async def test_a_late_deletion_event_does_not_affect_a_new_pod_of_the_same_name(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller() as controller:
        await stage.konductor.semaphore("s").define(5)
        await pods.acquire(stage, "a", pod="a", uid="11111111-0000-4000-8000-000000000001", marked=True)
        uid = await pods.new(stage, "a")
        await pods.acquire(stage, "a", pod="a", uid=uid)
        await pods.acquire(stage, "mark", pod="mark", uid="11111111-0000-4000-8000-000000000002", marked=True)
        body = stage.api.get_object(PODS, "etl", "a")
        assert body is not None
        await stage.shown("s", S, inUse=1)
        controller.cache.pods.put(ObjectRef("Pod", "etl", "a"), None)  # a late event of the watch
        controller.cache.pods.put(ObjectRef("Pod", "etl", "a"), Pod.of(body))
        await pods.acquire(stage, "mark", pod="mark", uid="11111111-0000-4000-8000-000000000003", marked=True)
        await eventually(lambda: holders_without(stage, "mark"), "the holder `mark`, whose pod never existed, is gone")
        assert await holders(stage) == {"a"}


async def test_a_pod_of_another_cluster_keeps_its_lease_and_one_that_a_former_replica_saw_loses_it(any_server):
    async with Stage(any_server.url) as stage:
        await stage.konductor.semaphore("s").define(5)
        uid = await pods.new(stage, "seen", labelled=False)
        async with stage.controller():
            await pods.acquire(stage, "runner", pod="runner", uid="11111111-0000-4000-8000-000000000001", ttl_ms=0)
            await pods.acquire(stage, "seen", pod="seen", uid=uid)
            await eventually(lambda: stage.konductor.driver.run(pod_notes.installation_of("etl", uid)), "it is noted")
        await pods.delete(stage, "seen")
        async with stage.controller():
            await only(stage, "runner")
        with Konductor(any_server.url, namespace="etl") as k:
            k.driver.call(AcquireRequest((ObjectKeys("etl", S, "s"),), (5,), "next", owner=Owner()).call("wait"))
            said = str(k.explain("semaphore/s").to_dict())
            assert "its pod is not known in this cluster: only a release ends it" in said
            assert ("force-release s runner" in said, "kubectl -n etl" in said) == (True, False)
            (stuck,) = overview(k.driver.run(read_namespace_snapshot("etl"))).stuck
            assert stuck.text.endswith("no TTL and no known pod of this cluster: runner")


async def test_the_queued_request_of_a_dead_pod_ends(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller():
        await stage.konductor.semaphore("s").define(1)
        await pods.acquire(stage, "laptop")
        uid = await pods.new(stage, "a")
        waiting = asyncio.create_task(pods.acquire(stage, "a", pod="a", uid=uid, wait=True))
        await stage.shown("s", S, waiting=1)
        waiting_as_a_dead_process = stage.konductor.semaphore("s")
        await pods.end(stage, "a", "Failed")
        await stage.shown("s", S, waiting=0)
        assert (await waiting_as_a_dead_process.status()).waiting == 0
        waiting.cancel()
        await asyncio.gather(waiting, return_exceptions=True)


async def test_leases_are_kept_until_the_api_confirms_that_their_pod_is_gone(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller():
        await stage.konductor.semaphore("s").define(2)
        uid = await pods.new(stage, "a")
        await pods.acquire(stage, "a", pod="a", uid=uid)
        await stage.shown("s", S, inUse=1)
        asked: list[kmock.Request] = []

        def refuse(request: kmock.Request) -> int | None:
            if not _reads_a_pod(request):
                return None
            asked.append(request)
            return 503 if len(asked) < 6 else None

        stage.api.refuse = refuse
        await pods.delete(stage, "a")
        await eventually(lambda: asked, "the API was asked")
        assert await holders(stage) == {"a"}
        await only(stage)
        assert len(asked) >= 6


async def test_the_api_is_not_asked_about_a_pod_that_it_has_reported_as_ended(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller():
        await stage.konductor.semaphore("s").define(1)
        uid = await pods.new(stage, "a")
        await pods.acquire(stage, "a", pod="a", uid=uid)
        await stage.shown("s", S, inUse=1)
        stage.api.refuse = lambda request: 503 if _reads_a_pod(request) else None
        await pods.end(stage, "a")
        await only(stage)


def _reads_a_pod(request: kmock.Request) -> bool:
    return request.resource == PODS and request.action is kmock.action.FETCH


@pytest.mark.parametrize("end", ["deleted by force", "failed without its kubelet"])
async def test_a_pod_keeps_its_leases_until_its_keeper_stops(server, monkeypatch, end):
    monkeypatch.setattr(presence, "PRESENCE_TTL", 2_000)
    async with Stage(server.url) as stage, stage.controller():
        await stage.konductor.semaphore("s").define(2)
        keeper = {"name": "konductor-keeper", "state": {"running": {}}}
        uids = {}
        for name in ("works", "dead"):
            uids[name] = await pods.new(stage, name, status={"phase": "Running", "initContainerStatuses": [keeper]})
            await pods.acquire(stage, name, pod=name, uid=uids[name])
        await stage.shown("s", S, inUse=2)

        async def keep():
            while True:
                await stage.konductor.driver.run(presence.show("etl", uids["works"]))
                await asyncio.sleep(0.05)

        keeping = asyncio.create_task(keep())
        for name in uids:
            await (pods.delete(stage, name) if end == "deleted by force" else pods.end(stage, name, "Failed"))
        await only(stage, "works")
        await eventually(lambda: stage.konductor.driver.run(presence.is_gone("etl", uids["works"])), "it is told")
        assert await holders(stage) == {"works"}
        keeping.cancel()
        await only(stage)


async def test_a_controller_that_starts_on_a_full_redis_releases_the_leases_of_ended_pods(fresh_server) -> None:
    server = fresh_server()
    async with Stage(server.url) as stage:
        async with stage.controller():
            await stage.api.apply(S, "s", {"permits": 1})
            await stage.shown("s", S, available=1)
            await pods.acquire(stage, "a", pod="a", uid=await pods.new(stage, "a"), ttl_ms=0)
            await stage.shown("s", S, inUse=1)
        with server.client() as admin:
            admin.config_set("maxmemory", 1)
        await pods.end(stage, "a")
        async with stage.controller():
            await only(stage)
