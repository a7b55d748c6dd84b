"""koncli awaits its last call, in whatever order its two threads run."""

from unittest.mock import Mock

import pytest

from koncli.app import App
from koncli.execution.release import RELEASED, TIMEOUT, Completion, Release
from koncli.execution.supervisor import Ended
from konductor_core import Unavailable
from konductor_core.flows.acquisition.release_retries import ReleaseRetry


def seconds_awaited(final):
    """Return the timeout of the wait for a thread that gets Redis' answer before that wait begins."""
    final._thread = Mock(start=final._run)
    final.perform(App())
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


def perform_without_first_answer(leases, monkeypatch):
    """Return a release whose first call has got no answer, and whose retry has."""
    monkeypatch.setattr(leases, "release", Mock(side_effect=Unavailable("cannot reach Redis", passing=True)))
    leases[0]._retry = ReleaseRetry(leases[0]._state, [], "", now=0.0)
    release = Release(leases)
    release.perform(App())
    return release


def test_a_retry_that_finds_nothing_held_reports_no_loss(cli, leases, monkeypatch):
    cli.k.mutex("m").force_release(leases[0].holder)
    release = perform_without_first_answer(leases, monkeypatch)
    assert (release.lost, release.outcome) == (False, RELEASED)


def test_a_refused_retry_is_not_reported_as_an_outage(cli, leases, monkeypatch, capsys):
    cli.k.as_pod().mutex("m").lock(holder=leases[0].holder)
    perform_without_first_answer(leases, monkeypatch)
    errors = capsys.readouterr().err
    assert "could not be released (Redis has refused a late release" in errors
    assert "cannot reach" not in errors


def test_a_release_after_the_deadline_is_awaited(leases):
    leases[0]._state.deadline = 0
    assert seconds_awaited(Release(leases)) > 0


def test_a_completion_is_awaited_for_the_rest_of_the_lease(cli):
    cli.k.once("o").define(ttl="1h")
    completion = Completion(cli.k.once("o").begin(), None)
    completion.ended = Ended(code=0, signal=None)
    assert seconds_awaited(completion) > TIMEOUT
