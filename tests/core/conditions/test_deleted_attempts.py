"""Whether a pod waits for a Job whose latest attempt was deleted, or is being deleted."""

from dataclasses import replace

import pytest

from konductor_core.conditions.evaluate import reference_of
from konductor_core.conditions.selections import KnownJob
from konductor_core.conditions.wait_for import Standing, deciding_fact, unmet_conditions
from konductor_core.models.wait_conditions import parse_condition
from konductor_core.rules.wait_for.subjects import subject_fact

RUNNING = subject_fact("Job", {"status": {"active": 1, "ready": 1}})
COMPLETE = subject_fact("Job", {"status": {"conditions": [{"type": "Complete", "status": "True"}], "succeeded": 1}})
FAILED = subject_fact("Job", {"status": {"conditions": [{"type": "Failed", "status": "True"}]}})


def job(name, fact, **deletion):
    return KnownJob(name, f"uid-{name}", fact, name, {"stage": "load"}, **deletion)


def waits(text, jobs, pod):
    condition = parse_condition(text)
    facts = {reference_of(condition, "etl"): deciding_fact(condition, jobs, pod)}
    return [unmet.check.message for unmet in unmet_conditions([condition], "etl", pod.run, facts)]


@pytest.mark.parametrize("fact", [RUNNING, FAILED, COMPLETE])
@pytest.mark.parametrize(
    "is_terminating, messages", [(True, ["orders is Terminating, 1/2 Jobs complete"]), (False, [])]
)
def test_a_selected_job_without_a_proven_success_blocks_until_it_is_gone(fact, is_terminating, messages):
    jobs = [job("users", COMPLETE), job("orders", fact, is_deleted=True, is_terminating=is_terminating)]
    assert waits("job[stage=load]", jobs, Standing()) == messages


@pytest.mark.parametrize("condition", ["job/orders", "job[stage=load]"])
@pytest.mark.parametrize(
    "fact, is_recent, must_wait",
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
def test_a_pod_that_has_passed_waits_while_a_corrected_job_may_follow(condition, fact, is_recent, must_wait):
    jobs = [job("users", COMPLETE), job("orders", fact, is_deleted=True, is_recent=is_recent)]
    assert bool(waits(condition, jobs, Standing(has_passed=True))) == must_wait


UNSEEN = "Deleted, before a controller saw its end"
PROVEN = Standing(proven=frozenset({"uid-orders"}))


@pytest.mark.parametrize(
    "condition, fact, said",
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
def test_an_outcome_that_does_not_meet_the_condition_explains_the_wait(condition, fact, said):
    jobs = [job("users", COMPLETE), job("orders", fact, is_deleted=True)]
    (message,) = waits(condition, jobs, PROVEN)
    assert message.startswith(said)


@pytest.mark.parametrize("fact", [FAILED, RUNNING])
def test_an_outcome_does_not_block_a_selector_that_has_enough_jobs(fact):
    assert waits("job[stage=load]", [job("users", COMPLETE), job("orders", fact, is_deleted=True)], PROVEN) == []


@pytest.mark.parametrize("fact", [FAILED, RUNNING])
def test_an_outcome_that_does_not_count_for_the_pod_explains_nothing(fact):
    jobs = [job("orders", fact, is_deleted=True)]
    assert waits("job[stage=load]", jobs, Standing()) == ["matches no Job"]
