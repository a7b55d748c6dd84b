"""Which successes of a Job count after its deletion, and which never do."""

import json
from hashlib import sha256

import pytest

from konductor_core.conditions.evaluate import GATES_FROM
from konductor_core.controller.pods.arrivals import attempt_cache
from konductor_core.controller.pods.waiting.wait_for.evaluator import RETRY_SECONDS
from konductor_core.controller.watches.cluster_cache import Namespace
from konductor_core.controller.watches.reflector import LONGEST_PAUSE
from konductor_core.kube_client import Forbidden
from konductor_core.models.wait_record import WORKLOAD_LABEL
from konductor_core.pods.annotations import CONTROLLER, STOPPED, SUPERSEDED
from konductor_core.rules.arrivals.outcomes import REPLACEMENT_MS
from konductor_core.values.durations import rfc3339
from konductor_core.values.identity import ObjectRef
from tests.controller.wiring.gated import is_gated
from tests.controller.wiring.replica import Replica, _without_sockets
from tests.controller.wiring.waiting.revisions import (
    MIGRATE,
    NEW_IMAGE,
    RESTARTED,
    SOON,
    WORKLOADS,
    create,
    now,
    outcomes,
    owned_by,
    records,
    revision,
)
from tests.controller.wiring.waiting.shop import database, job, restart_controller, set_job, starts
from tests.controller.wiring.world import DELETING, merged, pod_key

__all__ = ["_without_sockets"]

pytestmark = pytest.mark.skipping_loop

BOTH = "job/migrate, deployment/db"
OF_V2 = {"metadata": {"annotations": {"konductor.io/wait-for": "job/migrate", "konductor.io/run": "v2"}}}
WAITS = {"metadata": {"annotations": {"konductor.io/wait-for": "job/migrate"}}}


def pod_of(world, kind):
    return {} if kind == "Pod" else revision(world, kind, 1)


# ---- an existing Job decides


@pytest.mark.parametrize("before, change", [({}, RESTARTED), ({"run": "v1"}, NEW_IMAGE)])
@pytest.mark.parametrize("kind", WORKLOADS)
async def test_a_later_revision_waits_for_the_job_that_exists_now_and_a_started_one_never(world, kind, before, change):
    await Replica(world).lead()
    await job(world, "Complete", **before)
    old = revision(world, kind, 1)
    assert await starts(world, "old", old, **before)
    await job(world, None, "Running", uid="second", **before)
    assert not await starts(world, "new", revision(world, kind, 2, change), **before)
    await job(world, "Failed", uid="second", **before)
    assert await starts(world, "replacement", old, **before)
    await job(world, None)  # the correction follows
    await job(world, "Running", uid="third", **before)
    await world.wait(60)
    assert is_gated(world, "new")
    await job(world, "Complete", uid="third", **before)
    assert not is_gated(world, "new")


@pytest.mark.parametrize("end", ["deleted", "being deleted", "of another run"])
async def test_a_job_that_goes_no_longer_decides(world, end):
    await Replica(world).lead()
    await job(world, "Complete", run="v1")
    assert await starts(world, "old", revision(world, "Deployment", 1), run="v1")
    await job(world, None, "Failed", uid="second", run="v1")
    assert not await starts(world, "new", revision(world, "Deployment", 2, NEW_IMAGE), run="v1")
    if end == "being deleted":
        world.api.put(MIGRATE, merged(world.api.objects[MIGRATE], DELETING))
    else:
        set_job(world, None if end == "deleted" else "Running", uid="third", run="v2")
    await world.wait(REPLACEMENT_MS / 1000 + SOON)
    assert not is_gated(world, "new")


# ---- the pod was waiting


