"""Bound leases and WaitRecords outlast an upgrade from any release that has them, and a rollback to the previous."""

from contextlib import asynccontextmanager

import pytest

from konductor_core import Kind
from konductor_core.pods.annotations import SCHEDULING_GATE
from tests.controller.emulation import pods, workloads
from tests.controller.emulation.api import JOBS, PODS, WAIT_RECORDS
from tests.controller.program import process
from tests.controller.stage import Stage, eventually
from tests.releases.choosing import controller_marks
from tools.releases import EIGHTH, SEVENTH, SIXTH, previous, since

pytestmark = pytest.mark.extended

BARE = {"konductor.io/acquire-mutex": "m", "konductor.io/sidecar": "false"}


def upgrades_and_rollback(first_release):
    upgrades = [pytest.param(release, "upgrade", marks=controller_marks(release)) for release in since(first_release)]
    return pytest.mark.parametrize("release, versions", [*upgrades, (previous(), "rollback")], indirect=True)


@pytest.fixture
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


@upgrades_and_rollback(SIXTH)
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


@upgrades_and_rollback(SIXTH)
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


def recorded(stage):
    """Return the conditions that the WaitRecords list, and the Jobs whose outcomes they have."""
    names = [name for resource, _, name in stage.api.objects if resource == WAIT_RECORDS]
    specs = [record["spec"] for name in names if (record := stage.api.get_object(WAIT_RECORDS, "etl", name))]
    jobs = {spec["outcome"]["job"] for spec in specs if "outcome" in spec}
    return jobs | {condition for spec in specs for condition in spec["passed"]}


async def add_ended_job(stage, name, state):
    labels, status = {"stage": name.partition("-")[0]}, workloads.ended(state)
    # A pod has witnessed only the Jobs that ended after its creation.
    status["conditions"][0]["lastTransitionTime"] = "2026-01-01T00:01:00Z"
    await stage.api.add(JOBS, name, "etl", metadata={"labels": labels}, spec={}, status=status)


@upgrades_and_rollback(SEVENTH)
@pytest.mark.parametrize("record", ["complete", "partial"])
async def test_records_of_names_and_selectors_outlast_their_jobs(
    versions, any_server, tmp_path, monkeypatch, *, release, record
):
    writes_outcomes = release in since(EIGHTH)
    jobs = {"migrate": "Complete", "audit": "Failed", "extract-a": "Complete", "extract-b": "Complete"}
    wait_for = "job/migrate, job/audit=Finished, job[stage=extract]:2, job/last"
    passed = {"etl/job/migrate=Complete", "etl/job/audit=Finished", "etl/job[stage=extract]=Complete:2"}
    async with Stage(any_server.url) as stage:
        owner = {"apiVersion": "batch/v1", **await pods.job(stage, "load", 2)}
        waiter = {"ownerReferences": [owner], "annotations": {"konductor.io/wait-for": wait_for}}
        async with controller_of(versions[0], stage, tmp_path, monkeypatch):
            await add_gated(stage, "first", creationTimestamp="2026-01-01T00:00:00Z", **waiter)
            for name, state in jobs.items():
                await add_ended_job(stage, name, state)
            await eventually(lambda: recorded(stage) == (set(jobs) if writes_outcomes else passed), "all is recorded")
            if record == "complete":
                await add_ended_job(stage, "last", "Complete")
                await starts(stage, "first")
                await workloads.remove_job(stage, "last")
        await pods.delete(stage, "first")
        for name in jobs:
            await workloads.remove_job(stage, name)
        async with controller_of(versions[1], stage, tmp_path, monkeypatch):
            await add_gated(stage, "replacement", creationTimestamp="2026-01-01T00:02:00Z", **waiter)
            if record == "partial":
                await eventually(lambda: "job/last" in str(stage.api.events("replacement")), "it waits for the rest")
                assert stage.api.get_object(PODS, "etl", "replacement")["spec"]["schedulingGates"]
                assert "job/migrate" not in str(stage.api.events("replacement"))
                await add_ended_job(stage, "last", "Complete")
            await starts(stage, "replacement")


@upgrades_and_rollback(EIGHTH)
async def test_the_proof_of_a_template_without_pods_outlasts_its_job(versions, any_server, tmp_path, monkeypatch):
    run = {"konductor.io/run": "v1"}
    annotations = {"konductor.io/wait-for": "job/migrate", **run}
    async with Stage(any_server.url) as stage:
        waiting = {"suspend": True, "template": {"metadata": {"annotations": annotations}}}
        await stage.api.add(JOBS, "load", "etl", spec=waiting)
        migration = {"template": {"metadata": {"annotations": run}}}
        await stage.api.add(JOBS, "migrate", "etl", spec=migration, status=workloads.ended("Complete"))
        # The controller looks for templates in the namespaces that have a Job's pod with a run.
        owner = {"apiVersion": "batch/v1", **await pods.job(stage, "other", 1)}
        await pods.new(stage, "other", metadata={"ownerReferences": [owner], "annotations": run})
        async with controller_of(versions[0], stage, tmp_path, monkeypatch):
            await eventually(lambda: recorded(stage) == {"migrate"}, "the outcome is stored")
        await workloads.remove_job(stage, "migrate")
        uid = stage.api.get_object(JOBS, "etl", "load")["metadata"]["uid"]
        owner = {"apiVersion": "batch/v1", "kind": "Job", "name": "load", "uid": uid, "controller": True}
        async with controller_of(versions[1], stage, tmp_path, monkeypatch):
            await add_gated(stage, "first", ownerReferences=[owner], annotations=annotations)
            await starts(stage, "first")
