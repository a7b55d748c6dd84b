"""Stored outcomes: for whom they count, what voids them, what they cost, and when they go."""

import asyncio
from collections import Counter
from unittest.mock import Mock

import pytest

from konductor_core.controller.pods.waiting.wait_for.jobs import JobCache
from konductor_core.controller.pods.waiting.wait_for.record_collector import KEPT_RUNS
from konductor_core.controller.watches import reflector
from konductor_core.controller.watches.cluster_cache import AwaitedObject, Table
from konductor_core.kube_client import Forbidden
from konductor_core.pods.annotations import CONTROLLER, STOPPED, SUPERSEDED
from konductor_core.values.identity import ObjectRef
from tests.controller.wiring.gated import is_gated
from tests.controller.wiring.replica import Replica, _without_sockets
from tests.controller.wiring.waiting.revisions import (
    MIGRATE,
    SOON,
    WORKLOADS,
    create,
    now,
    outcomes,
    owned_by,
    records,
    revision,
)
from tests.controller.wiring.waiting.shop import GATED, database, job, restart_controller, set_job, starts
from tests.controller.wiring.world import merged

__all__ = ["_without_sockets"]

pytestmark = pytest.mark.skipping_loop

LABELS = {"stage": "extract"}
FAN_INS = ["job/a, job/b", "job[stage=extract]:2"]
LONG = 120
"""Seconds after which a replica has forgotten a deleted Job, and has deleted needless records."""


def release(world, kind, run="v2", wait_for="job/migrate", name="web", **metadata):
    """Give a workload a template, of which Kubernetes has made neither a revision nor a pod."""
    template = {"metadata": {"annotations": {"konductor.io/wait-for": wait_for, "konductor.io/run": run}}}
    create(world, ObjectRef(kind, "etl", name), {"metadata": metadata, "spec": {"template": template}})


async def hook(world, run="v2", name="migrate"):
    """Run a Job that is deleted as it succeeds."""
    world.add_pod("hook", owned_by("Job", name), run=run)
    for states in (["Running"], ["Complete", None]):
        await job(world, *states, name=name, run=run, uid=f"{name}-{run}")


def warned(world):
    return [event["involvedObject"]["kind"] for event in world.events() if event["reason"] == "WaitNotRecorded"]


@pytest.mark.parametrize("kind", [*WORKLOADS, "Job"])
@pytest.mark.parametrize("run_then", ["v1", "v2"])
async def test_a_hook_counts_for_the_template_that_had_its_run(world, kind, run_then):
    await Replica(world).lead()
    name = "web-1" if kind == "Job" else "web"
    release(world, kind, run_then, name=name)
    await hook(world)
    release(world, kind, name=name)
    await world.wait(LONG)
    await restart_controller(world)
    assert await starts(world, "p", revision(world, kind, 1), run="v2") == (run_then == "v2")


async def test_a_template_whose_pods_name_different_jobs_remembers_all_of_its_run(world):
    await Replica(world).lead()
    release(world, "StatefulSet", wait_for="job/seed-$(label:apps.kubernetes.io/pod-index)")
    await hook(world, name="seed-1")
    assert await starts(world, "p", revision(world, "StatefulSet", 1), run="v2", wait_for="job/seed-1")


@pytest.mark.parametrize("wait_for", FAN_INS)
@pytest.mark.parametrize("run", [{}, {"run": "v1"}], ids=str)
@pytest.mark.parametrize("ends_first", [False, True])
async def test_a_job_may_expire_while_no_controller_runs(world, wait_for, run, ends_first):
    await Replica(world).lead()
    await job(world, "Complete" if ends_first else "Running", name="a", labels=LABELS, **run)
    assert not await starts(world, wait_for=wait_for, **run)
    if not ends_first:
        await job(world, "Complete", name="a", labels=LABELS, **run)
    await restart_controller(world, lambda: set_job(world, None, "a"))
    await job(world, "Complete", name="b", labels=LABELS, **run)
    assert is_gated(world) == (ends_first and not run)


@pytest.mark.parametrize("wait_for", FAN_INS)
@pytest.mark.parametrize("repeat", ["Running", "Failed", "Complete"])
@pytest.mark.parametrize("is_refused", [False, True])
async def test_a_newer_attempt_voids_a_success(world, wait_for, repeat, is_refused):
    await Replica(world).lead()
    await starts(world, wait_for=wait_for)
    await job(world, "Complete", None, name="a", labels=LABELS)
    if is_refused:
        world.api.refusals["create WaitRecord"] = Forbidden("exceeded quota")
    await job(world, repeat, None, name="a", labels=LABELS, uid="second")
    await world.wait(LONG)
    await restart_controller(world)
    await job(world, "Complete", name="b", labels=LABELS)
    await world.wait(LONG)
    assert is_gated(world) == (is_refused or repeat != "Complete")


