"""Does the part of Kubernetes between a local run's pods and its API in memory.

It writes the pods and workloads to the API as they change, and carries out what the controller writes there: the
removal of a scheduling gate, the failure of a gated pod, a deadline, or a deletion. The *keeper* is the sidecar that
renews a pod's *leases*: its granted locks and permits.
"""

import asyncio
import time
from functools import partial
from typing import TYPE_CHECKING, Final

from koncli.local.containers.process import Exit
from koncli.local.control import bodies
from koncli.local.pods.pod import FAILED
from koncli.local.workloads.jobs import Job
from konductor_core.pods.annotations import LEASE_LOST, STOPPED
from konductor_core.rules.lifecycle import pods
from konductor_core.values.identity import ObjectRef
from konductor_core.values.kube_objects import KubePod
from konductor_webhook.injection.containers import VOLUME_NAME

if TYPE_CHECKING:
    from pathlib import Path

    from koncli.local.control.memory_api import Body, MemoryApi
    from koncli.local.control.output import Output
    from koncli.local.pipeline import LocalCluster
    from koncli.local.pods.pod import Pod

_POLL_S: Final = 0.25
"""Seconds between two reads of the state files that a keeper writes."""


class Kubelet:
    """Runs pods as the API says. With `keep`, the volumes of ended pods are not deleted."""

    def __init__(self, api: MemoryApi, output: Output, *, keep: bool) -> None:
        self._api = api
        self._output = output
        self._keep = keep
        self.pods: dict[ObjectRef, Pod] = {}
        """The latest pod of each name."""
        self._stops: dict[Pod, asyncio.Task[None]] = {}
        """The pods that the controller has stopped, each with the task that ends it."""
        self.may_start = asyncio.Event()
        """No container starts before this is set."""
        self._cluster: LocalCluster
        self._changed: set[ObjectRef] = set()
        """The workloads whose change the API does not have yet."""
        api.pod_handlers.append(self._obey)

    def apply(self, cluster: LocalCluster) -> None:
        """Write all workloads and Services. Call this before any pod exists, so that no selector misses a Job."""
        self._cluster = cluster
        for (namespace, name), service in cluster.services.items():
            self._api.put(ObjectRef("Service", namespace, name), dict(service))
        self._changed.update(cluster.owners)
        self.write_workloads()

    def note_change(self, workload: ObjectRef) -> None:
        """Have a workload written to the API, once for all changes in this turn of the event loop."""
        if not self._changed:
            asyncio.get_running_loop().call_soon(self.write_workloads)
        self._changed.add(workload)

    def write_workloads(self) -> None:
        """Write the workloads that have changed, and the endpoints of the Services."""
        while self._changed:
            ref = self._changed.pop()
            if owner := self._cluster.owners.get(ref):
                self._api.update(ref, bodies.job_body(owner) if isinstance(owner, Job) else bodies.replicas_body(owner))
        for (namespace, name), service in self._cluster.services.items():
            neighbours = (pod for pod in self.pods.values() if pod.spec.namespace == namespace)
            endpoints = bodies.endpoints_body(name, service, neighbours)
            self._api.update(ObjectRef("EndpointSlice", namespace, name), endpoints)

    async def run(self, pod: Pod) -> None:
        """Create a pod in the API, and run it once it has no scheduling gate. Then delete its volumes."""
        key = ObjectRef("Pod", pod.spec.namespace, pod.name)
        pod.started = time.monotonic()
        self.pods[key] = pod
        self._api.put(key, bodies.pod_body(pod))
        pod.on_change = partial(self._write_status, key, pod)
        await self.may_start.wait()
        await pod.until_scheduled()
        signalling = asyncio.create_task(self._signal_at_loss(key, pod))
        try:
            await pod.run()
        finally:
            signalling.cancel()
        if not self._keep:
            await asyncio.to_thread(pod.remove_volumes)

    def _write_status(self, key: ObjectRef, pod: Pod) -> None:
        """Write a pod's status, unless the pod has ended in the API. The controller can fail a gated pod there."""
        if self.pods[key] is pod and not KubePod(self._api.objects[key]).has_ended:
            self._api.update(key, bodies.pod_progress(pod))

    def _obey(self, key: ObjectRef, body: Body) -> None:
        """Carry out a new version of a pod in the API."""
        pod, stored = self.pods[key], KubePod(body)
        if pod.stopping or pod in self._stops:
            return
        pod.stop_mark = stored.annotations.get(STOPPED, "")
        if stored.phase == FAILED:
            self._stops[pod] = asyncio.create_task(self._fail_unscheduled(pod, stored))
        elif stored.is_deleting or "activeDeadlineSeconds" in stored.spec:
            self._stops[pod] = asyncio.create_task(self._evict(pod, is_expired=not stored.is_deleting))
        elif pod.gated and not stored.spec["schedulingGates"]:
            pod.schedule(stored.annotations)

    async def _fail_unscheduled(self, pod: Pod, stored: KubePod) -> None:
        for status in stored.app_statuses:  # the Job's `podFailurePolicy` reads the exit code of a superseded pod
            if end := status["state"].get("terminated"):
                pod.containers[status["name"]].exit = Exit(end["exitCode"])
        self._output.say(f"pod {pod.label} is never scheduled: {stored.status['message']}")
        await pod.fail(f"SchedulingGated: {stored.status['message']}")

    async def _evict(self, pod: Pod, *, is_expired: bool) -> None:
        await pod.evict(pod.stop_mark or self._output.last_reasons.get(pod.identity.uid, ""), is_expired=is_expired)

    async def _signal_at_loss(self, key: ObjectRef, pod: Pod) -> None:
        """Send the signal of `on-lost: signal` for the keeper, because local containers cannot signal each other."""
        while pod.spec.requested.on_lost == "signal" and not pod.stopping:
            await asyncio.sleep(_POLL_S)
            folder = pod.shared(VOLUME_NAME)
            lost = await asyncio.to_thread(_lost_grant, folder) if folder else ""
            if lost and not pod.stopping and _needs_leases(self._api.objects[key]):
                self._output.say(f"pod {pod.label} has lost {lost}: its containers get TERM")
                self._api.update(key, {"metadata": {"annotations": {STOPPED: LEASE_LOST}}})
                pod.terminate()
                return


def _needs_leases(body: Body) -> bool:
    """Return whether a pod works under its leases. Before that it acquires again, and after a release it needs none."""
    pod = pods.Pod.of(body)
    return pod.relies_on_leases or (pod.requested.api and not pod.lease_use.has_released)


def _lost_grant(folder: Path) -> str:
    """Return a lease that the pod's keeper has marked as lost, such as `semaphore-load`; empty if there is none.

    `folder` is the volume that the keeper shares with the app. It has a file `state` for each lease.
    """
    grants = folder / "grants"
    for state_file in sorted(grants.rglob("state")):
        if state_file.read_text(encoding="utf-8").strip() == "lost":
            return str(state_file.parent.relative_to(grants))
    return ""
