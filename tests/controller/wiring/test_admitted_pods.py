"""What the webhook injects is what the controller reads: pods from the real injection, in the whole replica."""

from dataclasses import replace

import pytest

from konductor_core.values.identity import ObjectRef
from tests.controller.emulation.workloads import ended
from tests.controller.wiring.gated import is_gated, rival_holds
from tests.controller.wiring.replica import SOON, M, Replica, _without_sockets
from tests.controller.wiring.world import RUNS
from tests.webhook.pods import DEFAULTS, admitted, container, pod

__all__ = ["_without_sockets"]

pytestmark = pytest.mark.skipping_loop

LOCK = {"acquire-mutex": "m"}
SUCCEEDED = {"terminated": {"exitCode": 0}}


async def admit(world, annotations, defaults=DEFAULTS, **spec):
    body = admitted(pod(annotations, **spec), defaults).pod
    world.add_pod(
        "p", {"metadata": {"annotations": body["metadata"]["annotations"]}, "spec": body["spec"]}, phase="Pending"
    )
    await world.wait(SOON)
    return body


@pytest.mark.parametrize(
    "annotations, default_mode, holders",
    [({}, "init", []), ({}, "schedule", ["p"]), ({"sidecar": "false"}, "init", ["p"])],
    ids=["keeper", "parked by default", "bound"],
)
async def test_the_controller_acquires_after_the_job_unless_a_keeper_does(world, annotations, default_mode, holders):
    replica = await Replica(world).lead()
    await replica.apply(M)
    await admit(world, {"wait-for": "job/migrate", **LOCK, **annotations}, replace(DEFAULTS, wait_mode=default_mode))
    assert (is_gated(world), world.holders(M)) == (True, [])
    job = {"metadata": {"name": "migrate", "namespace": "etl", "uid": "uid-migrate"}, "status": ended("Complete")}
    world.api.put(ObjectRef("Job", "etl", "migrate"), job)
    await world.wait(SOON)
    assert (is_gated(world), world.holders(M)) == (False, holders)


async def test_the_files_of_a_pod_without_a_sidecar_show_its_tokens_and_slots(world):
    replica = await Replica(world).lead()
    await replica.apply(M)
    await replica.apply("semaphore/s", slots=["db-1"])
    body = await admit(world, {"sidecar": "false", "acquire-semaphore": "s", **LOCK})
    (volume,) = (volume for volume in body["spec"]["volumes"] if "downwardAPI" in volume)
    annotations = world.pod("p")["metadata"]["annotations"]
    files = {
        item["path"]: annotations[item["fieldRef"]["fieldPath"].split("'")[1]]
        for item in volume["downwardAPI"]["items"]
    }
    assert files == {
        "grants/semaphore-s/token": str(world.handle("semaphore/s").status().holders[0].token),
        "grants/semaphore-s/slot": "db-1",
        "grants/mutex-m/token": str(world.handle(M).status().holders[0].token),
        "grants/mutex-m/slot": "",
    }


@pytest.mark.parametrize("running, is_deleted", [("fetch", False), ("migrate", True), ("seed", False)])
async def test_a_lost_lease_deletes_a_pod_only_in_the_container_that_acquire_for_covers(world, running, is_deleted):
    replica = await Replica(world).lead()
    await replica.apply(M)
    init = [container(name) for name in ("fetch", "migrate", "seed")]
    body = await admit(world, {**LOCK, "acquire-for": "migrate"}, initContainers=init)
    names = [each["name"] for each in body["spec"]["initContainers"]]
    states = {**dict.fromkeys(names[: names.index(running)], SUCCEEDED), running: RUNS}
    world.change_pod("p", {"status": {"initContainerStatuses": [{"name": k, "state": v} for k, v in states.items()]}})
    world.hold(M, "p")
    await replica.hear()
    world.handle(M).force_release("p")
    rival_holds(world)
    await replica.hear()
    assert bool(world.deleted()) == is_deleted
