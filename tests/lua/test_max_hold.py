"""`maxHold` asks a holder to stop, and takes a lease from nobody."""

import pytest

from konductor_core import InvalidInput, LeaseLost
from konductor_core.models import SPECS
from konductor_core.values.identity import Kind
from tests.lua.holds import lose_data, pod, record, runs, tended


@pytest.fixture
def mutex(bench):
    bench.kind = Kind.MUTEX
    bench.k.mutex("x").define("30m", max_hold="10m")
    return bench.k.mutex("x")


def minutes(bench, count):
    bench.clock.advance(count * 60_000)


def overdue(lock):
    return sorted(lease.holder for lease in lock.status().holders if lease.overdue_ms)


@pytest.mark.parametrize("kind", [Kind.SEMAPHORE, Kind.MUTEX, Kind.RWMUTEX, Kind.LEASE])
def test_it_counts_from_the_grant_across_renewals_and_members(bench, kind):
    bench.kind, lock = kind, getattr(bench.k, kind.key)("x")
    lock.define(**{"permits": 1} if kind is Kind.SEMAPHORE else {}, ttl="30m", max_hold="10m")
    minutes(bench, 7)
    first = bench.pod("a", "job", f"{kind.key}/x")
    token = first.wait().token
    minutes(bench, 6)
    assert first.renew(token) == "renewed"
    assert bench.pod("b", "job", f"{kind.key}/x").wait().granted
    first.leave()
    status = lock.status()
    assert (status.first.due_ms - status.first.since_ms, status.first.overdue_ms) == (600_000, None)
    assert status.next_change_ms == status.first.due_ms - status.now_ms
    minutes(bench, 4)
    assert overdue(lock) == overdue(lock) == ["job"]
    assert [(event.token, event.detail) for event in lock.events() if event.type == "overdue"] == [(token, "600000")]


def test_a_holder_that_does_not_stop_is_refused_renewals_and_keeps_its_ttl(bench, mutex):
    token = bench.pod("a", "hung").wait().token
    minutes(bench, 15)
    assert mutex.renew("hung", token).token == token, "its time to stop begins when it is asked"
    minutes(bench, 1)
    with pytest.raises(LeaseLost, match="longer than its maxHold of 10m"):
        mutex.renew("hung", token)
    minutes(bench, 28)
    assert not bench.pod("b", "next").attempt().granted
    minutes(bench, 1)
    assert bench.pod("b", "next").attempt().granted


def test_a_keeper_renews_for_the_whole_grace_period_of_its_pod(bench, mutex):
    request = bench.pod("a", "hung")
    token = request.wait().token
    minutes(bench, 10)
    assert overdue(mutex) == ["hung"]
    minutes(bench, 5)
    assert request.renew(token) == "refused"
    assert bench.fcall("permit_renew", request.spec.key, "hung", token, -1, request.spec.member, 1)[0] == "renewed"


def test_a_lease_that_a_keeper_has_adopted_outlasts_the_time_to_stop(bench, mutex, monkeypatch):
    monkeypatch.setenv("POD_NAME", "a")
    monkeypatch.setenv("POD_UID", "uid-a")
    keeper = bench.k.as_pod().mutex("x")
    token = keeper.lock(holder="hung").token
    minutes(bench, 10)
    assert overdue(mutex) == ["hung"]
    minutes(bench, 5)
    with pytest.raises(LeaseLost, match="maxHold"):
        keeper.renew("hung", token)
    assert keeper.renew("hung", token, ends_with_pod=True).token == token
    with keeper.adopt("hung", token, ttl="30m", expires_in=600, ends_with_pod=True) as lease:
        assert not lease.renew().lost.is_set()


def test_a_retry_of_the_same_holder_queues_behind_the_waiters(bench, mutex):
    hung, rival, retry = bench.pod("a", "job"), bench.pod("b", "rival"), bench.pod("c", "job")
    hung.wait()
    minutes(bench, 10)
    assert (rival.wait().code, retry.wait().code, retry.wait().overdue) == ("queued", "probing", 1)
    hung.leave()
    assert (retry.wait().code, rival.wait().code) == ("queued", "granted")
    rival.leave()
    assert retry.wait().granted
    assert overdue(mutex) == []


def test_a_hold_ends_with_its_pods_and_its_run_does_not_continue_after_another(bench, mutex):
    runs(pod(bench, "deploy"))
    minutes(bench, 6)
    tended(bench)
    test = pod(bench, "test")
    test.wait()
    minutes(bench, 4)
    assert not bench.pod("r", "rival").attempt().granted
    assert (record(mutex).outcome, record(mutex).is_done) == ("MaxHoldExceeded", False)
    test.leave()
    runs(bench.pod("r", "rival"))
    assert pod(bench, "test-2").wait().overtaken_by == "rival"
    assert pod(bench, "deploy-2").wait().granted


def test_an_idle_hold_ends_at_once_and_its_next_step_gets_a_new_lease(bench, mutex):
    runs(pod(bench, "deploy"))
    token = mutex.status().first.token
    minutes(bench, 10)
    assert mutex.status().holders == ()
    assert pod(bench, "test").wait().token > token
    assert (record(mutex).state, overdue(mutex)) == ("active", [])


def test_a_restore_gives_no_new_time(bench, mutex):
    request = bench.pod("a", "hung")
    token = request.wait().token
    minutes(bench, 6)
    lose_data(bench, mutex)
    minutes(bench, 4)
    assert overdue(mutex) == ["hung"]
    minutes(bench, 1)
    lose_data(bench, mutex)
    assert request.renew(token) == "refused"


def test_a_change_of_the_limit_applies_to_present_holders_of_keys(bench):
    lock, key = bench.k.semaphore("x"), bench.k.semaphore("x", key="k")
    lock.define(2, "30m", keyed=True)
    for holder in ("old", "young"):
        key.acquire(holder=holder)
        minutes(bench, 3)
    for limit, expected in (("10m", []), ("5m", ["old"]), ("10m", ["old"]), (None, [])):
        lock.define(2, "30m", keyed=True, max_hold=limit)
        assert overdue(key) == expected


@pytest.mark.parametrize(
    "kind, spec",
    [
        (Kind.MUTEX, {"maxHold": "0s"}),
        (Kind.SEMAPHORE, {"permits": 1, "window": "1m", "maxHold": "1m"}),
        (Kind.ONCE, {"maxHold": "1m"}),
    ],
)
def test_a_limit_that_cannot_work_is_refused(kind, spec):
    with pytest.raises(InvalidInput, match="maxHold"):
        SPECS[kind].from_dict(spec)
