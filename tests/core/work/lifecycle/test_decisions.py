"""When Konductor deletes a pod, and when the hold of a Job ends."""

from dataclasses import replace

import pytest

from konductor_core.values.holds import HoldEnd, job_holder
from konductor_core.values.identity import Kind
from konductor_core.work.arrivals.jobs import Job
from konductor_core.work.lifecycle import decisions
from konductor_core.work.lifecycle.decisions import FailedStart, Stop
from konductor_core.work.lifecycle.pods import Containers, Pod
from tests.support.scenes import lease, mutex, permits

RUNNING = Containers(has_started=True, app_runs=True, keeper_runs=True)


def pod(**annotations):
    asked = {"acquire_mutex": "m", "start_timeout": "10s", **annotations}
    named = {f"konductor.io/{name.replace('_', '-')}": text for name, text in asked.items()}
    metadata = {"name": "p", "namespace": "etl", "uid": "u", "annotations": named}
    return Pod.of({"metadata": metadata, "spec": {"restartPolicy": "Never"}})


STUCK = replace(pod(), containers=Containers(stuck="app"))


@pytest.mark.parametrize(
    "containers, restarts, deleted_with",
    [
        pytest.param(RUNNING, False, {"delete-pod"}, id="the keeper signals"),
        pytest.param(RUNNING, True, {"delete-pod", "signal"}, id="the kubelet restarts the app"),
        pytest.param(RUNNING._replace(keeper_runs=False), False, {"delete-pod", "signal"}, id="no keeper"),
        pytest.param(RUNNING._replace(keeper_has_restarted=True), False, {"delete-pod", "signal"}, id="new keeper"),
        pytest.param(Containers(keeper_has_restarted=True), False, {"delete-pod"}, id="no app to signal"),
    ],
)
@pytest.mark.parametrize("on_lost", ["continue", "signal", "delete-pod", "malformed"])
@pytest.mark.parametrize("arrives", [{}, {"arrive_barrier": "b"}])
def test_a_loss_deletes_a_pod_that_nothing_else_would_stop(containers, restarts, deleted_with, on_lost, arrives):
    loser = replace(pod(on_lost=on_lost, **arrives), containers=containers, restarts=restarts)
    expected = Stop("LeaseLost", is_marked=True) if on_lost in deleted_with else None
    assert decisions.stop_after_loss(loser) == expected


@pytest.mark.parametrize(
    "holder, winner, on_conflict, is_deleted",
    [
        pytest.param(pod(), "new", "Replace", True, id="replaced"),
        pytest.param(pod(), "", "Replace", False, id="the newest"),
        pytest.param(pod(), "new", "KeepNewest", False, id="Replace only in Redis"),
        pytest.param(pod(acquire_mutex="other"), "new", "Replace", False, id="its program has locked"),
        pytest.param(pod(acquire_namespace="other"), "new", "Replace", False, id="it names another namespace"),
        pytest.param(replace(pod(), uid="later"), "new", "Replace", False, id="a namesake"),
        pytest.param(replace(pod(), phase="Succeeded"), "new", "Replace", False, id="ended"),
        pytest.param(replace(pod(), deleting=True), "new", "Replace", False, id="terminating"),
    ],
)
def test_replace_deletes_the_holder_whose_annotations_name_the_mutex(holder, winner, on_conflict, is_deleted):
    status = permits(Kind.MUTEX, "m", (lease("p", pod="p", uid="u", superseded_by=winner),))
    expected = Stop("Superseded", is_marked=True, cause="is superseded at mutex/m by new") if is_deleted else None
    assert decisions.stop_if_asked(holder, status, {"onConflict": on_conflict}) == expected


@pytest.mark.parametrize(
    "change, expected",
    [
        pytest.param({}, ("app", 1, 3), id="still stuck"),
        pytest.param({"containers": Containers()}, ("app", 1, 3), id="another attempt"),
        pytest.param({"containers": Containers(stuck="next")}, ("next", 5, None), id="another container"),
        pytest.param({"uid": "later"}, ("app", 5, None), id="a stuck namesake"),
        pytest.param({"uid": "later", "containers": Containers()}, None, id="a healthy namesake"),
        pytest.param({"containers": RUNNING}, None, id="started"),
        pytest.param({"phase": "Failed"}, None, id="ended"),
        pytest.param({"deleting": True}, None, id="terminating"),
    ],
)
def test_the_start_timeout_counts_for_one_container_of_one_pod(change, expected):
    changed = replace(STUCK, **change)
    start = decisions.follow_start(FailedStart(STUCK, "app", 1, 3), changed, 5)
    assert start == (expected and FailedStart(changed, *expected))


AWAITED, REFUSED = [mutex("m", "p", "rival")], [mutex("m", "p", counters={"refusals": 2})]


@pytest.mark.parametrize(
    "holder, held, now, refusals, expected",
    [
        pytest.param(STUCK, AWAITED, 11, None, (0, True), id="another waits"),
        pytest.param(STUCK, AWAITED, 10.9, None, (0, False), id="too early"),
        pytest.param(pod(), AWAITED, 11, None, (0, False), id="during an attempt"),
        pytest.param(STUCK, [], 11, None, (None, False), id="holds nothing"),
        pytest.param(STUCK, REFUSED, 11, None, (2, False), id="refusals before the first look"),
        pytest.param(STUCK, REFUSED, 11, 2, (2, False), id="no refusal since"),
        pytest.param(STUCK, REFUSED, 11, 0, (0, True), id="refusals since"),
    ],
)
def test_a_stuck_pod_is_deleted_after_its_timeout_if_others_need_its_permits(holder, held, now, refusals, expected):
    start, stop = decisions.stop_if_stuck(FailedStart(holder, "app", 1, refusals), held, now)
    assert start.refusals == expected[0]
    assert stop == (Stop("StartTimedOut", is_marked=False) if expected[1] else None)


JOB = Job(namespace="etl", name="j", uid="0123456789", work="j")


@pytest.mark.parametrize(
    "job, is_kept",
    [
        (JOB, True),
        (None, False),
        (replace(JOB, uid="namesake"), False),
        (replace(JOB, outcome="Complete"), False),
        (replace(JOB, outcome="Failed"), False),
        (replace(JOB, is_suspended=True), False),
        (replace(JOB, has_deletion_timestamp=True), False),
        (replace(JOB, gone=True), False),
    ],
)
def test_a_hold_lasts_while_its_job_may_make_pods(job, is_kept):
    assert decisions.keeps_hold(job, HoldEnd.of(job_holder("j", JOB.uid), "etl")) is is_kept
