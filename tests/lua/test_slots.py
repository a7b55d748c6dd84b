"""Named permits: each has one holder, whatever becomes of the spec, the resource or the server's data."""

import pytest

from konductor_core import Denied, InvalidInput
from konductor_core.controller.objects.projection import project
from konductor_core.controller.objects.recovered_state import recover
from konductor_core.flows.maintenance import restore as recovery
from konductor_core.models import SemaphoreSpec
from konductor_core.storage.reply_codes import Code
from konductor_core.values.slots import SLOTS_MAX
from tests.lua.audit import keys_without_ttl


def named(bench, slots="abc", **spec):
    return bench.semaphore(spec.pop("permits", None), slots=list(slots), **spec)


def held(bench):
    return {lease.holder: "".join(lease.slots) for lease in bench.k.semaphore("x").status().holders}


def test_a_grant_takes_the_slots_that_have_been_idle_longest(bench):
    sem = named(bench)
    first, second = sem.acquire(holder="p"), sem.acquire(holder="q")
    assert (first.slots, second.slots) == (("a",), ("b",))
    second.release()
    first.release()
    assert sem.acquire(2, holder="r").slots == ("c", "b")
    assert held(bench) == {"r": "cb"}
    assert bench.events()[-1].slots == ("c", "b")


def test_a_waiter_learns_the_slot_that_an_expiry_has_freed(bench):
    named(bench, "ab")
    bench.ask("stays", ttl_ms=60_000).attempt()
    dead = bench.ask("dies", ttl_ms=10_000).attempt()
    (waiter,) = bench.queue("next")
    bench.clock.advance(10_001)
    reply = waiter.wait()
    assert reply.slots == dead.slots == ("b",)
    assert reply.token > dead.token


def test_a_repeated_request_and_a_renewal_name_the_same_slot(bench):
    sem = named(bench)
    sem.acquire(holder="other")
    assert [sem.acquire(holder="p").slots, sem.acquire(holder="p").slots, sem.renew("p").slots] == [("b",)] * 3


@pytest.mark.parametrize("permits", [1, 3])
def test_a_lease_with_slots_keeps_its_size(bench, permits):
    sem = named(bench)
    sem.acquire(2, holder="p")
    with pytest.raises(Denied, match="already holds"):
        sem.acquire(permits, holder="p")
    assert held(bench) == {"p": "ab"}


def test_each_lease_of_one_request_has_its_own_slots(bench):
    named(bench, "ab")
    bench.semaphore(1, "plain")
    bench.semaphore(None, "y", slots=["y0"])
    leases = bench.k.acquire_all({"semaphore/x": 2, "semaphore/plain": 1, "semaphore/y": 1})
    assert [lease.slots for lease in leases] == [(), ("a", "b"), ("y0",)]


def test_a_removed_slot_drains(bench):
    sem = named(bench, "ab")
    old = sem.acquire(holder="old")
    named(bench, "bc")
    assert sem.acquire(holder="p").slots == ("b",)
    (waiter,) = bench.queue("q")
    assert held(bench) == {"old": "a", "p": "b"}
    old.release()
    assert waiter.wait().slots == ("c",)


@pytest.mark.parametrize("between", [{"slots": ["b"]}, {"permits": 5}])
def test_a_slot_that_returns_to_the_list_is_still_taken(bench, between):
    sem = named(bench, "ab")
    sem.acquire(holder="old")
    sem.define(**between)
    named(bench, "ab")
    assert sem.acquire(holder="new").slots == ("b",)


def test_a_replaced_resource_keeps_its_slots_taken(bench):
    sem = named(bench, "ab", owner="cr/1")
    sem.acquire(holder="old")
    sem.delete("cr/1")
    assert keys_without_ttl(bench.client) == []
    named(bench, "ab", owner="cr/2")
    assert sem.acquire(holder="new").slots == ("b",)


def test_leases_from_before_the_slots_count_and_have_none(bench):
    sem = bench.semaphore(2)
    sem.acquire(holder="old")
    named(bench, "ab")
    assert (sem.acquire(holder="old").slots, sem.acquire(holder="new").slots) == ((), ("a",))
    assert bench.ask("third").attempt().code == Code.REFUSED


def test_fewer_permits_than_slots_rotate_through_all(bench):
    sem = named(bench, permits=1)
    seen = []
    for _ in range(4):
        with sem.acquire() as lease:
            seen += lease.slots
            assert bench.ask("other").attempt().code == Code.REFUSED
    assert seen == [*"abca"]


def test_the_spec_is_read_back_and_defining_it_again_changes_nothing(bench):
    sem = named(bench, ["db:5432/é", "0"])
    assert sem.status().spec == SemaphoreSpec(2, slots=("db:5432/é", "0"))
    assert sem.define_spec(sem.status().spec).action == "unchanged"
    assert (sem.define(2).action, sem.status().spec.slots, sem.acquire().slots) == ("updated", (), ())
    sem.delete()
    assert keys_without_ttl(bench.client) == []


def test_the_most_slots_are_all_granted(bench):
    names = tuple(map(str, range(SLOTS_MAX)))
    assert named(bench, names).acquire(SLOTS_MAX).slots == names
    with pytest.raises(InvalidInput, match=f"at most {SLOTS_MAX}"):
        named(bench, [*names, "more"])


def restored(bench, **projection):
    status = bench.k.semaphore("x").status()
    state, losses = recover(project(status, {}, 1, **projection), status.spec)
    bench.client.flushall()
    assert bench.k.driver.run(recovery.restore(bench.keys(), status.spec, {}, "cli", state))
    return losses


def test_a_restore_keeps_each_slot_with_its_holder(bench):
    sem = named(bench)
    first, second = sem.acquire(holder="p"), sem.acquire(holder="q")
    first.release()
    restored(bench)
    new = sem.acquire(2, holder="r")
    assert held(bench) == {"q": "b", "r": "ac"}
    assert new.token > second.token


def test_a_restore_that_lacks_leases_grants_no_slot_for_a_ttl(bench):
    named(bench, ttl="30s").acquire(holder="unlisted")
    assert "paused for 30s" in restored(bench, room=10)
    assert bench.ask("new").attempt().code == Code.REFUSED
    bench.clock.advance(30_001)
    assert bench.ask("new").attempt().slots == ("a",)
