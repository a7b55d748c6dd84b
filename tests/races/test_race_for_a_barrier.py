"""Fifty processes arrive at a barrier, some of them killed and started again, and twenty wait."""

import asyncio
import random
import threading
from concurrent.futures import ThreadPoolExecutor
from typing import TYPE_CHECKING

import pytest

from konductor_core import AsyncKonductor, Konductor, WaitTimeout
from tests.support.checker_clients import check_barrier
from tests.support.servers import PATIENCE, until

if TYPE_CHECKING:
    from tests.races.conftest import Place

ARRIVALS = 50
WAITERS = 20
KILLED = 15


def test_it_opens_once_and_all_who_wait_return(place: Place) -> None:
    barrier, chance = place.k.barrier("all"), random.Random(3)
    barrier.define(expected=ARRIVALS, timeout="2m")
    with place.record("all", "barrier") as recorder:
        waiters = [place.worker_pool.start("wait_for_barrier", name="all") for _ in range(WAITERS)]
        until(lambda: barrier.status().waiting == WAITERS, "all wait")
        stopped, killed = waiters[0], waiters[1]
        stopped.stop()
        killed.kill()
        for number in range(ARRIVALS):
            if number < KILLED:
                victim = place.worker_pool.start("arrive_once", name="all", arrival=f"id-{number}")
                threading.Event().wait(chance.uniform(0, 0.02))
                victim.kill()
            place.worker_pool.start("arrive_once", name="all", arrival=f"id-{number}")
        for waiter in waiters[2:]:
            assert waiter.hear("opened")["cycle"] == 1
        assert not stopped.over.is_set()
        stopped.go_on()
        stopped.hear("opened")
        until(
            lambda: sum(line["op"] == "arrived" for line in place.worker_pool.lines()) >= ARRIVALS, "all have arrived"
        )
        events = recorder.complete()
    assert check_barrier(events, place.worker_pool.lines(), ARRIVALS) == []
    assert sum(event.type == "opened" for event in events) == 1
    status = barrier.status()
    assert (status.phase, status.arrived, status.waiting) == ("Open", ARRIVALS, 0)


def test_cycles_open_one_after_the_other(place: Place) -> None:
    """Three threads' worth of processes go round; no process is ever a cycle ahead of the others."""
    barrier = place.k.barrier("round")
    barrier.define(expected=3, cyclic=True)
    with place.record("round", "barrier") as recorder:
        workers = [
            place.worker_pool.start("go_round", name="round", arrival=f"id-{number}", turns=20) for number in range(3)
        ]
        for worker in workers:
            assert worker.over.wait(30)
        events = recorder.complete()
    lines = place.worker_pool.lines()
    assert check_barrier(events, lines, 3) == []
    assert [line["cycle"] for line in lines if line["op"] == "opened"] == [n for n in range(1, 21) for _ in range(3)]


def test_threads_and_tasks_of_one_process_arrive_under_ids_of_their_own(place: Place) -> None:
    barrier = place.k.barrier("crowd")
    barrier.define(expected=3, cyclic=True)
    with ThreadPoolExecutor(3) as pool:
        for cycle in (1, 2):
            arrivals = [pool.submit(barrier.arrive_and_wait, timeout=PATIENCE) for _ in range(3)]
            assert [each.result().cycle for each in arrivals] == [cycle] * 3

    async def main() -> None:
        async with AsyncKonductor(settings=place.k.settings) as k:
            opened = await asyncio.gather(*(k.barrier("crowd").arrive_and_wait(timeout=PATIENCE) for _ in range(3)))
            assert [each.cycle for each in opened] == [3] * 3

    asyncio.run(main())
    assert [barrier.arrive().counted, barrier.arrive().counted] == [True, False], "one thread that repeats it"


def test_a_pod_arrives_once_and_a_timeout_says_so(place: Place, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("POD_NAME", "extract-0")
    with Konductor(place.server.url, namespace=place.k.namespace) as k:
        k.barrier("pods").define(expected=2)
        k.barrier("pods").arrive()
        with pytest.raises(WaitTimeout) as timed_out:
            k.barrier("pods").arrive_and_wait(timeout="100ms")
    assert timed_out.value.hint == (
        "extract-0 had arrived before, and an id counts once: name another one for each caller"
    )
