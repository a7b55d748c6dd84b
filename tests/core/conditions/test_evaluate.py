"""The verdicts on the conditions of gates, and the observed states of other objects."""

from contextlib import suppress
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from konductor_core.conditions.evaluate import forbidden, judge, may_look, references
from konductor_core.conditions.observed_states import STATE_FROM_BODY, ObservedState, job_state, state_from_status
from konductor_core.errors import InvalidInput
from konductor_core.models import (
    BarrierSpec,
    BarrierStatus,
    Condition,
    GateSpec,
    GateStatus,
    OnceSpec,
    OnceStatus,
    SemaphoreSpec,
    SemaphoreStatus,
    Status,
)
from konductor_core.models.gate import AMOUNTS, OTHER_NAMES, STATES
from konductor_core.values.identity import Kind, ObjectRef

HOME = "team"
JOB = ObjectRef("Job", HOME, "migrate")


def spec(*conditions: str) -> GateSpec:
    return GateSpec(tuple(Condition.parse(each) for each in conditions))


def job(state: str = "", *, active: int = 0, succeeded: int = 0, **fields: Any) -> dict[str, Any]:
    conditions = [{"type": state, "status": "True", "reason": "BackoffLimitExceeded"}] if state else []
    status = {"active": active, "ready": active, "succeeded": succeeded, "conditions": conditions}
    return {"spec": fields, "status": status}


def pod(phase: str, *, ready: bool = False, owner: str = "") -> dict[str, Any]:
    owners = [{"kind": owner, "controller": True}] if owner else []
    conditions = [{"type": "Ready", "status": "True" if ready else "False"}]
    return {"metadata": {"ownerReferences": owners}, "status": {"phase": phase, "conditions": conditions}}


def deployment(wanted: int | None, updated: int, available: int, **other: int) -> dict[str, Any]:
    return {
        "metadata": {"generation": 2},
        "spec": {} if wanted is None else {"replicas": wanted},
        "status": {
            "observedGeneration": other.get("seen", 2),
            "replicas": other.get("replicas", updated),
            "updatedReplicas": updated,
            "availableReplicas": available,
        },
    }


HEAD: dict[str, Any] = {
    "name": "x",
    "namespace": HOME,
    "epoch": "1",
    "owner": "cli",
    "created_ms": 0,
    "now_ms": 0,
    "next_change_ms": -1,
}


def barrier(phase: Any, arrived: int = 0, *, last_opened_cycle: int | None = None) -> BarrierStatus:
    return BarrierStatus(
        phase=phase,
        arrived=arrived,
        spec=BarrierSpec(3, cyclic=last_opened_cycle is not None),
        waiting=0,
        arrivals_total=arrived,
        last_opened_cycle=last_opened_cycle,
        **HEAD,
    )


def semaphore(permits: int, used: int) -> SemaphoreStatus:
    return SemaphoreStatus(spec=SemaphoreSpec(permits), in_use=used, holders_total=0, waiting=0, **HEAD)


def gate(phase: Any, verdict: Any, override: Any = None) -> GateStatus:
    return GateStatus(
        phase=phase, met=1, total=2, spec=GateSpec(), verdict=verdict, override=override, waiting=0, **HEAD
    )


# ------------------------------------------------------------------------------------------------------ the verdict


@given(st.lists(st.sampled_from(["holds", "missing", "hopeless"]), max_size=6))
def test_a_gate_opens_exactly_when_all_conditions_hold_and_fails_when_one_never_will(stands: list[str]) -> None:
    observed_states = {
        ObjectRef("Job", HOME, f"j{number}"): ObservedState(
            "Complete" if each == "holds" else "Running",
            frozenset({"Complete"} if each == "holds" else ()),
            unreachable_states=frozenset({"Complete"} if each == "hopeless" else ()),
        )
        for number, each in enumerate(stands)
    }
    verdict = judge(spec(*(f"job/j{number}" for number in range(len(stands)))), HOME, observed_states)
    assert (verdict.phase == "Open") == (bool(stands) and set(stands) == {"holds"})
    assert (verdict.phase == "Failed") == ("hopeless" in stands)
    assert (verdict.met, verdict.total) == (stands.count("holds"), len(stands))
    assert bool(verdict.reason) == (verdict.met < verdict.total)


