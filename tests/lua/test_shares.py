"""Guests, and the cap of each namespace. Holders like `@a/1` are of the namespace `a`, and others of the host."""

from typing import TYPE_CHECKING, Any

import pytest

from konductor_core.errors import Impossible, NotShared, WouldBlock
from konductor_core.flows.maintenance import guests
from konductor_core.storage.reply_codes import Code
from tests.lua.audit import assert_shares_agree
from tests.lua.bench import NAMESPACE, UID
from tests.lua.crowds import crowd
from tests.lua.parked import Parked
from tests.lua.restoring import remains, restore

if TYPE_CHECKING:
    from tests.lua.bench import Bench, Request

SECOND = 1_000


def hold(bench: Bench, *holders: str, **how: Any) -> None:
    for holder in holders:
        assert bench.ask(holder, **how).attempt().granted, holder


def is_refused(bench: Bench, holder: str, **how: Any) -> bool:
    return bench.ask(holder, **how).attempt().code == Code.REFUSED


def uses(bench: Bench, name: str = "x") -> list[tuple[str, int, int]]:
    return [(each.namespace, each.in_use, each.waiting) for each in bench.k.semaphore(name).status().namespaces]


def invite(bench: Bench, *namespaces: str) -> None:
    bench.k.driver.run(guests.note_guests(NAMESPACE, namespaces))


# ------------------------------------------------------------------ the cap


@pytest.mark.parametrize("prefix", ["@a/", "", f"@{NAMESPACE}/", f"@{'n' * 63}/"])
def test_a_namespace_gets_no_more_than_the_cap_and_others_get_the_rest(bench: Bench, prefix: str) -> None:
    semaphore = bench.semaphore(3, max_per_namespace=2)
    hold(bench, f"{prefix}1", f"{prefix}2")
    reply = bench.ask(f"{prefix}3").attempt()
    assert (reply.code, reply.share, reply.cap, reply.retry_after_ms) == (Code.REFUSED, 2, 2, -1)
    hold(bench, "@b/1")
    assert is_refused(bench, "@b/2")
    semaphore.release(f"{prefix}1")
    hold(bench, f"{prefix}3")
    assert sorted(assert_shares_agree(bench).values()) == [1, 2]


def test_each_key_has_a_cap_of_its_own_and_follows_the_spec(bench: Bench) -> None:
    bench.semaphore(3, max_per_namespace=1, keyed=True)
    hold(bench, "@a/1", name="x/one")
    hold(bench, "@a/1", name="x/two")
    assert is_refused(bench, "@a/2", name="x/one")
    bench.semaphore(3, keyed=True)
    hold(bench, "@a/2", name="x/one")
    bench.semaphore(3, max_per_namespace=2, keyed=True)
    assert is_refused(bench, "@a/3", name="x/one")


def test_weights_and_resizing_count(bench: Bench) -> None:
    bench.semaphore(9, max_per_namespace=3)
    hold(bench, "@a/1", permits=2)
    assert is_refused(bench, "@a/2", permits=2)
    hold(bench, "@a/2")
    assert is_refused(bench, "@a/1", permits=3)
    assert bench.ask("@a/1", 4).attempt().code == Code.IMPOSSIBLE
    bench.queue("@a/3")
    hold(bench, "@b/1")
    hold(bench, "@b/1", permits=3)
    hold(bench, "@a/1")
    assert bench.holders() == {"@a/1": 1, "@a/2": 1, "@a/3": 1, "@b/1": 3}
    assert assert_shares_agree(bench) == {"a": 3, "b": 3}


def test_a_request_above_the_cap_is_impossible(bench: Bench) -> None:
    with pytest.raises(Impossible, match="has 2 permits for each namespace: 3 can never be granted"):
        bench.semaphore(9, max_per_namespace=2).acquire(3)


def test_an_expiry_makes_room_under_the_cap(bench: Bench) -> None:
    bench.semaphore(9, max_per_namespace=2)
    hold(bench, "@a/1", permits=2, ttl_ms=10 * SECOND)
    (waiter,) = bench.queue("@a/2")
    assert 0 < waiter.wait().next_change_ms <= 10 * SECOND
    bench.clock.advance(11 * SECOND)
    assert waiter.wait().granted
    assert assert_shares_agree(bench) == {"a": 1}


def test_a_reset_frees_every_share_and_keeps_the_cap(bench: Bench) -> None:
    semaphore = bench.semaphore(9, max_per_namespace=1)
    hold(bench, "@a/1", "@b/1")
    bench.queue("@a/2", "@a/3")
    semaphore.reset()
    assert (bench.holders(), bench.waiters()) == ({"@a/2": 1}, ["@a/3"])
    assert assert_shares_agree(bench) == {"a": 1}


