"""The controller writes to Redis what the Jobs' own status says. tests/core/rules has the rules."""

import pytest

from konductor_core.flows.opening import barriers
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.participants import participant_of
from tests.controller.emulation import pods, workloads
from tests.controller.emulation.jobs import Job
from tests.controller.observability.reports import told
from tests.controller.pods.arriving import B, arrived, defined, quiet
from tests.controller.stage import Stage, eventually
from tests.support.tiers import extended


async def arrive(stage, job, slot):
    """Arrive as the pod itself does, and return its ID."""
    name = job.running[slot]
    own, its_job = (name, pods.uid_of(stage, name)), (job.name, job.owner["uid"])
    participant = participant_of(own, its_job, work=job.name, index="", is_pool=job.size > 1, given="")
    await stage.konductor.driver.run(barriers.arrive(ObjectKeys("etl", B, "b"), participant, 0))
    return participant.id


@pytest.mark.parametrize("size, indexed", [(2, False), extended(2, True), extended(1, False)])  # noqa: FBT003
async def test_a_complete_job_whose_pods_nobody_has_seen_arrives_once(any_server, size, indexed):
    async with Stage(any_server.url) as stage:
        async with stage.controller() as controller:
            await defined(stage, expected=9)
            job = await Job(stage, "j", size, indexed=indexed, arrive_barrier="b").create()
            if size > 1:
                await job.succeed(0)
                await stage.shown("b", arrived=1)
        await job.succeed(size - 1)
        for name in job.pods:
            await pods.delete(stage, name)
        for _ in range(2):
            async with stage.controller() as controller:
                await eventually(lambda: any(controller.pods.arrivals._by_status.values()), "its status is counted")
                assert (await stage.konductor.barrier("b").status()).arrived == size


async def test_a_job_that_is_deleted_in_mid_work_fails_its_barrier(any_server, monkeypatch):
    monkeypatch.setattr("konductor_core.rules.arrivals.outcomes.REPLACEMENT_MS", 0)
    async with Stage(any_server.url) as stage, stage.controller() as controller:
        await defined(stage, expected=1, onFailure="Fail")
        job = await Job(stage, "j", arrive_barrier="b").create()
        await stage.shown("b", missing=[{"id": "j", "name": "j"}])
        await eventually(
            lambda: controller.pods.attempt_cache.jobs, "the Job is known: no webhook leaves its tombstone here"
        )
        await job.suspend()
        await workloads.remove_job(stage, "j")
        await eventually(lambda: told(stage, "b", "CannotOpen"), "it has an Event")
        assert "job/j was deleted" in (await stage.konductor.barrier("b").status()).reason


async def test_a_repeated_job_has_not_arrived_until_it_succeeds_even_if_it_does_not_arrive_itself(any_server):
    async with Stage(any_server.url) as stage, stage.controller():
        await defined(stage, expected=2)
        gang = {"arrive_barrier": "b", "wait_barrier": "b", "arrive_on": "start"}
        job = await Job(stage, "j", **gang).create()
        await arrive(stage, job, 0)
        await job.succeed(0)
        await job.delete()
        job = await Job(stage, "j", **gang).create()
        await arrived(stage)
        await job.succeed(0)
        await arrived(stage, "j")


async def test_a_pod_without_an_index_that_fails_after_its_own_arrival_leaves_its_place_to_the_next(any_server):
    async with Stage(any_server.url) as stage, stage.controller() as controller:
        await defined(stage, expected=3)
        job = await Job(stage, "j", 2, arrive_barrier="b", arrive_on="start").create()
        ids = [await arrive(stage, job, slot) for slot in (0, 1)]
        await job.crash(0)
        await arrived(stage, ids[1])
        await job.evict(1, counted=True)
        await quiet(stage, controller)
        await arrived(stage, ids[1])