def test_an_unknown_object_counts_as_absent_and_not_met() -> None:
    verdict = judge(spec("job/migrate", "barrier/b=Failed"), HOME, {})
    assert (verdict.phase, verdict.reason) == ("Waiting", "job/migrate: does not exist; barrier/b: does not exist")


def test_a_reason_names_three_and_counts_the_rest() -> None:
    verdict = judge(spec(*(f"mutex/m{number}" for number in range(5))), HOME, {})
    assert verdict.reason.endswith("mutex/m2: does not exist; and 2 more")


@pytest.mark.parametrize("amount, is_final, phase", [(3, False, "Open"), (3, True, "Open"), (2, False, "Waiting")])
def test_a_value_is_the_least_amount(amount: int, is_final: bool, phase: str) -> None:  # noqa: FBT001 - a table
    observed_states = {JOB: ObservedState("Running", amount=amount, is_final=is_final)}
    assert judge(spec("job/migrate:3"), HOME, observed_states).phase == phase


def test_an_amount_that_can_no_longer_be_reached_fails_the_gate() -> None:
    assert judge(spec("job/migrate:3"), HOME, {JOB: job_state(job("Complete", succeeded=2))}).phase == "Failed"


def test_a_fact_of_another_namespace_has_only_the_state() -> None:
    away = ObjectRef("Job", "other", "migrate")
    observed_state = job_state(job("Failed", succeeded=1, completions=3))
    verdict = judge(spec("other/job/migrate", "job/migrate"), HOME, {away: observed_state, JOB: observed_state})
    assert [check.message for check in verdict.checks] == ["Failed", "Failed, BackoffLimitExceeded, 1/3 completions"]
    assert verdict.reason.startswith("other/job/migrate: Failed; job/migrate: Failed, Backoff")


def test_a_condition_on_a_forbidden_object_is_not_met_with_a_reason() -> None:
    away = ObjectRef("Job", "other", "migrate")
    verdict = judge(spec("other/job/migrate"), HOME, {away: forbidden(away, HOME)})
    assert verdict.phase == "Waiting"
    assert verdict.reason == "other/job/migrate: namespace other does not name team in konductor.io/gates-from"


@pytest.mark.parametrize(
    "allowed, may", [(None, False), ("", False), ("team", True), ("a, team", True), ("*", True), ("teams", False)]
)
def test_a_namespace_lists_the_namespaces_whose_gates_may_read_it(allowed: str | None, may: bool) -> None:  # noqa: FBT001 - a table
    assert may_look(allowed, HOME) is may


def test_each_object_is_asked_for_once() -> None:
    wanted = references(spec("job/migrate", "job/migrate=Running", "team/job/migrate", "pod/p"), HOME)
    assert wanted == (JOB, ObjectRef("Pod", HOME, "p"))


def test_conditions_refer_to_keys() -> None:
    wanted = spec("barrier/extract/2026-12-16", "mutex/table/orders=Unlocked")
    observed_states = {ObjectRef("Barrier", HOME, "extract"): ObservedState("Open", frozenset({"Open"}))}
    verdict = judge(wanted, HOME, observed_states)
    assert verdict.reason == "barrier/extract/2026-12-16: does not exist; mutex/table/orders: does not exist"
    assert [check.ref for check in verdict.checks] == list(references(wanted, HOME))


# -------------------------------------------------------------------------------------------------------- the states

FAIL, OPEN, WAIT = "Failed", "Open", "Waiting"


