"""What `koncli check` says of the things that a new user is likely to write."""

import pytest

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
