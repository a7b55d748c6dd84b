"""Pods that succeed arrive once, under an ID that their retries share, and only in the epoch that they worked for."""

import asyncio
from dataclasses import replace
from typing import TYPE_CHECKING

import pytest

from konductor_core.controller.datastore.store import RedisStore
from konductor_core.flows.maintenance import pod_arrivals
from konductor_core.settings.config import Settings
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.identity import Kind
from tests.controller.emulation import pods
from tests.controller.pods.arriving import arrivals, arrived, arriving, quiet, server_time
from tests.controller.stage import Stage, eventually

if TYPE_CHECKING:
    from tests.support.servers import Server

B = Kind.BARRIER
ARRIVE = {B: "arrive-barrier", Kind.WAITGROUP: "done-waitgroup"}
INDEX = "batch.kubernetes.io/job-completion-index"


async def test_a_pod_that_succeeds_is_done_in_its_wait_group_once(server: Server) -> None:
    async with Stage(server.url) as stage, stage.controller():
        group = stage.konductor.waitgroup("g")
        await group.define()
        await group.add(count=2)
        metadata = {"annotations": {"konductor.io/done-waitgroup": "g"}}
        await pods.new(stage, "p", metadata=metadata)
        await pods.end(stage, "p")

        async def is_done() -> bool:
            return (await group.status()).counter == 1

        await eventually(is_done, "one is done")
        assert not (await group.done(pods.uid_of(stage, "p"))).counted


async def test_a_pod_that_succeeds_arrives_at_each_of_its_barriers(server: Server) -> None:
    async with Stage(server.url) as stage, stage.controller():
        for name in ("b", "c"):
            await stage.api.apply(B, name, {"expected": 1})
            await stage.shown(name, phase="Waiting")
        uid = await pods.new(stage, "p", metadata=arriving("b, c"))
        await pods.end(stage, "p")
        for name in ("b", "c"):
            await stage.shown(name, phase="Open")
            assert await arrivals(stage, name) == [uid]


@pytest.mark.parametrize(
    "more, phase, counts",
    [
        ({}, "Failed", False),
        ({"arrive_on": "completion"}, "Failed", True),
        ({"arrive_on": "completion"}, "Succeeded", True),
        ({"arrive_on": "start"}, "Succeeded", False),
        ({"inject": "false"}, "Succeeded", False),
    ],
)
async def test_the_pod_decides_which_end_counts(
    more: dict[str, str],
    phase: str,
    counts: bool,  # noqa: FBT001 - of the table
    any_server: Server,
) -> None:
    async with Stage(any_server.url) as stage, stage.controller() as controller:
        await stage.konductor.barrier("b").define(5)
        uid = await pods.new(stage, "p", metadata=arriving(**more))
        await pods.end(stage, "p", phase)
        if not counts:
            await quiet(stage, controller)
        await arrived(stage, *([uid] if counts else []))


