"""The cause is the first failure, and never the exit code of one of Konductor's containers."""

from dataclasses import replace

import pytest

from konductor_core.pods.annotations import ACQUIRER
from konductor_core.work.arrivals.attempts import Exit
from konductor_core.work.arrivals.tombstones import MORE, data_of
from konductor_core.work.lifecycle.pods import Pod
from tests.core.explain.live.given import OVERTAKEN, failed, record
from tests.core.work.bodies import CREATED, exited, indexed, job, pod, pod_body
from tests.core.work.counting import THREE, buried, counted, explained, gated
from tests.support.scenes import NOW, barrier, mutex, told

CRASH = {"exit": Exit("main", 1)}
OOM = {"exit": Exit("main", 137, "OOMKilled")}
OVERDUE = {"exit": Exit("main", 143), "stopped": "MaxHoldExceeded", "lost_lease": True, "finished": False}
REFUSED = {"exit": Exit(ACQUIRER, 6, "Error", "the hold has lost its lock; koncli rerun")}
DELETED = {"exit": Exit(ACQUIRER, 143), "stopped": "Deleted", "finished": False}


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
    data = data_of(waiter)
    assert buried(data) == waiter
    assert "job/test" not in data["pod"] + data[MORE], "earlier controllers refuse unknown fields"


def test_a_restarting_container_of_konductor_shows_its_error():
    body, end = pod_body(), exited(ACQUIRER, 6, message="error: the hold has lost its lock\nhint: rerun")
    waiting = {"name": ACQUIRER, "state": {"waiting": {"reason": "CrashLoopBackOff"}}, "lastState": end["state"]}
    body["status"] = {"phase": "Pending", "initContainerStatuses": [waiting]}
    assert Pod.of(body).containers.reason == "the hold has lost its lock"
