"""Each command that the benchmark of sizes times still succeeds on its data."""

import pytest

from benchmarks.sizes.__main__ import costs_of
from benchmarks.sizes.shapes import SHAPES

pytestmark = [pytest.mark.extended, pytest.mark.weekly, pytest.mark.server]


@pytest.mark.parametrize("name", SHAPES)
def test_the_commands_of_a_shape_succeed_and_their_round_trips_are_counted(name):
    costs = costs_of(SHAPES[name], 4)
    uses_redis = not name.startswith("check")
    assert [cost.round_trips > 0 for cost in costs] == [uses_redis] * len(SHAPES[name].lines)
