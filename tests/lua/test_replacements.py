"""Objects that are deleted or replaced while clients use them: what must last does, and all else expires."""

import pytest

from konductor_core.controller.objects.recovered_state import recover, recover_keyed
from konductor_core.errors import KeyNeeded
from konductor_core.flows.maintenance.restore import restore
from konductor_core.models import SemaphoreSpec
from konductor_core.storage.reply_codes import Code
from konductor_core.values.identity import Kind
from tests.lua.audit import keys_without_ttl
from tests.lua.keyed import define

SECOND = 1_000


def lasting_keys(bench):
    """Return the Redis keys of the objects named `x` that have no TTL."""
    return [key for key in keys_without_ttl(bench.client) if ":x" in key]


@pytest.mark.parametrize("before,after", [("1m", None), (None, "1m")])
def test_a_resource_that_cannot_take_over_the_leases_of_a_deleted_one_does_not_expire(bench, before, after):
    bench.semaphore(1, window=before, owner="cr/1").delete("cr/1")
    semaphore = bench.semaphore(1, window=after, owner="cr/2")
    epoch = semaphore.status().epoch
    bench.clock.advance(61 * SECOND)
    assert semaphore.status().epoch == epoch


def recreate(bench, **spec):
    bench.k.semaphore("x").delete("cr/1")
    return bench.semaphore(keyed=True, owner="cr/2", **spec)


def test_a_key_is_free_once_a_recreation_has_ended_its_leases_without_an_end(bench):
    bench.semaphore(2, keyed=True, owner="cr/1")
    for holder in "ab":
        assert bench.ask(holder, name="x/orders", ttl_ms=0).attempt().granted
    assert not bench.ask("c", name="x/orders").attempt().granted
    recreate(bench, permits=2)
    assert bench.ask("c", 2, name="x/orders").attempt().granted


def test_a_lease_of_a_key_outlasts_a_recreation_that_ends_another_without_an_end(bench):
    bench.semaphore(2, keyed=True, owner="cr/1")
    bench.ask("endless", name="x/orders", ttl_ms=0).attempt()
    lasting = bench.ask("lasting", name="x/orders", ttl_ms=600 * SECOND)
    token = lasting.attempt().token
    recreate(bench, permits=2)
    bench.clock.advance(200 * SECOND)
    assert bench.client.zscore(bench.keys().meta + ":keys", "orders") > bench.clock.now_ms()
    assert lasting.renew(token) == Code.RENEWED


@pytest.mark.parametrize("owner", ["cli", "cr/1"])
def test_a_request_that_gives_up_leaves_nothing_of_a_deleted_key_that_it_has_named(bench, owner):
    keyed = bench.semaphore(2, keyed=True, owner=owner)
    bench.semaphore(1, name="y").acquire(timeout=0)
    requests = [bench.ask(holder, several={"x/acme": 1, "y": 1}) for holder in "ab"]
    assert {request.wait().code for request in requests} == {Code.QUEUED}
    keyed.delete(owner)
    for request in requests:
        request.cancel()
    assert lasting_keys(bench) == []


@pytest.mark.parametrize("name", ["x", "x/acme"])
def test_the_queue_of_a_deleted_object_expires_after_a_waiter_has_passed_its_place_on(bench, name):
    semaphore = bench.semaphore(1, keyed=name != "x", owner="cr/1")
    bench.ask("first", name=name).attempt()
    semaphore.delete("cr/1")
    leader, follower = bench.ask("shared", name=name), bench.ask("shared", name=name)
    leader.wait()
    follower.wait()
    leader.cancel()
    assert bench.client.hget(bench.keys(name).meta + ":waiting", "shared") == follower.id
    assert lasting_keys(bench) == []


def test_a_renewal_without_an_end_does_not_outlast_a_deleted_resource_without_keys(bench):
    semaphore = bench.semaphore(1, owner="cr/1")
    request = bench.ask("a")
    token = request.attempt().token
    semaphore.delete("cr/1")
    assert request.renew(token, ttl_ms=0) == Code.RENEWED
    assert lasting_keys(bench) == []