async def test_retries_share_one_arrival_id(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller():
        await stage.konductor.barrier("b").define(9)
        indexed, single, several = [await pods.job(stage, f"j{n}", n) for n in (3, 1, 2)]
        queue = await pods.job(stage, "queue", None)
        uids = {}
        for name, owner, index in (
            *(("i0", indexed, "0"), ("i1", indexed, "1"), ("i1-again", indexed, "1")),
            *(("single", single, None), ("single-again", single, None)),
            *(("s0", several, None), ("s1", several, None), ("queued", queue, None)),
        ):
            metadata = arriving()
            metadata["ownerReferences"] = [owner]
            if index is not None:
                metadata["annotations"][INDEX] = index
            uids[name] = await pods.new(stage, name, metadata=metadata)
            await pods.end(stage, name)
        ids = {"j3/0", "j3/1", "j1", uids["s0"], uids["s1"], uids["queued"]}
        await arrived(stage, *ids)


async def test_another_controller_counts_no_pod_twice(any_server: Server) -> None:
    async with Stage(any_server.url) as stage:
        await stage.konductor.barrier("b").define(3)
        await stage.konductor.barrier("rounds").define(1, cyclic=True)
        owner = await pods.job(stage, "j", 1)
        metadata = {**arriving("b, rounds"), "ownerReferences": [owner]}
        async with stage.controller():
            await pods.new(stage, "p", metadata=metadata)
            await pods.end(stage, "p", finished=await server_time(stage))
            await arrived(stage, "j")
            await eventually(lambda: cycles(stage), "a cycle has opened")
        async with stage.controller() as controller:
            await quiet(stage, controller)
            assert await arrivals(stage) == ["j"]
            status = await stage.konductor.barrier("rounds").status()
            assert (status.last_opened_cycle, status.arrived) == (1, 0)


async def cycles(stage: Stage) -> int:
    return (await stage.konductor.barrier("rounds").status()).last_opened_cycle or 0


async def test_a_deleted_job_does_not_count_twice(any_server: Server) -> None:
    async with Stage(any_server.url) as stage:
        await stage.konductor.barrier("b").define(3)
        owner = await pods.job(stage, "j", 1)
        await stage.konductor.barrier("b").arrive(owner["uid"])
        await pods.new(stage, "p", metadata={**arriving(), "ownerReferences": [owner]})
        await pods.end(stage, "p", finished=await server_time(stage))
        await stage.api._send("DELETE", "/apis/batch/v1/namespaces/etl/jobs/j", None)
        async with stage.controller() as controller:
            await quiet(stage, controller)
            assert await arrivals(stage) == [owner["uid"]]


async def test_pods_that_succeeded_before_their_barrier_was_defined_count(any_server: Server) -> None:
    async with Stage(any_server.url) as stage:
        created = await server_time(stage, -600)
        await stage.api.apply(B, "b", {"expected": 1}, creationTimestamp=created)
        uid = await pods.new(stage, "p", metadata=arriving())
        await pods.end(stage, "p", finished=await server_time(stage, -300))
        async with stage.controller():
            await stage.shown("b", phase="Open")
            assert await arrivals(stage) == [uid]


async def test_a_pod_that_ended_before_a_reset_does_not_arrive_in_the_new_epoch(any_server: Server) -> None:
    async with Stage(any_server.url) as stage:
        await stage.api.apply(B, "b", {"expected": 1}, creationTimestamp=await server_time(stage, -600))
        async with stage.controller():
            await stage.shown("b", phase="Waiting")
        await pods.new(stage, "old", metadata=arriving())
        await pods.end(stage, "old", finished=await server_time(stage, -60))
        await stage.konductor.barrier("b").reset()
        async with stage.controller() as controller:
            await quiet(stage, controller)
            assert await arrivals(stage) == []


async def test_a_pod_that_ended_before_its_barrier_was_created_again_does_not_arrive_there(any_server: Server) -> None:
    async with Stage(any_server.url) as stage:
        await pods.new(stage, "old", metadata=arriving())
        await pods.end(stage, "old", finished=await server_time(stage, -60))
        await stage.api.apply(B, "b", {"expected": 1}, creationTimestamp=await server_time(stage))
        async with stage.controller() as controller:
            await stage.shown("b", phase="Waiting")
            await quiet(stage, controller)
            assert await arrivals(stage) == []


async def test_a_pod_arrives_when_its_barrier_is_created_later(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller() as controller:
        uid = await pods.new(stage, "p", metadata=arriving())
        await pods.end(stage, "p")
        await quiet(stage, controller)
        await stage.konductor.barrier("b").define(1)
        await eventually(lambda: has(stage, uid), "it has arrived")


async def has(stage: Stage, uid: str) -> bool:
    return await arrivals(stage) == [uid]


async def test_an_arrival_that_cannot_count_is_reported_on_the_pod(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller():
        await stage.konductor.barrier("b").define(2, timeout="100ms")
        await stage.shown("b", phase="Failed")
        await pods.new(stage, "p", metadata=arriving())
        await pods.end(stage, "p")
        await pods.new(stage, "q", metadata=arriving(arrive_on="sucess"))
        await pods.end(stage, "q")
        await eventually(lambda: stage.api.events("p") and stage.api.events("q"), "both have an Event")
        (failed,), (odd,) = stage.api.events("p"), stage.api.events("q")
        assert failed["reason"] == odd["reason"] == "NotCounted"
        assert "barrier/b has failed: timeout with 0/2 arrived" in failed["message"]
        assert "sucess" in odd["message"]


@pytest.mark.parametrize(
    "barrier, message",
    [
        ("b", "barrier/b does not exist yet: apply its manifest, or correct the name"),
        ("barrier/b", "write b in place of barrier/b, which is read as a key of a barrier named barrier"),
    ],
)
async def test_a_barrier_that_does_not_exist_is_reported_on_the_pod(
    any_server: Server, monkeypatch: pytest.MonkeyPatch, barrier: str, message: str
) -> None:
    monkeypatch.setattr("konductor_core.controller.pods.arrivals.counting.RETRY_INTERVAL_S", 0.1)
    async with Stage(any_server.url) as stage, stage.controller():
        await pods.new(stage, "p", metadata=arriving(barrier))
        await pods.end(stage, "p")
        await eventually(lambda: stage.api.events("p"), "the pod has an Event")
        (event,) = stage.api.events("p")
        assert event["message"] == message


async def test_a_pod_that_is_no_member_of_its_wait_group_is_told_what_to_do(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller():
        await stage.konductor.waitgroup("w").define()
        await pods.new(stage, "p", metadata={"annotations": {"konductor.io/done-waitgroup": "w"}})
        await pods.end(stage, "p")
        await eventually(lambda: stage.api.events("p"), "the pod has an Event")
        assert "(0 in all are not done): add members before they can be done" in stage.api.events("p")[0]["message"]


async def test_two_active_controllers_count_a_pod_once_even_if_it_opened_a_cycle(any_server: Server) -> None:
    settings = Settings.load({"redis_url": any_server.url}, {"HOSTNAME": "h"})
    async with RedisStore(settings) as one, RedisStore(settings) as two, Stage(any_server.url) as stage:
        await stage.konductor.barrier("rounds").define(1, cyclic=True)
        key = ObjectKeys("etl", B, "rounds")
        await asyncio.gather(*(store.run(pod_arrivals.arrive_once(key, "uid", "pod/uid")) for store in (one, two)))
        status = await stage.konductor.barrier("rounds").status()
        assert (status.last_opened_cycle, status.arrived) == (1, 0)


@pytest.mark.parametrize("kind, spec", [(B, {"expected": 2}), (Kind.WAITGROUP, {})])
async def test_an_arrival_for_a_pod_waits_for_the_replicas(fresh_server, kind, spec):
    master, replica = fresh_server(tcp=True, options={"repl-diskless-sync-delay": "0"}), fresh_server()
    with replica.client() as client:
        client.replicaof("127.0.0.1", str(master.port))

    def waits():
        with master.client() as client:
            return client.info("commandstats").get("cmdstat_wait", {}).get("calls", 0)

    async with Stage(master.url) as stage:
        settings = stage.settings()
        stage.settings = lambda: replace(settings, redis=settings.redis._replace(min_replicas=1))
        async with stage.controller():
            await stage.api.apply(kind, "b", spec)
            await stage.shown("b", kind, observedGeneration=1)
            if kind is Kind.WAITGROUP:
                await stage.konductor.waitgroup("b").add()
            await pods.new(stage, "p", metadata={"annotations": {f"konductor.io/{ARRIVE[kind]}": "b"}})
            before = waits()
            await pods.end(stage, "p")
            await eventually(lambda: waits() > before, "the controller waits for the replica")
