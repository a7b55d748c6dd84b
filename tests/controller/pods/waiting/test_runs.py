"""Pods of a run arrive at, wait for and are held back by the keys of that run."""

from contextlib import suppress
from typing import TYPE_CHECKING, Any

from konductor_core.errors import NotFound
from konductor_core.values.identity import Kind
from tests.controller.emulation import pods, workloads
from tests.controller.pods.gated import LONG_AGO, gates
from tests.controller.stage import Stage, eventually

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from konductor_core.flows.reading.snapshots import KeysStatus
    from tests.support.servers import Server

GATE = "konductor.io/wait"


def of_run(run: str, **annotations: str) -> dict[str, Any]:
    """Return the metadata of a pod. Keywords are annotations without their prefix."""
    named = {f"konductor.io/{name.replace('_', '-')}": value for name, value in {"run": run, **annotations}.items()}
    return {"annotations": named, "creationTimestamp": LONG_AGO}


async def arrivals(stage: Stage, key: str) -> set[str]:
    return {each.id for each in (await stage.konductor.barrier("b", key=key).status()).arrivals}


async def test_each_pod_arrives_in_its_own_run_also_after_an_outage_of_the_controller(any_server: Server) -> None:
    async with Stage(any_server.url) as stage:
        await stage.konductor.barrier("b").define(2, keyed=True)
        for pod, run in {"monday-1": "monday", "monday-2": "monday", "tuesday": "tuesday"}.items():
            await pods.new(stage, pod, metadata=of_run(run, arrive_barrier="b"))
            await pods.end(stage, pod)
        async with stage.controller():
            uids = {name: pods.uid_of(stage, name) for name in ("monday-1", "monday-2", "tuesday")}
            keys = stage.konductor.barrier("b").keys
            await eventually(lambda: _count(keys, 2), "both runs have a barrier")
            await eventually(lambda: _is(stage, "monday", {uids["monday-1"], uids["monday-2"]}), "two on monday")
            await eventually(lambda: _is(stage, "tuesday", {uids["tuesday"]}), "one on tuesday")
        assert (await stage.konductor.barrier("b", key="monday").status()).phase == "Open"


async def _count(keys: Callable[[], Awaitable[KeysStatus]], wanted: int) -> bool:
    return (await keys()).total == wanted


async def _is(stage: Stage, key: str, wanted: set[str]) -> bool:
    return await arrivals(stage, key) == wanted


async def test_a_pod_without_a_run_is_told_that_a_keyed_barrier_needs_one(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller():
        await stage.konductor.barrier("b").define(1, keyed=True)
        await pods.new(stage, "p", metadata={"annotations": {"konductor.io/arrive-barrier": "b"}})
        await pods.end(stage, "p")
        await eventually(lambda: stage.api.events("p"), "there is an Event")
        (event,) = stage.api.events("p")
        assert event["reason"] == "NotCounted"
        assert "barrier/b is keyed, and no key was named" in event["message"]


async def test_a_pod_is_scheduled_when_the_barrier_of_its_run_opens(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller():
        await stage.konductor.barrier("b").define(1, keyed=True)
        for run in ("monday", "tuesday"):
            metadata = of_run(run, wait_barrier="b", wait_mode="schedule")
            await pods.new(stage, run, "Pending", metadata=metadata, spec={"schedulingGates": [{"name": GATE}]})
        await stage.konductor.barrier("b", key="tuesday").arrive("x")
        await eventually(lambda: gates(stage, "tuesday") == [], "tuesday's pod is scheduled")
        assert gates(stage, "monday") == [GATE]


async def test_a_keyed_gate_waits_for_the_barrier_of_the_same_run(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller():
        await stage.konductor.barrier("b").define(1, keyed=True)
        conditions = [{"type": "Barrier", "name": "b"}, {"type": "Job", "name": "migrate"}]
        await stage.api.apply(Kind.GATE, "g", {"keyed": True, "conditions": conditions})
        await workloads.job(stage, "migrate", "Complete")
        metadata = of_run("monday", wait_gate="g", wait_mode="schedule")
        await pods.new(stage, "p", "Pending", metadata=metadata, spec={"schedulingGates": [{"name": GATE}]})
        await stage.konductor.barrier("b", key="tuesday").arrive("x")
        monday = stage.konductor.gate("g", key="monday")

        async def says() -> bool:
            with suppress(NotFound):  # until the controller has made the key
                return (await monday.status()).reason == "barrier/b/monday: nothing has used this key yet"
            return False

        await eventually(says, "monday's gate waits for monday's barrier")
        await stage.konductor.barrier("b", key="monday").arrive("x")
        await eventually(lambda: gates(stage, "p") == [], "the pod is scheduled")
        assert (await monday.status()).phase == "Open"
