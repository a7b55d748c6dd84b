"""What one part of the controller needs: fakeredis, an API in memory, and a clock that skips.

world.add_pod("p", acquire_mutex="m")   a pod, with annotations; its uid is `uid-p`
world.hold("mutex/m", "p")              a lease of that pod
world.start(part)                       runs the part until the test ends
await world.show(part, "mutex/m")       gives it a snapshot, as the reconciler does
await world.wait(60)                    lets a minute pass, for Redis too

The test decides what the part has seen: with `watched=False`, a change does not reach the cache.
Tests need the marker `skipping_loop`.
"""

import asyncio
import itertools
import time
from contextlib import suppress
from functools import reduce
from typing import NamedTuple
from unittest.mock import AsyncMock, Mock

import fakeredis

from koncli.local.control.memory_api import merged
from konductor_core import Konductor
from konductor_core.controller.datastore.store import RedisStore
from konductor_core.controller.objects.observed_state_reader import ObservedStateReader
from konductor_core.controller.observability.clock import wall_clock_ms
from konductor_core.controller.observability.faults import ErrorReporter
from konductor_core.controller.pods.stopping.holder_stopper import HolderStopper
from konductor_core.controller.pods.waiting.outdated_pods import OutdatedPodDeleter
from konductor_core.controller.pods.waiting.scheduling_gates import SchedulingGateController
from konductor_core.controller.pods.waiting.wait_for.tracker import WaitForTracker
from konductor_core.controller.watches.access import RULES
from konductor_core.controller.watches.cluster_cache import ClusterCache, Namespace, Pod, Resource
from konductor_core.controller.watches.nodes import UnreadyNodes
from konductor_core.errors import Unavailable
from konductor_core.flows.acquisition import permits
from konductor_core.flows.maintenance import namespace_markers
from konductor_core.flows.protocol.objects import keys_of
from konductor_core.kube_client import ApiUnavailable, Conflict, ObjectMissing
from konductor_core.kube_http import HttpKubernetesClient
from konductor_core.pods.annotations import COORDINATED_LABEL, ENABLED_LABEL, KEEPER
from konductor_core.values.durations import HOUR, rfc3339
from konductor_core.values.guests import SHARED_WITH
from konductor_core.values.identity import Kind, ObjectRef
from konductor_core.values.installation import ID_NAMESPACE
from konductor_core.values.process import Owner

START = 1_800_000_000
"""The time of Redis when a test begins, in seconds."""
MOMENT = 0.001
OURS = "our-installation"
RUNS = {"running": {}}
DELETING = {"metadata": {"deletionTimestamp": rfc3339(START * 1000)}}
FORCE_DELETED = {"metadata": {**DELETING["metadata"], "deletionGracePeriodSeconds": 0, "finalizers": ["job-tracking"]}}
"""The patch of a deletion by force, after which a finalizer keeps the pod's object."""


def ref(name):
    """Return the object `mutex/m` of the namespace `etl`, or `warehouse:mutex/m` of another."""
    namespace, _, name = name.rpartition(":")
    return ObjectRef.parse(name, namespace or "etl")


def pod_key(name):
    """Return the key of the pod `p` of the namespace `etl`, or `team-b:p` of another."""
    namespace, _, name = name.rpartition(":")
    return ObjectRef("Pod", namespace or "etl", name)


def containers(*, keeper=RUNS, app=RUNS, keeper_restarts=0):
    """Return the patch that gives the keeper and the app of a pod these states."""
    return {
        "status": {
            "initContainerStatuses": [{"name": KEEPER, "state": keeper, "restartCount": keeper_restarts}],
            "containerStatuses": [{"name": "app", "state": app}],
        }
    }


class Notice(NamedTuple):
    about: ObjectRef
    uid: str
    reason: str
    message: str


class Notices(list):
    """The Events. As in a cluster, those with one identity are one."""

    def __init__(self):
        self._identities = set()
        self.calls = 0

    async def emit(self, about, uid, reason, message, *, identity="", **_):
        self.calls += 1
        if (identity := (uid, reason, identity or message)) not in self._identities:
            self._identities.add(identity)
            self.append(Notice(about, uid, reason, message))


class MemoryStore(RedisStore):
    """`flows` counts the flows that were run. `before_flow` is called with each.

    Its subscription gets the objects that the test puts into `messages`, where None stands for a gap.
    """

    def __init__(self, k):
        self.messages = asyncio.Queue()
        self.system = "konductor-system"
        self.is_down = False
        self._is_cluster = False
        self.flows = 0
        self.before_flow = lambda _: None
        self._k = k

    async def run(self, flow):
        await asyncio.sleep(0)
        self.flows += 1
        self.before_flow(flow)
        if self.is_down:
            raise Unavailable("Redis is away")
        return self._k.driver.run(flow)

    async def _subscription(self):
        while True:
            yield await self.messages.get()


