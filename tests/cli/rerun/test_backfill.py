"""`koncli rerun --from-start` with Jobs that must be made from their CronJobs."""

import shutil
from contextlib import nullcontext

import pytest

from konductor_core.conditions.wait_for import Unmet
from konductor_core.errors import Denied, InvalidInput, NotFound, Unavailable
from konductor_core.flows.reading import gated_pods
from konductor_core.models import Check, Condition
from tests.cli.rerun.cluster import forbidden
from tests.cli.rerun.given import ended, pod_of, running_pod, spec_of
from tests.cli.rerun.nights import DATE, NIGHT, backfill, existing, name_at, refused, stage, stages


@pytest.fixture
def pair(empty_cluster):
    stage(empty_cluster, "report", 3, "extract")
    stage(empty_cluster, "extract", 1)
    return empty_cluster


@pytest.fixture
def chain(pair):
    stage(pair, "report", 4, "clean")
    stage(pair, "clean", 3, "load")
    stage(pair, "load", 2, "extract")
    return pair


CHAIN = ["extract", "load", "clean", "report"]


@pytest.mark.parametrize("name", [{"run": NIGHT}, {"subject": f"job/{name_at('report', 3)}"}])
def test_a_repeated_job_gets_the_missing_job_that_it_awaits(pair, name):
    existing(pair, "report", 3)
    existing(pair, "extract", 25)
    pair.rerun(**name, from_start=True)
    assert pair.created == [name_at("extract", 1), name_at("report", 3)]


@pytest.mark.parametrize("left", [(), ("load",), ("extract", "report"), CHAIN])
def test_a_backfill_starts_each_stage_before_its_waiter_and_nothing_else(chain, left):
    stage(chain, "unrelated", 1)
    stage(chain, "later", 5, "report")
    stage(chain, "load", 2, wait_for="job[stage=extract]:1")
    stage(chain, "without-run", 1, run="", label="extract")
    stage(chain, "other-pipeline", 1, run=f"other-{DATE}", label="extract")
    stage(chain, "on-mondays", 1, label="extract", more={"schedule": "0 1 * * 1"})
    existing(chain, "unrelated", 1)
    old = {chain.jobs[existing(chain, name, CHAIN.index(name) + 1)]["metadata"]["uid"] for name in left}
    assert (backfill(chain, dry_run=True), chain.changes) == ([], 0)
    assert (backfill(chain), chain.deleted_uids) == (CHAIN, old)


def test_a_complete_job_between_a_missing_and_a_repeated_one_is_repeated(pair):
    stage(pair, "left", 2, "extract", "side")
    stage(pair, "side", 1)
    stage(pair, "right", 2, "extract")
    stage(pair, "report", 3, "left", "right")
    existing(pair, "left", 2)
    pair.rerun(f"job/{existing(pair, 'report', 3)}", from_start=True)
    created = stages(pair)
    assert ({*created[:2]}, {*created[2:4]}, created[4:]) == ({"extract", "side"}, {"left", "right"}, ["report"])


def test_a_job_that_is_not_repeated_gets_no_missing_jobs(chain):
    existing(chain, "clean", 3)
    chain.rerun(f"job/{existing(chain, 'report', 4)}", from_start=True)
    assert stages(chain) == ["report"]


def test_a_backfill_leaves_a_job_that_serves_all_runs(pair):
    stage(pair, "extract", 1, wait_for="job/migrate")
    pair.add("migrate", "Complete", spec_of())
    assert backfill(pair) == ["extract", "report"]


def test_a_job_that_is_awaited_by_name_is_made_and_created_first(pair):
    pair.add("a-load", "Complete", spec_of(wait_for=f"job/{name_at('extract', 1)}"))
    pair.rerun("job/a-load", from_start=True)
    assert pair.created == [name_at("extract", 1), "a-load"]


