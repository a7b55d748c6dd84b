"""A gated pod in the whole replica: what it waits for reaches it through Redis' messages and the API's watches."""

import pytest

from konductor_core.kube_client import ApiUnavailable, Invalid
from konductor_core.pods.annotations import SCHEDULING_GATE, STOPPED, SUPERSEDED
from konductor_core.values.identity import ObjectRef
from tests.controller.emulation.workloads import ended, rolled_out
from tests.controller.wiring.gated import is_gated, rival_holds
from tests.controller.wiring.replica import SOON, M, Replica, _without_sockets
from tests.controller.wiring.world import merged

__all__ = ["_without_sockets"]

pytestmark = pytest.mark.skipping_loop

GATED = {"spec": {"schedulingGates": [{"name": SCHEDULING_GATE}], "containers": [{"name": "app"}]}}
MIGRATE = ObjectRef("Job", "etl", "migrate")
UNSCHEDULED = [{"wait_mode": "schedule"}, {"sidecar": "false"}]


async def add(world, name="p", **annotations):
    world.add_pod(name, GATED, phase="Pending", **annotations)
    await world.wait(SOON)


async def put(world, key, body):
    metadata = {"name": key.name, "namespace": key.namespace, "uid": f"uid-{key.name}"}
    world.api.put(key, merged({"metadata": metadata}, body))
    await world.wait(SOON)


@pytest.mark.parametrize("news", ["hear", "reconnect"])
@pytest.mark.parametrize("mode", UNSCHEDULED, ids=str)
async def test_a_release_starts_only_the_first_waiter_also_if_its_message_is_lost(world, mode, news):
    replica = await Replica(world).lead()
    await replica.apply(M)
    rival_holds(world)
    for name in "ab":
        await add(world, name, acquire_mutex="m", **mode)
    await replica.hear()
    world.handle(M).force_release("rival")
    await world.wait(SOON)
    assert is_gated(world, "a")
    await getattr(replica, news)()
    assert (is_gated(world, "a"), is_gated(world, "b"), world.holders(M)) == (False, True, ["a"])


@pytest.mark.parametrize("news", ["hear", "reconnect"])
@pytest.mark.parametrize("wait", [{"wait_for": "barrier/b"}, {"wait_barrier": "b", "sidecar": "false"}], ids=str)
async def test_a_barrier_that_opens_starts_the_pod_also_if_its_message_is_lost(world, wait, news):
    replica = await Replica(world).lead()
    await replica.apply("barrier/b", expected=1)
    await add(world, **wait)
    await replica.hear()
    world.handle("barrier/b").arrive("extract")
    await world.wait(SOON)
    assert is_gated(world)
    await getattr(replica, news)()
    assert not is_gated(world)


async def test_watches_start_a_pod_once_all_its_conditions_are_met(world):
    await Replica(world).lead()
    db = ObjectRef("Deployment", "etl", "db")
    await add(world, wait_for="job/migrate, deployment/db")
    for key, status in ((MIGRATE, {"active": 1, "ready": 1}), (db, rolled_out(0, 1)), (MIGRATE, ended("Complete"))):
        await put(world, key, {"status": status})
        assert is_gated(world)
    await put(world, db, {"status": rolled_out(1, 1)})
    assert not is_gated(world)


@pytest.mark.parametrize("mode", UNSCHEDULED, ids=str)
async def test_a_pod_passes_its_job_and_its_barrier_before_it_asks_for_its_lock(world, mode):
    replica = await Replica(world).lead()
    await replica.apply(M)
    await replica.apply("barrier/b", expected=1)
    await add(world, "job-first", wait_for="job/migrate", wait_barrier="b", acquire_mutex="m", **mode)
    await put(world, MIGRATE, {"status": ended("Complete")})
    assert (is_gated(world, "job-first"), world.holders(M)) == (True, [])
    await add(world, "barrier-first", wait_for="job/seed", wait_barrier="b", acquire_mutex="m", **mode)
    world.handle("barrier/b").arrive("extract")
    await replica.hear()
    assert (is_gated(world, "job-first"), is_gated(world, "barrier-first")) == (False, True)
    assert (world.holders(M), world.waiters(M)) == (["job-first"], [])


@pytest.mark.parametrize("is_stopped", [False, True])
async def test_a_job_whose_deleted_pod_konductor_has_stopped_is_no_success(world, is_stopped):
    await Replica(world).lead()
    owner = {"apiVersion": "batch/v1", "kind": "Job", "name": "migrate", "uid": "uid-migrate", "controller": True}
    marks = {STOPPED: SUPERSEDED} if is_stopped else {}
    metadata = {"metadata": {"ownerReferences": [owner], "annotations": marks}}
    world.add_pod("migrate-1", metadata, phase="Succeeded", acquire_mutex="m")
    world.remove_pod("migrate-1")
    await put(world, MIGRATE, {"status": {**ended("Complete"), "succeeded": 1}})
    await add(world, wait_for="job/migrate")
    assert is_gated(world) == is_stopped


def told(world, reason):
    return [event["message"] for event in world.events() if event["reason"] == reason]


@pytest.mark.parametrize("error", [Invalid("pods need a team label", 422), ApiUnavailable("a team label hook", 500)])
@pytest.mark.parametrize("mode", UNSCHEDULED, ids=str)
async def test_a_pod_whose_gate_cannot_be_removed_says_why_and_keeps_its_lock_only_for_its_timeout(world, mode, error):
    replica = await Replica(world).lead()
    await replica.apply(M)
    world.api.refusals["patch Pod"] = error
    for name in ("p", "next"):
        await add(world, name, acquire_mutex="m", schedule_timeout="20s" if name == "p" else "1h", **mode)
    await replica.hear()
    await world.wait(10)
    assert (world.holders(M), ["team label" in text for text in told(world, "GateRemovalRefused")]) == (["p"], [True])
    await world.wait(20)
    assert world.deleted() == ["uid-p"] * ("sidecar" in mode)
    if world.deleted():
        world.remove_pod("p")
        await world.wait(SOON)
    await replica.hear()
    assert world.holders(M) == ["next"]
    world.api.refusals.clear()
    await world.wait(30)
    assert not is_gated(world, "next")


@pytest.mark.parametrize("annotations", [{"wait_for": "job/migrate"}, {"acquire_mutex": "m", "sidecar": "false"}])
async def test_a_pod_that_waits_for_the_gate_of_another_tool_is_told_its_name(world, annotations):
    replica = await Replica(world).lead()
    await replica.apply(M)
    await put(world, MIGRATE, {"status": ended("Complete")})
    gates = {"spec": {"schedulingGates": [{"name": SCHEDULING_GATE}, {"name": "example.org/quota"}]}}
    world.add_pod("p", GATED, gates, phase="Pending", **annotations)
    await world.wait(60)
    assert (["example.org/quota" in text for text in told(world, "WaitingForOtherGate")], world.holders(M)) == (
        [True],
        [],
    )
