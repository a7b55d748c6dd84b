"""Deadlock detection: cycles that are found, cycles that are no deadlock, and the remedies."""

from typing import Any

import pytest

from konductor_core.models import SemaphoreSpec
from konductor_core.values.identity import Kind
from tests.support.snapshots import MINUTE, barrier, commands, group, lease, listener, mutex, permits, told, waiter

A_AND_B = (mutex("a", "p", "q"), mutex("b", "q", "p"))


def semaphore(name: str, limit: int, holders: tuple[str, ...], *waiters: Any, **spec: Any) -> Any:
    held = tuple(lease(each) for each in holders)
    queue = tuple(waiter(each, place) if isinstance(each, str) else each for place, each in enumerate(waiters, 1))
    return permits(Kind.SEMAPHORE, name, held, queue, spec=SemaphoreSpec(permits=limit, **spec))


def ring(what: str, *statuses: Any) -> list[tuple[str, str, str]]:
    """Return the steps of the deadlock that explains a name: who waits, for what, because of whom."""
    found = told(what, *statuses).to_dict()
    assert bool(found["cycle"]) is found["deadlock"]
    return [(step["holder"], step["waitsFor"], step["blockedBy"]) for step in found["cycle"]]


def test_two_that_wait_for_each_others_lock_are_a_deadlock_from_either_side() -> None:
    assert ring("p", *A_AND_B) == [("p", "mutex/b", "q"), ("q", "mutex/a", "p")]
    assert ring("q", *A_AND_B) == [("q", "mutex/a", "p"), ("p", "mutex/b", "q")]
    assert ring("mutex/a", *A_AND_B) == [("q", "mutex/a", "p"), ("p", "mutex/b", "q")]
    found = told("p", *A_AND_B)
    assert found.summary == "deadlock: p waits for mutex/b, which q holds; q waits for mutex/a, which p holds"
    assert found.to_dict()["certain"] is True


def test_the_ways_out_of_a_deadlock_break_one_of_its_links() -> None:
    found = told("p", *A_AND_B)
    assert [(each.type, each.command or each.text) for each in found.remedies] == [
        ("repair", "stop p, which frees mutex/a within its TTL"),
        ("override", "koncli mutex force-release a p -n etl"),
        ("override", "koncli mutex force-release b q -n etl"),
    ]


def test_a_waiter_behind_a_deadlock_learns_of_it_and_is_not_part_of_it() -> None:
    found = told("r", *A_AND_B, mutex("c", "p", "r"))
    assert found.summary == (
        "deadlock: r waits behind others: p waits for mutex/b, which q holds; q waits for mutex/a, which p holds"
    )
    assert found.deadlock is not None
    assert not found.deadlock.inside


def test_a_long_cycle_is_named_in_its_order() -> None:
    names = "pqrstu"
    objects = [mutex(f"m-{each}", each, before) for before, each in zip("upqrst", names, strict=True)]
    assert [step[0] for step in ring("r", *objects)] == list("rstupq")


@pytest.mark.parametrize(
    "statuses",
    [
        (mutex("a", "p", "q"), mutex("b", "q")),
        (mutex("a", "p", "q"), mutex("b", "r", "p")),
        (semaphore("s", 2, ("q", "free"), "p"), mutex("a", "p", "q")),
        (semaphore("s", 3, ("q",), "p"), mutex("a", "p", "q")),
        (semaphore("s", 0, ("q",), "p"), mutex("a", "p", "q")),
        (semaphore("s", 1, ("q",), waiter("p", permits=2)), mutex("a", "p", "q")),
    ],
    ids=["q-waits-only", "r-goes-on", "another-holder-goes-on", "there-is-room", "paused", "impossible"],
)
def test_if_one_holder_can_proceed_there_is_no_deadlock(statuses: tuple[Any, ...]) -> None:
    for what in ("p", "q"):
        assert ring(what, *statuses) == []


def test_a_semaphore_is_in_a_deadlock_if_enough_of_its_holders_are() -> None:
    both = (semaphore("s", 2, ("q", "r"), "p"), mutex("a", "p", "q", "r"))
    assert ring("p", *both) == [("p", "semaphore/s", "q"), ("q", "mutex/a", "p")]
    assert "koncli semaphore create s --permits 3 --ttl 5m --policy Strict --max-bypass 1m" in commands(
        told("p", *both)
    )


def test_a_head_of_a_queue_that_cannot_proceed_blocks_the_waiters_behind_it() -> None:
    queue = (waiter("big", permits=2), waiter("small", 2))
    objects = (semaphore("s", 2, ("p",), *queue), mutex("m", "small", "p"))
    assert ring("p", *objects) == [
        ("p", "mutex/m", "small"),
        ("small", "semaphore/s", "big"),
        ("big", "semaphore/s", "p"),
    ]
    assert "small waits for semaphore/s behind big" in told("p", *objects).summary


