"""Superseded work opens nothing and alerts nothing. tests/core/rule_flows/test_superseded.py has the rules."""

import asyncio

import pytest

from konductor_core.controller.datastore.store import RedisStore
from konductor_core.controller.observability.clock import wall_clock_ms
from konductor_core.pods.annotations import ACQUIRER, STOPPED
from konductor_core.rules.arrivals import tombstones
from konductor_core.rules.arrivals.attempts import Attempt
from konductor_core.values.durations import SECOND
from konductor_core.values.identity import Kind
from tests.controller.emulation import pods
from tests.controller.emulation.api import CONFIG_MAPS, NAMESPACES, PODS
from tests.controller.emulation.jobs import Job
from tests.controller.observability.reports import labelled, metric, told
from tests.controller.pods.arriving import B, defined, quiet
from tests.controller.pods.holders import holding, member
from tests.controller.stage import Stage, eventually


async def give_up(job, container=ACQUIRER, code=7, error=""):
    state = {"terminated": {"exitCode": code, "message": f"error: {error}"}}
    await job._pod(
        job.running.pop(0), {"phase": "Failed", "initContainerStatuses": [{"name": container, "state": state}]}
    )
    await job.fail()


async def alerts(stage, controller):
    _, page = await stage.get(controller, "/metrics")
    names = "konductor_failed_arrivals{", "konductor_barrier_failed{", "konductor_gate_failed{"
    return [line for line in page.splitlines() if line.startswith(names) and not line.endswith(" 0.0")]


@pytest.mark.parametrize(
    "mark, word", [("Superseded", "Superseded"), ("LeaseLost", "Stopped"), ("MaxHoldExceeded", "Stopped")]
)
async def test_a_stopped_job_whose_pod_is_gone_opens_no_gate_under_any_controller(any_server, mark, word):
    async def fails(gate):
        await stage.api.apply(Kind.GATE, gate, {"conditions": [{"type": "Job", "name": "v1"}]})
        await stage.shown(gate, Kind.GATE, phase="Failed")
        status = await stage.konductor.gate(gate).status()
        assert status.reason.startswith(f"job/v1: {word}")
        assert status.is_superseded == status.checks[0].is_superseded == (mark == "Superseded")

    async with Stage(any_server.url) as stage:
        async with stage.controller():
            await defined(stage, expected=1)
            job = await Job(stage, "v1", acquire_mutex="m").create()
            name = job.running[0]
            await stage.api._send(
                "PATCH", f"/api/v1/namespaces/etl/pods/{name}", {"metadata": {"annotations": {STOPPED: mark}}}
            )
            await job.succeed(0)
            data = tombstones.data_of(Attempt.of(stage.api.get_object(PODS, "etl", name)))
            await pods.delete(stage, name)
            await fails("first")
        await stage.api.add(NAMESPACES, "konductor-system")
        await stage.api.add(
            CONFIG_MAPS, "t", "konductor-system", metadata={"labels": {tombstones.LABEL: "true"}}, data=data
        )
        async with stage.controller():
            await fails("second")


async def test_nothing_behind_superseded_work_alerts_even_after_a_restore(any_server):
    async with Stage(any_server.url) as stage:
        async with stage.controller() as controller:
            await defined(stage, expected=1, keyed=True, onFailure="Fail")
            await stage.api.apply(Kind.GATE, "g", {"conditions": [{"type": "Barrier", "name": "b", "key": "v2"}]})
            await stage.api.apply(Kind.WAITGROUP, "w", {})
            await stage.shown("w", Kind.WAITGROUP, phase="Idle")
            await stage.konductor.waitgroup("w").add()
            deploy = await Job(stage, "deploy", arrive_barrier="b", run="v2").create()
            test = await Job(stage, "test", wait_gate="g", done_waitgroup="w", run="v2").create()
            await give_up(deploy)
            await stage.shown("g", Kind.GATE, phase="Failed", isSuperseded=True)
            await give_up(test, "konductor-wait-0", 6, "gate/g has failed")
            await stage.shown("w", Kind.WAITGROUP, phase="Waiting", isSuperseded=True)
            await stage.shown("b", phase="Failed", isSuperseded=True)
            await eventually(lambda: told(stage, "b", "Failed") and told(stage, "g", "Failed"), "both have an Event")
            assert {event["type"] for name in "bgw" for event in stage.api.events(name)} == {"Normal"}
            assert not await alerts(stage, controller)
        await test.delete()
        await pods.delete(stage, *deploy.pods)
        with any_server.client() as client:
            client.flushall()
        async with stage.controller() as controller:
            await eventually(lambda: all(told(stage, name, "Restored") for name in "bgw"), "all are restored")
            await quiet(stage, controller)
            group, barrier = (
                await stage.konductor.waitgroup("w").status(),
                await stage.konductor.barrier("b", key="v2").status(),
            )
            assert (group.is_superseded, group.failures[0].follows_superseded) == (True, True)
            assert (barrier.is_superseded, barrier.failures[0].is_superseded) == (True, True)
            assert (await stage.konductor.gate("g").status()).checks[0].is_superseded
            assert not await alerts(stage, controller)