@pytest.mark.parametrize("kind", [*WORKLOADS, "Job", "Pod"])
@pytest.mark.parametrize("outcome", ["Complete", "Failed", "Running"])
async def test_a_waiting_pod_passes_a_job_that_is_deleted_as_it_succeeds(world, kind, outcome):
    await Replica(world).lead()
    assert not await starts(world, "p", pod_of(world, kind))
    await job(world, "Running", outcome, None)
    assert is_gated(world) == (outcome != "Complete")
    assert not await starts(world, "too-late")


@pytest.mark.parametrize("kind", [*WORKLOADS, "Job", "Pod"])
@pytest.mark.parametrize("at_once", [False, True])
async def test_a_success_outlasts_the_job_and_the_controller_until_the_other_conditions_are_met(world, kind, at_once):
    await Replica(world).lead()
    assert not await starts(world, "p", pod_of(world, kind), wait_for=f"{BOTH}, job/seed")
    await job(world, "Complete", *[None] * at_once)
    if not at_once:
        await job(world, None)
    await restart_controller(world)
    await job(world, "Complete", name="seed")
    assert is_gated(world)
    await database(world, is_ready=True)
    assert not is_gated(world)


async def test_a_job_that_had_ended_before_the_pod_was_created_counts_only_while_it_exists(world):
    await Replica(world).lead()
    await job(world, "Complete")
    assert not await starts(world, "p", revision(world, "Deployment", 1), wait_for=BOTH)
    await job(world, None)
    await database(world, is_ready=True)
    assert is_gated(world)


async def test_a_deleted_job_of_another_run_does_not_count(world):
    await Replica(world).lead()
    await starts(world, run="v2")
    await job(world, "Complete", None, run="v1")
    assert is_gated(world)


async def test_a_job_that_completes_during_its_deletion_does_not_count(world):
    await Replica(world).lead()
    await starts(world)
    set_job(world, "Running")
    end = {"type": "Complete", "status": "True", "lastTransitionTime": now(world)}
    world.api.put(MIGRATE, merged(world.api.objects[MIGRATE], {**DELETING, "status": {"conditions": [end]}}))
    await job(world, None)
    assert is_gated(world)


@pytest.mark.parametrize("is_stopped", [False, True])
async def test_a_deleted_job_counts_only_once_it_is_known_that_its_pod_was_not_stopped(world, is_stopped):
    replica = await Replica(world).lead()
    await starts(world, wait_for=BOTH)
    world.add_pod("migrate-1", owned_by("Job", "migrate"), acquire_mutex="m")
    pod = world.api.objects.pop(pod_key("migrate-1"))  # the watch of pods lags
    await job(world, "Complete", None, acquire_mutex="m")
    assert outcomes(world) == []
    marks = {STOPPED: SUPERSEDED} if is_stopped else {}
    world.api.put(
        pod_key("migrate-1"), merged(pod, {"metadata": {"annotations": marks}, "status": {"phase": "Succeeded"}})
    )
    world.remove_pod("migrate-1")
    await world.wait(2 * attempt_cache.STANDBY_RETENTION_S)
    assert replica.controller.pods.attempt_cache.pods.items == {}
    await database(world, is_ready=True)
    assert is_gated(world) == is_stopped


def name_in_0_4(uid, passed, run=""):
    return "web-1-" + sha256(json.dumps([uid, {"passed": passed, "run": run}]).encode()).hexdigest()[:16]


async def test_only_the_record_of_a_started_pod_has_the_name_by_which_0_4_goes(world):
    await Replica(world).lead()
    await starts(world, "p", revision(world, "Deployment", 1), wait_for=BOTH)
    await job(world, "Complete")
    complete = name_in_0_4("uid-web-1", ["etl/job/migrate=Complete"])
    assert [record["spec"]["passed"] for record in records(world).values()] == [[], []]
    await database(world, is_ready=True)
    assert [key.name == complete for key in records(world)] == [False, False, True]


