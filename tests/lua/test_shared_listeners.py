"""Waiters that share a listener: its subscription shows that they live, and one call keeps many places."""

import pytest

from konductor_core.flows.acquisition.listeners import heartbeat_call, listen_call
from konductor_core.storage import keys
from konductor_core.storage.reply_codes import Code
from tests.lua.bench import NAMESPACE

LATER = 1_000


def listened(bench, *holders):
    """Queue requests behind `other` at a semaphore of one permit. The first has a listener, which reads nothing."""
    bench.semaphore(1).acquire(timeout=0, ttl="1h", holder="other")
    requests = bench.queue(*holders)
    bench.run(listen_call(NAMESPACE, "l", [requests[0].id], []))
    requests[0].kill()
    bench.clock.advance(LATER)
    return requests


def release(bench, holder="other"):
    bench.k.semaphore("x").release(holder)
    bench.clock.advance(LATER)


@pytest.fixture
def subscribed(bench):
    with bench.client.pubsub() as subscription:
        subscription.subscribe(keys.listener(NAMESPACE, "l"))
        assert subscription.get_message(timeout=30)
        yield


def test_an_unread_grant_lasts_while_its_listener_is_subscribed(bench, subscribed):
    first, second = listened(bench, "a", "b")
    release(bench)
    assert not bench.client.exists(bench.keys().guard), "nobody needs to check"
    assert second.wait().code == Code.QUEUED
    assert first.wait().granted


def test_so_does_one_that_is_checked_with_the_grant_to_a_dead_waiter(bench, subscribed):
    first, dead, third, fourth = listened(bench, "a", "b", "c", "d")
    dead.kill()
    bench.semaphore(3)
    bench.clock.advance(LATER)
    assert fourth.wait().code == Code.QUEUED
    assert [first.wait().granted, third.wait().granted] == [True, True]


def test_an_unread_grant_is_taken_back_once_its_listener_is_gone(bench):
    _, second = listened(bench, "a", "b")
    release(bench)
    assert second.wait().granted


def test_a_waiter_that_outlives_its_listener_is_skipped_only_once(bench):
    first, second, third = listened(bench, "a", "b", "c")
    release(bench)
    second.wait()
    first.wait()
    first.kill()
    release(bench, "b")
    assert third.wait().code == Code.QUEUED


def test_a_repeated_call_of_a_listener_adds_one_message_and_no_request(bench):
    bell = keys.wake(NAMESPACE, "bell")
    for _ in range(2):
        bench.run(listen_call(NAMESPACE, "l", ["ended"], [(bell, "look")]))
    assert bench.client.lrange(bell, 0, -1) == ["look"]
    assert bench.client.pttl(bell) > 0
    assert not bench.client.exists(keys.request(NAMESPACE, "ended"))


@pytest.mark.parametrize("spec", [{}, {"window": "1h"}])
@pytest.mark.parametrize("ahead, kept", [(0, []), (999, [2, 3]), (1000, [1, 2, 3])])
def test_one_heartbeat_keeps_all_but_the_first_of_the_waiters_far_back(bench, spec, ahead, kept):
    bench.semaphore(1, **spec).acquire(timeout=0)
    ids = [request.id for request in bench.queue("a", "b", "c", "d")]
    if ahead:
        bench.client.zadd(f"{bench.keys().meta}:queue", {f"w{number}": 0 for number in range(ahead)})
    bench.clock.advance(30_000)
    assert bench.run(heartbeat_call(NAMESPACE, "l", [*ids, "ended"]))[2:] == [ids[at] for at in kept]
    assert [at for at in range(4) if bench.client.pttl(keys.request(NAMESPACE, ids[at])) > 30_000] == kept
