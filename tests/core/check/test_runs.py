"""`koncli check` on nightly pipelines, and on large ones."""

import pytest

from konductor_core.check.findings import TRIALS
from konductor_core.check.reach import Reach
from tests.core.check.manifests import FOLDERS, example
from tests.core.check.nights import DAY, checked, cron, job, thing


def night(extract="0 1 * * *", report="0 1 * * *", run=DAY, zone=None, **barrier):
    return checked(
        thing("Barrier", "b", **{"keyed": True, "expected": 4, **barrier}),
        cron(extract, job("extract", shards=4, arrive_barrier="b", run=run), timeZone=zone),
        cron(report, job("report", wait_barrier="b", run=run)),
    )


@pytest.mark.parametrize(
    "change,warning",
    [
        ({"run": ""}, "barrier/b is keyed, and cronjob/extract names no key"),
        ({"expected": 3, "quorum": 2}, "barrier/b expects 3 arrivals, and 4 come from cronjob/extract, so it opens"),
        ({"extract": "30 23 * * *"}, "2026-01-01, but cronjob/extract has a Job of that run only on Thu 23:30"),
        ({"extract": "0 1 * * 1-5"}, "cronjob/report of Sat 01:00 waits for barrier/b in run 2026-01-03"),
        ({"extract": "0 19 * * *", "zone": "America/New_York"}, "a Job of that run only on Thu 19:00"),
    ],
)
def test_a_slip_that_can_work_gets_a_warning_and_no_finding(change, warning):
    report = night(**change)
    assert (report.findings, warning in report.to_dict()["warnings"][0]) == ((), True)


@pytest.mark.parametrize(
    "run,remedy", [(DAY, "set keyed: true"), ("", "set keyed: true, and give the pods a konductor.io/run")]
)
def test_a_job_that_waits_for_a_cron_job_at_a_barrier_without_keys_gets_a_warning(run, remedy):
    extract = cron("@daily", job("extract", arrive_barrier="b", run=run))
    report = checked(thing("Barrier", "b", expected=1), extract, job("report", wait_barrier="b"))
    assert report.findings == ()
    assert report.warnings[0].endswith(f"job/report may start before cronjob/extract of its run has finished: {remedy}")


@pytest.mark.parametrize(
    "change",
    [
        {},
        {"quorum": 3},
        {"report": "0 6 * * *"},
        {"report": "30 0 * * *"},
        {"report": "@weekly", "extract": "@daily"},
        {"extract": "30 23 * * *", "run": "$(scheduled-6h:%Y-%m-%d)"},
        {"extract": "@every 24h"},
        {"extract": "every night"},
    ],
)
def test_what_is_meant_gets_none(change):
    assert night(**change).warnings == ()


@pytest.mark.parametrize("folder", sorted({*FOLDERS} - {"leader-election/annotated"}))
def test_the_examples_get_none(folder):
    warnings = example(folder).warnings
    if folder == "etl-pipeline/annotated":  # the webhook says the same of its two loads
        warnings = [warning for warning in warnings if "activeDeadlineSeconds 3600 ends the Job" not in warning]
    assert not warnings


def test_a_leader_with_annotations_is_warned_of_its_rollout():
    (warning,) = example("leader-election/annotated").warnings
    assert "the rollout of deployment/scheduler never completes" in warning


@pytest.mark.parametrize(
    "document,text",
    [
        (thing("Mutex", "Table_1"), "'Table_1' is not valid: use lower-case letters"),
        (job("j" * 64), "has 64 characters: use at most 63"),
        (cron("@daily", job("j" * 53)), "has 53 characters: use at most 52"),
    ],
)
def test_a_name_that_apply_refuses_is_a_finding(document, text):
    (found,) = checked(document).findings
    assert text in found.text


@pytest.mark.extended
def test_a_cycle_of_more_than_a_thousand_jobs_is_found_once():
    stages = [thing("Barrier", f"s{n}", expected=510) for n in range(2)]
    jobs = [job(f"j{n}", wait_barrier=f"s{n % 2}", arrive_barrier=f"s{1 - n % 2}") for n in range(1_020)]
    report = checked(*stages, *jobs)
    assert (report.answer, len(report.findings)) == ("never", 1)


@pytest.mark.parametrize("opener,is_cut", [({}, False), ({"acquire_mutex": "m"}, True)])
def test_jobs_that_wait_with_a_lock_cost_a_bounded_number_of_searches(monkeypatch, opener, is_cut):
    searches, advance = [], Reach._advance
    monkeypatch.setattr(Reach, "_advance", lambda reach: searches.append(1) or advance(reach))
    jobs = [job(f"j{n}", "koncli", "barrier", "wait", "go", acquire_mutex="m") for n in range(TRIALS + 20)]
    report = checked(
        thing("Mutex", "m"), thing("Barrier", "go", expected=1), job("o", arrive_barrier="go", **opener), *jobs
    )
    assert len(searches) < 10 + TRIALS * is_cut
    assert (len(report.findings), "so 20 more were not tried" in str(report.warnings)) == (TRIALS * is_cut, is_cut)
