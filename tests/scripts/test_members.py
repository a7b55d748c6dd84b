"""Pods and clients under one holder are members of one lease: they queue as one, and the last one ends it."""

import pickle

import pytest

from konductor_core import Konductor, LeaseLost
from konductor_core.controller.objects.restore import recover
from konductor_core.flows import restore, upkeep
from konductor_core.storage.reply_codes import Code
from konductor_core.values.durations import CLAIM_WINDOW, HEARTBEAT
from konductor_core.values.identity import Kind
from konductor_core.values.members import MEMBERS_LIMIT


@pytest.fixture
def mutex(bench):
    bench.kind = Kind.MUTEX
    bench.k.mutex("x").define("30s")
    return bench.k.mutex("x")


def pods(mutex):
    return {each.holder: [user.pod for user in each.users] for each in mutex.status().holders}


def shared(bench, *names):
    requests = [bench.pod(name, "both") for name in names]
    (token,) = {each.wait().token for each in requests}
    return token, *requests


def test_the_lease_ends_when_the_last_member_has_left(bench, mutex):
    token, a, b = shared(bench, "a", "b")
    other = bench.pod("c", "other")
    assert other.wait().code == Code.QUEUED
    assert (a.leave(token), a.leave(token)) == (Code.RELEASED, Code.RELEASED)
    assert (pods(mutex), b.renew(token)) == ({"both": ["b"]}, Code.RENEWED)
    b.leave(token)
    assert other.wait().token > token
    assert [each.type for each in mutex.events() if each.holder == "both"][:3] == ["granted", "joined", "left"]


def test_a_member_that_dies_counts_until_its_own_ttl_has_passed(bench, mutex):
    token, a, _ = shared(bench, "a", "b")
    bench.clock.advance(20_000)
    a.renew(token)
    a.leave(token)
    assert pods(mutex) == {"both": ["b"]}
    bench.clock.advance(11_000)
    assert pods(mutex) == {}


def test_a_member_with_a_short_ttl_does_not_shorten_the_lease_of_another(bench, mutex):
    token, a, _ = shared(bench, "a", "b")
    a.renew(token, 1_000)
    bench.clock.advance(20_000)
    assert pods(mutex) == {"both": ["b"]}


def test_each_pod_is_reclaimed_by_itself(bench, mutex):
    token, *_ = shared(bench, "a", "b")
    for uid, left in (("uid-a", {"both": ["b"]}), ("uid-a", {"both": ["b"]}), ("", {"both": ["b"]}), ("uid-b", {})):
        bench.k.driver.run(upkeep.reclaim(bench.keys(), "both", token, uid))
        assert pods(mutex) == left


@pytest.mark.parametrize("end", ["unlock", "force_release"])
def test_a_release_by_name_ends_it_and_every_member_learns_that(bench, mutex, end):
    token, a, b = shared(bench, "a", "b")
    assert getattr(mutex, end)("both") == "released"
    assert (a.renew(token), b.renew(token), b.leave(token)) == (Code.LOST, Code.LOST, Code.NOT_HELD)


def test_a_renewal_by_name_is_for_all_members(bench, mutex):
    shared(bench, "a", "b")
    mutex.renew("both", ttl="1h")
    bench.clock.advance(60_000)
    assert pods(mutex) == {"both": ["a", "b"]}


def test_members_queue_as_one_and_all_get_the_grant(bench, mutex):
    held = mutex.lock()
    a, other, b = bench.pod("a", "both"), bench.pod("c", "other"), bench.pod("b", "both")
    assert [each.wait().position for each in (a, other, b)] == [1, 2, 1]
    assert [[each.pod for each in waiter.followers] for waiter in mutex.status().waiters] == [["b"], []]
    held.release()
    assert b.messages() == ["look"]
    assert b.wait().token == a.wait().token
    assert pods(mutex) == {"both": ["a", "b"]}


@pytest.mark.parametrize("how", ["cancels", "dies"])
def test_the_others_keep_the_place_of_the_first_member(bench, mutex, how):
    held = mutex.lock("1h")
    a, other, b = bench.pod("a", "both"), bench.pod("c", "other"), bench.pod("b", "both")
    for each in (a, other, b):
        each.wait()
    if how == "cancels":
        a.cancel()
    else:
        a.kill()
        bench.clock.advance(HEARTBEAT + CLAIM_WINDOW + 1_000)
    assert (b.wait().position, other.wait().position) == (1, 2)
    held.release()
    assert b.wait().granted


def test_a_follower_that_gives_up_leaves_the_first_member_alone(bench, mutex):
    mutex.lock()
    a, b = bench.pod("a", "both"), bench.pod("b", "both")
    a.wait(), b.wait(), b.cancel("timeout")
    assert [(each.request, each.followers) for each in mutex.status().waiters] == [(a.id, ())]


def test_each_client_is_a_member_and_one_client_is_one(bench, mutex):
    with Konductor(bench.client, namespace=bench.k.namespace) as second:
        first, again, other = (each.lock(holder="job") for each in (mutex, mutex, second.mutex("x")))
        first.release()
        assert other.renew().token == again.token
        other.release()
        assert mutex.status().phase == "Unlocked"
        with pytest.raises(LeaseLost):
            again.renew()


def test_a_pickled_handle_is_another_member(real):
    mutex = real.k.mutex("x")
    mutex.define()
    del real.k.driver.call
    leases = [each.lock(holder="job") for each in (mutex, pickle.loads(pickle.dumps(mutex)))]
    assert len(mutex.status().first.members) == len(leases)


def test_a_member_cannot_take_permits_from_another(bench):
    semaphore = bench.semaphore(3)
    semaphore.acquire(3, holder="job")
    assert bench.pod("a", "job", "semaphore/x").wait().granted
    assert semaphore.status().in_use == 3


def test_members_are_restored_except_those_that_have_left_meanwhile(bench, mutex):
    token, a, _, c = shared(bench, "a", "b", "c")
    before = mutex.status()
    bench.client.flushall()
    a.leave(token)
    state, _ = recover(before.to_dict(), before.spec)
    assert bench.k.driver.run(restore.restore(bench.keys(), before.spec, {}, "cli", state))
    assert c.renew(token) == Code.RENEWED
    c.leave(token)
    assert pods(mutex) == {"both": ["b"]}


def test_the_members_of_a_lease_are_limited(real):
    real.k.mutex("x").define("1h")
    asks = [real.pod(f"p{n}", "all").spec.call("try") for n in range(MEMBERS_LIMIT + 1)]
    real.requests.clear()
    assert [real.run(each)[0] for each in asks] == [Code.GRANTED] * MEMBERS_LIMIT + [Code.CROWDED]
    assert len(real.k.mutex("x").status().first.members) == MEMBERS_LIMIT
