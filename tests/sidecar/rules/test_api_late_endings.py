"""The keeper repeats a request that ends a lease until Redis answers, and answers the container's own repetition."""

import pytest

from konductor_core.errors import AlreadyDone, NotHolder, Unavailable
from tests.sidecar.rules.api_keeper import keeper
from tests.sidecar.rules.sandbox import LOAD

__all__ = ["keeper"]

ONCE = "once/migrate"


def fail_in_an_outage(sandbox, keeper, name, *verbs):
    sandbox.server.connected = False
    for verb in verbs:
        with pytest.raises(Unavailable):
            keeper.post(name, verb)
    keeper.states()
    sandbox.server.connected = True


@pytest.mark.parametrize("is_restarted", [False, True], ids=["running", "restarted"])
@pytest.mark.parametrize("terms", [None, {}, {"ttl": "1h"}, {"renew": False}], ids=str)
def test_a_release_is_repeated(sandbox, keeper, terms, is_restarted):
    if terms is None:
        keeper.take_over(LOAD)
    else:
        keeper.acquire(LOAD, **terms)
    fail_in_an_outage(sandbox, keeper, LOAD, "release")
    if is_restarted:
        keeper.restart()
    assert keeper.states() == ([(LOAD, "released")] if terms is None else [])
    assert (sandbox.holders(), sandbox.losses) == ([], [])
    assert keeper.post(LOAD, "release")["outcome"] == "released"


def test_the_next_acquire_gets_a_new_lease_and_keeps_it(sandbox, keeper):
    first = keeper.acquire(LOAD, ttl="1h")
    fail_in_an_outage(sandbox, keeper, LOAD, "release")
    second = keeper.acquire(LOAD, ttl="1h")
    keeper.states()
    assert sandbox.lease().token == second["token"] > first["token"]
    keeper.post(LOAD, "release")
    with pytest.raises(NotHolder):
        keeper.post(LOAD, "release")


def test_a_release_that_is_still_pending_spares_the_lock_that_a_new_sandbox_has_acquired(sandbox, keeper):
    keeper.take_over(LOAD)
    keeper.pod_leases.takes_offers = True
    fail_in_an_outage(sandbox, keeper, LOAD, "release")
    sandbox.meanwhile = lambda: keeper.run(keeper.pod_leases._take_offer())
    sandbox.acquire(LOAD, hands_over=True)
    assert (keeper.states(), len(sandbox.holders()), sandbox.shown()) == ([(LOAD, "held")], 1, "held")


def test_a_failure_is_repeated_and_cannot_be_completed_then(sandbox, keeper):
    sandbox.k.once("migrate").define()
    keeper.post(ONCE, "begin")
    fail_in_an_outage(sandbox, keeper, ONCE, "fail")
    keeper.states()
    assert (sandbox.k.once("migrate").status().holders, keeper.post(ONCE, "fail")["phase"]) == ((), "Pending")
    with pytest.raises(NotHolder):
        keeper.post(ONCE, "complete")


def test_a_failure_after_an_unanswered_completion_lets_nobody_do_the_work_again(sandbox, keeper):
    sandbox.k.once("migrate").define()
    keeper.post(ONCE, "begin")
    fail_in_an_outage(sandbox, keeper, ONCE, "complete", "fail")
    with pytest.raises(AlreadyDone):
        keeper.post(ONCE, "begin")
