"""Whether a pod waits for a Job whose latest attempt was deleted, or is being deleted."""

import pytest

from konductor_core.gates.evaluate import reference_of
from konductor_core.gates.selections import KnownJob
from konductor_core.gates.wait_for import Standing, deciding_fact, unmet_conditions
from konductor_core.models.wait_conditions import parse_condition
from konductor_core.work.conditions.subjects import subject_fact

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
