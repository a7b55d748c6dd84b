"""A release by a holder's name ends exactly the caller's shares, and records it if the pod gives up its own."""

from types import SimpleNamespace

import pytest

from konductor_core.errors import LeaseLost, NotFound, NotHolder
from konductor_core.flows.acquisition import permits
from konductor_core.flows.acquisition.permits import ReleasedByPod, Releaser
from konductor_core.flows.acquisition.requests import AcquireRequest
from konductor_core.flows.maintenance import presence, reclaiming
from konductor_core.values.members import member_name
from konductor_core.values.process import Owner

POD, OTHER_POD, HOST = Owner("web-0", "uid-1", "node"), Owner("web-1", "uid-2", "node"), Owner()
SCRIPT = SimpleNamespace(describe_keeper=lambda _: "")
"""A script that no other script keeps from releasing."""
ACCOMMODATING = SimpleNamespace(gives_way=lambda _: False)
PARTIES = {
    "pod": (POD, ""),
    "other-pod": (OTHER_POD, ""),
    "script": (POD, "script-1.7-7-7.app:1.7"),
    "exec": (POD, "ab12.8-8-8.app:1/cd34"),
    "host": (HOST, ""),
    "host-script": (HOST, "script-1.7-7-7..7"),
    "host-exec": (HOST, "ab12.8-8-8./cd34"),
}


def member(party):
    return member_name(*PARTIES[party])


def join(bench, *parties):
    """Let the parties acquire under one holder name, and return the token."""
    for party in parties:
        owner, client = PARTIES[party]
        request = AcquireRequest((bench.keys(),), (1,), "h", owner, client=client, sharing=ACCOMMODATING)
        (lease,) = bench.k.driver.run(permits.acquire(request, 0))
    return lease.token


def sharers(semaphore):
    members = {(user.uid, user.client) for lease in semaphore.status().holders for user in lease.users}
    return [party for party, (owner, client) in PARTIES.items() if (owner.uid, client) in members]


def release(bench, by, token=None):
    try:
        return bench.k.driver.run(permits.release(bench.keys(), "h", token, by=by))
    except NotHolder as error:
        assert ("koncli exec" if by.scope == "share" else "--holder h") in error.hint  # noqa: PT017 - a refusal is one of the outcomes
        return "refused"


def renew(bench, party, token):
    flow = permits.renew(bench.keys(), "h", token, None, member=member(party), ends_with_pod=party.endswith("pod"))
    return bench.k.driver.run(flow)


def released_token(bench, owner=POD):
    return bench.k.driver.run(reclaiming.released_token(bench.keys(), "h", owner.uid))


@pytest.mark.parametrize(
    "parties, by, outcome, remaining",
    [
        # A script under a default holder.
        ("pod", Releaser(POD, "own", SCRIPT), "released", ""),
        ("script", Releaser(POD, "own", SCRIPT), "released", ""),
        ("pod script", Releaser(POD, "own", SCRIPT), "left", "pod"),
        ("script pod", Releaser(POD, "own", SCRIPT), "left", "pod"),
        ("pod exec", Releaser(POD, "own", SCRIPT), "refused", "pod exec"),
        # Within `koncli exec`.
        ("exec", Releaser(POD, "share", SCRIPT), "refused", "exec"),
        ("exec script", Releaser(POD, "share", SCRIPT), "left", "exec"),
        ("host-exec host-script", Releaser(HOST, "share", SCRIPT), "left", "host-exec"),
        ("host-exec", Releaser(HOST, "share"), "refused", "host-exec"),
        ("host-exec host", Releaser(HOST, "share"), "left", "host-exec"),
        # The library, and koncli under KONDUCTOR_HOLDER.
        ("pod", Releaser(POD, "own"), "released", ""),
        ("pod script", Releaser(POD, "own"), "released", ""),
        ("pod other-pod", Releaser(POD, "own"), "left", "other-pod"),
        ("pod exec", Releaser(POD, "own"), "left", "exec"),
        ("host", Releaser(POD, "own"), "released", ""),
        ("host-exec host", Releaser(HOST, "own"), "released", ""),
        ("other-pod exec", Releaser(POD, "own"), "refused", "other-pod exec"),
        # A handle of the library that has tried to acquire.
        ("pod", Releaser(POD, "taker"), "refused", "pod"),
        ("pod exec", Releaser(POD, "taker", member=member("exec")), "left", "pod"),
        ("script", Releaser(POD, "taker"), "released", ""),
        # With the holder's name.
        ("pod other-pod script", Releaser(POD), "released", ""),
        # A late call.
        ("pod other-pod", Releaser(POD, "retry"), "left", "other-pod"),
        ("host", Releaser(HOST, "retry"), "released", ""),
        ("host host", Releaser(HOST, "retry"), "refused", "host"),
    ],
)
def test_what_a_release_ends(bench, parties, by, outcome, remaining):
    semaphore = bench.semaphore(2)
    token = join(bench, *parties.split())
    assert (release(bench, by), sharers(semaphore)) == (outcome, remaining.split())
    has_pod_released = "pod" in parties.split() and "pod" not in remaining.split()
    assert (released_token(bench), released_token(bench, OTHER_POD)) == (token if has_pod_released else 0, 0)


