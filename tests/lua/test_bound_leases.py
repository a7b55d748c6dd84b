"""A lease is bound only to the pod that has it, and only the controller's release ends it."""

import pytest

from konductor_core import KonductorError
from konductor_core.flows.acquisition import binding
from konductor_core.flows.acquisition.permits import release_call
from konductor_core.flows.maintenance import reclaiming, restore
from konductor_core.flows.protocol import objects
from konductor_core.models import SemaphoreSpec
from konductor_core.storage.reply_codes import Code
from konductor_core.values.durations import HOUR
from konductor_core.values.members import JobStamp
from konductor_core.values.process import Owner
from tests.lua.conflicts import mutex_with, of_job
from tests.lua.parked import TTL, Parked

GRACE = 40_000


def bind(pod, *, uid=None):
    owner, request = Owner(pod.pod, uid or pod.uid, installation="blue"), pod.request
    return pod.bench.k.driver.run(binding.bind(request.objects, request.holder, owner, GRACE, request.request))


def granted(bench, name="p", several=None, **terms):
    pod = Parked(bench, name, several, **terms)
    pod.ask()
    assert pod.standing.state == Code.GRANTED
    return pod


def ends(bench, name="x"):
    """Return for each holder whether its lease expires."""
    status = bench.k.semaphore(name).status()
    return {lease.holder: "expires" if lease.expires_ms else "bound" for lease in status.holders}


# ---- binding


def test_bound_leases_keep_their_tokens_and_slots_and_never_expire(bench):
    bench.semaphore(2)
    bench.k.semaphore("y").define(slots=["a", "b"])
    pod = granted(bench, several={"x": 1, "y": 2})
    leases = bind(pod)
    bench.clock.advance(100 * TTL)
    held = [bench.k.semaphore(name).status().holders[0] for name in "xy"]
    assert [(lease.token, lease.slots) for lease in leases] == [(held[0].token, ()), (held[1].token, ("a", "b"))]
    assert [(lease.expires_ms, lease.pending, lease.grace_ms) for lease in held] == [(None, False, GRACE)] * 2
    assert [lease.token for lease in bind(pod)] == [lease.token for lease in leases]


def test_a_waiter_is_not_bound_and_keeps_its_place(bench):
    bench.semaphore()
    bench.ask("rival").wait()
    pod = Parked(bench, "p")
    pod.ask()
    assert (bind(pod), ends(bench), bench.waiters()) == ([], {"rival": "expires"}, ["p"])


@pytest.mark.parametrize("is_defined", [True, False])
def test_binding_grants_nothing(bench, is_defined):
    if is_defined:
        bench.semaphore()
    assert bind(Parked(bench, "p")) == []
    assert not bench.client.exists(f"{bench.keys().meta}:leases")


def test_an_expired_grant_is_not_revived(bench):
    bench.semaphore()
    pod = granted(bench)
    bench.clock.advance(100 * TTL)
    assert (bind(pod), ends(bench)) == ([], {})


def test_the_lease_of_another_pod_with_the_same_holder_is_not_bound(bench):
    bench.semaphore()
    assert (bind(granted(bench), uid="uid-successor"), ends(bench)) == ([], {"p": "expires"})


@pytest.mark.parametrize("lost, kept", ["xy", "yx"])
def test_no_lease_is_bound_if_one_is_lost(bench, lost, kept):
    for name in "xy":
        bench.semaphore(name=name)
    pod = granted(bench, several={"x": 1, "y": 1})
    bench.k.semaphore(lost).force_release("p")
    assert (bind(pod), ends(bench, kept)) == ([], {"p": "expires"})


@pytest.mark.parametrize("is_confirmed", [False, True])
def test_a_grant_that_replace_has_asked_to_stop_is_bound_only_if_the_pod_may_already_run(bench, is_confirmed):
    mutex_with(bench, "Replace")
    rival = of_job(bench, 0)
    rival.wait()
    pod = Parked(bench, "p", job=JobStamp("job1", 1_700_000_001_000))
    pod.ask()
    rival.leave()
    if is_confirmed:
        assert bind(pod)
    of_job(bench, 2).wait()
    assert bool(bind(pod)) == is_confirmed


def test_a_start_in_a_window_is_not_bound_and_counts_from_now(bench):
    bench.semaphore(window="20s")
    pod = granted(bench)
    bench.clock.advance(10_000)
    assert bind(pod)
    bench.clock.advance(15_000)
    assert not bench.ask("early").attempt().granted
    bench.clock.advance(10_000)
    assert bench.ask("next").attempt().granted


