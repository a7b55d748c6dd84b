"""`wait-for` in a local run."""

import shlex
import sys

import pytest
import yaml

from koncli.local.display.page import RunSource
from koncli.ui.uses import Use
from konductor_core.errors import Unreadable
from konductor_core.flows.reading import gated_pods
from konductor_core.settings.config import Settings
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.identity import Kind
from tests.local.control.annotated import annotated
from tests.local.control.staged import staged
from tests.local.manifests.reading import read
from tests.local.running import bare_pod, deployment, job, konductor

MIGRATE = annotated(job("migrate", "echo migrated", job={"backoffLimit": 0}), run="$(label:job-name)")


def waiters(wait_for, *runs):
    """Return a pod for each of the runs, with the run as its name."""
    return [annotated(bare_pod(run, "true"), wait_for=wait_for, run=run) for run in runs]


@pytest.mark.parametrize("code, gated, last_states", [(0, ["other"], []), (1, ["migrate", "other"], ["Failed"])])
async def test_a_pod_waits_for_the_job_of_its_run_and_each_state_is_said_once(
    any_server, tmp_path, code, gated, last_states
):
    async with staged(any_server, tmp_path, MIGRATE, *waiters("job/migrate", "migrate", "other")) as run:
        assert [pod.name for pod in run.k.driver.run(gated_pods.read("default"))] == ["migrate", "other"]
        await run.finish(run.cluster.jobs[0].pods[0].name, code=code)
        assert await run.gated() == gated
    states = [line.partition("job/migrate: ")[2].partition(",")[0] for line in run.said if "pod migrate waits" in line]
    assert states == ["Pending", *last_states]
    assert sum(line.startswith("pod other waits for job/migrate: not of run other") for line in run.said) == 1


@pytest.mark.parametrize(
    "wait_for, code, gated",
    [
        ("job[job-name=migrate]:1", 0, ["other"]),
        ("job[job-name=migrate]:1", 1, ["migrate", "other"]),
        ("job[job-name=migrate]:2", 0, ["migrate", "other"]),
        ("job/migrate=Finished", 1, ["other"]),
        ("pod/other={.status.podIP}=127.0.0.1", 0, ["migrate", "other"]),
    ],
)
async def test_selectors_and_ends_are_judged_and_a_missing_field_is_unmet(any_server, tmp_path, wait_for, code, gated):
    async with staged(any_server, tmp_path, MIGRATE, *waiters(wait_for, "migrate", "other")) as run:
        await run.finish(run.cluster.jobs[0].pods[0].name, code=code)
        assert await run.gated() == gated


async def test_all_conditions_must_hold_at_once_and_the_run_is_the_key(any_server, tmp_path):
    objects = konductor("Barrier", "b", expected=1, keyed=True), konductor("Gate", "g")
    async with staged(any_server, tmp_path, *objects, *waiters("barrier/b, gate/g", "v1", "v2")) as run:
        run.k.gate("g").open()
        assert await run.gated() == ["v1", "v2"]
        run.k.gate("g").close()
        run.k.barrier("b", key="v1").arrive("a")
        assert await run.gated() == ["v1", "v2"]
        run.k.gate("g").open()
        assert await run.gated() == ["v2"]
        run.k.barrier("b", key="v2").arrive("a")
        assert await run.gated() == []


def test_the_page_has_the_arrows_before_a_pod_starts(tmp_path):
    documents = read(tmp_path, yaml.safe_dump_all([MIGRATE, annotated(job("load", "true"), wait_for="job/migrate")]))
    source = RunSource(Settings.load({}, {}), documents.pipeline, dict, is_embedded=True)
    assert source.planned("default") == [Use("load", "job/migrate", "waits")]


def test_jobs_run_in_the_order_of_their_conditions(local):
    done = local.run(
        annotated(job("report", "echo reported"), wait_for="job/load, gate/g", run="v1"),
        annotated(job("load", "echo loaded"), wait_for="job/migrate"),
        konductor("Gate", "g", keyed=True, conditions=[{"type": "Job", "name": "migrate"}]),
        MIGRATE,
    )
    assert (done.code, done.said()) == (0, ["migrated", "loaded", "reported"]), done
    assert "waits for job/load: " in done.out


def cron_job(name, script, run="$(scheduled:%Y-%m-%d)", **annotations):
    template = annotated(job(name, script, job={"backoffLimit": 0}), run=run, **annotations)
    spec = {"schedule": "@hourly", "jobTemplate": {"metadata": {"labels": {"app": "etl"}}, "spec": template["spec"]}}
    return {"apiVersion": "batch/v1", "kind": "CronJob", "metadata": {"name": name}, "spec": spec}


@pytest.mark.parametrize("wait_for", ["cronjob/eu, cronjob/us", "job[app=etl]:3"])
async def test_the_one_job_of_a_cron_job_counts_for_each_run_of_its_format(any_server, tmp_path, wait_for):
    documents = [
        cron_job("eu", "true"),
        cron_job("us", "true", "$(scheduled-48h:%Y-%m-%d)"),
        cron_job("report", "true", "$(scheduled-48h:%Y-%m-%d)"),
        cron_job("monthly", "true", "$(scheduled:%Y-%m)"),
    ]
    async with staged(any_server, tmp_path, *documents, *waiters(wait_for, "2026-12-14", "v1")) as run:
        for awaited in ("report", "us", "eu"):
            assert await run.gated() == ["2026-12-14", "v1"]
            await run.finish(awaited)
        assert await run.gated() == ["v1"]
    assert "@" not in "".join(run.said)


