"""Defining a gate refuses the cycle that the change adds, as the webhook does."""

import pytest

from konductor_core import InvalidInput
from konductor_core.flows.protocol import objects
from konductor_core.models import Condition, GateSpec
from konductor_core.values.identity import Kind


def test_a_gate_that_waits_for_a_failure_is_in_no_cycle(bench):
    bench.k.gate("a").define(["gate/b"], "1h")
    assert bench.k.gate("b").define(["gate/a=Failed"]).action == "created"
    with pytest.raises(InvalidInput, match="gate/b waits for gate/a, which waits for gate/b"):
        bench.k.gate("b").define(["gate/a"])


def test_a_stored_gate_in_a_cycle_takes_every_change_that_adds_no_cycle(bench):
    bench.k.gate("a").define(["gate/b"])
    bench.k.gate("c").define(["gate/b"])
    stored = GateSpec((Condition(type="Gate", name="a"),))
    bench.k.driver.run(objects.define(bench.keys("b", Kind.GATE), stored, {}, "cli"))
    assert bench.k.gate("b").define(["gate/a", "job/j"], "1h").action == "updated"
    with pytest.raises(InvalidInput, match="gate/b waits for gate/c, which waits for gate/b"):
        bench.k.gate("b").define(["gate/a", "gate/c"])
