"""`konductor-controller record-started`: which revisions need no Job after a bypass."""

import pytest

from konductor_core.controller.pods.waiting.wait_for.started_pods import record_started
from konductor_core.rules.schedules import SCHEDULED
from konductor_core.values.identity import ObjectRef
from tests.controller.wiring.gated import is_gated
from tests.controller.wiring.replica import Replica, _without_sockets
from tests.controller.wiring.waiting.revisions import NEW_IMAGE, RESTARTED, SOON, WORKLOADS, create, records, revision
from tests.controller.wiring.waiting.shop import GATED, set_job, starts

__all__ = ["_without_sockets"]

pytestmark = pytest.mark.skipping_loop


def bypass(world, name, *patches, **annotations):
    world.add_pod(name, *patches, watched=False, **{"wait_for": "job/migrate", **annotations})


async def record(world, namespace="etl"):
    lines = [line async for line in record_started(world.api, namespace)]
    await world.wait(SOON)
    return lines


@pytest.mark.parametrize("kind", WORKLOADS)
async def test_a_started_revision_and_its_restart_need_no_job_but_the_next_release_does(world, kind):
    await Replica(world).lead()
    started = revision(world, kind, 1)
    bypass(world, "one", started)
    bypass(world, "two", started)
    assert not await starts(world, "replacement", started)
    (line,) = await record(world)
    assert line.endswith("/web-1 recorded")
    assert not is_gated(world, "replacement")
    assert await record(world) == []
    assert await starts(world, "restarted", revision(world, kind, 2, RESTARTED))
    assert not await starts(world, "next", revision(world, kind, 3, NEW_IMAGE))


async def test_variables_get_the_values_that_the_webhook_gives_to_the_next_pod(world):
    await Replica(world).lead()
    set_job(world, "Running", "web-1", patch={"metadata": {"annotations": {SCHEDULED: "2026-12-24T01:00:00Z"}}})
    started, labels = revision(world, "Job", 1), {"metadata": {"labels": {"version": "7"}}}
    bypass(world, "one", started, labels, wait_for="job[version=$(label:version)]:2", run="$(scheduled:%m-%d)")
    assert await record(world) == ["job/web-1 recorded"]
    assert await starts(world, "replacement", started, wait_for="job[version=7]:2", run="12-24")


async def test_only_a_started_pod_of_a_living_revision_of_the_namespace_counts(world):
    bypass(world, "waiting", revision(world, "Deployment", 1), GATED)
    bypass(world, "without-jobs", revision(world, "Deployment", 2), wait_for="service/db")
    bypass(world, "ignored", revision(world, "Deployment", 3), inject="false")
    bypass(world, "bare")
    bypass(world, "of-deleted", revision(world, "Job", 4))
    set_job(world, "Complete", "web-5")
    bypass(world, "of-finished", revision(world, "Job", 5))
    set_job(world, "Running", "web-6", uid="reinstalled")
    bypass(world, "of-replaced", revision(world, "Job", 6))
    assert await record(world) == []
    bypass(world, "started", revision(world, "Deployment", 7))
    assert await record(world, "other") == []
    assert not records(world)


async def test_it_warns_of_a_wrong_annotation_and_of_a_workload_without_pods_and_records_the_rest(world):
    template = {"metadata": {"annotations": {"konductor.io/wait-for": "job/migrate"}}}
    for name in ("web", "idle"):
        create(world, ObjectRef("Deployment", "etl", name), {"spec": {"template": template}})
    bypass(world, "misspelled", revision(world, "Deployment", 1), aquire_mutex="m")
    bypass(world, "right", revision(world, "Deployment", 2))
    refused, recorded, idle = await record(world)
    assert refused.startswith("warning: the webhook will refuse a replacement of pod/misspelled: annotation")
    assert recorded == "replicaset/web-2 recorded"
    assert idle.startswith("warning: deployment/idle has no started pod")
