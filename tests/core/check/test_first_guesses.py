"""What `koncli check` says of the things that a new user is likely to write."""

import pytest

from konductor_core.pods.annotations import ACQUIRES, ARRIVES, WAITS
from tests.core.check.documents import job, report_of, said


def resource(kind, name, **spec):
    required = {"Semaphore": {"permits": 1}, "Barrier": {"expected": 1}}.get(kind, {})
    return {"apiVersion": "konductor.io/v1", "kind": kind, "metadata": {"name": name}, "spec": required | spec}


@pytest.mark.parametrize("deadline", [{}, {"activeDeadlineSeconds": 600}])
def test_a_job_without_completions_brings_no_arrival(deadline):
    idle = job("idle", {"completions": 0, **deadline}, arrive_barrier="b", arrive_on="completion")
    documents = [resource("Barrier", "b"), idle, job("report", wait_barrier="b")]
    assert report_of(documents).answer == "never"
    assert "barrier/b expects 1 arrival" in said(documents)[0]


LOCKS = ["Semaphore", "Mutex", "RWMutex", "Lease"]


@pytest.mark.parametrize("kind", LOCKS)
@pytest.mark.parametrize(
    "priority, spec, is_warned",
    [
        ("1000", {}, True),
        ("1", {"maxBypass": "1m"}, True),
        ("1000", {"maxBypass": "forever"}, False),
        ("1000", {"maxBypass": "12h"}, False),
        ("1000", {"maxBypass": "0"}, False),
        ("0", {}, False),
        ("-5", {}, False),
    ],
)
def test_a_priority_is_warned_of_the_default_max_bypass(kind, priority, spec, is_warned):
    urgent = job("urgent", priority=priority, **{f"acquire_{kind.lower()}": "db"})
    report = report_of([resource(kind, "db", **spec), urgent])
    assert report.answer == "fine"
    assert ["set maxBypass: forever" in warning for warning in report.warnings] == [True] * is_warned


def test_a_priority_is_warned_once_of_each_lock_with_the_default():
    locks = [resource("Mutex", "a", keyed=True), resource("Mutex", "b", maxBypass="forever"), resource("Lease", "c")]
    jobs = [job(name, priority="5", acquire_mutex="a/x, a/y, b", acquire_lease="c") for name in ("one", "two")]
    of_lease, of_mutex = said([*locks, *jobs])
    assert " lease/c," in of_lease
    assert " mutex/a," in of_mutex
    assert of_mutex.endswith("(the same for job/two)")


@pytest.mark.parametrize("kind, annotation", [*WAITS.items(), *ACQUIRES.items(), *ARRIVES.items()])
def test_a_kind_before_the_name_is_to_be_left_out(kind, annotation):
    load = job("load", **{annotation.word: f"{kind.key}/warehouse"})
    findings = report_of([resource(kind.value, "warehouse"), load]).findings
    assert f": write warehouse in place of {kind.key}/warehouse" in str(findings[0])


def test_a_keyed_resource_may_be_named_like_its_kind():
    assert said([resource("Mutex", "mutex", keyed=True), job("load", acquire_mutex="mutex/warehouse")]) == []


def test_the_job_of_another_version_is_no_suggestion():
    (found,) = said([job("migrate-v1"), job("report", wait_for="job/migrate-v2")])
    assert found.endswith("which no manifest defines: add its manifest")