@pytest.mark.parametrize(
    "grace, locks, reason",
    [
        (0, ["semaphore/x"], "grace must be a whole number"),
        ("soon", ["semaphore/x"], "grace must be a whole number"),
        (GRACE, [f"semaphore/x{number}" for number in range(1_000)], "a request may name"),
    ],
    ids=["no grace period", "no number", "too many objects"],
)
def test_bad_arguments_bind_nothing(bench, grace, locks, reason):
    bench.semaphore()
    request = granted(bench).request
    with pytest.raises(KonductorError, match=reason):
        bench.fcall("permit_bind", request.key, "p", request.member, request.request, grace, "blue", *locks)
    assert ends(bench) == {"p": "expires"}


# ---- the end


def test_the_cancellation_of_its_request_does_not_end_a_bound_lease(bench):
    bench.semaphore()
    pod = granted(bench)
    bind(pod)
    bench.k.driver.run(reclaiming.abandon(bench.keys(), "p", pod.request.request))
    assert ends(bench) == {"p": "bound"}


def test_a_later_pod_of_the_same_name_does_not_take_over_a_bound_lease(bench):
    bench.semaphore()
    bind(granted(bench))
    successor = Parked(bench, "p", uid="uid-successor")
    assert (successor.ask() == Code.GRANTED, bind(successor)) == (False, [])
    assert [lease.uid for lease in bench.k.semaphore("x").status().holders] == ["uid-p"]


def test_the_controller_releases_a_bound_lease_only_with_its_token_and_its_pod(bench):
    bench.semaphore()
    ((token, *_),) = bind(granted(bench))
    attempts = ((token + 1, "uid-p"), (token, "uid-successor"), (token, ""), (token, "uid-p"))
    released = [bench.k.driver.run(reclaiming.reclaim(bench.keys(), "p", *attempt)) for attempt in attempts]
    assert (released, ends(bench)) == ([False, False, False, True], {})


# ---- an object that begins with the leases of running pods


def recorded(bench, name="x", **changes):
    lease = {"object": bench.keys(name).id, "holder": "p", "pod": "p", "uid": "uid-p", "permits": 1, "token": 7}
    lease |= {"since": bench.clock.now_ms() - HOUR, "ttl": 0, "grace": GRACE, **changes}
    return {field: value for field, value in lease.items() if value is not None}


def define(bench, spec, *leases):
    bench.k.driver.run(objects.define(bench.keys(), spec, {}, "cli", leases))


def restored(bench, spec, *leases):
    state = restore.RecoveredState({"epoch": 1, "created": 1}, {"bound": list(leases)})
    bench.k.driver.run(restore.restore(bench.keys(), spec, {}, "cli", state))


@pytest.mark.parametrize("create", [define, restored])
def test_a_new_object_has_the_leases_of_running_pods(bench, create):
    create(bench, SemaphoreSpec(permits=1), recorded(bench))
    assert (ends(bench), bench.ask("eager").attempt().granted) == ({"p": "bound"}, False)


@pytest.mark.parametrize("create", [define, restored])
@pytest.mark.parametrize("flaw", [{"holder": None}, {"token": None}, {"since": None}, {"ttl": None}, {"permits": 0}])
def test_an_incomplete_lease_is_refused_before_the_first_write(bench, create, flaw):
    with pytest.raises(KonductorError, match="a lease must have"):
        create(bench, SemaphoreSpec(permits=2), recorded(bench, holder="whole"), recorded(bench, **flaw))
    assert bench.all_keys() == []


@pytest.mark.parametrize(
    "spec, name",
    [({"window_ms": HOUR}, "x"), ({}, "y"), ({}, "x/eu"), ({"keyed": True}, "y/eu")],
    ids=["a window", "another object", "no longer keyed", "a key of another object"],
)
def test_a_lease_that_does_not_fit_the_new_object_is_left_out(bench, spec, name):
    define(bench, SemaphoreSpec(permits=1, **spec), recorded(bench, name))
    assert [key for key in bench.all_keys() if ":lease" in key] == []


def test_an_object_that_exists_gets_no_lease_back(bench):
    bench.semaphore()
    define(bench, SemaphoreSpec(permits=2), recorded(bench))
    assert ends(bench) == {}


def test_a_lease_that_was_released_while_its_object_was_missing_does_not_return(bench):
    lease = recorded(bench)
    bench.run(release_call(bench.keys(), "p", lease["token"]))
    define(bench, SemaphoreSpec(permits=1), lease)
    assert ends(bench) == {}
