"""Pods that hold in a shared namespace: their ends, their scheduling gates and their lost leases."""

import asyncio
from functools import partial

import pytest

from konductor_core.controller.pods.releasing.reclaim import LeaseReclaimer
from konductor_core.errors import WouldBlock
from konductor_core.flows.acquisition import leases
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.identity import Kind
from tests.controller.emulation import pods
from tests.controller.emulation.api import PODS
from tests.controller.emulation.sharing import S, guest, share, shown, until_shown, warehouse
from tests.controller.pods.gated import GATE
from tests.controller.pods.holders import exists, states, told
from tests.controller.stage import Stage, eventually

ASKS = {"konductor.io/acquire-namespace": "warehouse", "konductor.io/acquire-semaphore": "s"}


async def checked(stage, *living):
    """Wait until the controller has released the lease of a pod that it never saw, and assert that these are left."""
    await pods.acquire(stage, "gone", pod="gone", uid="no-such-uid", keys=S, marked=True)

    async def is_released():
        status = await stage.konductor.in_namespace("warehouse").semaphore("s").status()
        return "gone" not in {each.holder for each in status.holders}

    await eventually(is_released, "the lease without a pod is released")
    await until_shown(stage, *living)


@pytest.fixture(autouse=True)
def _frequent_sweeps(monkeypatch):
    monkeypatch.setattr(
        "konductor_core.controller.pods.parts.LeaseReclaimer", partial(LeaseReclaimer, sweep_interval=0.5)
    )


@pytest.mark.parametrize("labelled", [True, False])
async def test_of_pods_with_one_name_only_the_one_that_ends_loses_its_lease(server, labelled):
    async with Stage(server.url) as stage, stage.controller():
        await warehouse(stage)
        await until_shown(stage)
        for namespace in ("etl", "team-b"):
            await guest(stage, namespace, labelled=labelled)
        await pods.new(stage, "p", "Succeeded", namespace="warehouse")
        await checked(stage, "@etl/p", "@team-b/p")
        status = stage.api.status(Kind.SEMAPHORE, "s", "warehouse")
        assert {(each["namespace"], each["pod"]) for each in status["holders"]} == {("etl", "p"), ("team-b", "p")}
        assert status["namespaces"] == [{"namespace": each, "inUse": 1, "waiting": 0} for each in ("etl", "team-b")]
        await pods.delete(stage, "p", "team-b")
        await until_shown(stage, "@etl/p")


@pytest.mark.parametrize("labelled", [True, False])
async def test_a_guest_with_a_client_that_names_no_namespace_is_found_by_its_uid(any_server, labelled):
    async with Stage(any_server.url) as stage, stage.controller():
        await warehouse(stage, permits=2)
        await until_shown(stage)
        uids = {name: await pods.new(stage, name, labelled=labelled) for name in "pq"}
        await pods.acquire(stage, "p", pod="p", uid=uids["p"], keys=S)
        await checked(stage, "p")
        other = await pods.acquire(stage, "other", keys=S)
        waiting = asyncio.create_task(pods.acquire(stage, "q", pod="q", uid=uids["q"], keys=S, wait=True))
        await eventually(lambda: stage.api.status(Kind.SEMAPHORE, "s", "warehouse")["waiting"], "it waits")
        await pods.end(stage, "p")
        assert (await asyncio.wait_for(waiting, 60)).token > other.token


async def test_after_a_restore_guests_keep_their_leases_until_their_pods_are_seen_to_end(fresh_server):
    server = fresh_server()
    async with Stage(server.url) as stage:
        async with stage.controller():
            await warehouse(stage, maxPerNamespace=1)
            await until_shown(stage)
            for namespace in ("etl", "team-b"):
                await guest(stage, namespace)
            await until_shown(stage, "@etl/p", "@team-b/p")
        with server.client() as admin:
            admin.flushall()
        async with stage.controller() as controller:
            await eventually(lambda: controller.cache.synced, "it has seen the pods")
            await pods.delete(stage, "p", "team-b")
            await until_shown(stage, "@etl/p")
            await checked(stage, "@etl/p")
            with pytest.raises(WouldBlock, match="1/1 by this namespace"):
                await pods.acquire(stage, "@etl/q", keys=S)


async def test_a_guest_keeps_its_lease_when_its_namespace_is_not_shared_any_more(any_server):
    async with Stage(any_server.url) as stage:
        async with stage.controller():
            await warehouse(stage)
            await until_shown(stage)
            await guest(stage, "etl", labelled=False)
            await guest(stage, "team-b")
        await share(stage, None)
        await pods.delete(stage, "p", "team-b")
        async with stage.controller():
            await checked(stage, "@etl/p")


