"""Which times `--scheduled` accepts."""

from datetime import UTC, datetime, timedelta
from zoneinfo import ZoneInfo

import pytest
from cronsim import CronSim

from koncli.rerun.cron import check_scheduled, nearest_times
from konductor_core.errors import InvalidInput
from tests.cli.rerun.given import T0, cron_job_of

at = datetime.fromisoformat
BERLIN = "Europe/Berlin"


@pytest.mark.parametrize(
    "schedule, zone, moment, before, after",
    [
        ("30 23 * * *", BERLIN, "2024-12-14T23:30Z", "2024-12-14T22:30Z", "2024-12-15T22:30Z"),
        ("30 23 * * *", BERLIN, "2024-12-14T22:30Z", "2024-12-14T22:30Z", "2024-12-15T22:30Z"),
        ("30 23 * * *", None, "2024-12-14T23:30+01:00", "2024-12-13T23:30Z", "2024-12-14T23:30Z"),
        ("30 0 * * *", "Asia/Tokyo", "2024-12-14T16:00Z", "2024-12-14T15:30Z", "2024-12-15T15:30Z"),
        (" CRON_TZ=Asia/Tokyo 30 0 * * *", None, "2024-12-14T16:00Z", "2024-12-14T15:30Z", "2024-12-15T15:30Z"),
        ("TZ=Asia/Tokyo  @daily", None, "2024-12-14T16:00Z", "2024-12-14T15:00Z", "2024-12-15T15:00Z"),
        # The clocks leave out 02:30, and then repeat it.
        ("30 2 * * *", BERLIN, "2024-03-31T01:30Z", "2024-03-30T01:30Z", "2024-04-01T00:30Z"),
        ("30 2 * * *", BERLIN, "2024-10-27T01:00Z", "2024-10-27T00:30Z", "2024-10-27T01:30Z"),
        # Of two restricted day fields one has to match. A step restricts, unless it is 1.
        ("0 0 13 * FRI", None, "2024-11-14T00:00Z", "2024-11-13T00:00Z", "2024-11-15T00:00Z"),
        ("0 0 */2 * mon", None, "2024-12-02T12:00Z", "2024-12-02T00:00Z", "2024-12-03T00:00Z"),
        ("0 0 */1 * mon", None, "2024-12-04T00:00Z", "2024-12-02T00:00Z", "2024-12-09T00:00Z"),
        ("0 0 */01 * mon", None, "2024-12-04T00:00Z", "2024-12-02T00:00Z", "2024-12-09T00:00Z"),
        ("0 0 5,* * mon", None, "2024-12-04T00:00Z", "2024-12-02T00:00Z", "2024-12-09T00:00Z"),
        ("0 0 5 * 1,?", None, "2024-12-04T00:00Z", "2024-11-05T00:00Z", "2024-12-05T00:00Z"),
        ("0 0 1 * */7", None, "2024-12-10T00:00Z", "2024-12-08T00:00Z", "2024-12-15T00:00Z"),
        ("5/20, * * * *", None, "2024-12-04T00:50Z", "2024-12-04T00:45Z", "2024-12-04T01:05Z"),
        ("0 0 29 feb *", None, "2025-01-01T00:00Z", "2024-02-29T00:00Z", "2028-02-29T00:00Z"),
        ("0 0 30 2 *", None, "2025-01-01T00:00Z", None, None),
        ("@yearly", None, "2024-12-04T00:10Z", "2024-01-01T00:00Z", "2025-01-01T00:00Z"),
        ("@annually", None, "2024-12-04T00:10Z", "2024-01-01T00:00Z", "2025-01-01T00:00Z"),
        ("@monthly", None, "2024-12-04T00:10Z", "2024-12-01T00:00Z", "2025-01-01T00:00Z"),
        ("@weekly", None, "2024-12-04T00:10Z", "2024-12-01T00:00Z", "2024-12-08T00:00Z"),
        ("@midnight", None, "2024-12-04T00:10Z", "2024-12-04T00:00Z", "2024-12-05T00:00Z"),
        ("@hourly", None, "2024-12-04T00:10Z", "2024-12-04T00:00Z", "2024-12-04T01:00Z"),
        # The CronJob was created at 22:30:07.
        ("@every 1.5h1m2s", None, "2024-12-15T01:00Z", "2024-12-15T00:01:09Z", "2024-12-15T01:32:11Z"),
        ("@every 0.5s", None, "2024-12-14T01:00Z", "2024-12-14T01:00:00Z", "2024-12-14T01:00:01Z"),
    ],
)
def test_the_nearest_times_are_those_of_kubernetes(schedule, zone, moment, before, after):
    cron_job = cron_job_of(schedule=schedule, timeZone=zone)
    assert nearest_times(cron_job, at(moment)) == (before and at(before), after and at(after))


