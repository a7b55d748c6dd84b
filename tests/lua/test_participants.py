"""Work counts once, however often it is attempted, also where an earlier format has counted it."""

import asyncio
from concurrent.futures import ThreadPoolExecutor

import pytest

from konductor_core import AsyncKonductor, Denied, Konductor, Unavailable, WaitTimeout
from konductor_core.flows.maintenance import pod_arrivals
from konductor_core.flows.opening import barriers
from konductor_core.values import process
from konductor_core.values.identity import Kind
from konductor_core.values.participants import COPY, VARIABLES
from tests.lua.participants import BOTH, FIRST, SECOND, count, latch, pod


def enter(monkeypatch, who):
    for field, variable in VARIABLES.items():
        monkeypatch.setenv(variable, getattr(who, field))


@BOTH
def test_a_repeated_job_counts_index_by_index(bench, kind):
    counts = latch(bench, kind)
    assert counts(pod(FIRST, "0"), pod(SECOND, "0", job="again"), pod(SECOND, "1")) == [True, False, True]


@BOTH
def test_a_pool_counts_as_much_as_its_best_attempt(bench, kind):
    counts = latch(bench, kind)
    one, two = pod(FIRST, pool=True), pod(FIRST, pool=True)
    assert counts(one, two, one) == [True, True, False]
    assert counts(*(pod(SECOND, pool=True) for _ in range(3))) == [False, False, True]


@BOTH
@pytest.mark.parametrize("shape", [{}, {"index": "12"}, {"pool": True}])
@pytest.mark.parametrize("version", [1, 2])
def test_what_an_earlier_format_has_counted_does_not_count_again(real, kind, shape, version):
    counts, old = latch(real, kind), pod(FIRST, **shape)
    assert count(real, kind, old.uid, old.name if version == 2 else "")
    if kind is Kind.WAITGROUP:
        real.client.delete(f"{real.keys('x', kind).meta}:called")
    if version == 1:  # it has no names, so the controller must still find the pod
        assert counts(old) == [False]
    assert counts(pod(SECOND, **shape)) == [False]


@BOTH
def test_a_pool_that_works_through_the_upgrade_counts_all_its_pods(bench, kind):
    counts, old = latch(bench, kind), [pod(FIRST, pool=True) for _ in range(2)]
    assert [count(bench, kind, each.uid, each.name) for each in old] == [True, True]
    assert sum(counts(pod(FIRST, pool=True), *old, *old)) == 1


@BOTH
def test_a_controller_of_an_earlier_release_finds_what_was_counted(bench, kind):
    assert latch(bench, kind)(pod(FIRST, "0"), f"{FIRST}/0") == [True, False]


def test_the_repeated_arrival_of_a_pod_waits_for_replicas_too(real):
    real.barrier(2, "x")
    with Konductor(settings=real.k.settings._replace(socket_timeout_ms=1_000, min_replicas=1)) as k:
        for request in ("first", "second"):
            with pytest.raises(Unavailable, match="0 of 1 replicas"):
                k.driver.run(pod_arrivals.arrive_once(real.keys("x", Kind.BARRIER), pod(FIRST), request))


def test_a_new_attempt_counts_in_the_next_cycle_and_an_old_one_does_not(bench):
    bench.barrier(1, "x", cyclic=True)
    assert [count(bench, Kind.BARRIER, pod(each)) for each in (FIRST, FIRST, SECOND)] == [True, False, True]


def test_a_new_attempt_counts_in_the_next_round_and_an_old_one_does_not(bench):
    counts = latch(bench, Kind.WAITGROUP, 1)
    assert counts(pod(FIRST)) == [True]
    bench.k.waitgroup("x").add()
    assert counts(pod(FIRST), pod(SECOND)) == [False, True]


def test_a_pod_of_a_repeated_pool_does_not_count_while_it_waits(real, monkeypatch):
    barrier = real.barrier(2)
    for job in (FIRST, SECOND):
        enter(monkeypatch, pod(job, pool=True))
        with pytest.raises(WaitTimeout):
            barrier.arrive_and_wait(timeout=0.01)
    assert barrier.status().arrived == 1


def test_unnamed_members_of_a_repeated_job_count_beyond_its_earlier_attempt(bench, monkeypatch):
    latch(bench, Kind.WAITGROUP)
    group = bench.k.waitgroup("x")
    enter(monkeypatch, pod(FIRST))
    assert [group.done().counter for _ in range(2)] == [8, 7]
    enter(monkeypatch, pod(SECOND))
    assert (group.add().counter, group.done().counter) == (8, 7)
    assert (group.done().counter, group.done(count=3).counter) == (7, 5)


