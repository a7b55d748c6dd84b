"""What a Job says about itself, and its next attempt."""

from copy import deepcopy
from datetime import datetime

import pytest

from koncli.rerun.jobs import PipelineJob, time_of, trial_pod
from konductor_core.errors import InvalidInput
from konductor_core.pods.annotations import DONE_INDEXES, KEEPER, WORK
from konductor_core.rules.schedules import BY_HAND, FIRST_CREATED, SCHEDULED
from konductor_core.values.kube_objects import JOB_INDEX, JOB_NAME, JOB_UID, KubePod
from tests.cli.rerun.given import (
    MINUTE,
    T0,
    body_of,
    cron_job_of,
    ended,
    failure_of,
    job_of,
    ms,
    pod_of,
    ref,
    spec_of,
    stamp,
)

ADDED = {"job-name": "j", JOB_NAME: "j", "controller-uid": "old", JOB_UID: "old"}
BY_INDEX = f"a/$(annotation:{JOB_INDEX})"


@pytest.mark.parametrize(
    "spec, waits, arrives, run",
    [
        (spec_of(), "", "", ""),
        (spec_of(wait_gate="g", arrive_barrier="a", run="$(scheduled:%d)"), "gate/g", "barrier/a", "14"),
        (
            spec_of("koncli barrier wait b && koncli barrier arrive a", wait_gate="g"),
            "gate/g barrier/b",
            "barrier/a",
            "",
        ),
        (spec_of(indexes=2, arrive_barrier=BY_INDEX), "", "barrier/a/0 barrier/a/1", ""),
        (spec_of(indexes=2, wait_barrier=BY_INDEX), "barrier/a/0 barrier/a/1", "", ""),
    ],
)
def test_annotations_and_commands_say_where_a_job_waits_and_arrives(spec, waits, arrives, run):
    job = job_of("j", spec)
    assert (job.waits, job.arrives, job.run) == ({*map(ref, waits.split())}, {*map(ref, arrives.split())}, run)


@pytest.mark.parametrize(
    "job, expected",
    [
        (job_of("j", spec_of()), ("Failed", True, False, True)),
        (job_of("j", spec_of(), "Complete"), ("Complete", True, False, False)),
        (job_of("j", spec_of(), "FailureTarget"), ("", True, True, False)),
        (job_of("j", spec_of(), deleted=30), ("Failed", False, False, True)),
        (PipelineJob.scheduled(cron_job_of(), T0), ("", False, False, True)),
    ],
)
def test_a_job_is_due_if_it_has_failed_or_does_not_exist(job, expected):
    assert (job.outcome, job.exists, job.is_active, job.is_due) == expected


@pytest.mark.parametrize("status, expected", [("True", True), ("False", False)])
def test_only_a_condition_that_holds_ends_a_job(status, expected):
    assert (
        bool(
            PipelineJob(
                body_of("j", spec_of()) | {"status": {"conditions": [{"type": "Failed", "status": status}]}}
            ).outcome
        )
        is expected
    )


def test_the_waits_of_all_indexes_count():
    job = job_of("j", spec_of(indexes=2, wait_barrier=BY_INDEX))
    assert job.annotated_waits == {ref("barrier/a/0"), ref("barrier/a/1")}


def test_a_job_without_indexes_cannot_name_one():
    with pytest.raises(InvalidInput, match="completionMode: Indexed"):
        job_of("j", spec_of(arrive_barrier=BY_INDEX))


def test_a_time_without_an_offset_is_in_the_zone_of_the_cron_job():
    cron_job = cron_job_of(timeZone="Asia/Tokyo")
    assert job_of("j", spec_of(), cron_job=cron_job, annotations={SCHEDULED: "2024-12-15T07:30"}).work == f"n-{MINUTE}"


def test_times_that_are_unknown_are_zero():
    job, backfill = job_of("j", spec_of()), PipelineJob.scheduled(cron_job_of(), T0)
    assert (job.created_ms, job.ended_ms, backfill.created_ms, backfill.ended_ms) == (ms(10), ms(20), 0, 0)


