"""Which scheduled times a run has."""

from datetime import UTC, datetime
from itertools import islice

import pytest

from konductor_core.check.run_times import AmbiguousRun, RunSchedule

DATE = "$(scheduled:%Y-%m-%d)"
BERLIN = "Europe/Berlin"


def times(schedule, zone, pattern, run, limit=1000):
    found = RunSchedule(schedule, zone, pattern, {"team": "a.b"}).times_of(run, limit)
    return [moment.isoformat(timespec="minutes") for moment in found]


@pytest.mark.parametrize(
    "schedule, zone, pattern, run, expected",
    [
        ("30 0 * * *", "", "$(scheduled-6h:%Y-%m-%d)", "2024-12-31", ["2025-01-01T00:30+00:00"]),
        ("30 0 * * *", "", "$(scheduled+240h:%Y%j)", "2024011", ["2024-01-01T00:30+00:00"]),
        ("30 0 * * *", "Pacific/Kiritimati", DATE, "2024-12-14", ["2024-12-14T00:30+14:00"]),
        ("30 23 * * *", "Pacific/Pago_Pago", DATE, "2024-12-14", ["2024-12-14T23:30-11:00"]),
        ("0 1 * * 1", "", "$(scheduled:%G-W%V)", "2025-W01", ["2024-12-30T01:00+00:00"]),
        ("0 1 * * *", "", "$(label:team)-$(scheduled:%y).$(scheduled:%m%d)", "a.b-24.0229", ["2024-02-29T01:00+00:00"]),
        ("0 1 1,2 * *", "", "$(scheduled:%Y-%m)", "2024-02", ["2024-02-01T01:00+00:00", "2024-02-02T01:00+00:00"]),
        ("0 1 * * *", "", "$(label:team)-" + DATE, "axb-2024-12-14", []),
        ("0 1 * * *", "", DATE, "2024-02-30", []),
        ("0 1 * * *", "", DATE, "0000-01-01", []),
        ("0 1 * * 1", "", DATE, "2024-12-14", []),
        ("30 2 * * *", BERLIN, DATE, "2024-03-31", []),  # the clocks leave the time out
        ("0 1 * * *", "", "v1", "v2", []),
        ("0 1 * * *", "", "$(scheduled:%m-%d)", "2024-12-14", []),
    ],
)
def test_the_times_of_a_run(schedule, zone, pattern, run, expected):
    assert times(schedule, zone, pattern, run) == expected


@pytest.mark.parametrize("run, hours", [("2024-03-31", 23), ("2024-06-01", 24), ("2024-10-27", 25)])
def test_an_hourly_cron_job_has_a_time_for_each_hour_of_the_day(run, hours):
    assert len(set(times("@hourly", BERLIN, DATE, run))) == hours


def test_the_search_ends_at_its_limit():
    assert len(times("* * * * *", "", "$(scheduled:%Y)", "2024", limit=7)) == 7


@pytest.mark.parametrize(
    "pattern, run, reason",
    [
        ("v1", "v1", "recurs"),
        ("$(scheduled:%m-%d)", "12-14", "recurs"),
        ("$(scheduled:%Y-%d)", "2024-14", "recurs"),
        (DATE, "2024-10-27", "the clocks repeat its time, as 2024-10-27T02:30:00.02:00 and 2024-10-27T02:30:00.01:00"),
    ],
)
def test_a_run_that_does_not_tell_its_times_is_refused(pattern, run, reason):
    with pytest.raises(AmbiguousRun, match=reason):
        times("30 2 * * *", BERLIN, pattern, run)


@pytest.mark.parametrize("pattern", [DATE, "$(scheduled-6h:%Y-%m-%dT%H)", "$(scheduled+36h:%G-%V-%u)"])
@pytest.mark.parametrize("zone", ["", BERLIN, "America/Los_Angeles", "Australia/Lord_Howe"])
@pytest.mark.parametrize("first_day", [(2024, 3, 29), (2024, 12, 28)])
def test_each_time_is_found_from_its_own_run(pattern, zone, first_day):
    schedule = RunSchedule("15 */5 * * *", zone, pattern)
    for moment, run in islice(schedule.starts(datetime(*first_day, tzinfo=UTC), step=1), 25):
        assert moment in schedule.times_of(run, 100)
