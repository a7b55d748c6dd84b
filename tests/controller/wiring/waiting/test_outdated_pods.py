"""The pod of a StatefulSet's failed release makes room for the correction, unless the StatefulSet says otherwise."""

import pytest

from konductor_core.kube_client import Forbidden
from konductor_core.rules.wait_for.revisions import RevisionRef
from konductor_core.rules.wait_for.stateful_sets import judge_outdated
from konductor_core.values.identity import ObjectRef
from tests.controller.wiring.replica import Replica, _without_sockets
from tests.controller.wiring.waiting.revisions import SOON, create, revision
from tests.controller.wiring.waiting.shop import DB, database, job, starts
from tests.controller.wiring.world import DELETING, merged

__all__ = ["_without_sockets"]

pytestmark = pytest.mark.skipping_loop

WEB = ObjectRef("StatefulSet", "etl", "web")
OF_RELEASE_3 = {
    "metadata": {"name": "web", "namespace": "etl", "uid": "uid-web", "generation": 3},
    "spec": {
        "replicas": 2,
        "updateStrategy": {"type": "RollingUpdate", "rollingUpdate": {"partition": 0}},
        "template": {"metadata": {"annotations": {"konductor.io/wait-for": "job/migrate"}}},
    },
    "status": {"observedGeneration": 3, "currentRevision": "web-1", "updateRevision": "web-3", "currentReplicas": 1},
}
OF_RELEASE_2 = merged(
    OF_RELEASE_3, {"metadata": {"generation": 2}, "status": {"observedGeneration": 2, "updateRevision": "web-2"}}
)


def strategy(**fields):
    return {"spec": {"updateStrategy": fields}}


@pytest.mark.parametrize(
    "pod, change, verdict",
    [
        ("web-1", {}, "delete"),
        ("web-0", {}, "delete"),
        ("web-2", {}, None),
        ("web-1", {"status": {"updateRevision": "web-2"}}, None),
        ("web-1", {"status": {"updateRevision": None}}, None),
        ("web-1", {"metadata": {"generation": 4}}, None),
        ("web-1", {"metadata": {"uid": "another"}}, None),
        ("web-1", DELETING, None),
        ("web-1", strategy(type="OnDelete", rollingUpdate=None), "kubectl -n etl delete pod web-1"),
        ("web-1", strategy(rollingUpdate={"partition": 1}), "delete"),
        ("web-1", strategy(rollingUpdate={"partition": 2}), "partition of statefulset/web to 1"),
        ("web-1", strategy(rollingUpdate=None), "delete"),
        ("web-0", strategy(rollingUpdate=None), "partition of statefulset/web to 0"),
        ("web-0", {**strategy(rollingUpdate=None), "status": {"updateRevision": "web-1"}}, "delete"),
        ("web-6", {"spec": {"ordinals": {"start": 5}}}, "delete"),
        ("web-1", {"spec": {"ordinals": {"start": 5}}}, None),
        (
            "web-5",
            merged(strategy(rollingUpdate={"partition": 1}), {"spec": {"ordinals": {"start": 5}}}),
            "to 0",
        ),
    ],
)
def test_a_pod_is_deleted_only_if_its_replacement_would_have_the_present_revision(pod, change, verdict):
    of_pod = RevisionRef(ObjectRef("ControllerRevision", "etl", "web-2"), "uid-web", WEB)
    outdated = judge_outdated(pod, of_pod, merged(OF_RELEASE_3, change))
    assert outdated is None if verdict is None else (outdated.remedy or "delete").endswith(verdict)


async def failed_release(world, state="Failed", wait_for="job/migrate"):
    await Replica(world).lead()
    create(world, WEB, OF_RELEASE_2)
    if state:
        await job(world, state, labels={"stage": "migrate"})
    assert not await starts(world, "web-1", revision(world, "StatefulSet", 2), wait_for=wait_for)
    assert world.deleted() == []


@pytest.mark.parametrize(
    "state, wait_for, unmet",
    [
        ("Failed", "job/migrate", "job/migrate"),
        (None, "job/migrate", "job/migrate"),
        ("Running", "job/migrate", "job/migrate"),
        ("Running", "job[stage=migrate]", "job[stage=migrate]"),
        ("Complete", "job/migrate, svc/db", "service/db"),
        (None, "svc/db", "service/db"),
        (None, "deployment/db", "deployment/db"),
        (None, "gate/approval", "gate/approval"),
    ],
)
async def test_the_next_release_deletes_the_pod_whatever_it_waits_for(world, state, wait_for, unmet):
    await failed_release(world, state, wait_for)
    create(world, WEB, OF_RELEASE_3)
    await world.wait(SOON)
    assert world.deleted() == ["uid-web-1"]
    (message,) = (event["message"] for event in world.events() if event["reason"] == "PodOutdated")
    assert message.startswith(f"waits for {unmet}, and statefulset/web has moved on")


async def test_a_release_without_wait_for_deletes_the_pod_too(world):
    await failed_release(world, None, "svc/db")
    create(world, WEB, merged(OF_RELEASE_3, {"spec": {"template": {"metadata": {"annotations": None}}}}))
    await world.wait(SOON)
    assert world.deleted() == ["uid-web-1"]


@pytest.mark.parametrize("change", [strategy(type="OnDelete"), strategy(rollingUpdate={"partition": 2})])
async def test_a_pod_that_must_stay_is_called_outdated_only_once_its_deployment_is_missing(world, change):
    await database(world, is_ready=False)
    await failed_release(world, None, "deployment/db")
    create(world, WEB, merged(OF_RELEASE_3, change))
    await world.wait(60)
    assert {event["reason"] for event in world.events()} == {"Waiting"}
    create(world, DB, None)
    await world.wait(SOON)
    assert ("the pod is outdated" in world.events()[-1]["message"], world.deleted()) == (True, [])


async def test_a_pod_that_has_lost_its_gate_unseen_is_not_deleted(world):
    await failed_release(world)
    world.change_pod("web-1", {"spec": {"schedulingGates": []}}, watched=False)
    create(world, WEB, OF_RELEASE_3)
    await world.wait(60)
    assert world.deleted() == []


@pytest.mark.parametrize("why", ["OnDelete", "a policy"])
async def test_a_pod_that_must_stay_says_that_it_is_to_be_deleted(world, why):
    await failed_release(world)
    world.api.refusals["delete Pod"] = Forbidden("cannot delete pods: a policy", 403)
    create(world, WEB, merged(OF_RELEASE_3, strategy(type="OnDelete") if why == "OnDelete" else {}))
    await world.wait(SOON)
    message = world.events()[-1]["message"]
    assert (why in message, "kubectl -n etl delete pod web-1" in message, world.deleted()) == (True, True, [])


@pytest.mark.parametrize("change", [strategy(type="OnDelete"), strategy(rollingUpdate={"partition": 2})])
async def test_a_pod_that_must_stay_gets_no_warning_while_its_job_runs(world, change):
    await failed_release(world, "Running")
    create(world, WEB, merged(OF_RELEASE_3, change))
    await world.wait(60)
    assert (world.deleted(), {event["reason"] for event in world.events()}) == ([], {"Waiting"})
    await job(world, "Failed")
    assert "the pod is outdated" in world.events()[-1]["message"]


async def test_a_refused_deletion_is_a_warning_also_while_the_job_runs(world):
    await failed_release(world, "Running")
    world.api.refusals["delete Pod"] = Forbidden("cannot delete pods: a policy", 403)
    create(world, WEB, OF_RELEASE_3)
    await world.wait(SOON)
    assert "kubectl -n etl delete pod web-1" in world.events()[-1]["message"]
