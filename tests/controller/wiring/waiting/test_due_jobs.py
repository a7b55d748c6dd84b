"""A selector without a count waits for the Jobs that the schedules of CronJobs ask for."""

import pytest

from konductor_core.conditions.evaluate import GATES_FROM
from konductor_core.controller.watches.cluster_cache import Namespace
from konductor_core.explain.live.overview import overview
from konductor_core.flows.reading.namespace_snapshots import read_with_hosts
from konductor_core.kube_client import Forbidden
from konductor_core.pods.annotations import CONTROLLER
from konductor_core.rules.schedules import SCHEDULED
from konductor_core.values.identity import ObjectRef
from tests.controller.wiring.gated import is_gated
from tests.controller.wiring.replica import Replica, _without_sockets
from tests.controller.wiring.waiting.nights import (
    DATE,
    EXTRACTS,
    LONG,
    NIGHT,
    TODAY,
    begin,
    extract,
    report_starts,
    scheduled,
)
from tests.controller.wiring.waiting.revisions import SOON, cron_job, owned_by
from tests.controller.wiring.waiting.shop import GATED, restart_controller, set_job, starts

__all__ = ["_without_sockets"]

pytestmark = pytest.mark.skipping_loop

both_selectors = pytest.mark.parametrize("wait_for", [EXTRACTS, "cronjob/extract"])


def told(world, pod="p"):
    """Return the reason and the message of each Event of a pod's wait."""
    events = [event for event in world.events() if event["involvedObject"]["name"] == pod]
    return [(event["reason"], event["message"]) for event in events if event["reason"] in {"Waiting", "WaitBlocked"}]


def cause(world):
    election = f"{world.store.system}:semaphore/{CONTROLLER}"  # it shows `explain` that a controller runs
    world.handle(election).define(1)
    world.hold(election, "controller-0", pod="", uid="")
    (only,) = overview(world.k.driver.run(read_with_hosts("etl"))).causes
    return only


async def other_extract(world, name, *states, hour=1):
    """Take the night's Job of a further CronJob with the label `stage=extract` through states."""
    job = await scheduled(world, name, f"{NIGHT}T{hour:02}:00:00Z", "Running")
    body = world.api.objects[ObjectRef("Job", "etl", job)]
    for state in states:
        set_job(world, state, job, patch={"metadata": body["metadata"] | {"labels": {"stage": "extract"}}}, run=DATE)
    await world.wait(SOON)


@both_selectors
async def test_each_due_time_needs_its_own_job_however_many_others_there_are(world, wait_for):
    await begin(world, DATE, wait_for)
    cron_job(world, "extract", "0 1,2 * * *", suspend=True)
    await extract(world, "Complete", None, hour=1)
    await extract(world, "Complete", hour=7)
    await restart_controller(world)
    assert not await report_starts(world, wait_for=wait_for)
    lack = f"lacks the Job of the suspended cronjob/extract for {NIGHT}T02:00:00+00:00"
    command = f"koncli rerun --run {NIGHT} -n etl"
    assert told(world) == [("WaitBlocked", f"waits for {wait_for}: {lack}: to create the missing Jobs, run {command}")]
    found = cause(world)
    repair, *overrides = found.remedies
    assert (found.text, repair.command) == (f"{wait_for} {lack}", command)
    assert ["remove the selected label" in remedy.text for remedy in overrides] == [True] * (wait_for == EXTRACTS)
    await extract(world, "Complete", hour=2, name="extract-by-hand")
    assert not is_gated(world)


@both_selectors
async def test_a_count_keeps_its_meaning_whatever_the_schedule(world, wait_for):
    await begin(world, DATE, f"{wait_for}:1")
    cron_job(world, "extract", "@every 1h")
    await extract(world, "Complete")
    assert await report_starts(world, wait_for=f"{wait_for}:1")


