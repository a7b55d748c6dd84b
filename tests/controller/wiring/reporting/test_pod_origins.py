"""The controller publishes the workload of each pod, and explanations use it in place of a guess."""

import pytest

from konductor_core.controller.pods.reporting.notes import REPUBLISH_INTERVAL_S
from konductor_core.controller.pods.reporting.pod_origins import PodOriginPublisher
from konductor_core.explain.live.overview import overview
from konductor_core.flows.protocol.steps import Command
from konductor_core.flows.reading import origins
from konductor_core.flows.reading.namespace_snapshots import read_namespace_snapshot
from konductor_core.pods.annotations import STOPPED
from konductor_core.storage import keys
from konductor_core.values.kube_objects import JOB_INDEX

pytestmark = pytest.mark.skipping_loop

LONG = "a" * 62


def owned(kind, name, index="", labels=None):
    owner = {"kind": kind, "name": name, "uid": f"uid-{name}", "controller": True}
    return {"metadata": {"ownerReferences": [owner], "annotations": {JOB_INDEX: index}, "labels": labels or {}}}


def command(*words):
    yield Command(words)


async def start(world):
    world.start(PodOriginPublisher(world.cache, world.store))
    await world.wait()


async def stored(world, namespace="etl"):
    return await world.store.run(origins.read(namespace))


@pytest.mark.parametrize(
    "pod, owner, shown",
    [
        ("stage-2-x7k2p", owned("Job", "stage-2"), "stage-2"),
        ("stage-2-x7k2p", owned("Job", "stage", "2"), "stage"),
        ("load-29971863-2-x7k2p", owned("Job", "load-29971863", "2"), "load"),
        ("load-20261229-x7k2p", owned("Job", "load-20261229"), "load-20261229"),
        (f"{LONG[:58]}x7k2p", owned("Job", LONG), LONG),
        ("shop-5b8f6-x7k2p", owned("ReplicaSet", "shop-5b8f6", labels={"pod-template-hash": "5b8f6"}), "shop"),
        ("check-https", {}, "check-https"),
        ("flow-x7k2p", owned("Workflow", "flow"), "flow-x7k2p"),
    ],
)
async def test_a_waiting_pod_is_shown_under_its_workload(world, pod, owner, shown):
    world.add_pod(pod, owner)
    await start(world)
    world.handle("mutex/m").define()
    world.hold("mutex/m", "first")
    world.queue("mutex/m", pod)
    [cause] = overview(await world.store.run(read_namespace_snapshot("etl"))).causes
    assert [victim.name for victim in cause.blocks] == [shown]


@pytest.mark.parametrize("guests, known", [("etl", {"@etl/p": "@etl/load"}), ("", {})])
async def test_a_host_learns_the_jobs_of_invited_guests_only(world, guests, known):
    world.add_namespace("shared", guests)
    world.add_pod("p", owned("Job", "load"), acquire_mutex="m", acquire_namespace="shared")
    await start(world)
    assert {pod: origin.name for pod, origin in (await stored(world, "shared")).items()} == known


async def test_the_newest_of_the_former_pods_are_kept_beside_all_present_ones(world, monkeypatch):
    monkeypatch.setattr(origins, "FORMER_PODS", 1)
    world.add_pod("lasting")
    await start(world)
    for name in ("older", "newer"):
        world.add_pod(name)
        world.remove_pod(name)
        await world.wait(2 * REPUBLISH_INTERVAL_S)
    assert set(await stored(world)) == {"lasting", "newer"}


@pytest.mark.parametrize("damage", [("UNLINK",), ("HSET", "p", "[1]")])
async def test_a_lost_or_malformed_origin_is_written_again(world, damage):
    world.add_pod("p")
    await start(world)
    await world.store.run(command(damage[0], keys.origins("etl"), *damage[1:]))
    assert await stored(world) == {}
    await world.wait(REPUBLISH_INTERVAL_S + 1)
    assert set(await stored(world)) == {"p"}


def exited(code, reason="Error"):
    main = {"name": "main", "state": {"terminated": {"exitCode": code, "reason": reason}}}
    return {"status": {"phase": "Failed" if code else "Succeeded", "containerStatuses": [main]}}


DELETING = {"metadata": {"deletionTimestamp": "2026-01-01T00:00:00Z"}}
OVERDUE = {"metadata": {"annotations": {STOPPED: "MaxHoldExceeded"}}}


@pytest.mark.parametrize("pause", [0, 5])
@pytest.mark.parametrize(
    "changes, result",
    [
        ([exited(0), DELETING], "succeeded"),
        ([exited(9), DELETING], "failed (exit code 9)"),
        ([exited(137, "OOMKilled")], "failed (OOMKilled, exit code 137)"),
        ([DELETING, exited(0)], "stopped (Deleted)"),
        ([OVERDUE, DELETING, exited(0)], "stopped (MaxHoldExceeded)"),
        ([OVERDUE, {"status": {"phase": "Failed", "reason": "DeadlineExceeded"}}], "stopped (MaxHoldExceeded)"),
        ([], "stopped (Deleted)"),
    ],
)
async def test_the_first_result_of_a_pod_outlives_the_pod(world, changes, result, pause):
    world.add_pod("p", acquire_mutex="m")
    await start(world)
    for change in changes:
        world.change_pod("p", change)
        if pause:
            await world.wait(pause)
    world.remove_pod("p")
    await world.wait(REPUBLISH_INTERVAL_S)
    assert str((await stored(world))["p"].result) == result


CRASHED = {"exitCode": 1, "reason": "Error"}


@pytest.mark.parametrize(
    "status, container",
    [
        ({"state": {"terminated": CRASHED}}, "migrate"),
        ({"state": {"waiting": {"reason": "CrashLoopBackOff"}}, "lastState": {"terminated": CRASHED}}, "migrate"),
        ({"state": {"terminated": {"exitCode": 0}}, "lastState": {"terminated": CRASHED}}, ""),
        ({"state": {"waiting": {"reason": "ImagePullBackOff"}}}, ""),
    ],
)
async def test_the_origin_names_a_container_until_it_has_recovered_from_its_crash(world, status, container):
    world.add_pod("p", {"status": {"initContainerStatuses": [{"name": "migrate", **status}]}}, phase="Pending")
    await start(world)
    assert (await stored(world))["p"].failed_container == container