@pytest.mark.parametrize("cap", [None, 1])
@pytest.mark.parametrize("is_deleted", [False, True])
def test_a_new_custom_resource_counts_the_leases_it_takes_over(
    bench: Bench, cap: int | None, *, is_deleted: bool
) -> None:
    semaphore = bench.semaphore(9, max_per_namespace=3, owner="cr/1")
    hold(bench, "@a/1", "@a/2")
    if is_deleted:
        semaphore.delete(owner="cr/1")
    semaphore.release("@a/2")
    bench.semaphore(9, max_per_namespace=cap, owner="cr/2")
    assert uses(bench) == [("a", 1, 0)]
    assert is_refused(bench, "@a/3") == bool(cap)


def test_a_restore_brings_back_the_cap_the_shares_and_the_pods(bench: Bench) -> None:
    semaphore = bench.semaphore(9, max_per_namespace=2)
    hold(bench, "@a/1", permits=2, pod="load")
    before = semaphore.status()
    bench.client.flushall()
    assert restore(bench, before.spec, remains(before))
    assert is_refused(bench, "@a/2")
    assert [(each.namespace, each.pod, each.uid) for each in semaphore.status().holders] == [("a", "load", UID)]
    assert not bench.client.hget(f"{bench.keys().meta}:lease:@a/1", "uid")


def test_the_cap_is_added_lowered_and_removed_on_a_busy_object(bench: Bench) -> None:
    semaphore = bench.semaphore(3)
    hold(bench, "@a/1", "@a/2", "@a/3")
    (large,) = bench.queue("@a/large", permits=2)
    bench.queue("@a/4", "@b/1")
    semaphore.define(4, max_per_namespace=2)
    assert set(bench.holders()) == {"@a/1", "@a/2", "@a/3", "@b/1"}
    large.messages()
    semaphore.define(5, max_per_namespace=1)
    assert "look" in large.messages()
    assert large.wait().code == Code.IMPOSSIBLE
    assert bench.waiters() == ["@a/4"]
    semaphore.define(5)
    assert "@a/4" in bench.holders()
    assert bench.client.hmget(bench.keys().meta, "cap", "shares", "queued") == [None] * 3


# ------------------------------------------------------------------ windows


def test_a_window_limits_the_starts_of_each_namespace_and_says_when_to_retry(bench: Bench) -> None:
    semaphore = bench.semaphore(5, max_per_namespace=3, window="60s")
    for holder, permits in (("@b/1", 1), ("@a/1", 1), ("@a/1", 2)):
        hold(bench, holder, permits=permits)
        bench.clock.advance(10 * SECOND)

    def retry_after(holder: str, permits: int) -> int:
        with pytest.raises(WouldBlock) as caught:
            semaphore.acquire(permits, holder=holder, timeout=0)
        return round(caught.value.retry_after or 0, -1)

    assert [retry_after("@a/1", 1), retry_after("@a/1", 2), retry_after("@b/1", 2)] == [40, 50, 30]
    (waiter,) = bench.queue("@a/1")
    assert [retry_after("@a/1", 1), retry_after("@b/1", 2)] == [50, 30], "a waiter delays only its own namespace"
    bench.clock.advance(41 * SECOND)
    assert waiter.wait().granted
    assert assert_shares_agree(bench) == {"a": 3}


# ------------------------------------------------------------------ the queue


@pytest.mark.parametrize("policy", ["Strict", "Backfill"])
def test_a_namespace_at_its_cap_keeps_its_order_and_delays_no_other(bench: Bench, policy: str) -> None:
    semaphore = bench.semaphore(2, max_per_namespace=1, policy=policy)
    hold(bench, "@a/1")
    bench.queue("@a/2", "@a/3")
    bench.ask("@a/urgent", priority=5).wait()
    hold(bench, "@b/1")
    bench.queue("@c/1")
    semaphore.release("@b/1")
    assert uses(bench) == [("a", 1, 3), ("c", 1, 0)]
    for ended, following in (("@a/1", "@a/urgent"), ("@a/urgent", "@a/2"), ("@a/2", "@a/3")):
        semaphore.release(ended)
        assert set(bench.holders()) == {following, "@c/1"}


@pytest.mark.parametrize(
    "policy, seconds, passes", [("Strict", 0, False), ("Backfill", 0, True), ("Backfill", 20, False)]
)
def test_a_request_too_large_for_the_rest_of_a_cap_holds_back_its_namespace_by_policy(
    bench: Bench, policy: str, seconds: int, *, passes: bool
) -> None:
    bench.semaphore(9, max_per_namespace=2, policy=policy, max_bypass="10s")
    hold(bench, "@a/1")
    bench.queue("@a/large", permits=2)
    bench.clock.advance(seconds * SECOND)
    assert is_refused(bench, "@a/try")
    assert is_refused(bench, "@a/1", permits=2)
    assert bench.ask("@a/small").wait().granted == passes
    hold(bench, "@b/1")


