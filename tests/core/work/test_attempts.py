"""What is read from a pod, a Job and their tombstones."""

import json
from dataclasses import replace

import pytest

from konductor_core.pods.annotations import DONE_INDEXES, JOB_INDEX, KEEPER
from konductor_core.work.attempts import Attempt
from konductor_core.work.jobs import Job
from konductor_core.work.tombstones import Tombstone, data_of
from tests.core.work.bodies import ENDED, asked, at, exited, indexed, job, job_body, pod, pod_body

RUNS = {"name": "proxy", "state": {"running": {}}}
RULES = {"restartPolicyRules": [{"action": "Restart"}]}


def with_helper(*states, life="running", main="main", policy="Never", own=None, **status):
    words = {"acquire_mutex": "m", "on_lost": status.pop("on_lost")} if "on_lost" in status else {}
    body = pod_body(life, annotations=asked(main_container=main, **words))
    body["spec"] = {"restartPolicy": policy, "containers": [{"name": "main", **(own or {})}, {"name": "proxy"}]}
    body["status"] |= {"containerStatuses": list(states), **status}
    return Attempt.of(body)


@pytest.mark.parametrize(
    "attempt, phase, has_succeeded",
    [
        (with_helper(exited("main", 0), RUNS), "Succeeded", True),
        (with_helper(exited("main", 0), RUNS, policy="OnFailure"), "Succeeded", True),
        (with_helper(exited("main", 0), exited("proxy", 1), life="crash"), "Succeeded", True),
        (with_helper(exited("main", 0), exited("proxy", 0), life="ok", own=RULES), "Succeeded", True),
        (with_helper(exited("main", 0), RUNS, life="deleted"), "Succeeded", False),
        (with_helper(exited("main", 0), RUNS, life="evicted"), "Succeeded", False),
        (with_helper(exited("main", 0), life="crash", reason="DeadlineExceeded"), "Failed", False),
        (with_helper(exited("main", 7), RUNS), "Failed", False),
        (with_helper(exited("main", 7), RUNS, policy="OnFailure"), "Running", False),
        (with_helper(exited("main", 0), RUNS, own={"restartPolicy": "Always"}), "Running", False),
        (with_helper(exited("main", 0), RUNS, own=RULES), "Running", False),
        (with_helper(exited("main", 0), RUNS, main=None), "Running", False),
        (with_helper(exited("main", 0), RUNS, main="main, proxy"), "Running", False),
        (with_helper(exited("main", 0), RUNS, main="main, misspelt"), "Running", False),
        (with_helper(exited("main", 0), exited("proxy", 1), main="main, proxy"), "Failed", False),
        (with_helper(exited("proxy", 0)), "Running", False),
    ],
)
def test_the_main_containers_decide_how_a_pod_has_ended(attempt, phase, has_succeeded):
    assert (attempt.phase, attempt.has_succeeded) == (phase, has_succeeded)


def test_a_success_of_the_main_container_outlasts_the_deletion_of_its_pod():
    before = with_helper(exited("main", 0), RUNS)
    after = with_helper(exited("main", 0), exited("proxy", 143, ENDED + 60), life="crash deleted")
    assert after.ended_ms == ENDED * 1000
    assert (after.has_succeeded, after.after(before).has_succeeded, before.after(after).has_succeeded) == (
        False,
        True,
        True,
    )


@pytest.mark.parametrize("life, has_succeeded", [("ok deleted", True), ("ok signalled", False)])
def test_with_on_lost_signal_only_the_end_of_the_keeper_confirms_a_success(life, has_succeeded):
    before = with_helper(exited("main", 0), RUNS, on_lost="signal")
    assert (before.has_succeeded, before.is_over) == (False, False)
    after = with_helper(exited("main", 0), exited("proxy", 0), life=life, on_lost="signal")
    assert after.after(before).has_succeeded == before.after(after).has_succeeded == has_succeeded


