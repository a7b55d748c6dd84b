"""The controller keeps the leases of holds between pods, reclaims members, and acts on `onConflict`."""

import asyncio

import pytest

from konductor_core.flows.acquisition import permits
from konductor_core.pods.annotations import STOPPED
from konductor_core.values.holds import job_holder
from konductor_core.values.identity import Kind
from konductor_core.values.members import JOB_STAMP, JobStamp
from konductor_core.values.process import Owner
from tests.controller.emulation import pods
from tests.controller.emulation.api import JOBS, PODS, Api
from tests.controller.pods.holders import M, holding, member
from tests.controller.stage import Stage, eventually

JOB = "/apis/batch/v1/namespaces/etl/jobs/load"


async def test_each_member_is_reclaimed_when_its_pod_has_ended(any_server):
    async with Stage(any_server.url) as stage, stage.controller():
        await stage.konductor.mutex("m").define()
        for name in ("a", "b"):
            await member(stage, name, "both")
        await pods.end(stage, "a")
        await holding(stage, {"both": ["b"]})
        await pods.delete(stage, "b")
        await holding(stage, {})


@pytest.mark.parametrize(
    "method,change",
    [
        ("PATCH", {"status": {"conditions": [{"type": "Failed", "status": "True"}]}}),
        ("PATCH", {"spec": {"suspend": True}}),
        ("DELETE", None),
    ],
)
async def test_a_job_keeps_its_lease_between_pods_until_it_makes_no_more(any_server, method, change):
    async with Stage(any_server.url) as stage, stage.controller():
        await stage.konductor.mutex("m").define()
        holder = job_holder("load", (await pods.job(stage, "load", 2))["uid"])
        await member(stage, "a", holder, is_hold=True)
        await pods.end(stage, "a")
        await holding(stage, {holder: []})
        await stage.api._send(method, JOB, change)
        await holding(stage, {})


async def test_a_hold_ends_if_its_job_is_deleted_between_the_list_of_jobs_and_their_watch(any_server, monkeypatch):
    async def watch_after_the_deletion(api, request):
        if request.resource == JOBS:
            has_listed.set()
            await is_deleted.wait()
        async for event in serve_watch(api, request):
            yield event

    has_listed, is_deleted, serve_watch = asyncio.Event(), asyncio.Event(), Api._serve_watch
    monkeypatch.setattr(Api, "_serve_watch", watch_after_the_deletion)
    async with Stage(any_server.url) as stage, stage.controller():
        await stage.konductor.mutex("m").define()
        holder = job_holder("load", (await pods.job(stage, "load", 2))["uid"])
        await member(stage, "a", holder, is_hold=True)
        await pods.end(stage, "a")
        await holding(stage, {holder: []})
        await eventually(has_listed.is_set, "the controller has listed the Jobs")
        await stage.api._send("DELETE", JOB, None)
        is_deleted.set()
        await holding(stage, {})


async def test_the_next_controller_renews_a_hold_and_ends_it_when_its_barrier_opens(any_server):
    async with Stage(any_server.url) as stage:
        mutex, holder = stage.konductor.mutex("m"), "barrier/tested/r1"
        async with stage.controller():
            await mutex.define()
            await stage.konductor.barrier("tested").define(1, timeout="1h", keyed=True)
            await member(stage, "a", holder, is_hold=True)
            await pods.end(stage, "a")
            await holding(stage, {holder: []})
        before = (await mutex.status()).first

        async def is_renewed():
            return (await mutex.status()).first.expires_ms > before.expires_ms

        async with stage.controller():
            await eventually(is_renewed, "it is renewed")
            await stage.konductor.barrier("tested", key="r1").arrive("test")
            await holding(stage, {})


async def test_a_hold_in_the_name_of_an_uninvited_namespace_is_given_up(any_server):
    async with Stage(any_server.url) as stage, stage.controller():
        await stage.konductor.mutex("m").define()
        request = permits.AcquireRequest((M,), (1,), "@other/barrier/b", owner=Owner(), is_hold=True)
        (hold,) = await stage.konductor.driver.run(permits.acquire(request, 0))
        await stage.konductor.driver.run(permits.release(M, hold.holder, member=hold.member))
        await holding(stage, {})


@pytest.mark.parametrize("annotations", [{"konductor.io/acquire-mutex": "m"}, {}], ids=["annotated", "by itself"])
async def test_replace_deletes_a_pod_that_holds_by_its_annotation(any_server, annotations):
    async with Stage(any_server.url) as stage, stage.controller() as controller:
        mutex, marks = stage.konductor.mutex("m"), []
        await mutex.define(on_conflict="Replace")
        await member(stage, "old", "old", annotations=annotations)
        await stage.shown("m", Kind.MUTEX, holder="old")
        patch = controller.api.patch
        controller.api.patch = lambda key, change, **more: marks.append(change) or patch(key, change, **more)
        newer = asyncio.create_task(mutex.lock(holder="new"))
        await eventually(
            lambda: any(each["reason"] == "Superseded" for each in stage.api.events("m")), "it is reported"
        )
        if not annotations:
            assert stage.api.get_object(PODS, "etl", "old")
            await pods.end(stage, "old")
        assert (await newer).holder == "new"
        told = [each["message"] for each in stage.api.events("old")]
        assert told == (["is superseded at mutex/m by new, and being deleted"] if annotations else [])
        assert (STOPPED in str(marks)) == bool(annotations)


async def test_an_unscheduled_pod_that_loses_is_scheduled_so_that_it_can_exit_with_7(any_server):
    def is_gated(name):
        return bool(stage.api.get_object(PODS, "etl", name)["spec"]["schedulingGates"])

    async with Stage(any_server.url) as stage, stage.controller():
        await stage.konductor.mutex("m").define(on_conflict="KeepNewest")
        await member(stage, "first", "first", job=JobStamp("first", 1_000))
        for name, time_ms in (("older", 2_000), ("newer", 3_000)):
            acquire = {"name": "konductor-acquire", "env": [{"name": JOB_STAMP, "value": str(JobStamp(name, time_ms))}]}
            spec = {"schedulingGates": [{"name": "konductor.io/wait"}], "initContainers": [acquire]}
            annotations = {"konductor.io/acquire-mutex": "m", "konductor.io/wait-mode": "schedule"}
            await pods.new(stage, name, "Pending", metadata={"annotations": annotations}, spec=spec)
            await stage.shown("m", Kind.MUTEX, newest=name)
        await eventually(lambda: not is_gated("older"), "the loser is scheduled")
        assert is_gated("newer")
        assert [each.holder for each in (await stage.konductor.mutex("m").status()).waiters] == ["newer"]
