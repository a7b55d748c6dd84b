"""Pods and Jobs that another tool retries, suspends, or leaves behind."""

import asyncio
from contextlib import asynccontextmanager

import pytest

from konductor_core.flows.reading import idle
from konductor_core.pods.annotations import COORDINATED_LABEL
from tests.controller.emulation import pods
from tests.controller.pods.explained import explained, message
from tests.controller.stage import Stage, eventually
from tests.core.rules.bodies import asked, exited, indexed

NEVER = {"restartPolicy": "Never"}


@asynccontextmanager
async def waiting(wait):
    task = asyncio.create_task(wait)
    try:
        yield
    finally:
        task.cancel()
        await asyncio.gather(task, return_exceptions=True)


def template(**annotations):
    return {"metadata": {"annotations": asked(**annotations)}, "spec": NEVER}


async def patch_job(stage, name, **body):
    await stage.api._send("PATCH", f"/apis/batch/v1/namespaces/etl/jobs/{name}", body)


async def until_causes(stage, what, *types):
    async def has_them():
        return tuple(cause.type for cause in (await stage.konductor.explain(what)).causes) == types

    await eventually(has_them, f"the causes are {types}")


async def test_a_pod_whose_exit_code_hides_failures_gets_a_warning(server):
    async with Stage(server.url) as stage, stage.controller():
        labels = {COORDINATED_LABEL: "true", "kubernetes_executor": "True"}
        await pods.new(stage, "task", metadata={"labels": labels, "annotations": asked()}, spec=NEVER)
        await message(stage, "task", "exits with 0")
        [event] = stage.api.events("task")
        assert (event["type"], event["reason"]) == ("Warning", "UnreliableExitCode")


async def test_only_the_last_try_fails_the_barrier(server):
    async with Stage(server.url) as stage, stage.controller():
        barrier = stage.konductor.barrier("b")
        await barrier.define(1, on_failure="Fail")
        for name, is_last, phase in (("first", "false", "Waiting"), ("second", "true", "Failed")):
            await pods.job(stage, name, 1, template=template(arrival_id="load", last_try=is_last))
            failed = {"type": "Failed", "status": "True", "lastTransitionTime": "2099-01-01T00:00:00Z"}
            await patch_job(stage, name, status={"conditions": [failed]})
            explanation = await explained(stage, "barrier/b", f"Job {name} failed")
            assert (await barrier.status()).phase == phase
            assert ("koncli rerun" in str(explanation.to_dict())) == (phase == "Failed")


async def test_a_task_that_is_deleted_while_unscheduled_is_reported(server):
    async with Stage(server.url) as stage, stage.controller():
        await stage.konductor.barrier("b").define(1)
        metadata = {"annotations": asked(), "creationTimestamp": "2099-01-01T00:00:00Z"}
        await pods.new(stage, "task", "Pending", metadata=metadata, spec=NEVER)
        await explained(stage, "barrier/b", "missing: task")
        await pods.delete(stage, "task")
        assert "kubectl" not in str((await explained(stage, "barrier/b", "before it started")).to_dict())


@pytest.mark.parametrize("spec", [{"completions": 1}, indexed(2), {"completions": 2}])
async def test_explain_names_the_suspended_job_of_a_run_until_it_is_resumed(server, spec):
    async with Stage(server.url) as stage, stage.controller():
        await stage.konductor.barrier("b").define(spec["completions"], keyed=True)
        async with waiting(stage.konductor.barrier("b", key="today").wait()):
            for run in ("tomorrow", "today"):
                await pods.job(stage, run, **spec, suspend=True, template=template(run=run))
            await explained(stage, "today", "job/today is suspended")
            await until_causes(stage, "barrier/b/today", "suspended")
            await patch_job(stage, "today", spec={"suspend": False})
            await until_causes(stage, "barrier/b/today", "unknown" if spec == {"completions": 2} else "running")


async def test_explain_names_the_helper_that_keeps_a_permit(server):
    async with Stage(server.url) as stage, stage.controller():
        await stage.konductor.semaphore("s").define(1)
        metadata = {"annotations": asked(arrive_barrier=None, acquire_semaphore="s", main_container="base")}
        spec = NEVER | {"containers": [{"name": "base"}, {"name": "xcom"}]}
        await pods.acquire(stage, "task", pod="task", uid=await pods.new(stage, "task", metadata=metadata, spec=spec))
        async with waiting(pods.acquire(stage, "next", wait=True)):
            await until_causes(stage, "semaphore/s", "held")
            status = {"containerStatuses": [exited("base", 0), {"name": "xcom", "state": {"running": {}}}]}
            await stage.api._send("PATCH", "/api/v1/namespaces/etl/pods/task", {"status": status})
            [cause] = (await explained(stage, "next", "keeps its leases while xcom is running")).causes
            assert (cause.type, cause.remedies[0].command) == ("finished", "kubectl -n etl delete pod task")


@pytest.mark.parametrize("stored", [None, "{", "[]", '{"jobs": 1}', '{"jobs": [{"name": "j", "owes": 1}], "pods": []}'])
def test_a_malformed_note_counts_as_none(stored):
    flow = idle.read("etl")
    next(flow)
    with pytest.raises(StopIteration) as end:
        flow.send(stored)
    assert end.value.value == idle.IdleWork()
