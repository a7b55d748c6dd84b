"""A new attempt at some work withdraws the arrival of an earlier one."""

import pytest

from konductor_core.flows.maintenance import pod_arrivals
from konductor_core.flows.maintenance.pod_arrivals import Expected, Repeat
from konductor_core.models.failures import Failure
from konductor_core.values.identity import Kind
from tests.lua.participants import BOTH, FIRST, SECOND, count, latch, pod

LATER = 2**50


def repeat(bench, kind, participant, created_ms=LATER):
    work = Repeat(participant.pool or participant.id, participant.attempt, created_ms)
    bench.k.driver.run(pod_arrivals.withdraw_repeated(bench.keys("x", kind), [work]))


def done(bench, kind):
    if kind is Kind.BARRIER:
        return bench.k.barrier("x").status().arrived
    status = bench.k.waitgroup("x").status()
    assert len(status.finished) == status.finished_total == status.added - status.counter
    return status.finished_total


@BOTH
@pytest.mark.parametrize("index", ["", "1"])
def test_only_the_new_attempt_makes_withdrawn_work_count_again(bench, kind, index):
    counts = latch(bench, kind)
    counts(pod(FIRST, index, job="by-hand"), pod(FIRST, "7"))
    for _ in range(2):
        repeat(bench, kind, pod(SECOND, index))
        assert done(bench, kind) == 1
    assert counts(pod(FIRST, index), pod(SECOND, index)) == [False, True]
    repeat(bench, kind, pod(SECOND, index))
    assert done(bench, kind) == 2


@BOTH
@pytest.mark.parametrize("arrival, name", [("extract/1", ""), (f"{FIRST}/1", "extract-1")])
def test_an_arrival_by_hand_or_of_an_earlier_format_is_withdrawn_too(bench, kind, arrival, name):
    counts = latch(bench, kind)
    count(bench, kind, arrival, name)
    repeat(bench, kind, pod(SECOND, "1"))
    assert (done(bench, kind), counts(pod(SECOND, "1")), done(bench, kind)) == (0, [True], 1)


@BOTH
def test_an_arrival_since_the_creation_of_the_attempt_stays(bench, kind):
    latch(bench, kind)(pod(FIRST))
    repeat(bench, kind, pod(SECOND), created_ms=0)
    assert done(bench, kind) == 1


@BOTH
def test_what_has_opened_stays_open(bench, kind):
    latch(bench, kind, 1)(pod(FIRST))
    repeat(bench, kind, pod(SECOND))
    assert done(bench, kind) == 1


@BOTH
def test_a_job_without_indexes_keeps_what_its_new_attempt_has_done(bench, kind):
    counts = latch(bench, kind)
    counts(*(pod(FIRST, pool=True) for _ in range(3)), pod(SECOND, pool=True))
    repeat(bench, kind, pod(SECOND, pool=True))
    assert (done(bench, kind), counts(pod(SECOND, pool=True)), done(bench, kind)) == (1, [True], 2)


@BOTH
def test_a_job_of_one_pod_that_format_3_has_counted_as_a_pool_counts_once(bench, kind):
    assert latch(bench, kind)(pod(FIRST, pool=True), pod(SECOND)) == [True, False]


def test_a_member_that_is_done_again_is_not_added_twice(bench):
    group = bench.k.waitgroup("x")
    group.define()
    for member in ("extract", "other"):
        group.add(member)
    count(bench, Kind.WAITGROUP, pod(FIRST))
    repeat(bench, Kind.WAITGROUP, pod(SECOND))
    assert group.add("extract").counter == 2


@pytest.mark.parametrize("is_final, phase", [(True, "Failed"), (False, "Waiting")])
def test_a_failure_that_may_be_repaired_is_reported_and_fails_nothing(bench, is_final, phase):
    bench.k.barrier("x").define(1, on_failure="Fail")
    failure = Failure(id="j", reason="why", at_ms=LATER, lost=1, job="j")
    assert (
        bench.k.driver.run(
            pod_arrivals.report(bench.keys("x", Kind.BARRIER), [Expected("j", "j", failure, 1, is_final)])
        )
        == 1
    )
    assert bench.k.barrier("x").status().phase == phase
