"""Grants to waiters that have ended: an untaken message shows it, and the permits go to the next waiter."""

from typing import TYPE_CHECKING

import pytest

from konductor_core.storage.reply_codes import Code
from konductor_core.values.durations import CLAIM_WINDOW
from tests.support.tiers import extended

if TYPE_CHECKING:
    from tests.lua.bench import Bench, Request

LATER = 1_000
"""Milliseconds after which a waiter that has not taken its message counts as gone."""
SOON = 20


def fill(bench: Bench) -> None:
    """Make semaphore `x` of one permit, held by `other`."""
    bench.semaphore(1).acquire(timeout=0, ttl="1h", holder="other")


def release(bench: Bench, holder: str = "other") -> None:
    assert bench.k.semaphore("x").release(holder) == "released"


def guard_messages(bench: Bench) -> list[str]:
    """Take what any waiter of `x` could take."""
    found = bench.client.lpop(bench.keys().guard, 10)
    return found or []  # type: ignore[return-value]


def test_a_grant_that_an_ended_waiter_did_not_take_goes_to_the_next(bench: Bench) -> None:
    fill(bench)
    ended, alive = bench.queue("a", "b")
    ended.kill()
    bench.clock.advance(LATER)
    release(bench)
    bench.clock.advance(SOON)
    assert alive.wait().granted
    assert [event.holder for event in bench.events() if event.type == "returned"] == ["a"]


def test_a_grant_whose_message_was_taken_lasts_for_the_claim_window(bench: Bench) -> None:
    fill(bench)
    frozen, alive = bench.queue("a", "b")
    bench.clock.advance(LATER)
    release(bench)
    assert frozen.messages()[0].startswith("granted")
    bench.clock.advance(CLAIM_WINDOW - LATER)
    assert alive.wait().code == Code.QUEUED
    bench.clock.advance(LATER)
    assert alive.wait().granted


def test_a_waiter_that_has_just_asked_has_time_to_block(fake: Bench) -> None:
    fill(fake)
    slow, alive = fake.queue("a", "b")
    fake.clock.advance(LATER)
    slow.wait()
    slow.kill()
    release(fake)
    fake.clock.advance(SOON)
    reply = alive.wait()
    assert (reply.code, 0 < reply.next_change_ms <= 150) == (Code.QUEUED, True), "it looks again when that is certain"
    assert slow.wait().granted


def test_a_living_waiter_that_was_skipped_is_told_to_return_and_has_its_place(bench: Bench) -> None:
    fill(bench)
    slow, quick, _last = bench.queue("a", "b", "c")
    slow.kill()  # as its connection is
    bench.clock.advance(LATER)
    release(bench)
    bench.clock.advance(SOON)
    assert quick.wait().granted
    assert bench.client.lrange(slow.spec.lists[0], 0, -1) == ["look"], "it must not believe in the grant"
    assert slow.wait().code == Code.QUEUED
    assert bench.waiters() == ["a", "c"]


def test_a_waiter_that_was_skipped_alive_has_the_whole_claim_window_from_then_on(bench: Bench) -> None:
    fill(bench)
    slow, quick, last = bench.queue("a", "b", "c")
    slow.kill()
    bench.clock.advance(LATER)
    release(bench)
    bench.clock.advance(SOON)
    quick.wait()
    slow.wait()
    slow.kill()
    bench.clock.advance(LATER)
    release(bench, "b")
    bench.clock.advance(LATER)
    assert last.wait().code == Code.QUEUED
    assert slow.wait().granted


def test_a_grant_of_several_objects_is_taken_back_everywhere(fake: Bench) -> None:
    for name in ("x", "y"):
        fake.semaphore(1, name=name)
    fake.k.semaphore("x").acquire(timeout=0, holder="other")
    ended = fake.ask("a", several={"x": 1, "y": 1})
    ended.wait()
    ended.kill()
    fake.clock.advance(LATER)
    release(fake)
    alive = fake.ask("b", name="y")
    assert alive.wait().code == Code.QUEUED
    fake.clock.advance(SOON)
    assert alive.wait().granted
    assert fake.holders("x") == {}


@pytest.mark.parametrize("dead", [30, extended(300)])
def test_many_ended_waiters_are_skipped_in_few_scripts(fake: Bench, dead: int) -> None:
    """Each script that finds some of them tests twice as many behind."""
    fill(fake)
    *ended, alive = fake.queue(*map(str, range(dead + 1)))
    for each in ended:
        each.kill()
    fake.clock.advance(LATER)
    release(fake)
    looks = 0
    while not alive.wait().granted:
        fake.clock.advance(SOON)
        looks += 1
    assert looks <= 9


# ------------------------------------------------------------------ the guard


def test_after_a_grant_one_message_calls_any_waiter(bench: Bench) -> None:
    fill(bench)
    bench.queue("a", "b", "c")
    bench.clock.advance(LATER)
    release(bench)
    assert guard_messages(bench) == ["watch 10"]


@pytest.mark.parametrize("objects", [{"x": 1}, {"x": 1, "y": 1}])
def test_a_waiter_whose_call_makes_a_grant_is_the_guard_without_a_message(fake, objects):
    fill(fake)
    fake.semaphore(1, name="y")
    ended = fake.queue("a", "b", "c", "d")
    alive = fake.ask("e", several=objects)
    alive.wait()
    for each in ended:
        each.kill()
    fake.clock.advance(LATER)
    release(fake)
    guard_messages(fake)
    fake.clock.advance(SOON)
    reply = alive.wait()
    assert (reply.code, reply.next_change_ms, guard_messages(fake)) == (Code.QUEUED, 10, [])


def test_a_grant_to_the_only_waiter_calls_no_other(bench: Bench) -> None:
    fill(bench)
    bench.queue("a")
    release(bench)
    assert guard_messages(bench) == []


def test_messages_that_no_waiter_takes_do_not_pile_up(bench: Bench) -> None:
    bench.semaphore(3)
    for holder in ("x", "y", "z"):
        bench.ask(holder).wait()
    bench.queue("a", "b", "c", "d")
    for holder in ("x", "y", "z"):
        release(bench, holder)
    assert guard_messages(bench) == ["watch 10"]


def test_while_waiters_come_and_go_no_message_calls_one(fake: Bench) -> None:
    """Those who have just come are told in their reply to look soon."""
    fill(fake)
    waiting: list[Request] = fake.queue("0", "1", "2", "3", "4", "5")
    release(fake)
    guard_messages(fake)
    for turn in range(6, 60):
        (newest,) = fake.queue(str(turn))
        waiting.append(newest)
        holder = waiting.pop(0)
        assert holder.wait().granted
        fake.clock.advance(1)
        release(fake, holder.holder)
    assert guard_messages(fake) == []


def test_a_waiter_that_is_probed_is_not_judged_by_the_message_of_the_same_call(bench: Bench) -> None:
    bench.semaphore(2, ttl="20s").acquire(2, timeout=0, holder="other")
    frozen, probed = bench.ask("a"), bench.ask("b", 2)
    assert {frozen.wait().code, probed.wait().code} == {Code.QUEUED}
    bench.k.semaphore("x").acquire(1, timeout=0, holder="other")
    assert frozen.messages()[0].startswith("granted")
    bench.clock.advance(CLAIM_WINDOW + LATER)
    assert bench.ask("b", 1).wait().code == Code.PROBING
    assert "probe" in probed.messages()
    assert bench.waiters() == ["b"]
