"""What the CronJob `report` remembers of the Jobs of the CronJob `extract`, and for how long."""

from dataclasses import replace

import pytest

from konductor_core.controller.pods.waiting.wait_for import cron_job_runs
from konductor_core.kube_client import ApiError, Forbidden
from konductor_core.pods.annotations import STOPPED, SUPERSEDED
from konductor_core.rules.schedules import SCHEDULED
from tests.controller.wiring.gated import is_gated
from tests.controller.wiring.replica import _without_sockets
from tests.controller.wiring.waiting.nights import (
    DATE,
    EXTRACTS,
    LONG,
    NIGHT,
    REPORT,
    TODAY,
    begin,
    extract,
    own_job,
    report,
    report_starts,
    scheduled,
)
from tests.controller.wiring.waiting.revisions import SOON, outcomes, owned_by, records
from tests.controller.wiring.waiting.shop import restart_controller, set_job, starts
from tests.controller.wiring.world import merged

__all__ = ["_without_sockets"]

pytestmark = pytest.mark.skipping_loop


def proven_runs(world):
    return sorted({body["spec"]["run"] for body in records(world).values() if "proof" in body["spec"]})


@pytest.mark.parametrize("spec", [{}, {"suspend": True}, {"schedule": "@every 24h"}], ids=str)
async def test_a_deleted_success_counts_for_its_run_and_for_no_other(world, spec):
    await begin(world, **spec)
    await extract(world, "Complete", None)
    await extract(world, "Failed", None, night="2026-12-21")
    await world.wait(LONG)
    await restart_controller(world)
    assert not await report_starts(world, "2026-12-21", pod="failed")
    assert not await report_starts(world, "2026-12-22", pod="missing")
    assert await report_starts(world)


async def test_a_waiting_pod_starts_when_its_cron_job_gets_the_proof(world):
    await begin(world)
    await extract(world, "Complete", None)
    await world.wait(LONG)
    key, proof = next((key, body) for key, body in records(world).items() if "proof" in body["spec"])
    world.api.put(key, merged(proof, {"metadata": {"ownerReferences": None}}))  # as after a restore
    world.api.refusals["patch WaitRecord"] = Forbidden("not yet")
    assert not await report_starts(world)
    world.api.refusals.clear()
    await world.wait(LONG)
    assert not is_gated(world)


async def test_a_daily_run_counts_each_hour_once(world):
    wait_for = f"{EXTRACTS}:24"
    await begin(world, DATE, wait_for)
    for hour in range(23):
        await extract(world, "Complete", None, hour=hour)
    await extract(world, "Complete", None, hour=5, uid="again")
    await extract(world, "Complete", None, hour=6, name="extract-by-hand")
    await restart_controller(world)
    assert not await report_starts(world, wait_for=wait_for)
    await extract(world, "Complete", hour=23)
    assert not is_gated(world)


@pytest.mark.parametrize(
    "repeat", [["Running"], ["Running", None], ["Failed"], ["Failed", None], ["Complete", None]], ids=str
)
@pytest.mark.parametrize("name", ["", "extract-by-hand"])
async def test_a_repeat_decides_in_place_of_a_remembered_success(world, repeat, name):
    await begin(world)
    await extract(world, "Complete", None)
    await world.wait(LONG)
    await restart_controller(world)
    await world.wait(SOON)
    await extract(world, *repeat, name=name, uid="second")
    await world.wait(LONG)
    await restart_controller(world)
    assert await report_starts(world) == ("Complete" in repeat)


@pytest.mark.parametrize(
    "run, value", [("$(scheduled:%m-%d)", "12-20"), ("$(scheduled:%Y-%d)", "2026-20"), ("v1", "v1")]
)
async def test_a_recurring_run_gets_no_memory(world, run, value):
    await begin(world, run)
    await extract(world, "Complete", None, run=run)
    assert not records(world)
    assert not await report_starts(world, run=value)