@pytest.mark.parametrize(
    "condition, body, phase, message",
    [
        ("job/migrate", job("Complete", succeeded=1, completions=1), OPEN, "Complete, 1/1 completions"),
        ("job/migrate", job(active=1, completions=3), WAIT, "Running, 0/3 completions"),
        ("job/migrate", job(active=1, succeeded=2), WAIT, "Running, 2 completions"),
        ("job/migrate", job(suspend=True), WAIT, "Suspended, 0 completions"),
        ("job/migrate", job(), WAIT, "Pending, 0 completions"),
        ("job/migrate", {}, WAIT, "Pending, 0 completions"),
        ("job/migrate", job("FailureTarget", active=1), WAIT, "Running, 0 completions"),
        ("job/migrate", job("Failed", completions=1), FAIL, "Failed, BackoffLimitExceeded, 0/1 completions"),
        ("job/migrate=Failed", job("Failed", completions=1), OPEN, "Failed, BackoffLimitExceeded, 0/1 completions"),
        ("job/migrate=Failed", job("Complete"), FAIL, "Complete, 0 completions"),
        ("job/migrate=Running", job(active=1), OPEN, "Running, 0 completions"),
        ("job/migrate=Running", job("Complete"), FAIL, "Complete, 0 completions"),
        ("job/migrate:2", job(active=1, succeeded=2, completions=5), OPEN, "Running, 2/5 completions"),
        ("pod/p", pod("Running", ready=True), OPEN, "Ready"),
        ("pod/p", pod("Running"), WAIT, "Running, not ready"),
        ("pod/p=Running", pod("Running", ready=True), OPEN, "Ready"),
        ("pod/p=Running", pod("Running"), OPEN, "Running, not ready"),
        ("pod/p", pod("Pending"), WAIT, "Pending"),
        ("pod/p", {}, WAIT, "Pending"),
        ("pod/p=Succeeded", pod("Succeeded"), OPEN, "Succeeded"),
        ("pod/p=Succeeded", pod("Failed"), FAIL, "Failed"),
        ("pod/p", pod("Succeeded"), FAIL, "Succeeded"),
        ("pod/p", pod("Failed", owner="StatefulSet"), WAIT, "Failed"),
        ("deployment/d", deployment(3, 3, 3), OPEN, "Available, 3/3 available"),
        ("deployment/d", deployment(None, 1, 1), OPEN, "Available, 1/1 available"),
        ("deployment/d", deployment(0, 0, 0), OPEN, "Available, 0/0 available"),
        ("deployment/d", deployment(3, 3, 2), WAIT, "Unavailable, 2/3 available"),
        ("deployment/d", deployment(3, 2, 3), WAIT, "Progressing, 2/3 updated, 3/3 available"),
        ("deployment/d", deployment(3, 3, 3, replicas=4), WAIT, "Progressing, 3/3 updated, 3/3 available"),
        ("deployment/d", deployment(3, 3, 3, seen=1), WAIT, "Progressing, 3/3 updated, 3/3 available"),
        ("deployment/d:2", deployment(3, 1, 2), OPEN, "Progressing, 1/3 updated, 2/3 available"),
    ],
)
def test_a_condition_is_decided_by_the_state_in_the_api(
    condition: str, body: dict[str, Any], phase: str, message: str
) -> None:
    wanted = spec(condition)
    (reference,) = references(wanted, HOME)
    verdict = judge(wanted, HOME, {reference: STATE_FROM_BODY[reference.kind](body)})
    assert (verdict.phase, verdict.checks[0].message) == (phase, message)