@pytest.mark.parametrize(
    "name, state, message, lost_lease",
    [
        (KEEPER, "state", "LeaseLost: sent TERM", True),
        (KEEPER, "lastState", "LeaseLost: sent TERM", True),
        (KEEPER, "state", "error: LeaseLost", False),
        ("own", "state", "LeaseLost", False),
    ],
)
def test_only_the_keeper_says_that_it_has_signalled(name, state, message, lost_lease):
    body = pod_body("ok")
    body["status"]["initContainerStatuses"] = [{"name": name, state: {"terminated": {"message": message}}}]
    assert Attempt.of(body).lost_lease == lost_lease


@pytest.mark.parametrize(
    "spec, size",
    [({"completions": 3, "parallelism": 2}, 3), ({"completions": None, "parallelism": 2}, 2), ({"completions": 0}, 0)],
)
def test_a_job_has_a_participant_for_each_completion_or_pod_of_its_queue(spec, size):
    assert job(spec=spec).size == size


def test_a_job_leaves_out_the_indexes_that_a_rerun_keeps():
    rerun = job(spec=indexed(6), annotations=asked() | {DONE_INDEXES: "1-2,9"}, completedIndexes="0-1,4")
    assert list(rerun.indexes(with_completed=False)) == ["3", "5"]
    assert list(rerun.indexes(with_completed=True)) == ["0", "3", "4", "5"]


@pytest.mark.parametrize(
    "words, given",
    [
        ({}, [""]),
        ({"acquire_mutex": f"m/$(annotation:{JOB_INDEX})"}, [""]),
        ({"arrival_id": f"shard-$(annotation:{JOB_INDEX})"}, ["shard-0", "shard-1"]),
        ({"arrival_id": "$(label:unknown)"}, []),
        ({"arrive_barrier": None}, []),
    ],
)
def test_a_job_has_a_template_for_each_way_in_which_its_pods_arrive(words, given):
    templates = job(spec=indexed(2), annotations=asked(**words)).templates
    assert [each.given for each in templates] == given
    assert all(each.is_template for each in templates)
    assert len({each.uid for each in templates}) == len(given)


def test_an_older_state_of_a_job_undoes_nothing():
    active, complete = job(uncountedTerminatedPods={"succeeded": ["a"]}), job("Complete", succeeded=1)
    assert replace(active, gone=True).after(complete) == replace(complete, gone=True, counted=("a",))
    assert job().after(job(succeeded=1)).succeeded == 1


def test_a_job_that_is_listed_again_is_not_deleted():
    assert replace(job(), gone=True).after(job("deleted")) == job("deleted")
    assert job().after(job("deleted")) == job()


def buried(data):
    metadata = {"namespace": "system", "name": "t", "uid": "t", "creationTimestamp": at(7)}
    return Tombstone.of({"metadata": metadata, "data": data}).deleted


@pytest.mark.parametrize(
    "deleted",
    [
        pod("crash signalled", job="j", annotations=asked(wait_gate="g", acquire_mutex="m", on_lost="signal")),
        job("Failed", spec=indexed(3), owner="JobSet", completedIndexes="0", failedIndexes="1-2"),
    ],
)
def test_a_tombstone_has_all_that_was_known(deleted):
    assert buried(data_of(deleted)) == deleted


def test_the_tombstone_of_an_unfinished_job_has_the_time_of_its_deletion():
    assert buried(data_of(job())).ended_ms == 7_000


def test_a_tombstone_of_format_3_is_read():
    fields = {"namespace": "etl", "name": "j", "uid": "j", "goals": [["barrier/b", "success", ""]], "exit": ["", 0]}
    old = json.loads(data_of(Job.of(job_body("Failed", spec=indexed(3))))["job"]) | {"stand_in": fields}
    deleted = buried({"job": json.dumps(old)})
    assert (deleted.size, deleted.templates[0].targets[0].object) == (3, "barrier/b")