@pytest.mark.parametrize("repeat_run, is_void", [({"run": "v1"}, True), ({}, True), ({"run": "v2"}, False)], ids=str)
async def test_a_repeat_whose_outcome_is_refused_deletes_only_the_success_that_it_voids(world, repeat_run, is_void):
    await Replica(world).lead()
    await starts(world, "p", wait_for="job/a, job/b", run="v1")
    await starts(world, "q", wait_for="job/a, job/c", run="v2")
    await job(world, "Complete", name="c", run="v2")  # gives `q` a proof, so that it needs the outcome of a repeat
    await job(world, "Complete", None, name="a", run="v1")
    assert ("a", "Complete") in outcomes(world)
    world.api.refusals["create WaitRecord"] = Forbidden("exceeded quota")
    await job(world, "Failed", name="a", uid="second", **repeat_run)
    assert (("a", "Complete") not in outcomes(world)) == is_void


@pytest.mark.parametrize("dependent", ["template", "pod"])
async def test_a_job_that_has_ended_before_the_wait_is_recorded_while_it_exists(world, dependent):
    await Replica(world).lead()
    world.add_pod("hook", owned_by("Job", "migrate"), run="v2")
    await job(world, "Complete", run="v2")
    if dependent == "template":  # the recorder has to list the Jobs
        release(world, "Deployment")
        await world.wait(SOON)
    else:  # the recorder gets the list by which the pod was judged
        assert not await starts(world, wait_for="job/migrate, job/seed", run="v2")
    assert outcomes(world) == [("migrate", "Complete")]


@pytest.mark.parametrize("end", ["Complete", "Failed", "stopped"])
@pytest.mark.parametrize("wanted", ["job/a=Complete", "job/a=Failed", "job/a=Finished", "job[stage=extract]=Finished"])
async def test_an_outcome_meets_what_its_job_has_met(world, end, wanted):
    await Replica(world).lead()
    await starts(world, wait_for=f"{wanted}, deployment/db")
    marks = {"metadata": {"annotations": {STOPPED: SUPERSEDED} if end == "stopped" else {}}}
    world.add_pod("a-1", owned_by("Job", "a"), marks, phase="Succeeded", acquire_mutex="m")
    await job(world, end.replace("stopped", "Complete"), None, name="a", labels=LABELS, acquire_mutex="m")
    await restart_controller(world, lambda: world.remove_pod("a-1"))
    await database(world, is_ready=True)
    assert is_gated(world) != wanted.endswith((end, "Finished"))


@pytest.mark.parametrize("origin, passes", [("backup", True), ("orphaning deletion", False)])
async def test_a_proof_counts_after_a_restore_but_not_after_a_reinstall(world, origin, passes):
    await Replica(world).lead()
    release(world, "Deployment", uid="lost")
    await hook(world)
    backup = records(world)
    for key in (*backup, ObjectRef("Deployment", "etl", "web")):
        world.api.put(key, None)
    await restart_controller(world)
    for key, body in sorted(backup.items()):  # the outcome comes long before its proof
        writes = [] if origin == "backup" else [{"manager": CONTROLLER, "time": now(world)}]
        world.api.put(key, merged(body, {"metadata": {"ownerReferences": None, "managedFields": writes}}))
        await world.wait(LONG)
    release(world, "Deployment")
    assert await starts(world, "p", revision(world, "Deployment", 1), run="v2") == passes


@pytest.mark.parametrize("kind, left", [("Pod", 0), ("Job", 1), ("Deployment", 1)])
async def test_only_awaited_jobs_get_outcomes_and_those_go_when_the_pod_has_started(world, kind, left):
    await Replica(world).lead()
    await starts(world, "p", {} if kind == "Pod" else revision(world, kind, 1), wait_for="job/a, job/b")
    for name in ("a", "other"):
        await job(world, "Complete", None, name=name)
    await world.wait(LONG)
    assert outcomes(world) == [("a", "Complete")]
    await job(world, "Complete", name="b")
    await world.wait(LONG)
    assert len(records(world)) == left


async def test_a_workload_keeps_the_outcomes_of_its_latest_runs(world):
    await Replica(world).lead()
    runs = [f"v{number}" for number in range(KEPT_RUNS + 2)]
    for run in runs:
        release(world, "Deployment", run)
        await hook(world, run)
    await world.wait(LONG)
    assert Counter(record["spec"]["run"] for record in records(world).values()) == dict.fromkeys(runs[2:], 2)


async def test_a_refused_outcome_is_reported_once_and_stored_when_that_works(world):
    await Replica(world).lead()
    world.api.refusals["create WaitRecord"] = Forbidden("exceeded quota")
    release(world, "Deployment")
    await starts(world, wait_for="job/migrate, job/seed")
    await hook(world)
    await world.wait(LONG)
    assert sorted(warned(world)) == ["Deployment", "Pod"]
    world.api.refusals.clear()
    await world.wait(LONG)
    assert await starts(world, "late", revision(world, "Deployment", 1), run="v2")


