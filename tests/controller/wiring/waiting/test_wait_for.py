"""A pod with `wait-for` is judged by the present state, except for the Jobs that its revision has passed."""

from types import SimpleNamespace

import pytest

from konductor_core.conditions.evaluate import GATES_FROM
from konductor_core.controller.pods.waiting.scheduling_gates import RESYNC_INTERVAL
from konductor_core.controller.watches.cluster_cache import AwaitedObject, Namespace
from konductor_core.flows.reading import gated_pods
from konductor_core.kube_client import ApiUnavailable, Forbidden
from konductor_core.pods.annotations import SCHEDULING_GATE
from konductor_core.values.identity import ObjectRef
from tests.controller.emulation.workloads import ended, rolled_out
from tests.controller.wiring.gated import is_gated
from tests.controller.wiring.waiting.revisions import (
    MIGRATE,
    NEW_IMAGE,
    RESTARTED,
    SOON,
    WORKLOADS,
    create,
    owned_by,
    reasons,
    records,
    revision,
)
from tests.controller.wiring.world import DELETING, merged, ref

pytestmark = pytest.mark.skipping_loop


RELOADED = {"metadata": {"annotations": {"reloader.stakater.com/last-reloaded-from": '{"type":"SECRET"}'}}}


def with_variable(name):
    return {"spec": {"containers": [{"image": "shop:1", "env": [{"name": name, "value": "3f7a"}]}]}}


@pytest.fixture(autouse=True)
def _part(world):
    world.part = world.scheduling_gates()


async def put(world, key, body):
    create(world, key, body)
    world.state_reader.changed(key)
    await world.wait(SOON)


async def migration(world, state):
    await put(world, MIGRATE, state and {"status": {"active": 1, "ready": 1} if state == "Running" else ended(state)})


async def starts(world, name="p", *patches, **annotations):
    if not world._tasks:
        world.start(world.part)
        world.start(world.conditions)
        world.start(SimpleNamespace(run=world.part.run_without_redis))
    gate = {"spec": {"schedulingGates": [{"name": SCHEDULING_GATE}]}}
    world.add_pod(name, gate, *patches, **{"phase": "Pending", "wait_for": "job/migrate", **annotations})
    await world.wait(SOON)
    return not is_gated(world, name)


def refuse_creation(world, error):
    def before_call(verb):
        if verb == "create":
            raise error

    world.api.before_call = before_call


async def test_a_pod_outlasts_failed_jobs_and_starts_after_the_corrected_one(world):
    await starts(world)
    for state in ("Running", "Running", "Failed", "Running", "Failed"):
        await migration(world, state)
        assert (is_gated(world), world.pod("p")["status"]["phase"]) == (True, "Pending")
    assert reasons(world) == ["Waiting", "Waiting", "WaitBlocked", "Waiting", "WaitBlocked"]
    assert "job/migrate: Failed" in world.recorder[-1].message
    await world.wait(120)
    assert [pod.name for pod in await world.store.run(gated_pods.read("etl"))] == ["p"]
    await migration(world, "Complete")
    assert not is_gated(world)
    assert await world.store.run(gated_pods.read("etl")) == ()


async def test_a_watch_that_lags_starts_no_pod(world, monkeypatch):
    await migration(world, "Complete")
    outdated = AwaitedObject.of("Job", world.api.objects[MIGRATE])
    await migration(world, "Running")
    assert not await starts(world)
    monkeypatch.setattr(world.state_reader._awaited_objects, "covers", lambda _: True)
    world.cache.workloads.put(MIGRATE, outdated)
    assert not await starts(world, "new")
    assert is_gated(world)


async def test_a_waiting_pod_makes_no_calls(world):
    await starts(world)
    world.api.calls.clear()
    await world.wait(RESYNC_INTERVAL / 2)
    assert world.api.calls == []


@pytest.mark.parametrize("kind", [*WORKLOADS, "Job"])
@pytest.mark.parametrize("since", [None, "Failed"])
async def test_a_revision_passes_a_job_once_whatever_happens_to_the_job_or_redis(world, kind, since):
    replica = revision(world, kind, 1)
    await migration(world, "Complete")
    assert await starts(world, "first", replica)
    ((owner,),) = [record["metadata"]["ownerReferences"] for record in records(world).values()]
    assert owner["uid"] == "uid-web-1"
    await migration(world, since)
    await world.stop()
    world.redis.flushall()
    world.part = world.scheduling_gates()
    assert await starts(world, "replacement", replica)
    assert not await starts(world, "bare")
    assert not await starts(world, "stranger", revision(world, kind, 1, workload="api"))


