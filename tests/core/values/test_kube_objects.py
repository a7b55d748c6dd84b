"""The reader of Kubernetes' objects, and where two of its answers differ on purpose."""

import pytest

from konductor_core.errors import InvalidInput
from konductor_core.values.kube_objects import JOB_NAME, JOB_UID, KubeJob, KubePod, job_labels

JOB, NONE = ("j", "u"), ("", "")
TIME = "1970-01-01T00:00:02Z"


def owner(kind, *, controller=True):
    return {"kind": kind, "name": "j", "uid": "u", "controller": controller}


def conditions(**states):
    return [{"type": name, "status": state, "lastTransitionTime": TIME} for name, state in states.items()]


@pytest.mark.parametrize(
    "owners, labels, job, controlling_job",
    [
        pytest.param(None, None, NONE, NONE, id="bare"),
        pytest.param([owner("Job")], job_labels(*JOB), JOB, JOB, id="of a Job"),
        pytest.param([owner("Job")], {}, JOB, JOB, id="manualSelector"),
        pytest.param([owner("Job")], job_labels("former", "f"), JOB, JOB, id="adopted"),
        pytest.param([], job_labels(*JOB), JOB, NONE, id="orphan"),
        pytest.param([], {JOB_UID: "u"}, ("", "u"), NONE, id="only the label with the uid"),
        pytest.param([], {JOB_NAME: "j"}, NONE, NONE, id="only the label with the name"),
        pytest.param([owner("Job", controller=False)], {}, NONE, NONE, id="only deleted with a Job"),
        pytest.param([owner("ConfigMap", controller=False), owner("Job")], {}, JOB, JOB, id="two owners"),
        pytest.param([owner("ReplicaSet")], {}, NONE, NONE, id="of a Deployment"),
    ],
)
def test_an_orphan_does_the_work_of_a_job_that_no_longer_controls_it(owners, labels, job, controlling_job):
    pod = KubePod({"metadata": {"ownerReferences": owners, "labels": labels}})
    assert (pod.job, pod.controlling_job) == (job, controlling_job)


@pytest.mark.parametrize(
    "phase, deleted, disrupted, expected",
    [
        ("Running", None, "False", (False, False, False)),
        ("Unknown", None, "True", (False, False, True)),
        ("Running", TIME, "False", (False, True, True)),
        ("Succeeded", None, "True", (True, False, True)),
        ("Failed", None, "False", (True, False, False)),
    ],
)
def test_an_evicted_pod_is_interrupted_before_it_is_deleted_or_has_ended(phase, deleted, disrupted, expected):
    status = {"phase": phase, "conditions": conditions(DisruptionTarget=disrupted)}
    pod = KubePod({"metadata": {"deletionTimestamp": deleted}, "status": status})
    assert (pod.has_ended, pod.is_deleting, pod.is_interrupted) == expected


@pytest.mark.parametrize(
    "states, outcome",
    [
        ({}, ""),
        ({"Suspended": "True"}, ""),
        ({"FailureTarget": "True"}, ""),
        ({"SuccessCriteriaMet": "True", "Complete": "False"}, ""),
        ({"FailureTarget": "True", "Failed": "True"}, "Failed"),
        ({"Failed": "False", "Complete": "True"}, "Complete"),
    ],
)
def test_only_a_final_condition_ends_a_job(states, outcome):
    job = KubeJob({"status": {"conditions": conditions(**states)}})
    assert (job.outcome, job.ended_ms) == (outcome, 2_000 if outcome else 0)


@pytest.mark.parametrize("completions, parallelism, size", [(None, None, 1), (None, 3, 3), (5, 3, 5), (0, 3, 0)])
def test_the_size_of_a_work_queue_is_its_parallelism(completions, parallelism, size):
    assert KubeJob({"spec": {"completions": completions, "parallelism": parallelism}}).size == size


@pytest.mark.parametrize("kind, manager", [("CronJob", ""), ("JobSet", "jobset/j")])
def test_a_cron_job_controls_its_jobs_without_managing_them(kind, manager):
    job = KubeJob({"metadata": {"ownerReferences": [owner(kind)]}})
    assert (job.controller, job.manager) == (owner(kind), manager)


@pytest.mark.parametrize(
    "path",
    [
        "metadata.labels",
        "metadata.annotations",
        "metadata.ownerReferences",
        "spec.containers",
        "spec.initContainers",
    ],
)
def test_a_part_of_the_wrong_type_is_refused_with_its_path(path):
    part, field = path.split(".")
    with pytest.raises(InvalidInput, match=f"^{path} "):
        KubePod({part: {field: "text"}})