def test_a_successor_takes_over_a_lease_without_an_end_that_was_renewed_meanwhile(bench):
    semaphore = bench.semaphore(1, owner="cr/1")
    request = bench.ask("a", ttl_ms=0)
    token = request.attempt().token
    semaphore.delete("cr/1")
    request.renew(token)
    bench.semaphore(1, owner="cr/2")
    bench.clock.advance(600 * SECOND)
    assert request.renew(token) == Code.RENEWED


@pytest.mark.parametrize("members", ["p", "pq"])
@pytest.mark.parametrize("function", ["permit_renew", "permit_bind"])
def test_a_successor_takes_over_the_lease_of_a_key_that_has_lost_its_end_meanwhile(bench, function, members):
    semaphore = bench.semaphore(1, keyed=True, ttl="10m", owner="cr/1")
    requests = [bench.pod(name, "job", "semaphore/x/acme") for name in members]
    (token,) = {request.attempt().token for request in requests}
    semaphore.delete("cr/1")
    first = requests[0].spec
    arguments = {
        "permit_renew": (token, 0, first.member),
        "permit_bind": (first.member, first.request, 30 * SECOND, "installation", "semaphore/x/acme"),
    }
    assert bench.fcall(function, first.key, "job", *arguments[function])[0] == Code.RENEWED
    bench.semaphore(1, keyed=True, ttl="10m", owner="cr/2")
    bench.clock.advance(300 * SECOND)
    assert not bench.ask("stranger", name="x/acme").attempt().granted
    assert requests[-1].renew(token) == Code.RENEWED


def test_a_lease_that_is_bound_while_its_resource_is_deleted_outlasts_the_ttl_of_its_key(bench):
    semaphore = bench.semaphore(1, keyed=True, ttl="10m", key_ttl="10s", owner="cr/1")
    request = bench.pod("p", "job", "semaphore/x/acme")
    request.attempt()
    semaphore.delete("cr/1")
    arguments = (request.spec.member, request.id, 30 * SECOND, "installation", "semaphore/x/acme")
    assert bench.fcall("permit_bind", request.spec.key, "job", *arguments)[0] == Code.RENEWED
    bench.semaphore(1, keyed=True, owner="cr/2")
    bench.clock.advance(3_600 * SECOND)
    assert not bench.ask("stranger", name="x/acme").attempt().granted


def test_a_key_that_is_granted_before_its_parent_is_restored_is_listed_and_expires(bench):
    semaphore, key = bench.semaphore(1, keyed=True, ttl="10m"), bench.k.semaphore("x", key="acme")
    key.acquire(timeout=0).release()
    status = semaphore.status()
    state, _ = recover(key.status().to_dict(), status.spec)
    bench.client.flushall()
    bench.k.driver.run(restore(bench.keys("x/acme"), status.spec, {}, "cli", state, within=status.epoch))
    other = bench.semaphore(1, name="y").acquire(timeout=0)
    assert bench.ask("both", several={"y": 1, "x/acme": 1}).wait().code == Code.QUEUED
    other.release()
    meta = bench.keys().meta
    assert bench.client.zrange(f"{meta}/acme:leases", 0, -1) == ["both"]
    assert bench.client.zrange(f"{meta}:busy", 0, -1) == ["acme"]
    assert bench.client.pttl(f"{meta}/acme:leases") > 0


def use_paused_key_of_deleted_resource(bench, use):
    semaphore = bench.semaphore(2, keyed=True, ttl="10m", key_ttl="10s", owner="cr/1")
    key = bench.k.semaphore("x", key="acme")
    lease = key.acquire(2, timeout=0)
    key.pause()
    semaphore.delete("cr/1")
    {"renew": lease.renew, "release": lease.release, "acquire": bench.ask("b", name="x/acme").attempt}[use]()


