"""An upgrade and a rollback keep the bound leases and WaitRecords of releases since 0.4.0."""

from contextlib import asynccontextmanager

import pytest

from konductor_core import Kind
from konductor_core.pods.annotations import SCHEDULING_GATE
from tests.controller.emulation import pods, workloads
from tests.controller.emulation.api import JOBS, PODS
from tests.controller.program import process
from tests.controller.stage import Stage, eventually
from tools.releases import SIXTH, since

pytestmark = [pytest.mark.extended, pytest.mark.parametrize("release", since(SIXTH), indirect=True)]

BARE = {"konductor.io/acquire-mutex": "m", "konductor.io/sidecar": "false"}


@pytest.fixture(params=["upgrade", "rollback"])
def versions(request, past):
    """Return the PYTHONPATH of the controller that stores, and of the controller that reads."""
    return (past, "") if request.param == "upgrade" else ("", past)


@asynccontextmanager
async def controller_of(path, stage, tmp_path, monkeypatch):
    monkeypatch.setenv("PYTHONPATH", path)
    async with process(stage, tmp_path) as controller:
        await eventually(controller.is_ready, "it is ready", 60)
        yield
        controller.process.terminate()
        await controller.ended()


async def add_gated(stage, name, **metadata):
    spec = {"schedulingGates": [{"name": SCHEDULING_GATE}], "containers": [{"name": "app"}]}
    await pods.new(stage, name, "Pending", metadata=metadata, spec=spec)


async def starts(stage, name):
    await eventually(lambda: not stage.api.get_object(PODS, "etl", name)["spec"]["schedulingGates"], f"{name} starts")


async def test_a_bound_lease_is_restored_from_its_pod_and_ends_with_it(versions, any_server, tmp_path, monkeypatch):
    async def leases():
        status = await stage.konductor.mutex("m").status()
        return [(lease.holder, lease.token, lease.expires_ms, lease.grace_ms) for lease in status.holders]

    async with Stage(any_server.url) as stage:
        await stage.api.apply(Kind.MUTEX, "m", {})
        async with controller_of(versions[0], stage, tmp_path, monkeypatch):
            await eventually(lambda: "epoch" in stage.api.status(Kind.MUTEX, "m"), "it is defined", 60)
            await add_gated(stage, "first", annotations=BARE)
            await starts(stage, "first")
            stored = await leases()
        with any_server.client() as admin:
            admin.flushall()
        async with controller_of(versions[1], stage, tmp_path, monkeypatch):
            await add_gated(stage, "second", annotations=BARE)
            await stage.shown("m", Kind.MUTEX, holder="first", waiting=1)
            assert await leases() == stored
            exited = {"phase": "Succeeded", "containerStatuses": [{"name": "app", "state": {"terminated": {}}}]}
            await stage.api.change(PODS, "first", "etl", status=exited)
            await starts(stage, "second")


async def test_a_wait_record_starts_a_replacement_after_the_job_is_gone(versions, any_server, tmp_path, monkeypatch):
    async with Stage(any_server.url) as stage:
        owner = {"apiVersion": "batch/v1", **await pods.job(stage, "load", 2)}
        waiter = {"ownerReferences": [owner], "annotations": {"konductor.io/wait-for": "job/migrate"}}
        await stage.api.add(JOBS, "migrate", "etl", spec={}, status=workloads.ended("Complete"))
        async with controller_of(versions[0], stage, tmp_path, monkeypatch):
            await add_gated(stage, "first", **waiter)
            await starts(stage, "first")
        await workloads.remove_job(stage, "migrate")
        async with controller_of(versions[1], stage, tmp_path, monkeypatch):
            await add_gated(stage, "replacement", **waiter)
            await starts(stage, "replacement")