async def test_a_real_failure_beside_superseded_work_alerts(any_server):
    async with Stage(any_server.url) as stage, stage.controller() as controller:
        await defined(stage, expected=2, onFailure="Fail")
        old, broken = [await Job(stage, name, arrive_barrier="b").create() for name in ("old", "broken")]
        await give_up(old)
        await stage.shown("b", phase="Failed", isSuperseded=True)
        await broken.crash(0)
        await broken.fail()
        await eventually(lambda: metric(controller, labelled("konductor_failed_arrivals", "b")) == 1, "it alerts")
        assert not (await stage.konductor.barrier("b").status()).is_superseded


async def test_a_waiter_for_superseded_work_may_be_deleted(any_server, monkeypatch):
    monkeypatch.setattr("konductor_core.rules.arrivals.outcomes.REPLACEMENT_MS", 0)
    async with Stage(any_server.url) as stage, stage.controller() as controller:
        await stage.api.apply(B, "tested", {"expected": 1})
        await defined(stage, expected=1)
        test = await Job(stage, "test", wait_barrier="b", arrive_barrier="tested").create()
        await give_up(await Job(stage, "deploy", arrive_barrier="b").create())
        await stage.shown("b", phase="Waiting", isSuperseded=True)
        await test.delete()
        await stage.shown("tested", isSuperseded=True)
        assert not await alerts(stage, controller)


