"""After a restore, a barrier or wait group counts Jobs and pods as it would have without the loss."""

import random

import pytest

from konductor_core.flows.maintenance import pod_arrivals
from konductor_core.flows.maintenance.restore import restore
from konductor_core.flows.opening import barriers
from konductor_core.values.identity import Kind
from tests.lua.participants import BOTH, FIRST, SECOND, latch, pod
from tests.lua.restoring import remains


def status_of(bench, kind):
    return getattr(bench.k, kind.key)("x").status()


def lose_and_restore(bench, kind, meanwhile=lambda: None, name="x"):
    status = getattr(bench.k, kind.key)(name).status()
    bench.client.unlink(*bench.all_keys())
    meanwhile()
    assert bench.k.driver.run(restore(bench.keys(name, kind), status.spec, {}, "cli", remains(status)))


def arrive(bench, who, pod_uid=""):
    return bench.k.driver.run(barriers.arrive(bench.keys("x", Kind.BARRIER), who, 0, pod=pod_uid)).counted


def withdraw(bench, who, pod_uid=""):
    return bench.k.driver.run(barriers.withdraw(bench.keys("x", Kind.BARRIER), who, pod_uid))


@BOTH
@pytest.mark.parametrize("losses", [1, 2])
def test_each_pod_of_a_job_without_indexes_counts(bench, kind, losses):
    counts, first = latch(bench, kind), pod(FIRST, pool=True)
    assert counts(first) == [True]
    for _ in range(losses):
        lose_and_restore(bench, kind)
    assert counts(pod(FIRST, pool=True), first, pod(FIRST, pool=True)) == [True, False, True]


@BOTH
def test_the_pods_of_a_repeated_job_count_beyond_those_of_the_first(bench, kind):
    counts, repeat = latch(bench, kind), pod(SECOND, pool=True)
    assert counts(pod(FIRST, pool=True), pod(FIRST, pool=True), repeat) == [True, True, False]
    lose_and_restore(bench, kind)
    assert counts(repeat, pod(SECOND, pool=True), pod(SECOND, pool=True)) == [False, False, True]


@BOTH
@pytest.mark.parametrize("index", ["", "3"])
def test_a_job_under_another_name_repeats_the_work(bench, kind, index):
    counts = latch(bench, kind)
    assert counts(pod(FIRST, index, job="extract-monday")) == [True]
    lose_and_restore(bench, kind)
    assert counts(pod(SECOND, index, job="extract-again")) == [False]


@BOTH
@pytest.mark.parametrize("shape", [{}, {"index": "3"}, {"pool": True}])
def test_an_arrival_under_a_uid_still_stands_for_its_work(bench, kind, shape):
    counts, first = latch(bench, kind), pod(FIRST, **shape)
    assert counts(first.uid) == [True]
    assert counts(first) == [False]
    for _ in range(2):
        lose_and_restore(bench, kind)
    assert counts(first, pod(SECOND, **shape)) == [False, False]


@BOTH
def test_the_arrival_of_a_repeat_is_not_taken_back_for_that_repeat(bench, kind):
    assert latch(bench, kind)(pod(FIRST), pod(SECOND)) == [True, False]
    before = status_of(bench, kind)
    lose_and_restore(bench, kind)
    repeat = pod_arrivals.Repeat("extract", SECOND, before.now_ms)
    bench.k.driver.run(pod_arrivals.withdraw_repeated(bench.keys("x", kind), [repeat]))
    after = status_of(bench, kind)
    assert after.arrived == 1 if kind is Kind.BARRIER else after.counter == before.counter


@pytest.mark.parametrize("shape", [{}, {"index": "0"}, {"pool": True}])
@pytest.mark.parametrize("pod_uid", ["", "worker"])
@pytest.mark.parametrize("when", ["before the restore", "after the restore"])
def test_a_withdrawn_pod_does_not_stay_counted_and_its_successor_counts(bench, shape, pod_uid, when):
    bench.barrier(3, "x")
    who = pod(FIRST, **shape)
    assert arrive(bench, who, pod_uid)
    assert arrive(bench, "other")
    if when == "before the restore":
        lose_and_restore(bench, Kind.BARRIER, lambda: withdraw(bench, who, pod_uid))
    else:
        lose_and_restore(bench, Kind.BARRIER)
        assert withdraw(bench, who, pod_uid)
    assert [arrival.id for arrival in status_of(bench, Kind.BARRIER).arrivals] == ["other"]
    assert arrive(bench, pod(FIRST, **shape), "successor")


def test_a_pod_does_not_withdraw_the_arrival_of_its_successor_from_a_lost_barrier(bench):
    bench.barrier(3, "x")
    who = pod(FIRST, "0")
    arrive(bench, who, "successor")
    lose_and_restore(bench, Kind.BARRIER, lambda: withdraw(bench, who, "worker"))
    assert status_of(bench, Kind.BARRIER).arrived == 1


def test_an_open_barrier_keeps_the_arrival_of_a_caller_that_gave_up(bench):
    bench.barrier(1, "x")
    arrive(bench, "a")
    who = pod(FIRST)._replace(id="a", attempt="")
    lose_and_restore(bench, Kind.BARRIER, lambda: withdraw(bench, who))
    assert status_of(bench, Kind.BARRIER).arrived == 1


@BOTH
@pytest.mark.parametrize("seed", range(5))
def test_restores_change_no_answer(bench, kind, seed):
    def play(with_losses):
        bench.client.unlink("none", *bench.all_keys())
        counts, answers = latch(bench, kind, 99), []
        for who, is_lost in story:
            if is_lost and with_losses:
                lose_and_restore(bench, kind)
            answers += counts(who)
        return answers

    chance = random.Random(seed)
    pods = [pod(job, pool=True) for job in (FIRST, SECOND) for _ in range(4)]
    pods += [pod(job, index) for job in (FIRST, SECOND) for index in "01"]
    story = [(chance.choice(pods), chance.random() < 0.3) for _ in range(25)]
    assert play(with_losses=True) == play(with_losses=False)