@pytest.mark.parametrize(
    "wait_for", ["job[stage=extract]:24", "job[stage=extract]", "cronjob/extract", "job[stage=extract]=Finished:24"]
)
def test_a_daily_job_gets_all_hourly_ones(pair, wait_for):
    stage(pair, "extract", "*")
    stage(pair, "report", 3, run="$(scheduled-6h:%Y-%m-%d)", wait_for=wait_for)
    existing(pair, "extract", 23)
    backfill(pair)
    assert sorted(pair.created[:-1]) == [name_at("extract", hour) for hour in range(24)]
    assert pair.created[-1] == name_at("report", 27)


def test_the_times_are_those_of_each_zone(pair):
    stage(pair, "extract", 1, more={"timeZone": "Asia/Tokyo", "suspend": True})
    backfill(pair)
    assert pair.created == [name_at("extract", -8), name_at("report", 3)]


@pytest.mark.parametrize("key", ["", f"/{DATE}"])
@pytest.mark.parametrize("wait", ["wait_barrier", "wait_for", "wait_gate"])
def test_the_jobs_behind_a_keyed_barrier_are_made_and_the_key_is_reset(empty_cluster, wait, key):
    cluster, run = empty_cluster, "" if key else DATE
    cluster.k.barrier("b").define(2, keyed=True)
    cluster.k.gate("g").define([Condition("Barrier", "b")], keyed=True)
    for night in (NIGHT, "2024-12-15"):
        for name in ("orders", "users"):
            cluster.k.barrier("b", key=night).arrive(name_at(name, 1))
    target = {"wait_barrier": "b", "wait_for": "barrier/b", "wait_gate": "g"}[wait]
    stage(cluster, "report", 3, run=run, **{wait: target + key})
    for name in ("orders", "users"):
        stage(cluster, name, 1, run=run, arrive_barrier="b" + key)
    stage(cluster, "unrelated", 1, arrive_barrier="other")
    existing(cluster, "users", 1)
    existing(cluster, "report", 3)
    cluster.rerun(run=NIGHT, from_start=True)
    assert sorted(stages(cluster)) == ["orders", "report", "users"]
    assert [cluster.k.barrier("b", key=night).status().arrived for night in (NIGHT, "2024-12-15")] == [0, 2]


def test_a_barrier_that_the_cron_jobs_cannot_open_is_refused(pair):
    pair.k.barrier("b").define(2, keyed=True)
    stage(pair, "extract", 1, arrive_barrier="b")
    stage(pair, "report", 3, wait_barrier="b")
    refused(pair, NotFound, f"would wait for 2 arrivals at barrier/b/{NIGHT}, but .* give only 1")
    assert backfill(pair, ignore_deleted=True) == ["extract", "report"]


@pytest.mark.parametrize(
    "wait_for, text",
    [
        ("job[stage=nothing]", r"1 Job of job\[stage=nothing\], but .* give none"),
        ("job[stage=extract]:2", "2 Jobs of .* give only 1"),
        ("job/by-hand", "job/by-hand, but .* give none"),
        ("cronjob/nothing", "1 Job of cronjob/nothing, but .* give none"),
    ],
)
def test_an_awaited_job_that_no_cron_job_can_make_is_refused(pair, wait_for, text):
    stage(pair, "report", 3, wait_for=wait_for)
    existing(pair, "report", 3)
    assert "--ignore-deleted" in refused(pair, NotFound, text)
    assert backfill(pair, ignore_deleted=True)[-1] == "report"


@pytest.mark.parametrize(
    "pattern, run, text",
    [
        (DATE, "2999-01-01", "for 2999-01-01T03:00:00.00:00, which is in the future"),
        (DATE, "1024-12-14", "no time of cronjob/report"),
        (DATE, "14.12.2024", "no time of cronjob/report"),
        ("$(scheduled:%m-%d)", "12-14", "cronjob/report has the run .* which lacks the scheduled time"),
        ("v1", "v1", "lacks the scheduled time"),
        ("", NIGHT, "cronjob/report has no konductor.io/run"),
    ],
)
def test_a_run_without_a_certain_past_time_is_refused(pair, pattern, run, text):
    stage(pair, "report", 3, "extract", run=pattern)
    existing(pair, "report", 3)
    refused(pair, InvalidInput, text, run=run)


