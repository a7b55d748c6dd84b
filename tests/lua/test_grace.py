"""After Redis was out of reach, pods renew before others get their permits."""

import pytest

from konductor_core import LeaseLost
from konductor_core.controller.objects.recovered_state import recover, recover_keyed
from konductor_core.flows.acquisition import binding
from konductor_core.flows.maintenance import pulse
from konductor_core.flows.maintenance.restore import restore
from konductor_core.storage.reply_codes import Code
from konductor_core.values.process import Owner
from tests.lua.bench import NAMESPACE
from tests.lua.conftest import real_bench
from tests.support.servers import until

TTL = 10_000


def holding(bench, name="x", *, pod="a"):
    """Return the handle of a semaphore and the token of a lease that a keeper has renewed."""
    bench.semaphore(3, keyed="/" in name)
    token = bench.ask("a", 2, ttl_ms=TTL, name=name, pod=pod).attempt().token
    semaphore = bench.k.semaphore("x", key=name.partition("/")[2] or None)
    semaphore.renew("a", token)
    return semaphore, token


def beat(bench, ms=0, moving_ms=0):
    """Send the pulse, and keep it up for a while."""
    bench.k.driver.run(pulse.note(NAMESPACE, moving_ms))
    for _ in range(ms // 1_000):
        bench.clock.advance(1_000)
        bench.k.driver.run(pulse.note(NAMESPACE))


def is_taken(bench, name="x"):
    return bench.ask("b", 2, name=name).attempt().code == Code.REFUSED


@pytest.mark.parametrize("name", ["x", "x/key"])
@pytest.mark.parametrize("gap_ms", [7_000, TTL, 600_000])
@pytest.mark.parametrize("first", ["controller", "rival", "holder"])
def test_the_holder_renews_first_whoever_reaches_redis_first(fake, name, gap_ms, first):
    semaphore, token = holding(fake, name)
    before = semaphore.status().holders[0]
    beat(fake, 3_000)
    fake.clock.advance(gap_ms)
    if first == "controller":
        beat(fake, 29_000)
    if first != "holder":
        assert is_taken(fake, name)
    assert semaphore.renew("a", token).token == token
    (after,) = semaphore.status().holders
    assert (after.pod, after.uid, after.permits, after.since_ms) == ("a", before.uid, 2, before.since_ms)
    assert "expired" not in [event.type for event in semaphore.events()]


@pytest.mark.parametrize("controller", ["runs", "is missing", "is slow"])
def test_a_dead_holder_gets_one_grace_period(fake, controller):
    holding(fake)
    beat(fake)
    fake.clock.advance(TTL)
    assert is_taken(fake)
    if controller == "runs":
        beat(fake, 30_000)
    for _ in range(0 if controller == "runs" else 5):
        fake.clock.advance(6_000)
        if controller == "is slow":
            beat(fake)
    assert not is_taken(fake)
    assert not [key for key in fake.all_keys() if ":spare:" in key]


@pytest.mark.parametrize("case", ["no gap", "no controller", "stopped", "no pod", "earlier lease"])
def test_any_other_lease_ends_with_its_ttl(fake, case):
    semaphore, token = holding(fake, pod="" if case == "no pod" else "a")
    if case != "no controller":
        beat(fake, TTL - 1_000 if case == "no gap" else 0)
    if case == "stopped":
        fake.k.driver.run(pulse.stop(NAMESPACE))
    if case == "earlier lease":  # the functions of a release without copies have granted another one
        fake.client.zadd(f"{fake.keys().meta}:leases", {"a": fake.clock.now_ms() + 1})
    fake.clock.advance(1_000 if case == "no gap" else TTL)
    assert not is_taken(fake)
    with pytest.raises(LeaseLost):
        semaphore.renew("a", token)


@pytest.mark.parametrize("first_back", ["renews", "leaves"])
@pytest.mark.parametrize("is_second_back", [True, False])
def test_each_member_of_a_shared_lease_has_the_grace_period(fake, first_back, is_second_back):
    fake.semaphore(3)
    first, second = (fake.pod(name, "both", "semaphore/x", ttl_ms=TTL) for name in ("first", "second"))
    (token,) = {member.wait().token for member in (first, second)}
    assert (first.renew(token), second.renew(token)) == (Code.RENEWED, Code.RENEWED)
    beat(fake)
    fake.clock.advance(2 * TTL)
    if first_back == "renews":
        assert first.renew(token) == Code.RENEWED
    first.leave(token)
    beat(fake, 29_000)
    (lease,) = fake.k.semaphore("x").status().holders
    assert [user.pod for user in lease.users] == ["second"]
    if is_second_back:
        assert second.renew(token) == Code.RENEWED
    beat(fake, 2_000)
    assert fake.holders() == ({"both": 1} if is_second_back else {})


def test_leases_last_until_pods_have_read_another_address(fake):
    holding(fake)
    beat(fake)
    fake.clock.advance(TTL)
    assert is_taken(fake)
    beat(fake, 179_000, moving_ms=180_000)
    assert is_taken(fake)
    beat(fake, 1_000)
    assert not is_taken(fake)


@pytest.mark.parametrize("is_full", [False, True])
def test_a_real_server_restores_the_hash_with_its_ttl(fresh_server, is_full):
    bench = real_bench(fresh_server())
    with bench.client, bench.k:
        semaphore, token = holding(bench)
        semaphore.renew("a", token, ttl="100ms")
        twin = f"{bench.keys().meta}:lease:a"
        bench.client.set(f"konductor:{{{NAMESPACE}}}:pulse", "1 0 0")
        until(lambda: not bench.client.exists(twin), "the hash has expired")
        bench.client.config_set("maxmemory", int(is_full))
        assert is_taken(bench)
        assert 20_000 < bench.client.pttl(twin) <= 30_000
        assert semaphore.renew("a", token).token == token


def test_a_shared_lease_gets_a_grace_period_after_each_renewal(fake):
    fake.k.mutex("x").define(TTL / 1000)
    members = [fake.pod(name, "both") for name in "ab"]
    (token,) = {member.wait().token for member in members}
    for _ in range(2):
        beat(fake)
        fake.clock.advance(600_000)
        assert [member.renew(token) for member in members] == [Code.RENEWED] * 2


def lose_and_restore(bench, name):
    """Let Redis lose its data, and restore the semaphore or its key from the last status."""
    parent = bench.k.semaphore("x").status()
    state, _ = recover(bench.k.semaphore("x", key=name.partition("/")[2] or None).status().to_dict(), parent.spec)
    bench.client.flushall()
    within = {"within": parent.epoch} if parent.spec.keyed else {}
    assert bench.k.driver.run(restore(bench.keys(name), parent.spec, {}, "cli", state, **within))
    if parent.spec.keyed:
        parent_state, _ = recover_keyed(parent.to_dict(), parent.spec)
        assert bench.k.driver.run(restore(bench.keys(), parent.spec, {}, "cli", parent_state))


@pytest.mark.parametrize("name", ["x", "x/key"])
@pytest.mark.parametrize("pods", ["a", "ab"], ids=["one pod", "shared"])
def test_a_restored_lease_outlasts_an_outage_before_its_first_renewal(fake, name, pods):
    fake.semaphore(1, keyed="/" in name)
    members = [fake.pod(pod, "job", f"semaphore/{name}", ttl_ms=TTL) for pod in pods]
    (token,) = {member.wait().token for member in members}
    lose_and_restore(fake, name)
    beat(fake)
    fake.clock.advance(3 * TTL)
    assert not fake.ask("rival", name=name).attempt().granted
    assert {member.renew(token) for member in members} == {Code.RENEWED}


def test_a_restored_lease_outside_pods_ends_with_its_ttl(fake):
    holding(fake, pod="")
    lose_and_restore(fake, "x")
    beat(fake)
    fake.clock.advance(TTL)
    assert not is_taken(fake)


def bound_member(bench, name, pod, number):
    """Return the request of a script in a pod, which is a bound member of the lease `job`."""
    request = bench.pod(pod, "job", f"semaphore/{name}", ttl_ms=TTL, client=f"client/{number}")
    assert request.attempt().granted
    owner = Owner(pod, f"uid-{pod}", "node", installation="blue")
    assert bench.k.driver.run(binding.bind(request.spec.objects, "job", owner, TTL, member=request.spec.member))
    return request


@pytest.mark.parametrize("name", ["x", "x/key"])
@pytest.mark.parametrize("pods", ["aa", "ab"], ids=["one pod", "two pods"])
@pytest.mark.parametrize("first_leaves", ["before the loss", "after it"])
def test_a_restored_lease_lasts_for_each_member_that_was_bound(fake, name, pods, first_leaves):
    fake.semaphore(1, keyed="/" in name)
    first, second = (bound_member(fake, name, pod, number) for number, pod in enumerate(pods))
    if first_leaves == "before the loss":
        first.leave()
    lose_and_restore(fake, name)
    if first_leaves == "after it":
        first.leave()
    fake.clock.advance(1_000 * TTL)
    assert not fake.ask("rival", name=name).attempt().granted
    second.leave()
    assert fake.ask("rival", name=name).attempt().granted


def test_a_member_outside_pods_still_expires_from_a_restored_lease_that_was_bound(fake):
    fake.semaphore(1)
    script = bound_member(fake, "x", "a", 0)
    assert fake.ask("job", ttl_ms=TTL).attempt().granted
    lose_and_restore(fake, "x")
    script.leave()
    fake.clock.advance(TTL)
    assert fake.ask("rival").attempt().granted