@pytest.mark.parametrize(
    "owners, expected",
    [
        ([{"kind": "JobSet", "name": "s"}, {"kind": "RayJob", "name": "r", "controller": True}], "rayjob/r"),
        ([{"kind": "CronJob", "name": "n", "controller": True}], ""),
    ],
)
def test_a_cron_job_is_no_other_controller(owners, expected):
    assert job_of("j", spec_of(), ownerReferences=owners).manager == expected


def test_indexes_stay_complete_through_several_attempts():
    spec = spec_of(indexes=6)
    spec["template"]["metadata"]["annotations"][DONE_INDEXES] = "0,5-9"
    assert job_of("j", spec, done="2-3").complete_indexes == {0, 2, 3, 5}


@pytest.mark.parametrize("kept, annotations", [((), {}), ({3, 0, 1}, {DONE_INDEXES: "0-1,3"})])
def test_the_next_attempt_lacks_what_the_api_server_has_added(kept, annotations):
    metadata = {"labels": {"app": "x", **ADDED}, "annotations": {"a": "b", DONE_INDEXES: "2"}, "finalizers": ["f"]}
    spec = {"selector": {"matchLabels": ADDED}, "backoffLimit": 2, "template": {"metadata": metadata, "spec": {}}}
    owner = {"kind": "ConfigMap", "name": "c", "uid": "u", "blockOwnerDeletion": True}
    job = job_of("j", spec, labels={"team": "y", **ADDED}, annotations={"c": "d"}, ownerReferences=[owner])
    before = deepcopy(job.body)
    template = {"labels": {"app": "x"}, "annotations": {"a": "b", **annotations}, "finalizers": ["f"]}
    assert job.manifest(kept) == {
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": {
            "name": "j",
            "namespace": "etl",
            "labels": {"team": "y"},
            "annotations": {"c": "d", FIRST_CREATED: stamp(10)},
            "ownerReferences": [{**owner, "blockOwnerDeletion": False}],
        },
        "spec": {"backoffLimit": 2, "template": {"metadata": template, "spec": {}}},
    }
    assert job.body == before


def test_a_manual_selector_stays():
    template = {"metadata": {"labels": ADDED, "annotations": {}}, "spec": {}}
    spec = {"manualSelector": True, "selector": {"matchLabels": ADDED}, "template": template}
    manifest = job_of("j", spec).manifest()
    assert (manifest["spec"], trial_pod(manifest, None, 0)["metadata"]["labels"]) == (spec, ADDED)


@pytest.mark.parametrize(
    "present, script",
    [
        (spec_of("fixed", run="$(scheduled:%d)", arrive_barrier="a", wait_barrier="b"), "fixed"),
        (spec_of("fixed", run="$(label:missing)", arrive_barrier="a"), "work"),
        (spec_of("fixed", run="other", arrive_barrier="a"), "work"),
        (spec_of("fixed", run="15", arrive_barrier="b"), "work"),
        (spec_of("fixed", run="15", arrive_barrier="a", more={"completions": 2}), "work"),
        (spec_of("fixed", run="15", arrive_barrier="a", indexes=1), "work"),
    ],
)
def test_the_next_attempt_has_the_present_template_if_that_does_the_same_work(present, script):
    job = job_of("j", spec_of(run="15", arrive_barrier="a"), cron_job=cron_job_of(present, timeZone="Asia/Tokyo"))
    assert job.manifest()["spec"]["template"]["spec"]["containers"][0]["command"][2] == script


@pytest.mark.parametrize(
    "own, added",
    [
        ({}, {FIRST_CREATED: stamp(10), SCHEDULED: "2024-12-14T22:30:00+00:00", BY_HAND: "manual"}),
        ({FIRST_CREATED: stamp(1), SCHEDULED: stamp(0)}, {}),
    ],
)
def test_the_next_attempt_keeps_the_time_that_the_pods_have_worked_for(own, added):
    pods = [{"metadata": {}}, {"metadata": {"annotations": {WORK: f"n-{MINUTE}"}}}]
    job = job_of("by-hand", spec_of(), cron_job=cron_job_of(), pods=pods, annotations=own)
    assert job.manifest()["metadata"]["annotations"] == own | added


@pytest.mark.parametrize(
    "work, cron_job, expected",
    [
        (f"a-b-{MINUTE}", "a-b", T0),
        (f"a-{MINUTE}", "b", None),
        (f"-{MINUTE}", "", None),
        ("a-1", "a", None),
        ("a-by_hand_", "a", None),
    ],
)
def test_the_name_of_scheduled_work_has_its_time(work, cron_job, expected):
    assert time_of(work, cron_job) == expected