async def gated(stage, namespace, name, **more):
    annotations = {**ASKS, "konductor.io/wait-mode": "schedule", **more}
    metadata = {"annotations": annotations, "creationTimestamp": "2020-01-01T00:00:00Z"}
    spec = {"schedulingGates": [{"name": GATE}]}
    return await pods.new(stage, name, "Pending", namespace=namespace, metadata=metadata, spec=spec)


def is_gated(stage, namespace, name):
    return bool(stage.api.get_object(PODS, namespace, name)["spec"]["schedulingGates"])


async def test_unscheduled_guests_share_the_queue_and_pass_a_team_at_its_cap(any_server):
    async with Stage(any_server.url) as stage, stage.controller():
        await warehouse(stage, maxPerNamespace=1)
        await until_shown(stage)
        for namespace, name in (("etl", "a"), ("etl", "b"), ("team-b", "a")):
            await gated(stage, namespace, name)
        await until_shown(stage, "@etl/a", "@team-b/a")
        await eventually(lambda: not is_gated(stage, "team-b", "a"), "the other team's pod is scheduled")
        assert is_gated(stage, "etl", "b")
        await pods.delete(stage, "a")
        await eventually(lambda: not is_gated(stage, "etl", "b"), "the team's next pod is scheduled")
        await until_shown(stage, "@etl/b", "@team-b/a")


async def test_an_unscheduled_guest_waits_in_its_own_namespace(any_server):
    async with Stage(any_server.url) as stage, stage.controller():
        await warehouse(stage)
        await stage.api.apply(Kind.BARRIER, "b", {"expected": 1})
        await gated(stage, "etl", "a", **{"konductor.io/wait-barrier": "b"})
        await stage.shown("b", waiting=1)
        assert not shown(stage)
        await stage.konductor.barrier("b").arrive("x")
        await until_shown(stage, "@etl/a")


async def test_the_controller_asks_for_no_pod_that_is_not_invited(any_server):
    async with Stage(any_server.url) as stage, stage.controller():
        await warehouse(stage, None)
        await until_shown(stage)
        await gated(stage, "etl", "a")
        await eventually(lambda: stage.api.events("a"), "there is an Event")
        assert "namespace warehouse is not shared with etl; have an" in stage.api.events("a")[0]["message"]
        assert is_gated(stage, "etl", "a")
        assert not shown(stage)
        await share(stage, "etl")
        await until_shown(stage, "@etl/a")


async def relying(stage, name):
    """Create a guest that is deleted when it loses its lease, and return its uid."""
    metadata = {"annotations": {**ASKS, "konductor.io/on-lost": "delete-pod"}}
    return await guest(stage, "etl", name, metadata=metadata, status=states())


async def test_a_guest_that_loses_its_lease_is_stopped(any_server):
    async with Stage(any_server.url) as stage, stage.controller():
        await warehouse(stage)
        await until_shown(stage)
        await relying(stage, "p")
        await until_shown(stage, "@etl/p")
        await stage.konductor.in_namespace("warehouse").semaphore("s").force_release("@etl/p")
        assert "lost its lease of warehouse/semaphore/s" in await told(stage)
        await eventually(lambda: not exists(stage), "it is deleted")


async def test_a_guest_cannot_stop_the_pod_of_another_by_a_lease_in_its_own_namespace(any_server, caplog):
    async with Stage(any_server.url) as stage, stage.controller():
        await warehouse(stage)
        await stage.api.apply(Kind.SEMAPHORE, "s", {"permits": 1}, namespace="team-b")
        await until_shown(stage)
        uid, own = await relying(stage, "p"), ObjectKeys("team-b", Kind.SEMAPHORE, "s")
        await eventually(lambda: stage.api.status(Kind.SEMAPHORE, "s", "team-b"), "its own semaphore exists")
        hold = await pods.acquire(stage, "@etl/p", pod="p", uid=uid, keys=own)
        await eventually(lambda: stage.api.status(Kind.SEMAPHORE, "s", "team-b").get("holders"), "it is shown")
        await stage.konductor.in_namespace("team-b").semaphore("s").force_release("@etl/p")
        await stage.konductor.driver.run(leases.report_lost(own, "@etl/p", hold.token, leases.lost_detail("x", uid)))
        await eventually(lambda: "ignored a report" in caplog.text or not exists(stage), "the report is read")
        assert exists(stage)
        assert not stage.api.events("p")
