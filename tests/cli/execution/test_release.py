"""koncli awaits its last call, in whatever order its two threads run."""

from unittest.mock import Mock

import pytest

from koncli.execution.keeper import Ended
from koncli.execution.release import TIMEOUT, Completion, Release


def seconds_awaited(final):
    """Return the timeout of the wait for a thread that gets Redis' answer before that wait begins."""
    final._thread = Mock(start=final._run)
    final.perform()
    return final._thread.join.call_args.args[0]


@pytest.fixture
def leases(cli):
    cli.k.mutex("m").define(ttl="1h")
    return cli.k.acquire_all({"mutex/m": 1})


def test_a_release_that_finds_the_lease_lost_is_awaited(cli, leases):
    cli.k.mutex("m").force_release(leases[0].holder)
    assert seconds_awaited(Release(leases)) == TIMEOUT


@pytest.mark.parametrize("call_timeout, seconds", [(0.2, TIMEOUT), (90.0, 90.0), (float("inf"), TIMEOUT)])
def test_a_release_is_awaited_for_as_long_as_a_call_may_take(cli, leases, call_timeout, seconds):
    cli.k.driver.call_timeout = call_timeout
    assert seconds_awaited(Release(leases)) == seconds


def test_a_release_after_the_deadline_is_awaited(leases):
    leases[0]._hold.deadline = 0
    assert seconds_awaited(Release(leases)) > 0


def test_a_completion_is_awaited_for_the_rest_of_the_lease(cli):
    cli.k.once("o").define(ttl="1h")
    completion = Completion(cli.k.once("o").begin(), None)
    completion.ended = Ended(code=0, signal=None)
    assert seconds_awaited(completion) > TIMEOUT