@pytest.mark.parametrize(
    "zone, given, written",
    [
        ("Asia/Tokyo", "2024-12-14T22:30Z", "2024-12-15T07:30:00+09:00"),
        ("Asia/Tokyo", "2024-12-15T07:30", "2024-12-15T07:30:00+09:00"),
        (None, "2024-12-15T07:30+09:00", "2024-12-14T22:30:00+00:00"),
    ],
)
def test_a_backfill_is_the_job_that_the_cron_job_would_have_made(zone, given, written):
    cron_job = cron_job_of(timeZone=zone)
    cron_job["spec"]["jobTemplate"]["metadata"] = {"labels": {"a": "b"}, "annotations": {"c": "d"}}
    owner = {"apiVersion": "batch/v1", "kind": "CronJob", "name": "n", "uid": "uid-n", "controller": True}
    assert PipelineJob.scheduled(cron_job, datetime.fromisoformat(given)).manifest()["metadata"] == {
        "name": f"n-{MINUTE}",
        "namespace": "etl",
        "labels": {"a": "b"},
        "annotations": {"c": "d", BY_HAND: "manual", SCHEDULED: written},
        "ownerReferences": [{**owner, "blockOwnerDeletion": False}],
    }


def test_a_deleted_job_keeps_its_name():
    job = PipelineJob.scheduled(cron_job_of(), T0, failure_of(job="again"))
    assert (job.name, job.work) == ("again", f"n-{MINUTE}")


def test_an_unknown_time_zone_is_refused():
    with pytest.raises(InvalidInput) as refusal:
        PipelineJob.scheduled(cron_job_of(timeZone="Nowhere"), T0)
    assert refusal.value.message == "the time zone of cronjob/n is unknown here"
    assert refusal.value.hint == "install the system package tzdata"


@pytest.mark.parametrize("indexes, of_index, hostname", [(0, {}, {}), (3, {JOB_INDEX: "2"}, {"hostname": "j-2"})])
def test_a_trial_pod_is_what_the_job_controller_would_make(indexes, of_index, hostname):
    spec, uid = (
        spec_of(run="$(scheduled:%d)-$(label:controller-uid)", indexes=indexes),
        "00000000-0000-0000-0000-000000000000",
    )
    spec["template"]["metadata"]["labels"] = {"app": "x"}
    assert trial_pod(body_of("j", spec), cron_job_of(timeZone="Asia/Tokyo"), 2) == {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {
            "generateName": "j-",
            "labels": {"app": "x", **ADDED, "controller-uid": uid, JOB_UID: uid, **of_index},
            "annotations": {"konductor.io/run": f"15-{uid}", **of_index},
            "ownerReferences": [{"apiVersion": "batch/v1", "kind": "Job", "name": "j", "uid": uid, "controller": True}],
        },
        "spec": {**spec["template"]["spec"], **hostname},
    }


def exited_with_0(index=None, *, is_signalled=False):
    keeper = ended(KEEPER, 0, message="LeaseLost: sent TERM" if is_signalled else None, restartPolicy="Always")
    return pod_of(keeper, main=ended("main", 0), phase="Succeeded", index=index, name=f"p-{index}-{is_signalled}")


def complete(spec, pods, succeeded, done=""):
    body = body_of("j", spec, "Complete", done=done)
    body["status"]["succeeded"] = succeeded
    return PipelineJob(body, None, [KubePod(pod) for pod in pods])


def test_a_job_that_counts_a_signalled_pod_as_its_success_is_due():
    job = complete(spec_of(), [exited_with_0(is_signalled=True)], 1)
    assert (job.is_due, job.reason) == (True, "its pod was stopped (LeaseLost)")
    assert not complete(spec_of(), [exited_with_0(is_signalled=True), exited_with_0()], 1).is_due


def test_only_the_index_of_a_signalled_pod_is_repeated():
    job = complete(spec_of(indexes=2), [exited_with_0(0), exited_with_0(1, is_signalled=True)], 2, done="0-1")
    assert (job.is_due, job.complete_indexes) == (True, {0})
