"""Semaphores with a window: they limit how many requests start in any time of its length."""

from typing import TYPE_CHECKING

import pytest

from konductor_core.errors import InvalidInput, WouldBlock
from konductor_core.flows.acquisition.permits import Released
from konductor_core.flows.maintenance.restore import RecoveredState, restore
from konductor_core.storage.keys import ObjectKeys
from konductor_core.storage.reply_codes import Code
from konductor_core.values.identity import Kind
from tests.lua.audit import assert_leases_agree, assert_only_passing_keys
from tests.lua.bench import NAMESPACE

if TYPE_CHECKING:
    from tests.lua.bench import Bench, Request

SECOND = 1_000
MINUTE = 60 * SECOND


def test_as_many_start_in_any_window_as_there_are_permits(bench: Bench) -> None:
    api = bench.k.semaphore("x")
    api.define(3, window="1m")
    for _ in range(3):
        api.acquire(timeout=0, holder="pod")
        bench.clock.advance(20 * SECOND)
    api.acquire(timeout=0, holder="pod")
    with pytest.raises(WouldBlock):
        api.acquire(timeout=0, holder="another")
    bench.clock.advance(19 * SECOND)
    with pytest.raises(WouldBlock):
        api.acquire(timeout=0, holder="another")
    bench.clock.advance(SECOND)
    api.acquire(timeout=0, holder="another")


@pytest.mark.parametrize("key", [None, "k"])
def test_a_reset_empties_the_window_and_keeps_it(bench: Bench, key: str | None) -> None:
    bench.semaphore(1, window="1m", keyed=bool(key))
    api = bench.k.semaphore("x", key=key)
    api.acquire(timeout=0, holder="pod")
    api.reset()
    assert api.status().spec.window_ms == MINUTE
    assert api.acquire(timeout=0, holder="pod").release() == Released.COUNTED


def test_a_successor_without_a_window_has_none(bench: Bench) -> None:
    bench.semaphore(1, window="1m", owner="cr/1")
    assert bench.semaphore(1, owner="cr/2").status().spec.window_ms is None


def test_a_start_is_not_released_renewed_or_reclaimed(bench: Bench) -> None:
    api = bench.k.semaphore("x")
    api.define(1, window="1m")
    start = api.acquire(timeout=0, holder="pod")
    assert start.ttl_ms == 0, "it never expires"
    bench.clock.advance(30 * SECOND)
    assert start.renew().token == start.token
    assert start.release() == api.force_release("pod") == Released.COUNTED
    with pytest.raises(WouldBlock):
        api.acquire(timeout=0, holder="pod")
    bench.clock.advance(30 * SECOND)
    api.acquire(timeout=0, holder="pod")


def test_a_repeated_request_counts_once_and_every_other_one_for_itself(bench: Bench) -> None:
    bench.k.semaphore("x").define(3, window="1m")
    first, second = bench.ask("pod"), bench.ask("pod")
    token = first.attempt().token
    assert first.attempt().token == token
    assert second.attempt().token > token
    assert bench.k.semaphore("x").status().in_use == 2


def test_waiters_of_one_holder_start_in_order_as_the_window_moves_on(bench: Bench) -> None:
    bench.k.semaphore("x").define(1, window="10s")
    bench.k.semaphore("x").acquire(timeout=0, holder="pod")
    first, second = bench.queue("pod", "pod")
    reply = second.wait()
    assert (reply.code, reply.position) == (Code.QUEUED, 2)
    assert first.wait().next_change_ms <= 10 * SECOND
    bench.clock.advance(10 * SECOND)
    assert second.wait().code == Code.QUEUED
    assert first.messages()[-1] == "look"
    assert first.wait().granted
    bench.clock.advance(10 * SECOND)
    assert second.wait().granted


def test_a_start_counts_from_the_call_that_confirms_it(bench: Bench) -> None:
    bench.k.semaphore("x").define(1, window="10s")
    bench.k.semaphore("x").acquire(timeout=0, holder="a")
    first, second = bench.queue("b", "c")
    bench.clock.advance(10 * SECOND)
    second.wait()
    bench.clock.advance(3 * SECOND)
    assert first.wait().granted
    bench.clock.advance(8 * SECOND)
    assert second.wait().code == Code.QUEUED
    bench.clock.advance(2 * SECOND)
    assert second.wait().granted


