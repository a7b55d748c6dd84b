"""The times at which a cron schedule starts."""

from datetime import UTC, datetime
from itertools import islice

import pytest

from konductor_core.values.cron import Schedule


@pytest.mark.parametrize(
    "schedule, zone, step, wanted",
    [
        ("@daily", "", 1, ["10-25 00:00", "10-26 00:00", "10-27 00:00"]),
        ("@daily", "", -1, ["10-24 00:00", "10-23 00:00", "10-22 00:00"]),
        # The clocks go back on 25 October, so 02:30 occurs twice.
        ("30 2 * * *", "Europe/Berlin", 1, ["10-25 00:30", "10-25 01:30", "10-26 01:30"]),
    ],
)
def test_each_start_comes_once(schedule, zone, step, wanted):
    starts = Schedule.parse(schedule, zone).starts(datetime(2026, 10, 24, 12, tzinfo=UTC), step=step)
    assert [f"{start:%m-%d %H:%M}" for start in islice(starts, 3)] == wanted
