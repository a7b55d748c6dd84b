"""A pod whose scheduling gate guards nothing in Redis starts on any replica, whatever has become of Redis."""

import asyncio
from types import SimpleNamespace

import pytest

from konductor_core.controller.pods.reporting import redis_outage
from konductor_core.controller.pods.waiting.wait_for import record_collector
from konductor_core.controller.pods.waiting.wait_for.evaluator import RETRY_SECONDS
from konductor_core.errors import WaitTimeout
from konductor_core.values.identity import ObjectRef
from tests.controller.wiring.gated import is_gated
from tests.controller.wiring.replica import Replica, _without_sockets
from tests.controller.wiring.waiting.revisions import SOON, create, owned_by, revision
from tests.controller.wiring.waiting.shop import GATED, database, job, starts

__all__ = ["_without_sockets"]

pytestmark = pytest.mark.skipping_loop

NEED_REDIS = [
    {"wait_for": "job/migrate, gate/g"},
    {"wait_barrier": "b", "wait_mode": "schedule"},
    {"acquire_mutex": "m", "wait_mode": "schedule"},
    {"acquire_mutex": "m", "sidecar": "false"},
]


async def in_outage(world):
    replica = Replica(world)
    world.store.is_down, replica.controller.redis_check.outage = True, "Redis is away"
    return await replica.stand_by()


def events(world, name="p"):
    return [(each["reason"], each["message"]) for each in world.events() if each["involvedObject"]["name"] == name]


@pytest.mark.parametrize("in_pod", [{}, {"acquire_mutex": "m", "wait_barrier": "b"}], ids=str)
async def test_a_pod_is_judged_told_and_remembered_without_redis_or_a_leader(world, in_pod):
    await in_outage(world)
    replica, waits = revision(world, "Deployment", 1), {"wait_for": "job/migrate, deployment/db", **in_pod}
    assert not await starts(world, "p", replica, **waits)
    await job(world, "Complete")
    assert is_gated(world)
    await database(world, is_ready=True)
    await job(world, None)
    assert not is_gated(world)
    assert await starts(world, "replacement", replica, **waits)
    assert ({reason for reason, _ in events(world)}, world.store.flows) == ({"Waiting"}, 0)


@pytest.mark.parametrize("annotations", NEED_REDIS, ids=str)
async def test_a_pod_that_needs_redis_stays_and_is_told_so_once_by_all_replicas(world, annotations):
    for _ in range(2):
        await in_outage(world)
    await job(world, "Complete")
    assert not await starts(world, **annotations)
    await world.wait(3 * redis_outage.CHECK_INTERVAL_S)
    ((reason, message),) = events(world)
    assert (reason, "cannot reach Redis" in message, is_gated(world)) == ("RedisUnavailable", True, True)


async def test_a_job_that_comes_and_goes_during_an_outage_counts_for_a_pod_that_needs_redis(world):
    replica = await in_outage(world)
    world.handle("mutex/m").define()
    await starts(world, acquire_mutex="m", sidecar="false")
    await job(world, "Complete", None)
    await world.wait(600)
    world.store.is_down = False
    world.start(replica.controller.leader)
    await world.wait(SOON)
    assert not is_gated(world)


async def test_pods_that_wait_for_a_frozen_redis_delay_no_other(world, monkeypatch):
    await Replica(world).lead()
    await job(world, "Complete")
    monkeypatch.setattr(world.store, "run", lambda _: asyncio.Event().wait())
    for number in range(20):
        world.add_pod(f"frozen-{number}", GATED, phase="Pending", wait_for="gate/g")
    assert await starts(world)


async def test_a_failure_whose_cause_only_redis_knows_meets_no_condition_until_redis_is_back(world):
    replica = await in_outage(world)
    gave_up = {"name": "konductor-wait", "state": {"terminated": {"exitCode": WaitTimeout.exit_code}}}
    status = {"status": {"initContainerStatuses": [gave_up]}}
    world.add_pod("migrate-1", owned_by("Job", "migrate"), status, phase="Failed", wait_barrier="b")
    await job(world, "Failed", wait_barrier="b")
    assert not await starts(world, wait_for="job/migrate=Failed")
    assert "Redis is needed" in events(world)[0][1]
    world.store.is_down, replica.controller.redis_check.outage = False, ""
    await world.wait(RETRY_SECONDS + SOON)
    assert not is_gated(world)


async def test_the_timeout_of_a_cron_job_needs_no_redis(world):
    await in_outage(world)
    create(world, ObjectRef("Job", "etl", "load"), owned_by("CronJob", "nightly"))
    await starts(world, "p", owned_by("Job", "load"), wait_timeout="1m")
    await world.wait(60)
    assert (world.pod("p")["status"]["phase"], events(world)[-1][0]) == ("Failed", "WaitTimedOut")


async def test_two_replicas_write_each_event_once_and_the_standby_leaves_a_quick_pod_to_the_leader(world):
    await Replica(world).lead()
    await Replica(world).stand_by()
    await starts(world)
    for state in ("Running", "Failed", "Running", "Complete"):
        await job(world, state)
    assert [reason for reason, _ in events(world)] == ["Waiting", "Waiting", "WaitBlocked", "Waiting"]
    await world.wait(2 * record_collector.COLLECTION_DELAY_SECONDS)
    world.api.calls.clear()
    assert await starts(world, "quick")
    assert world.api.calls == ["list Job", "patch Pod"]


async def test_a_replica_whose_claim_is_refused_removes_no_gate(world):
    controller = Replica(world).controller
    world.start(controller.pods.attempt_cache)
    world.start(SimpleNamespace(run=lambda: controller.ownership.unless_refused(controller._work_without_redis)))
    await job(world, "Complete")
    assert await starts(world, "unknown")
    controller.ownership._decide("Redis belongs to another cluster")
    assert not await starts(world, "refused")
    controller.ownership._decide("")
    await world.wait(SOON)
    assert not is_gated(world, "refused")