class MemoryApi(HttpKubernetesClient):
    """Checks the controller's rights, uids and versions. A deleted pod stays, as in its grace period.

    `calls` has verb and kind of each call. `before_call` is called with the verb, and may change the objects. Unless
    it `has_watch`, the cache does not learn of the controller's own writes.
    """

    def __init__(self, cache):
        self._agent, self._granted = "controller", RULES
        self._cache = cache
        self._versions = itertools.count(1)
        self.objects = {}
        self.calls = []
        self.is_down = False
        self.has_watch = True
        self.delay = 0.0
        self.before_call = lambda _: None
        self.refusals = {}
        """The error for each entry of `calls` that is refused."""
        self._watches = []

    def put(self, key, body, *, watched=True):
        before = self.objects.get(key)
        if body is None:
            del self.objects[key]
        else:
            body = self.objects[key] = merged(body, {"metadata": {"resourceVersion": str(next(self._versions))}})
        if watched and key.kind == "Pod":
            self._cache.pods.put(key, body and Pod.of(body))
        for scope, changes in self._watches if watched else ():
            if scope.kind == key.kind and scope.namespace in {"", key.namespace}:
                changes.put_nowait(("MODIFIED", body) if body else ("DELETED", before))

    async def watch(self, scope, _version):
        self._granted_rule("watch", scope.kind)
        watch = scope, asyncio.Queue()
        self._watches.append(watch)
        try:
            while True:
                yield await watch[1].get()
        finally:
            self._watches.remove(watch)

    async def _call(self, verb, kind, namespace="", name="", *, part="", body=None, query=None, within=None):  # noqa: ARG002
        self._granted_rule(verb, kind, part)
        self.calls.append(f"{verb} {kind}")
        await asyncio.sleep(self.delay)
        self.before_call(verb)
        if self.is_down:
            raise ApiUnavailable("the API is away")
        if error := self.refusals.get(f"{verb} {kind}"):
            raise error
        if verb == "list":
            listed = self._listed(kind, namespace, query.get("fieldSelector", ""))
            for label, equals, value in (term.partition("=") for term in query.get("labelSelector", "").split(",")):
                if equals:
                    listed = [item for item in listed if item["metadata"].get("labels", {}).get(label) == value]
            return {"items": listed, "metadata": {"resourceVersion": str(next(self._versions))}}
        if verb == "create":
            name = body["metadata"]["name"]
            if ObjectRef(kind, namespace, name) in self.objects:
                raise Conflict(f"{name} exists", 409)
            metadata = {"uid": f"uid-{name}", "creationTimestamp": rfc3339(wall_clock_ms() // 1000 * 1000)}
            self.put(ObjectRef(kind, namespace, name), merged(body, {"metadata": metadata}))
        key = ObjectRef(kind, namespace, name)
        if key not in self.objects:
            raise ObjectMissing(f"{key} not found", 404)
        if verb not in {"get", "create"}:
            self._write(verb, key, body, part)
        return self.objects.get(key, {})

    def _listed(self, kind, namespace, selector):
        fields = [term.split("=") for term in selector.split(",") if term]
        return [
            body
            for key, body in self.objects.items()
            if key.kind == kind
            and namespace in {"", key.namespace}
            and all(reduce(dict.get, path.split("."), body) == value for path, value in fields)
        ]

    def _write(self, verb, key, body, part):
        present = self.objects[key]
        expected = body.get("preconditions") or body.get("metadata") or {}
        for field in ("uid", "resourceVersion"):
            if expected.get(field) not in {None, present["metadata"][field]}:
                raise Conflict(f"the {field} of {key} is another", 409)
        assert ("status" in body) == (part == "status")
        if verb == "delete" and key.kind != "Pod":
            self.put(key, None)
        elif (changed := merged(present, DELETING if verb == "delete" else body)) != present:  # else no new version
            self.put(key, changed, watched=self.has_watch)


class World:
    """The namespace `etl` is in use, and so is `warehouse`, which is shared with `etl` and `team-b`."""

    def __init__(self, monkeypatch, caplog):
        self._caplog = caplog
        self._tasks = []
        self._now = 0.0
        monkeypatch.setattr(time, "time", lambda: START + self.now)
        self.server = fakeredis.FakeServer(server_type="redis")
        self.redis = fakeredis.FakeRedis(server=self.server, decode_responses=True)
        self.k = Konductor(self.redis, namespace="etl", holder="tester")
        self.cache = ClusterCache()
        self.api = MemoryApi(self.cache)
        self.store = MemoryStore(self.k)
        self.recorder = Notices()
        self.error_reporter = ErrorReporter(self.recorder, Mock())
        self.nodes = UnreadyNodes(self.api)
        self.cache.namespaces.put(ID_NAMESPACE, Namespace.of({"metadata": {"name": ID_NAMESPACE, "uid": OURS}}))
        self.add_namespace("etl")
        self.add_namespace("warehouse", "etl,team-b")

    @property
    def now(self):
        """Seconds since the test has begun."""
        with suppress(RuntimeError):  # outside the test's event loop, time stands still
            self._now = asyncio.get_running_loop().time()
        return self._now

    # ---- the cluster

    def add_namespace(self, name, guests="", *, enabled="true"):
        metadata = {"name": name, "labels": {ENABLED_LABEL: enabled}, "annotations": {SHARED_WITH: guests}}
        self.cache.namespaces.put(name, Namespace.of({"metadata": metadata}))
        self.k.driver.run(namespace_markers.mark(self.store.system, name))

    def add_resource(self, name, spec, status=None, *, uid="uid-resource"):
        key = ref(name)
        metadata = {"name": key.name, "namespace": key.namespace, "uid": uid}
        self.api.put(key, {"metadata": metadata, "spec": spec, "status": status})
        self.cache.resources.put(key, Resource.of(Kind(key.kind), self.api.objects[key]))

    def add_pod(self, name, *patches, uid="", phase="Running", watched=True, **annotations):
        """Create a pod, or replace the one of that name."""
        key = pod_key(name)
        metadata = {
            "name": key.name,
            "namespace": key.namespace,
            "uid": uid or f"uid-{key.name}",
            "creationTimestamp": rfc3339(int(START + self.now) * 1000),
            "labels": {COORDINATED_LABEL: "true"},
            "annotations": {f"konductor.io/{word.replace('_', '-')}": text for word, text in annotations.items()},
        }
        body = {"metadata": metadata, "spec": {"restartPolicy": "Never"}, "status": {"phase": phase}}
        self.api.put(key, reduce(merged, patches, body), watched=watched)

    def change_pod(self, name, patch, *, watched=True):
        self.api.put(pod_key(name), merged(self.pod(name), patch), watched=watched)

    def end_pod(self, name, *, watched=True):
        self.change_pod(name, {"status": {"phase": "Failed"}}, watched=watched)

    def remove_pod(self, name, *, watched=True):
        self.api.put(pod_key(name), None, watched=watched)

    def pod(self, name):
        return self.api.objects[pod_key(name)]

    def events(self):
        """Return the Events that a whole `Replica` has written."""
        return [body for key, body in self.api.objects.items() if key.kind == "Event"]

    def deleted(self):
        """Return the uids of the pods that are being deleted."""
        metadata = [body["metadata"] for key, body in self.api.objects.items() if key.kind == "Pod"]
        return [each["uid"] for each in metadata if "deletionTimestamp" in each]

    # ---- Redis

    def handle(self, name):
        key = ref(name)
        return getattr(self.k.in_namespace(key.namespace), key.kind.lower())(key.name, key=key.key or None)

    def request(self, names, holder, *, pod=None, uid=None, ttl_ms=HOUR, installation="", node="", **terms):
        """Return a request for one permit of each object, by default from the pod with the holder's name."""
        pod = holder if pod is None else pod
        owner = Owner(pod, f"uid-{pod}" if uid is None else uid, node, installation=installation)
        keys = tuple(keys_of(ref(name)) for name in names.split())
        return permits.AcquireRequest(keys, (1,) * len(keys), holder, ttl_ms=ttl_ms, owner=owner, **terms)

    def hold(self, names, holder, **terms):
        """Acquire, and return the first lease."""
        return self.k.driver.run(permits.acquire(self.request(names, holder, **terms), 0))[0]

    def queue(self, names, holder, **terms):
        self.k.driver.call(self.request(names, holder, **terms).call("wait"))

    def holders(self, name):
        return sorted(lease.holder for lease in self.handle(name).status().holders)

    def waiters(self, name):
        return [waiter.holder for waiter in self.handle(name).status().waiters]

    # ---- the part

    def scheduling_gates(self):
        """Return that part. Its `state_reader` watch nothing: the test reports changes."""
        self.state_reader = ObservedStateReader(self.cache, self.api, self.store, AsyncMock(return_value=[]), ())
        outdated_pods = OutdatedPodDeleter(self.cache, self.api, self.recorder, self.state_reader)
        self.conditions = WaitForTracker(
            self.cache,
            self.api,
            self.store,
            self.recorder,
            self.state_reader,
            outdated_pod_deleter=outdated_pods,
            on_end=Mock(),
        )
        parts = self.cache, self.api, self.store, self.recorder, Mock()
        return SchedulingGateController(*parts, nodes=self.nodes, conditions=self.conditions)

    def stopper(self):
        """Return a running `HolderStopper`, for a part that stops pods."""
        return self.start(HolderStopper(self.cache, self.api, self.recorder))

    def start(self, part):
        self._tasks.append(asyncio.create_task(part.run()))
        return part

    async def stop(self):
        """End all parts, as the loss of the leader's lease does."""
        tasks, self._tasks = self._tasks, []
        for task in tasks:
            task.cancel()
        await asyncio.wait(tasks)

    async def show(self, part, name, **limits):
        part.note(ref(name), await self.store.read(ref(name), **limits))
        await self.wait()

    async def wait(self, seconds=MOMENT):
        """Let time pass. No part may end or raise an unexpected exception meanwhile."""
        await asyncio.sleep(seconds)
        assert not [task for task in self._tasks if task.done()]
        assert not [record.getMessage() for record in self._caplog.records if record.exc_info]

    def retries(self):
        """Return what the work queues have logged about failures."""
        return [record.getMessage() for record in self._caplog.records if record.name.endswith("work_queue")]