@pytest.mark.parametrize("first", ["Jobs", "pods"])
async def test_the_calls_of_a_fan_in_grow_with_jobs_plus_pods(world, first):
    await Replica(world).lead()
    jobs, pods = 30, [f"p{number}" for number in range(20)]
    terms = {"labels": LABELS, "run": "v1", "acquire_mutex": "m"}
    for kind in sorted(["Jobs", "pods"], reverse=first == "pods"):
        for number in range(jobs) if kind == "Jobs" else ():
            await job(world, "Complete", name=f"j{number}", **terms)
        for name in pods if kind == "pods" else ():
            assert not await starts(world, name, wait_for=f"job[stage=extract]:{jobs + 1}", run="v1")
    calls = Counter(world.api.calls)
    assert calls["create WaitRecord"] + calls["patch WaitRecord"] == jobs + len(pods)
    assert calls["list Job"] + calls["list Pod"] <= 2 * (jobs + len(pods))
    world.api.calls.clear()
    await job(world, "Complete", name="last", **terms)
    assert not any(is_gated(world, name) for name in pods)
    assert world.api.calls.count("list Job") <= 2


async def test_a_list_that_is_under_way_confirms_no_later_pod_and_delays_no_other(world, monkeypatch):
    await Replica(world).lead()
    await job(world, "Complete", name="a", labels=LABELS)
    snapshot = world.api.snapshot

    async def slow(scope, make):
        found = await snapshot(scope, make)
        await world.wait(20 if scope.labels == "stage=extract" else 0)
        return found

    monkeypatch.setattr(world.api, "snapshot", slow)
    for number in range(20):
        world.add_pod(f"p{number}", GATED, phase="Pending", wait_for="job[stage=extract]")
    assert await starts(world, "other", wait_for="job/a")
    set_job(world, "Running", "b", labels=LABELS)
    await starts(world, "late", wait_for="job[stage=extract]")
    await world.wait(40 + SOON)
    assert (is_gated(world, "p0"), is_gated(world, "late")) == (False, True)


async def test_an_outcome_waits_for_the_watch_to_show_its_new_namespace(world):
    await Replica(world).lead()
    world.cache.namespaces.put("etl", None)
    await starts(world, wait_for="job/a, job/b")
    await job(world, "Complete", None, name="a")
    world.add_namespace("etl")
    await world.wait(LONG)
    assert outcomes(world) == [("a", "Complete")]


UNREADABLE = {"job": "x", "uid": "x", "state": "Complete", "work": "x", "version": 1, "createdAt": "2027-01-01T00:00z"}


@pytest.mark.parametrize("namespace", ["etl", "other"])
@pytest.mark.parametrize("content", ["proof", "outcome"])
async def test_an_unreadable_record_stops_neither_a_pod_nor_the_clean_up(world, monkeypatch, namespace, content):
    monkeypatch.setattr(reflector.log, "disabled", True)  # any logged exception would fail the test
    await Replica(world).lead()
    labels = {"konductor.io/record": content, "konductor.io/outcome-of": "migrate"}
    odd = {"metadata": {"labels": labels}, "spec": {"passed": [], "outcome": UNREADABLE}}
    create(world, ObjectRef("WaitRecord", namespace, "odd"), odd)
    release(world, "Job", name="web-1")
    await hook(world)
    assert await starts(world, "p", revision(world, "Job", 1), run="v2")
    await world.wait(LONG)
    assert outcomes(world) == [("x", "Complete")]


@pytest.mark.parametrize(
    "steps, kept",
    [
        pytest.param(["read begins", "read: Complete", "watch: Running"], "Complete", id="the watch lags"),
        pytest.param(["read begins", "watch: Complete", "read: Running"], "Complete", id="the read lags"),
        pytest.param(["read begins", "watch: Running", "read: Complete"], "Complete", id="the read is ahead"),
        pytest.param(["read begins", "read: Running", "watch: Complete"], "Complete", id="the watch is ahead"),
        pytest.param(["watch: Complete", "read begins", "read: Running"], "Running", id="etcd was restored"),
    ],
)
async def test_an_older_report_of_a_job_wins_only_in_a_read_that_began_after_the_newer_one(world, steps, kept):
    reports = {}
    for state in ("Running", "Complete"):
        set_job(world, state)
        reports[state] = AwaitedObject.of("Job", world.api.objects[MIGRATE])
    jobs = JobCache(world.cache, world.api, Mock(), Table())
    for step in steps:
        source, _, state = step.partition(": ")
        if source == "read begins":
            began = asyncio.get_running_loop().time()
        elif source == "read":
            jobs.note(reports[state].job, began)
        else:
            world.cache.workloads.put(MIGRATE, reports[state])
        await world.wait(1)
    assert [entry.job for entry in await jobs.matching(MIGRATE)] == [reports[kept].job.known]
