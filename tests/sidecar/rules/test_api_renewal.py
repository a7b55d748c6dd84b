"""When a keeper that serves the API starts and ends renewal. Its real tasks run, in virtual time."""

import asyncio

import fakeredis
import pytest

from konductor_core.aio import AsyncKonductor
from konductor_core.flows.acquisition import leases
from konductor_core.settings.config import Settings
from konductor_sidecar.api.ledger import ApiLedger
from konductor_sidecar.init_end import end_init
from tests.sidecar.rules.sandbox import GPU, LOAD, TTL
from tests.sidecar.running import UID
from tests.support.clocks import SkippingLoop
from tests.support.servers import PATIENCE


class Keeper:
    """The ledger of such a keeper. Its tasks make progress only during `run` and `renewed`."""

    def __init__(self, sandbox, monkeypatch, runner, client):
        self._sandbox, self._renewals = sandbox, set()
        self.run = runner.run
        self.ledger = ApiLedger(
            client, sandbox.volume, UID, lambda grant, why: sandbox.losses.append((grant.object, why)), lambda: None
        )
        renew = leases._renewal

        def recorded(lease, *arguments):
            self._renewals.add(f"semaphore/{lease.keys.name}")
            return renew(lease, *arguments)

        monkeypatch.setattr(leases, "_renewal", recorded)

    def take_over(self, *names):
        self._sandbox.acquire(*names)
        self.run(self.ledger.adopt_all(queues=False))
        self.ledger.begin()

    def acquire(self, name, *, renew=True):
        return self.run(self.ledger.acquire(name, 1, holder="worker", renew=renew, timeout=0))

    def renewed(self):
        """Let two TTLs pass, and return the objects for which a renewal was tried."""
        self._renewals.clear()
        for _ in range(2 * TTL):
            self._sandbox.advance(1)
            self.run(asyncio.sleep(1))
        return self._renewals


@pytest.fixture
def keeper(sandbox, monkeypatch):
    with asyncio.Runner(loop_factory=SkippingLoop) as runner:
        redis = fakeredis.FakeAsyncRedis(server=sandbox.server, decode_responses=True)
        client = AsyncKonductor(redis, settings=Settings.load())
        yield Keeper(sandbox, monkeypatch, runner, client)
        runner.run(client.close())
        runner.run(redis.aclose())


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
        held = keeper.acquire(LOAD)
    assert keeper.renewed() == {LOAD, GPU}
    keeper.run(keeper.ledger.release(held))
    assert (keeper.renewed(), sandbox.holders(LOAD), sandbox.losses) == ({GPU}, [], [])


@pytest.mark.parametrize("end", ["stop", "app", "init"])
def test_renewal_ends_when_the_keeper_releases_everything(sandbox, keeper, end):
    keeper.ledger.releases_after_init = end == "init"
    keeper.take_over(LOAD)
    keeper.acquire(GPU)
    assert keeper.renewed() == {LOAD, GPU}
    if end == "stop":
        keeper.run(keeper.ledger.stop(PATIENCE))
    elif end == "app":
        keeper.ledger.app_has_exited = True
        keeper.run(keeper.ledger.check())
    else:
        end_init(unless_lost=True)
        keeper.run(keeper.ledger.check())
    assert sandbox.holders(LOAD) == sandbox.holders(GPU) == []
    assert (keeper.renewed(), sandbox.losses) == (set(), [])


def test_renewal_ends_when_the_leases_are_left_to_the_controller(sandbox, keeper):
    """One more renewal would give the leases a TTL again, while an init container may still run."""
    keeper.ledger.init_grace_ms = 600_000
    keeper.take_over(LOAD, GPU)
    keeper.run(keeper.ledger.stop(PATIENCE))
    assert keeper.renewed() == set()
    assert [sandbox.lease(name).expires_ms for name in (LOAD, GPU)] == [None, None]


def test_renewal_ends_only_for_the_lease_that_it_finds_lost(sandbox, keeper):
    keeper.take_over(LOAD, GPU)
    sandbox.k.semaphore("load").force_release("load-1")
    assert keeper.renewed() == {LOAD, GPU}
    assert keeper.renewed() == {GPU}
    assert (sandbox.losses, sandbox.shown(), sandbox.holders(GPU)) == ([(LOAD, leases.ENDED)], "lost", ["load-1"])
