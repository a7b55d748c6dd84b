"""A lease that is bound to a pod outlasts the deletion of its resource by a day, and a successor keeps it for good."""

import pytest

from konductor_core.flows.acquisition import binding
from konductor_core.flows.maintenance import reclaiming
from konductor_core.storage.reply_codes import Code
from konductor_core.values.durations import DAY, HOUR, MINUTE, SECOND
from konductor_core.values.process import Owner
from tests.lua.audit import assert_only_passing_keys, keys_without_ttl

GRACE = 30 * SECOND
with_and_without_key = pytest.mark.parametrize("name", ["x", "x/orders"])


def create(bench, name, owner, permits=1, **spec):
    return bench.semaphore(permits, keyed="/" in name, owner=owner, **spec)


def delete(bench, owner):
    bench.k.semaphore("x").delete(owner)


def bind(bench, request, pod):
    spec = request.spec
    owner = Owner(pod, f"uid-{pod}", "node", installation="blue")
    assert bench.k.driver.run(binding.bind(spec.objects, spec.holder, owner, GRACE, member=spec.member))


def bound(bench, name, pod="load", holder="job", **terms):
    """Return the request and the token of a lease that nothing renews, like that of a script in a pod."""
    request = bench.pod(pod, holder, f"semaphore/{name}", **terms)
    token = request.attempt().token
    bind(bench, request, pod)
    return request, token


def is_free(bench, name):
    return bench.ask("stranger", name=name).attempt().granted


def holders(bench, name):
    status = bench.k.semaphore("x", key=name.partition("/")[2] or None).status()
    return {lease.holder: lease.expires_ms for lease in status.holders}


def lasting_keys(bench):
    return [key for key in keys_without_ttl(bench.client) if ":x" in key]


@with_and_without_key
@pytest.mark.parametrize("gap_ms", [0, 23 * HOUR])
def test_a_bound_lease_lasts_until_its_pod_ends_if_its_resource_is_replaced_within_a_day(bench, name, gap_ms):
    create(bench, name, "cr/1")
    _, token = bound(bench, name)
    for number in (1, 2):
        delete(bench, f"cr/{number}")
        assert lasting_keys(bench) == []
        bench.clock.advance(gap_ms)
        create(bench, name, f"cr/{number + 1}")
        bench.clock.advance(30 * DAY)  # without any call
    if "/" in name:
        assert [key.key for key in bench.k.semaphore("x").keys().statuses if key.holders] == ["orders"]
    assert (holders(bench, name), is_free(bench, name)) == ({"job": None}, False)
    assert bench.k.driver.run(reclaiming.reclaim(bench.keys(name), "job", token, "uid-load"))
    assert is_free(bench, name)


@with_and_without_key
def test_nothing_is_left_of_a_bound_lease_a_day_after_the_deletion(bench, name):
    create(bench, name, "cr/1")
    bound(bench, name, client="client/1")
    bound(bench, name, client="client/2")
    delete(bench, "cr/1")
    bench.clock.advance(DAY + 2 * MINUTE)
    assert [key for key in bench.all_keys() if ":x" in key] == []


@with_and_without_key
@pytest.mark.parametrize("end", ["delete", "reset"])
def test_koncli_still_ends_a_bound_lease_at_once(bench, name, end):
    semaphore = create(bench, name, "cli")
    bound(bench, name)
    getattr(semaphore, end)()
    if end == "delete":
        assert_only_passing_keys(bench.client)
    create(bench, name, "cli")
    assert is_free(bench, name)


@with_and_without_key
@pytest.mark.parametrize("ttl_ms", [0, HOUR])
def test_the_lease_of_a_program_ends_if_the_successor_comes_after_a_minute(bench, name, ttl_ms):
    create(bench, name, "cr/1")
    assert bench.pod("app", "job", f"semaphore/{name}", ttl_ms=ttl_ms).attempt().granted
    delete(bench, "cr/1")
    bench.clock.advance(MINUTE + SECOND)
    create(bench, name, "cr/2")
    assert is_free(bench, name)


@with_and_without_key
def test_a_bound_lease_does_not_keep_the_endless_lease_of_a_program(bench, name):
    create(bench, name, "cr/1", permits=2)
    bound(bench, name)
    assert bench.ask("program", name=name, ttl_ms=0).attempt().granted
    delete(bench, "cr/1")
    bench.clock.advance(HOUR)
    create(bench, name, "cr/2", permits=2)
    assert holders(bench, name) == {"job": None}