@pytest.mark.parametrize(
    "condition, status, phase",
    [
        ("barrier/x", barrier("Open", 3), OPEN),
        ("barrier/x", barrier("Waiting", 2), WAIT),
        ("barrier/x", barrier("Failed", 2), FAIL),
        ("barrier/x=Failed", barrier("Open", 3), FAIL),
        ("barrier/x:2", barrier("Waiting", 2), OPEN),
        ("barrier/x:3", barrier("Failed", 2), FAIL),
        ("barrier/x:3", barrier("Open", 2), WAIT),
        ("barrier/x", barrier("Waiting", 0, last_opened_cycle=1), OPEN),
        ("barrier/x", barrier("Waiting", 2, last_opened_cycle=0), WAIT),
        ("gate/x", gate("Open", "Open"), OPEN),
        ("gate/x", gate("Open", "Failed", "Open"), OPEN),
        ("gate/x", gate("Failed", "Failed"), FAIL),
        ("gate/x", gate("Closed", "Failed", "Closed"), WAIT),
        ("gate/x=Closed", gate("Closed", "Waiting", "Closed"), OPEN),
        ("gate/x=Closed", gate("Open", "Open"), WAIT),
        ("gate/x=Failed", gate("Open", "Open"), FAIL),
        ("once/x", OnceStatus(spec=OnceSpec(), holders_total=0, waiting=0, done_ms=1, **HEAD), OPEN),
        ("once/x=Running", OnceStatus(spec=OnceSpec(), holders_total=0, waiting=0, done_ms=1, **HEAD), FAIL),
        ("once/x", OnceStatus(spec=OnceSpec(), holders_total=0, waiting=0, **HEAD), WAIT),
        *(
            (
                condition,
                SemaphoreStatus(spec=SemaphoreSpec(permits), in_use=used, holders_total=0, waiting=0, **HEAD),
                p,
            )
            for condition, permits, used, p in (
                ("semaphore/x", 2, 1, OPEN),
                ("semaphore/x", 2, 2, WAIT),
                ("semaphore/x=Full", 2, 2, OPEN),
                ("semaphore/x=Paused", 0, 0, OPEN),
                ("semaphore/x:2", 4, 2, OPEN),
                ("semaphore/x:3", 4, 2, WAIT),
            )
        ),
    ],
)
def test_an_object_of_ours_decides_a_condition(condition: str, status: Status, phase: str) -> None:
    wanted = spec(condition)
    (reference,) = references(wanted, HOME)
    assert judge(wanted, HOME, {reference: state_from_status(status)}).phase == phase


def test_each_kind_of_kubernetes_object_has_a_fact() -> None:
    assert set(STATE_FROM_BODY) == set(STATES) - set(Kind)


# ----------------------------------------------------------------------------------------------------- conditions


@pytest.mark.parametrize("kind", STATES)
def test_a_condition_is_formatted_as_it_was_written(kind: str) -> None:
    for state in STATES[kind]:
        assert Condition.parse(f"{kind}/x={state}") == Condition(kind, "x", state=state)
    assert Condition.parse(f"away/{kind.lower()}/x").wanted == STATES[kind][0]
    if kind in AMOUNTS:
        assert Condition.parse(f"{kind.lower()}/x={STATES[kind][0]}:7").value == 7


def test_a_condition_names_an_object_with_its_key() -> None:
    for text in ("barrier/x/2026-12-17", "mutex/table/a%2Cb/c", "away/once/x/7", "job/migrate"):
        assert str(Condition.parse(text)) == text
    assert Condition.parse("mutex/table/a%2Cb/c=Unlocked").key == "a,b/c"
    with pytest.raises(InvalidInput, match="has a key, but a Job has none"):
        Condition.parse("away/job/x/7")


def test_a_state_by_another_name_is_the_same_state() -> None:
    for kind, names in OTHER_NAMES.items():
        for name, state in names.items():
            condition = Condition.parse(f"{kind}/x={name}")
            assert (condition.state, condition.wanted) == (name, state)
            assert state in STATES[kind]
            assert name not in STATES[kind]
    assert Condition.parse("semaphore/x=Available:2").value == 2


@given(st.text(max_size=30))
def test_no_text_ends_in_anything_but_a_condition_or_a_refusal(text: str) -> None:
    for each in (text, f"job/{text}", f"job/x={text}", f"job/x:{text}"):
        with suppress(InvalidInput):
            kind = Condition.parse(each).type
            assert kind in STATES or "." in kind  # a further kind has its group
