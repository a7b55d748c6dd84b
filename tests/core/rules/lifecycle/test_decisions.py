"""When Konductor deletes a pod, and when the hold of a Job ends."""

from dataclasses import replace

import pytest

from konductor_core.rules.arrivals.jobs import Job
from konductor_core.rules.lifecycle import decisions
from konductor_core.rules.lifecycle.decisions import Stop
from konductor_core.rules.lifecycle.pods import Containers
from konductor_core.values.holds import HoldEnd, job_holder
from konductor_core.values.identity import Kind
from tests.core.rules.lifecycle.holders import RUNNING, pod
from tests.support.snapshots import lease, permits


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