@pytest.mark.parametrize("kind", WORKLOADS)
@pytest.mark.parametrize(
    "before, change, after, inherits",
    [
        ({}, RESTARTED, {}, True),
        ({}, RELOADED, {}, True),
        ({}, with_variable("STAKATER_DB_SECRET"), {}, True),
        ({}, with_variable("STAKATER_APP_CONFIG_CONFIGMAP"), {}, True),
        ({}, with_variable("STAKATER_LEVEL"), {}, False),
        ({}, with_variable("DB_SECRET"), {}, False),
        ({}, merged(NEW_IMAGE, RELOADED), {}, False),
        ({}, NEW_IMAGE, {}, False),
        ({}, merged(NEW_IMAGE, RESTARTED), {}, False),
        ({}, {"metadata": {"annotations": {"checksum/config": "2"}}}, {}, False),
        ({"run": "v1"}, NEW_IMAGE, {"run": "v1", "wait_for": "jobs.batch/migrate=Complete"}, True),
        ({"run": "v1"}, NEW_IMAGE, {"run": "v2"}, False),
        ({"run": "v1"}, NEW_IMAGE, {}, False),
        ({"run": "v1"}, NEW_IMAGE, {"run": "v1", "wait_for": "job/migrate, job/seed"}, False),
    ],
)
async def test_a_later_revision_inherits_after_a_restart_or_in_the_same_run(
    world, kind, *, before, change, after, inherits
):
    await migration(world, "Complete")
    assert await starts(world, "old", revision(world, kind, 1), **before)
    await migration(world, None)
    assert await starts(world, "new", revision(world, kind, 2, change), **after) == inherits
    assert len(records(world)) == 1 + inherits  # so the memory outlasts the first revision
    if not inherits and "wait_for" not in after:
        assert "this revision needs it again" in world.recorder[-1].message


@pytest.mark.parametrize("kind", [*WORKLOADS, "Job"])
@pytest.mark.parametrize(
    "other",
    [
        {"wait_for": "job/seed"},
        {"wait_for": "job/migrate, job/seed"},
        {"wait_for": "job/migrate=Failed"},
        {"wait_for": "job/migrate:2"},
        {"wait_for": "warehouse/job/migrate"},
        {"run": "v2"},
    ],
    ids=str,
)
async def test_pods_of_one_revision_share_a_record_only_if_they_wait_for_the_same(world, kind, other):
    replica = revision(world, kind, 1)
    await migration(world, "Complete")
    assert await starts(world, "first", replica)
    await migration(world, None)
    assert not await starts(world, "other", replica, **other)
    assert await starts(world, "same", replica)


async def test_a_job_that_a_revision_has_seen_running_is_not_remembered(world):
    replica = revision(world, "Deployment", 1)
    await migration(world, "Running")
    assert await starts(world, "first", replica, wait_for="job/migrate=Running")
    await migration(world, None)
    assert not await starts(world, "second", replica, wait_for="job/migrate=Running")


async def test_a_restart_does_not_inherit_from_the_namesake_of_a_deleted_revision(world):
    await migration(world, "Complete")
    assert await starts(world, "old", revision(world, "Deployment", 1))
    await migration(world, None)
    first = ObjectRef("ReplicaSet", "etl", "web-1")
    world.api.put(first, merged(world.api.objects[first], {"metadata": {"uid": "another"}}))
    assert not await starts(world, "new", revision(world, "Deployment", 2, RESTARTED))


async def test_readiness_is_never_remembered(world):
    replica, db = revision(world, "Deployment", 1), ObjectRef("Deployment", "etl", "db")
    await migration(world, "Complete")
    await put(world, db, {"status": rolled_out(1, 1)})
    assert await starts(world, "first", replica, wait_for="job/migrate, deployment/db")
    await put(world, db, {"status": rolled_out(0, 1)})
    assert not await starts(world, "second", replica, wait_for="job/migrate, deployment/db")


