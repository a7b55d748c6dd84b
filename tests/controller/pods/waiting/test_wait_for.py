"""`wait-for` through the whole controller, in a namespace without any resource of Konductor."""

import pytest

from konductor_core.controller.pods.reporting import long_waits
from konductor_core.flows.reading import gated_pods, origins
from konductor_core.pods.annotations import CONNECTION_SECRET, SCHEDULING_GATE
from konductor_core.values.identity import ObjectRef
from konductor_core.values.origins import Origin
from tests.controller.emulation import databases, pods, workloads
from tests.controller.emulation.api import EVENTS, JOBS, PODS, SECRETS
from tests.controller.objects.gates import LISTED
from tests.controller.pods.explained import QUOTA, explained
from tests.controller.stage import Stage, eventually
from tests.support.servers import free_port


async def waiter(stage, condition):
    metadata = {"annotations": {"konductor.io/wait-for": condition}}
    await pods.new(stage, "web", "Pending", metadata=metadata, spec={"schedulingGates": [{"name": SCHEDULING_GATE}]})


@pytest.mark.parametrize("kind, condition", [("Service", "service/db"), ("Database", "database.example.org/db")])
async def test_a_watched_change_starts_the_pod_and_ends_the_watch(any_server, kind, condition):
    async with Stage(any_server.url) as stage, stage.controller(gate_kinds=LISTED) as controller:
        databases.install_crd(stage.api)
        await databases.create(stage.api, kind, "db")
        await waiter(stage, condition)
        await eventually(lambda: controller.cache.workloads.items, "it is watched")
        await eventually(lambda: stage.konductor.driver.run(gated_pods.read("etl")), "the wait is noted")
        await eventually(lambda: stage.api.get_object(SECRETS, "etl", CONNECTION_SECRET), "koncli can connect")
        await databases.make_ready(stage.api, kind, "db")
        await eventually(lambda: not stage.api.get_object(PODS, "etl", "web")["spec"]["schedulingGates"], "it starts")
        await eventually(lambda: not controller.cache.workloads.items, "nothing is watched")


async def test_a_long_wait_for_a_missing_job_has_an_event_and_a_metric(any_server, monkeypatch):
    monkeypatch.setattr(long_waits, "INTERVAL", 0.1)
    monkeypatch.setattr(long_waits, "LONG", 0)
    async with Stage(any_server.url) as stage, stage.controller() as controller:
        await waiter(stage, "job/migrate")
        await eventually(lambda: "Cause: job/migrate does not exist" in str(stage.api.events("web")), "it is reported")
        assert [*controller.stalls.undefined()] == [ObjectRef("Job", "etl", "migrate")]


async def test_a_pod_with_only_a_run_gets_the_secret_that_it_needs_to_start(any_server):
    async with Stage(any_server.url) as stage, stage.controller():
        await pods.new(stage, "migrate", "Pending", metadata={"annotations": {"konductor.io/run": "v1"}})
        await eventually(lambda: stage.api.get_object(SECRETS, "etl", CONNECTION_SECRET), "the Secret exists")


@pytest.mark.server
async def test_a_controller_that_has_never_reached_redis_starts_the_pod_and_is_not_ready():
    async with Stage(f"redis://127.0.0.1:{free_port()}/0") as stage, stage.controller() as controller:
        await workloads.job(stage, "migrate", "Complete")
        await waiter(stage, "job/migrate")
        await eventually(lambda: not stage.api.get_object(PODS, "etl", "web")["spec"]["schedulingGates"], "it starts")
        assert controller.unready()


async def test_the_origin_of_a_pod_has_its_ended_wait_and_its_deletion(any_server):
    async def recorded():
        return (await stage.konductor.driver.run(origins.read("etl"))).get("web", Origin("", ""))

    async def has_waited():
        return [(wait.target, wait.is_met) for wait in (await recorded()).waited] == [("job/migrate", True)]

    async def is_gone():
        return (await recorded()).gone_ms and await has_waited()

    async with Stage(any_server.url) as stage:
        await stage.konductor.driver.run(origins.publish("etl", {"earlier": Origin("Job", "earlier")}))
        async with stage.controller():
            await waiter(stage, "job/migrate")
            await eventually(lambda: stage.konductor.driver.run(gated_pods.read("etl")), "the wait is noted")
            await workloads.job(stage, "migrate", "Complete")
            await eventually(has_waited, "the wait is recorded")
            await pods.delete(stage, "web")
            await eventually(is_gone, "the deletion is recorded")
            assert (await stage.konductor.driver.run(origins.read("etl")))["earlier"].gone_ms


@pytest.mark.parametrize("has_pod", [True, False])
async def test_explain_offers_the_logs_of_a_failed_job_only_if_it_has_a_pod(server, has_pod):
    async with Stage(server.url) as stage, stage.controller():
        await workloads.job(stage, "migrate", "Failed")
        if has_pod:
            await pods.new(stage, "m", "Failed", labelled=False, metadata={"labels": {"job-name": "migrate"}})
        await waiter(stage, "job/migrate")
        found = await explained(stage, "web", "job/migrate is not Complete")
        assert any("logs" in remedy.command for remedy in found.remedies) == has_pod


@pytest.mark.parametrize(
    "refusal, cause", [(QUOTA, "deadlock"), ('failed calling webhook "a.konductor.io": x', "webhook")]
)
async def test_explain_finds_why_the_awaited_job_has_no_pod(server, refusal, cause):
    async with Stage(server.url) as stage, stage.controller():
        await waiter(stage, "job/migrate")
        await stage.api.add(JOBS, "migrate", "etl", spec={"template": {"spec": {"containers": [{"name": "app"}]}}})
        about = {
            "kind": "Job",
            "name": "migrate",
            "uid": stage.api.get_object(JOBS, "etl", "migrate")["metadata"]["uid"],
        }
        await stage.api.add(EVENTS, "migrate.1", "etl", reason="FailedCreate", message=refusal, involvedObject=about)
        await explained(stage, "web", f"'type': '{cause}'")