async def test_a_pod_that_is_adopted_while_it_waits_is_recorded_for_its_new_owner(world):
    await Replica(world).lead()
    await starts(world, wait_for=BOTH)
    await job(world, "Complete", None)
    replica = revision(world, "Deployment", 1)
    world.change_pod("p", replica)
    await database(world, is_ready=True)
    assert await starts(world, "replacement", replica, wait_for=BOTH)


# ---- the revision had no replicas


def scaled_to_zero(world, kind, template=OF_V2):
    pod = revision(world, kind, 1, template)
    key = ObjectRef("ReplicaSet", "etl", "web-1")
    if kind == "Deployment":
        world.api.put(key, merged(world.api.objects[key], {"spec": {"replicas": 0}}))
    create(world, ObjectRef(kind, "etl", "web"), {"spec": {"template": template}, "status": {"observedGeneration": 1}})
    return pod


async def run_migration(world, run="v2"):
    world.add_pod("migrate-1", owned_by("Job", "migrate"), **{"run": run} if run else {})
    await job(world, "Running", **{"run": run} if run else {})


@pytest.mark.parametrize("kind", WORKLOADS)
@pytest.mark.parametrize("created", ["before the Job", "after its success", "after its deletion"])
async def test_a_revision_without_replicas_passes_the_job_if_both_have_existed_together(world, kind, created):
    await Replica(world).lead()
    if created == "before the Job":
        pod = scaled_to_zero(world, kind)
    await run_migration(world)
    await job(world, "Complete", *[None] * (created != "after its success"), run="v2")
    if created != "before the Job":
        pod = scaled_to_zero(world, kind)
    await world.wait(10)
    if created == "after its success":
        await job(world, None)
    await restart_controller(world)
    assert await starts(world, "p", pod, run="v2") == (created != "after its deletion")


@pytest.mark.parametrize(
    "template, run, outcome",
    [(OF_V2, "v2", "Failed"), (OF_V2, "v1", "Complete"), (OF_V2, "", "Complete"), (WAITS, "v2", "Complete")],
)
async def test_it_takes_a_success_of_the_same_run(world, template, run, outcome):
    await Replica(world).lead()
    pod = scaled_to_zero(world, "Deployment", template)
    world.add_pod("other", owned_by("Job", "other"), run="v2")
    await job(world, "Complete", name="other", run="v2")
    await run_migration(world, run)
    await job(world, outcome, **{"run": run} if run else {})
    await world.wait(10)
    await job(world, None)
    assert not await starts(world, "p", pod, **{"run": "v2"} if template is OF_V2 else {})
    assert outcomes(world) == [("migrate", "Failed")] * (outcome == "Failed")


@pytest.mark.parametrize("allowed, is_recorded", [("etl", True), ("*", True), ("team-b", False)])
async def test_a_revision_without_replicas_passes_the_job_of_a_namespace_that_allows_it(world, allowed, is_recorded):
    await Replica(world).lead()
    allowing = {"metadata": {"name": "warehouse", "annotations": {GATES_FROM: allowed}}}
    world.cache.namespaces.put("warehouse", Namespace.of(allowing))
    waits = {"metadata": {"annotations": {"konductor.io/wait-for": "warehouse/job/migrate"}}}
    scaled_to_zero(world, "Deployment", merged(OF_V2, waits))
    world.add_pod("warehouse:migrate-1", owned_by("Job", "migrate"), run="v2")
    set_job(world, "Complete", run="v2")
    moved = merged(world.api.objects.pop(MIGRATE), {"metadata": {"namespace": "warehouse"}})
    world.api.put(MIGRATE._replace(namespace="warehouse"), moved)
    await world.wait(SOON)
    assert bool(records(world)) == is_recorded


# ---- restores


def restore_record(world, passed=("etl/job/migrate=Complete",), **metadata):
    key = ObjectRef("WaitRecord", "etl", name_in_0_4("lost-uid", ["etl/job/migrate=Complete"]))
    labels = {WORKLOAD_LABEL: "lost-workload"}
    spec = {"passed": list(passed), "run": ""}
    create(world, key, {"metadata": {"labels": labels, **metadata}, "spec": spec})
    return key


