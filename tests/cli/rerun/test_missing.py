"""`koncli rerun --run` with Jobs that the run waits for, and that were never made or are gone."""

import pytest

from konductor_core.pods.annotations import SCHEDULING_GATE
from tests.cli.rerun.cluster import forbidden
from tests.cli.rerun.given import pod_of, running_pod
from tests.cli.rerun.nights import NIGHT, existing, name_at, stage

FIRST, SECOND = name_at("extract", 1), name_at("extract", 2)


@pytest.fixture
def cluster(empty_cluster):
    stage(empty_cluster, "extract", "1,2")
    stage(empty_cluster, "report", 3, wait_for="cronjob/extract")
    return empty_cluster


@pytest.mark.parametrize("outcome", ["", "Failed"], ids=["waiting", "restarted"])
def test_the_missing_jobs_are_created_stage_by_stage(cluster, outcome):
    stage(cluster, "extract", "1,2", "fetch")
    stage(cluster, "fetch", 0)
    stage(cluster, "unrelated", 0)
    existing(cluster, "extract", 1)
    report = existing(cluster, "report", 3, outcome, is_gated=True)
    cluster.rerun(run=NIGHT)
    assert cluster.created == [name_at("fetch", 0), SECOND, *([report] if outcome else [])]
    assert cluster.rerun(run=NIGHT) == []


@pytest.mark.parametrize(
    "states, created",
    [
        (["Complete"], [SECOND]),
        (["Failed", "Complete"], [SECOND]),
        (["Complete", "Failed"], [FIRST, SECOND]),
        (["Stopped"], [FIRST, SECOND]),
    ],
)
def test_only_a_job_whose_latest_record_is_complete_is_skipped(cluster, states, created):
    existing(cluster, "report", 3, "", is_gated=True)
    for state in states:
        cluster.remember(FIRST, NIGHT, state)
    assert cluster.rerun(run=NIGHT) == created


def test_without_the_records_no_job_is_created(cluster, capsys):
    existing(cluster, "report", 3, "", is_gated=True)
    cluster.refuse = forbidden("list waitrecords")
    assert cluster.rerun(run=NIGHT) == []
    assert "you may not list WaitRecords" in capsys.readouterr().err


def test_a_pod_without_a_job_gets_its_jobs(cluster):
    pod = cluster.pods["p"] = pod_of(phase="Pending")
    annotations = {"konductor.io/run": NIGHT, "konductor.io/wait-for": "cronjob/extract"}
    pod["metadata"] |= {"namespace": "etl", "annotations": annotations}
    pod["spec"]["schedulingGates"] = [{"name": SCHEDULING_GATE}]
    assert cluster.rerun(run=NIGHT) == [FIRST, SECOND]


@pytest.mark.parametrize("outcome", ["", "Complete"])
def test_a_job_that_is_past_its_wait_gets_none(cluster, outcome):
    cluster.add_pod(existing(cluster, "report", 3, outcome), running_pod())
    assert cluster.rerun(run=NIGHT) == []


def test_future_and_unknown_times_are_no_obstacle(cluster, capsys):
    stage(cluster, "report", 3, "extract")
    stage(cluster, "later", 1, label="extract", run="$(scheduled-87600h:%Y-%m-%d)")
    stage(cluster, "unknown", 1, label="extract", more={"schedule": "@every 1h"})
    existing(cluster, "report", 3, "", is_gated=True)
    assert cluster.rerun(run=NIGHT) == [FIRST, SECOND]
    assert "cronjob/unknown has the schedule" in capsys.readouterr().err


@pytest.mark.parametrize(
    "count, hour, created", [("", 5, [FIRST, SECOND]), (":2", 5, []), (":1", 1, []), (":2", 1, [SECOND])]
)
def test_a_count_gets_jobs_only_if_it_lacks_them_and_none_is_off_the_schedule(cluster, count, hour, created):
    stage(cluster, "report", 3, wait_for=f"cronjob/extract{count}")
    existing(cluster, "extract", hour)
    existing(cluster, "report", 3, "", is_gated=True)
    assert cluster.rerun(run=NIGHT) == created


@pytest.mark.parametrize("expected, created", [(2, [SECOND]), (1, [])])
def test_a_closed_barrier_gets_the_jobs_that_have_not_arrived(cluster, expected, created):
    cluster.k.barrier("b").define(expected, keyed=True)
    cluster.k.barrier("b", key=NIGHT).arrive(FIRST)
    stage(cluster, "extract", "1,2", arrive_barrier="b")
    stage(cluster, "report", 3, wait_barrier="b")
    existing(cluster, "report", 3, "")
    assert cluster.rerun(run=NIGHT) == created
