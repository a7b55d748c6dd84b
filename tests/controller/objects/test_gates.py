"""Gates open and fail by the states of objects in the cluster and in Redis, in any order of events."""

import asyncio
from contextlib import suppress
from typing import TYPE_CHECKING

import pytest

from koncli.output.views import view_of
from konductor_core.conditions.observed_states import ObservedState
from konductor_core.controller.watches.cluster_cache import AwaitedObject
from konductor_core.errors import GateFailed, WaitTimeout
from konductor_core.values.identity import ObjectRef
from tests.controller.emulation import pods, workloads
from tests.controller.emulation.api import NAMESPACES
from tests.controller.objects.gates import G, gate, messages, on, says
from tests.controller.stage import Stage, eventually
from tests.support.servers import PATIENCE

if TYPE_CHECKING:
    from collections.abc import Iterable

    from tests.support.servers import Server


async def is_ready(stage: Stage, name: str, status: str, reason: str) -> None:
    wanted = {"status": status, "reason": reason}
    await eventually(lambda: wanted.items() <= stage.api.condition(G, name, "Ready").items(), f"{name} is {reason}")


async def test_a_gate_opens_when_all_conditions_are_met_and_shows_its_progress(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller():
        await gate(stage, "g", on("Job/j"), on("Barrier/b"), on("Deployment/d"), on("Pod/p"))
        await says(stage, "g", *["does not exist"] * 4)
        assert stage.api.status(G, "g")["progress"] == "0/4"
        await workloads.job(stage, "j")
        await workloads.deployment(stage, "d", replicas=2, available=1)
        await stage.konductor.barrier("b").define(1)
        ready_pod = {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}
        await pods.new(stage, "p", status=ready_pod)
        await says(
            stage, "g", "Running, 0/1 completions", "Waiting, 0/1 arrived", "Unavailable, 1/2 available", "Ready"
        )
        await workloads.change_job(stage, "j", "Complete")
        await stage.konductor.barrier("b").arrive("x")
        await stage.shown("g", G, phase="Waiting", progress="3/4")
        assert stage.api.condition(G, "g", "Open")["status"] == "False"
        await workloads.change_deployment(stage, "d", available=2, updated=2)
        await stage.shown("g", G, phase="Open", progress="4/4")
        assert stage.api.condition(G, "g", "Open")["status"] == "True"
        await eventually(lambda: stage.api.events("g"), "there is an Event")
        (event,) = stage.api.events("g")
        assert (event["reason"], event["message"]) == ("Opened", "4/4 met: it is open.")


async def test_conditions_met_before_the_controller_started_count_and_an_open_gate_stays_open(
    any_server: Server,
) -> None:
    async with Stage(any_server.url) as stage:
        await workloads.job(stage, "j", "Complete")
        await gate(stage, "g", on("Job/j"))
        async with stage.controller():
            await stage.shown("g", G, phase="Open", progress="1/1")
            await workloads.remove_job(stage, "j")
            await gate(stage, "later", on("Job/j"))
            await says(stage, "later", "does not exist")
            assert stage.api.status(G, "g")["phase"] == "Open"
            assert messages(stage, "g") == ["Complete, 1/1 completions"]


async def test_an_impossible_condition_fails_the_gate_and_the_gates_that_wait_for_it(
    any_server: Server,
) -> None:
    async with Stage(any_server.url) as stage, stage.controller():
        await gate(stage, "last", on("Gate/g"))
        await gate(stage, "g", on("Job/j"), on("Job/other"))
        await workloads.job(stage, "j")
        await says(stage, "last", "Waiting, 0/2 met")
        await workloads.change_job(stage, "j", "Failed")
        await stage.shown("g", G, phase="Failed", reason="job/j: Failed, 0/1 completions")
        await stage.shown("last", G, phase="Failed", reason="gate/g: Failed, 0/2 met")
        failed = stage.api.condition(G, "g", "Failed")
        decided = stage.api.status(G, "g")["decidedAt"]
        assert failed["status"] == "True"
        assert failed["message"] == f"Decided at {decided}: job/j: Failed, 0/1 completions."
        await eventually(lambda: stage.api.events("g"), "there is an Event")
        (event,) = stage.api.events("g")
        assert (event["reason"], event["type"]) == ("Failed", "Warning")
        assert event["message"] == "It has failed: job/j: Failed, 0/1 completions."


async def test_a_gate_fails_by_itself_after_its_timeout(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller():
        await gate(stage, "g", on("Job/j"), timeout="1h")
        await says(stage, "g", "does not exist")
        status = await stage.konductor.gate("g").status()  # a timeout counts from the creation
        await gate(stage, "g", on("Job/j"), timeout=f"{status.now_ms - status.created_ms + 1_500}ms")
        await stage.shown("g", G, phase="Failed", reason="timeout with 0/1 met (job/j: does not exist)")


async def test_a_namespace_decides_whose_gates_may_refer_to_it(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller():
        await stage.api.add(NAMESPACES, "open", metadata={"annotations": {"konductor.io/gates-from": "*"}})
        await stage.api.add(NAMESPACES, "shut")
        for namespace in ("open", "shut"):
            await workloads.job(stage, "j", "Complete", namespace)
        await gate(stage, "g", on("open/Job/j"), on("shut/Job/j"))
        await says(stage, "g", "Complete", "namespace shut does not name etl in konductor.io/gates-from")
        patch = {"metadata": {"annotations": {"konductor.io/gates-from": "a, etl"}}}
        await stage.api._send("PATCH", "/api/v1/namespaces/shut", patch)
        await stage.shown("g", G, phase="Open")


async def test_a_dependency_cycle_is_reported_until_it_is_broken(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller():
        await gate(stage, "a", on("Gate/b"))
        await stage.shown("a", G, phase="Waiting")
        await gate(stage, "b", on("Gate/c"))
        await gate(stage, "c", on("Gate/a"))
        for name in "abc":
            await is_ready(stage, name, "False", "Cycle")
        message = stage.api.condition(G, "b", "Ready")["message"]
        assert (
            message == "gate/b waits for gate/c, which waits for gate/a, which waits for gate/b: none of them can open."
        )
        assert stage.api.status(G, "a")["phase"] == "Waiting"
        await gate(stage, "c", on("Job/j"))
        for name in "abc":
            await is_ready(stage, name, "True", "Applied")
        await workloads.job(stage, "j", "Complete")
        await stage.shown("b", G, phase="Open")


async def test_a_gate_that_waits_for_a_failure_is_in_no_cycle(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller():
        await gate(stage, "a", on("Gate/b"))
        await gate(stage, "b", on("Gate/a"))
        await is_ready(stage, "a", "False", "Cycle")
        await gate(stage, "b", {"type": "Gate", "name": "a", "state": "Failed"})
        for name in "ab":
            await is_ready(stage, name, "True", "Applied")


async def test_a_manual_override_opens_a_gate_in_a_cycle(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller():
        await gate(stage, "a", on("Gate/b"))
        await gate(stage, "b", on("Gate/a"))
        await is_ready(stage, "b", "False", "Cycle")
        await stage.konductor.gate("a").open()
        await stage.shown("b", G, phase="Open", progress="1/1")
        await is_ready(stage, "b", "True", "Applied")


async def test_a_manual_override_stays_until_it_is_removed_and_conditions_are_still_evaluated(
    any_server: Server,
) -> None:
    async with Stage(any_server.url) as stage, stage.controller():
        await gate(stage, "g", on("Job/j"))
        await says(stage, "g", "does not exist")
        await stage.konductor.gate("g").close()
        await stage.shown("g", G, phase="Closed", override="Closed", verdict="Waiting")
        await gate(stage, "g", on("Job/j"), timeout="1h")
        await stage.shown("g", G, phase="Closed", timeout="1h")
        await workloads.job(stage, "j", "Complete")
        await stage.shown("g", G, phase="Closed", verdict="Open", progress="1/1")
        assert stage.api.condition(G, "g", "Open")["reason"] == "ByHand"
        await stage.konductor.gate("g").auto()
        await stage.shown("g", G, phase="Open", verdict="Open")
        assert "override" not in stage.api.status(G, "g")


async def test_a_gate_that_koncli_has_created_is_evaluated(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller():
        await stage.konductor.gate("g").define(["job/j"])
        await says(stage, "g", "does not exist")
        await workloads.job(stage, "j", "Complete")
        await stage.shown("g", G, phase="Open")


async def test_the_api_is_asked_again_before_a_gate_opens_for_good(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller() as controller:
        await workloads.job(stage, "j")
        await gate(stage, "other", on("Job/other"))
        await eventually(lambda: controller.cache.workloads.items, "the jobs of the namespace are watched")
        key = ObjectRef("Job", "etl", "j")
        outdated = AwaitedObject(key, "9999999", ObservedState("Complete", frozenset({"Complete"}), 1))
        controller.cache.workloads.put(key, outdated)
        await gate(stage, "g", on("Job/j"))
        await says(stage, "g", "Running, 0/1 completions")


async def test_a_waiter_requests_an_evaluation(any_server: Server) -> None:
    async with Stage(any_server.url) as stage:
        async with stage.controller():
            await gate(stage, "g", on("Job/j"))
            await says(stage, "g", "does not exist")
        g = stage.konductor.gate("g")

        async def is_asked_for() -> bool:
            with suppress(WaitTimeout):
                await g.wait(timeout=0)
            return (await g.status()).asked_ms is not None

        async def is_answered() -> bool:
            return (await g.status()).asked_ms is None

        await eventually(is_asked_for, "an evaluation is requested, once the last one is old")
        async with stage.controller():
            await eventually(is_answered, "the gate was evaluated, though nothing has changed")
            waiting = asyncio.create_task(g.wait())
            await stage.shown("g", G, waiting=1)
            await workloads.job(stage, "j", "Complete")
            assert (await asyncio.wait_for(waiting, PATIENCE)).summary == "open: 1/1 met"


async def test_gates_that_redis_has_lost_are_restored(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller():
        await workloads.job(stage, "done", "Complete")
        await gate(stage, "decided", on("Job/done"))
        await stage.shown("decided", G, phase="Open")
        await workloads.remove_job(stage, "done")
        for name in ("opened", "closed", "left"):
            await gate(stage, name, on("Job/j"), timeout="1h")
            await says(stage, name, "does not exist")
        await stage.konductor.gate("opened").open()
        await stage.konductor.gate("closed").close()
        await stage.shown("opened", G, phase="Open")
        await stage.shown("closed", G, phase="Closed")
        before = {name: stage.api.status(G, name) for name in ("decided", "opened", "closed", "left")}
        with any_server.client() as admin:
            admin.flushall()
        await eventually(lambda: all_there(stage, before), "all are back")
        for name, status in before.items():
            found = (await stage.konductor.gate(name).status()).to_dict()
            same = {"phase", "verdict", "override", "epoch", "createdAt", "deadline", "openedAt", "checks", "met"}
            assert {each: found.get(each) for each in same} == {each: status.get(each) for each in same}
        await workloads.job(stage, "j", "Complete")
        await stage.shown("left", G, phase="Open")
        await stage.shown("closed", G, phase="Closed", verdict="Open")


async def all_there(stage: Stage, names: Iterable[str]) -> bool:
    return {(G, name) for name in names} <= set(await stage.konductor.objects())


async def test_a_pause_does_not_hide_whether_a_lock_is_held(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller():
        k = stage.konductor
        for lock in (k.mutex("x"), k.rwmutex("x"), k.lease("x")):
            await lock.define()
        await k.semaphore("x").define(1)
        held = await k.mutex("x").lock()
        for paused in (k.mutex("x"), k.rwmutex("x"), k.lease("x"), k.semaphore("x")):
            await paused.pause()
        await gate(stage, "ready", on("Semaphore/x"))
        await says(stage, "ready", "Paused, 0 of 1 permits free")
        await gate(stage, "g", on("Mutex/x"), on("RWMutex/x"), on("Lease/x", state="Available"))
        await says(stage, "g", "Locked and paused", "Unlocked and paused", "Available and paused")
        await held.release()
        await stage.shown("g", G, phase="Open")


@pytest.mark.parametrize("key", [None, "v1"])
async def test_a_failed_gate_keeps_its_verdict_and_shows_that_its_job_has_since_succeeded(any_server, key):
    async with Stage(any_server.url) as stage, stage.controller():
        door = stage.konductor.gate("g", key=key)
        await workloads.job(stage, "j", "Failed")
        await gate(stage, "g", on("Job/j"), keyed=bool(key))
        with pytest.raises(GateFailed):
            await door.wait(timeout=PATIENCE)
        await stage.shown("g", G, phase="Failed")
        failed_at = stage.api.status(G, "g")["decidedAt"]
        await workloads.remove_job(stage, "j")
        await workloads.job(stage, "j", "Complete")
        await eventually(lambda: "Now job/j: Complete" in stage.api.condition(G, "g", "Failed")["message"], "it shows")
        await stage.shown("g", G, phase="Failed", decidedAt=failed_at, progress="0/1")
        assert dict(view_of(G).fields(await door.status()))["Now"] == "job/j: Complete, 1/1 completions"
        await door.reset()
        await stage.shown("g", G, phase="Open")
        assert "presentChecks" not in stage.api.status(G, "g")
