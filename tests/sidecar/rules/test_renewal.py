"""When the keeper starts to renew a lease in the background, and when it ends that."""

import pytest

from konductor_core.drivers.thread_runtime import watches
from konductor_core.flows.acquisition import leases
from konductor_core.handles import lease
from konductor_sidecar.init_end import end_init
from tests.sidecar.rules.keeping import _patient, keeping, lose, restarted  # noqa: F401 - a fixture
from tests.sidecar.rules.sandbox import GPU, LOAD, TTL
from tests.support.servers import PATIENCE

START_RENEWAL = lease.Lease._start_renewal
"""The real method, which the sandbox turns off."""


class Background:
    """The work of the threads that watch and renew leases. It runs in the test's thread, one turn at a time."""

    def __init__(self, sandbox, monkeypatch):
        self._sandbox, self._monkeypatch = sandbox, monkeypatch
        self._checks, self._threads = {}, []
        monkeypatch.setattr(lease.Lease, "_start_renewal", START_RENEWAL)
        for module in (lease, watches):
            monkeypatch.setattr(module, "poll", self._checks.__setitem__)
            monkeypatch.setattr(module, "spawn", self._spawn)

    def _spawn(self, work):
        self._threads.append(work)
        return True

    def turn(self):
        """Let half a TTL pass, do all work that is due, and return how many renewals were tried."""
        self._sandbox.advance(TTL / 2)
        calls, renew = [], leases._renewal

        def counted(*arguments):
            calls.append(arguments)
            return renew(*arguments)

        with self._monkeypatch.context() as patch:
            patch.setattr(leases, "_renewal", counted)
            self._do_due_work()
        return len(calls)

    def _do_due_work(self):
        while True:
            before = self._checks.copy()
            for check in before:
                if check() is None:
                    del self._checks[check]
            if not self._threads and self._checks == before:
                return
            while self._threads:
                self._threads.pop(0)()


@pytest.fixture
def background(sandbox, monkeypatch):
    return Background(sandbox, monkeypatch)


def assert_both_outlast_their_ttl(sandbox, background):
    assert [background.turn() for _ in range(4)] == [2] * 4
    assert sandbox.holders(LOAD) == sandbox.holders(GPU) == ["load-1"]


def test_renewal_starts_when_the_keeper_takes_the_grants_over(sandbox, background):
    sandbox.acquire(LOAD, GPU)
    assert background.turn() == 0
    restarted(sandbox)
    assert_both_outlast_their_ttl(sandbox, background)


def test_renewal_starts_when_a_running_keeper_takes_an_offer(sandbox, background):
    sandbox.meanwhile = restarted(sandbox, takes_offers=True).check
    sandbox.acquire(LOAD, GPU, hands_over=True)
    assert_both_outlast_their_ttl(sandbox, background)


def test_renewal_starts_again_for_a_lease_that_has_outlasted_an_outage(sandbox, background):
    pod_leases = keeping(sandbox, LOAD, GPU)
    lose(pod_leases, "Redis did not answer in time")
    assert background.turn() == 1
    pod_leases.check()
    assert_both_outlast_their_ttl(sandbox, background)


@pytest.mark.parametrize("end", ["stop", "app", "init"])
def test_renewal_ends_with_the_release(sandbox, background, end):
    pod_leases = keeping(sandbox, LOAD, GPU, releases_after_init=end == "init")
    pod_leases.check()
    assert background.turn() == 2
    if end == "stop":
        pod_leases.stop(PATIENCE)
    elif end == "app":
        pod_leases.app_has_exited = True
        pod_leases.check()
    else:
        end_init(unless_lost=True)
        pod_leases.check()
    assert (background.turn(), sandbox.holders(), sandbox.losses) == (0, [], [])


def test_renewal_ends_when_the_leases_are_left_to_the_controller(sandbox, background):
    """One more renewal would give the leases a TTL again, while an init container may still run."""
    pod_leases = keeping(sandbox, LOAD, GPU, init_grace_ms=600_000)
    assert background.turn() == 2
    pod_leases.stop(PATIENCE)
    assert background.turn() == 0
    assert [sandbox.lease(name).expires_ms for name in (LOAD, GPU)] == [None, None]


def test_renewal_ends_only_for_the_lease_that_it_finds_lost(sandbox, background):
    keeping(sandbox, LOAD, GPU)
    sandbox.k.semaphore("load").force_release("load-1")
    assert [background.turn() for _ in range(3)] == [2, 1, 1]
    assert (sandbox.losses, sandbox.shown(), sandbox.holders(GPU)) == ([(LOAD, leases.ENDED)], "lost", ["load-1"])