def test_an_awaited_time_in_the_future_is_refused_unless_the_wait_does_without_it(pair):
    stage(pair, "extract", 1, run="$(scheduled-87600h:%Y-%m-%d)")
    stage(pair, "other", 1, label="extract")
    report = existing(pair, "report", 3)
    refused(pair, InvalidInput, "cronjob/extract for 2034-.*in the future")
    pair.rerun(f"job/{report}", from_start=True)
    assert stages(pair) == ["other", "report"]


@pytest.mark.parametrize("more, run", [({}, "v1"), ({"schedule": "@every 24h"}, DATE)])
def test_the_ambiguous_times_of_an_awaited_cron_job_matter_only_if_its_jobs_are_gone(pair, more, run):
    stage(pair, "extract", 1, run=run, more=more)
    stage(pair, "report", 3, run=run, wait_for="job[stage=extract]:1")
    report = existing(pair, "report", 3)
    with pytest.raises(InvalidInput, match="cronjob/extract has the"):
        pair.rerun(f"job/{report}", from_start=True)
    existing(pair, "extract", 1)
    assert pair.rerun(f"job/{report}", from_start=True) == [report]


@pytest.mark.parametrize(
    "extract, text",
    [
        ({"run": ""}, "has no konductor.io/run"),
        ({"run": f"other-{DATE}"}, "never gives"),
        ({"more": {"schedule": "* * * * *"}}, "has over 1,000 times"),
    ],
)
def test_a_backfill_refuses_a_wait_that_the_controller_would_block(pair, extract, text):
    stage(pair, "second", 1, label="extract", **extract)
    refused(pair, InvalidInput, f"cannot be met: cronjob/second .*{text}")


def test_a_job_from_before_a_change_of_the_schedule_is_not_doubled(pair):
    stray = existing(pair, "extract", 2)
    assert "delete that Job" in refused(pair, InvalidInput, f"job/{stray} is off the schedule")


@pytest.mark.parametrize(
    "run, minute", [("2024-03-31", 28530810), ("2024-10-27", 28833150)], ids=["skipped", "repeated"]
)
def test_a_time_at_which_the_clocks_change_is_one_job(pair, run, minute):
    stage(pair, "extract", 2, more={"schedule": "30 2 * * *", "timeZone": "Europe/Berlin"})
    backfill(pair, run)
    assert pair.created[:-1] == [f"extract-{minute}"]
    pair.jobs.clear()
    assert pair.rerun("cronjob/extract", scheduled=f"{run}T02:30") == [f"extract-{minute}"]


def test_a_name_that_another_run_has_taken_is_refused(pair):
    pair.add(name_at("extract", 1), "Complete", spec_of(run="other"))
    refused(pair, InvalidInput, "has another run or other labels")


def test_more_than_a_hundred_jobs_start(pair):
    stage(pair, "extract", 1, more={"schedule": "*/12 * * * *"})
    assert len(backfill(pair)) == 121


def test_the_files_of_a_backfill_grow_no_faster_than_its_jobs(pair):
    def saved_bytes(step):
        stage(pair, "extract", 1, more={"schedule": f"*/{step} 1-5 * * *"})
        pair.changes, pair.interruption = 0, (1, False)
        with pytest.raises(Unavailable):
            backfill(pair)
        folder = pair.saved("any").parent
        size = sum(file.stat().st_size for file in folder.iterdir())
        shutil.rmtree(folder)
        return size

    assert saved_bytes(6) < 10 * saved_bytes(60)


def test_the_plan_marks_the_jobs_of_a_suspended_cron_job(pair, capsys):
    pair.cronjobs["extract"]["spec"]["suspend"] = True
    backfill(pair, dry_run=True)
    (row,) = [row for row in capsys.readouterr().out.splitlines() if "suspended" in row]
    assert name_at("extract", 1) in row


