"""Barriers and wait groups fail with a reason, and are reopened with their finished work."""

import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from konductor_core import Denied, InvalidInput, NotFound, WaitTimeout
from konductor_core.controller.objects.projection import project
from konductor_core.controller.objects.recovered_state import recover
from konductor_core.errors import Failed
from konductor_core.flows.maintenance import pod_arrivals, restore
from konductor_core.values.identity import Kind
from tests.support.failed_jobs import REASON, failed, report

BOTH = pytest.mark.parametrize("kind", ["barrier", "waitgroup"])


def half_full(bench, kind, **spec):
    """Return an object that needs two of which one has come, and its method that counts."""
    handle = getattr(bench.k, kind)("x")
    if kind == "barrier":
        handle.define(2, **spec)
    else:
        handle.define(**spec)
        handle.add(count=2)
    come = handle.arrive if kind == "barrier" else handle.done
    come("first")
    return handle, come


@BOTH
def test_fail_ends_present_and_later_waits_until_it_is_reopened(real, kind):
    (handle, come), waits = half_full(real, kind), threading.Event()
    with ThreadPoolExecutor(1) as pool:
        waiting = pool.submit(handle.wait, 20, on_progress=lambda _: waits.set())
        waits.wait()
        assert handle.fail("no\nexport") == (True, "Failed", "no export")
        assert waiting.exception().code == f"{kind}-failed"
    assert handle.fail("other") == (False, "Failed", "no export")
    with pytest.raises(Failed, match="has failed: no export"):
        handle.wait(0)
    assert [handle.reopen(), handle.reopen()] == [(True, "Waiting", ""), (False, "Waiting", "")]
    assert not come("first").counted
    assert come("second").phase in {"Open", "Done"}
    with pytest.raises(Denied, match="already"):
        handle.fail("too late")


@BOTH
def test_work_that_ends_after_the_failure_opens_it_when_it_is_reopened(bench, kind):
    handle, _ = half_full(bench, kind)
    handle.fail("why")
    assert (
        bench.k.driver.run(pod_arrivals.arrive_once(bench.keys("x", Kind.parse(kind)), "late", "r")).phase == "Failed"
    )
    assert handle.reopen().phase in {"Open", "Done"}


def test_the_deadline_of_a_reopened_barrier_counts_from_then_and_survives_a_new_spec(fake):
    barrier, _ = half_full(fake, "barrier", timeout="1h")
    for timeout, left_ms in ((None, 3_600_000), ("5m", 300_000)):
        fake.clock.advance(3_600_000)
        assert barrier.status().phase == "Failed"
        barrier.reopen(timeout)
        barrier.define(3, timeout="1h", labels={"left": str(left_ms)})
        status = barrier.status()
        assert (status.arrived, status.reason, status.deadline_ms - status.now_ms) == (1, None, left_ms)


def test_bad_arguments_change_nothing(bench):
    barrier = bench.barrier(1)
    for call in (lambda: barrier.fail(" "), lambda: barrier.fail("x" * 1001), lambda: barrier.reopen(0)):
        with pytest.raises(InvalidInput):
            call()
    with pytest.raises(NotFound):
        bench.k.barrier("other").reopen()
    assert barrier.status().phase == "Waiting"


@BOTH
def test_a_failure_is_shown_until_its_work_is_tried_again(bench, kind):
    handle, _ = half_full(bench, kind)
    assert [report(bench.k, f"{kind}/x", *rows) for rows in ([failed()], [])] == [1, 1]
    assert handle.status().failures == (failed().failure,)
    with pytest.raises(WaitTimeout, match=f"extract-2 has failed: {REASON}.*koncli rerun job/extract"):
        handle.wait(0)
    assert report(bench.k, f"{kind}/x", pod_arrivals.Expected("extract/2", "extract-2")) == 0
    assert handle.status().failures == ()


@BOTH
def test_on_failure_fails_it_for_new_failures_of_this_epoch_only(fake, kind):
    handle, _ = half_full(fake, kind, on_failure="Fail")

    def phase_after(*rows, **more):
        fake.clock.advance(1_000)
        report(fake.k, f"{kind}/x", *rows, **more)
        return handle.status().phase

    first = failed(handle.status().now_ms)
    assert phase_after(first, epoch="1") == phase_after(failed(lost=0)) == phase_after(first, unlisted=1) == "Waiting"
    assert phase_after(first) == "Failed"
    handle.reopen()
    assert phase_after(first) == "Waiting"
    assert phase_after(failed(handle.status().now_ms)) == "Failed"


def test_a_quorum_within_reach_does_not_fail(bench):
    barrier = bench.barrier(3, quorum=2, on_failure="Fail")
    assert (report(bench.k, "barrier/b", failed()), barrier.status().phase) == (0, "Waiting")
    assert (report(bench.k, "barrier/b", failed(id="other")), barrier.status().phase) == (2, "Failed")


def test_a_failure_makes_its_key_and_expires_with_it(real):
    real.barrier(1, keyed=True)
    assert [report(real.k, "barrier/b/monday", failed()) for _ in range(2)] == [1, 1]
    assert {real.client.pttl(key) > 0 for key in real.all_keys() if "/monday" in key} == {True}


@BOTH
@pytest.mark.parametrize("reopened", [False, True])
def test_failure_reopening_and_finished_work_are_restored(bench, kind, reopened):
    handle, come = half_full(bench, kind, on_failure="Fail")
    handle.fail("why")
    if reopened:
        handle.reopen(*(["1h"] if kind == "barrier" else []))
    status = handle.status()
    shown = project(status, {}, 1)
    bench.client.flushall()
    state, losses = recover(shown, status.spec)
    bench.k.driver.run(restore.restore(bench.keys("x", status.kind), status.spec, {}, "cli", state))
    assert (project(handle.status(), shown, 1), losses) == (shown, "")
    handle.reopen()
    assert not come("first").counted


def test_a_failure_of_an_earlier_round_fails_no_later_one(bench):
    group, come = half_full(bench, "waitgroup", on_failure="Fail")
    come("second")
    group.add()
    assert (report(bench.k, "waitgroup/x", failed()), group.status().phase) == (0, "Waiting")


@pytest.mark.parametrize("cyclic", [False, True])
@pytest.mark.parametrize("cause", ["Timeout", "Aborted"])
def test_the_cause_of_a_failure_does_not_depend_on_the_words_of_its_reason(bench, cause, cyclic):
    barrier = bench.barrier(2, timeout="10s", cyclic=cyclic)
    barrier.arrive("a")
    if cause == "Timeout":
        bench.clock.advance(11_000)
    else:
        barrier.fail("timeout with the source database")
    assert bench.fcall("barrier_withdraw", bench.keys("b", Kind.BARRIER).meta, "a")[0] == "left"
    conditions = project(barrier.status(), {}, 1)["conditions"]
    assert [condition["reason"] for condition in conditions if condition["type"] == "Failed"] == [cause]