@pytest.mark.parametrize("end", ["Complete", "Failed", "stopped"])
async def test_only_the_own_success_ends_the_memory(world, end):
    await begin(world)
    await extract(world, "Complete", None)
    if end == "stopped":
        name = await own_job(world, "Running", acquire_mutex="m")
        marks = {"metadata": {"annotations": {STOPPED: SUPERSEDED}}}
        world.add_pod("stopped", owned_by("Job", name), marks, phase="Succeeded", acquire_mutex="m")
    await own_job(world, end.replace("stopped", "Complete"), None, acquire_mutex="m")
    await world.wait(LONG)
    assert bool(records(world)) == (end != "Complete")
    assert await report_starts(world) == (end != "Complete")


async def test_a_success_while_no_controller_ran_ends_the_memory(world):
    await begin(world)
    await extract(world, "Complete", None)
    patch = merged(owned_by("CronJob", "report"), {"metadata": {"annotations": {SCHEDULED: f"{NIGHT}T03:00:00Z"}}})
    await restart_controller(world, lambda: set_job(world, "Complete", "report-1", patch=patch, run=DATE))
    await world.wait(LONG)
    assert not records(world)


async def test_a_job_that_outlives_the_own_job_is_not_remembered_again(world):
    await begin(world)
    await extract(world, "Complete")
    await own_job(world, "Complete", None)
    await world.wait(LONG)
    await restart_controller(world)
    await world.wait(LONG)
    assert (outcomes(world), proven_runs(world)) == ([], [NIGHT])
    await extract(world, None)
    await world.wait(LONG)
    assert not records(world)


async def test_a_repeat_after_the_own_success_is_remembered_until_the_next(world):
    await begin(world)
    await extract(world, "Complete", None)
    await own_job(world, "Complete")
    await extract(world, "Complete", None, uid="second")
    await world.wait(LONG)
    await restart_controller(world)
    assert await report_starts(world)
    await own_job(world, "Complete", uid="job-of-p")
    await world.wait(LONG)
    assert (outcomes(world), proven_runs(world)) == ([], [])


async def test_jobs_that_are_scheduled_after_the_own_success_are_not_remembered(world):
    await begin(world)
    await extract(world, "Complete", None, night=TODAY)
    await own_job(world, "Complete", None, night=TODAY)
    await world.wait(3_600)
    await extract(world, "Complete", None, night=TODAY, hour=9)
    await world.wait(LONG)
    assert outcomes(world) == []


@pytest.mark.parametrize("offset, zone", [("Z", None), ("+09:00", "Asia/Tokyo"), ("-08:00", None)])
async def test_a_run_with_several_own_jobs_is_remembered_until_the_last(world, offset, zone):
    await begin(world, schedule="0 3,20 * * *", timeZone=zone)
    await scheduled(world, "extract", f"{NIGHT}T01:00:00{offset}", "Complete", None)
    for hour, runs in (("03", [NIGHT]), ("20", [])):
        await scheduled(world, "report", f"{NIGHT}T{hour}:00:00{offset}", "Complete")
        await world.wait(LONG)
        assert proven_runs(world) == runs


async def test_a_variable_in_wait_for_gets_the_scheduled_time_of_the_run(world):
    await begin(world, "$(scheduled-6h:%Y-%m-%d)", "job/load-$(scheduled:%d-%H)", timeZone="Asia/Tokyo")
    for name in ("load-20-03", "load-21-03"):
        for state in ("Complete", None):
            set_job(world, state, name, run=NIGHT)
    await world.wait(LONG)
    assert outcomes(world) == [("load-21-03", "Complete")]


async def test_the_latest_runs_by_scheduled_time_are_kept(world, monkeypatch):
    monkeypatch.setattr(cron_job_runs, "KEPT_CRON_JOB_RUNS", 2)
    run = "$(scheduled:%d.%m.%Y)"
    await begin(world, run)
    for night in ("2026-12-01", "2026-11-29", "2026-11-30", "2025-12-31"):
        await extract(world, "Complete", None, night=night, run=run)
    await world.wait(LONG)
    assert (proven_runs(world), len(outcomes(world))) == (["01.12.2026", "30.11.2026"], 2)