@pytest.mark.parametrize("use", ["renew", "release", "acquire"])
def test_a_key_that_is_paused_without_an_end_expires_with_its_deleted_resource(bench, use):
    use_paused_key_of_deleted_resource(bench, use)
    assert lasting_keys(bench) == []


@pytest.mark.parametrize("use", ["renew", "release", "acquire"])
def test_a_successor_takes_over_the_pause_of_a_key_that_was_used_meanwhile(bench, use):
    use_paused_key_of_deleted_resource(bench, use)
    bench.clock.advance(55 * SECOND)
    semaphore = bench.semaphore(2, keyed=True, owner="cr/2")
    bench.clock.advance(86_400 * SECOND)
    assert bench.client.zrange(bench.keys().meta + ":busy", 0, -1) == ["acme"]
    assert not bench.ask("c", name="x/acme").attempt().granted
    bench.k.semaphore("x", key="acme").resume()
    assert bench.ask("c", 2, name="x/acme").attempt().granted
    semaphore.delete("cr/2")
    assert lasting_keys(bench) == []


def test_a_successor_without_keys_keeps_no_paused_key(bench):
    use_paused_key_of_deleted_resource(bench, "renew")
    bench.semaphore(2, owner="cr/2").delete("cr/2")
    assert lasting_keys(bench) == []


def test_a_refused_call_frees_all_permits_of_the_leases_that_it_finds_expired(bench):
    bench.semaphore(3, owner="cr/1").acquire(3, ttl="10s", timeout=0)
    recreate(bench, permits=3)
    bench.clock.advance(11 * SECOND)
    with pytest.raises(KeyNeeded):
        bench.ask("without a key").attempt()
    bench.k.semaphore("x").delete("cr/2")
    assert bench.semaphore(3, owner="cr/3").status().in_use == 0


def test_a_waiter_that_leaves_a_deleted_cyclic_barrier_leaves_nothing(bench):
    barrier = bench.barrier(2, name="x", cyclic=True, keyed=True)
    meta = bench.keys("x/monday", Kind.BARRIER).meta
    for worker in "ab":
        bench.k.barrier("x", key="monday").arrive(worker)
    assert bench.fcall("barrier_wait", meta, "request", "w", 0, "", "- w")[0] == Code.WAITING
    barrier.delete()
    bench.fcall("latch_leave", meta, "request")
    assert lasting_keys(bench) == []


@pytest.mark.parametrize("kind", [Kind.BARRIER, Kind.WAITGROUP, Kind.GATE])
def test_a_waiter_that_leaves_lists_no_key_that_a_reset_has_ended(bench, kind):
    latch, keys = define(bench, kind.key), bench.keys("x/monday", kind)
    arguments = {Kind.BARRIER: ("w", 0, ""), Kind.WAITGROUP: (0, ""), Kind.GATE: ()}[kind]
    assert bench.fcall(f"{kind.key}_wait", keys.meta, "request", *arguments, "- w")[0] == Code.WAITING
    latch.reset()
    bench.fcall("latch_leave", keys.meta, "request")
    assert not bench.client.exists(f"{keys.parent.meta}:keys")


def test_a_waiter_that_leaves_a_once_does_not_end_the_key_whose_task_runs(bench):
    once, meta = define(bench, "once", key_ttl="10s"), bench.keys("x/monday", Kind.ONCE).meta
    run = bench.k.once("x", key="monday").begin(ttl="10m", timeout=0)
    assert bench.fcall("once_wait", meta, "request", "- w")[0] == Code.WAITING
    bench.fcall("latch_leave", meta, "request")
    assert not bench.client.exists(f"{meta}:waiters")
    bench.clock.advance(60 * SECOND)
    assert once.keys().busy == 1
    run.complete()


