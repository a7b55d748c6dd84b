"""A keeper in a `Sandbox`, and the loss of its leases."""

import pytest

from konductor_core.flows.acquisition.leases import ENDED
from konductor_core.flows.maintenance import presence
from konductor_sidecar import keeper
from konductor_sidecar._sync import pod_leases as pod_leases_module
from tests.sidecar.rules.sandbox import LOAD
from tests.support.servers import PATIENCE


@pytest.fixture(autouse=True)
def _patient(monkeypatch):
    """No call of these tests goes unanswered, however busy the machine is."""
    monkeypatch.setattr(pod_leases_module, "CALL_TIMEOUT", PATIENCE)
    monkeypatch.setattr(pod_leases_module, "GONE_TIMEOUT", PATIENCE / 2)
    monkeypatch.setattr(keeper, "RELEASE_TIMEOUT", PATIENCE)
    monkeypatch.setattr(presence, "NOTICE", 0.0)


def keeping(sandbox, *names, ttl=None, **attributes):
    """Return the leases of a keeper that has taken over what `acquire` has left."""
    sandbox.acquire(*names, ttl=ttl)
    return restarted(sandbox, **attributes)


def restarted(sandbox, **attributes):
    pod_leases = sandbox.pod_leases(**attributes)
    sandbox.said()
    pod_leases.adopt_all()
    pod_leases.begin()
    return pod_leases


def lose(pod_leases, reason=ENDED, name=LOAD):
    """Do what the thread that renews a lease does when it gives up."""
    lease = next(held.lease for held in pod_leases.entries if held.grant.object == name)
    lease._lose(reason)
    lease._on_lost(lease)


def reports(sandbox):
    return [
        (each.holder, each.token, each.detail) for each in sandbox.k.semaphore("load").events() if each.type == "lost"
    ]
