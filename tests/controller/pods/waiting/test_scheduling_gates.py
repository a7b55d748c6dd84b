"""Pods with a scheduling gate are scheduled when everything has opened; lost leases are reported on pods."""

from typing import TYPE_CHECKING, Any

import pytest

from konductor_core.values.identity import Kind
from tests.controller.emulation import pods
from tests.controller.emulation.api import PODS
from tests.controller.pods.gated import LONG_AGO, gates
from tests.controller.stage import Stage, eventually

if TYPE_CHECKING:
    from tests.support.servers import Server

GATE = "konductor.io/wait"


async def gated(stage: Stage, name: str, wait: str, *others: str, **more: Any) -> str:
    """Create a pod with the scheduling gate and return its uid."""
    annotations = {"konductor.io/wait-barrier": wait, "konductor.io/wait-mode": "schedule"}
    metadata = {"annotations": annotations, "creationTimestamp": LONG_AGO, **more}
    spec = {"schedulingGates": [{"name": gate} for gate in (*others, GATE)]}
    return await pods.new(stage, name, "Pending", metadata=metadata, spec=spec)


def patches(stage: Stage, name: str) -> int:
    return sum(
        each.resource == PODS and each.name == name and each.method.value == "PATCH" for each in stage.api.writes
    )


async def test_a_pod_is_scheduled_when_everything_it_waits_for_has_opened(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller():
        for name in ("b", "c"):
            await stage.konductor.barrier(name).define(1)
        await gated(stage, "p", "b, c", "example.org/other")
        await stage.konductor.barrier("b").arrive("x")
        await stage.shown("b", phase="Open")
        assert GATE in gates(stage, "p")
        await stage.konductor.barrier("c").arrive("x")
        await eventually(lambda: gates(stage, "p") == ["example.org/other"], "only the other gate is left")
        assert patches(stage, "p") == 1


async def test_pods_whose_barrier_opened_while_no_controller_ran_are_scheduled_at_its_start(
    any_server: Server,
) -> None:
    async with Stage(any_server.url) as stage:
        await stage.konductor.barrier("b").define(1)
        await gated(stage, "p", "b")
        await stage.konductor.barrier("b").arrive("x")
        async with stage.controller():
            await eventually(lambda: gates(stage, "p") == [], "the pod is scheduled")


@pytest.mark.parametrize("kind", [Kind.BARRIER, Kind.WAITGROUP, Kind.GATE, Kind.ONCE])
async def test_an_unscheduled_pod_counts_as_waiting(any_server: Server, kind: Kind) -> None:
    async with Stage(any_server.url) as stage, stage.controller():
        await stage.api.apply(kind, "x", {"expected": 1} if kind is Kind.BARRIER else {})
        annotations = {f"konductor.io/wait-{kind.key}": "x", "konductor.io/wait-mode": "schedule"}
        metadata = {"annotations": annotations, "creationTimestamp": LONG_AGO}
        await pods.new(stage, "p", "Pending", metadata=metadata, spec={"schedulingGates": [{"name": GATE}]})
        await stage.shown("x", kind, **{"listening" if kind is Kind.ONCE else "waiting": 1})
        explained = await stage.konductor.explain("p")
        assert explained.waiting
        assert explained.summary.startswith(f"p has waited for {kind.key}/x for ")
        await pods.delete(stage, "p")
        await stage.shown("x", kind, **{"listening" if kind is Kind.ONCE else "waiting": 0})


@pytest.mark.parametrize("end", ["failed", "replaced"])
async def test_an_unscheduled_pod_that_has_ended_leaves_the_waiters_of_all_its_objects(
    any_server: Server, end: str
) -> None:
    async with Stage(any_server.url) as stage, stage.controller():
        for name in ("a", "b", "c"):
            await stage.konductor.barrier(name).define(1)
        await gated(stage, "other", "a")
        await gated(stage, "p", "a, b")
        await stage.shown("a", waiting=2)
        await stage.shown("b", waiting=1)
        if end == "failed":
            await pods.end(stage, "p", "Failed")
        else:
            await pods.delete(stage, "p")
            await gated(stage, "p", "c")
            await stage.shown("c", waiting=1)
        await stage.shown("a", waiting=1)
        await stage.shown("b", waiting=0)


@pytest.mark.parametrize("kind", ["waitgroup", "once"])
async def test_a_pod_waits_unscheduled_for_other_latches_too(any_server: Server, kind: str) -> None:
    async with Stage(any_server.url) as stage, stage.controller():
        group, once = stage.konductor.waitgroup("x"), stage.konductor.once("x")
        await (group if kind == "waitgroup" else once).define()
        await group.add("a") if kind == "waitgroup" else None
        annotations = {f"konductor.io/wait-{kind}": "x", "konductor.io/wait-mode": "schedule"}
        metadata = {"annotations": annotations, "creationTimestamp": LONG_AGO}
        await pods.new(stage, "p", "Pending", metadata=metadata, spec={"schedulingGates": [{"name": GATE}]})
        await stage.konductor.barrier("other").define(1)
        await stage.shown("other", phase="Waiting")
        assert gates(stage, "p") == [GATE]
        if kind == "waitgroup":
            await group.done("a")
        else:
            await (await once.begin(timeout=0)).complete()
        await eventually(lambda: gates(stage, "p") == [], "the pod is scheduled")


async def test_a_pod_waits_unscheduled_for_a_gate_that_is_opened_manually(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller():
        await stage.api.apply(Kind.GATE, "g", {})
        annotations = {"konductor.io/wait-gate": "g", "konductor.io/wait-mode": "schedule"}
        metadata = {"annotations": annotations, "creationTimestamp": LONG_AGO}
        await pods.new(stage, "p", "Pending", metadata=metadata, spec={"schedulingGates": [{"name": GATE}]})
        await stage.shown("g", Kind.GATE, phase="Waiting")
        assert gates(stage, "p") == [GATE]
        await stage.konductor.gate("g").open()
        await eventually(lambda: gates(stage, "p") == [], "the pod is scheduled")


async def test_a_pod_waits_for_a_barrier_that_does_not_exist_yet(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller():
        await gated(stage, "p", "b")
        await stage.konductor.barrier("b").define(1)
        await stage.shown("b", phase="Waiting")
        assert gates(stage, "p") == [GATE]
        await stage.konductor.barrier("b").arrive("x")
        await eventually(lambda: gates(stage, "p") == [], "the pod is scheduled")


async def test_a_pod_waits_for_the_next_cycle_of_a_cyclic_barrier(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller() as controller:
        rounds = stage.konductor.barrier("rounds")
        await rounds.define(1, cyclic=True)
        await rounds.arrive("x")
        await stage.shown("rounds", lastOpenedCycle=1)
        await gated(stage, "p", "rounds", creationTimestamp="2099-01-01T00:00:00Z")
        await eventually(lambda: cycles_noted(controller), "the pod was checked")
        assert gates(stage, "p") == [GATE]
        await rounds.arrive("x")
        await eventually(lambda: gates(stage, "p") == [], "the pod is scheduled")


def cycles_noted(controller: Any) -> bool:
    return any(each.cycles for each in controller.pods.scheduling_gates._waiting.values())


async def test_a_failed_or_late_wait_is_reported_on_the_pod(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller():
        await stage.konductor.barrier("failing").define(1, timeout="100ms")
        await stage.konductor.barrier("closed").define(1)
        await gated(stage, "p", "failing")
        await gated(stage, "q", "closed:1h")
        await eventually(lambda: stage.api.events("p") and stage.api.events("q"), "both have an Event")
        (failed,), (late,) = stage.api.events("p"), stage.api.events("q")
        assert (failed["reason"], late["reason"]) == ("WaitFailed", "WaitTimedOut")
        assert failed["message"] == "barrier/failing has failed: timeout with 0/1 arrived"
        assert late["message"] == "has waited 1h for barrier/closed, which has not opened"
        assert gates(stage, "p") == gates(stage, "q") == [GATE]
        await stage.konductor.barrier("closed").arrive("x")
        await eventually(lambda: gates(stage, "q") == [], "the pod is scheduled after all")


async def test_a_pod_that_changes_during_the_patch_is_still_scheduled(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller():
        await stage.konductor.barrier("b").define(1)
        await gated(stage, "p", "b")
        refused: list[Any] = []

        def refuse(request: Any) -> int | None:
            if request.resource == PODS and request.method.value == "PATCH" and len(refused) < 2:
                refused.append(request)
                return 409
            return None

        stage.api.refuse = refuse
        await stage.konductor.barrier("b").arrive("x")
        await eventually(lambda: gates(stage, "p") == [], "the pod is scheduled")
        assert len(refused) == 2
