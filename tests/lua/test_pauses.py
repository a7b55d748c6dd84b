"""A pause: holders go on, waiters keep their order, and it is state that no definition undoes."""

import pytest

from konductor_core import InvalidInput, NotFound, WouldBlock
from konductor_core.controller.objects.projection import project
from konductor_core.controller.objects.recovered_state import recover, recover_keyed
from konductor_core.flows.maintenance import restore as recovery
from konductor_core.storage.reply_codes import Code
from konductor_core.values.amounts import LEASED
from tests.lua.audit import keys_without_ttl


def is_granted(bench, name="x", holder="new"):
    request = bench.ask(holder, name=name)
    is_free = request.attempt().granted
    request.cancel()
    return is_free


@pytest.mark.parametrize("kind", sorted(LEASED))
def test_a_refusal_has_the_reason_and_the_time_left(bench, kind):
    bench.define(kind)
    handle = getattr(bench.k, kind.key)("x")
    handle.pause("1h", "HTTP 429")
    with pytest.raises(WouldBlock, match=r"paused for another \S+ \(HTTP 429\)") as refused:
        handle.take(1, timeout=0)
    assert 3590 < refused.value.retry_after <= 3600
    assert (handle.status().phase, handle.status().pause.reason) == ("Paused", "HTTP 429")
    assert [handle.resume().action, handle.resume().action] == ["resumed", "unchanged"]
    assert handle.take(1, timeout=0).token
    handle.pause()
    assert (handle.status().phase, handle.status().holders_total) == ("Paused", 1)


def test_a_pause_without_an_end_has_no_retry_after(bench):
    sem = bench.semaphore()
    sem.pause()
    with pytest.raises(WouldBlock) as refused:
        sem.acquire(timeout=0)
    assert (refused.value.retry_after, "koncli semaphore resume x" in refused.value.hint) == (None, True)


def test_holders_go_on_and_waiters_keep_their_order(bench):
    sem = bench.semaphore(2)
    lease = sem.acquire(2, holder="old")
    first, second, _ = bench.queue("a", "b", "c")
    sem.pause()
    lease.renew()
    assert sem.acquire(2, holder="old").token == lease.token
    lease.release()
    assert (bench.holders(), bench.waiters()) == ({}, ["a", "b", "c"])
    sem.resume()
    assert [request.messages()[-1].split()[0] for request in (first, second)] == ["granted"] * 2
    assert bench.waiters() == ["c"]


def test_the_head_is_told_when_the_pause_ends(bench):
    sem = bench.semaphore(ttl="1h")
    lease = sem.acquire()
    (waiter,) = bench.queue("a")
    sem.pause("20s")
    lease.release()
    assert any(word == "arm" and 15_000 < int(ms) <= 20_000 for word, ms in map(str.split, waiter.messages()))
    bench.clock.advance(20_001)
    assert waiter.wait().granted
    assert sem.status().pauses == ()
    assert "resumed" in bench.event_types()


@pytest.mark.parametrize(
    "first,second,winner",
    [("1h", "1m", "first"), ("1m", "1h", "second"), (None, "1h", "first"), ("1h", None, "second")],
)
def test_of_two_pauses_the_later_end_wins(bench, first, second, winner):
    sem = bench.semaphore()
    sem.pause(first, "first")
    assert sem.pause(second, "second").pause.reason == winner


def test_a_retried_pause_does_not_undo_a_resume(bench):
    sem = bench.semaphore()
    for _ in range(2):
        bench.fcall("permit_pause", bench.keys().meta, "request", 0, "me", "")
        sem.resume()
        bench.fcall("permit_pause", bench.keys().meta, "request", 0, "me", "")
    assert is_granted(bench)


def test_a_pause_outlasts_a_new_spec_and_a_replaced_resource_but_not_a_reset(bench):
    sem = bench.semaphore(2, owner="cr/1")
    sem.pause()
    assert sem.define(2, owner="cr/1").action == "unchanged"
    sem.define(3, owner="cr/1")
    sem.delete("cr/1")
    sem.define(4, owner="cr/2")
    assert (sem.status().spec.permits, sem.status().available, is_granted(bench)) == (4, 0, False)
    sem.reset()
    assert (sem.status().available, is_granted(bench)) == (4, True)


def test_the_pauses_of_an_object_and_of_its_keys_are_independent(bench):
    whole = bench.semaphore(keyed=True)
    acme = bench.k.semaphore("x", key="acme")
    acme.pause()
    assert [is_granted(bench, name) for name in ("x/acme", "x/other")] == [False, True]
    whole.pause()
    assert [is_granted(bench, name) for name in ("x/other", "x/unused")] == [False, False]
    assert [pause.key for pause in acme.status().pauses] == ["acme", ""]
    assert bench.k.semaphore("x", key="never").resume().pause.key == ""
    waiter = bench.ask("a", name="x/other")
    waiter.wait()
    whole.resume()
    assert waiter.messages() == ["look"]
    assert (waiter.wait().granted, is_granted(bench, "x/acme")) == (True, False)


@pytest.mark.parametrize("change", ["reset", "override"])
def test_the_waiters_of_a_key_ask_again_when_its_object_changes(bench, change):
    whole = bench.semaphore(keyed=True)
    bench.ask("p", name="x/acme").attempt()
    waiter = bench.ask("q", name="x/acme")
    waiter.wait()
    whole.reset() if change == "reset" else bench.semaphore(keyed=True, overrides={"acme": 2})
    assert waiter.messages()[-1:] == ["look"]
    assert waiter.wait().granted


