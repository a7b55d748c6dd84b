"""The cause is the first failure, and never the exit code of one of Konductor's containers."""

from dataclasses import replace

import pytest

from konductor_core.pods.annotations import ACQUIRER
from konductor_core.rules.arrivals.attempts import Exit
from konductor_core.rules.arrivals.tombstones import data_of
from konductor_core.rules.lifecycle.pods import Pod
from tests.core.explain.live.given import OVERTAKEN, failed, record
from tests.core.rules.bodies import CREATED, exited, indexed, job, pod, pod_body
from tests.core.rules.counting import THREE, buried, counted, explained, gated
from tests.support.snapshots import NOW, barrier, mutex, told

CRASH = {"exit": Exit("main", 1)}
OOM = {"exit": Exit("main", 137, "OOMKilled")}
OVERDUE = {"exit": Exit("main", 143), "stopped": "MaxHoldExceeded", "lost_lease": True, "finished": False}
REFUSED = {"exit": Exit(ACQUIRER, 6, "Error", "the hold has lost its lock; koncli rerun")}
DELETED = {"exit": Exit(ACQUIRER, 143), "stopped": "Deleted", "finished": False}
SUPERSEDED = {"exit": Exit("main", 143), "stopped": "Superseded", "finished": False}
SILENT = {"exit": Exit(), "finished": False}


def attempt(number, end, **more):
    created = CREATED + 10 * number
    return replace(pod("crash", name=f"p{number}", job="j", created=created, ended=created + 5, **more), **end)


@pytest.mark.parametrize(
    "ends, why, logs",
    [
        ([OOM, CRASH], "container main exited with code 137 (OOMKilled)", "p0"),
        ([CRASH, CRASH, REFUSED], "container main exited with code 1", "p0"),
        ([CRASH | {"gone": True}, CRASH], "container main exited with code 1", "p1"),
        ([OVERDUE, REFUSED], "the pod was stopped (MaxHoldExceeded), container main exited with code 143", "p0"),
        ([REFUSED, CRASH], "container main exited with code 1", "p1"),
        ([REFUSED], "the hold has lost its lock", "p0"),
        ([DELETED], "the pod was stopped (Deleted)", "p0"),
        ([{"exit": Exit(ACQUIRER, 3)}], "its wait timed out", "p0"),
    ],
)
@pytest.mark.parametrize("is_pool", [False, True])
def test_a_job_fails_for_the_reason_of_its_first_pod(ends, why, logs, is_pool):
    pods = [attempt(number, end, pool=is_pool) for number, end in enumerate(ends)]
    (cause,) = explained(job("Failed", spec=THREE if is_pool else {}), *pods).causes
    assert cause.text == f"Job j failed: {why}"
    assert f"pod/{logs} " in cause.remedies[0].command


def named_pods(*objects):
    return [row.failure.pod for row in counted(*objects).expected.values() if row.failure]


@pytest.mark.parametrize(
    "cause, other", [(CRASH, REFUSED), (OVERDUE, REFUSED), (CRASH, DELETED), (REFUSED, DELETED), (DELETED, SILENT)]
)
@pytest.mark.parametrize("place", [0, 1])
@pytest.mark.parametrize("is_pool", [False, True])
def test_the_pod_that_explains_most_is_named_first_whichever_is_older(cause, other, place, is_pool):
    ends = {place: cause, 1 - place: other}
    pods = [attempt(number, end, pool=is_pool, index=None if is_pool else number) for number, end in ends.items()]
    assert named_pods(job("Failed", spec=THREE if is_pool else indexed(2)), *pods)[0] == f"p{place}"


@pytest.mark.parametrize(
    "its_job, place, ends, named",
    [
        pytest.param(job("Failed"), {}, [CRASH, SUPERSEDED], "p1", id="superseded after a failure"),
        pytest.param(job("Failed", spec=THREE), {"pool": True}, [CRASH, SUPERSEDED], "p1", id="the same in a pool"),
        pytest.param(job("deleted", spec=THREE), {"pool": True}, [SUPERSEDED, CRASH], "p1", id="failed after that"),
        pytest.param(job("deleted"), {}, [CRASH, DELETED], "p1", id="deleted during a retry"),
        pytest.param(job(spec=indexed(2), failedIndexes="0"), {"index": 0}, [OOM, CRASH], "p0", id="one index failed"),
    ],
)
def test_the_first_failure_is_the_cause_only_if_failures_have_ended_the_work(its_job, place, ends, named):
    pods = [attempt(number, end, **place) for number, end in enumerate(ends)]
    assert named_pods(its_job, *pods) == [named]


def test_a_job_without_indexes_is_not_blamed_on_a_failure_that_a_success_may_have_made_good():
    pods = [attempt(number, end, pool=True) for number, end in enumerate([OOM, CRASH, REFUSED])]
    assert named_pods(job("Failed", spec=THREE, succeeded=1), *pods) == ["p1"]


def test_each_index_names_its_own_first_failure():
    pods = [attempt(number, end, index=number % 2) for number, end in enumerate([OOM, OOM, CRASH, CRASH])]
    assert named_pods(job("Failed", spec=indexed(2)), *pods) == ["p0", "p1"]


def test_a_superseded_index_is_named_before_one_that_was_refused():
    pods = attempt(0, REFUSED, index=0), attempt(1, SUPERSEDED, index=1)
    assert named_pods(job("Failed", spec=indexed(2)), *pods) == ["p1", "p0"]


def test_an_index_that_was_refused_does_not_hide_the_one_that_crashed():
    pods = attempt(1, REFUSED, index=0), attempt(2, CRASH, index=1)
    (cause,) = explained(job("Failed", spec=indexed(2)), *pods).causes
    assert cause.text.endswith("container main exited with code 1")


def test_a_step_that_its_ended_hold_refuses_is_a_victim_of_the_step_that_failed():
    deploy = failed("deployed", job="deploy", step="deploy", container="main", name="deploy")
    test = failed(container=ACQUIRER, exit_code=6, waited_for="mutex/m")
    (cause,) = told("barrier/b", mutex("m", holds=(record(**OVERTAKEN),)), deploy, test).causes
    assert (cause.text.split(":")[0], cause.stages) == ("Job deploy failed", "test (failed)")


def test_a_job_whose_wait_for_timed_out_is_a_victim_of_the_job_that_failed():
    waiter = gated("job/test", phase="Failed", reason="WaitTimedOut")
    failure = replace(counted(job("Failed"), waiter).expected["j"].failure, at_ms=NOW + 1)
    (cause,) = told("barrier/later", failed(hold=""), barrier("later", 1, failures=(failure,))).causes
    assert (cause.text.split(":")[0], cause.stages) == ("Job test failed", "j (failed)")
    assert buried(data_of(waiter)) == waiter


def test_a_restarting_container_of_konductor_shows_its_error():
    body, end = pod_body(), exited(ACQUIRER, 6, message="error: the hold has lost its lock\nhint: rerun")
    waiting = {"name": ACQUIRER, "state": {"waiting": {"reason": "CrashLoopBackOff"}}, "lastState": end["state"]}
    body["status"] = {"phase": "Pending", "initContainerStatuses": [waiting]}
    assert Pod.of(body).containers.reason == "the hold has lost its lock"