def restore_revision(world, kind):
    if kind == "Job":
        create(world, ObjectRef("Job", "etl", "web-1"), {"spec": {"template": WAITS}})
    return revision(world, kind, 1, WAITS)


@pytest.mark.parametrize("kind", [*WORKLOADS, "Job"])
@pytest.mark.parametrize("first", ["record", "pod"])
async def test_a_restored_record_counts_for_the_revision_of_its_name(world, kind, first):
    await Replica(world).lead()
    if first == "record":
        key = restore_record(world)
        await world.wait(300)
    assert await starts(world, "p", restore_revision(world, kind)) == (first == "record")
    if first == "pod":
        key = restore_record(world)
        await world.wait(SOON)
    assert not is_gated(world)
    assert [owner["uid"] for owner in world.api.objects[key]["metadata"]["ownerReferences"]] == ["uid-web-1"]


async def test_a_restored_record_gets_its_owner_without_any_pod_and_yields_to_an_existing_job(world):
    await Replica(world).lead()
    key = restore_record(world)
    await world.wait(SOON)
    pod = restore_revision(world, "Deployment")
    await job(world, "Running")
    assert world.api.objects[key]["metadata"]["ownerReferences"]
    assert not await starts(world, "p", pod)


async def test_a_restart_inherits_from_a_revision_that_was_restored_before_its_workload(world):
    await Replica(world).lead()
    pod, key = restore_revision(world, "Deployment"), ObjectRef("ReplicaSet", "etl", "web-1")
    adopted = world.api.objects[key]
    world.api.put(key, merged(adopted, {"metadata": {"ownerReferences": None}}))
    restore_record(world)
    assert await starts(world, "p", pod)
    world.api.put(key, adopted)
    assert await starts(world, "restarted", revision(world, "Deployment", 2, merged(WAITS, RESTARTED)))


@pytest.mark.parametrize("written, passes", [("here", False), ("in the backup's cluster", True)])
async def test_the_record_that_a_deleted_job_has_left_does_not_pass_the_next_job(world, written, passes):
    await Replica(world).lead()
    time = now(world) if written == "here" else rfc3339(1_000)
    restore_record(world, managedFields=[{"manager": CONTROLLER, "time": time}])
    assert await starts(world, "p", restore_revision(world, "Job")) == passes


async def test_the_record_that_a_rerun_hands_to_the_next_job_does_not_pass_it(world):
    await Replica(world).lead()
    pod = restore_revision(world, "Job")
    restore_record(world, ownerReferences=pod["metadata"]["ownerReferences"])
    assert not await starts(world, "p", pod)


@pytest.mark.parametrize("is_restarted", [False, True])
@pytest.mark.parametrize(
    "home, recorded, wait_for, passes",
    [
        ("prod", ["prod"], "job/migrate", True),
        ("prod", ["warehouse"], "job/migrate", False),
        ("prod", ["prod"], "warehouse/job/migrate", False),
        (None, ["prod"], "job/migrate", True),
        (None, ["prod", "warehouse"], "job/migrate, warehouse/job/migrate", True),
        (None, ["warehouse"], "job/migrate, warehouse/job/migrate", False),
        (None, ["prod"], "job/migrate, warehouse/job/migrate", False),
    ],
    ids=str,
)
async def test_a_record_counts_in_a_namespace_of_another_name(world, is_restarted, *, home, recorded, wait_for, passes):
    await Replica(world).lead()
    allowing = {"metadata": {"name": "warehouse", "annotations": {GATES_FROM: "*"}}}
    world.cache.namespaces.put("warehouse", Namespace.of(allowing))
    template = {"metadata": {"annotations": {"konductor.io/wait-for": wait_for}}}
    pod = revision(world, "Deployment", 1, template)
    passed = [f"{namespace}/job/migrate=Complete" for namespace in recorded]
    key = restore_record(world, passed, annotations={"konductor.io/written-in": home})
    if is_restarted:
        pod = revision(world, "Deployment", 2, merged(template, RESTARTED))
    assert await starts(world, "p", pod, wait_for=wait_for) == passes
    assert world.api.objects[key]["spec"]["passed"] == passed


