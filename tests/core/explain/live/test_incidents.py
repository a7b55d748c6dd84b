"""Incidents: from each waiting pod, the first line names the true cause, and the first change is the right one.

tests/e2e/test_incidents.py runs such remedies on a cluster, and tests/cli/commands/test_remedies.py on a server.
"""

from dataclasses import replace

import pytest

from konductor_core.controller.objects.projection import project
from konductor_core.explain.live.explanation import explain
from konductor_core.explain.live.overview import overview
from konductor_core.flows.reading.namespace_snapshots import NamespaceSnapshot
from konductor_core.flows.reading.obstacles import Obstacle
from konductor_core.models import BarrierSpec, MutexSpec, Pause
from konductor_core.models.failures import failure_facts
from konductor_core.values.identity import Kind
from konductor_core.values.origins import Origin, arrival_at
from tests.core.explain.live.incidents import (
    EXTRACT,
    GAVE_UP,
    INCIDENTS,
    LOADS,
    REPORT,
    RERUN,
    SHARD,
    TIMED_OUT,
    TRANSFORM,
    failure,
    night,
    queued,
    stage,
    work,
)
from tests.support.snapshots import NOW, lease, permits, waiter


@pytest.mark.parametrize("snapshot, pods, cause, repair", INCIDENTS.values(), ids=INCIDENTS)
def test_each_pod_learns_the_true_cause_and_a_safe_repair(snapshot, pods, cause, repair):
    assert overview(snapshot).causes[0].text == cause
    for pod in pods:
        found = explain(snapshot, pod)
        assert [each.text for each in found.causes] == [cause], pod
        first = next(remedy for remedy in found.remedies if remedy.type in {"repair", "override"})
        assert (first.type, first.command or first.text) == ("repair", repair)
        assert not [remedy for remedy in found.remedies if " arrive " in remedy.command]
        overrides = [remedy for remedy in found.remedies if remedy.type == "override"]
        assert all(remedy.risk for remedy in overrides)
        assert [*found.remedies[len(found.remedies) - len(overrides) :]] == overrides


def test_a_cause_has_four_lines_and_counts_by_job():
    (cause,) = explain(INCIDENTS["failed shard"][0], REPORT).causes
    assert [*cause.rows(NOW)] == [
        ("Cause", SHARD),
        ("Blocks", "transform → load (3 pods) → report, for 2s; times out in 5h57m"),
        ("Logs", f"kubectl -n etl logs pod/{EXTRACT} -c main"),
        ("Repair", RERUN),
    ]


def test_jobs_that_failed_in_their_waits_are_victims():
    (cause,) = overview(INCIDENTS["timeout chain"][0]).causes
    assert cause.stages == "transform (failed) → load (3 pods, failed) → report (failed)"


def test_a_job_is_its_own_cause_once_the_object_of_its_wait_has_opened():
    snapshot = NamespaceSnapshot(
        "etl", (stage("extracted", phase="Open"), stage("transformed", [TRANSFORM], LOADS, [GAVE_UP]))
    )
    (cause,) = overview(snapshot).causes
    assert cause.text.startswith("Job transform-29971863 failed in its wait for barrier/extracted/tonight")


def test_a_failure_that_a_quorum_can_do_without_is_no_cause():
    spec = BarrierSpec(2, quorum=1, keyed=True)
    snapshot = NamespaceSnapshot(
        "etl", (stage("extracted", [EXTRACT, LOADS[0]], [REPORT], [failure(EXTRACT)], spec=spec),)
    )
    assert [(cause.type, cause.needs_action) for cause in overview(snapshot).causes] == [("running", False)]


def test_a_chain_of_thousands_of_waits_is_followed_to_its_end():
    locks = [queued(f"m{number}", f"p{number + 1}", f"p{number}") for number in range(1_500)]
    assert overview(NamespaceSnapshot("etl", tuple(locks))).causes[0].text == "p1500 has held mutex/m1499 for 1m"


