"""A pod that has lost its lease is told so and stopped as it asks, whether or not its keeper reports the loss."""

import pytest

from konductor_core.flows.acquisition import leases
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.identity import Kind
from konductor_core.values.process import Owner
from tests.controller.emulation import pods
from tests.controller.pods.holders import WAITS, S, exists, expire, holder, states, told
from tests.controller.stage import Stage, eventually


@pytest.mark.parametrize(
    "on_lost, policy, is_deleted",
    [
        ("delete-pod", "Never", True),
        ("continue", "Always", False),
        ("signal", "Never", False),
        ("signal", "OnFailure", True),
        ("signal", "Always", True),
    ],
)
async def test_a_reported_loss_deletes_the_pod_unless_it_may_go_on_or_the_signal_ends_it(
    server, on_lost, policy, is_deleted
):
    async with Stage(server.url) as stage, stage.controller():
        await stage.konductor.semaphore("s").define(1)
        uid = await holder(stage, on_lost, policy=policy)
        await stage.konductor.driver.run(leases.report_lost(S, "p", 7, leases.lost_detail("it has ended", uid)))
        message = await told(stage)
        assert message.startswith("lost its lease of semaphore/s")
        assert ("is being deleted" in message) == is_deleted
        await eventually(lambda: exists(stage) != is_deleted, "the pod is deleted or stays")


async def test_a_pod_that_is_deleted_for_its_loss_is_marked_so_that_it_does_not_arrive(any_server):
    async with Stage(any_server.url) as stage, stage.controller() as controller:
        await stage.konductor.semaphore("s").define(1)
        uid = await holder(stage, "delete-pod")
        arriving = {"metadata": {"annotations": {"konductor.io/arrive-barrier": "b"}}}
        await stage.api._send("PATCH", "/api/v1/namespaces/etl/pods/p", arriving)
        await eventually(lambda: uid in controller.pods.attempt_cache.pods.items, "it is a participant")
        await stage.konductor.semaphore("s").force_release("p")
        await eventually(lambda: controller.pods.attempt_cache.pods.items[uid].gone, "it is deleted")
        assert controller.pods.attempt_cache.pods.items[uid].lost_lease


@pytest.mark.parametrize("end", ["expiry", "force", "reset", "deletion"])
@pytest.mark.parametrize("on_lost", ["delete-pod", "signal"])
async def test_a_pod_whose_keeper_is_down_is_deleted_when_its_lease_ends(server, on_lost, end):
    async with Stage(server.url) as stage, stage.controller():
        semaphore = stage.konductor.semaphore("s")
        await semaphore.define(1)
        await holder(stage, on_lost, status=states(WAITS))
        if end == "expiry":
            await expire(stage)
        elif end == "force":
            await semaphore.force_release("p")
        elif end == "reset":
            await semaphore.reset()
        else:
            await semaphore.delete()
            await semaphore.define(1)
        await eventually(lambda: not exists(stage), "the pod is deleted")


async def test_the_expiry_of_a_keys_lease_concerns_only_the_pod_of_that_key(server):
    async with Stage(server.url) as stage, stage.controller():
        await stage.konductor.semaphore("s").define(1, keyed=True)
        for name in ("first", "second"):
            await holder(stage, "delete-pod", name=name, keys=ObjectKeys("etl", Kind.SEMAPHORE, "s", name[0]))
        await expire(stage, "first", "f")
        await eventually(lambda: not exists(stage, "first"), "the pod is deleted")
        assert exists(stage, "second")


async def test_a_pod_is_deleted_if_its_keeper_dies_after_the_loss(server):
    async with Stage(server.url) as stage, stage.controller():
        await stage.konductor.semaphore("s").define(1)
        await holder(stage, "signal")
        await expire(stage)
        assert "deleted" not in await told(stage)
        await stage.api._send("PATCH", "/api/v1/namespaces/etl/pods/p", {"status": states(WAITS)})
        await eventually(lambda: not exists(stage), "the pod is deleted")


async def test_a_pod_that_goes_on_without_its_lease_is_counted_until_it_ends(server):
    metric = 'konductor_pods_without_lease{namespace="etl"} 1.0'
    async with Stage(server.url) as stage, stage.controller() as controller:
        await stage.konductor.semaphore("s").define(1)
        await holder(stage, "continue", status=states(WAITS))
        await expire(stage)
        assert "it works on" in await told(stage)
        assert metric in (await stage.get(controller, "/metrics"))[1]
        await pods.end(stage, "p")
        await eventually(lambda: metric not in controller.metrics_text().decode(), "it is not counted")


@pytest.mark.parametrize("what", ["released", "of its program", "before its start", "of its predecessor"])
async def test_other_ends_of_leases_are_no_losses(server, what):
    async with Stage(server.url) as stage, stage.controller():
        semaphore = stage.konductor.semaphore("s")
        await semaphore.define(3)
        if what == "of its predecessor":
            await pods.acquire(stage, "p", ttl_ms=1)
            await eventually(lambda: stage.api.events("s"), "it has expired")
        status = {"phase": "Pending"} if what == "before its start" else states(WAITS)
        uid = await holder(stage, "delete-pod", status=status)
        if what == "released":
            await stage.konductor.as_pod(owner=Owner("p", uid)).permits("semaphore/s").release("p")
        elif what == "of its program":
            await pods.acquire(stage, "p/0123456789", pod="p", uid=uid)
            await stage.shown("s", Kind.SEMAPHORE, inUse=2)
            await expire(stage, "p/0123456789")
        elif what == "before its start":
            await expire(stage)
        await holder(stage, "delete-pod", name="later")
        await expire(stage, "later")
        await eventually(lambda: not exists(stage, "later"), "a later loss is acted on")
        assert (exists(stage), stage.api.events("p")) == (True, [])
