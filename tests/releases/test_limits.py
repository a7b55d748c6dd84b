"""A cap, a pause and slots stay in force on an object that was last written in a format without them."""

import pytest

from konductor_core import WouldBlock
from tests.releases.choosing import stored_by
from tests.releases.programs import k, old
from tools.releases import FIRST, FOURTH, SECOND, THIRD

__all__ = ["k", "old"]

pytestmark = pytest.mark.extended


@stored_by([SECOND])
@pytest.mark.parametrize("key", [None, "k"])
def test_the_cap_counts_leases_that_are_not_in_the_stored_sums(old, k, key):
    k.semaphore("x").define(9, max_per_namespace=1, keyed=bool(key))
    semaphore = k.semaphore("x", key=key)
    semaphore.acquire(timeout=0).release()
    old(f"k.semaphore('x', key={key!r}).acquire()")
    with pytest.raises(WouldBlock):
        semaphore.acquire(timeout=0)


@stored_by([FIRST, SECOND, THIRD])
def test_a_pause_outlasts_a_definition_that_has_shown_the_permits(old, k):
    db = k.semaphore("db")
    db.define(2)
    db.pause(reason="backup")
    old("k.semaphore('db').define(3)")
    assert (db.status().spec.permits, [pause.reason for pause in db.status().pauses]) == (3, ["backup"])
    with pytest.raises(WouldBlock):
        db.acquire(timeout=0)
    db.resume()
    assert db.acquire(3, timeout=0).permits == 3


@stored_by([FOURTH])
def test_a_paused_slot_outlasts_a_definition_that_has_replaced_the_narrowed_slots(old, k):
    dbs = k.semaphore("dbs")
    dbs.define(slots=["a", "b"])
    dbs.pause(slot="a")
    old("k.semaphore('dbs').define(slots=['a', 'b', 'c'])")
    assert dbs.status().spec.slots == ("a", "b", "c")
    assert sorted(dbs.acquire(2, timeout=0).slots) == ["b", "c"]