@pytest.mark.parametrize("age,stuck", [(MINUTE // 2, False), (2 * MINUTE, True)])
def test_with_backfill_an_old_head_of_a_queue_blocks(age: int, *, stuck: bool) -> None:
    queue = (waiter("big", permits=2, age=age), waiter("small", 2))
    objects = (semaphore("s", 2, ("p",), *queue, policy="Backfill", max_bypass_ms=MINUTE), mutex("m", "small", "p"))
    assert bool(ring("p", *objects)) is stuck


def test_a_request_for_several_is_stuck_if_one_of_them_never_comes() -> None:
    objects = (
        permits(Kind.MUTEX, "a", (lease("q"),), (waiter("p", request="both"),)),
        permits(Kind.MUTEX, "b", (), (waiter("p", request="both"),)),
        mutex("c", "p", "q"),
    )
    assert ring("p", *objects) == [("p", "mutex/a", "q"), ("q", "mutex/c", "p")]


def test_a_reader_behind_a_writer_that_waits_for_it_is_a_deadlock() -> None:
    rw = permits(Kind.RWMUTEX, "x", (lease("r1", mode="read"),), (waiter("w", permits=1_000_000, mode="write"),))
    assert ring("w", rw, mutex("m", "w", "r1")) == [("w", "rwmutex/x", "r1"), ("r1", "mutex/m", "w")]


def test_a_run_of_a_once_that_waits_for_a_lease_of_its_waiter_is_a_deadlock() -> None:
    once = permits(Kind.ONCE, "o", (lease("r"),), listeners=(listener("w"),), listening=1)
    found = told("w", once, mutex("m", "w", "r"))
    assert found.summary == "deadlock: w waits for once/o, which r runs; r waits for mutex/m, which w holds"
    assert "koncli once fail o --holder r" in commands(found)


def test_two_processes_with_the_same_name_are_no_deadlock() -> None:
    held = permits(Kind.MUTEX, "m", (lease("h/1111111111", pod="h"),), (waiter("h/2222222222", pod="h"),))
    assert ring("h", held) == []


def test_a_cycle_through_processes_of_a_pod_is_only_a_likely_deadlock() -> None:
    a = permits(Kind.MUTEX, "a", (lease("p/1", pod="p"),), (waiter("q/2", pod="q"),))
    b = permits(Kind.MUTEX, "b", (lease("q/1", pod="q"),), (waiter("p/2", pod="p"),))
    found = told("p", a, b)
    assert (
        found.summary == "likely a deadlock: p/2 waits for mutex/b, which q holds; q/2 waits for mutex/a, which p holds"
    )
    assert found.to_dict()["certain"] is False


def test_waiters_of_a_barrier_that_block_its_missing_arrivals_are_a_likely_deadlock() -> None:
    objects = (barrier("b", 4, ("w1", "w2"), ("w1", "w2")), semaphore("s", 2, ("w1", "w2"), "w3", "w4"))
    assert ring("w1", *objects) == [("w1", "barrier/b", "w3"), ("w3", "semaphore/s", "w1")]
    assert ring("w4", *objects)
    found = told("w3", *objects)
    assert found.summary == (
        "likely a deadlock: w3 waits for semaphore/s, which w1 holds; w1 waits for barrier/b, where w3 has not arrived"
    )
    assert commands(found)[0] == "koncli semaphore force-release s w1"


@pytest.mark.parametrize(
    "statuses",
    [
        (barrier("b", 4, ("w1", "w2"), ("w1", "w2")), semaphore("s", 3, ("w1", "w2"), "w3")),
        (barrier("b", 3, ("w1", "w3"), ("w1",)), semaphore("s", 1, ("w1",), "w3")),
        (barrier("b", 3, ("w1",), ("w1",)), semaphore("s", 1, ("other",), "w3")),
        (barrier("b", 1, ("w1",), ("w1",), phase="Open"), semaphore("s", 1, ("w1",), "w3")),
        (barrier("b", 3, ("w1",), ("w1",)), *A_AND_B),
    ],
    ids=["there-is-room", "it-has-arrived", "held-by-another", "open", "an-unrelated-deadlock"],
)
def test_a_barrier_is_no_deadlock_where_the_missing_can_come_or_are_others(statuses: tuple[Any, ...]) -> None:
    assert ring("w1", *statuses) == []


def test_a_member_that_a_waiter_of_its_group_blocks_is_a_likely_deadlock() -> None:
    found = told("w", group(("m1",), 0, ("w",)), mutex("m", "w", "m1"))
    assert found.summary == (
        "likely a deadlock: w waits for waitgroup/g, of which m1 is a member; m1 waits for mutex/m, which w holds"
    )
    assert commands(found) == ["koncli mutex force-release m w"]


def test_leases_without_an_end_are_not_waited_for() -> None:
    objects = (
        permits(Kind.MUTEX, "a", (lease("p", ends_in=None),), (waiter("q"),)),
        permits(Kind.MUTEX, "b", (lease("q", ends_in=None),), (waiter("p"),)),
    )
    assert not [each for each in told("p", *objects).remedies if each.text.startswith("wait:")]


@pytest.mark.parametrize("holder,stuck", [("free", False), ("p", True)])
def test_a_deadlock_is_found_behind_a_thousand_waiters(holder: str, *, stuck: bool) -> None:
    queue = tuple(waiter(f"w{n}", n + 1) for n in range(1_000))
    objects = (permits(Kind.MUTEX, "a", (lease(holder),), (*queue, waiter("q", 1_001))), mutex("b", "q", "p"))
    assert bool(ring("p", *objects)) is stuck