@pytest.mark.parametrize("shape", [{}, {"index": "3"}], ids=str)
@pytest.mark.parametrize(
    "starts, left",
    [
        pytest.param([("first-try", "main:a1"), ("second-try", "main:a1")], 6, id="retried pod"),
        pytest.param([("first-try", ""), ("second-try", "")], 6, id="retried pod whose container is unknown"),
        pytest.param([("first-try", "main:a1"), ("first-try", "main:b2")], 6, id="restarted container"),
        pytest.param([("first-try", "main:a1"), ("first-try", "other:b2")], 4, id="two containers"),
    ],
)
def test_each_start_of_a_container_repeats_its_unnamed_members(real, monkeypatch, shape, starts, left):
    latch(real, Kind.WAITGROUP)
    enter(monkeypatch, pod(FIRST, **shape))
    for (pod_uid, container_start), calls in zip(starts, (2, 3), strict=True):
        monkeypatch.setenv("KONDUCTOR_POD_UID", pod_uid)
        monkeypatch.setattr(process, "container_start", lambda start=container_start: start)
        for _ in range(calls):
            with Konductor(settings=real.k.settings) as k:
                k.waitgroup("x").done()
    assert real.k.waitgroup("x").status().counter == left


def test_a_job_of_several_pods_without_indexes_must_name_what_is_done(bench, monkeypatch):
    latch(bench, Kind.WAITGROUP)
    group = bench.k.waitgroup("x")
    enter(monkeypatch, pod(FIRST, pool=True))
    with pytest.raises(Denied, match="several pods and no indexes"):
        group.done()
    assert (group.add().counter, group.done("a.csv").counter) == (10, 9)


def test_a_copy_of_a_pod_arrives_only_under_another_id(bench, monkeypatch):
    enter(monkeypatch, pod(FIRST))
    monkeypatch.setenv(COPY, "true")
    with pytest.raises(Denied, match="is a copy"):
        bench.barrier(2).arrive()
    assert bench.barrier(2).arrive("orders").arrived == 1


@pytest.mark.parametrize("pool", [False, True])
def test_a_gang_meets_again_after_its_workers_have_left(bench, pool):
    barrier, keys, run = bench.barrier(2, timeout="10m"), bench.keys("b", Kind.BARRIER), bench.k.driver.run
    old, new = ([pod(FIRST, "" if pool else index, pool=pool) for index in "01"] for _ in range(2))
    assert [run(barriers.arrive(keys, each, 0, pod="old")).phase for each in old] == ["Waiting", "Open"]
    for each in old:
        run(barriers.withdraw(keys, each, "old"))
    assert (barrier.status().phase, barrier.status().deadline_ms) == ("Waiting", None)
    run(barriers.arrive(keys, new[0], 0, pod="new"))
    run(barriers.withdraw(keys, old[0], "old"))
    with pytest.raises(WaitTimeout):
        barrier.wait(0)
    assert barrier.status().deadline_ms
    assert run(barriers.arrive(keys, new[1], 0, pod="new")).phase == "Open"


@pytest.mark.parametrize("cyclic", [False, True])
def test_a_task_that_gives_up_takes_its_unnamed_arrival_back(any_server, cyclic):
    async def main():
        async with AsyncKonductor(any_server.url, namespace="etl") as k:
            barrier, waits = k.barrier("meet"), asyncio.Event()
            await barrier.define(2, cyclic=cyclic)
            task = asyncio.create_task(barrier.arrive_and_wait(on_progress=lambda _: waits.set()))
            await waits.wait()
            task.cancel()
            await asyncio.wait({task})
            for holder in (None, None, "named"):
                with pytest.raises(WaitTimeout):
                    await asyncio.create_task(barrier.arrive_and_wait(holder, timeout=0))
            return [each.id for each in (await barrier.status()).arrivals]

    assert asyncio.run(main()) == ["named"]


def test_tasks_of_a_worker_pool_are_warned_that_they_share_an_id(real, caplog):
    barrier = real.barrier(3)
    with ThreadPoolExecutor(1) as workers:
        assert [workers.submit(barrier.arrive).result().counted for _ in range(2)] == [True, False]
    (warning,) = caplog.messages
    assert warning.endswith("does not count. Give each task an ID of its own: arrive(task_id)")
