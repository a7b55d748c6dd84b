"""Parked requests: the controller asks in the names of unscheduled pods, and sends their heartbeats together."""

from typing import TYPE_CHECKING

import pytest

from konductor_core.errors import Impossible
from konductor_core.flows.acquisition import parked
from konductor_core.storage import keys as layout
from konductor_core.storage.reply_codes import Code
from konductor_core.values.durations import CLAIM_WINDOW, HEARTBEAT, PARKED_TTL, WAITER_TTL
from konductor_core.values.identity import Kind
from tests.lua.bench import NAMESPACE
from tests.lua.parked import SECOND, TTL, Parked, beat
from tests.support.servers import until

if TYPE_CHECKING:
    from tests.lua.bench import Bench

MINUTE = 60 * SECOND


def park(bench: Bench, *names: str) -> list[Parked]:
    """Return pods whose requests are in the queue, in this order."""
    found = [Parked(bench, name) for name in names]
    for each in found:
        assert each.ask() == Code.QUEUED
    return found


def held(bench: Bench) -> None:
    bench.semaphore(1).acquire(timeout=0, ttl="1h", holder="other")


def test_a_pod_gets_free_permits_for_the_whole_ttl(bench: Bench) -> None:
    bench.semaphore(1)
    (pod,) = park(bench, "a")
    assert pod.standing.state == Code.GRANTED
    bench.clock.advance(TTL - SECOND)
    assert bench.holders() == {"a": 1}
    (holder,) = bench.k.semaphore("x").status().holders
    assert (holder.pod, holder.uid, holder.node, holder.pending) == ("a", "uid-a", "", True)


def test_pods_and_other_waiters_stand_in_one_queue(bench: Bench) -> None:
    held(bench)
    (first,) = park(bench, "a")
    (second,) = bench.queue("b")
    (third,) = park(bench, "c")
    assert bench.waiters() == ["a", "b", "c"]
    bench.k.semaphore("x").release("other")
    assert bench.holders() == {"a": 1}
    first.cancel()
    assert second.wait().granted
    assert third.standing.state == Code.QUEUED
    bench.k.semaphore("x").release("b")
    assert third.standing.state == Code.GRANTED


def test_the_controller_hears_of_a_grant(bench: Bench) -> None:
    held(bench)
    (pod,) = park(bench, "a")
    listener = bench.client.pubsub(ignore_subscribe_messages=True)
    listener.subscribe(layout.nudge(NAMESPACE))
    assert listener.parse_response()[0] == "subscribe"
    bench.k.semaphore("x").release("other")
    until(lambda: (listener.get_message() or {}).get("data") == "pod/uid-a", "the controller is told")
    assert pod.standing.state == Code.GRANTED


def test_heartbeats_keep_the_places_of_many_pods_and_a_minute_of_silence_loses_none(bench: Bench) -> None:
    held(bench)
    pods = park(bench, "a", "b", "c")
    bench.clock.advance(WAITER_TTL + SECOND)
    bench.queue("d")
    assert [each.state for each in beat(*pods)] == [Code.QUEUED] * 3
    bench.clock.advance(10 * MINUTE)
    assert [each.state for each in beat(*pods)] == [Code.QUEUED] * 3
    late = bench.ask("e")
    late.wait()
    assert bench.waiters()[-1] == "e"
    assert [each for each in bench.waiters() if each in "abc"] == ["a", "b", "c"]


def test_a_pod_without_heartbeats_is_forgotten_in_the_end(bench: Bench) -> None:
    held(bench)
    (pod,) = park(bench, "a")
    bench.clock.advance(PARKED_TTL + SECOND)
    assert pod.standing.state == Code.ABSENT
    bench.k.semaphore("x").release("other")
    assert bench.holders() == {}


