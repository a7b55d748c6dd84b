"""The grid of runs has its stages in the order of their dependencies."""

import pytest

from koncli.ui.uses import Use
from koncli.ui.views.grid import grid
from tests.support.snapshots import barrier

FIRST, SECOND = "barrier/first", "barrier/second"
CHAINS = {
    "one Job": [Use("load", FIRST, "waits"), Use("load", SECOND, "arrives")],
    "a Job that waits for another": [
        Use("load", FIRST, "waits"),
        Use("report", "load", "follows"),
        Use("report", SECOND, "arrives"),
    ],
    "a gate's condition": [
        Use(FIRST, "gate/g", "opens"),
        Use("load", "gate/g", "waits"),
        Use("load", SECOND, "arrives"),
    ],
}


@pytest.mark.parametrize("names", [("first", "second"), ("second", "first")])
@pytest.mark.parametrize("chain", CHAINS)
def test_a_stage_comes_after_the_stage_that_leads_to_it(chain, names):
    statuses = [barrier(name, 1, key="monday") for name in names]
    assert grid(statuses, CHAINS[chain]).stages == [FIRST, SECOND]