def test_a_request_that_never_started_leaves_the_window(bench: Bench) -> None:
    bench.k.semaphore("x").define(1, window="1m")
    request = bench.ask("a")
    assert request.attempt().granted
    request.cancel()
    bench.k.semaphore("x").acquire(timeout=0, holder="b")


def test_several_at_once_start_only_with_a_free_place_among_those_that_run(bench: Bench) -> None:
    bench.k.semaphore("starts").define(2, window="1m")
    bench.k.semaphore("running").define(1)
    names = {"semaphore/starts": 1, "semaphore/running": 1}
    first = bench.k.acquire_all(names, timeout=0, holder="a")
    with pytest.raises(WouldBlock, match=r"semaphore/running"):
        bench.k.acquire_all(names, timeout=0, holder="b")
    for lease in first:
        lease.release()
    for lease in bench.k.acquire_all(names, timeout=0, holder="b"):
        lease.release()
    with pytest.raises(WouldBlock, match=r"semaphore/starts"):
        bench.k.acquire_all(names, timeout=0, holder="c")


def test_each_key_has_a_window_of_its_own(bench: Bench) -> None:
    bench.k.semaphore("x").define(1, window="1m", keyed=True)
    for key in ("customer-1", "customer-2"):
        bench.k.semaphore("x", key=key).acquire(timeout=0, holder="a")
        with pytest.raises(WouldBlock):
            bench.k.semaphore("x", key=key).acquire(timeout=0, holder="a")


def test_a_window_neither_comes_nor_goes(bench: Bench) -> None:
    bench.semaphore(1)
    with pytest.raises(InvalidInput, match=r"^semaphore/x is limited by how many hold it, and that cannot change$"):
        bench.k.semaphore("x").define(1, window="1m")
    bench.k.semaphore("y").define(1, window="1m")
    with pytest.raises(InvalidInput, match=r"^semaphore/y is limited by how many start, and that cannot change$"):
        bench.k.semaphore("y").define(1)


def test_who_waited_for_the_semaphore_to_exist_starts_in_order(bench: Bench) -> None:
    first, second = bench.ask("a"), bench.ask("b")
    assert [each.wait().code for each in (first, second)] == [Code.ABSENT, Code.ABSENT]
    bench.k.semaphore("x").define(1, window="10s")
    assert second.wait().code == Code.QUEUED
    assert first.messages() == ["look"]
    assert first.wait().granted
    bench.clock.advance(10 * SECOND)
    assert second.wait().granted


def assert_each_is_granted_once(bench: Bench, name: str, requests: list[Request]) -> None:
    """Assert that requests for two permits each get one grant, in their order, and that all ten permits come back."""
    tokens = [request.wait().token for request in reversed(requests)]
    assert tokens == sorted(tokens, reverse=True)
    assert bench.client.hget(bench.keys(name).meta, "grants") == str(len(requests))
    assert len(assert_leases_agree(bench, name)) == len(requests)
    bench.clock.advance(10 * MINUTE)
    assert bench.ask("last", 10, name=name).attempt().granted


@pytest.mark.parametrize("name", ["x", "x/acme"])
def test_who_waited_for_a_rate_limit_to_exist_starts_once(bench: Bench, name: str) -> None:
    requests = [bench.ask(holder, 2, name=name) for holder in "abc"]
    assert {request.wait().code for request in requests} == {Code.ABSENT}
    bench.semaphore(10, window="10s", keyed=name != "x")
    assert_each_is_granted_once(bench, name, requests)


def test_who_waited_for_the_restore_of_a_rate_limit_starts_once(bench: Bench) -> None:
    before = bench.semaphore(10, window="10s").status()
    bench.client.flushall()
    requests = [bench.ask(holder, 2) for holder in "abc"]
    assert {request.wait().code for request in requests} == {Code.ABSENT}
    state = RecoveredState({"epoch": before.epoch, "created": before.created_ms}, {})
    assert bench.k.driver.run(restore(bench.keys(), before.spec, {}, "cli", state))
    bench.clock.advance(11 * SECOND)
    assert_each_is_granted_once(bench, "x", requests)