def test_heartbeats_renew_a_grant_until_the_pod_continues_it_under_the_same_token(bench: Bench) -> None:
    bench.semaphore(1)
    (pod,) = park(bench, "a")
    for _ in range(4):
        standing = pod.standing
        assert standing.state == Code.GRANTED
        assert standing.look_ms == pytest.approx(TTL / 3, abs=SECOND)
        bench.clock.advance(TTL // 2)
    (before,) = bench.k.semaphore("x").status().holders
    assert pod.container().wait().token == before.token
    (after,) = bench.k.semaphore("x").status().holders
    assert (after.node, after.pending) == ("node-1", False)
    assert pod.standing.state == Code.ABSENT
    bench.clock.advance(TTL // 2)
    assert pod.standing.state == Code.ABSENT
    bench.clock.advance(TTL // 2 + SECOND)
    assert bench.holders() == {}, "the controller renews nothing that the pod has taken over"


def test_asking_again_changes_neither_place_nor_grant(bench: Bench) -> None:
    held(bench)
    first, second = park(bench, "a", "b")
    assert first.ask() == Code.QUEUED
    assert bench.waiters() == ["a", "b"]
    bench.k.semaphore("x").release("other")
    (before,) = bench.k.semaphore("x").status().holders
    assert first.ask() == Code.GRANTED
    assert second.ask() == Code.QUEUED
    (after,) = bench.k.semaphore("x").status().holders
    assert (after.token, after.pending) == (before.token, True)
    assert first.standing.state == Code.GRANTED


def test_a_pod_whose_grant_lapsed_without_a_controller_returns_to_its_place(bench: Bench) -> None:
    held(bench)
    first, second, third = park(bench, "a", "b", "c")
    bench.k.semaphore("x").release("other")
    bench.clock.advance(TTL + SECOND)
    assert bench.holders() == {"b": 1}
    assert [each.state for each in beat(first, second, third)] == [Code.LOST, Code.GRANTED, Code.QUEUED]
    assert first.ask() == Code.QUEUED
    assert bench.waiters() == ["a", "c"]


def test_a_pod_that_is_cancelled_gives_back_place_and_grant_at_once(bench: Bench) -> None:
    held(bench)
    first, second, third = park(bench, "a", "b", "c")
    second.cancel()
    assert bench.waiters() == ["a", "c"]
    bench.k.semaphore("x").release("other")
    first.cancel()
    assert bench.holders() == {"c": 1}
    assert third.standing.state == Code.GRANTED


def test_a_pod_whose_permit_is_taken_by_force_queues_at_the_end(bench: Bench) -> None:
    held(bench)
    first, second, _third = park(bench, "a", "b", "c")
    bench.k.semaphore("x").release("other")
    assert bench.k.semaphore("x").force_release("a") == "released"
    assert bench.holders() == {"b": 1}
    assert [each.state for each in beat(first, second)] == [Code.ABSENT, Code.GRANTED]
    first.ask()
    assert bench.waiters() == ["c", "a"]


def test_a_cancel_after_the_pod_has_continued_its_lease_takes_nothing(bench: Bench) -> None:
    bench.semaphore(1)
    (pod,) = park(bench, "a")
    pod.container().wait()
    pod.cancel()
    assert bench.holders() == {"a": 1}


def test_a_pod_that_starts_before_its_turn_takes_the_place_that_was_kept_for_it(bench: Bench) -> None:
    held(bench)
    first, _second = park(bench, "a", "b")
    container = first.container()
    assert container.wait().code == Code.QUEUED
    assert bench.waiters() == ["a", "b"]
    assert first.standing.state == Code.ABSENT
    bench.k.semaphore("x").release("other")
    assert container.wait().granted


def test_another_pod_with_the_same_holder_waits_for_the_first_and_shares_its_lease(bench: Bench) -> None:
    held(bench)
    (first,) = park(bench, "a")
    second = Parked(bench, "b", holder="a")
    assert second.ask() == Code.PROBING
    outside = bench.ask("a")
    assert outside.wait().code == Code.QUEUED
    assert bench.waiters() == ["a"]
    bench.k.semaphore("x").release("other")
    assert first.container().wait().granted
    assert second.ask() == Code.GRANTED
    (holder,) = bench.k.semaphore("x").status().holders
    assert holder.pod == "a"


def test_several_objects_are_granted_together(bench: Bench) -> None:
    held(bench)
    bench.semaphore(2, name="y")
    pod = Parked(bench, "a", {"x": 1, "y": 2})
    assert pod.ask() == Code.QUEUED
    assert bench.holders("y") == {}
    bench.k.semaphore("x").release("other")
    assert (bench.holders(), bench.holders("y")) == ({"a": 1}, {"a": 2})
    assert pod.standing.state == Code.GRANTED
    assert pod.container({"x": 1, "y": 2}).wait().granted
    assert pod.standing.state == Code.ABSENT


def test_a_pod_of_which_only_a_part_is_still_granted_begins_again_with_all(bench: Bench) -> None:
    bench.semaphore(1, ttl="20s")
    bench.semaphore(1, name="y", ttl="1m")
    pod = Parked(bench, "a", {"x": 1, "y": 1}, ttl_ms=None)
    pod.ask()
    bench.clock.advance(21 * SECOND)
    assert (bench.holders(), bench.holders("y")) == ({}, {"a": 1})
    assert pod.standing.state == Code.LOST
    assert pod.container({"x": 1, "y": 1}).wait().granted


def test_the_first_pod_is_told_when_a_lease_ends(fake: Bench) -> None:
    fake.semaphore(1).acquire(timeout=0, ttl="10s", holder="other")
    first, second, *_, last = park(fake, *"abcdefghi")
    assert first.standing.look_ms == pytest.approx(10 * SECOND, abs=SECOND)
    assert first.standing.look_ms < second.standing.look_ms
    assert last.standing.look_ms == -1
    fake.clock.advance(10 * SECOND + 1)
    first.standing  # noqa: B018 - it looks
    assert first.standing.state == Code.GRANTED


def test_a_dead_waiter_ahead_costs_a_pod_one_claim_window(bench: Bench) -> None:
    held(bench)
    (dead,) = bench.queue("dead")
    (pod,) = park(bench, "a")
    dead.kill()
    bench.k.semaphore("x").release("other")
    assert pod.standing.look_ms <= CLAIM_WINDOW + SECOND
    bench.clock.advance(CLAIM_WINDOW + SECOND)
    pod.standing  # noqa: B018 - it looks
    assert pod.standing.state == Code.GRANTED


def test_a_pod_waits_for_an_object_that_does_not_exist_yet(bench: Bench) -> None:
    pods = [Parked(bench, name) for name in "ab"]
    assert [each.ask() for each in pods] == [Code.ABSENT] * 2
    for _ in range(4):
        bench.clock.advance(HEARTBEAT)
        assert [each.state for each in beat(*pods)] == [Code.QUEUED] * 2
    bench.semaphore(1)
    assert bench.holders() == {"a": 1}


def test_a_pod_waits_for_a_key_of_a_keyed_object(bench: Bench) -> None:
    mutex = bench.k.mutex("m")
    mutex.define(keyed=True, key_ttl="1m")
    bench.kind = Kind.MUTEX
    bench.k.mutex("m", key="k").lock(timeout=0, ttl="5m", holder="other")
    pod = Parked(bench, "a", {"m/k": 1})
    assert pod.ask() == Code.QUEUED
    for _ in range(4):
        bench.clock.advance(HEARTBEAT)
        assert pod.standing.state == Code.QUEUED
    bench.k.mutex("m", key="k").unlock("other")
    assert pod.standing.state == Code.GRANTED


def test_an_impossible_request_is_refused_with_the_reason(bench: Bench) -> None:
    bench.semaphore(2)
    with pytest.raises(Impossible, match="semaphore/x has 2 permits: 3 can never be granted"):
        Parked(bench, "a", {"x": 3}).ask()
    assert bench.waiters() == []


def test_a_request_that_a_smaller_semaphore_ejects_must_be_asked_again(bench: Bench) -> None:
    bench.semaphore(3).acquire(timeout=0, ttl="1h", holder="other")
    pod = Parked(bench, "a", {"x": 3})
    pod.ask()
    bench.k.semaphore("x").define(2)
    assert pod.standing.state == Code.LOST
    with pytest.raises(Impossible):
        pod.ask()


def test_heartbeats_of_unknown_and_of_other_requests_change_nothing(bench: Bench) -> None:
    held(bench)
    (waiter,) = bench.queue("a")
    before = bench.client.pttl(layout.request(NAMESPACE, waiter.id))
    found = bench.k.driver.run(parked.heartbeat(NAMESPACE, ["pod/none", waiter.id]))
    assert [each.state for each in found] == [Code.ABSENT] * 2
    assert bench.client.pttl(layout.request(NAMESPACE, waiter.id)) <= before


def test_a_pod_counts_one_start_before_and_after_it_is_scheduled(bench: Bench) -> None:
    bench.k.semaphore("x").define(1, window="30s")
    first, second = Parked(bench, "a"), Parked(bench, "b")
    assert [each.ask() for each in (first, second)] == [Code.QUEUED, Code.QUEUED]
    assert [each.standing.state for each in (first, second)] == [Code.GRANTED, Code.QUEUED]
    assert first.container().attempt().granted
    assert bench.k.semaphore("x").status().in_use == 1
    late = second.container()
    assert late.wait().code == Code.QUEUED, "in the place that was kept for it"
    assert bench.waiters() == ["b"]
    bench.clock.advance(30 * SECOND)
    assert late.wait().granted
