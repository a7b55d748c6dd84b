"""Work that Konductor has ended is no success at a gate, and superseded work is no failure."""

from dataclasses import replace

import pytest

from konductor_core.conditions.evaluate import judge
from konductor_core.conditions.observed_states import job_state
from konductor_core.models import Condition, GateSpec
from konductor_core.pods.annotations import ACQUIRER, STOPPED, SUPERSEDED
from konductor_core.rule_flows.superseded import are_superseded, state_and_fatal_waits
from konductor_core.rules.arrivals.attempts import Attempt, Exit
from konductor_core.rules.arrivals.outcomes import fatal_waits
from konductor_core.values.identity import ObjectRef
from tests.core.rules.bodies import ARRIVING, CREATED, ENDED, asked, exited, indexed, job, job_body, pod, pod_body
from tests.core.rules.counting import counted, gated

LIVES = {
    "replaced": "ok deleted",
    "killed": "crash deleted",
    "refused": "crash",
    "lost": "ok deleted marked",
    "signalled": "ok signalled",
    "swept": "crash deleted",
}


def body_of(word, **more):
    body = pod_body(LIVES.get(word, word), **more)
    if word in {"replaced", "killed"}:
        body["metadata"]["annotations"][STOPPED] = SUPERSEDED
    if word == "refused":
        body["status"]["initContainerStatuses"] = [exited(ACQUIRER, 7)]
    return body


def tries(words, annotations=ARRIVING):
    """Return pods of one Job, each created after the one before has ended."""
    bodies = (
        body_of(
            word,
            name=f"p{at}",
            job="j",
            created=CREATED + 10 * at,
            ended=CREATED + 10 * at + 5,
            annotations=annotations,
        )
        for at, word in enumerate(words.split())
    )
    return list(map(Attempt.read, bodies))


def verdict(condition, body, pods=()):
    condition = Condition.parse(condition)
    state, waits = state_and_fatal_waits(condition.type, body, pods)
    assert not waits
    result = judge(GateSpec((condition,)), "etl", {ObjectRef(condition.type, "etl", condition.name): state})
    return result.phase + " superseded" * result.is_superseded


@pytest.mark.parametrize(
    "condition, end, succeeded, pods, wanted",
    [
        ("job/j", "Complete", 1, "replaced", "Failed superseded"),
        ("job/j", "Complete", 1, "lost", "Failed"),
        ("job/j", "Complete", 1, "signalled", "Failed"),
        ("job/j", "Complete", 1, "lost ok", "Open"),
        ("job/j", "Complete", 1, "replaced ok", "Open"),
        ("job/j", "Complete", 1, "killed", "Open"),
        ("job/j", "Complete", 2, "ok replaced", "Failed superseded"),
        ("job/j", "Failed", 0, "killed refused", "Failed superseded"),
        ("job/j", "Failed", 0, "refused crash", "Failed"),
        ("job/j", "", 0, "refused", "Waiting superseded"),
        ("job/j:1", "", 1, "lost", "Waiting"),
        ("job/j:1", "Complete", 2, "ok replaced", "Open"),
        ("job/j:2", "Complete", 2, "ok replaced", "Failed superseded"),
        ("job/j=Failed", "Failed", 0, "refused refused", "Failed superseded"),
        ("job/j=Failed", "Failed", 0, "crash", "Open"),
    ],
)
def test_a_condition_on_a_job(condition, end, succeeded, pods, wanted):
    assert verdict(condition, job_body(end, succeeded=succeeded), tries(pods, {})) == wanted


@pytest.mark.parametrize(
    "state, life, wanted",
    [
        ("Succeeded", "ok", "Open"),
        ("Succeeded", "signalled", "Failed"),
        ("Succeeded", "replaced", "Waiting superseded"),
        ("Failed", "refused", "Failed superseded"),
        ("Failed", "killed", "Failed superseded"),
        ("Failed", "crash", "Open"),
    ],
)
def test_a_condition_on_a_pod(state, life, wanted):
    assert verdict(f"pod/p={state}", body_of(life, annotations={})) == wanted


