"""What the controller keeps of a Job that it first sees during the Job's deletion."""

import pytest

from konductor_core.conditions.observed_states import ObservedState
from konductor_core.rules.wait_for.jobs import SeenJob
from tests.core.rules.bodies import asked, job_body


@pytest.mark.parametrize("end", ["", "Complete", "Failed"])
def test_a_job_without_its_end_keeps_its_run_but_has_no_state_that_a_pod_waits_for(end):
    seen = SeenJob.of(job_body(end, annotations=asked(run="v1"))).unfinished()
    assert seen.known.observed_state == ObservedState("Terminating", run="v1", is_deleting=True)
    assert seen.progress.outcome == ""
