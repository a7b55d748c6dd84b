import random
from datetime import UTC, datetime, timedelta
from zoneinfo import ZoneInfo

import pytest

from konductor_core.pods.due_jobs import CronJobSchedule, UnknownTimes, due_jobs
from konductor_core.pods.variables import Variables
from konductor_core.values.cron import Schedule
from konductor_core.values.selectors import owner_selector

DAILY, HOURLY = "$(scheduled:%Y-%m-%d)", "$(scheduled:%Y-%m-%dT%H)"
SPRING, AUTUMN = "2026-03-29", "2026-10-25"


def cron_job(schedule, run=DAILY, zone="Europe/Berlin", name="extract", labels=None):
    pod = {"metadata": {"labels": labels, "annotations": {"konductor.io/run": run} if run else {}}}
    spec = {"schedule": schedule, "timeZone": zone, "jobTemplate": {"spec": {"template": pod}}}
    return CronJobSchedule.of({"metadata": {"name": name}, "spec": spec})


def times(selected, run):
    return [job.time.isoformat()[11:].replace(":00+", "+") + "!" * job.is_skipped for job in selected.due_in(run)]


@pytest.mark.parametrize(
    "selected, run, expected",
    [
        (cron_job("0 1,2 * * *"), "2026-12-01", ["01:00+01:00", "02:00+01:00"]),
        (cron_job("0 1 * * *", zone=None), "2026-12-01", ["01:00+00:00"]),
        (cron_job("CRON_TZ=Asia/Tokyo 0 1 * * *", zone=None), "2026-12-01", ["16:00+00:00"]),
        (cron_job("0 1 * * 1-5"), "2026-12-05", []),
        (cron_job("30 2 * * *"), SPRING, ["03:30+02:00!"]),
        (cron_job("0 2,3 * * *"), SPRING, ["03:00+02:00"]),
        (cron_job("30 2 * * *"), AUTUMN, ["02:30+02:00"]),
        (cron_job("30 * * * *", HOURLY), f"{SPRING}T02", []),
        (cron_job("30 * * * *", HOURLY), f"{SPRING}T03", ["03:30+02:00"]),
        (cron_job("30 * * * *", HOURLY), f"{AUTUMN}T02", ["02:30+02:00", "02:30+01:00"]),
        (cron_job("30 23 * * *", zone="America/Nuuk"), SPRING, ["00:30-01:00!", "23:30-01:00"]),
    ],
)
def test_the_due_times_of_a_run(selected, run, expected):
    assert [time.replace(":00-", "-") for time in times(selected, run)] == expected


@pytest.mark.parametrize("run, count", [(SPRING, 23), ("2026-12-01", 24), (AUTUMN, 25)])
def test_an_hourly_cron_job_has_a_job_for_each_hour_that_the_day_has(run, count):
    assert len({job.name for job in cron_job("@hourly").due_in(run)}) == count


@pytest.mark.parametrize(
    "selected, run, reason",
    [
        (cron_job("@daily", run=""), "2026-12-01", "has no konductor.io/run"),
        (cron_job("@daily", "$(scheduled:%m-%d)"), "12-01", "lacks the scheduled time from the year down"),
        (cron_job("@daily", HOURLY), "2026-12-01", "never gives '2026-12-01'"),
        (cron_job("@daily", "$(scheduled:%Y-%j)"), "2026-366", "never gives"),
        (cron_job("@every 1h"), "2026-12-01", "gives no fixed times"),
        (cron_job("@daily", zone="Mars/Olympus"), "2026-12-01", "gives no fixed times"),
        (cron_job("@daily"), "0001-01-01", "gives no fixed times"),
        (cron_job("* * * * *", "$(scheduled:%Y)"), "2026", "over 1,000 times"),
    ],
)
def test_unknown_times_name_the_cron_job_and_the_reason(selected, run, reason):
    with pytest.raises(UnknownTimes, match=f"^cronjob/extract .*{reason}"):
        selected.due_in(run)


def test_a_selector_gets_the_jobs_of_the_cron_jobs_that_it_matches_but_not_those_of_the_waiter():
    export = {"stage": "export"}
    cron_jobs = [
        cron_job("0 2 * * *", name="late", labels=export),
        cron_job("0 1 * * *", name="early", labels=export),
        cron_job("0 1 * * 0", name="sundays", labels=export),
        cron_job("@every 1h", name="vague", labels=export),
        cron_job("0 3 * * *", name="report", labels=export),
        cron_job("0 1 * * *", name="other"),
    ]
    due = due_jobs("[stage=export]", "2026-12-01", cron_jobs, own_cron_job="report")
    assert [job.name for job in due.jobs] == ["early-29934720", "late-29934780"]
    assert (due.cron_jobs, [text.split()[0] for text in due.unknown]) == (
        ("early", "late", "sundays", "vague"),
        ["cronjob/vague"],
    )
    assert [job.name for job in due_jobs(owner_selector("other"), "2026-12-01", cron_jobs).jobs] == ["other-29934720"]


@pytest.mark.parametrize("seed", range(40))
def test_away_from_clock_changes_the_due_jobs_are_the_starts_to_which_the_webhook_gives_the_run(seed):
    choose = random.Random(seed).choice
    schedule = choose(["0 1 * * *", "15,45 */5 * * 1-5", "@hourly", "30 23 1,15,31 * *", "0 0 * * 0"])
    form = choose(["%Y-%m-%d", "%Y%m%dT%H", "%y%j", "%G-W%V", "%Y-%m", "%Y-%m-%dT%H%M", "%G%V%u"])
    pattern = choose(["", "$(scheduled:%Y)/"]) + f"$(scheduled{choose(['', '-6h', '+90m', '-24h'])}:{form})"
    zone = choose(["Europe/Berlin", "Asia/Kolkata", "Etc/UTC", "America/Los_Angeles"])
    first = datetime(2026, 11, 20, tzinfo=UTC)
    runs = {}
    for start in Schedule.parse(schedule, zone).starts(first, step=1):
        if start > first + timedelta(days=90):
            break
        variables = Variables({}, {"konductor.io/run": pattern}, start.astimezone(ZoneInfo(zone)))
        runs.setdefault(variables.value_of("konductor.io/run"), []).append(start)
    whole_runs = list(runs)[1:-1]
    assert whole_runs
    selected = cron_job(schedule, pattern, zone)
    for run in whole_runs[:: len(whole_runs) // 50 + 1]:
        assert [job.time for job in selected.due_in(run)] == runs[run]