def test_a_gate_remembers_deleted_work_and_shows_a_real_failure_beside_it():
    spec, failed = GateSpec((Condition("Job", "a"), Condition("Job", "b"))), job_state(job_body("Failed"))
    before = judge(spec, "etl", {ObjectRef("Job", "etl", "a"): job_state(job_body()).superseded()}).checks
    assert judge(spec, "etl", {}, before).is_superseded
    assert not judge(spec, "etl", {ObjectRef("Job", "etl", "b"): failed}, before).is_superseded


def needs_action(*objects):
    return [row.failure.needs_action for row in counted(*objects).expected.values() if row.failure]


@pytest.mark.parametrize("size", [1, 2])
@pytest.mark.parametrize(
    "pods, wanted",
    [
        ("killed refused", False),
        ("killed swept", False),
        ("crash refused", False),
        ("refused crash", True),
        ("crash", True),
    ],
)
def test_the_failure_of_a_job(pods, size, wanted):
    attempts = [replace(attempt, is_pool=size > 1) for attempt in tries(pods)]
    assert needs_action(job("Failed", spec={"completions": size}), *attempts) == [wanted]


@pytest.mark.parametrize("other, failed, urgent", [("swept", "", 0), ("crash", "", 0), ("crash", "0,1", 2)])
def test_all_indexes_share_the_outcome_unless_one_has_failed_for_good(other, failed, urgent):
    pods = [
        Attempt.of(body_of(word, name=word, job="j", index=at, ended=ENDED))
        for at, word in enumerate(["refused", other])
    ]
    assert sum(needs_action(job("Failed", spec=indexed(3), failedIndexes=failed), *pods)) == urgent


def test_a_deletion_that_hits_a_restarted_acquire_does_not_hide_its_loss():
    before = replace(pod(), exit=Exit(ACQUIRER, 7))
    assert replace(pod("crash deleted"), exit=Exit(ACQUIRER, 143)).after(before).is_superseded


@pytest.mark.parametrize(
    "life, end, is_in_wait",
    [
        ("crash", Exit("konductor-wait-0", 6), True),
        ("crash", Exit("konductor-wait-0", 3), True),
        ("crash deleted", Exit("konductor-wait-0", 143), True),
        ("running gone", Exit(), True),
        ("crash", Exit("konductor-wait-0", 137), False),
        ("crash", Exit("main", 6), False),
        ("crash deleted", Exit("main", 143), False),
    ],
)
def test_a_pod_may_have_ended_in_its_wait(life, end, is_in_wait):
    waiter = replace(pod(life, annotations=asked(wait_gate="g", run="v2")), exit=end)
    assert fatal_waits([waiter]) == (("gate/g/v2",) if is_in_wait else ())


@pytest.mark.parametrize("waiter, waits", [(1, ("barrier/b",)), (0, ())])
def test_a_failure_that_was_retried_does_not_hide_a_failed_wait(waiter, waits):
    pods = tries("crash crash")
    pods[waiter] = replace(pods[waiter], exit=Exit(ACQUIRER, 6, message="barrier/b has failed"))
    assert fatal_waits(pods) == waits


@pytest.mark.parametrize("awaited", ["job/deploy", "job/test", "job/deploy, job/unknown"])
@pytest.mark.parametrize("deploy, is_excused", [("killed refused", True), ("crash", False)])
def test_a_deleted_job_whose_wait_for_names_superseded_work_is_no_failure(awaited, deploy, is_excused):
    jobs = {
        "deploy": (job("Failed"), tries(deploy)),
        "test": (job("deleted"), [gated("job/deploy, job/test", phase="Pending")]),
    }
    row = counted(job("deleted"), replace(gated(awaited, phase="Pending"), gone=True)).expected["j"]
    with pytest.raises(StopIteration) as stop:
        next(are_superseded("etl", row.fatal_waits, lambda name: [jobs[name]] if name in jobs else []))
    assert stop.value.value == is_excused


def test_a_job_has_succeeded_by_its_retry_if_the_stopped_pod_was_removed_while_it_ran():
    (removed,) = tries("lost")
    removed = replace(removed, phase="Running", gone=True)
    assert verdict("job/j", job_body("Complete", succeeded=1), [removed]) == "Open"