@both_selectors
async def test_a_future_job_is_no_fault_until_it_is_two_minutes_late(world, wait_for):
    await begin(world, DATE, wait_for)
    cron_job(world, "extract", "0 1,9 * * *")
    await extract(world, "Complete", night=TODAY)
    assert not await report_starts(world, TODAY, wait_for=wait_for)
    await world.wait(3600 + 115 - world.now)
    waiting = f"next is the Job of cronjob/extract for {TODAY}T09:00:00+00:00, 1/2 Jobs complete"
    assert told(world) == [("Waiting", f"waits for {wait_for}: {waiting}")]
    found = cause(world)
    assert (waiting in found.text, found.to_dict()["needsAction"]) == (True, False)
    await world.wait(10)
    assert [reason for reason, _ in told(world)] == ["Waiting", "WaitBlocked"]
    await extract(world, "Complete", night=TODAY, hour=9)
    assert not is_gated(world)


@pytest.mark.parametrize(
    "change, reason",
    [
        ({"schedule": "0 1 * * 1-5"}, "has no due Job in run 2026-12-20, because no time of cronjob/extract gives"),
        ({"stage": "other"}, "no other CronJob gives its Jobs these labels"),
        ({"run": ""}, "cronjob/extract has no konductor.io/run"),
        ({"run": "$(scheduled:%Y%m%d)"}, "cronjob/extract has the run '$(scheduled:%Y%m%d)', which never gives"),
        ({"schedule": "@every 24h"}, "cronjob/extract has the schedule '@every 24h'"),
        ({"schedule": "* * * * *"}, "cronjob/extract has over 1,000 times"),
    ],
    ids=lambda value: str(value)[:40],
)
async def test_schedules_that_cannot_end_the_wait_block_it_until_they_are_corrected(world, change, reason):
    await begin(world)
    await extract(world, "Complete")
    cron_job(world, "extract", **{"schedule": "0 1 * * *", **change})
    assert not await report_starts(world)
    ((event, message),) = told(world)
    found = cause(world)
    assert (event, reason in message, reason in found.text) == ("WaitBlocked", True, True), message
    assert "add that count" in found.remedies[0].text
    cron_job(world, "extract", "0 1 * * *")
    await world.wait(60 + SOON)
    assert not is_gated(world)


async def test_a_refused_list_of_cron_jobs_blocks(world):
    await begin(world)
    await extract(world, "Complete")
    world.api.refusals["list CronJob"] = Forbidden("cronjobs is forbidden")
    assert not await report_starts(world)
    assert [(event, "apply Konductor's ClusterRole" in text) for event, text in told(world)] == [("WaitBlocked", True)]
    world.api.refusals.clear()
    await world.wait(60 + SOON)
    assert not is_gated(world)


async def test_a_cron_job_that_is_added_just_before_the_start_is_awaited(world):
    await begin(world)
    await extract(world, "Running")
    assert not await report_starts(world)
    cron_job(world, "new-customer", "0 1 * * *")
    set_job(world, "Complete", "extract-29962140", patch={"metadata": own_metadata(world)}, run=DATE)
    await world.wait(SOON)
    assert (is_gated(world), "lacks the Job of cronjob/new-customer" in told(world)[-1][1]) == (True, True)
    await other_extract(world, "new-customer", "Complete")
    assert not is_gated(world)


def own_metadata(world):
    return world.api.objects[ObjectRef("Job", "etl", "extract-29962140")]["metadata"]


async def test_a_deleted_cron_job_stays_awaited_for_two_minutes(world):
    await begin(world)
    cron_job(world, "old-customer", "0 1 * * *")
    await extract(world, "Complete")
    assert not await report_starts(world)
    world.api.put(ObjectRef("CronJob", "etl", "old-customer"), None)
    await world.wait(119)
    assert is_gated(world)
    await world.wait(125)
    assert not is_gated(world)


