"""Whether a pod waits for a Job whose latest attempt was deleted, or is being deleted."""

from dataclasses import replace

import pytest

from konductor_core.conditions.evaluate import reference_of
from konductor_core.conditions.selections import KnownJob
from konductor_core.conditions.wait_for import PodContext, deciding_state, unmet_conditions
from konductor_core.models.wait_conditions import parse_condition
from konductor_core.rules.wait_for.awaited_objects import awaited_state

RUNNING = awaited_state("Job", {"status": {"active": 1, "ready": 1}})
COMPLETE = awaited_state("Job", {"status": {"conditions": [{"type": "Complete", "status": "True"}], "succeeded": 1}})
FAILED = awaited_state("Job", {"status": {"conditions": [{"type": "Failed", "status": "True"}]}})


def job(name, observed_state, **deletion):
    return KnownJob(name, f"uid-{name}", observed_state, name, {"stage": "load"}, **deletion)


def waits(text, jobs, pod):
    condition = parse_condition(text)
    observed_states = {reference_of(condition, "etl"): deciding_state(condition, jobs, pod)}
    return [unmet.check.message for unmet in unmet_conditions([condition], "etl", pod.run, observed_states)]


@pytest.mark.parametrize("observed_state", [RUNNING, FAILED, COMPLETE])
@pytest.mark.parametrize(
    "is_terminating, messages", [(True, ["orders is Terminating, 1/2 Jobs complete"]), (False, [])]
)
def test_a_selected_job_without_a_proven_success_blocks_until_it_is_gone(observed_state, is_terminating, messages):
    jobs = [job("users", COMPLETE), job("orders", observed_state, is_deleted=True, is_terminating=is_terminating)]
    assert waits("job[stage=load]", jobs, PodContext()) == messages


@pytest.mark.parametrize("observed_state", [RUNNING, FAILED, COMPLETE])
def test_a_named_job_without_a_proven_success_meets_nothing_while_it_is_being_deleted(observed_state):
    jobs = [job("orders", observed_state, is_deleted=True, is_terminating=True)]
    assert waits("job/orders", jobs, PodContext()) == ["Terminating"]


@pytest.mark.parametrize("condition", ["job/orders", "job[stage=load]"])
@pytest.mark.parametrize(
    "observed_state, is_recent, must_wait",
    [
        pytest.param(FAILED, True, True, id="failed, just now"),
        pytest.param(FAILED, False, False, id="failed, earlier"),
        pytest.param(RUNNING, True, True, id="unfinished, just now"),
        pytest.param(RUNNING, False, False, id="unfinished, earlier"),
        pytest.param(COMPLETE, True, False, id="complete, just now"),
        pytest.param(RUNNING.unverified("no answer"), False, True, id="its end is unknown"),
        pytest.param(COMPLETE.unverified("no answer"), False, False, id="only its success is unknown"),
    ],
)
def test_a_pod_that_has_passed_waits_while_a_corrected_job_may_follow(condition, observed_state, is_recent, must_wait):
    jobs = [job("users", COMPLETE), job("orders", observed_state, is_deleted=True, is_recent=is_recent)]
    assert bool(waits(condition, jobs, PodContext(has_passed=True))) == must_wait


UNSEEN = "Deleted, before a controller saw its end"
PROVEN = PodContext(proven=frozenset({"uid-orders"}))


@pytest.mark.parametrize(
    "condition, observed_state, said",
    [
        ("job/orders", FAILED, "Failed, and deleted since: apply a corrected Job"),
        ("job/orders", COMPLETE.stopped(), "Stopped, and deleted since: apply a corrected Job"),
        ("job/orders=Failed", COMPLETE, "Complete, and deleted since"),
        ("job/orders:2", COMPLETE, "Complete, and deleted since"),
        ("job/orders", RUNNING, UNSEEN),
        ("job/orders=Finished", RUNNING, UNSEEN),
        ("job/orders=Running", RUNNING, UNSEEN),
        ("job/orders:1", replace(RUNNING, amount=1), UNSEEN),
        ("job[stage=load]:2", FAILED, "orders is Failed, and deleted since, 1/2 Jobs complete: apply a corrected Job"),
        ("job[stage=load]:2", RUNNING, f"orders is {UNSEEN}, 1/2 Jobs complete"),
        ("job[stage=load]=Finished:2", RUNNING, f"orders is {UNSEEN}, 1/2 Jobs finished"),
    ],
)
def test_an_outcome_that_does_not_meet_the_condition_explains_the_wait(condition, observed_state, said):
    jobs = [job("users", COMPLETE), job("orders", observed_state, is_deleted=True)]
    (message,) = waits(condition, jobs, PROVEN)
    assert message.startswith(said)


@pytest.mark.parametrize("observed_state", [FAILED, RUNNING])
def test_an_outcome_does_not_block_a_selector_that_has_enough_jobs(observed_state):
    assert (
        waits("job[stage=load]", [job("users", COMPLETE), job("orders", observed_state, is_deleted=True)], PROVEN) == []
    )


@pytest.mark.parametrize("observed_state", [FAILED, RUNNING])
def test_an_outcome_that_does_not_count_for_the_pod_explains_nothing(observed_state):
    jobs = [job("orders", observed_state, is_deleted=True)]
    assert waits("job[stage=load]", jobs, PodContext()) == ["matches no Job"]
