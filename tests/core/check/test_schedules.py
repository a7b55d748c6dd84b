"""`koncli check` on CronJobs that wait for the Jobs of other CronJobs."""

import pytest

from konductor_core.check import schedules
from tests.core.check.documents import report_of
from tests.core.check.nights import DAY, cron, job, thing

BERLIN, HOUR, YESTERDAY = "Europe/Berlin", "$(scheduled:%Y-%m-%dT%H)", "$(scheduled-1h:%Y-%m-%d)"
AHEAD = "$(scheduled+12h:%Y-%m-%d)"
EXTRACTS = "job[stage=extract]"


def stage(name, schedule="0 1 * * *", zone=BERLIN, run=DAY, **annotations):
    body = cron(schedule, job(name, run=run, **annotations), timeZone=zone)
    body["spec"]["jobTemplate"]["metadata"] = {"labels": {"stage": name.partition("-")[0]}}
    return body


def report(wait_for="cronjob/extract", schedule="0 4 * * *", **more):
    return stage("report", schedule, wait_for=wait_for, **more)


def daily(count="", zone=BERLIN):
    return [stage("extract", "@hourly", zone), report(EXTRACTS + count, "30 0 * * *", zone=zone, run=YESTERDAY)]


BARRIER = [thing("Barrier", "b", expected=1, keyed=True), report("", wait_barrier="b")]
WARNINGS = [
    ([stage("extract"), report()], ""),
    ([stage("extract", "0 2 * * *"), report()], "the clocks skip the time of cronjob/extract on 2026-03-29"),
    ([stage("extract", "0 2 * * *", arrive_barrier="b"), *BARRIER], "the clocks skip"),
    ([stage("extract", "0 2 * * *"), report(schedule="0 4 * * 1-5")], ""),
    ([stage("extract", "0 1 * * 1-5"), report()], "in run 2026-01-03, but no Job of cronjob/extract is due"),
    ([stage("extract", "0 1 * 1-11 *"), report()], "in run 2026-12-01, but no Job"),
    ([stage("extract-a", "0 1 * * 1-5"), stage("extract-b"), report(EXTRACTS)], ""),
    ([stage("extract-a"), stage("extract-b"), report(f"{EXTRACTS}:1")], "2 Jobs then, not 1, so it may start early"),
    ([stage("extract", "0 * * * 1-5", run=HOUR), report(schedule="15 * * * *", run=HOUR)], "2026-01-03T00, but no"),
    ([stage("extract", "0 0-22 * * *", run=HOUR), report(schedule="15 * * * *", run=HOUR)], "2026-01-01T23, but no"),
    (daily(), ""),
    (daily(":24", "Etc/UTC"), ""),
    (daily(":24"), "in run 2026-03-29, but the schedules have 23 Jobs then, not 24, so it never starts"),
    ([stage("extract", "@hourly"), report(schedule="30 0 * * *")], "a Job of that run only on Thu 23:00: shift"),
    # New York changes its clocks three weeks before Berlin, and is then five hours behind instead of six.
    ([stage("extract", "0 7 * * *"), report(schedule="30 13 * * *", zone="America/New_York", run=AHEAD)], "2026-03-09"),
    ([stage("extract", run="$(scheduled:%Y%m%d)"), report("cronjob/extract:1")], "never gives '2026-01-01'"),
    ([stage("extract", "@every 1h"), report("cronjob/extract:1")], ""),
    ([stage("extract", "0 1 * * 1-5"), job("merge", wait_for="cj/extract", run="2026-12-13")], "but no Job of"),
    ([stage("extract", "0 1 * * 1-5"), job("merge", wait_for="cj/extract", run="2026-12-14")], ""),
    ([stage("extract", "0 1 9 1 *"), job("merge", wait_for="cj/extract", run="0001-01-09")], ""),
    ([job("extract", run="1") | {"metadata": {"name": "e", "labels": {"a": "b"}}}, report("job[a=b]")], "selects none"),
    ([report("other/cronjob/extract")], "cannot judge other/cronjob/extract"),
]


@pytest.mark.parametrize("documents, text", WARNINGS)
def test_the_first_run_of_a_year_that_lacks_its_jobs_gets_a_warning(documents, text):
    result = report_of(documents)
    assert (result.findings, [text in warning for warning in result.warnings]) == ((), [True] * bool(text))


@pytest.mark.extended
def test_the_days_that_are_left_out_would_change_no_warning(monkeypatch):
    expected = [report_of(documents).warnings for documents, _ in WARNINGS]
    monkeypatch.setattr(schedules, "_MAX_SPAN_DAYS", 0)
    assert [report_of(documents).warnings for documents, _ in WARNINGS] == expected


@pytest.mark.parametrize(
    "documents, text",
    [
        ([stage("extract"), report("cronjob/extrct")], "cronjob/extrct, but no manifest defines that CronJob"),
        ([stage("extract"), report("job/extract")], "so write cronjob/extract"),
        ([report("cronjob/report")], "that is its own CronJob"),
        ([stage("extract", run=""), report()], "but cronjob/extract has no konductor.io/run"),
        ([stage("extract-a"), stage("extract-b", run="v1"), report(EXTRACTS)], "cronjob/extract-b has the run 'v1'"),
        ([stage("extract", run=HOUR), report()], "never gives '2026-01-01'"),
        ([stage("extract", "@every 1h"), report()], "gives no fixed times"),
        ([stage("extract", "* * * * *"), report()], "over 1,000 times"),
        (
            [stage("extract", wait_for="cronjob/report"), report()],
            "for cronjob/report, which waits for cronjob/extract",
        ),
        ([stage("extract", wait_for="cj/report=Finished"), report("cj/extract:1")], "which waits for cronjob/extract"),
        (
            [stage("extract-a"), stage("extract-b", wait_for="job[stage=report]"), report(EXTRACTS)],
            "cronjob/extract-b waits for cronjob/report, which waits for cronjob/extract-b",
        ),
        (
            [BARRIER[0], stage("extract", wait_barrier="b"), report(arrive_barrier="b")],
            "which waits for cronjob/report, which waits for cronjob/extract",
        ),
    ],
)
def test_a_wait_for_cron_jobs_that_never_ends_is_one_finding(documents, text):
    result = report_of(documents)
    assert ([(text in found.text, found.certain) for found in result.findings], result.warnings) == ([(True, True)], ())


def test_due_jobs_need_no_count_against_a_ttl():
    extracts = [stage(f"extract-{name}") for name in "ab"]
    extracts.append(job("seed", run=DAY) | {"metadata": {"name": "seed", "labels": {"stage": "extract"}}})
    extracts[-1]["spec"]["ttlSecondsAfterFinished"] = 600
    assert report_of([*extracts, report(EXTRACTS)]).warnings == ()