async def test_an_old_record_of_another_namespaces_job_does_not_pass_a_revision_that_names_a_local_one(world):
    await Replica(world).lead()
    foreign = {"metadata": {"annotations": {"konductor.io/wait-for": "warehouse/job/migrate"}}}
    revision(world, "Deployment", 1, merged(OF_V2, foreign))
    key = restore_record(world, ["warehouse/job/migrate=Complete"])
    world.api.put(key, merged(world.api.objects[key], {"spec": {"run": "v2"}}))
    assert not await starts(world, "p", revision(world, "Deployment", 2, OF_V2), run="v2")


# ---- refused reads


@pytest.mark.parametrize("refused", ["list WaitRecord", "get ReplicaSet"])
async def test_a_refused_read_is_reported_and_tried_again(world, refused):
    await Replica(world).lead()
    pod = revision(world, "Deployment", 1)
    await job(world, "Complete")
    assert await starts(world, "first", pod)
    await job(world, None)

    world.api.refusals[refused] = Forbidden("no", 403)
    await restart_controller(world)
    assert not await starts(world, "p", pod)
    await world.wait(120)
    assert [event["reason"] for event in world.events()].count("WaitNotRecorded") == 1
    world.api.refusals.clear()
    await world.wait(RETRY_SECONDS + LONGEST_PAUSE + SOON)
    assert not is_gated(world)


# ---- rollbacks


def numbered(world, kind, name, number, change=None):
    pod = revision(world, kind, name, merged(WAITS, change or {}))
    key = ObjectRef("ReplicaSet" if kind == "Deployment" else "ControllerRevision", "etl", f"web-{name}")
    mark = {"metadata": {"annotations": {"deployment.kubernetes.io/revision": str(number)}}}
    world.api.put(key, merged(world.api.objects[key], mark if kind == "Deployment" else {"revision": number}))
    create(
        world, ObjectRef(kind, "etl", "web"), {"spec": {"template": WAITS}, "status": {"observedGeneration": number}}
    )
    return pod


@pytest.mark.parametrize("kind", WORKLOADS)
@pytest.mark.parametrize("has_started", [False, True])
@pytest.mark.parametrize("before", ["another template", "the same template", "a pruned revision"])
async def test_a_rollback_starts_although_it_keeps_the_mark_of_a_restart(world, kind, has_started, before):
    await Replica(world).lead()
    await starts(world, "first", numbered(world, kind, 1, 1), wait_for="job/migrate" if has_started else BOTH)
    await job(world, "Complete")
    await job(world, None, "Failed", uid="second")
    numbered(world, kind, 2, 2, NEW_IMAGE)
    if before != "a pruned revision":
        numbered(world, kind, 3, 3, merged(NEW_IMAGE, RESTARTED) if before == "another template" else None)
    is_rollback = has_started and before == "another template"
    assert await starts(world, "p", numbered(world, kind, 4, 4, RESTARTED)) == is_rollback


@pytest.mark.parametrize("kind", WORKLOADS)
async def test_a_waiting_restart_starts_when_the_workload_is_rolled_back_to_it(world, kind):
    await Replica(world).lead()
    await job(world, "Complete")
    assert await starts(world, "first", numbered(world, kind, 1, 1))
    await job(world, None, "Failed", uid="second")
    assert not await starts(world, "p", numbered(world, kind, 2, 2, RESTARTED))
    numbered(world, kind, 3, 3, NEW_IMAGE)
    numbered(world, kind, 2, 4, RESTARTED)
    await world.wait(SOON)
    assert not is_gated(world)
