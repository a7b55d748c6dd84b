"""The active replica with its real wiring, in a `World`."""

import asyncio
from types import SimpleNamespace

import pytest

from konductor_core.controller import wiring
from konductor_core.controller.controller import Controller
from konductor_core.controller.datastore import store
from konductor_core.controller.objects import restore
from konductor_core.controller.settings import ControllerSettings
from konductor_core.flows.maintenance import installation
from konductor_core.settings.config import Settings
from konductor_core.storage.keys import ALL_NUDGES, namespace_of
from konductor_core.values.identity import Kind
from konductor_core.values.installation import InstallationMarker
from tests.controller.wiring.world import OURS, ref

M = "mutex/m"
SOON = 1.0
"""Seconds in which the replica acts on a change. That is less than the interval of any complete check."""


async def idle(*_):
    await asyncio.Event().wait()


class Replica:
    """A controller that wins the election. It hears of changes in Redis only when the test says so."""

    def __init__(self, world):
        self._world = world
        redis = Settings.load({"redis_url": "unix:///nonexistent/redis.sock", "namespace": world.store.system}, {})
        settings = ControllerSettings(redis=redis, instance="controller-0", host="127.0.0.1", port=0)
        self.controller = Controller(settings, None)
        self.controller.watch.heard.update(Kind)  # else it would poll the objects, and need no message
        self.controller.redis_check.outage = ""
        self._published = world.redis.pubsub()
        self._published.psubscribe(ALL_NUDGES)

    async def stand_by(self):
        self._world.start(self.controller.pods.attempt_cache)
        self._world.start(self.controller.pods.lease_guard)
        self._world.start(SimpleNamespace(run=self.controller._work_without_redis))
        return self

    async def lead(self):
        await self.stand_by()
        self._world.start(self.controller.leader)
        await self._world.wait(SOON)
        return self

    async def apply(self, name, **spec):
        self._world.add_resource(name, spec)
        await self.notice(name)

    async def notice(self, name):
        """Deliver a message that an object has changed."""
        self._world.store.messages.put_nowait(ref(name))
        await self._world.wait(SOON)

    async def hear(self):
        """Deliver the messages that Redis has published since the last call."""
        while message := self._published.get_message():
            if message["type"] == "pmessage":
                self._world.store.messages.put_nowait(store._parsed(message["data"], namespace_of(message["channel"])))
        await self._world.wait(SOON)

    async def reconnect(self):
        """Report a gap in the messages, as the subscription does after a lost connection."""
        self._world.store.messages.put_nowait(None)
        await self._world.wait(SOON)


@pytest.fixture(autouse=True)
def _without_sockets(world, monkeypatch):
    connect_to(world, monkeypatch)


def connect_to(world, monkeypatch):
    """Give the replicas that are created from now on the cache, the API and the Redis of a world."""
    monkeypatch.setattr(wiring, "ClusterCache", lambda: world.cache)
    monkeypatch.setattr(wiring, "RedisStore", lambda _: world.store)
    monkeypatch.setattr(wiring, "connect", lambda *_: world.api)
    monkeypatch.setattr(wiring, "FunctionLoader", lambda *_: None)
    monkeypatch.setattr(wiring, "Leader", lambda _store, _settings, work: SimpleNamespace(leads=True, run=work))
    for part in (wiring.ConnectionSecretManager, wiring.RedisTls, wiring.QuotaEnforcer):
        monkeypatch.setattr(part, "run", idle)
    world.cache.synced = True
    world.k.driver.run(installation.write_mark(InstallationMarker(OURS)))


async def lose_data(world, namespaces="*"):
    """Delete all keys of the namespaces, and wait for the next check of the markers."""
    world.redis.delete(*world.redis.keys(f"konductor:{{{namespaces}}}:*"))
    await world.wait(restore.INTERVAL + SOON)