async def test_a_deleted_failure_blocks_beside_the_successes_of_other_cron_jobs(world):
    await begin(world)
    cron_job(world, "second", "0 1 * * *")
    await other_extract(world, "second", "Complete")
    await extract(world, "Failed", None)
    assert not await report_starts(world)
    assert "extract-29962140 is Failed, and deleted since, 1/2 Jobs complete" in told(world)[-1][1]


async def test_the_own_cron_job_owes_nothing(world):
    await begin(world)
    cron_job(world, "report", "0 3,4 * * *")
    await extract(world, "Complete")
    assert await report_starts(world)


@pytest.mark.parametrize(
    "wait_for, run, text",
    [
        ("cronjob/extract", NIGHT, ""),
        ("cronjob/extract=Finished", "2026-12-21", "lacks the Job of cronjob/extract for 2026-12-21T01"),
        ("cronjob/extract", "v1", "never gives 'v1'"),
        ("cronjob/extract", "", "the pod has no run"),
        ("cronjob/extrakt", NIGHT, "no other CronJob has that name"),
    ],
)
async def test_any_pod_with_a_run_can_wait_for_a_cron_job_whose_jobs_have_no_labels(world, wait_for, run, text):
    await Replica(world).lead()
    cron_job(world, "extract", "0 1 * * *")
    patch = owned_by("CronJob", "extract")
    patch["metadata"]["annotations"] = {SCHEDULED: f"{NIGHT}T01:00:00Z"}
    set_job(world, "Complete", "extract-29962140", patch=patch, run=DATE)
    set_job(world, "Failed", "unrelated", run=NIGHT)
    assert await starts(world, wait_for=wait_for, **({"run": run} if run else {})) == (not text)
    assert [text in message for _, message in told(world)] == [True] * bool(text)


@pytest.mark.parametrize(
    "job, awaits_due_jobs", [("plain", False), ("recurring", False), ("restored", True), ("", True)]
)
async def test_the_own_job_decides_whether_a_selector_by_label_awaits_due_jobs(world, job, awaits_due_jobs):
    await begin(world)
    cron_job(world, "missing", "0 1 * * *")
    await extract(world, "Complete")
    time = {"metadata": {"annotations": {SCHEDULED: f"{NIGHT}T03:00:00Z"}}}
    set_job(world, "Running", "plain", run=NIGHT)
    set_job(world, "Running", "recurring", patch=owned_by("CronJob", "report"), run=NIGHT)
    set_job(world, "Running", "restored", patch=time, run=DATE)
    assert await starts(world, "p", owned_by("Job", job or "gone"), wait_for=EXTRACTS, run=NIGHT) != awaits_due_jobs


async def test_the_names_of_another_namespace_are_not_revealed(world):
    await Replica(world).lead()
    allowing = {"metadata": {"name": "shop", "annotations": {GATES_FROM: "etl"}}}
    world.cache.namespaces.put("shop", Namespace.of(allowing))
    cron_job(world, "secret", "0 1 * * *", namespace="shop")
    assert not await starts(world, "p", owned_by("Job", "gone"), wait_for=f"shop/{EXTRACTS}", run=NIGHT)
    ((reason, message),) = told(world)
    assert (reason, "lacks Jobs that were due" in message, "secret" in message) == ("WaitBlocked", True, False)


async def test_pods_that_await_different_cron_jobs_share_their_lists(world):
    await Replica(world).lead()
    for number in range(30):
        cron_job(world, f"export-{number}", "0 1 * * *")
        world.add_pod(f"p{number}", GATED, phase="Pending", wait_for=f"cronjob/export-{number}", run=NIGHT)
    await world.wait(SOON)
    assert all(told(world, f"p{number}") for number in range(30))
    assert max(world.api.calls.count("list CronJob"), world.api.calls.count("list Job")) <= 5
    world.api.calls.clear()
    await world.wait(LONG)
    assert 2 <= world.api.calls.count("list CronJob") <= 3