async def test_a_deleted_waiter_counts_at_a_barrier_that_reached_redis_after_its_creation(any_server, monkeypatch):
    monkeypatch.setattr("konductor_core.rules.arrivals.outcomes.REPLACEMENT_MS", 0)
    async with Stage(any_server.url) as stage, stage.controller():
        await defined(stage, expected=1)
        await give_up(await Job(stage, "deploy", arrive_barrier="b").create())
        await stage.shown("b", phase="Waiting", isSuperseded=True)
        define, may_define = RedisStore.define, asyncio.Event()

        async def late_define(*arguments, **options):
            await may_define.wait()
            return await define(*arguments, **options)

        monkeypatch.setattr(RedisStore, "define", late_define)
        await stage.api.apply(B, "tested", {"expected": 1})
        test = await Job(stage, "test", wait_barrier="b", arrive_barrier="tested").create()
        created_s = wall_clock_ms() // SECOND
        await eventually(lambda: wall_clock_ms() // SECOND > created_s, "Kubernetes' times have moved on")
        may_define.set()
        await stage.shown("tested", missing=[{"id": "test", "name": "test"}])
        await test.delete()
        await stage.shown("tested", isSuperseded=True)


async def test_the_barrier_of_a_superseded_hold_times_out_without_an_alert(any_server, monkeypatch):
    monkeypatch.setattr("konductor_core.flows.holds.LONGEST_PAUSE", 0.2)
    async with Stage(any_server.url) as stage, stage.controller() as controller:
        mutex, barrier = stage.konductor.mutex("m"), stage.konductor.barrier("b")
        await mutex.define(on_conflict="Replace")
        await defined(stage, expected=1, timeout="1h")
        await member(stage, "a", "barrier/b/v1", is_hold=True)
        await pods.end(stage, "a")
        await holding(stage, {"barrier/b/v1": []})
        await asyncio.wait_for(mutex.lock(holder="v2"), 20)
        await stage.shown("b", phase="Waiting", isSuperseded=True)
        await stage.api.apply(B, "b", {"expected": 1, "timeout": "1ms"})
        await stage.shown("b", phase="Failed", isSuperseded=True)
        assert not await alerts(stage, controller)
        await barrier.reset()
        assert not (await barrier.status()).is_superseded


@pytest.mark.parametrize("mark", ["Superseded", "LeaseLost"])
async def test_a_stopped_job_opens_nothing_when_it_is_deleted_long_after_its_pod(any_server, monkeypatch, mark):
    async with Stage(any_server.url) as stage, stage.controller() as controller:
        await defined(stage, expected=1)
        job, attempt_cache = (
            await Job(stage, "v1", acquire_mutex="m", arrive_barrier="b").create(),
            controller.pods.attempt_cache,
        )
        name = job.running[0]
        uid = stage.api.get_object(PODS, "etl", name)["metadata"]["uid"]
        await eventually(lambda: uid in attempt_cache.pods.items, "a controller stops only pods that it has seen")
        await eventually(lambda: attempt_cache.jobs, "the Job is known: no webhook leaves its tombstone here")
        marked = {"metadata": {"annotations": {STOPPED: mark}}}
        await stage.api._send("PATCH", f"/api/v1/namespaces/etl/pods/{name}", marked)
        await job.succeed(0)
        await pods.delete(stage, name)
        await eventually(lambda: uid in attempt_cache._gone, "the pod is gone")
        attempt_cache._gone[uid] -= 3_600
        job.pods.clear()
        await job.delete()
        await eventually(lambda: all(job.gone for job in attempt_cache.jobs.values()), "the Job is gone")
        await quiet(stage, controller)
        attempt_cache.is_reported = lambda _: True
        attempt_cache._forget_expired()
        assert uid in attempt_cache.pods.items, "without it, the status of the Job would count"
        monkeypatch.setattr("konductor_core.controller.pods.arrivals.attempt_cache.RETENTION_S", 0)
        for _ in ("template", "pod", "Job"):
            attempt_cache._forget_expired()
        assert (uid in attempt_cache.pods.items, attempt_cache.jobs) == (False, {})
        assert (await stage.konductor.barrier("b").status()).arrived == 0


async def test_a_job_whose_failure_is_seen_before_its_pod_is_still_superseded(any_server, monkeypatch):
    async with Stage(any_server.url) as stage, stage.controller() as controller:
        await defined(stage, expected=1, onFailure="Fail")
        attempt_cache, late = controller.pods.attempt_cache, []
        put = attempt_cache._put_pod
        monkeypatch.setattr(
            attempt_cache, "_put_pod", lambda pod: (late.append if pod.name.startswith("v1-") else put)(pod)
        )
        await give_up(await Job(stage, "v1", arrive_barrier="b").create())
        await eventually(lambda: any(job.outcome for job in attempt_cache.jobs.values()), "the failure is seen")
        await eventually(lambda: late and late[-1].ended, "the end of the pod is held back")
        await quiet(stage, controller)
        assert (await stage.konductor.barrier("b").status()).phase == "Waiting"
        put(late[-1])
        await stage.shown("b", phase="Failed", isSuperseded=True)
        assert not told(stage, "b", "CannotOpen")


async def test_a_job_that_is_stopped_during_a_report_is_not_judged_without_its_pod(any_server, monkeypatch):
    async with Stage(any_server.url) as stage, stage.controller() as controller:
        await defined(stage, expected=1)
        attempt_cache, epochs, late = controller.pods.attempt_cache, controller.pods.arrivals._epochs, []
        put, start, has_begun, may_go_on = attempt_cache._put_pod, epochs.start, asyncio.Event(), asyncio.Event()

        async def slow_start(place, *arguments):
            # Only a report that has the running Job is held. A late one for another barrier is not the one under test.
            if place.name == "b" and attempt_cache.jobs:
                has_begun.set()
                await may_go_on.wait()
            return await start(place, *arguments)

        await quiet(stage, controller)
        monkeypatch.setattr(epochs, "start", slow_start)
        monkeypatch.setattr(attempt_cache, "_put_pod", lambda pod: (put if pod.is_template else late.append)(pod))
        job = await Job(stage, "v1", acquire_mutex="m", arrive_barrier="b").create()
        await has_begun.wait()
        marked = {"metadata": {"annotations": {STOPPED: "Superseded"}}}
        await stage.api._send("PATCH", f"/api/v1/namespaces/etl/pods/{job.running[0]}", marked)
        await job.succeed(0)
        await eventually(lambda: any(job.outcome for job in attempt_cache.jobs.values()), "the end of the Job is seen")
        await eventually(lambda: late and late[-1].ended, "the end of the pod is held back")
        put(late[-1])
        may_go_on.set()
        await stage.shown("b", phase="Waiting", arrived=0, isSuperseded=True)
