"""The time budget of a call, and `lost` at a lease's deadline."""

import asyncio
import threading
from math import inf

import pytest
import redis

from konductor_core import AsyncKonductor, InvalidInput, Konductor, Unavailable, WaitTimeout
from konductor_core.drivers.retries import reuse_timeout
from konductor_core.flows.opening.barriers import arrive_and_wait
from konductor_core.settings.config import Settings
from tests.support.proxy import Proxy, without_timeout
from tests.support.servers import PATIENCE, eventually, until

pytestmark = pytest.mark.connections

HOUR = 3600


@pytest.mark.parametrize(
    "given, options, seconds",
    [
        ("redis://localhost", {}, 10),
        ("redis://localhost?socket_timeout=0.5", {}, 2),
        ("redis://localhost?socket_timeout=60", {}, 60),
        (redis.Redis(socket_timeout=0.1), {}, 0.4),
        (redis.Redis(socket_timeout=None), {}, 10),
        (redis.Redis(socket_timeout=0.1), {"call_timeout": "3s"}, 3),
        (None, {"settings": Settings.load(env={"KONDUCTOR_CALL_TIMEOUT": "250ms"})}, 0.25),
        (None, {"settings": Settings.load(env={"KONDUCTOR_RETRIES": "10"})}, 20),
    ],
)
def test_the_call_timeout_is_given_or_follows_from_the_socket_timeout(given, options, seconds):
    assert Konductor(given, **options).driver.call_timeout == seconds


def test_a_call_timeout_of_zero_is_refused():
    with pytest.raises(InvalidInput, match="at least 1ms"):
        Konductor("redis://localhost", call_timeout=0)


@pytest.mark.parametrize("left, latency, seconds", [(inf, 0, 2), (10, 0.001, 2), (1, 0.001, 0.5), (1, 0.2, 0.8)])
def test_an_idle_connection_gets_part_of_the_time_unless_the_server_is_slow(left, latency, seconds):
    assert reuse_timeout(left, latency) == seconds


@pytest.mark.parametrize("fault", [Proxy.freeze, Proxy.refuse])
def test_only_the_call_timeout_ends_a_try_without_other_limits(k, any_server, fault, monkeypatch):
    async def in_a_task():
        async with AsyncKonductor(url, namespace=k.namespace, call_timeout="200ms") as fast:
            await fast.semaphore("two").acquire(timeout=0)

    monkeypatch.setenv("KONDUCTOR_RETRIES", "100")
    with Proxy(any_server) as proxy:
        url = without_timeout(proxy.url)
        fault(proxy)
        with Konductor(url, namespace=k.namespace, call_timeout="200ms") as fast, pytest.raises(Unavailable):
            fast.semaphore("two").acquire(timeout=0)
        with pytest.raises(Unavailable):
            asyncio.run(in_a_task())


def test_a_call_leaves_a_dead_idle_connection_without_a_socket_timeout(k, any_server, monkeypatch):
    monkeypatch.setattr("konductor_core.drivers.retries.REUSE_TIMEOUT", 0.05)
    with Proxy(any_server) as proxy, Konductor(without_timeout(proxy.url), namespace=k.namespace) as other:
        other.objects()
        proxy.strand()
        assert other.semaphore("two").acquire(timeout=0).release() == "released"


def test_lost_is_set_while_a_renewal_by_hand_hangs(k, any_server, clock):
    told = threading.Event()
    with Proxy(any_server) as proxy, Konductor(without_timeout(proxy.url), namespace=k.namespace) as other:
        lease = other.semaphore("two").acquire(ttl=HOUR, renew=True, on_lost=lambda _: told.set())
        lost = lease.lost
        proxy.freeze()
        renewal = threading.Thread(target=pytest.raises, args=(Unavailable, lease.renew))
        renewal.start()
        until(lambda: lease._state.pending_until > 0, "it renews")
        clock.suspend(HOUR)
        assert lost.wait(PATIENCE)
        assert told.wait(PATIENCE)
    renewal.join()


def test_lost_is_set_at_the_deadline_of_a_lease_that_nothing_renews(k, clock):
    leases = k.acquire_all({"semaphore/two": 1}, ttl=HOUR)
    lost = leases.lost
    assert not lost.is_set()
    clock.advance(HOUR)
    assert lost.wait(PATIENCE)
    assert "TTL passed" in leases[0].reason


def test_a_task_that_never_yields_sees_the_loss(k, any_server, clock):
    async def work():
        async with AsyncKonductor(any_server.url, namespace=k.namespace) as other:
            lease = await other.semaphore("two").acquire(ttl=HOUR, renew=True)
            clock.advance(HOUR)
            assert lease.lost.is_set()

    asyncio.run(work())


def test_a_task_that_blocks_past_the_claim_window_keeps_its_lease(k, any_server, clock):
    async def work():
        held = k.semaphore("two").acquire(2)
        async with AsyncKonductor(any_server.url, namespace=k.namespace) as other:
            lease = await other.semaphore("two").acquire(ttl=HOUR, renew=True, on_progress=lambda _: held.release())
            until(lambda: not k.semaphore("two").status().holders[0].pending, "Redis has the confirmation")
            clock.advance(60)
            assert not lease.lost.is_set()
            await eventually(lambda: lease.expires_in > HOUR / 2, "the reply is read")
            assert not lease.lost.is_set()
            await lease.release()

    asyncio.run(work())


def test_a_lease_that_the_program_has_dropped_is_still_renewed(k, clock):
    k.semaphore("two").acquire(ttl=HOUR, renew=True)
    clock.outlast(HOUR)
    assert k.semaphore("two").status().in_use == 1


@pytest.mark.parametrize("cyclic", [False, True])
@pytest.mark.parametrize("again", ["wait", "arrive_and_wait"])
def test_a_caller_that_goes_on_after_its_timeout_counts_once(k, again, cyclic):
    k.barrier("both").define(expected=2, cyclic=cyclic)
    for verb in ("arrive_and_wait", again):
        with pytest.raises(WaitTimeout):
            getattr(k.barrier("both"), verb)(timeout=0)
    assert k.barrier("both").arrive("late").arrived == (2 if again == "wait" else 1)
    assert getattr(k.barrier("both"), again)(timeout=0).arrived == 2


def test_a_withdrawn_arrival_does_not_return_after_a_reset(k):
    barrier = k.barrier("both")
    barrier.define(expected=2)
    with pytest.raises(WaitTimeout):
        barrier.arrive_and_wait(timeout=0)
    barrier.reset()
    with pytest.raises(WaitTimeout):
        barrier.wait(timeout=0)
    assert barrier.status().arrived == 0


def test_an_abandoned_arrival_does_not_count_if_it_reaches_redis_after_its_withdrawal(k):
    k.barrier("all").define(expected=1)
    flow = arrive_and_wait(k.barrier("all")._keys, "a", None, 0, on_leave=id)
    undo, arrival = next(flow), next(flow)
    k.driver.call(undo.call_for(KeyboardInterrupt()))
    k.driver.call(arrival)
    assert k.barrier("all").status().arrived == 0