@pytest.mark.parametrize("owner", ["cli", "cr/1"])
def test_the_waiters_of_keys_are_told_of_a_recreation(bench, owner):
    semaphore = bench.k.semaphore("x")
    semaphore.define_spec(SemaphoreSpec(permits=0, keyed=True), owner=owner)
    waiters = [bench.ask("a", name=f"x/{key}") for key in ("k1", "k2")]
    assert [waiter.wait().code for waiter in waiters] == 2 * [Code.QUEUED]
    semaphore.delete(owner)
    for waiter in waiters:
        if waiter.messages():
            assert not waiter.wait().granted
    semaphore.define_spec(SemaphoreSpec(permits=1, keyed=True), owner="cr/2")
    assert all(waiter.messages() and waiter.wait().granted for waiter in waiters)


@pytest.mark.parametrize("window_ms", [None, 60_000])
def test_the_waiters_of_keys_are_told_of_a_replacement(bench, window_ms):
    semaphore = bench.k.semaphore("x")
    semaphore.define_spec(SemaphoreSpec(permits=0, keyed=True), owner="cr/1")
    waiters = [bench.ask("a", name=f"x/{key}") for key in ("k1", "k2")]
    assert [waiter.wait().code for waiter in waiters] == 2 * [Code.QUEUED]
    semaphore.define_spec(SemaphoreSpec(permits=1, keyed=True, window_ms=window_ms), owner="cr/2")
    assert all(waiter.messages() and waiter.wait().granted for waiter in waiters)


def test_a_recreated_resource_grants_no_key_whose_holders_a_restore_has_missed(bench):
    semaphore, spec = bench.k.semaphore("x"), SemaphoreSpec(permits=1, keyed=True, ttl_ms=30 * SECOND)
    semaphore.define_spec(spec, owner="cr/1")
    state, _ = recover_keyed(semaphore.status().to_dict() | {"keys": [], "keysBusy": 1}, spec)
    bench.client.flushall()
    bench.k.driver.run(restore(bench.keys(), spec, {}, "cr/1", state))
    semaphore.delete("cr/1")
    semaphore.define_spec(spec, owner="cr/2")
    assert not bench.ask("a", name="x/k").attempt().granted
    bench.clock.advance(31 * SECOND)
    assert bench.ask("a", name="x/k").attempt().granted


def test_a_key_keeps_its_pause_if_a_recreation_ends_its_endless_lease(fake):
    semaphore, spec = fake.k.semaphore("x"), SemaphoreSpec(permits=1, keyed=True)
    semaphore.define_spec(spec, owner="cr/1")
    assert fake.ask("a", name="x/k", ttl_ms=0).attempt().granted
    fake.k.semaphore("x", key="k").pause("1h")
    semaphore.delete("cr/1")
    semaphore.define_spec(spec, owner="cr/2")
    fake.clock.advance(600 * SECOND)
    assert not fake.ask("b", name="x/k").attempt().granted


def test_a_restore_that_comes_after_the_deletion_leaves_the_leases_to_a_successor(bench):
    semaphore = bench.semaphore(1, owner="cr/1")
    status = semaphore.status()
    state, _ = recover(status.to_dict(), status.spec)
    assert bench.ask("holder").attempt().granted
    semaphore.delete("cr/1")
    assert not bench.k.driver.run(restore(bench.keys("x"), status.spec, {}, "cr/1", state))
    bench.semaphore(1, owner="cr/2")
    assert not bench.ask("stranger").attempt().granted


def test_a_restore_that_comes_after_the_deletion_leaves_the_leases_of_a_key_to_a_successor(bench):
    semaphore = bench.semaphore(1, keyed=True, owner="cr/1")
    assert bench.ask("holder", name="x/acme").attempt().granted
    status = semaphore.status()
    key_state, _ = recover(bench.k.semaphore("x", key="acme").status().to_dict(), status.spec)
    state, _ = recover_keyed(status.to_dict(), status.spec)
    semaphore.delete("cr/1")
    run = bench.k.driver.run
    assert not run(restore(bench.keys("x/acme"), status.spec, {}, "cr/1", key_state, within=status.epoch))
    assert not run(restore(bench.keys("x"), status.spec, {}, "cr/1", state))
    recreate(bench, permits=1)
    assert not bench.ask("stranger", name="x/acme").attempt().granted
