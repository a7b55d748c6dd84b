"""What `explain` and `status` read of holds in Redis."""

import pytest

from koncli.output.formats import Output
from koncli.output.tables import holder_tables
from konductor_core.flows import holds
from konductor_core.flows.maintenance import guests, pod_arrivals
from konductor_core.models.failures import Failure
from konductor_core.values.holds import HoldEnd
from konductor_core.values.identity import Kind
from tests.lua.bench import NAMESPACE
from tests.lua.holds import RUN, mutex, tended, works

__all__ = ["mutex"]


def test_explain_reads_the_idle_key_that_a_hold_waits_for(bench, mutex):
    bench.k.barrier("tested").define(1, keyed=True, timeout="30m")
    works(bench, "deploy")
    bench.k.driver.run(holds.judge_barrier(tended(bench), HoldEnd.of(RUN, NAMESPACE).ref))
    bench.ask("other").wait()
    (cause,) = bench.k.explain("other").causes
    assert cause.text.startswith(f"{RUN}: 0 of 1 have arrived")
    assert any(remedy.command.startswith("koncli barrier fail tested/r1") for remedy in cause.remedies)


@pytest.mark.parametrize("namespace, lock", [(NAMESPACE, "mutex/staging/eu"), ("ops", "ops/mutex/staging/eu")])
def test_explain_reads_the_idle_key_at_which_a_rerun_would_lose(bench, namespace, lock):
    place = bench.k.in_namespace(namespace)
    place.mutex("staging").define(keyed=True, on_conflict="Replace")
    place.mutex("staging", key="eu").lock(holder="newer").release()
    bench.k.driver.run(guests.note_hosts(NAMESPACE, ["ops"]))
    bench.k.barrier("x").define(1)
    failure = Failure(id="test", reason="it has exited", at_ms=2_000, job="test", job_time_ms=1_000, locks=lock)
    bench.k.driver.run(
        pod_arrivals.report(bench.keys("x", Kind.BARRIER), [pod_arrivals.Expected("test", "test", failure, 1)])
    )
    (cause,) = bench.k.explain("barrier/x").causes
    assert [remedy.text for remedy in cause.remedies if remedy.type != "logs"] == [
        "check the next run for the same fault: a newer run has taken over"
    ]


def test_no_hold_is_taken_for_an_arrival_at_its_barrier(bench, mutex):
    bench.k.barrier("tested").define(1, keyed=True, timeout="30m")
    works(bench, "deploy")
    bench.k.driver.run(holds.judge_barrier(tended(bench), HoldEnd.of(RUN, NAMESPACE).ref))
    bench.pod("next", "barrier/tested/r2", is_hold=True).wait()
    assert "may include" not in str(bench.k.explain("mutex/x").to_dict())


def test_the_status_shows_a_hold_until_it_is_finished(bench, mutex):
    works(bench, "deploy")
    assert holder_tables(mutex.status(), Output())[-1].splitlines()[1].split()[:2] == [RUN, "active"]
    bench.k.driver.run(holds.conclude(tended(bench), "Opened"))
    assert holder_tables(mutex.status(), Output()) == []
