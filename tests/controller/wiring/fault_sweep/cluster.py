"""Plays the kubelet and the sidecars for the pods of a story, and judges how those pods start and end."""

import asyncio
from contextlib import suppress

from konductor_core import LeaseLost, WouldBlock
from konductor_core.controller.watches.cluster_cache import Pod
from konductor_core.flows.acquisition import permits
from konductor_core.flows.protocol.objects import keys_of
from konductor_core.pods.annotations import SCHEDULING_GATE, STOPPED
from konductor_core.pods.plan import Custody
from konductor_core.values.durations import HOUR
from konductor_core.values.identity import Kind
from tests.controller.wiring.bound import GATED, READY, RUNNING
from tests.controller.wiring.gated import ON_NODE
from tests.controller.wiring.world import containers, pod_key, ref

WORK_SECONDS = 2
NO_IMAGE = containers(app={"waiting": {"reason": "ImagePullBackOff"}})


def _exited(code):
    statuses = [{"name": "app", "state": {"terminated": {"exitCode": code}}}]
    phase = "Failed" if code else "Succeeded"
    return {"status": {"phase": phase, "containerStatuses": statuses, "initContainerStatuses": None}}


class Cluster:
    """With `is_keyed`, all resources are keyed: each lock is used with one key, and each pod has a run."""

    def __init__(self, world, api_changed, *, is_keyed):
        self.world = world
        self._api_changed = api_changed
        self._is_keyed = is_keyed
        self.key = "/monday" if is_keyed else ""
        self._locks = []
        self._deleted = []
        self._expected = {}
        self._states = {}
        self._working = {}
        """The mutexes under which the app of each pod works."""
        self._parsed_pods = {}
        self._finished = set()
        self._violations = []
        self.tasks = []

    # ---- for stories

    async def apply(self, name, **spec):
        """Create a resource, and wait for its status."""
        self.world.add_resource(name, {**spec, "keyed": self._is_keyed})
        self._note_lock(name)
        await self.until(lambda: self.status(name))

    def define(self, name, **spec):
        """Create an object as koncli does."""
        self.world.handle(name).define(**spec, keyed=self._is_keyed)
        self._note_lock(name)

    def delete_resource(self, name):
        """Delete a resource or a mirror as kubectl does. Its object must follow."""
        self.world.api.put(ref(name), None)
        self._deleted.append(name)

    def delete_object(self, name):
        """Delete an object as koncli does. Its mirror must follow."""
        self.world.handle(name).delete()
        self._deleted.append(name)

    def _note_lock(self, name):
        if not Kind(ref(name).kind).opens:
            self._locks.append(name + self.key)

    def status(self, name):
        """Return what the status of a resource or a mirror says about the key in use."""
        status = self.world.api.objects.get(ref(name), {}).get("status") or {}
        return (status.get("keys") or [status])[0]

    def add_pod(self, name, *patches, life="works", after=(), ends="Succeeded", **annotations):
        """Create a pod that must end as `ends` says, and must not start before all that is in `after` has finished.

        Its `life` is one of: works, runs on, is cut off, gets ready, gets no node, gets no image.
        """
        for word in {"acquire_mutex", "acquire_semaphore"} & annotations.keys():
            annotations[word] += self.key
        if self._is_keyed:
            annotations["run"] = self.key.removeprefix("/")
        is_gated = annotations.get("wait_mode") != "init"
        self.world.add_pod(name, *([GATED] if is_gated else []), *patches, phase="Pending", **annotations)
        self._expected[name] = ends
        self._states[name] = "gated"
        self.tasks.append(asyncio.create_task(self._live(name, life, after)))

    def finish(self, name):
        """Note that something that pods may name in `after` is over."""
        self._finished.add(name)
        self._working.pop(name, None)

    def complete(self, name):
        """Let the app of a pod exit with 0."""
        self.finish(name)
        self._change(name, "Succeeded", _exited(0))

    def lose_data(self):
        self.world.redis.delete(*self.world.redis.keys("konductor:{etl}:*"))

    async def until(self, condition):
        """Wait for a condition that only a change in the API can meet."""
        while not condition():
            await self._api_changed.wait()

    async def reached(self, state, *names):
        await self.until(lambda: all(self._states[name] == state for name in names))

    # ---- for the judge

    def problems(self):
        """Return all that is not as it must be at the end."""
        problems = [
            f"{name} is {self._states[name]}, not {state}"
            for name, state in self._expected.items()
            if self._states[name] != state
        ]
        for lock in () if problems else self._locks:
            problems += [f"{holder} holds {lock}" for holder in self.world.holders(lock)]
            problems += [f"{waiter} waits for {lock}" for waiter in self.world.waiters(lock)]
        for name in self._deleted:
            if ref(name) in self.world.api.objects:
                problems.append(f"{name} is deleted, and has a resource")
            if self.world.redis.exists(keys_of(ref(name)).meta):
                problems.append(f"{name} is deleted, and is in Redis")
        return self._violations + problems

    # ---- a pod's life

    def _pod(self, name):
        body = self.world.pod(name)
        version = body["metadata"]["resourceVersion"]
        if version not in self._parsed_pods:
            self._parsed_pods[version] = Pod.of(body)
        return self._parsed_pods[version]

    def _change(self, name, state, *patches):
        self._states[name] = state
        for patch in patches:
            self.world.change_pod(name, patch)

    async def _live(self, name, life, after):
        """Run a pod, and stop it when it is deleted or past its deadline."""

        def must_stop():
            pod = self._pod(name)
            return pod.deleting or pod.is_expiring or pod.ended

        running = asyncio.create_task(self._run(name, life, after))
        await self.until(must_stop)
        running.cancel()
        with suppress(asyncio.CancelledError):
            await running
        pod = self._pod(name)
        if pod.has_vanished:  # its node is lost, so no kubelet reports its end
            self._states[name] = "vanished"
            self.finish(name)
            return
        if not pod.ended:
            await asyncio.sleep(1)
            reason = self.world.pod(name)["metadata"]["annotations"].get(STOPPED, "")
            self._change(name, f"{'deleted' if pod.deleting else 'stopped'} {reason}".strip(), _exited(143))
        else:
            self._states[name] = self.world.pod(name)["status"].get("reason", pod.phase)
        self.finish(name)
        await self.until(lambda: self._pod(name).deleting)
        if self._states[name] == "Succeeded":
            self._states[name] = "deleted after its success"
        self.world.api.put(pod_key(name), None)

    async def _run(self, name, life, after):
        await self.until(lambda: SCHEDULING_GATE not in self._pod(name).gates)
        self._states[name] = "unscheduled"
        if life == "gets no node":
            return
        try:
            lease = await self._acquire(name, is_cut_off=life == "is cut off")
        except LeaseLost:
            self._change(name, "Failed", _exited(6))
            return
        if life == "gets no image":
            self._change(name, "stuck", NO_IMAGE)
            return
        self._start_app(name, after)
        if life in {"runs on", "is cut off"}:
            return
        await asyncio.sleep(WORK_SECONDS)
        self.finish(name)
        if life == "gets ready":
            self._change(name, "ready", READY)
            return
        # A sidecar leaves a `hold-until` lock. Any other sidecar has crashed, so that the controller must release.
        if pod_hold := self._pod(name).hold:
            self.world.k.driver.run(permits.release(lease.keys, pod_hold, member=lease.member))
        self.complete(name)

    async def _acquire(self, name, *, is_cut_off):
        """Take or take over the locks of a pod that has a sidecar, and return the first lease."""
        pod = self._pod(name)
        if pod.plan.custody is Custody.BOUND or not pod.acquires:
            return None
        locks = " ".join(lock.id for lock in pod.acquires)
        ttl_ms = pod.requested.ttl_ms if pod.hold else HOUR  # nothing here renews a lease
        terms = {"ttl_ms": None, "node": ON_NODE["spec"]["nodeName"]} if is_cut_off else {"ttl_ms": ttl_ms}
        while True:
            with suppress(WouldBlock):
                return self.world.hold(locks, pod.hold or name, pod=name, is_hold=bool(pod.hold), **terms)
            await asyncio.sleep(2)

    def _start_app(self, name, after):
        pod = self._pod(name)
        mutexes = {keys_of(lock).id for lock in pod.acquires if lock.kind == Kind.MUTEX}
        self._violations += [f"{name} runs beside {other}" for other, held in self._working.items() if held & mutexes]
        self._violations += [f"{name} has started before {other}" for other in after if other not in self._finished]
        self._working[name] = mutexes
        has_sidecar = pod.acquires and not pod.is_bound
        self._change(name, "running", RUNNING, containers() if has_sidecar else {})
