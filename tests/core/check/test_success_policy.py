"""`koncli check` warns of a barrier that needs indexes without which a Job may complete."""

import pytest

from tests.core.check.manifests import checked, job

ARRIVE = {"arrive-barrier": "b"}
LEADER = {"succeededIndexes": "0"}


def barrier(**spec):
    return {"apiVersion": "konductor.io/v1", "kind": "Barrier", "metadata": {"name": "b"}, "spec": spec}


def indexed(*rules, name="train", annotations=ARRIVE, command="work"):
    manifest = job(name, annotations, command)
    manifest["spec"] |= {"completionMode": "Indexed", "completions": 4, "parallelism": 4}
    if rules:
        manifest["spec"]["successPolicy"] = {"rules": list(rules)}
    return manifest


def warnings(*documents):
    return [warning for warning in checked(*documents).warnings if "successPolicy" in warning]


def test_the_warning_points_to_wait_for_and_the_answer_is_not_fine():
    documents = barrier(expected=4), indexed(LEADER), job("report", {"wait-barrier": "b"})
    (warning,) = warnings(*documents)
    assert warning.endswith(
        "barrier/b needs 4 arrivals, but job/train may complete without 3 of its pods because of its successPolicy, "
        "and then the barrier never opens: wait for the Job with konductor.io/wait-for instead"
    )
    assert (checked(*documents).answer, checked(*documents).findings) == ("unknown", ())


@pytest.mark.parametrize(
    "rules, quorum, count",
    [
        ([], 4, 0),
        ([{"succeededCount": 4}], 4, 0),
        ([{"succeededIndexes": "0,1-3"}], 4, 0),
        ([{"succeededCount": 3}], 4, 1),
        ([{"succeededCount": 3}], 3, 0),
        ([{"succeededIndexes": "0,2-3"}], 4, 1),
        ([{"succeededIndexes": "0,2-3"}], 3, 0),
        ([{"succeededIndexes": "0-3", "succeededCount": 2}], 3, 1),
        ([{"succeededCount": 4}, LEADER], 2, 1),
        ([{}], 4, 0),
    ],
)
def test_the_rule_with_the_fewest_indexes_is_compared_with_what_the_barrier_needs(rules, quorum, count):
    assert len(warnings(barrier(expected=4, quorum=quorum), indexed(*rules))) == count


@pytest.mark.parametrize(
    "annotations, command, expected, count",
    [
        ({}, "koncli barrier arrive b", 4, 1),
        (ARRIVE | {"arrive-on": "start"}, "work", 4, 1),
        (ARRIVE | {"arrive-on": "start", "wait-barrier": "b"}, "work", 4, 0),
        ({}, "koncli barrier arrive b --wait", 4, 0),
        (ARRIVE | {"arrive-on": "completion"}, "work", 4, 0),
        (ARRIVE | {"arrival-id": "train"}, "work", 1, 0),
    ],
)
def test_only_arrivals_that_the_end_of_the_job_can_prevent_count(annotations, command, expected, count):
    train = indexed(LEADER, annotations=annotations, command=command)
    assert len(warnings(barrier(expected=expected), train)) == count


@pytest.mark.parametrize("quorum, count", [(2, 0), (3, 1)])
def test_the_indexes_of_several_jobs_add_up(quorum, count):
    jobs = indexed(LEADER), indexed(LEADER, name="other")
    assert len(warnings(barrier(expected=8, quorum=quorum), *jobs)) == count


def test_the_jobs_of_a_cron_job_are_checked_too():
    spec = {"schedule": "@daily", "jobTemplate": {"spec": indexed(LEADER)["spec"]}}
    cron_job = {"apiVersion": "batch/v1", "kind": "CronJob", "metadata": {"name": "train"}, "spec": spec}
    assert len(warnings(barrier(expected=4, keyed=True), cron_job)) == 1
