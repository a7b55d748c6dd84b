"""A keeper that serves the API, in a `Sandbox`. Its real tasks run, in virtual time."""

import asyncio
import json

import fakeredis
import pytest

from konductor_core.aio import AsyncKonductor
from konductor_core.flows.acquisition import leases
from konductor_core.settings.config import Settings
from konductor_core.values.identity import ObjectRef
from konductor_sidecar.api.documents import Body
from konductor_sidecar.api.leases import LeaseVerbs
from konductor_sidecar.api.pod_leases import ApiPodLeases
from tests.sidecar.rules.sandbox import TTL
from tests.sidecar.running import UID
from tests.support.clocks import SkippingLoop


class Keeper:
    """The leases of such a keeper. Their tasks make progress only during the calls of this class."""

    def __init__(self, sandbox, monkeypatch, runner, client):
        self._sandbox, self._renewals = sandbox, set()
        self.run, self._client = runner.run, client
        self.pod_leases = self._new_pod_leases()
        renew = leases._renewal

        def recorded(lease, *arguments):
            self._renewals.add(f"semaphore/{lease.keys.name}")
            return renew(lease, *arguments)

        monkeypatch.setattr(leases, "_renewal", recorded)

    def _new_pod_leases(self):
        def note_loss(grant, why):
            self._sandbox.losses.append((grant.object, why))

        return ApiPodLeases(self._client, self._sandbox.volume, UID, note_loss, lambda: None)

    def restart(self):
        """Replace the keeper without any clean-up, as after a crash."""
        for held in self.pod_leases.entries:
            held.lease._give_up()
        self.pod_leases = self._new_pod_leases()
        self.run(self.pod_leases.adopt_all())

    def listed(self):
        """Return what `GET /v1/held` says."""
        held = LeaseVerbs(self.pod_leases).held(Body(b""))["held"]
        return [(f"semaphore/{lease['name']}", lease["state"]) for lease in held]

    def take_over(self, *names):
        self._sandbox.acquire(*names)
        self.run(self.pod_leases.adopt_all())
        self.pod_leases.begin()

    def post(self, name, verb, **fields):
        ref = ObjectRef.parse(name)
        return self.run(LeaseVerbs(self.pod_leases).verbs[ref.kind, verb](ref, Body(json.dumps(fields).encode())))

    def acquire(self, name, **fields):
        return self.post(name, "acquire", holder="worker", **fields)

    def states(self):
        self.run(self.pod_leases.check())
        return [(held.grant.object, held.state) for held in self.pod_leases.entries]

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
