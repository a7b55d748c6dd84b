"""A hold whose next pod gets no node or no quota: what `explain`, the Events and the metrics say."""

import asyncio
from contextlib import asynccontextmanager

import pytest

from konductor_core.controller.pods.reporting.obstacles import shortages
from konductor_core.values.holds import job_holder
from tests.controller.emulation import pods
from tests.controller.emulation.api import EVENTS, NODES
from tests.controller.pods.explained import QUOTA, explained
from tests.controller.pods.holders import M, holding, member
from tests.controller.stage import Stage, eventually

HOLD = {"konductor.io/acquire-mutex": "m", "konductor.io/hold-until": "job"}
SUSPEND = """kubectl -n etl patch job second -p '{"spec":{"suspend":true}}'"""


@pytest.fixture(autouse=True)
def _quickly(monkeypatch):
    monkeypatch.setattr(shortages, "CHECK_INTERVAL_S", 0.1)


def sized(cpu, **spec):
    return {"restartPolicy": "Never", "containers": [{"name": "app", "resources": {"requests": {"cpu": cpu}}}], **spec}


@asynccontextmanager
async def between_pods(stage):
    """The Job `first` has the mutex and no pod. A pod of `second` waits, with 2 of the node's 4 processors."""
    await stage.konductor.mutex("m").define()
    await stage.api.add(NODES, "n", None, status={"allocatable": {"cpu": "4", "pods": "9"}})
    first = await pods.job(stage, "first", 1, template={"metadata": {"annotations": HOLD}, "spec": sized("3")})
    holder = job_holder("first", first["uid"])
    await member(stage, "first-a", holder, is_hold=True)
    await pods.end(stage, "first-a", "Failed")
    await holding(stage, {holder: []})
    owned = {"ownerReferences": [await pods.job(stage, "second", 1)]}
    uid = await pods.new(stage, "second-a", "Pending", metadata=owned, spec=sized("2", nodeName="n"))
    wait = asyncio.create_task(pods.acquire(stage, "second-a", pod="second-a", uid=uid, keys=M, wait=True))
    await explained(stage, "second-a", "has waited")
    try:
        yield first
    finally:
        wait.cancel()
        await asyncio.gather(wait, return_exceptions=True)


async def retry(stage, job, cpu):
    condition = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": "Insufficient cpu"}
    metadata, status = {"ownerReferences": [job], "annotations": HOLD}, {"phase": "Pending", "conditions": [condition]}
    await pods.new(stage, "first-b", metadata=metadata, spec=sized(cpu), status=status)


@pytest.mark.parametrize("room", ["node", "quota"])
async def test_a_waiter_that_has_the_room_of_the_hold_is_a_deadlock(server, room):
    async with Stage(server.url) as stage, stage.controller() as controller:
        async with between_pods(stage) as first:
            if room == "node":
                await retry(stage, first, "3")
            else:
                await stage.api.add(EVENTS, "e", "etl", reason="FailedCreate", message=QUOTA, involvedObject=first)
            for name in ("second-a", "job/first"):
                explanation = await explained(stage, name, "likely a deadlock: second-a waits for mutex/m")
                assert [remedy.command for remedy in explanation.remedies] == [SUSPEND]
            (event,) = stage.api.events("second-a")
            assert (event["reason"], SUSPEND in event["message"]) == ("Deadlock", True)
            assert [lock.id for lock in controller.stalls.deadlocked()] == ["mutex/m"]
        await eventually(lambda: not controller.stalls.deadlocked(), "the deadlock ends with the wait")


@pytest.mark.parametrize("cpu", ["5", "2"], ids=["it needs a larger node", "other work will end"])
async def test_a_hold_that_waits_for_a_node_is_no_deadlock(server, cpu):
    async with Stage(server.url) as stage, stage.controller(), between_pods(stage) as first:
        await pods.new(stage, "other", labelled=False, spec=sized("2", nodeName="n"))
        await retry(stage, first, cpu)
        (cause,) = (await explained(stage, "second-a", "first-b cannot be scheduled: Insufficient cpu")).causes
        assert (cause.type, cause.needs_action, stage.api.events("second-a")) == ("room", False, [])
