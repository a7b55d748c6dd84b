"""The work of a local run for one pod does not grow with the number of pods. The pods have no processes."""

from unittest.mock import Mock

import pytest

from konductor_core.controller.pods.arrivals import counting
from konductor_core.controller.pods.waiting.wait_for import job_snapshots
from tests.local.control.annotated import annotated
from tests.local.control.staged import staged
from tests.local.running import job, konductor


def spy(monkeypatch, module, name):
    function = Mock(wraps=getattr(module, name))
    monkeypatch.setattr(module, name, function)
    return function


@pytest.mark.parametrize("count", [5, 20])
async def test_a_pod_of_a_chain_is_judged_only_when_its_job_changes(any_server, tmp_path, monkeypatch, count):
    judgements = spy(monkeypatch, job_snapshots, "unmet_conditions")
    chain = [annotated(job(f"j{n}", "true"), wait_for=f"job/j{n - 1}") for n in range(1, count)]
    async with staged(any_server, tmp_path, job("j0", "true"), *chain) as run:
        for n in range(count):
            await run.finish(f"j{n}")
    assert count <= judgements.call_count <= 8 * count


async def test_many_jobs_that_end_together_open_a_barrier_with_few_rosters(any_server, tmp_path, monkeypatch):
    rosters, names = spy(monkeypatch, counting, "roster"), [f"j{n}" for n in range(80)]
    jobs = [annotated(job(name, "true"), arrive_barrier="b") for name in names]
    async with staged(any_server, tmp_path, konductor("Barrier", "b", expected=len(names)), *jobs) as run:
        await run.finish(*names)
        assert run.k.barrier("b").status().phase == "Open"
    assert rosters.call_count < len(names) / 2
