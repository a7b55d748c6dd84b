"""Time in a queue such as Kueue's never counts against the timeout of a gang."""

import pytest

from konductor_core import WaitTimeout
from konductor_core.flows.maintenance import pod_arrivals
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.identity import Kind
from tests.core.rules.bodies import asked, indexed, job
from tests.core.rules.counting import counted
from tests.ui.serving import listen

GANG = asked(arrive_on="start", wait_barrier="b")


@pytest.mark.parametrize(
    "annotations, end, suspend, is_queued",
    [(GANG, "", True, True), (GANG, "", False, False), (GANG, "deleted", True, False), (asked(), "", True, False)],
)
@pytest.mark.parametrize("spec", [indexed(2), {"completions": 2}])
def test_a_gang_is_queued_while_one_of_its_jobs_is_suspended(annotations, end, suspend, is_queued, spec):
    jobs = job(end, annotations=annotations, spec=spec | {"suspend": suspend}), job(uid="other", annotations=GANG)
    assert counted(*jobs).is_gang_queued == is_queued


@pytest.mark.parametrize("spec, key", [({}, ""), ({"cyclic": True}, ""), ({"keyed": True}, "run")])
@pytest.mark.parametrize("has_waiter", [False, True])
def test_the_timeout_rests_in_the_queue_and_starts_anew(bench, spec, key, has_waiter):
    def report(*, is_queued):
        keys = ObjectKeys(bench.k.namespace, Kind.BARRIER, "b", key)
        bench.k.driver.run(pod_arrivals.report(keys, [], is_gang_queued=is_queued))

    def look():
        with pytest.raises(WaitTimeout):
            barrier.wait(0)

    bench.k.barrier("b").define(3, timeout="10m", **spec)
    barrier = bench.k.barrier("b", key=key or None)
    barrier.arrive("first")
    report(is_queued=True)
    look()
    barrier.arrive("second")
    queued = barrier.status()
    assert (queued.phase, queued.deadline_ms) == ("Waiting", None)
    if has_waiter:
        listen(bench.k, f"b/{key}".rstrip("/"), "worker")
    report(is_queued=False)
    if not has_waiter:
        assert barrier.status().deadline_ms is None
        look()
    deadline_ms = barrier.status().deadline_ms
    assert deadline_ms >= queued.now_ms + 600_000
    report(is_queued=False)
    assert barrier.status().deadline_ms == deadline_ms


def test_a_failed_barrier_still_lists_who_is_missing(bench):
    barrier = bench.barrier(2)
    bench.k.driver.run(pod_arrivals.expect(bench.keys("b", Kind.BARRIER), {"late/0": "late-0"}))
    barrier.fail("too late")
    assert [worker.shown for worker in barrier.status().missing] == ["late-0"]
