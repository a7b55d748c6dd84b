"""A request for several objects blocks only the one that it waits for, and still cannot be passed for ever."""

import pytest

from konductor_core.flows.acquisition import parked
from konductor_core.storage.reply_codes import Code
from tests.lua.audit import assert_leases_agree
from tests.lua.bench import NAMESPACE, UID

SECOND = 1_000


def take(bench, name, holder="other", permits=1):
    return bench.ask(holder, permits, name=name, ttl_ms=3_600 * SECOND).attempt().granted


def release(bench, name, holder="other"):
    assert bench.k.semaphore(name).release(holder) == "released"


@pytest.fixture
def two(bench):
    for name in ("x", "y"):
        bench.semaphore(1, name=name)
    return bench


@pytest.mark.parametrize("spec", [{}, {"policy": "Backfill"}, {"policy": "Backfill", "max_bypass": "1s"}])
@pytest.mark.parametrize("limit", [{"window": "1h"}, {}], ids=["throttled", "busy"])
def test_a_customer_that_waits_for_its_key_stops_no_other(bench, spec, limit):
    bench.semaphore(1, name="rate", keyed=True, **limit)
    bench.semaphore(10, name="all", **spec)
    assert bench.ask("a1", several={"rate/a": 1, "all": 1}).attempt().granted
    waiting = bench.ask("a2", several={"all": 1, "rate/a": 1})
    assert (waiting.wait().code, waiting.wait().object) == (Code.QUEUED, "semaphore/rate/a")
    bench.clock.advance(2 * SECOND)
    assert bench.ask("b", several={"rate/b": 1, "all": 1}).attempt().granted
    assert bench.waiters("all") == []


@pytest.mark.parametrize("held, free", [("x", "y"), ("y", "x")])
def test_a_waiter_for_one_object_leaves_the_other_to_who_can_use_it(two, held, free):
    take(two, held)
    request = two.ask("both", several={"x": 1, "y": 1})
    assert request.wait().object == f"semaphore/{held}"
    assert take(two, free, "stranger")
    release(two, free, "stranger")
    release(two, held)
    assert request.wait().granted


@pytest.mark.parametrize("first, last", [("x", "y"), ("y", "x")])
def test_a_waiter_whose_turn_has_come_goes_on_to_the_object_that_is_still_held(two, first, last):
    take(two, "x")
    take(two, "y")
    request, behind = two.ask("both", several={"x": 1, "y": 1}), two.ask("behind", name=first)
    request.wait()
    behind.wait()
    release(two, first)
    assert behind.wait().granted
    release(two, first, "behind")
    assert (two.waiters(first), two.waiters(last)) == ([], ["both"])
    release(two, last)
    assert request.messages()[-1].startswith("granted ")


def test_a_waiter_that_moves_has_the_place_of_its_arrival(two):
    take(two, "x")
    take(two, "y")
    earlier, request, later = two.ask("1", name="y"), two.ask("2", several={"x": 1, "y": 1}), two.ask("3", name="y")
    for each in (earlier, request, later):
        each.wait()
    release(two, "x")
    assert two.waiters("y") == ["1", "2", "3"]
    assert [(each.type, each.detail) for each in two.events("x") if each.type == "moved"] == [("moved", "semaphore/y")]


@pytest.mark.parametrize("names", ["xy", "xyz", "vwxyz"])
def test_streams_that_never_leave_all_objects_free_together_starve_nobody(bench, names):
    """Each object always has a holder and a waiter, and they take turns in ending."""
    lines = {}
    for name in names:
        bench.semaphore(1, name=name)
        take(bench, name, f"{name}0")
    request = bench.ask("all", several=dict.fromkeys(names, 1))
    request.wait()
    for turn in range(1, 3 * len(names)):
        for name in reversed(names):
            if name not in lines:
                lines[name] = bench.ask(f"{name}{turn}", name=name)
                lines[name].wait()
            for holder in bench.holders(name):
                release(bench, name, holder)
            if any(message.startswith("granted ") for message in request.messages()):
                assert request.wait().granted
                return
            if lines[name].wait().granted:
                del lines[name]
    pytest.fail("it was passed for ever")


def insist(bench, key, shared):
    """Return a request that has been sent back and forth until it keeps its turn at `key`."""
    take(bench, key)
    request = bench.ask("both", several={shared: 1, key: 1})
    request.wait()
    for held, ended in ((shared, key), (key, shared), (shared, key)):
        assert take(bench, held)
        name, _, part = ended.partition("/")
        bench.k.semaphore(name, key=part or None).release("other")
    return request


