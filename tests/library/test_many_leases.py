"""The threads and timers that renew the leases of a process: they are few, and no client delays another."""

import asyncio
import subprocess
import sys
import threading
import time

import pytest

from konductor_core import AsyncKonductor, Konductor
from konductor_core.drivers.thread_runtime import watches
from konductor_core.flows.acquisition import leases
from tests.support.servers import PATIENCE, eventually, full_of_threads, until

HOUR = 3600


def let_renew(clock, held):
    clock.advance(HOUR / 2)
    until(lambda: all(lease.expires_in > 0.9 * HOUR for lease in held), "each lease is renewed")


@pytest.fixture
def keyed(k):
    k.mutex("m").define(ttl=HOUR, keyed=True)
    return k


@pytest.fixture
def hanging(monkeypatch):
    """Make the renewals of the holder `hanging` block. Yields the lease of each that has begun, and what ends them."""
    renewal, begun, may_end = leases._renewal, [], threading.Event()

    def hang(lease, *arguments):
        if lease.holder == "hanging":
            begun.append(lease)
            may_end.wait()
        return renewal(lease, *arguments)

    monkeypatch.setattr(leases, "_renewal", hang)
    yield begun, may_end
    may_end.set()


def test_many_leases_share_a_few_threads(keyed, clock):
    before = len(sys._current_frames())
    held = [keyed.mutex("m", key=key).lock() for key in range(100)]
    let_renew(clock, held)
    assert len(sys._current_frames()) < before + 50


async def test_the_leases_of_tasks_share_a_timer_that_notices_a_sleep_of_the_machine(keyed, any_server, monkeypatch):
    async with AsyncKonductor(any_server.url, namespace="team") as k:
        held = [await k.mutex("m", key=key).lock() for key in range(50)]
        await asyncio.sleep(0)
        assert sum(not timer.cancelled() for timer in asyncio.get_running_loop()._scheduled) < 10
        deadlines, read = [lease._state.deadline for lease in held], time.clock_gettime
        monkeypatch.setattr(time, "clock_gettime", lambda clock: read(clock) + HOUR / 2)
        await eventually(lambda: min(lease._state.deadline for lease in held) > max(deadlines), "each is renewed")
        losses = [lease.lost for lease in held]
        monkeypatch.setattr(time, "clock_gettime", lambda clock: read(clock) + 2 * HOUR)
        await eventually(lambda: all(lost.is_set() for lost in losses), "each is lost")


def test_each_form_is_renewed_although_no_thread_can_start_after_the_acquire(keyed, clock):
    keyed.once("o").define(ttl=HOUR)
    other = keyed.mutex("m", key="adopted").lock(renew=False)
    held = [
        keyed.mutex("m", key="locked").lock(),
        keyed.once("o").begin(),
        keyed.acquire_all({"mutex/m/a": 1, "semaphore/two": 1}, ttl=HOUR, renew=True),
    ]
    with full_of_threads():
        held.append(keyed.mutex("m", key="adopted").adopt(other.holder, other.token, ttl=HOUR, expires_in=HOUR))
        for _ in range(3):
            let_renew(clock, held)


@pytest.mark.parametrize("elsewhere", ["client", "namespace"])
def test_renewals_that_hang_delay_no_other(keyed, any_server, clock, hanging, elsewhere):
    begun, _ = hanging
    with Konductor(any_server.url, namespace="team") as second:
        other = second if elsewhere == "client" else keyed.in_namespace("other")
        other.mutex("m").define(ttl=HOUR, keyed=True)
        for key in range(watches.MAX_WORKERS + 1):
            other.mutex("m", key=key).lock(holder="hanging", ttl=HOUR / 2, renew=True)
        lease = keyed.mutex("m", key="mine").lock()
        clock.advance(HOUR / 4)
        until(lambda: len(begun) == watches.MAX_WORKERS, "all workers hang")
        let_renew(clock, [lease])


def test_a_client_that_always_has_a_call_due_leaves_the_spare_thread_to_others_in_turns(keyed, clock):
    lease, slow_client = keyed.mutex("m", key="mine").lock(), watches._Workers()
    may_end = threading.Event()

    def call():
        if not may_end.wait(0.01):
            clock.suspend(watches.TURN_SECONDS / 4)
            slow_client.add(call, 0.0)

    with full_of_threads():
        slow_client.add(call, 0.0)
        try:
            let_renew(clock, [lease])
        finally:
            may_end.set()
            until(lambda: not slow_client._running, "its last turn has ended")


def test_the_lease_that_expires_first_is_renewed_first():
    workers, order = watches._Workers(), []
    workers._running.append(None)
    for deadline in (300.0, 5.0, 30.0):
        workers.add(lambda deadline=deadline: order.append(deadline), deadline)
    workers._work()
    assert order == [5.0, 30.0, 300.0]


def test_a_renewal_by_hand_waits_for_the_one_in_the_background(keyed, clock, hanging):
    begun, may_end = hanging
    lease = keyed.mutex("m", key="a").lock(holder="hanging")
    clock.advance(HOUR / 2)
    until(lambda: begun, "it renews")
    by_hand = threading.Thread(target=lease.renew, args=(2 * HOUR,))
    by_hand.start()
    by_hand.join(0.1)
    assert (len(begun), lease.ttl_ms) == (1, HOUR * 1000)
    may_end.set()
    by_hand.join()
    assert lease.expires_in > HOUR


def test_a_slow_on_lost_delays_no_renewal_although_no_thread_can_start(keyed, clock):
    has_begun, may_end = threading.Event(), threading.Event()
    keyed.mutex("m", key="a").lock(holder="a", on_lost=lambda _: (has_begun.set(), may_end.wait()))
    kept = keyed.mutex("m", key="b").lock()
    keyed.mutex("m", key="a").force_release("a")
    try:
        with full_of_threads():
            let_renew(clock, [kept])
            assert has_begun.wait(PATIENCE)
            let_renew(clock, [kept])
    finally:
        may_end.set()


EXITING = """
import atexit, sys, time
from konductor_core import AsyncKonductor, Konductor
two = Konductor(sys.argv[1], namespace="team").semaphore("two")

@atexit.register  # before the first lease, like the handler that joins the workers of `multiprocessing`
def work():
    lease = two.acquire(ttl="3s", renew=True)
    while not two.status().counters["renewals"] and not lease.lost.is_set():
        time.sleep(0.01)
    print(lease.lost.is_set(), lease.release())

two.acquire().release()
"""


def test_leases_are_renewed_while_exit_handlers_run(k, any_server):
    command = [sys.executable, "-c", EXITING, any_server.url]
    done = subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE, check=True)
    assert (done.stdout, done.stderr) == ("False released\n", "")