@pytest.mark.parametrize(
    "failures, spec, shown",
    [
        ([], BarrierSpec(2), None),
        ([failure(EXTRACT)], BarrierSpec(2, quorum=1), None),
        ([failure(EXTRACT)], BarrierSpec(2), "extract-29971863-2 failed (tonight)"),
        ([GAVE_UP], BarrierSpec(2), "transform-29971863 failed waiting (tonight)"),
        ([GAVE_UP, failure(EXTRACT)], BarrierSpec(2, quorum=1), "extract-29971863-2 and 1 more failed (tonight)"),
    ],
)
def test_kubectl_shows_without_which_job_a_barrier_cannot_open(failures, spec, shown):
    assert project(stage("b", failures=failures, spec=spec), {}, 1).get("blockedBy") == shown


@pytest.mark.parametrize(
    "reason, is_offered",
    [
        ("container main exited with code 7", True),
        ("container konductor-acquire exited with code 70", True),
        ("container konductor-acquire exited with code 7, job/x ended with PodFailurePolicy", False),
        ("the pod was stopped (Superseded)", False),
    ],
)
def test_no_rerun_is_offered_for_a_superseded_job(reason, is_offered):
    stored = replace(failure(EXTRACT), reason=reason, **failure_facts(reason))
    assert ("koncli rerun" in stored.sentence("etl")) == is_offered


def test_a_keyed_object_is_explained_by_its_keys_in_use():
    def of_key(key, *holders_and_waiters, **more):
        return permits(Kind.MUTEX, "m", *holders_and_waiters, key=key, spec=MutexSpec(keyed=True), **more)

    pause = Pause(by="ops", reason="429", since_ms=NOW, key="paused")
    keys = of_key("idle"), of_key("paused", pauses=(pause,)), of_key("wanted", (lease("slow"),), (waiter("next"),))
    found = explain(NamespaceSnapshot("etl", (of_key(""), *keys)), "mutex/m")
    assert [link.object for link in found.chain if not link.depth] == ["mutex/m/wanted", "mutex/m/paused"]
    assert (found.waiting, [cause.text for cause in found.causes]) == (True, ["slow has held mutex/m/wanted for 1m"])


def test_numbered_jobs_of_unknown_origin_are_not_taken_for_indexes():
    snapshot = NamespaceSnapshot("etl", (stage("a", [EXTRACT], ["stage-2-x7k2p", "stage-3-x7k2p"]),))
    assert overview(snapshot).causes[0].stages == "stage-2 and stage-3"


@pytest.mark.parametrize("at, cause", [("a/tonight", "start"), ("a/tomorrow", "running"), ("b/tonight", "running")])
def test_an_arrival_id_names_a_pod_only_at_its_own_object_and_run(at, cause):
    snapshot = night(stage("a", ["build-x"], [TRANSFORM]), obstacles=(Obstacle("task", "ErrImagePull"),))
    origins = {"task": Origin("Pod", "task", arrivals=(arrival_at(f"barrier/{at}", "build"),))}
    assert overview(replace(snapshot, origins=origins)).causes[0].type == cause


def test_a_pod_that_has_arrived_and_cannot_start_is_named_beside_its_missing_sibling():
    snapshot = night(stage("a", [LOADS[1]], [EXTRACT]), obstacles=(Obstacle(LOADS[0], "ErrImagePull"),))
    origins = {pod: Origin("Job", "load-29971863", str(index)) for index, pod in enumerate(LOADS)}
    snapshot = replace(snapshot, statuses=snapshot.statuses[:1], origins=origins)
    assert [cause.type for cause in overview(snapshot).causes] == ["start", "running"]


def test_the_timeout_of_a_gang_names_the_worker_that_never_came():
    waited = failure(TRANSFORM, "barrier/workers/tonight", 6)
    (cause,) = overview(
        NamespaceSnapshot("etl", (stage("workers", [TRANSFORM, EXTRACT], [], [waited], **TIMED_OUT),))
    ).causes
    assert cause.text == f"barrier/workers/tonight has failed: timeout with 0/1 arrived; still missing: {work(EXTRACT)}"