def test_a_try_does_not_pass_a_waiter_that_only_lacks_permits(bench: Bench) -> None:
    bench.semaphore(3, max_per_namespace=2)
    hold(bench, "@a/1", permits=2)
    bench.queue("@a/2")
    bench.queue("@b/1", permits=2)
    assert is_refused(bench, "@c/1")


@pytest.mark.extended
def test_thousands_of_waiters_at_a_cap_delay_no_other(real: Bench) -> None:
    semaphore = real.semaphore(200, max_per_namespace=150)
    hold(real, "@a/1", permits=150)
    crowd(real, "a", 3_000)
    hold(real, "@b/1", permits=50)
    crowd(real, "c", 150)
    semaphore.define(350, max_per_namespace=150)
    assert assert_shares_agree(real) == {"a": 150, "b": 50, "c": 150}, "all in one call"


def test_parked_requests_wait_for_their_cap_and_are_passed(bench: Bench) -> None:
    semaphore = bench.semaphore(9, max_per_namespace=1)
    first, second, other = (Parked(bench, "p", holder=each, uid=each[1:]) for each in ("@a/1", "@a/2", "@b/1"))
    for each in (first, second, other):
        each.ask()
    assert [each.standing.state for each in (first, second, other)] == [Code.GRANTED, Code.QUEUED, Code.GRANTED]
    semaphore.release("@a/1")
    assert second.container().wait().granted
    with pytest.raises(Impossible, match="for each namespace"):
        Parked(bench, "large", {"x": 2}).ask()


# ------------------------------------------------------------------ several objects


def test_a_request_for_several_objects_at_a_cap_leaves_the_others_free(bench: Bench) -> None:
    semaphore = bench.semaphore(9, max_per_namespace=1)
    bench.semaphore(1, "y")
    hold(bench, "@a/1")
    both = bench.ask("@a/both", several={"x": 1, "y": 1})
    assert both.wait().object == "semaphore/x"
    hold(bench, "@b/1", several={"x": 1, "y": 1})
    bench.k.semaphore("y").release("@b/1")
    semaphore.release("@a/1")
    assert both.wait().granted


def keeping_its_turn(bench: Bench) -> Request:
    """Return a request of `a` that waits for `x`, and has moved so often that it keeps `@b/y` from the free `y`."""
    both = bench.ask("@a/both", several={"x": 1, "y": 1})
    both.wait()
    bench.client.hset(f"konductor:{{{NAMESPACE}}}:request:{both.id}", "moves", 2)
    bench.k.semaphore("y").define(1)
    assert bench.ask("@b/y", name="y").wait().code == Code.QUEUED
    return both


@pytest.mark.parametrize("cause", ["grant", "spec"])
def test_a_request_gives_up_its_turns_when_its_namespace_reaches_a_cap(bench: Bench, cause: str) -> None:
    semaphore = bench.semaphore(3, max_per_namespace=2)
    bench.semaphore(0, "y")
    hold(bench, "@a/1", "@b/1", "@c/1")
    bench.queue("@a/2")
    keeping_its_turn(bench)
    if cause == "grant":
        semaphore.release("@c/1")
    else:
        semaphore.define(3, max_per_namespace=1)
    assert bench.client.zrange(bench.keys("y").meta + ":leases", 0, -1) == ["@b/y"]


def test_a_request_behind_one_that_waits_for_a_cap_keeps_no_turn(bench: Bench) -> None:
    bench.semaphore(9, max_per_namespace=2)
    bench.semaphore(0, "y")
    hold(bench, "@a/1")
    bench.queue("@a/large", permits=2)
    both = bench.ask("@a/both", several={"x": 1, "y": 1})
    both.wait()
    bench.client.hset(f"konductor:{{{NAMESPACE}}}:request:{both.id}", "moves", 2)
    bench.semaphore(1, "y")
    hold(bench, "@b/y", name="y")


def test_a_later_request_that_waits_for_a_cap_does_not_hold_back_an_earlier_one(bench: Bench) -> None:
    bench.semaphore(9, max_per_namespace=2)
    other = bench.semaphore(1, "y")
    hold(bench, "@a/1", several={"x": 1, "y": 1})
    bench.ask("@a/both", several={"x": 1, "y": 1}).wait()
    bench.ask("@b/y", name="y").wait()
    bench.queue("@a/large", permits=2)
    other.release("@a/1")
    assert bench.holders("y") == {"@a/both": 1}


# ------------------------------------------------------------------ invitations


