"""Explanations of waits at a gate: its conditions, the objects that they name, and cycles of waits through it."""

import dataclasses
from typing import TYPE_CHECKING, Any

import pytest

from konductor_core.values.identity import Kind
from tests.core.explain.live.given import check, gate
from tests.support.snapshots import NOW, barrier, commands, lease, lines, mutex, permits, told

if TYPE_CHECKING:
    from konductor_core.models import Check


def test_a_gate_names_the_conditions_that_are_not_met_and_follows_those_that_are_objects() -> None:
    made = gate(
        "g",
        check("Job", "migrate", "Complete", "0 of 1 completions"),
        check("Once", "o", "Done", met=True),
        check("Barrier", "extract", "Open", "1 of 2 arrived"),
        check("Mutex", "m", "Unlocked", "held by h", namespace="elsewhere"),
        check("Mutex", "m", "Unlocked", "held by h"),
    )
    found = told("w", made, barrier("extract", 2, ("x",)), mutex("m", "h"))
    assert lines(found) == [
        "w has waited for gate/g for 2s: 1 of 5 conditions met",
        "  it needs job/migrate Complete: 0 of 1 completions",
        "  it needs barrier/extract Open: 1 of 2 arrived",
        "    the missing may include h and w",
        "      w itself waits for gate/g, as said above",
        "  it needs mutex/m of namespace elsewhere Unlocked: held by h",
        "  it needs mutex/m Unlocked: held by h",
        "    h has held mutex/m for 1m; the lease expires in 4m, unless it is renewed",
    ]
    assert [each.type for each in found.remedies if each.command == "koncli gate open g -n etl"] == ["override"]


@pytest.mark.parametrize(
    "message, phase, repair",
    [
        ("Failed, BackoffLimitExceeded", "Failed", "koncli rerun job/j -n etl"),
        ("does not exist", "Waiting", "create job/j, or correct its name in the gate"),
    ],
)
def test_a_gate_is_repaired_at_the_job_of_its_condition(message, phase, repair):
    found = told("w", gate("g", check("Job", "j", "Complete", message), phase=phase))
    assert next(each.command or each.text for each in found.remedies if each.type == "repair") == repair


@pytest.mark.parametrize(
    "message, is_unused",
    [("nothing has used this key yet", True), ("does not exist", True), ("Waiting, 0/1 arrived", False)],
)
def test_a_key_that_the_snapshot_lacks_is_unused_only_if_the_gate_has_found_so(message, is_unused):
    parent = barrier("b", 1)
    keyed = dataclasses.replace(parent, spec=dataclasses.replace(parent.spec, keyed=True))
    condition = dataclasses.replace(check("Barrier", "b", "Open", message), key="v2")
    found = told("w", gate("g", condition, phase="Failed"), keyed)
    assert any("nothing has used this key" in each.text for each in found.remedies) == is_unused


@pytest.mark.parametrize(
    "shown,sentence,ways_out",
    [
        (
            {"phase": "Closed", "override": "Closed"},
            "it is closed manually",
            ["gate auto g", "gate open g"],
        ),
        ({"phase": "Open", "override": "Open"}, "it is open, opened manually", []),
        ({"phase": "Open"}, "it is open", []),
        ({"phase": "Failed", "reason": "job x failed"}, "it has failed: job x failed", ["gate reset g", "gate open g"]),
        ({"deadline_ms": NOW + 60_000}, "0 of 1 conditions met; it fails in 1m", ["gate open g"]),
        (
            {"asked_ms": NOW - 60_000},
            "0 of 1 conditions met; its conditions are not being evaluated: is the controller running?",
            ["gate open g"],
        ),
        ({"total": 0, "checks": ()}, "it has no conditions, so it can only be opened manually", ["gate open g"]),
    ],
    ids=["closed", "opened", "open", "failed", "deadline", "unattended", "by-hand"],
)
def test_the_state_of_a_gate_is_described(shown: dict[str, Any], sentence: str, ways_out: list[str]) -> None:
    found = told("w", gate("g", check("Job", "j", "Complete"), **shown))
    assert lines(found)[0] == f"w has waited for gate/g for 2s: {sentence}"
    assert [each for each in commands(found) if each.startswith("koncli")] == [f"koncli {each}" for each in ways_out]


