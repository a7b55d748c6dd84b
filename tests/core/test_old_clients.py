"""Which of the times that old libraries report are calls."""

import pytest

from konductor_core.storage.old_clients import OldCall, old_call
from konductor_core.values.durations import DAY

BEGAN, ENDED, NOW = 10 * DAY, 10 * DAY + 5, 10 * DAY + 100


@pytest.mark.parametrize(
    "at_ms, is_call",
    [(NOW - DAY, False), (NOW - DAY + 1, True), (BEGAN - 1, True), (BEGAN, False), (ENDED, False), (ENDED + 1, True)],
)
def test_a_time_is_a_call_if_it_is_recent_and_outside_the_first_check(at_ms, is_call):
    call = old_call("konductor_efacd39587", at_ms, [BEGAN, ENDED], NOW)
    assert call == (OldCall("0.7.0", at_ms) if is_call else None)
