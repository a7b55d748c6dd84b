"""The keeper takes a release by a container of its pod for an early release, and any other end for a loss."""

import pytest

from konductor_core.flows.acquisition.leases import ENDED
from konductor_core.settings.config import Settings
from konductor_sidecar._sync.pod_leases import IDLE_INTERVAL, MAX_INTERVAL
from konductor_sidecar.keeper import RELEASE_TIMEOUT
from tests.sidecar.rules.keeping import _patient, keeping, lose, reports, restarted  # noqa: F401 - a fixture
from tests.sidecar.rules.sandbox import GPU, LOAD


def release(sandbox):
    """Release as an app with the library does."""
    assert sandbox.client(settings=Settings.load()).semaphore("load").release() == "released"


def next_check(sandbox, pod_leases):
    sandbox.advance(MAX_INTERVAL)
    pod_leases.check()


def restart(sandbox, _pod_leases):
    restarted(sandbox).check()


def stop(_sandbox, pod_leases):
    pod_leases.stop(RELEASE_TIMEOUT * 10)


def doubt(_sandbox, pod_leases):
    lose(pod_leases, "its TTL passed before it could be renewed")
    pod_leases.settle_losses()


@pytest.mark.parametrize("notice", [next_check, restart, stop, doubt])
def test_however_the_keeper_notices_the_release_it_is_no_loss(sandbox, notice):
    pod_leases = keeping(sandbox, LOAD, GPU)
    pod_leases.check()
    release(sandbox)
    notice(sandbox, pod_leases)
    assert (sandbox.shown(), sandbox.losses, reports(sandbox), sandbox.holders()) == ("released", [], [], [])
    assert [grant.object for grant in sandbox.volume.read_grants()] == ([] if notice is stop else [GPU])


def test_after_the_release_the_keeper_no_longer_polls_for_a_hand_over(sandbox):
    pod_leases = keeping(sandbox, takes_offers=True)
    pod_leases.check()
    release(sandbox)
    next_check(sandbox, pod_leases)
    assert pod_leases.interval == IDLE_INTERVAL


def test_a_forced_release_of_another_lock_stays_a_loss(sandbox):
    pod_leases = keeping(sandbox, LOAD, GPU)
    pod_leases.check()
    sandbox.k.semaphore("gpu").force_release(sandbox.lease(GPU).holder)
    release(sandbox)
    next_check(sandbox, pod_leases)
    assert (sandbox.shown(), sandbox.shown(name=GPU), sandbox.losses) == ("released", "lost", [(GPU, ENDED)])
