"""Pods that cannot start, and Jobs whose pods a quota refuses: what `explain` says, and what the controller does."""

import asyncio

import pytest

from konductor_core.controller.pods.reporting.obstacles import refused_workloads, reports
from konductor_core.errors import WouldBlock
from konductor_core.flows.maintenance import gated_waiters
from konductor_core.flows.reading import obstacles
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.identity import Kind
from tests.controller.emulation import pods
from tests.controller.emulation.api import EVENTS, JOBS, PODS
from tests.controller.pods.explained import QUOTA, explained
from tests.controller.stage import Stage, eventually


@pytest.fixture(autouse=True)
def _quickly(monkeypatch):
    monkeypatch.setattr(reports, "CHECK_INTERVAL_S", 0.05)
    monkeypatch.setattr(refused_workloads, "CHECK_DELAY_S", 0.0)


def waiting(reason, name="app"):
    return {"name": name, "state": {"waiting": {"reason": reason, "message": "no such image"}}}


async def holder(stage, name, *containers, timeout="1s"):
    annotations = {"konductor.io/acquire-semaphore": "s", "konductor.io/start-timeout": timeout}
    status = {"phase": "Pending", "containerStatuses": list(containers)}
    uid = await pods.new(stage, name, metadata={"annotations": annotations}, status=status)
    await pods.acquire(stage, name, pod=name, uid=uid)


def exists(stage, name):
    return stage.api.get_object(PODS, "etl", name) is not None


async def test_explain_names_the_reason_for_which_a_holder_cannot_start(any_server):
    async with Stage(any_server.url) as stage, stage.controller():
        await stage.konductor.semaphore("s").define(1)
        await holder(stage, "typo", waiting("ImagePullBackOff"), timeout="1h")
        reason = "typo cannot start: container app: ImagePullBackOff: no such image"
        assert (await explained(stage, "typo", reason)).summary == reason
        wait = asyncio.create_task(pods.acquire(stage, "next", wait=True))
        found = await explained(stage, "next", reason)
        assert found.remedies[1].command == "kubectl -n etl delete pod typo"
        assert exists(stage, "typo")
        await pods.delete(stage, "typo")
        await wait


@pytest.mark.parametrize("other", ["waits", "is refused"])
async def test_a_pod_that_cannot_start_is_deleted_once_others_need_its_permits(server, other):
    async with Stage(server.url) as stage, stage.controller():
        await stage.konductor.semaphore("s").define(3)
        await holder(stage, "pulling", waiting("PodInitializing"))
        await holder(stage, "working", {"name": "app", "state": {"running": {}}})
        await holder(stage, "typo", {"name": "helper", "state": {"running": {}}}, waiting("ErrImagePull"))
        await explained(stage, "typo", "cannot start")
        await asyncio.sleep(1.5)
        assert exists(stage, "typo"), "nobody needs the permit"
        if other == "waits":
            await pods.acquire(stage, "next", wait=True)
        else:
            with pytest.raises(WouldBlock):
                await pods.acquire(stage, "next")
        await eventually(lambda: not exists(stage, "typo"), "it is deleted")
        (event,) = stage.api.events("typo")
        assert event["reason"] == "StartTimedOut"
        assert "container app: ErrImagePull" in event["message"]
        assert exists(stage, "pulling")
        assert exists(stage, "working")


async def refused(stage, annotations, **status):
    """Let the pod `load` wait for the barrier, and create a Job whose pod the quota has refused."""
    await stage.konductor.barrier("b").define(1)
    metadata = {"annotations": {"konductor.io/wait-barrier": "b"}}
    uid = await pods.new(stage, "load", "Pending", metadata=metadata, spec={"restartPolicy": "Never"})
    await stage.konductor.driver.run(gated_waiters.count_waiter(ObjectKeys("etl", Kind.BARRIER, "b"), "load", uid))
    containers = [{"name": "app", "command": ["true"]}]
    template = {"metadata": {"annotations": annotations}, "spec": {"restartPolicy": "Never", "containers": containers}}
    await stage.api.add(JOBS, "extract", "etl", spec={"template": template}, status=status)
    about = {"kind": "Job", "name": "extract", "uid": stage.api.get_object(JOBS, "etl", "extract")["metadata"]["uid"]}
    message = f'Error creating: pods "extract-x" is forbidden: {QUOTA}'
    await stage.api.add(EVENTS, "extract.1", "etl", reason="FailedCreate", message=message, involvedObject=about)


async def test_waiting_pods_that_fill_the_quota_of_the_job_they_wait_for_are_a_deadlock(any_server):
    async with Stage(any_server.url) as stage, stage.controller():
        await refused(stage, {"konductor.io/arrive-barrier": "b"})
        found = await explained(stage, "barrier/b", "deadlock: ")
        assert found.summary == (
            "likely a deadlock: load waits for barrier/b, and the waiting pods fill the quota that job/extract needs "
            f"to open it ({QUOTA})"
        )
        assert found.remedies[0].command == "kubectl -n etl describe resourcequota"
        assert [each.text for each in (await stage.konductor.stuck()).stuck] == [found.summary]
        assert (await stage.konductor.explain("job/extract")).summary == f"job/extract cannot create its pods: {QUOTA}"
        await eventually(lambda: [each["reason"] for each in stage.api.events("load")] == ["Deadlock"], "an Event")
        await stage.api._send("PATCH", "/apis/batch/v1/namespaces/etl/jobs/extract", {"status": {"active": 1}})

        async def is_over():
            return (await stage.konductor.explain("barrier/b")).deadlock is None

        await eventually(is_over, "the Job has its pod")


@pytest.mark.parametrize("why", ["another pod will end", "the job may not arrive"])
async def test_a_full_quota_is_only_named_if_it_need_not_be_a_deadlock(server, why):
    async with Stage(server.url) as stage, stage.controller():
        if why == "another pod will end":
            await pods.new(stage, "other", labelled=False, spec={"restartPolicy": "Never"})
        await refused(stage, {"konductor.io/arrive-barrier": "b"} if why == "another pod will end" else {})
        assert (await explained(stage, "load", f"job/extract cannot create its pods: {QUOTA}")).deadlock is None


@pytest.mark.parametrize("stored", ["", "{}", "7", "[[1]]", '[["a", "b", 3, 4]]', "[" * 5_000])
def test_obstacles_that_the_controller_has_not_written_are_ignored(stored):
    assert obstacles.parse(stored) == ()


def test_an_obstacle_cannot_act_on_a_terminal():
    assert obstacles.parse('[["a", "\\u001b[2J\\nx", [], []]]')[0].text == " [2J x"


async def test_explain_finds_the_pod_of_an_arrival_id_that_cannot_start(any_server):
    async with Stage(any_server.url) as stage, stage.controller():
        await stage.konductor.barrier("b").define(1)
        annotations = {"konductor.io/arrive-barrier": "b", "konductor.io/arrival-id": "build"}
        status = {"phase": "Pending", "containerStatuses": [waiting("ImagePullBackOff")]}
        await pods.new(stage, "task-1a2b", metadata={"annotations": annotations}, status=status)
        wait = asyncio.create_task(stage.konductor.barrier("b").wait(holder="next"))
        found = await explained(stage, "next", "Pod task-1a2b cannot start")
        assert [cause.type for cause in found.causes] == ["start"]
        await stage.konductor.barrier("b").arrive("build")
        await wait