async def test_a_waiting_replica_joins_one_that_has_passed_a_job_that_is_gone_since(world):
    replica = revision(world, "Deployment", 1)
    await migration(world, "Running")
    assert not await starts(world, "slow", replica)
    world.api.put(MIGRATE, merged(world.api.objects[MIGRATE], {"status": ended("Complete")}))
    world.api.before_call = lambda verb: verb == "create" and world.api.objects.pop(MIGRATE, None)
    assert await starts(world, "quick", replica)
    assert not is_gated(world, "slow")


async def test_the_pod_of_a_deleted_revision_does_not_use_the_record_of_its_namesake(world):
    replica = revision(world, "Deployment", 1)
    await migration(world, "Complete")
    assert await starts(world, "first", replica)
    await migration(world, None)
    replica = owned_by("ReplicaSet", "web-1")
    replica["metadata"]["ownerReferences"][0]["uid"] = "another"
    assert not await starts(world, "second", replica)


async def test_the_record_is_written_before_the_pod_starts(world):
    await migration(world, "Complete")
    refuse_creation(world, ApiUnavailable("away"))
    assert not await starts(world, "p", revision(world, "Deployment", 1))
    world.api.before_call = lambda _: None
    await world.wait(30)
    assert (is_gated(world), len(records(world))) == (False, 1)


async def test_a_refused_record_is_reported_and_holds_no_pod_back(world):
    await migration(world, "Complete")
    refuse_creation(world, Forbidden("exceeded quota"))
    assert await starts(world, "p", revision(world, "Deployment", 1))
    assert reasons(world) == ["WaitNotRecorded"]


@pytest.mark.parametrize("mode, holders", [("schedule", ["p"]), ("init", [])])
async def test_permits_are_requested_after_the_wait(world, mode, holders):
    world.handle("mutex/m").define()
    assert not await starts(world, acquire_mutex="m", wait_mode=mode)
    assert world.holders("mutex/m") == []
    await migration(world, "Complete")
    assert (is_gated(world), world.holders("mutex/m")) == (False, holders)


@pytest.mark.parametrize("mode", ["schedule", "init"])
async def test_other_waits_keep_their_mode(world, mode):
    await migration(world, "Complete")
    assert await starts(world, wait_barrier="closed", wait_mode=mode) == (mode == "init")


@pytest.mark.parametrize("maker, phase", [("CronJob", "Failed"), ("Workflow", "Pending")])
async def test_a_timeout_fails_only_the_pod_of_a_cron_job(world, maker, phase):
    await put(world, ObjectRef("Job", "etl", "load"), owned_by(maker, "nightly"))
    await starts(world, "p", owned_by("Job", "load"), wait_timeout="1m")
    await world.wait(50)
    assert reasons(world) == ["Waiting"]
    await world.wait(10)
    assert (reasons(world)[-1], world.pod("p")["status"]["phase"]) == ("WaitTimedOut", phase)
    assert is_gated(world)


async def test_another_namespace_must_allow_the_look(world):
    await put(world, MIGRATE._replace(namespace="warehouse"), {"status": ended("Complete")})
    assert not await starts(world, wait_for="warehouse/job/migrate")
    assert GATES_FROM in world.recorder[0].message
    allowing = {"metadata": {"name": "warehouse", "annotations": {GATES_FROM: "etl"}}}
    world.cache.namespaces.put("warehouse", Namespace.of(allowing))
    await world.wait(SOON)
    assert not is_gated(world)


async def test_the_run_is_the_key_of_a_keyed_gate_which_the_wait_creates(world):
    world.handle("gate/g").define(keyed=True)
    world.handle("gate/g/v1").open()
    assert await starts(world, "old", wait_for="gate/g", run="v1")
    assert not await starts(world, "new", wait_for="gate/g", run="v2")
    assert (await world.store.read(ref("gate/g/v2"))).phase == "Waiting"


async def test_a_deleted_pod_leaves_no_note_and_no_watch(world):
    await starts(world)
    assert world.state_reader._watchers
    world.change_pod("p", DELETING)
    await world.wait(SOON)
    assert await world.store.run(gated_pods.read("etl")) == ()
    assert not world.state_reader._watchers