def test_a_gate_that_wants_a_lock_free_whose_holder_waits_for_its_waiter_is_a_deadlock() -> None:
    found = told("w", gate("g", check("Mutex", "m", "Unlocked")), mutex("m", "h"), mutex("n", "w", "h"))
    assert found.summary == (
        "deadlock: w waits for gate/g, which needs mutex/m, which h holds; h waits for mutex/n, which w holds"
    )
    assert "koncli mutex force-release m h" in commands(found)


def test_a_cycle_is_followed_through_gates_of_gates_to_a_barrier() -> None:
    outer, inner = (
        gate("g", check("Gate", "h", "Open")),
        gate("h", check("Barrier", "b", "Open"), waiting=0, waiters=()),
    )
    found = told("w", outer, inner, barrier("b", 2, ("w",)), mutex("n", "w", "late"))
    assert found.summary == (
        "likely a deadlock: w waits for gate/g, which needs barrier/b, where late has not arrived; "
        "late waits for mutex/n, which w holds"
    )


@pytest.mark.parametrize(
    "wanted", [check("Mutex", "m", "Locked"), check("Mutex", "m", "Unlocked", met=True), check("Gate", "g", "Open")]
)
def test_a_gate_is_in_no_cycle_if_no_waiter_must_proceed_for_it(wanted: Check) -> None:
    assert told("w", gate("g", wanted), mutex("m", "h"), mutex("n", "w", "h")).deadlock is None


def test_a_condition_on_a_semaphore_is_met_when_one_of_its_holders_proceeds() -> None:
    for holders, stuck in ((("h", "free"), False), (("h", "h2"), True)):
        semaphore = permits(Kind.SEMAPHORE, "s", tuple(lease(each) for each in holders))
        found = told("w", gate("g", check("Semaphore", "s", "Ready")), semaphore, mutex("n", "w", "h", "h2"))
        assert (found.deadlock is not None) is stuck


def test_conditions_without_an_evaluation_are_named_and_followed() -> None:
    looked_at = gate("g", check("Mutex", "m", "Unlocked"), check("Job", "j", "Complete"))
    found = told("w", dataclasses.replace(looked_at, checks=()), mutex("m", "h"))
    assert lines(found)[1:] == [
        "  it needs mutex/m Unlocked: not evaluated yet",
        "    h has held mutex/m for 1m; the lease expires in 4m, unless it is renewed",
        "  it needs job/j Complete: not evaluated yet",
    ]


@pytest.mark.parametrize("then", ["Failed", "Stopped"])
@pytest.mark.parametrize("now", ["Complete", "Running", "does not exist"])
def test_a_failed_gate_is_explained_by_the_present_state_of_its_job(then, now):
    failed = {"phase": "Failed", "verdict": "Failed", "failed_ms": NOW - 120_000, "reason": f"job/j: {then}"}
    present = (check("Job", "j", "Complete", now, met=now == "Complete"),)
    found = told("w", gate("g", check("Job", "j", "Complete", then), present_checks=present, **failed))
    assert lines(found)[0].endswith(f"it failed 2m ago, and stays failed until a reset; now job/j: {now}")
    (reset,) = (remedy for remedy in found.remedies if remedy.command == "koncli gate reset g -n etl")
    assert ("are met now" in reset.text) == (now == "Complete")
    assert not any("delete" in command or "rerun" in command for command in commands(found))


@pytest.mark.parametrize(
    "phase, more, sentence",
    [
        ("Open", {}, "it is open (decided 2m ago)"),
        ("Open", {"is_outdated": True}, "it is open (decided 2m ago, under earlier conditions)"),
        ("Failed", {"reason": "job/j: Failed"}, "it has failed: job/j: Failed (decided 2m ago)"),
    ],
)
def test_a_verdict_is_told_with_its_age(phase, more, sentence):
    times = {"opened_ms" if phase == "Open" else "failed_ms": NOW - 120_000}
    found = told("w", gate("g", check("Job", "j", "Complete"), phase=phase, verdict=phase, **times, **more))
    assert lines(found)[0].endswith(sentence)