def test_a_clean_up_runs_after_a_chain_of_cron_jobs_has_failed(local):
    done = local.run(
        cron_job("tidy", "echo tidied", "$(scheduled-48h:%Y-%m-%d)", wait_for="cronjob/load=Finished"),
        cron_job("report", "echo reported", wait_for="cronjob/load"),
        cron_job("load", "echo loaded; false", wait_for="cronjob/extract"),
        cron_job("extract", "echo extracted"),
    )
    assert (done.code, done.said(), "FAILED job/load-" in done.out) == (1, ["extracted", "loaded", "tidied"], True), (
        done
    )
    assert "waits for cronjob/extract: " in done.out
    assert "@cronjob" not in done.out


def test_other_waits_follow_in_init_containers(local):
    gang = {"wait_for": "service/db", "wait_barrier": "b", "arrive_barrier": "b", "arrive_on": "start"}
    done = local.run(
        annotated(job("load", "echo loaded", job={"completions": 2, "parallelism": 2}), **gang),
        konductor("Barrier", "b", expected=2),
        annotated(deployment("db", "exec sleep 60"), wait_for="job/migrate"),
        {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "db"}, "spec": {"selector": {"app": "db"}}},
        MIGRATE,
        args=("--run", "v1"),
    )
    assert (done.code, done.said()) == (0, ["migrated", "loaded", "loaded"]), done
    assert "waits for service/db: NotReady" in done.out


@pytest.mark.parametrize(
    "name, annotations, args, code, text",
    [
        ("migrate", {}, (), 1, "FAILED job/migrate"),
        ("", {}, ("--timeout", "3s"), 3, "when the time was over:\n--   job/migrate"),
    ],
)
def test_a_wait_in_vain_starts_nothing_and_is_reported(local, *, name, annotations, args, code, text):
    once = {"backoffLimit": 0}
    load = annotated(job("load", "echo loaded", job=once), wait_for="job/migrate", **annotations)
    done = local.run(load, *([job(name, "false", job=once)] if name else []), args=args)
    assert (done.code, done.said(), text in done.out) == (code, [], True), done


def test_the_pod_of_a_cron_job_fails_at_its_timeout(local):
    done = local.run(cron_job("load", "echo loaded", wait_for="job/migrate", wait_timeout="1s"))
    assert (done.code, done.said()) == (1, []), done
    assert "is never scheduled: has waited 1s for job/migrate" in done.out


@pytest.mark.parametrize("wait_for", ["job/migrate=Finished", "job[job-name=migrate]=Finished:1"])
def test_a_job_that_waits_for_any_end_runs_before_the_failure_ends_the_run(local, wait_for):
    done = local.run(
        job("migrate", "false", job={"backoffLimit": 0}),
        annotated(job("clean", "echo cleaned"), wait_for=wait_for),
        annotated(job("load", "echo loaded"), wait_for="job/migrate"),
    )
    assert (done.code, done.said(), "FAILED job/migrate" in done.out) == (1, ["cleaned"], True), done


async def test_a_selector_leaves_out_the_pods_own_job(any_server, tmp_path):
    jobs = [job("migrate", "true"), annotated(job("load", "true"), wait_for="job[app=etl]:1", run="v1")]
    annotated(jobs[0], run="v1")
    for manifest in jobs:
        manifest["metadata"]["labels"] = {"app": "etl"}
    async with staged(any_server, tmp_path, *jobs) as run:
        assert await run.gated() == [run.pod("load").name]
        await run.finish("migrate")
        assert await run.gated() == []


def test_a_run_ends_and_says_why_if_its_clean_up_waits_for_a_chain_behind_the_failure(local):
    done = local.run(
        job("fetch", "false", job={"backoffLimit": 0}),
        annotated(job("load", "echo loaded"), wait_for="job/fetch"),
        annotated(job("tidy", "echo tidied"), wait_for="job/fetch=Finished, job/load=Finished"),
        annotated(job("alert", "echo alerted"), wait_for="job/fetch=Failed"),
    )
    assert (done.code, done.said(), "FAILED job/fetch" in done.out) == (1, ["alerted"], True), done
    assert "job/tidy can no longer start: it waits for job/load" in done.out


def test_a_run_ends_if_a_job_waits_for_a_failure_that_has_not_come(local):
    done = local.run(job("fetch", "true"), annotated(job("alert", "echo alerted"), wait_for="job/fetch=Failed"))
    assert (done.code, done.said(), "which is not Failed (Complete" in done.out) == (1, [], True), done


def test_a_clean_up_still_gets_its_approval_after_two_failures(local):
    once = {"backoffLimit": 0}
    done = local.run(
        konductor("Gate", "approval"),
        job("fetch", "false", job=once),
        annotated(job("alert", "false", job=once), wait_for="job/fetch=Failed"),
        annotated(job("person", "koncli gate open approval >/dev/null 2>&1"), wait_for="job/alert=Failed"),
        annotated(job("tidy", "echo tidied"), wait_for="job/fetch=Finished, gate/approval"),
    )
    assert (done.code, done.said(), "FAILED job/fetch" in done.out) == (1, ["tidied"], True), done


def test_an_error_that_is_no_outage_ends_the_run_instead_of_being_retried(local):
    key = ObjectKeys("default", Kind.GATE, "g").meta
    script = f"import os, redis; redis.from_url(os.environ['KONDUCTOR_REDIS_URL']).set({key!r}, 'text')"
    done = local.run(
        job("other", shlex.join([sys.executable, "-c", script])),
        annotated(job("load", "echo loaded"), wait_for="job/other, gate/g"),
    )
    assert (done.code, done.said(), "error: " in done.err) == (Unreadable.exit_code, [], True), done