@pytest.mark.parametrize("name", ["x", "x/acme"])
@pytest.mark.parametrize("before,after", [("1m", None), (None, "1m")])
def test_who_waited_while_a_window_came_or_went_is_granted_once(
    bench: Bench, name: str, before: str | None, after: str | None
) -> None:
    bench.semaphore(2, window=before, keyed=name != "x", owner="cr/1")
    assert bench.ask("first", 2, name=name).attempt().granted
    requests = [bench.ask(holder, 2, name=name) for holder in "abc"]
    assert {request.wait().code for request in requests} == {Code.QUEUED}
    bench.semaphore(10, window=after, keyed=name != "x", owner="cr/2")
    assert_each_is_granted_once(bench, name, requests)


def test_waiters_of_one_holder_share_a_lease_once_the_window_has_gone(bench: Bench) -> None:
    bench.semaphore(2, window="1m", owner="cr/1").acquire(2, timeout=0, holder="first")
    first, second = bench.queue("pod", "pod", permits=2)
    semaphore = bench.semaphore(10, owner="cr/2")
    assert second.messages()[-1] == "look"
    assert first.wait().token == second.wait().token
    assert semaphore.status().in_use == 2


def test_a_window_that_has_passed_leaves_nothing_but_the_semaphore(bench: Bench) -> None:
    api = bench.k.semaphore("x")
    api.define(1_000, window="10s")
    for number in range(100):
        api.acquire(1 + number % 3, timeout=0, holder="pod")
    bench.clock.advance(10 * SECOND)
    assert api.status().in_use == 0
    names = {key.partition("semaphore:x")[2] for key in bench.client.scan_iter("*semaphore:x*")}
    assert names <= {"", ":events"}
    api.delete()
    assert_only_passing_keys(bench.client)


def test_a_window_that_redis_has_lost_counts_as_full(bench: Bench) -> None:
    api = bench.k.semaphore("x")
    api.define(3, window="1m")
    before = api.status()
    bench.client.flushall()
    state = RecoveredState({"epoch": before.epoch, "created": before.created_ms}, {})
    assert bench.k.driver.run(restore(ObjectKeys(NAMESPACE, Kind.SEMAPHORE, "x"), before.spec, {}, "cli", state))
    with pytest.raises(WouldBlock):
        api.acquire(timeout=0, holder="a")
    bench.clock.advance(MINUTE)
    api.acquire(3, timeout=0, holder="a")


@pytest.mark.parametrize(
    "starts,wanted,seconds",
    [((1, 1, 1), 1, 30), ((1, 1, 1), 2, 40), ((1, 1, 1), 3, 50), ((2, 1), 2, 40), ((1, 2), 2, 50)],
)
def test_a_refused_try_tells_when_the_window_has_room_for_it(fake, starts, wanted, seconds):
    api = fake.k.semaphore("x")
    api.define(3, window="1m")
    fake.k.mutex("m").define()
    for permits in starts:
        api.acquire(permits, timeout=0)
        fake.clock.advance(10 * SECOND)
    for ask in (
        lambda: api.acquire(wanted, timeout=0),
        lambda: fake.k.acquire_all({"mutex/m": 1, "semaphore/x": wanted}, timeout=0),
    ):
        with pytest.raises(WouldBlock) as caught:
            ask()
        assert caught.value.retry_after == seconds
        assert caught.value.hint.startswith(f"try again in {seconds}s")
    fake.clock.advance(seconds * SECOND - 1)
    with pytest.raises(WouldBlock):
        api.acquire(wanted, timeout=0)
    fake.clock.advance(1)
    assert api.acquire(wanted, timeout=0).is_start


@pytest.mark.parametrize("call", ["release", "renew"])
def test_starts_that_leave_the_window_during_a_release_or_renewal_free_all_their_permits(
    bench: Bench, call: str
) -> None:
    api = bench.k.semaphore("x")
    api.define(3, window="1m")
    start = api.acquire(permits=3, timeout=0, holder="pod")
    bench.clock.advance(MINUTE + SECOND)
    getattr(api, call)(holder="pod", token=start.token)
    assert api.acquire(permits=3, timeout=0, holder="another").permits == 3


def test_a_start_can_be_renewed_without_its_token(bench: Bench) -> None:
    api = bench.k.semaphore("x")
    api.define(1, window="1m")
    api.acquire(timeout=0, holder="pod")
    assert api.renew(holder="pod").holder == "pod"