@pytest.mark.parametrize("policy", ["Forbid", "Replace"])
def test_jobs_that_must_not_overlap_need_force(pair, policy):
    stage(pair, "extract", "1,2", more={"concurrencyPolicy": policy})
    assert "--force" in refused(pair, Denied, f"concurrencyPolicy: {policy}")
    assert backfill(pair, force=True) == ["extract", "extract", "report"]


def test_jobs_that_select_each_other_are_refused(pair):
    stage(pair, "extract", "1,2", wait_for="job[stage=extract]:1")
    refused(pair, Denied, "would wait for each other")


def test_a_night_with_a_running_job_is_refused(chain):
    chain.add_pod(existing(chain, "extract", 1, ""), running_pod())
    refused(chain, Denied, f"job/{name_at('extract', 1)} has not ended")


def test_a_job_that_still_waits_is_replaced_so_that_no_old_success_counts(pair):
    stage(pair, "extract", "1,2")
    stage(pair, "report", 3, wait_for="job[stage=extract]:2", more={"concurrencyPolicy": "Forbid"})
    existing(pair, "extract", 1)
    existing(pair, "report", 3, "", is_gated=True)
    pair.refuse = forbidden("delete pods")
    assert (backfill(pair), pair.pods) == (["extract", "extract", "report"], {})


def test_a_job_that_still_waits_is_not_deleted_with_objects_that_the_caller_cannot_see(pair):
    stage(pair, "extract", "1,2")
    stage(pair, "report", 3, wait_for="job[stage=extract]:2")
    report = existing(pair, "report", 3, "", is_gated=True)
    pair.add_object("configmap/input", pair.jobs[report])
    pair.refuse = forbidden("list objects")
    assert f"delete job {report}" in refused(pair, Denied, "you cannot list every kind")


@pytest.mark.parametrize(
    "pod, status, is_replaced",
    [
        (running_pod("konductor-acquire"), {}, True),
        (pod_of(ended("konductor-acquire", 3)), {"failed": 1}, True),
        (running_pod("konductor-acquire"), {"failed": 1}, False),
        (running_pod("konductor-acquire"), {"succeeded": 1}, False),
        (pod_of(main=ended("main", 1)), {"failed": 1}, False),
    ],
    ids=["queues", "has timed out", "a failed pod is gone", "a complete pod is gone", "has crashed"],
)
def test_a_job_is_replaced_unless_a_container_of_its_own_may_have_started(pair, pod, status, is_replaced):
    extract = existing(pair, "extract", 1, "")
    pair.jobs[extract]["status"] |= status
    pair.add_pod(extract, pod)
    with nullcontext() if is_replaced else pytest.raises(Denied, match="has not ended"):
        assert pair.rerun(f"job/{extract}", from_start=True) == [extract]


@pytest.mark.parametrize("is_gated, created", [(True, ["extract", "report"]), (False, ["extract"])])
def test_a_missing_job_takes_along_only_a_job_that_has_failed_in_its_wait(pair, is_gated, created):
    existing(pair, "report", 3, "Failed", is_gated=is_gated)
    pair.rerun("cronjob/extract", scheduled=f"{NIGHT}T01:00Z")
    assert stages(pair) == created


@pytest.mark.parametrize("request_", ["create jobs", "delete jobs"])
def test_a_missing_right_changes_nothing(pair, request_):
    existing(pair, "report", 3)
    pair.refuse = forbidden(request_)
    refused(pair, Denied, "cannot")


