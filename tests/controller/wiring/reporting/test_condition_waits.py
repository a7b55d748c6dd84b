"""The series from which the alerts on `wait-for` are made, under a whole replica."""

import pytest

from konductor_core.controller.observability import condition_waits
from konductor_core.pods.annotations import STOPPED, SUPERSEDED
from tests.controller.wiring.replica import Replica, _without_sockets
from tests.controller.wiring.reporting.wait_metric import samples, states
from tests.controller.wiring.waiting.revisions import owned_by
from tests.controller.wiring.waiting.shop import database, job, starts

__all__ = ["_without_sockets"]

pytestmark = pytest.mark.skipping_loop

PENDING = {"status": {"ready": 0}}
SUSPENDED = {"spec": {"suspend": True}, "status": {"ready": 0, "active": 0}}


async def waiting_job(world, name, wait_for):
    await job(world, "Running", name=name, patch=PENDING)
    assert not await starts(world, f"{name}-1", owned_by("Job", name), wait_for=wait_for)


@pytest.mark.parametrize("condition", ["job/migrate", "job[a=b]"])
@pytest.mark.parametrize(
    "state, patch, expected",
    [
        ("Failed", {}, ["failed"]),
        ("Running", PENDING, ["stalled"]),
        ("Running", {}, ["ordinary"]),
        ("Running", SUSPENDED, ["ordinary"]),
        ("Complete", {}, []),
    ],
)
async def test_the_state_of_a_wait_for_a_job(world, condition, state, patch, expected):
    replica = await Replica(world).lead()
    await job(world, state, labels={"a": "b"}, patch=patch)
    await starts(world, wait_for=condition)
    assert [*states(replica).values()] == expected


async def test_the_oldest_pod_of_an_app_counts_until_its_wait_ends(world):
    replica = await Replica(world).lead()
    await database(world, is_ready=False)
    for name in "pq":
        await starts(world, name, {"spec": {"restartPolicy": "Always"}}, wait_for="deployment/db")
        await world.wait(50)
    (sample,) = samples(replica)
    assert sample.labels == {
        "kind": "Deployment",
        "namespace": "etl",
        "name": "db",
        "state": "stalled",
        "waiter": "app",
    }
    assert sample.value >= 100
    await database(world, is_ready=True)
    assert not samples(replica)


@pytest.mark.parametrize(
    "state, first, expected",
    [
        ("Running", "job/migrate", {"migrate": "ordinary", "a": "ordinary", "b": "ordinary"}),
        ("Failed", "job/migrate", {"migrate": "failed", "a": "ordinary", "b": "ordinary"}),
        ("Running", "job/migrate, job/b", {"migrate": "ordinary", "a": "stalled", "b": "stalled"}),
        ("Complete", "job/migrate=Failed", {}),
        ("Running", "job/migrate=Failed", {}),
    ],
)
async def test_a_chain_alerts_only_at_its_head_or_in_a_circle(world, state, first, expected):
    replica = await Replica(world).lead()
    await job(world, state)
    for name, wait_for in (("a", first), ("b", "job/a"), ("c", "job/b")):
        await waiting_job(world, name, wait_for)
    assert states(replica) == expected


@pytest.mark.parametrize(
    "state, expected", [({"running": {}}, "ordinary"), ({"waiting": {"reason": "ErrImagePull"}}, "stalled")]
)
async def test_a_job_that_queues_in_an_init_container_is_not_stalled(world, state, expected):
    replica = await Replica(world).lead()
    await job(world, "Running", patch=PENDING)
    status = {"status": {"initContainerStatuses": [{"name": "konductor-acquire", "state": state}]}}
    world.add_pod("migrate-1", owned_by("Job", "migrate"), status, phase="Pending", acquire_mutex="m")
    await starts(world)
    assert states(replica) == {"migrate": expected}


@pytest.mark.parametrize(
    "wait_for, mark, end, alerts",
    [
        ("job/migrate=Failed", "", "Complete", 0),
        ("job/migrate", SUPERSEDED, "Failed", 0),
        ("job/migrate", "", "Failed", 1),
    ],
)
async def test_a_pod_that_need_not_start_alerts_nobody_even_after_the_ttl_of_its_job(
    world, wait_for, mark, end, alerts
):
    replica = await Replica(world).lead()
    await starts(world, wait_for=wait_for)
    marks = {"metadata": {"annotations": {STOPPED: mark} if mark else {}}}
    world.add_pod("migrate-1", owned_by("Job", "migrate"), marks, phase="Failed", acquire_mutex="m")
    await job(world, end, acquire_mutex="m")
    assert len(samples(replica)) == alerts
    await job(world, None)
    await world.wait(100)
    assert [*states(replica).values()] == ["failed"] * alerts
    assert samples(replica, "konductor_undefined_wait_seconds") == []


async def test_the_limit_of_series_keeps_the_failure(world, monkeypatch):
    monkeypatch.setattr(condition_waits, "MAX_SERIES_PER_NAMESPACE", 1)
    replica = await Replica(world).lead()
    for name, state in (("a", "Running"), ("b", "Failed"), ("c", "Running")):
        await job(world, state, name=name)
        await starts(world, f"after-{name}", wait_for=f"job/{name}")
    assert states(replica) == {"b": "failed"}


async def test_a_selector_by_owner_is_labelled_as_its_cron_job(world):
    replica = await Replica(world).lead()
    await job(world, "Failed", patch=owned_by("CronJob", "extract"))
    await starts(world, wait_for="cronjob/extract:1, cronjob/load:1")
    await world.wait(60)
    series = [*samples(replica), *samples(replica, "konductor_undefined_wait_seconds")]
    labels = [(sample.labels["kind"], sample.labels["name"]) for sample in series]
    assert labels == [("CronJob", "extract"), ("CronJob", "load")]
