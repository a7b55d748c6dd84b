"""One API server, and replicas of the controller that each have a cache and lagging watches of their own."""

import asyncio
from itertools import count
from types import SimpleNamespace
from unittest.mock import Mock

from konductor_core.controller.watches.cluster_cache import ClusterCache, Namespace, Pod
from konductor_core.controller.watches.reflector import Reflector
from konductor_core.kube_client import Scope
from tests.controller.wiring.replica import Replica
from tests.controller.wiring.world import MemoryApi, merged


class Etcd:
    """The objects, the log of their changes, and Kubernetes' garbage collector. `on_write` gets each change."""

    def __init__(self, on_write):
        self.objects, self.log, self.versions = {}, [], count(1)
        self.changed = asyncio.Event()
        self._deleted = set()
        self._on_write = on_write

    def put(self, key, body):
        version = next(self.versions)
        stored = merged(body or self.objects.pop(key), {"metadata": {"resourceVersion": str(version)}})
        self.log.append((version, asyncio.get_running_loop().time(), key, "MODIFIED" if body else "DELETED", stored))
        self.changed.set()
        self.changed.clear()
        if body:
            self.objects[key] = stored
            self._on_write(key, stored)
        else:
            self._deleted.add(stored["metadata"]["uid"])

    def collect_garbage(self):
        for key, body in list(self.objects.items()):
            if any(owner["uid"] in self._deleted for owner in body["metadata"].get("ownerReferences", ())):
                self.put(key, None)


class Connection(MemoryApi):
    """A replica's client. `lags` has the seconds by which its watch of each kind is behind."""

    def __init__(self, etcd, lags):
        super().__init__(None)
        self._etcd, self._lags = etcd, lags
        self.objects, self._versions, self.delay = etcd.objects, etcd.versions, 0.01

    def put(self, key, body, **_):
        self._etcd.put(key, body)

    async def watch(self, scope, version):
        for position in count():
            while position == len(self._etcd.log):
                await self._etcd.changed.wait()
            number, moment, key, change, body = self._etcd.log[position]
            if number > int(version) and key.kind == scope.kind and scope.namespace in {"", key.namespace}:
                await asyncio.sleep(moment + self._lags.get(key.kind, 0) - asyncio.get_running_loop().time())
                yield change, body


async def run_replica(world, etcd, lags, *, leads):
    """Run what a replica does without Redis, until cancelled."""
    world.cache, world.api = ClusterCache(), Connection(etcd, lags)
    world.cache.namespaces.put("etl", Namespace.of({"metadata": {"name": "etl", "uid": "uid-etl"}}))
    pods = Reflector(world.api, Scope("Pod"), world.cache.pods, Pod.of)
    async with asyncio.TaskGroup() as tasks:
        own = SimpleNamespace(store=world.store, redis=Mock(), start=lambda part: tasks.create_task(part.run()))
        replica = Replica(own)
        replica.controller.pods.scheduling_gates._leads = leads
        own.start(pods)
        await pods.synced.wait()
        await replica.stand_by()
