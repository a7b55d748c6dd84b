"""When a keeper that serves the API starts and ends renewal. Its real tasks run, in virtual time."""

import json

import pytest

from konductor_core.errors import LeaseLost, NotHolder, Unavailable
from konductor_core.flows.acquisition import leases
from konductor_sidecar.init_end import end_init
from tests.sidecar.rules.api_keeper import keeper
from tests.sidecar.rules.keeping import reports
from tests.sidecar.rules.sandbox import GPU, LOAD, TTL
from tests.support.servers import PATIENCE

__all__ = ["keeper"]


def test_renewal_starts_when_the_keeper_takes_the_grants_over(sandbox, keeper):
    keeper.take_over(LOAD, GPU)
    assert keeper.renewed() == {LOAD, GPU}
    assert sandbox.holders(LOAD) == sandbox.holders(GPU) == ["load-1"]


def test_renewal_starts_only_for_the_request_that_asks_for_it(sandbox, keeper):
    keeper.acquire(LOAD, renew=False)
    keeper.acquire(GPU)
    assert keeper.renewed() == {GPU}
    assert (len(sandbox.holders(LOAD)), len(sandbox.holders(GPU))) == (0, 1)


@pytest.mark.parametrize("requests", [1, 2])
def test_renewal_ends_only_for_the_lease_that_a_container_releases(sandbox, keeper, requests):
    keeper.acquire(GPU)
    for _ in range(requests):
        keeper.acquire(LOAD)
    assert keeper.renewed() == {LOAD, GPU}
    keeper.post(LOAD, "release")
    assert (keeper.renewed(), sandbox.holders(LOAD), sandbox.losses) == ({GPU}, [], [])


@pytest.mark.parametrize("end", ["stop", "app", "init"])
def test_renewal_ends_when_the_keeper_releases_everything(sandbox, keeper, end):
    keeper.pod_leases.releases_after_init = end == "init"
    keeper.take_over(LOAD)
    keeper.acquire(GPU)
    assert keeper.renewed() == {LOAD, GPU}
    if end == "stop":
        keeper.run(keeper.pod_leases.stop(PATIENCE))
    elif end == "app":
        keeper.pod_leases.app_has_exited = True
        keeper.run(keeper.pod_leases.check())
    else:
        end_init(unless_lost=True)
        keeper.run(keeper.pod_leases.check())
    assert sandbox.holders(LOAD) == sandbox.holders(GPU) == []
    assert (keeper.renewed(), sandbox.losses) == (set(), [])


def test_renewal_ends_when_the_leases_are_left_to_the_controller(sandbox, keeper):
    """One more renewal would give the leases a TTL again, while an init container may still run."""
    keeper.pod_leases.init_grace_ms = 600_000
    keeper.take_over(LOAD, GPU)
    keeper.run(keeper.pod_leases.stop(PATIENCE))
    assert keeper.renewed() == set()
    assert [sandbox.lease(name).expires_ms for name in (LOAD, GPU)] == [None, None]


def test_renewal_ends_only_for_the_lease_that_it_finds_lost(sandbox, keeper):
    keeper.take_over(LOAD, GPU)
    sandbox.k.semaphore("load").force_release("load-1")
    assert keeper.renewed() == {LOAD, GPU}
    assert keeper.renewed() == {GPU}
    assert (sandbox.losses, sandbox.shown(), sandbox.holders(GPU)) == ([(LOAD, leases.ENDED)], "lost", ["load-1"])


@pytest.mark.parametrize("verb", ["renew", "acquire"])
def test_the_keeper_reacts_to_a_loss_that_a_request_finds_first(sandbox, keeper, verb):
    keeper.take_over(LOAD, GPU)
    keeper.renewed()
    token = sandbox.lease().token
    sandbox.k.semaphore("load").force_release("load-1")
    with pytest.raises(LeaseLost):
        keeper.post(LOAD, verb, holder="load-1")
    assert keeper.states() == [(GPU, "held"), (LOAD, "lost")]
    assert (sandbox.losses, sandbox.shown(), sandbox.holders()) == ([(LOAD, leases.ENDED)], "lost", [])
    assert [report[:2] for report in reports(sandbox)] == [("load-1", token)]
    assert keeper.renewed() == {GPU}


@pytest.mark.parametrize("verb", ["renew", "acquire"])
@pytest.mark.parametrize("renew, losses", [(True, [(LOAD, leases.ENDED)]), (False, [])])
def test_a_holder_acquires_again_once_it_has_learnt_of_its_loss(sandbox, keeper, verb, renew, losses):
    first = keeper.acquire(LOAD, renew=renew)
    sandbox.k.semaphore("load").force_release("worker")
    fields = {"renew": renew} if verb == "acquire" else {}
    with pytest.raises(LeaseLost):
        keeper.post(LOAD, verb, holder="worker", **fields)
    assert sandbox.holders() == []
    assert keeper.acquire(LOAD, renew=renew)["token"] > first["token"]
    assert keeper.states() == [(LOAD, "lost"), (LOAD, "held")]
    assert (sandbox.holders(), sandbox.losses) == (["worker"], losses)


