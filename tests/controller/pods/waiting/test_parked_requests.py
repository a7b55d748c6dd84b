"""Pods with `wait-mode: schedule` get their permits before they are scheduled."""

import asyncio
from functools import partial
from typing import TYPE_CHECKING, Any

from konductor_core.controller.pods.waiting import parked_requests
from konductor_core.flows.acquisition import parked
from konductor_core.values.identity import Kind
from tests.controller.emulation import pods
from tests.controller.pods.gated import GATE, gated, holders, is_gated, scheduled, status, until_waiting, waiters
from tests.controller.stage import Stage, eventually

if TYPE_CHECKING:
    import pytest

    from tests.support.servers import Server


def is_left(stage: Stage, names: list[str]) -> bool:
    """Tell if of the pods a, b and c exactly these are not scheduled."""
    return [name for name in "abc" if is_gated(stage, name)] == names


async def test_pods_are_scheduled_one_after_the_other_as_permits_become_free(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller() as controller:
        await stage.konductor.semaphore("s").define(1)
        uids = {name: await gated(stage, name) for name in "abc"}
        for name in "abc":
            left = [each for each in "abc" if each > name]
            await eventually(partial(is_left, stage, left), f"{name} is scheduled, and {left} wait")
            assert await holders(stage) == [name]
            await pods.acquire(stage, name, pod=name, uid=uids[name], ttl_ms=15_000)
            (holder,) = (await status(stage)).holders
            assert not holder.pending, "the pod has continued the lease"
            await stage.konductor.semaphore("s").release(name)
        await eventually(
            lambda: b"konductor_unscheduled_seconds_count 3.0" in controller.metrics_text(), "all three are counted"
        )
        assert b"konductor_unscheduled_pods 0.0" in controller.metrics_text()


async def test_pods_and_other_waiters_are_served_in_one_order(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller():
        await stage.konductor.semaphore("s").define(1)
        lease = await stage.konductor.semaphore("s").acquire(timeout=0, holder="first")
        await gated(stage, "a")
        await until_waiting(stage, "a")
        between = asyncio.create_task(stage.konductor.semaphore("s").acquire(holder="between"))
        await until_waiting(stage, "a", "between")
        await gated(stage, "b")
        await until_waiting(stage, "a", "between", "b")
        await lease.release()
        await eventually(lambda: not is_gated(stage, "a"), "the first pod is scheduled")
        await pods.delete(stage, "a")
        await (await between).release()
        await eventually(lambda: not is_gated(stage, "b"), "the second pod is scheduled")


async def test_a_pod_waits_first_and_then_acquires(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller():
        await stage.konductor.semaphore("s").define(1)
        await stage.konductor.barrier("b").define(1)
        await gated(stage, "p", wait_barrier="b")
        await stage.shown("b", phase="Waiting")
        await stage.konductor.semaphore("s").acquire(timeout=0, holder="other")
        await stage.konductor.barrier("b").arrive("x")
        await until_waiting(stage, "p")
        assert is_gated(stage, "p")
        await stage.konductor.semaphore("s").release("other")
        await eventually(lambda: not is_gated(stage, "p"), "the pod is scheduled")


async def test_a_deleted_pod_gives_back_its_place_or_its_permits(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller():
        await stage.konductor.semaphore("s").define(1)
        for name in "abc":
            await gated(stage, name)
        await until_waiting(stage, "b", "c")
        await pods.delete(stage, "b")
        await until_waiting(stage, "c")
        await pods.delete(stage, "a")
        await eventually(lambda: not is_gated(stage, "c"), "the last pod is scheduled")


async def test_a_successor_keeps_places_and_permits_at_every_step(any_server: Server) -> None:
    async with Stage(any_server.url) as stage:
        await stage.konductor.semaphore("s").define(1)
        async with stage.controller():
            for name in "abc":
                await gated(stage, name)
            await until_waiting(stage, "b", "c")
            await eventually(lambda: not is_gated(stage, "a"), "the first pod is scheduled")
        async with stage.controller():  # granted and lifted
            (before,) = (await status(stage)).holders
            await scheduled(stage, "a")
        await pods.delete(stage, "b")  # while no controller runs
        async with stage.controller():
            await until_waiting(stage, "c")
            await pods.acquire(stage, "a", pod="a", uid=pods.uid_of(stage, "a"), ttl_ms=15_000)
            (after,) = (await status(stage)).holders
            assert (after.token, after.pending) == (before.token, False)
        await stage.konductor.semaphore("s").release("a")  # granted while no controller runs
        assert await holders(stage) == ["c"]
        async with stage.controller():
            await eventually(lambda: not is_gated(stage, "c"), "the last pod is scheduled")


async def test_a_grant_is_renewed_until_the_pod_has_continued_it(
    any_server: Server, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(parked_requests, "HEARTBEAT", 0.2)
    async with Stage(any_server.url) as stage, stage.controller():
        await stage.konductor.semaphore("s").define(1)
        uid = await gated(stage, "p")
        await eventually(lambda: not is_gated(stage, "p"), "the pod is scheduled")
        await scheduled(stage, "p")
        first = (await status(stage)).holders[0].expires_ms

        async def is_renewed() -> bool:
            return ((await status(stage)).holders[0].expires_ms or 0) > (first or 0) + 500

        await eventually(is_renewed, "the lease is renewed")
        await pods.acquire(stage, "p", pod="p", uid=uid, ttl_ms=15_000)
        (standing,) = await stage.konductor.driver.run(parked.heartbeat("etl", [f"pod/{uid}"]))
        assert standing.state == "absent"


async def test_a_pod_that_fits_nowhere_gives_its_permits_back(
    any_server: Server, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(parked_requests, "UNSCHEDULED", 200)
    async with Stage(any_server.url) as stage, stage.controller():
        await stage.konductor.semaphore("s").define(1)
        await gated(stage, "p", schedule_timeout="1s")
        await gated(stage, "q")
        await eventually(lambda: not is_gated(stage, "q"), "the next pod is scheduled", 30)
        assert await holders(stage) == ["q"]
        await eventually(lambda: "NotScheduled" in {each["reason"] for each in stage.api.events("q")}, "it is told", 30)
        texts = {each["reason"]: each["message"] for name in "pq" for each in stage.api.events(name)}
        returned = "was not scheduled within 1s: semaphore/s went to others; it queues when it starts"
        assert texts["PermitsReturned"] == returned
        assert "holds semaphore/s and is not scheduled: after 10m the permits go to others" in texts["NotScheduled"]


async def test_a_refused_or_late_request_is_reported_on_the_pod(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller():
        await stage.konductor.semaphore("s").define(1)
        await stage.konductor.semaphore("s").acquire(timeout=0, holder="other")
        await gated(stage, "many", acquire_semaphore="s=2")
        await gated(stage, "late", acquire_timeout="0")
        await eventually(lambda: stage.api.events("many") and stage.api.events("late"), "both have an Event")
        (refused,), (late,) = stage.api.events("many"), stage.api.events("late")
        assert (refused["reason"], late["reason"]) == ("AcquireFailed", "AcquireTimedOut")
        assert "semaphore/s has 1 permit: 2 can never be granted" in refused["message"]
        assert late["message"] == "has waited 0s for semaphore/s, and waits on"


async def test_pods_ask_again_after_redis_has_lost_everything(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller():
        await stage.konductor.semaphore("s").define(1)
        await stage.konductor.semaphore("s").acquire(timeout=0, holder="other")
        await gated(stage, "a")
        await until_waiting(stage, "a")
        with any_server.client() as client:
            client.flushall()
        await stage.konductor.semaphore("s").define(1)
        await eventually(lambda: not is_gated(stage, "a"), "the pod is scheduled", 40)


async def test_any_number_of_pods_costs_one_connection(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller() as controller:
        await stage.konductor.semaphore("s").define(1)
        await stage.konductor.semaphore("s").acquire(timeout=0, holder="other")
        await eventually(lambda: controller.sweep.done_at, "the controller has opened the connections of its start")
        before = len(await connections(stage, any_server))
        names = [f"p{number:03}" for number in range(200)]
        for name in names:
            await gated(stage, name)

        async def all_wait() -> bool:
            return (await status(stage)).waiting == len(names)

        await eventually(all_wait, "all pods wait", 30)
        shown = await waiters(stage)
        assert shown == names[: len(shown)]
        assert len(await connections(stage, any_server)) <= before + 8
        assert "konductor_unscheduled_pods 200.0" in controller.metrics_text().decode()


async def connections(_stage: Stage, server: Server) -> list[Any]:
    with server.client() as client:
        return list(client.client_list())


async def test_an_object_of_any_kind_can_be_acquired_with_others(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller():
        await stage.konductor.semaphore("s").define(2)
        await stage.konductor.mutex("m").define(keyed=True)
        await stage.api.apply(Kind.RWMUTEX, "w", {})
        await stage.shown("w", Kind.RWMUTEX, waiting=0)
        held = await stage.konductor.mutex("m", key="k").lock(timeout=0, holder="other")
        await gated(stage, "p", acquire_semaphore="s=2", acquire_mutex="m/k", acquire_rwmutex="w=read")

        async def waits() -> bool:
            return [each.holder for each in (await stage.konductor.mutex("m", key="k").status()).waiters] == ["p"]

        await eventually(waits, "the pod waits for the key")
        assert await holders(stage) == []
        await held.release()
        await eventually(lambda: not is_gated(stage, "p"), "the pod is scheduled")
        assert await holders(stage) == ["p"]


async def test_a_pod_asks_only_when_no_other_scheduling_gate_holds_it_back(any_server):
    async with Stage(any_server.url) as stage, stage.controller():
        await stage.konductor.semaphore("s").define(1)
        annotations = {"konductor.io/acquire-semaphore": "s", "konductor.io/wait-mode": "schedule"}
        gates = [{"name": "kueue.x-k8s.io/admission"}, {"name": GATE}]
        metadata = {"annotations": annotations, "creationTimestamp": "2019-01-01T00:00:00Z"}
        await pods.new(stage, "queued", "Pending", metadata=metadata, spec={"schedulingGates": gates})
        await gated(stage, "admitted")
        await eventually(lambda: not is_gated(stage, "admitted"), "the admitted pod is scheduled")
        assert (await holders(stage), await waiters(stage)) == (["admitted"], [])
        await stage.api._send("PATCH", "/api/v1/namespaces/etl/pods/queued", {"spec": {"schedulingGates": gates[1:]}})
        await until_waiting(stage, "queued")
