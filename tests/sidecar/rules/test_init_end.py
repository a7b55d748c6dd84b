"""The keeper of a pod whose init containers run under its leases."""

import pytest

from konductor_core import LeaseLost
from konductor_core.errors import Unavailable
from konductor_core.flows.acquisition import binding
from konductor_sidecar.init_end import end_init
from tests.sidecar.rules.keeping import _patient, keeping, lose, reports, restarted  # noqa: F401 - a fixture
from tests.sidecar.rules.sandbox import GPU, LOAD, TTL
from tests.sidecar.running import UID
from tests.support.servers import PATIENCE
from tests.webhook.commands import parsed
from tests.webhook.pods import container, injected, named

MIGRATING = {"init_grace_ms": 600_000, "releases_after_init": True, "takes_offers": True}


@pytest.mark.parametrize("is_restarted", [False, True])
def test_all_leases_are_released_after_the_init_containers(sandbox, is_restarted):
    pod_leases = keeping(sandbox, LOAD, GPU, **MIGRATING)
    pod_leases.check()
    assert sandbox.holders() == ["load-1"]
    end_init(unless_lost=True)
    (restarted(sandbox, **MIGRATING) if is_restarted else pod_leases).check()
    assert (sandbox.holders(), sandbox.holders(GPU), sandbox.shown()) == ([], [], "released")


def test_a_keeper_that_stops_during_an_init_container_leaves_leases_that_do_not_expire(sandbox):
    keeping(sandbox, LOAD, GPU, **MIGRATING).stop(PATIENCE)
    sandbox.advance(100 * TTL)
    assert [(sandbox.lease(name).expires_ms, sandbox.lease(name).grace_ms) for name in (LOAD, GPU)] == [
        (None, 600_000)
    ] * 2


@pytest.mark.parametrize(
    "covered, has_migrated, holders", [("migrate", False, ["load-1"]), ("migrate", True, []), ("*", True, ["load-1"])]
)
def test_the_keeper_that_the_webhook_adds_holds_while_a_covered_container_may_run(
    sandbox, covered, has_migrated, holders
):
    pod = injected({"acquire-semaphore": "load", "acquire-for": covered}, initContainers=[container("migrate")])
    _, asked = parsed(named(pod, "konductor-keeper"))
    pod_leases = keeping(sandbox)
    asked.args[0].assign(pod_leases, UID, pod_leases.wake)
    if has_migrated:
        end_init(unless_lost=True)
        pod_leases.check()
    else:
        pod_leases.stop(PATIENCE)  # the pod is deleted
    assert sandbox.holders() == holders


def test_a_stopping_keeper_tries_again_until_redis_answers(sandbox, monkeypatch):
    def fails_once(*_):
        monkeypatch.setattr(binding, "bind", bind)
        raise Unavailable("Redis is away")

    pod_leases, bind = keeping(sandbox, **MIGRATING), binding.bind
    monkeypatch.setattr(binding, "bind", fails_once)
    monkeypatch.setattr(binding, "RETRY", 0.0)
    pod_leases.stop(PATIENCE)
    assert sandbox.lease().expires_ms is None


def test_a_shared_lease_outlasts_its_other_members_then(sandbox):
    sandbox.k.semaphore("load").acquire(holder="load-1")
    keeping(sandbox, **MIGRATING).stop(PATIENCE)
    sandbox.advance(100 * TTL)
    assert [member.pod for member in sandbox.lease().users] == ["load-1"]


def test_a_keeper_that_is_restarted_after_sigterm_gives_the_lease_its_ttl_back(sandbox):
    keeping(sandbox, **MIGRATING).stop(PATIENCE)
    restarted(sandbox, **MIGRATING)
    assert sandbox.lease().ttl_ms == TTL * 1000


def test_a_lease_that_also_covers_the_app_is_released_when_the_keeper_stops(sandbox):
    pod_leases = keeping(sandbox, init_grace_ms=30_000)
    end_init(unless_lost=True)
    pod_leases.check()
    assert sandbox.holders() == ["load-1"]
    pod_leases.stop(PATIENCE)
    assert sandbox.holders() == []


def test_the_app_does_not_start_after_a_loss_unless_the_pod_continues(sandbox):
    lose(keeping(sandbox, LOAD, GPU, **MIGRATING))
    with pytest.raises(LeaseLost, match="the app does not start"):
        end_init(unless_lost=True)
    assert not sandbox.volume.has("init-ended")
    end_init(unless_lost=False)
    assert sandbox.volume.has("init-ended")


def test_a_lease_that_expires_after_the_init_containers_is_no_loss(sandbox):
    pod_leases = keeping(sandbox, **MIGRATING)
    end_init(unless_lost=True)
    sandbox.advance(2 * TTL)
    lose(pod_leases)
    pod_leases.check()
    assert (sandbox.losses, reports(sandbox), sandbox.shown()) == ([], [], "released")


def test_a_new_sandbox_acquires_again_and_holds_until_its_own_init_containers_end(sandbox):
    pod_leases = keeping(sandbox, **MIGRATING)
    end_init(unless_lost=True)
    pod_leases.check()
    sandbox.meanwhile = pod_leases.check
    sandbox.acquire(hands_over=True)
    pod_leases.check()
    assert (sandbox.holders(), sandbox.shown()) == (["load-1"], "held")
