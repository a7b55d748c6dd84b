"""The pod of a StatefulSet's failed release makes room for the correction, unless the StatefulSet says otherwise."""

import pytest

from konductor_core.kube_client import Forbidden
from konductor_core.pods.annotations import ACQUIRER, KEEPER
from konductor_core.rules.lifecycle.stateful_sets import judge_outdated
from konductor_core.rules.wait_for.revisions import RevisionRef
from konductor_core.values.identity import ObjectRef
from tests.controller.wiring.bound import GATED
from tests.controller.wiring.gated import ON_NODE, rival_holds
from tests.controller.wiring.replica import Replica, _without_sockets
from tests.controller.wiring.waiting.revisions import OF_RELEASE_2, OF_RELEASE_3, SOON, WEB, create, revision
from tests.controller.wiring.waiting.shop import DB, database, job, starts
from tests.controller.wiring.world import DELETING, RUNS, merged

__all__ = ["_without_sockets"]

pytestmark = pytest.mark.skipping_loop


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


# ---- locks and latches

SETTLED = 10 + SOON
WAITER = "konductor-wait-barrier-b"
SUCCEEDED = {"terminated": {"exitCode": 0}}
NEXT = {"waiting": {"reason": "PodInitializing"}}


def on_node(states, app=NEXT, **of_all):
    """Return the patch of a scheduled pod whose init containers have these states."""
    statuses = [{"name": name, "state": state, **of_all} for name, state in states.items()]
    status = {"initContainerStatuses": statuses, "containerStatuses": [{"name": "app", "state": app, **of_all}]}
    return merged(ON_NODE, {"spec": {"initContainers": [{"name": name} for name in states]}, "status": status})


WAITS = {
    "a lock in an init container": (on_node({KEEPER: RUNS, ACQUIRER: RUNS}), {"acquire_mutex": "m"}),
    "a lock after its own init container": (on_node({"own": SUCCEEDED, ACQUIRER: RUNS}), {"acquire_mutex": "m"}),
    "a lock after wait-for": (on_node({ACQUIRER: RUNS}), {"acquire_mutex": "m", "wait_for": "job/migrate"}),
    "a latch in an init container": (on_node({WAITER: RUNS}), {"wait_barrier": "b"}),
    "a latch after a timeout": (on_node({WAITER: {"terminated": {"exitCode": 3}}}), {"wait_barrier": "b"}),
    "a lock behind the gate": (GATED, {"acquire_mutex": "m", "wait_mode": "schedule"}),
    "a key behind the gate": (GATED, {"acquire_mutex": "tables/orders", "wait_mode": "schedule"}),
    "a lock without a sidecar": (GATED, {"acquire_mutex": "m", "sidecar": "false"}),
    "a latch behind the gate": (GATED, {"wait_barrier": "b", "wait_mode": "schedule"}),
}


async def waiting_release(world, patch, annotations, *, leads=True):
    """Let both pods of release 2 wait, for longer than a deletion would take."""
    replica = Replica(world)
    await (replica.lead() if leads else replica.stand_by())
    world.handle("mutex/m").define()
    rival_holds(world)
    create(world, WEB, OF_RELEASE_2)
    for name in ("web-0", "web-1"):
        world.add_pod(name, revision(world, "StatefulSet", 2), patch, phase="Pending", **annotations)
    await world.wait(60)
    assert world.deleted() == []


def outdated_events(world):
    return [(event["type"], event["message"]) for event in world.events() if event["reason"] == "PodOutdated"]


@pytest.mark.parametrize("patch, annotations", WAITS.values(), ids=WAITS)
async def test_the_next_release_deletes_the_pods_that_wait_for(world, patch, annotations):
    await waiting_release(world, patch, annotations)
    create(world, WEB, OF_RELEASE_3)
    await world.wait(SETTLED)
    assert world.deleted() == ["uid-web-0", "uid-web-1"]
    assert [(kind, "has moved on" in message) for kind, message in outdated_events(world)] == [("Normal", True)] * 2


async def test_a_standby_deletes_the_pods_while_redis_is_down(world):
    await waiting_release(world, *WAITS["a lock in an init container"], leads=False)
    world.store.is_down = True
    create(world, WEB, OF_RELEASE_3)
    await world.wait(SETTLED)
    assert world.deleted() == ["uid-web-0", "uid-web-1"]


async def test_the_next_controller_deletes_a_pod_that_was_outdated_before_its_start(world):
    await waiting_release(world, *WAITS["a latch in an init container"])
    await world.stop()
    create(world, WEB, OF_RELEASE_3)
    await Replica(world).lead()
    await world.wait(SETTLED)
    assert world.deleted() == ["uid-web-0", "uid-web-1"]


PASSED = {
    "migrates": on_node({KEEPER: RUNS, ACQUIRER: SUCCEEDED, "migrate": RUNS}),
    "runs an init container before its wait": on_node({"own": RUNS, ACQUIRER: NEXT}),
    "runs its app": on_node({KEEPER: RUNS, ACQUIRER: SUCCEEDED}, app=RUNS),
    "acquires again after a reboot": on_node({ACQUIRER: RUNS}, restartCount=1),
}


@pytest.mark.parametrize("patch", PASSED.values(), ids=PASSED)
@pytest.mark.parametrize("watched", [True, False])
async def test_a_pod_stays_that_the_kubelet_reports_just_after_the_release_as_one_that(world, patch, watched):
    await waiting_release(world, *WAITS["a lock in an init container"])
    create(world, WEB, OF_RELEASE_3)
    await world.wait(SOON)
    world.change_pod("web-0", patch, watched=watched)
    await world.wait(60)
    assert world.deleted() == ["uid-web-1"]


@pytest.mark.parametrize("why, kind", [("OnDelete", "Normal"), ("a policy", "Warning")])
async def test_a_pod_that_waits_for_a_lock_and_must_stay_gets_the_remedy(world, why, kind):
    await waiting_release(world, *WAITS["a lock in an init container"])
    world.api.refusals["delete Pod"] = Forbidden("cannot delete pods: a policy", 403)
    create(world, WEB, merged(OF_RELEASE_3, strategy(type="OnDelete") if why == "OnDelete" else {}))
    await world.wait(300)
    remedies = [event for event in outdated_events(world) if "kubectl -n etl delete pod web-1" in event[1]]
    assert [(event_kind, why in message) for event_kind, message in remedies] == [(kind, True)]
    world.api.refusals.clear()
    await world.wait(60 + SOON)
    assert len(world.deleted()) == (0 if why == "OnDelete" else 2)


async def test_stateful_sets_are_neither_polled_nor_watched_for_longer_than_their_pods_wait(world):
    await waiting_release(world, *WAITS["a lock in an init container"])
    reads = world.api.calls.count("get StatefulSet")
    await world.wait(600)
    assert world.api.calls.count("get StatefulSet") == reads
    assert WEB in world.cache.workloads.items
    world.change_pod("web-0", PASSED["runs its app"])
    world.remove_pod("web-1")
    await world.wait(600)
    assert WEB not in world.cache.workloads.items
