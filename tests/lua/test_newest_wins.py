"""`koncli rerun` foresees what `lua/lib/newest.lua` answers. Asking Redis instead would be a request of its own."""

import pytest

from koncli.rerun.victims import was_superseded
from konductor_core.rules.schedules import SCHEDULED
from konductor_core.storage.reply_codes import Code
from konductor_core.values.durations import rfc3339
from konductor_core.values.members import JobStamp
from tests.cli.rerun.given import job_of, spec_of
from tests.lua.conflicts import mutex_with

TIME = 1_700_000_000_000


@pytest.mark.parametrize("on_conflict", ["Queue", "Skip", "KeepNewest", "Replace"])
@pytest.mark.parametrize(
    "job_ms, other_ms, is_older",
    [
        pytest.param(TIME, TIME - 1_000, False, id="newer"),
        pytest.param(TIME, TIME, False, id="as new"),
        pytest.param(TIME, TIME + 999, False, id="in the same second"),
        pytest.param(TIME, TIME + 1_000, True, id="a second older"),
        pytest.param(TIME, 0, False, id="the other has no time"),
        pytest.param(0, TIME, False, id="the Job has no time"),
    ],
)
def test_a_rerun_leaves_out_the_jobs_that_a_free_mutex_would_supersede(bench, on_conflict, job_ms, other_ms, is_older):
    mutex = mutex_with(bench, on_conflict)
    assert bench.pod("other", "other", job=JobStamp("other", other_ms)).wait().granted
    mutex.force_release("other")
    job = job_of("j", spec_of(acquire_mutex="x"), annotations={SCHEDULED: rfc3339(job_ms)})
    foreseen = was_superseded(job, lambda _: mutex.status())
    answered = bench.pod("j", "j", job=JobStamp("j", job_ms)).wait().code == Code.SUPERSEDED
    assert foreseen == answered == (is_older and on_conflict in {"KeepNewest", "Replace"})
