"""A verdict holds only for the conditions and the cluster that gave it."""

import json

import pytest

from konductor_core.errors import GateFailed
from konductor_core.flows.maintenance.gated_waiters import count_waiter
from konductor_core.flows.maintenance.installation import inherit_objects
from konductor_core.flows.reading.namespace_snapshots import read_failed_waits
from konductor_core.values.identity import Kind
from tests.lua.latches import JOB, gate
from tests.support.looking import look


def keyed(bench):
    """Return a keyed gate, and its keys `open` and `waits`."""
    door = bench.k.gate("g")
    door.define([JOB], "1m", keyed=True)
    keys = [bench.k.gate("g", key=key) for key in ("open", "waits")]
    for key in keys:
        key.auto()
    look(bench.k, "g", "open", migrate="Complete")
    return door, *keys


@pytest.mark.parametrize("outcome", ["Complete", "Failed"])
@pytest.mark.parametrize("conditions", [["job/v2"], [JOB, "job/v2"], [f"{JOB}:2"], [f"other/{JOB}"], []])
def test_other_conditions_discard_the_verdict(bench, outcome, conditions):
    door = gate(bench, JOB)
    look(bench.k, "g", migrate=outcome)
    door.define(conditions)
    status = door.status()
    assert (status.phase, status.verdict, status.met, status.checks) == ("Waiting", "Waiting", 0, ())
    assert not any((status.opened_ms, status.failed_ms, status.reason))


@pytest.mark.parametrize("act, phase", [("open", "Open"), ("close", "Closed")])
def test_an_override_outlasts_the_conditions(bench, act, phase):
    door = gate(bench, JOB)
    look(bench.k, "g", migrate="Complete")
    getattr(door, act)()
    door.define(["job/v2"])
    assert (door.status().phase, door.auto().phase) == (phase, "Waiting")


def test_another_spelling_order_or_encoding_keeps_the_verdict(bench):
    door = gate(bench, JOB, "job/load=Running")
    look(bench.k, "g", migrate="Complete", load="Running")
    respelled = ["jobs/load=Active", f"{bench.k.namespace}/{JOB}=Complete"]
    door.define(respelled, "1h")
    meta = bench.keys("g", Kind.GATE).meta
    stored = [condition | {"value": None} for condition in json.loads(bench.client.hget(meta, "conditions"))]
    bench.client.hset(meta, "conditions", json.dumps(stored))
    door.define(respelled, "1h")
    assert (door.status().phase, door.status().met, door.status().revised_ms) == ("Open", 2, None)
    assert door.define(respelled, "1h").action == "unchanged"


def test_the_timeout_counts_from_the_last_change_of_the_conditions(bench):
    door = gate(bench, JOB, timeout="1m")
    bench.clock.advance(600_000)
    door.define(["job/v2"], "1m")
    bench.clock.advance(50_000)
    door.define(["job/v2"], "2m")
    bench.clock.advance(50_000)
    assert door.status().phase == "Waiting"
    bench.clock.advance(21_000)
    assert door.status().phase == "Failed"


def test_a_decided_key_keeps_its_verdict_and_the_others_use_the_new_conditions(bench):
    door, opened, waits = keyed(bench)
    bench.clock.advance(40_000)
    door.define(["job/a", "job/b"], "1m", keyed=True)
    bench.clock.advance(40_000)
    status = opened.status()
    assert (status.phase, status.met, status.total, status.is_outdated) == ("Open", 1, 1, True)
    assert [check.name for check in status.checks] == ["migrate"]
    assert waits.status().deadline_ms == door.status().revised_ms + 60_000
    new = bench.k.gate("g", key="new")
    new.auto()
    opened.reset()
    for key in (opened, waits, new):
        assert look(bench.k, "g", key.status().key, a="Complete", b="Complete")
    door.define(["job/b", "job/a"], "1h", keyed=True)
    for status in (opened.status(), waits.status(), new.status()):
        assert (status.phase, status.total, status.is_outdated) == ("Open", 2, False)


def test_a_key_that_had_timed_out_unnoticed_stays_failed(bench):
    door, _, waits = keyed(bench)
    bench.clock.advance(61_000)
    door.define(["job/v2"], "1m", keyed=True)
    assert (waits.status().phase, waits.status().is_outdated) == ("Failed", True)


def test_a_takeover_discards_each_verdict_once_and_keeps_overrides(bench):
    door, opened, waits = keyed(bench)
    waits.open()
    plain = gate(bench, JOB, name="plain")
    look(bench.k, "plain", migrate="Complete")
    bench.k.driver.run(inherit_objects(bench.k.namespace))
    assert [each.status().phase for each in (plain, opened, waits)] == ["Waiting", "Waiting", "Open"]
    look(bench.k, "g", "open", migrate="Complete")
    bench.clock.advance(1_000)
    door.define(["job/v2"], keyed=True)
    assert opened.status().phase == "Open"


def test_the_timeout_starts_again_when_a_resource_adopts_the_gate(bench):
    door = bench.k.gate("g")
    door.define([JOB], "1m", owner="cr/blue")
    bench.k.driver.run(inherit_objects(bench.k.namespace))
    bench.clock.advance(61_000)
    door.define([JOB], "1m", owner="cr/green")
    assert door.status().phase == "Waiting"


def test_a_late_waiter_learns_the_age_of_a_failure_and_its_remedy(bench):
    door = gate(bench, JOB)
    look(bench.k, "g", migrate="Failed")
    bench.clock.advance(3_600_000)
    with pytest.raises(GateFailed, match=r"job/migrate: Failed \(decided 1h ago\)") as raised:
        door.wait(timeout=0)
    assert "koncli gate reset g" in raised.value.hint


@pytest.mark.parametrize("start_over", [lambda door: door.reset(), lambda door: door.define([JOB, "job/v2"])])
def test_a_second_failure_is_not_blamed_for_the_waits_that_the_first_has_ended(bench, start_over):
    door = gate(bench, JOB)
    for pod in ("first", "second"):
        bench.k.driver.run(count_waiter(bench.keys("g", Kind.GATE), pod, f"uid-{pod}"))
        look(bench.k, "g", migrate="Failed")
        assert [*bench.k.driver.run(read_failed_waits([door.status()]))] == [pod]
        start_over(door)