def test_a_guest_that_is_not_invited_any_more_finishes_and_gets_nothing_new(bench: Bench) -> None:
    semaphore = bench.semaphore(9)
    lease = semaphore.acquire(2, holder="@a/1")
    invite(bench, "aa", "b")
    for holder, permits in (("@a/2", 1), ("@a/1", 3)):
        with pytest.raises(NotShared, match=f"namespace {NAMESPACE} is not shared with a$"):
            semaphore.acquire(permits, holder=holder)
    hold(bench, "@b/1", "own", f"@{NAMESPACE}/own")
    assert lease.renew().token == semaphore.acquire(holder="@a/1").token
    assert lease.release() == "released"
    invite(bench)
    assert bench.ask("@b/2").attempt().code == Code.UNINVITED


def test_its_waiters_leave_the_queue_at_their_next_call_or_turn(bench: Bench) -> None:
    semaphore = bench.semaphore(1)
    hold(bench, "own")
    calling, silent, invited = bench.queue("@a/1", "@a/2", "@b/1")
    parked = Parked(bench, "p", holder="@a/p")
    parked.ask()
    invite(bench, "b")
    reply = calling.wait()
    assert (reply.code, reply.waiting) == (Code.UNINVITED, 3)
    assert parked.standing.state == Code.LOST
    with pytest.raises(NotShared):
        parked.ask()
    semaphore.release("own")
    assert "look" in silent.messages()
    assert invited.wait().granted
    assert bench.client.zcard(bench.keys().meta + ":queue") == 0


# ------------------------------------------------------------------ status


def test_the_status_has_namespaces_only_with_guests_or_a_cap(bench: Bench) -> None:
    bench.semaphore(4)
    hold(bench, "own")
    assert uses(bench) == []
    hold(bench, "@b/1", permits=3)
    bench.queue("@a/1", "@a/2", "other")
    assert uses(bench) == [("b", 3, 0), (NAMESPACE, 1, 1), ("a", 0, 2)]


def test_the_status_has_a_guest_that_waited_for_the_creation(bench: Bench) -> None:
    bench.ask("@a/1").wait()
    bench.semaphore(0)
    assert uses(bench) == [("a", 0, 1)]


def test_a_writer_counts_as_one_holder(bench: Bench) -> None:
    lock = bench.k.rwmutex("x")
    lock.define()
    lock.write(holder="@a/1")
    assert [(each.namespace, each.in_use) for each in lock.status().namespaces] == [("a", 1)]


# -------------------------------------------------------------------- stored formats


def test_the_pod_of_a_guest_is_in_fields_of_its_own(bench: Bench) -> None:
    semaphore = bench.semaphore(1)
    hold(bench, "@a/1", pod="load")
    waiter = bench.ask("@a/2", pod="next")
    waiter.wait()
    for key in (f"{bench.keys().meta}:lease:@a/1", f"konductor:{{{NAMESPACE}}}:request:{waiter.id}"):
        assert not any(bench.client.hmget(key, "pod", "uid"))
    status = semaphore.status()
    assert [(each.namespace, each.pod) for each in (*status.holders, *status.waiters)] == [("a", "load"), ("a", "next")]
    for uid, code in (("", Code.NOT_HELD), (UID, Code.RELEASED)):
        assert bench.fcall("permit_reclaim", bench.keys().meta, "@a/1", status.holders[0].token, uid)[0] == code


def test_a_key_that_is_stored_without_the_cap_gets_it(bench: Bench) -> None:
    bench.semaphore(9, max_per_namespace=1, keyed=True)
    hold(bench, "@a/1", name="x/k")
    bench.client.hdel(bench.keys("x/k").meta, "cap", "shares")
    assert is_refused(bench, "@a/2", name="x/k")


def test_a_waiter_that_the_stored_namespaces_leave_out_is_found(bench: Bench) -> None:
    semaphore, meta = bench.semaphore(2, max_per_namespace=1), bench.keys().meta
    hold(bench, "@a/1")
    bench.queue("@a/2")
    hold(bench, "@b/1")
    before = bench.client.hget(meta, "queued")
    bench.queue("own")
    bench.client.hset(meta, "queued", before)
    semaphore.release("@b/1")
    assert assert_shares_agree(bench) == {"a": 1, NAMESPACE: 1}


@pytest.mark.parametrize("change", ["release", "swap", "reset"])
def test_the_sums_heal_after_changes_that_left_them_as_they_were(bench: Bench, change: str) -> None:
    semaphore, meta = bench.semaphore(9, max_per_namespace=2), bench.keys().meta
    hold(bench, "@a/1")
    hold(bench, "@b/1")
    semaphore.status()
    before = bench.client.hget(meta, "shares")
    if change == "reset":
        semaphore.reset()
        hold(bench, "@b/1", "@b/2")
    else:
        semaphore.release("@a/1")
        hold(bench, *["@b/2"] * (change == "swap"))
    bench.client.hset(meta, "shares", before)
    assert is_refused(bench, "@b/3", permits=2 if change == "release" else 1)
    assert bench.client.hget(meta, "shares")
    assert_shares_agree(bench)
