"""Of a Job's failed pods, `explain` blames one whose work has failed for good, whichever source shows the pods."""

from datetime import UTC, datetime

import pytest

from konductor_core.conditions.wait_for import Unmet
from konductor_core.explain.live.explanation import explain
from konductor_core.explain.live.overview import overview
from konductor_core.values.kube_objects import JOB_INDEX
from konductor_core.values.origins import Origin
from konductor_core.values.results import Result
from tests.core.explain.live.awaited import READY, pending, snapshot
from tests.core.explain.live.ended_jobs import snapshot as snapshot_of_origins
from tests.core.explain.live.ended_jobs import timed_out
from tests.core.explain.live.given import check
from tests.support.awaited_pods import exited, pod
from tests.support.snapshots import commands

FAILED = Unmet(check("Job", "extract", "Complete", "Failed"), "failed", "Failed")
RULE = "Container main for pod etl/p1 failed with exit code 22 matching FailJob rule at index 0"

# Each case has the index and exit code of the pods p0, p1, … in their order, the Job's status, and the pod to blame.
IN_ORIGINS = {
    "an index has recovered": ([("0", 11), ("1", 22), ("1", 22), ("0", 0)], {"completedIndexes": "0"}, "p1"),
    "it has failed more often": ([("0", 11), ("0", 11), ("1", 22), ("0", 0)], {"completedIndexes": "0"}, "p2"),
    "its retry was cut short": ([("0", 11), ("1", 22), ("1", 22)], {}, "p1"),
    "one worker takes the others down": ([("1", 22), ("0", 11)], {}, "p0"),
    "no indexes, and a success": ([("", 11), ("", 22), ("", 0), ("", 22)], {"succeeded": 1}, "p3"),
    "no indexes, and no success": ([("", 22), ("", 11)], {}, "p0"),
}
IN_STATUS = {
    "maxFailedIndexes": ([("0", 11), ("1", 22)], {"failedIndexes": "1"}, "p1"),
    "FailJob": ([("0", 11), ("1", 22)], {"message": RULE}, "p1"),
}
CASES = IN_ORIGINS | IN_STATUS


def job(*, outcome="Failed", message="", **status):
    conditions = [{"type": outcome, "status": "True", "reason": "Any", "message": message}] * bool(outcome)
    return {"metadata": {"name": "extract"}, "status": {"conditions": conditions, **status}}


def failed_pods(ends):
    pods = []
    for number, (index, code) in enumerate(ends):
        created = datetime.fromtimestamp(number + 1, UTC).isoformat()
        metadata = {"creationTimestamp": created, "annotations": {JOB_INDEX: index} if index else {}}
        if code:
            state = {"state": exited(code)}
            pods.append(pod(f"p{number}", "Job/extract", phase="Failed", container=state, metadata=metadata))
    return pods


def origins(ends, name="extract", first_ms=1):
    results = [(index, Result("failed", code) if code else Result("succeeded")) for index, code in ends]
    return {
        f"p{number}": Origin("Job", name, index, created_ms=first_ms + number, started_ms=1, result=result)
        for number, (index, result) in enumerate(results)
    }


@pytest.mark.parametrize("ends, status, culprit", CASES.values(), ids=CASES)
@pytest.mark.parametrize("has_annotations", [False, True])
def test_the_cluster_shows_the_pod_to_blame(ends, status, culprit, has_annotations):
    known = origins(ends) if has_annotations else {}
    night = snapshot({"w": FAILED}, failed_pods(ends), jobs=[job(**status)], origins=known)
    for found in (overview(night), explain(night, "w")):
        (cause,) = found.causes
        assert cause.text.endswith(f"pod {culprit} has failed: container main exited with code 22")
        assert cause.remedies[0].command == f"kubectl -n etl logs pod/{culprit} -c main"


@pytest.mark.parametrize("ends, _status, culprit", IN_ORIGINS.values(), ids=IN_ORIGINS)
def test_redis_alone_shows_the_pod_to_blame(ends, _status, culprit):
    found = explain(snapshot_of_origins(*origins(ends).values(), timed_out("load")), "job/load")
    assert commands(found) == [f"kubectl -n etl logs pod/{culprit}", "koncli rerun job/extract"]
    assert not found.remedies[-1].risk  # the success of one index is not that of a later run


def test_an_index_that_has_failed_for_good_is_named_while_another_runs():
    pods = [*failed_pods([("0", 11), ("1", 22)]), pod("retry", "Job/extract", **READY)]
    night = snapshot({"w": pending("Job", "extract")}, pods, jobs=[job(outcome="", failedIndexes="1")])
    (cause,) = overview(night).causes
    assert cause.text.endswith("pod p1 has failed: container main exited with code 22")


@pytest.mark.parametrize("condition, outcome", [(FAILED, "Failed"), (pending("Job", "extract"), "")])
def test_no_pod_is_blamed_if_each_failed_index_has_recovered(condition, outcome):
    ends = [("0", 11), ("0", 0)]
    jobs = [job(outcome=outcome, completedIndexes="0")]
    (cause,) = overview(snapshot({"w": condition}, failed_pods(ends), jobs=jobs, origins=origins(ends))).causes
    assert "p0" not in str(cause.to_dict())


def test_a_recovered_crash_does_not_hide_that_another_index_has_failed_in_its_wait():
    load = origins([("0", 11), ("0", 0)], "load", first_ms=3).values()
    night = snapshot_of_origins(*origins([("", 4)]).values(), timed_out("load")._replace(job_index="1", run=""), *load)
    (cause,) = overview(night).causes
    assert (cause.text, cause.stages) == ("the last pod of job/extract has failed (exit code 4)", "load (failed)")


def test_a_later_night_has_not_succeeded_because_one_of_its_indexes_has():
    later = origins([("1", 22), ("0", 0)], "load-29973303", first_ms=3).values()
    (cause,) = overview(snapshot_of_origins(timed_out("load-29971863"), *later)).causes
    assert cause.text.startswith("the last pod of job/load-29971863 ")


def test_a_deleted_job_of_the_same_name_leaves_no_failed_index_behind():
    earlier = timed_out("load")._replace(job_index="2", run="", gone_ms=3)
    night = snapshot_of_origins(earlier, *origins([("0", 0), ("1", 0)], "load", first_ms=4).values())
    found = explain(snapshot_of_origins(*night.origins.values(), timed_out("report", "job/load")), "job/report")
    assert commands(found) == ["koncli rerun job/report"]
