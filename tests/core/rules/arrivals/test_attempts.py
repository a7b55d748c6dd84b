"""What is read from a pod, a Job and their tombstones."""

from dataclasses import replace
from functools import partial

import pytest

from konductor_core.pods.annotations import DONE_INDEXES, KEEPER
from konductor_core.rules.arrivals.attempts import Attempt
from konductor_core.rules.arrivals.jobs import Job, pod_of
from konductor_core.rules.arrivals.tombstones import Tombstone, data_of
from konductor_core.rules.schedules import SCHEDULED
from konductor_core.values.index_ranges import ranges_text
from konductor_core.values.kube_objects import JOB_INDEX, KubeJob
from tests.core.rules.bodies import CREATED, ENDED, JOB_ENDED, asked, exited, indexed, job, job_body, pod, pod_body
from tests.core.rules.counting import buried

RUNS = {"name": "proxy", "state": {"running": {}}}
RULES = {"restartPolicyRules": [{"action": "Restart"}]}


def with_helper(*states, life="running", main="main", policy="Never", own=None, **status):
    words = {"acquire_mutex": "m", "on_lost": status.pop("on_lost")} if "on_lost" in status else {}
    body = pod_body(life, annotations=asked(main_container=main, **words))
    body["spec"] = {"restartPolicy": policy, "containers": [{"name": "main", **(own or {})}, {"name": "proxy"}]}
    body["status"] |= {"containerStatuses": list(states), **status}
    return Attempt.of(body)


@pytest.mark.parametrize(
    "make, phase, has_succeeded",
    [
        (partial(with_helper, exited("main", 0), RUNS), "Succeeded", True),
        (partial(with_helper, exited("main", 0), RUNS, policy="OnFailure"), "Succeeded", True),
        (partial(with_helper, exited("main", 0), exited("proxy", 1), life="crash"), "Succeeded", True),
        (partial(with_helper, exited("main", 0), exited("proxy", 0), life="ok", own=RULES), "Succeeded", True),
        (partial(with_helper, exited("main", 0), RUNS, life="deleted"), "Succeeded", False),
        (partial(with_helper, exited("main", 0), RUNS, life="evicted"), "Succeeded", False),
        (partial(with_helper, exited("main", 0), life="crash", reason="DeadlineExceeded"), "Failed", False),
        (partial(with_helper, exited("main", 7), RUNS), "Failed", False),
        (partial(with_helper, exited("main", 7), RUNS, policy="OnFailure"), "Running", False),
        (partial(with_helper, exited("main", 0), RUNS, own={"restartPolicy": "Always"}), "Running", False),
        (partial(with_helper, exited("main", 0), RUNS, own=RULES), "Running", False),
        (partial(with_helper, exited("main", 0), RUNS, main=None), "Running", False),
        (partial(with_helper, exited("main", 0), RUNS, main="main, proxy"), "Running", False),
        (partial(with_helper, exited("main", 0), RUNS, main="main, misspelt"), "Running", False),
        (partial(with_helper, exited("main", 0), exited("proxy", 1), main="main, proxy"), "Failed", False),
        (partial(with_helper, exited("proxy", 0)), "Running", False),
    ],
)
def test_the_main_containers_decide_how_a_pod_has_ended(make, phase, has_succeeded):
    attempt = make()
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
    [
        ({"completions": 3, "parallelism": 2}, 3),
        ({"completions": None, "parallelism": 2}, 2),
        ({"completions": 0}, 0),
        ({"completions": None}, 1),
    ],
)
def test_a_job_has_a_participant_for_each_completion_or_pod_of_its_queue(spec, size):
    assert job(spec=spec).size == size


def test_all_that_arrivals_depend_on_is_read_from_a_job():
    plain = Job(namespace="etl", name="j", uid="j", work="j", created_ms=CREATED * 1000)
    assert job(annotations={}) == plain
    body = job_body("Failed DeadlineExceeded", annotations={}, owner="CronJob")
    body["metadata"]["annotations"] = {SCHEDULED: "1970-01-01T01:00:00Z"}
    assert Job.of(body) == replace(
        plain,
        work="owner-60",
        cron_job="owner",
        scheduled="1970-01-01T01:00:00Z",
        outcome="Failed",
        reason="DeadlineExceeded",
        ended_ms=JOB_ENDED * 1000,
    )


@pytest.mark.parametrize("is_controller", [True, False])
def test_only_a_controlling_owner_may_repair_a_job(is_controller):
    body = job_body(owner="JobSet")
    body["metadata"]["ownerReferences"][0]["controller"] = is_controller
    assert Job.of(body).is_controlled is is_controller


def test_a_template_is_the_first_pod_that_the_job_would_make():
    annotations = {"konductor.io/arrival-id": "$(label:job-name)/$(label:batch.kubernetes.io/job-name)"}
    metadata = pod_of(KubeJob(job_body(uid="j#1", annotations=annotations, spec=indexed(2))))["metadata"]
    names = {"name": "j", "namespace": "etl", "uid": "j#1"}
    assert metadata == names | {
        "annotations": {"konductor.io/arrival-id": "j/j", JOB_INDEX: "0"},
        "ownerReferences": [names | {"kind": "Job", "controller": True}],
    }


def test_indexes_are_written_as_in_the_status_of_a_job():
    assert ranges_text([7, 0, 2, 3, 4, 8]) == "0,2-4,7-8"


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
    assert job().after(job("Failed")) == job("Failed")


@pytest.mark.parametrize("end", ["", "Failed"])
def test_a_later_state_of_a_job_replaces_the_earlier_one(end):
    later = job(end, spec=indexed(2), failedIndexes="1")
    assert later.after(job(spec=indexed(2))) == later.after(job(end, spec=indexed(2))) == later


def test_what_a_job_counts_during_its_deletion_is_no_success():
    def deleting(*end, **status):
        body = job_body(*end, spec=indexed(2), **status)
        body["metadata"]["deletionTimestamp"] = body["metadata"]["creationTimestamp"]
        return Job.of(body)

    began = deleting(succeeded=1, completedIndexes="0").after(job(spec=indexed(2)))
    last = deleting("Complete", succeeded=2, completedIndexes="0,1", uncountedTerminatedPods={"succeeded": ["b"]})
    known = last.after(began)
    assert (known.outcome, known.succeeded, known.completed, known.counted) == ("Complete", 1, ((0, 0),), ())


def test_a_job_that_is_listed_again_is_not_deleted():
    assert replace(job(), gone=True).after(job("deleted")) == job("deleted")
    assert job().after(job("deleted")) == job()


@pytest.mark.parametrize(
    "deleted",
    [
        pod("crash signalled", job="j", annotations=asked(wait_gate="g", acquire_mutex="m", on_lost="signal")),
        job("Failed", spec=indexed(3), owner="JobSet", completedIndexes="0", failedIndexes="1-2"),
        replace(job("Failed"), labels={"step": "deploy"}),
    ],
)
def test_a_tombstone_has_all_that_was_known(deleted):
    assert buried(data_of(deleted)) == deleted


def test_the_tombstone_of_an_unfinished_job_has_the_time_of_its_deletion():
    assert buried(data_of(job())).ended_ms == 7_000


def test_a_tombstone_that_cannot_be_read_can_still_be_deleted():
    body = {"metadata": {"namespace": "system", "name": "t", "uid": "u"}, "data": {"pod": "{}"}}
    assert Tombstone.of(body) == (("ConfigMap", "system", "t", ""), "u", None, 1)
