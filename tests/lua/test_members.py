"""Pods and clients under one holder are members of one lease: they queue as one, and the last one ends it."""

import pickle
from contextlib import ExitStack

import pytest

from konductor_core import Konductor, LeaseLost
from konductor_core.controller.objects.recovered_state import recover
from konductor_core.flows.acquisition.permits import AcquireRequest
from konductor_core.flows.maintenance import reclaiming, restore
from konductor_core.settings.sharing import SharingPolicy
from konductor_core.storage.reply_codes import Code
from konductor_core.values.durations import CLAIM_WINDOW, HEARTBEAT
from konductor_core.values.identity import Kind
from konductor_core.values.members import MEMBERS_LIMIT
from konductor_core.values.process import Owner
from tests.lua.bench import Request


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
        bench.k.driver.run(reclaiming.reclaim(bench.keys(), "both", token, uid))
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


def test_a_release_ends_all_acquires_of_its_client_and_no_others(bench, mutex):
    with Konductor(bench.client, namespace=bench.k.namespace) as second:
        first, again, other = (each.lock(holder="job") for each in (mutex, mutex, second.mutex("x")))
        assert first.release() == "left"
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


def acquire(bench, client, number, ttl_ms=30_000):
    """Return the request of one acquire of a client, all in one pod."""
    return bench.pod("a", "both", client=f"{client}/{number}", ttl_ms=ttl_ms)


def ends_in(bench, mutex):
    return mutex.status().first.expires_ms - bench.clock.now_ms()


@pytest.mark.parametrize("second_client", ["one", "two"])
@pytest.mark.parametrize("how", ["leave", "cancel"])
@pytest.mark.parametrize("goes", [0, 1])
def test_an_acquire_takes_only_its_own_end_with_it(bench, mutex, second_client, how, goes):
    ttls = [3_600_000, 60_000]
    requests = [acquire(bench, "one", 1, ttls[0]), acquire(bench, second_client, 2, ttls[1])]
    (token,) = {request.wait().token for request in requests}
    assert ends_in(bench, mutex) == pytest.approx(ttls[0], abs=10_000)
    getattr(requests[goes], how)()
    assert requests[goes].renew(token) == Code.LOST, "a renewal that was on its way does not bring it back"
    assert ends_in(bench, mutex) == pytest.approx(ttls[1 - goes], abs=10_000)
    getattr(requests[1 - goes], how)()
    assert pods(mutex) == {}
    assert not [key for key in bench.all_keys() if ":acquires:" in key or ":clients:" in key]


def test_a_renewal_by_name_outlasts_the_longest_acquire(bench, mutex):
    long, short = acquire(bench, "one", 1, 3_600_000), acquire(bench, "one", 2)
    long.wait(), short.wait()
    mutex.renew("both", ttl="10m")
    long.leave()
    assert ends_in(bench, mutex) == pytest.approx(600_000, abs=10_000)


def test_acquires_that_have_expired_are_forgotten(fake):
    fake.k.mutex("x").define("30s")
    for number in range(10):
        acquire(fake, "one", number).wait()
        fake.clock.advance(20_000)
    assert fake.client.zcard(fake.keys(kind=Kind.MUTEX).meta + ":acquires:both") == 2


def test_each_acquire_is_restored(bench, mutex):
    first, second = acquire(bench, "one", 1), acquire(bench, "one", 2)
    token = first.wait().token
    second.wait()
    before = mutex.status()
    bench.client.flushall()
    state, _ = recover(before.to_dict(), before.spec)
    assert bench.k.driver.run(restore.restore(bench.keys(), before.spec, {}, "cli", state))
    first.leave(token)
    assert pods(mutex) == {"both": ["a"]}
    second.leave(token)
    assert pods(mutex) == {}


def test_a_block_takes_no_permits_from_another_but_an_acquire_resizes(bench):
    semaphore = bench.semaphore(3)
    with semaphore.guard(permits=3, holder="job"), semaphore.guard(holder="job"):
        assert semaphore.status().in_use == 3
        semaphore.acquire(2, holder="job")
        assert semaphore.status().in_use == 2


@pytest.mark.extended
def test_the_acquires_of_one_client_are_not_limited(real):
    mutex = real.k.mutex("x")
    mutex.define("1h")
    with ExitStack() as blocks:
        for _ in range(MEMBERS_LIMIT + 100):
            blocks.enter_context(mutex.lock(holder="job"))
        assert len(mutex.status().first.members) == 1
    assert pods(mutex) == {}


@pytest.mark.extended
def test_more_waiters_than_a_request_can_list_ask_again(real):
    real.k.mutex("x").define("1h")
    held = real.k.mutex("x").lock()
    asks = [acquire(real, "one", number).spec.call("wait") for number in range(MEMBERS_LIMIT + 100)]
    real.requests.clear()
    assert {real.run(each)[0] for each in asks} == {Code.QUEUED, Code.PROBING}
    held.release()
    assert {real.run(each)[0] for each in asks} == {Code.GRANTED}


@pytest.mark.parametrize("how", ["leave", "reclaim"])
def test_among_many_clients_the_lease_still_follows_the_longest(real, how):
    mutex = real.k.mutex("x")
    mutex.define()
    requests = [real.pod(f"p{n}", "both", ttl_ms=60_000 * (n + 1)) for n in range(60)]
    real.requests.clear()
    (token,) = {request.wait().token for request in requests}
    for number in (59, 3, 58):
        if how == "leave":
            requests[number].leave(token)
        else:
            real.k.driver.run(reclaiming.reclaim(real.keys(kind=Kind.MUTEX), "both", token, f"uid-p{number}"))
    assert len(pods(mutex)["both"]) == 57
    assert ends_in(real, mutex) == pytest.approx(58 * 60_000, abs=20_000)


@pytest.mark.parametrize("owner", [Owner(), Owner("pod", "", "node"), Owner("pod", "uid", "node")])
@pytest.mark.parametrize("acquires", [1, 2])
def test_a_client_that_has_ended_gives_way_with_all_its_acquires(bench, mutex, owner, acquires):
    def ask(client):
        return Request(bench, AcquireRequest((bench.keys(),), (1,), "job", owner=owner, client=client))

    (token,) = {ask(f"dead/{number}").wait().token for number in range(acquires)}
    successor = ask("next/1")
    successor.spec.sharing = SharingPolicy(holder_takeover=True, pod_uid="")
    assert successor.wait().token == token
    successor.leave(token)
    assert pods(mutex) == {}