async def test_a_new_cron_job_remembers_the_jobs_that_exist_and_inherits_nothing(world):
    await begin(world, uid="uid-before")
    await extract(world, "Complete", None)
    await extract(world, "Complete", night="2026-12-21")
    world.api.put(REPORT, None)
    await world.wait(LONG)
    report(world)
    await world.wait(LONG)
    await extract(world, None, night="2026-12-21")
    assert not await report_starts(world)
    assert await report_starts(world, "2026-12-21", pod="q")


async def test_a_job_of_another_cron_job_or_of_none_gets_no_memory(world):
    await begin(world)
    await extract(world, "Complete", None)
    await world.wait(LONG)
    other = await scheduled(world, "audit", f"{NIGHT}T03:00:00Z", "Running")
    set_job(world, "Running", "plain", run=NIGHT)
    for name in (other, "plain"):
        assert not await starts(world, f"of-{name}", owned_by("Job", name), run=NIGHT, wait_for=EXTRACTS)


@pytest.mark.parametrize("run", ["nightly", "$(scheduled:%Y%m%d)"])
async def test_a_run_that_the_template_no_longer_has_goes_with_its_own_job(world, run):
    await begin(world)
    for night in (NIGHT, "2026-12-21"):
        await extract(world, "Complete", None, night=night)
    await own_job(world, "Running")
    report(world, run)
    await world.wait(LONG)
    assert proven_runs(world) == [NIGHT]
    await own_job(world, "Failed")
    await world.wait(LONG)
    assert not records(world)


@pytest.mark.parametrize("gates_from, runs", [("shop", [NIGHT]), ("", [])])
async def test_the_jobs_of_another_namespace_are_remembered_if_it_allows_that(world, gates_from, runs):
    world.add_namespace("shop")
    world.cache.namespaces.put("etl", replace(world.cache.namespaces.items["etl"], gates_from=gates_from))
    await begin(world, DATE, f"etl/{EXTRACTS}", namespace="shop")
    await extract(world, "Complete", None)
    await world.wait(LONG)
    assert proven_runs(world) == runs


async def test_without_the_right_to_list_cron_jobs_a_count_works_and_the_log_has_the_remedy(world, caplog):
    world.api.refusals["list CronJob"] = Forbidden("cronjobs is forbidden")
    await begin(world)
    await extract(world, "Complete")
    assert await report_starts(world, NIGHT, wait_for=f"{EXTRACTS}:1")
    await extract(world, "Complete", night="2026-12-21")
    assert caplog.text.count("cannot wait for CronJobs: apply Konductor's ClusterRole") == 1
    world.api.refusals.clear()
    await world.wait(LONG)
    await extract(world, None, night="2026-12-21")
    assert await report_starts(world, "2026-12-21", pod="q")


async def test_a_namespace_without_cron_jobs_is_not_listed_at_intervals(world):
    await begin(world)
    await extract(world, "Complete", None)
    world.api.put(REPORT, None)
    await world.wait(LONG)
    world.api.calls.clear()
    await world.wait(LONG)
    assert ("list CronJob" in world.api.calls, records(world)) == (False, {})


async def test_a_crd_that_refuses_the_proofs_of_cron_jobs_is_reported_and_delays_no_other_record(world, monkeypatch):
    create_object = world.api.create

    async def create_with_older_crd(key, content, *arguments, **options):
        if content.get("spec", {}).get("proof", {}).get("kind") == "CronJob":
            raise ApiError('spec.proof.kind: Unsupported value: "CronJob"', 422)
        return await create_object(key, content, *arguments, **options)

    monkeypatch.setattr(world.api, "create", create_with_older_crd)
    await begin(world)
    await starts(world, wait_for="job/migrate, job/seed")
    await extract(world, "Complete")
    for number in range(1, 11):  # at each second between two of the CronJob's tries
        set_job(world, "Complete", "migrate", uid=f"attempt-{number}")
        await world.wait(1)
        assert f"attempt-{number}" in str(records(world))
    warned = [event["involvedObject"]["kind"] for event in world.events() if event["reason"] == "WaitNotRecorded"]
    assert warned == ["CronJob"]