@pytest.mark.parametrize(
    "caller, other, by",
    [
        ("script", "pod", Releaser(POD, "own", SCRIPT)),
        ("pod", "other-pod", Releaser(POD, "own")),
        ("pod", "host-exec", Releaser(POD, "own")),
    ],
)
def test_a_second_unlock_ends_nothing(bench, caller, other, by):
    semaphore = bench.semaphore(1)
    join(bench, other, caller)
    outcomes = [release(bench, by) for _ in range(2)]
    assert (outcomes, sharers(semaphore)) == (["left", "refused"], [other])


def test_no_renewal_adds_a_script_again_even_after_its_release_is_forgotten(bench):
    semaphore = bench.semaphore(1)
    token = join(bench, "host-exec", "host-script")
    renew(bench, "host-script", token)
    release(bench, Releaser(HOST, "share", SCRIPT))
    bench.client.delete(*bench.client.keys("*:did:*"))
    with pytest.raises(LeaseLost):
        renew(bench, "host-script", token)
    assert sharers(semaphore) == ["host-exec"]


@pytest.mark.parametrize("parties", ["pod", "pod other-pod"])
def test_the_sidecar_learns_of_its_pods_release(bench, parties):
    semaphore = bench.semaphore(1)
    token = join(bench, *parties.split())
    namespace = bench.keys().namespace
    assert not bench.k.driver.run(presence.show(namespace, POD.uid))
    release(bench, Releaser(POD, "own"))
    assert [bench.k.driver.run(presence.show(namespace, POD.uid)) for _ in range(2)] == [True, False]
    with pytest.raises(ReleasedByPod):
        renew(bench, "pod", token)
    assert bench.k.driver.run(permits.release(bench.keys(), "h", token, member=member("pod"))) == "released"
    assert sharers(semaphore) == parties.split()[1:]


@pytest.mark.parametrize("by", [None, Releaser(HOST), Releaser(OTHER_POD), Releaser(OTHER_POD, "own", SCRIPT)])
def test_a_release_from_outside_the_pod_is_a_loss_that_no_later_release_undoes(bench, by):
    bench.semaphore(1)
    token = join(bench, "pod")
    assert [release(bench, by), release(bench, Releaser(POD, "own"))] == ["released", "not-held"]
    with pytest.raises(LeaseLost) as raised:
        renew(bench, "pod", token)
    assert (raised.type, released_token(bench)) == (LeaseLost, 0)


@pytest.mark.parametrize("parties", ["pod", "pod other-pod"])
def test_a_pod_that_has_acquired_again_can_lose_its_lease(bench, parties):
    bench.semaphore(1)
    join(bench, *parties.split())
    release(bench, Releaser(POD, "own"))
    token = join(bench, "pod")
    renew(bench, "pod", token)
    release(bench, None)
    with pytest.raises(LeaseLost) as raised:
        renew(bench, "pod", token)
    assert (raised.type, released_token(bench)) == (LeaseLost, 0)


@pytest.mark.parametrize("by, is_recorded", [(Releaser(POD, "own"), True), (Releaser(POD, "own", SCRIPT), False)])
def test_while_the_object_is_missing_a_script_is_not_taken_for_its_pod(bench, by, is_recorded):
    with pytest.raises(NotFound):
        release(bench, by)
    assert bool(released_token(bench)) == is_recorded