@with_and_without_key
@pytest.mark.parametrize("pods", [("a", "b"), ("a", "a")], ids=["two pods", "two acquires of a client"])
@pytest.mark.parametrize("first_leaves", ["while deleted", "afterwards"])
def test_a_shared_lease_lasts_until_its_last_bound_member_leaves(bench, name, pods, first_leaves):
    create(bench, name, "cr/1")
    (first, token), (second, _) = (bound(bench, name, pod, client=f"client/{i}") for i, pod in enumerate(pods))
    delete(bench, "cr/1")
    bench.clock.advance(HOUR)
    if first_leaves == "while deleted":
        first.leave(token)
    bench.clock.advance(HOUR)
    create(bench, name, "cr/2")
    bench.clock.advance(30 * DAY)
    if first_leaves == "afterwards":
        first.leave(token)
    assert holders(bench, name) == {"job": None}
    second.leave(token)
    assert is_free(bench, name)


@with_and_without_key
def test_a_shared_lease_expires_again_if_its_bound_member_has_left_meanwhile(bench, name):
    create(bench, name, "cr/1")
    script, token = bound(bench, name)
    assert bench.pod("app", "job", f"semaphore/{name}", ttl_ms=HOUR).attempt().granted
    delete(bench, "cr/1")
    script.leave(token)
    create(bench, name, "cr/2")
    assert not is_free(bench, name)
    bench.clock.advance(HOUR + SECOND)
    assert is_free(bench, name)


@with_and_without_key
@pytest.mark.parametrize("change", ["renews with a TTL", "releases"])
def test_a_successor_does_not_undo_what_the_holder_did_meanwhile(bench, name, change):
    create(bench, name, "cr/1")
    request, token = bound(bench, name)
    delete(bench, "cr/1")
    if change == "releases":
        assert request.leave(token) == Code.RELEASED
    else:
        assert request.renew(token, ttl_ms=MINUTE) == Code.RENEWED
    create(bench, name, "cr/2")
    bench.clock.advance(MINUTE + SECOND)
    assert is_free(bench, name)


@with_and_without_key
def test_a_lease_that_is_bound_after_the_deletion_also_lasts_for_a_day(bench, name):
    create(bench, name, "cr/1")
    request = bench.pod("load", "job", f"semaphore/{name}")
    request.attempt()
    delete(bench, "cr/1")
    bind(bench, request, "load")
    bench.clock.advance(23 * HOUR)
    create(bench, name, "cr/2")
    bench.clock.advance(30 * DAY)
    assert holders(bench, name) == {"job": None}


@with_and_without_key
def test_the_lease_of_a_script_under_max_hold_lasts_as_long_as_it_was_told(bench, name):
    """Under `maxHold`, koncli does not bind the lease, but lets it expire a minute after that limit."""
    create(bench, name, "cr/1", max_hold="1h")
    assert bench.pod("load", "job", f"semaphore/{name}", ttl_ms=HOUR + MINUTE).attempt().granted
    delete(bench, "cr/1")
    bench.clock.advance(HOUR - MINUTE)
    create(bench, name, "cr/2", max_hold="1h")
    assert not is_free(bench, name)
    bench.clock.advance(2 * MINUTE + SECOND)
    assert is_free(bench, name)


@with_and_without_key
def test_an_idle_lock_with_max_hold_leaves_nothing_for_longer(bench, name):
    create(bench, name, "cr/1", max_hold="1h")
    delete(bench, "cr/1")
    assert_only_passing_keys(bench.client)


@pytest.mark.parametrize("spec", [{}, {"keyed": True, "window": "1m"}], ids=["no keys", "a rate limit"])
def test_a_successor_of_another_sort_leaves_the_bound_leases_of_keys_to_expire(bench, spec):
    create(bench, "x/orders", "cr/1")
    bound(bench, "x/orders")
    delete(bench, "cr/1")
    bench.semaphore(1, owner="cr/2", **spec)
    assert [key for key in lasting_keys(bench) if "/orders" in key] == []


def commands_run(bench):
    return sum(stats["calls"] for stats in bench.client.info("commandstats").values())


@pytest.mark.parametrize("count", [250, pytest.param(10_000, marks=[pytest.mark.extended, pytest.mark.weekly])])
def test_the_successor_of_many_busy_keys_keeps_them_all_in_calls_of_bounded_length(real, count):
    create(real, "x/", "cr/1")
    for number in range(count):
        bound(real, f"x/k{number}")
        real.requests.clear()  # the bench polls for the messages of these after each call
    call, costs = real.k.driver.call, []

    def counted_call(*arguments):
        before = commands_run(real)
        answer = call(*arguments)
        costs.append(commands_run(real) - before)
        return answer

    real.k.driver.call = counted_call
    delete(real, "cr/1")
    assert lasting_keys(real) == []
    create(real, "x/", "cr/2")
    assert max(costs) < 50_000
    real.clock.advance(30 * DAY)
    meta = real.keys().meta
    assert real.client.zcount(f"{meta}:keys", "+inf", "+inf") == real.client.zcard(f"{meta}:busy") == count
    assert sum(":lease:" in key for key in real.all_keys()) == count
    assert not any(is_free(real, f"x/k{number}") for number in range(0, count, 49))
