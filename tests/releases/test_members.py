"""Clients of the previous release share a holder with the present ones, and members of any release are kept."""

from contextlib import ExitStack

import pytest

from konductor_core import Konductor
from konductor_core.flows.acquisition import permits
from konductor_core.values.process import new_request_id
from tests.releases.choosing import stored_by
from tests.releases.programs import mutex, old
from tools.releases import FOURTH, since

__all__ = ["mutex", "old"]

pytestmark = pytest.mark.extended


def end(lease):
    lease.__exit__(None, None, None)


def minutes_left(mutex):
    status = mutex.status()
    return round((status.first.expires_ms - status.now_ms) / 60_000) if status.holders else 0


@stored_by(since(FOURTH))
def test_a_stored_member_keeps_the_lease_while_others_join_and_leave(old, mutex):
    short = mutex.lock("10m")
    old("mutex.lock('20m')")
    end(mutex.lock("30m"))
    end(short)
    assert minutes_left(mutex) == 20


@pytest.mark.parametrize("joins", [0, 1, 2])
@pytest.mark.parametrize("leaves", [0, 1, 2])
def test_the_lease_lasts_as_long_as_its_longest_member_of_either_release(old, mutex, joins, leaves):
    begin = {minutes: lambda minutes=minutes: mutex.lock(f"{minutes}m") for minutes in (30, 10)}
    order, leases = [30, 10], {}
    order.insert(joins, 20)
    for minutes in order:
        leases[minutes] = begin.get(minutes, lambda: old("(lease := mutex.lock('20m'))"))()
        assert minutes_left(mutex) == max(leases)
    order = [30, 10]
    order.insert(leaves, 20)
    for minutes in order:
        lease = leases.pop(minutes)
        old("lease.release()") if minutes == 20 else end(lease)
        assert minutes_left(mutex) == max(leases, default=0)
        assert old("mutex.status().phase") == ("Locked" if leases else "Unlocked")


def test_a_release_ends_the_acquire_that_the_old_client_has_listed(old, mutex):
    mutex.lock()
    old("mutex.lock().release()")
    assert mutex.lock().release() == "released"
    assert minutes_left(mutex) == 0


@stored_by(since(FOURTH))
def test_an_old_renewal_by_name_counts_for_each_acquire(old, mutex):
    first, _ = mutex.lock("10m"), mutex.lock("10m")
    old("mutex.renew(ttl='50m')")
    end(first)
    assert minutes_left(mutex) == 50


def test_a_late_retry_of_a_release_spares_a_lease_that_the_old_client_has_renewed_by_name(old, mutex):
    lease = mutex.lock("10m")
    old("mutex.renew(ttl='50m')")
    mutex._driver.call(permits.leave_call(lease._state, 5.0, "retry", new_request_id()))
    assert minutes_left(mutex) == 50


@stored_by(since(FOURTH))
def test_the_acquires_of_a_lease_that_the_old_client_has_ended_do_not_return(old, mutex):
    mutex.lock(), mutex.lock()
    old("mutex.unlock()")
    with mutex, mutex:
        pass
    assert minutes_left(mutex) == 0


def test_many_clients_do_not_hide_an_old_one(old, mutex, server):
    with ExitStack() as blocks:
        for _ in range(60):
            k = blocks.enter_context(Konductor(server.url, namespace="etl", holder="job", holder_takeover=False))
            blocks.enter_context(k.mutex("m").lock("10m"))
        old("(lease := mutex.lock('20m'))")
        end(mutex.lock("30m"))
        assert minutes_left(mutex) == 20
    assert old("lease.renew().release()") == "released"
    assert minutes_left(mutex) == 0