def test_a_renewal_that_crosses_the_pods_own_release_is_no_loss(sandbox, keeper):
    keeper.acquire(LOAD)
    keeper.run(keeper.pod_leases.held[0].lease.release())  # Redis has released it, and the ledger awaits the reply
    with pytest.raises(LeaseLost):
        keeper.post(LOAD, "renew")
    assert sandbox.losses == []


@pytest.mark.parametrize("first, second", [(False, True), (True, False)])
def test_a_lease_is_renewed_once_any_request_of_its_holder_has_asked_for_that(sandbox, keeper, first, second):
    token = keeper.acquire(LOAD, renew=first)["token"]
    keeper.acquire(LOAD, renew=second)
    assert keeper.renewed() == {LOAD}
    assert (sandbox.lease().token, keeper.states()) == (token, [(LOAD, "held")])
    keeper.post(LOAD, "release")
    assert (keeper.renewed(), sandbox.holders(), sandbox.losses) == (set(), [], [])


def test_a_second_request_without_the_field_leaves_renewal_to_the_program(sandbox, keeper):
    """A program that renews by itself relies on the expiry in case that it hangs."""
    keeper.acquire(LOAD, renew=False)
    keeper.acquire(LOAD)
    assert (keeper.renewed(), sandbox.holders(), sandbox.losses) == (set(), [], [])


def test_an_expired_lease_is_listed_as_lost_before_the_next_check(sandbox, keeper):
    first = keeper.acquire(LOAD, renew=False)
    sandbox.advance(TTL - 1)
    assert keeper.listed() == [(LOAD, "held")]
    sandbox.advance(1)
    sandbox.k.semaphore("load").acquire(timeout=0).release()
    assert keeper.listed() == [(LOAD, "lost")]
    with pytest.raises(NotHolder):
        keeper.post(LOAD, "renew")
    assert keeper.acquire(LOAD)["token"] > first["token"]
    assert (keeper.listed(), sandbox.losses) == ([(LOAD, "lost"), (LOAD, "held")], [])


def test_a_lease_whose_release_has_failed_is_listed_as_lost_once_it_has_expired(sandbox, keeper):
    keeper.acquire(LOAD)
    sandbox.server.connected = False
    with pytest.raises(Unavailable):
        keeper.post(LOAD, "release")
    sandbox.server.connected = True
    assert (keeper.renewed(), keeper.listed()) == (set(), [(LOAD, "lost")])


def test_a_renewal_whose_reply_comes_after_the_expiry_keeps_the_lease(sandbox, keeper, monkeypatch):
    keeper.acquire(LOAD, renew=False)
    sandbox.advance(TTL - 1)
    renewal = leases._renewal

    def answered_late(*arguments):
        renewed = yield from renewal(*arguments)
        sandbox.advance(2)
        assert keeper.listed() == [(LOAD, "lost")]
        return renewed

    monkeypatch.setattr(leases, "_renewal", answered_late)
    keeper.post(LOAD, "renew")
    assert (keeper.listed(), sandbox.holders()) == ([(LOAD, "held")], ["worker"])


def test_a_restarted_keeper_renews_only_what_its_predecessor_renewed(sandbox, keeper):
    keeper.acquire(LOAD, renew=False)
    keeper.acquire(GPU)
    expiry = sandbox.lease().expires_ms
    for _ in range(2):
        sandbox.advance(1)
        keeper.restart()
    assert (sandbox.lease().expires_ms, keeper.listed()) == (expiry, [(LOAD, "held"), (GPU, "held")])
    assert keeper.renewed() == {GPU}
    assert (sandbox.holders(), keeper.listed(), sandbox.losses) == ([], [(LOAD, "lost"), (GPU, "held")], [])


@pytest.mark.parametrize("ttl", [5, 100])
def test_a_restarted_keeper_continues_from_the_programs_last_renewal(sandbox, keeper, ttl):
    keeper.acquire(LOAD, renew=False)
    keeper.post(LOAD, "renew", ttl=f"{ttl}s")
    keeper.restart()
    sandbox.advance(ttl - 1)
    assert keeper.listed() == [(LOAD, "held")]
    sandbox.advance(1)
    assert keeper.listed() == [(LOAD, "lost")]


def test_a_program_renews_and_turns_renewal_on_after_a_restart(sandbox, keeper):
    token = keeper.acquire(LOAD, renew=False)["token"]
    keeper.restart()
    assert keeper.post(LOAD, "renew")["token"] == token
    keeper.acquire(LOAD, renew=True)
    assert keeper.renewed() == {LOAD}
    keeper.restart()
    assert (keeper.renewed(), sandbox.lease().token) == ({LOAD}, token)


def test_a_stored_lease_without_the_field_renewing_is_renewed(sandbox, keeper):
    keeper.acquire(LOAD)
    (stored,) = json.loads(sandbox.volume.read("leases.json"))
    assert stored.pop("renewing") is True
    sandbox.volume.write(json.dumps([stored]), "leases.json")
    keeper.restart()
    assert keeper.renewed() == {LOAD}
