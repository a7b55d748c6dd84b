"""The pause of one slot, beside waiters, new specs and restores. `test_model_slots` has the exact rules."""

import pytest

from konductor_core import InvalidInput, NotFound, WouldBlock
from konductor_core.controller.objects.projection import project
from konductor_core.controller.objects.recovered_state import recover
from konductor_core.flows.maintenance import restore as recovery


@pytest.fixture
def sem(bench):
    return bench.semaphore(2, slots=["a", "b"], ttl="1h")


def paused(sem):
    return [pause.slot for pause in sem.status().paused_slots]


def test_a_holder_pauses_its_slots_and_a_waiter_gets_one_when_that_ends(bench, sem):
    lease = sem.acquire(2)
    (waiter,) = bench.queue("next")
    sem.pause("20s", slot=lease.slots)
    sem.pause(slot="a\n")
    lease.renew()
    lease.release()
    assert (bench.holders(), sem.status().phase) == ({}, "Paused")
    assert any(word == "arm" and int(ms) <= 20_000 for word, ms in map(str.split, waiter.messages()))
    bench.clock.advance(20_001)
    assert waiter.wait().slots == ("b",)
    assert [event.slots for event in sem.events() if event.type == "resumed"] == [("b",)]


@pytest.mark.parametrize("permits,hint", [(1, "try again in "), (2, "koncli semaphore resume x --slot a -n ")])
def test_a_refusal_says_when_enough_slots_are_back(sem, permits, hint):
    sem.pause(reason="disk full", slot="a")
    sem.pause("1h", slot="b")
    with pytest.raises(WouldBlock, match=r"slot a is paused until it is resumed \(disk full\)") as refused:
        sem.acquire(permits, timeout=0)
    assert hint in refused.value.hint


@pytest.mark.parametrize("verb", ["pause", "resume"])
@pytest.mark.parametrize(
    "slot,error", [("c", NotFound), ("a,c", NotFound), ("", InvalidInput), ((), InvalidInput), (0, InvalidInput)]
)
def test_a_wrong_slot_pauses_nothing(sem, verb, slot, error):
    with pytest.raises(error):
        getattr(sem, verb)(slot=slot)
    assert sem.status().available == 2


def test_it_outlasts_a_new_spec_and_a_replaced_resource_but_not_a_reset(bench):
    sem = bench.semaphore(2, slots=["a", "b"], owner="cr/1")
    sem.pause(slot="a")
    assert sem.define(slots=["a", "b"], owner="cr/1").action == "unchanged"
    sem.delete("cr/1")
    sem.define(slots=["a", "b", "c"], owner="cr/2")
    assert (paused(sem), sem.acquire().slots) == (["a"], ("b",))
    sem.reset()
    assert (paused(sem), sem.status().available) == ([], 3)


def test_it_ends_with_the_slots(sem):
    sem.pause(slot="a")
    sem.define(5)
    assert (sem.status().spec.slots, sem.status().available) == ((), 5)
    sem.define(slots=["a", "b"])
    assert paused(sem) == []


def test_a_spare_slot_takes_the_place_of_a_paused_one(sem):
    sem.define(2, slots=["a", "b", "c"])
    sem.pause(slot="a")
    assert (sem.status().available, sem.acquire(2, timeout=0).slots) == (2, ("b", "c"))


def test_a_restore_keeps_it(bench, sem):
    pause = sem.pause("1h", "two\nlines", slot="a").pause
    status = sem.status()
    state, _ = recover(project(status, {}, 1), status.spec)
    bench.client.flushall()
    waiter = bench.ask("early")
    waiter.wait()
    bench.k.driver.run(recovery.restore(bench.keys(), status.spec, {}, "cli", state))
    assert (sem.status().paused_slots, waiter.wait().slots) == ((pause,), ("b",))


def test_the_largest_pool_grants_its_last_slot(bench, sem):
    names = [f"{number:0128}" for number in range(256)]
    sem.define(slots=names)
    sem.pause(reason="\N{FIRE}" * 250, slot=names)
    (waiter,) = bench.queue("next")
    sem.resume(slot=names[-1])
    assert (waiter.wait().slots, len(paused(sem))) == ((names[-1],), 255)


def test_a_refusal_for_an_overdue_lease_does_not_advise_to_resume_a_slot(bench):
    sem = bench.semaphore(3, slots=["a", "b", "c"], ttl="1h", max_hold="10s")
    sem.acquire(holder="hung")
    sem.pause(slot="c")
    bench.clock.advance(10_001)
    with pytest.raises(WouldBlock, match="has exceeded maxHold") as refused:
        sem.acquire(holder="hung", timeout=0)
    assert refused.value.hint == "wait with a timeout above 0"