@pytest.mark.parametrize("has_history", [True, False])
@pytest.mark.parametrize("is_made", [True, False])
@pytest.mark.parametrize("change", range(1, 7))
@pytest.mark.parametrize("name", [{"run": NIGHT}, {"run": NIGHT, "subject": "cronjob/report"}])
def test_an_interrupted_backfill_is_finished_by_the_same_command(chain, name, change, is_made, has_history):
    old = {chain.jobs[existing(chain, *job)]["metadata"]["uid"] for job in (("load", 2), ("report", 4))}
    chain.interruption = (change, is_made)
    with pytest.raises(Unavailable):
        chain.rerun(**name, from_start=True)
    first = stages(chain)
    if not has_history and len(first) > 1:
        del chain.jobs[name_at("extract", 1)]
    is_lost_reply = is_made and change > 2
    chain.rerun(**name, from_start=True)
    assert first + CHAIN[len(first) : len(first) + is_lost_reply] + stages(chain) == CHAIN
    assert (chain.deleted_uids, list(chain.saved("any").parent.iterdir())) == (old, [])


def test_an_interrupted_backfill_repeats_a_deleted_job_whose_waiter_has_not_started(chain):
    chain.interruption = (3, False)
    with pytest.raises(Unavailable):
        backfill(chain)
    del chain.jobs[name_at("extract", 1)]  # it has failed, and its CronJob keeps no failed Job
    existing(chain, "load", 2, "", is_gated=True)
    assert backfill(chain) == ["extract", "clean", "report"]


@pytest.mark.parametrize("name", [{"run": NIGHT}, {"subject": f"job/{name_at('extract', 1)}"}])
def test_a_deleted_job_whose_failure_a_pod_waits_behind_is_made_again(pair, name):
    existing(pair, "report", 3, "", is_gated=True)
    check = Check("Job", "[stage=extract]", "etl", "Complete", met=False, message="", remedy="apply it")
    unmet = Unmet(check, "failed", "Failed", (name_at("extract", 1),), run=NIGHT)
    pair.k.driver.run(gated_pods.publish("etl", [gated_pods.GatedPod("report-x", 1, (unmet,))]))
    pair.rerun(**name)
    assert stages(pair) == ["extract"]


@pytest.mark.parametrize("subject, is_warned", [(None, True), ("cronjob/load", False)])
def test_a_later_stage_without_a_job_is_not_left_out_in_silence(chain, capsys, subject, is_warned):
    existing(chain, "load", 2)
    chain.rerun(subject, run=NIGHT, from_start=True)
    assert stages(chain) == ["extract", "load"]
    assert (f"koncli rerun cronjob/clean --run {NIGHT} --from-start" in capsys.readouterr().err) == is_warned


def test_an_arrival_from_before_an_interrupted_backfill_does_not_finish_it(pair):
    pair.k.barrier("reported").define(1, keyed=True)
    pair.k.barrier("reported", key=NIGHT).arrive(name_at("report", 3))
    stage(pair, "report", 3, "extract", arrive_barrier="reported")
    pair.interruption = (2, False)
    with pytest.raises(Unavailable):
        backfill(pair)
    assert backfill(pair) == ["report"]


@pytest.mark.parametrize("has_key", [False, True])
@pytest.mark.parametrize("from_start", [False, True])
def test_a_run_without_jobs_gets_the_way_to_a_backfill(pair, capsys, has_key, from_start):
    pair.k.barrier("b").define(1, keyed=True)
    if has_key:
        pair.k.barrier("b", key=NIGHT).arrive("extract")
    if has_key and not from_start:
        pair.rerun(run=NIGHT)
        hint = capsys.readouterr().err
    else:
        with pytest.raises(NotFound) as refusal:
            pair.rerun(run=NIGHT, from_start=from_start)
        hint = refusal.value.hint
    assert f"koncli rerun cronjob/LAST --run {NIGHT} --from-start -n etl: docs/tasks/chain-cronjobs.md#backfill" in hint


@pytest.mark.parametrize("flags", [{}, {"from_start": True, "scheduled": f"{NIGHT}T03:00Z"}])
def test_a_cron_job_with_a_run_needs_from_start_and_no_time(pair, flags):
    with pytest.raises(InvalidInput, match="needs --from-start, and no --scheduled"):
        pair.rerun("cronjob/report", run=NIGHT, **flags)