def test_a_waiter_that_was_passed_keeps_its_turn_at_the_key_and_never_at_the_shared_object(bench):
    bench.semaphore(1, name="rate", keyed=True)
    bench.semaphore(1, name="all")
    request = insist(bench, "rate/a", "all")
    assert not take(bench, "rate/a", "stranger")
    assert request.wait().object == "semaphore/all"
    assert bench.ask("urgent", name="rate/a", priority=5).wait().granted
    release(bench, "all")
    assert take(bench, "all", "stranger")
    assert request.wait().object == "semaphore/rate/a"


def test_a_waiter_that_has_ended_is_skipped_in_all_of_its_queues(two):
    request, behind = insist(two, "x", "y"), two.ask("behind", name="x")
    assert behind.wait().code == Code.QUEUED
    two.clock.advance(31 * SECOND)
    behind.wait()
    request.kill()
    two.clock.advance(31 * SECOND)
    assert behind.wait().granted
    assert two.waiters("y") == []


def test_a_grant_costs_the_same_however_many_wait_for_other_keys(real):
    real.semaphore(1, name="rate", keyed=True, window="1h")
    real.semaphore(100, name="all")

    def commands(key):
        before = real.client.info("stats")["total_commands_processed"]
        assert real.run(real.ask(key, several={f"rate/{key}": 1, "all": 1}).spec.call("try"))[0] == Code.GRANTED
        real.requests.clear()
        return real.client.info("stats")["total_commands_processed"] - before

    alone = [commands(str(key)) for key in range(50)][-1]
    for number in range(1_000):
        assert real.ask(f"w{number}", several={f"rate/{number % 50}": 1, "all": 1}).wait().code == Code.QUEUED
        real.requests.clear()
    assert commands("51") == alone


@pytest.mark.parametrize("change", ["deleted", "lowered", "held by the same holder", "awaited by the same holder"])
def test_a_waiter_asks_again_at_its_turn_if_waiting_for_the_other_object_does_not_help(bench, change):
    bench.semaphore(1, name="x")
    bench.semaphore(2, name="y")
    take(bench, "x")
    request = bench.ask("a", several={"x": 1, "y": 2})
    request.wait()
    if change == "deleted":
        bench.k.semaphore("y").delete()
    elif change == "lowered":
        bench.semaphore(1, name="y")
    elif change == "held by the same holder":
        take(bench, "y", "a")
    else:
        take(bench, "y")
        bench.ask("a", 2, name="y").wait()
    release(bench, "x")
    assert request.messages()[-1] == "look"
    assert (bench.holders("x"), bench.waiters("x")) == ({}, [])
    expected = {"d": Code.ABSENT, "l": Code.IMPOSSIBLE, "h": Code.FIXED, "a": Code.PROBING}
    assert request.wait().code == expected[change[0]]


def test_a_parked_request_is_kept_wherever_it_stands_and_is_granted_everything(two):
    take(two, "x")
    take(two, "y")
    objects = two.keys("x"), two.keys("y")
    request = parked.request_for(objects, (1, 1), "pod", pod="pod", uid=UID, ttl_ms=None, priority=0)
    run = two.k.driver.run
    run(parked.ask(request))
    for name in ("x", "y"):
        assert [each.state for each in run(parked.heartbeat(NAMESPACE, [request.request]))] == [Code.QUEUED]
        release(two, name)
    assert [each.state for each in run(parked.heartbeat(NAMESPACE, [request.request]))] == [Code.GRANTED]
    for name in ("x", "y"):
        assert two.holders(name) == {"pod": 1}
        assert_leases_agree(two, name)


def test_a_waiter_keeps_no_turn_against_the_hold_that_it_waits_for(two):
    def step(name, *objects):
        return two.pod(name, "barrier/tested/v1", *objects, is_hold=True)

    take(two, "x")
    assert step("deploy", "semaphore/y").wait().granted
    rival = two.ask("rival", several={"x": 1, "y": 1})
    rival.wait()
    two.client.hset(f"konductor:{{{NAMESPACE}}}:request:{rival.id}", "moves", 2)
    release(two, "x")
    assert not take(two, "x", "stranger")
    assert step("test", "semaphore/x", "semaphore/y").wait().granted
    assert rival.wait().code == Code.QUEUED
    for name in ("x", "y"):
        release(two, name, "barrier/tested/v1")
    assert rival.wait().granted