def test_a_paused_key_is_kept_until_its_pause_ends(bench):
    whole = bench.semaphore(keyed=True, key_ttl="1m")
    acme = bench.k.semaphore("x", key="acme")
    acme.pause()
    bench.clock.advance(600_000)
    assert (whole.keys().busy, is_granted(bench, "x/acme")) == (1, False)
    acme.resume()
    assert [key for key in keys_without_ttl(bench.client) if "acme" in key] == []
    acme.pause()
    whole.delete()
    assert keys_without_ttl(bench.client) == []


def test_a_request_for_several_waits_at_the_paused_key_and_blocks_no_other_object(bench):
    whole, shared = bench.semaphore(keyed=True), bench.semaphore(1, "shared")
    lease = shared.acquire()
    both = bench.ask("both", several={"x/acme": 1, "shared": 1})
    both.wait()
    whole.pause()
    lease.release()
    assert (bench.holders("shared"), is_granted(bench, "shared")) == ({}, True)
    whole.resume()
    assert both.wait().granted


def test_a_restore_keeps_a_pause(bench):
    sem = bench.semaphore()
    pause = sem.pause("1h", "two\nlines").pause
    status = sem.status()
    state, _ = recover(project(status, {}, 1), status.spec)
    bench.client.flushall()
    bench.k.driver.run(recovery.restore(bench.keys(), status.spec, {}, "cli", state))
    assert (sem.status().pause, is_granted(bench)) == (pause, False)


def test_a_restore_keeps_the_pauses_and_overrides_of_keys_apart(bench):
    whole = bench.semaphore(keyed=True, overrides={"other": 3})
    bench.k.semaphore("x", key="acme").pause("1h")
    bench.k.semaphore("x", key="other").acquire(2, holder="old")
    whole.pause()
    status = whole.status()
    shown = project(status, {}, 1, keys=whole.keys())
    bench.client.flushall()
    for row in shown["keys"]:
        keys, state = bench.keys(f"x/{row['key']}"), recover(row, status.spec)[0]
        bench.k.driver.run(recovery.restore(keys, status.spec, {}, "cli", state, within=status.epoch))
    state, losses = recover_keyed(shown, status.spec)
    bench.k.driver.run(recovery.restore(bench.keys(), status.spec, {}, "cli", state))
    assert (losses, is_granted(bench, "x/other")) == ("", False)
    whole.resume()
    assert [is_granted(bench, name) for name in ("x/acme", "x/other")] == [False, True]


def test_what_cannot_be_paused_is_refused(bench):
    for verb in ("pause", "resume"):
        for key in (None, "k"):
            with pytest.raises(NotFound, match="semaphore/missing does not exist"):
                getattr(bench.k.semaphore("missing", key=key), verb)()
    with pytest.raises(InvalidInput, match="0s has no effect"):
        bench.semaphore().pause(0)


@pytest.mark.parametrize("window", [None, "1m"])
def test_an_override_is_the_limit_of_exactly_its_key(bench, window):
    overrides = {"acme": 3, "a b=1": 2, "none": 0}
    whole = bench.semaphore(1, keyed=True, window=window, overrides=overrides)
    granted = {
        key: sum(bench.ask(holder, name=f"x/{key}").attempt().granted for holder in "pqrs")
        for key in (*overrides, "acm", "acme2", "b=1")
    }
    assert granted == {**overrides, "acm": 1, "acme2": 1, "b=1": 1}
    assert whole.define_spec(whole.status().spec).action == "unchanged"
    assert bench.k.semaphore("x", key="acme").status().spec.permits == 3


def test_a_changed_override_applies_at_the_next_use_of_its_key(bench):
    bench.semaphore(1, keyed=True)
    bench.ask("p", name="x/acme").attempt()
    waiter = bench.ask("q", name="x/acme")
    assert waiter.wait().code == Code.QUEUED
    bench.semaphore(1, keyed=True, overrides={"acme": 3})
    assert waiter.wait().granted
    assert bench.semaphore(1, keyed=True).status().spec.overrides == ()
    assert not is_granted(bench, "x/acme")


@pytest.mark.parametrize("has_cap,place", [(False, 25), (True, 4)])
def test_a_keyed_cap_lets_a_small_tenant_pass_a_large_one(fake, has_cap, place):
    """The figures of docs/recipes/fair-shares.md."""
    workers = fake.semaphore(4, "workers")
    fake.semaphore(2, "tenant", keyed=True, overrides={"acme": 3})
    tenants = {f"job-{number}": "acme" for number in range(24)} | {"small": "other"}
    requests = [
        fake.ask(holder, several={"workers": 1} | ({f"tenant/{tenant}": 1} if has_cap else {}))
        for holder, tenant in tenants.items()
    ]
    for request in requests:
        request.wait()
    for request in requests:
        request.leave()
    assert [event.holder for event in workers.events(500) if event.type == "granted"].index("small") + 1 == place


def test_digits_are_seconds_as_in_a_retry_after_header(bench):
    pause = bench.semaphore().pause("30").pause
    assert pause.until_ms - pause.since_ms == 30_000


@pytest.mark.parametrize("key,target", [(None, "x"), ("acme", "x/acme")])
def test_a_refusal_names_the_object_that_has_the_pause(bench, key, target):
    bench.semaphore(keyed=True)
    bench.k.semaphore("x", key=key).pause()
    with pytest.raises(WouldBlock) as refused:
        bench.k.semaphore("x", key="acme").acquire(timeout=0)
    assert f"koncli semaphore resume {target} -n {bench.k.namespace}," in refused.value.hint