def test_an_interval_counts_from_the_last_job():
    cron_job = {**cron_job_of(schedule="@every 1h"), "status": {"lastScheduleTime": "2024-12-20T10:05:00Z"}}
    assert nearest_times(cron_job, T0) == (at("2024-12-14T22:05Z"), at("2024-12-14T23:05Z"))


@pytest.mark.parametrize(
    "schedule",
    [
        "* * * * *",
        "*/7 */5 * * *",
        "0 0 * * *",
        "59 23 * */5 *",
        "1-9/4,50 3,20-22 */10 * *",
        "0 6 * Jan-mar,DEC mon-sat",
    ],
)
@pytest.mark.parametrize("moment", ["2024-12-31T23:59:30", "2025-01-01T00:00:30", "2024-07-15T12:34:56"])
def test_ordinary_schedules_agree_with_another_implementation(schedule, moment):
    local = at(moment).replace(tzinfo=ZoneInfo(BERLIN))
    expected = tuple(next(CronSim(schedule, local, reverse=reverse)).astimezone(UTC) for reverse in (True, False))
    assert nearest_times(cron_job_of(schedule=schedule, timeZone=BERLIN), local) == expected


NOW = T0 + timedelta(days=2)
NIGHTLY = cron_job_of(schedule="30 23 * * *", timeZone=BERLIN)
OFF = "is not in the schedule '30 23 * * *' of cronjob/n"
FORCE = "add --force to create the Job all the same"


@pytest.mark.parametrize(
    "cron_job, moment",
    [
        (NIGHTLY, "2024-12-14T23:30"),
        (NIGHTLY, "2024-12-14T22:30Z"),
        (NIGHTLY, "2024-12-16T22:30Z"),
        (cron_job_of(), "2024-12-14T23:30+01:00"),
        (cron_job_of(schedule="30 2 * * *", timeZone=BERLIN), "2024-10-27T02:30+01:00"),
    ],
)
def test_a_past_time_of_the_schedule_is_accepted(cron_job, moment):
    check_scheduled(cron_job, at(moment), NOW)


@pytest.mark.parametrize(
    "cron_job, moment, message, nearest",
    [
        (
            NIGHTLY,
            "2024-12-15T23:30Z",
            f"2024-12-16T00:30:00+01:00 {OFF} (Europe/Berlin)",
            "2024-12-15T23:30:00+01:00 or 2024-12-16T23:30:00+01:00",
        ),
        (
            cron_job_of(schedule="30 23 * * *"),
            "2024-12-16T23:29+01:00",
            f"2024-12-16T22:29:00+00:00 {OFF} (UTC, as it has no timeZone)",
            "2024-12-15T23:30:00+00:00",
        ),
        (NIGHTLY, "2099-12-14T23:30", "2099-12-14T23:30:00+01:00 is in the future", "2024-12-16T23:30:00+01:00"),
        (cron_job_of(schedule="0 0 30 2 *"), "2099-01-01T00:00", "2099-01-01T00:00:00+00:00 is in the future", None),
    ],
)
def test_another_time_is_refused_with_the_nearest_ones(cron_job, moment, message, nearest):
    with pytest.raises(InvalidInput) as refusal:
        check_scheduled(cron_job, at(moment), NOW)
    hint = f"use the nearest past time of the schedule, {nearest}; or {FORCE}" if nearest else FORCE
    assert (refusal.value.message, refusal.value.hint) == (message, hint)


@pytest.mark.parametrize(
    "schedule",
    [
        "* * * *",
        "x * * * *",
        "@every 5ms",
        "TZ=Nowhere * * * * *",
        "0 0 * * 7",
        "0 0 0 * *",
        "5-1 * * * *",
        "*/-1 * * * *",
        "1-2-3 * * * *",
    ],
)
def test_a_schedule_that_cannot_be_read_needs_force(schedule):
    with pytest.raises(InvalidInput, match="of cronjob/n cannot be read") as refusal:
        check_scheduled(cron_job_of(schedule=schedule), T0, NOW)
    assert refusal.value.hint == "check the time yourself, and add --force"
