"""Runs all workloads of a `koncli local run`, and decides when they are complete or have failed.

A *workload* is a Job, a *bare* Pod (one without an owner), or a `Replicas`: a Deployment, StatefulSet or the like. The
run is *hopeless* if it cannot complete and has nothing left to wait for. A failure alone is not enough, because a
clean-up Job may wait for that failure and must still run.
"""

import asyncio
import contextlib
import dataclasses
import time
import uuid
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, Any, Protocol

from koncli.local.pods.pod import FAILED, SUCCEEDED, Pod
from koncli.local.pods.values import Identity
from koncli.local.workloads.endings import Ending, WorkloadState, is_final
from koncli.local.workloads.jobs import Job
from koncli.local.workloads.replicas import SHORTEST_READY_MS, Replicas
from koncli.local.workloads.snapshots import workload_state_of
from konductor_core.explain.live.sentences import not_met
from konductor_core.values.identity import ObjectRef

if TYPE_CHECKING:
    from collections.abc import Callable, Coroutine, Mapping

    from koncli.local.manifests.documents import Documents
    from koncli.local.pods.host import Host
    from koncli.local.pods.podspec import PodSpec
    from koncli.local.workloads.jobs import JobSpec
    from koncli.local.workloads.owners import PodOwner
    from koncli.local.workloads.replicas import ReplicaSpec


@dataclass(frozen=True, slots=True)
class Failure:
    """The failure of a workload."""

    what: str
    """The workload's name in the output, such as `job/extract`."""
    reason: str
    pod: Pod | None
    """The pod that caused the failure, if there is one."""

    @classmethod
    def of(cls, workload: PodOwner | Pod) -> Failure:
        """Return the failure of a bare Pod or another workload. A Job need not have ended: it may still try again."""
        if isinstance(workload, Pod):
            return cls(_reference(workload), workload.reason or "failed", workload)
        return cls(workload.reference, workload.reason or "a pod has failed", workload.failed_pod())


class ClusterEvents(Protocol):
    """Receives the output and the changes of all workloads."""

    def lines(self, pod: str, container: str, texts: list[str]) -> None:
        """A container has printed these lines."""

    def say(self, text: str) -> None:
        """Print a line of the runner itself."""

    def changed(self, workload: ObjectRef) -> None:
        """The state of a workload, or of one of its pods, has changed."""


@dataclass(frozen=True, slots=True)
class _WorkloadEvents:
    """The `PodEvents` of one workload's pods."""

    lines: Callable[[str, str, list[str]], None]
    say: Callable[[str], None]
    changed: Callable[[], None]


class LocalCluster:
    """The Jobs, Deployments, Pods and their like of a run, all started together as `kubectl apply` does."""

    def __init__(
        self,
        documents: Documents,
        hosts: Mapping[str, Host],
        events: ClusterEvents,
        run_pod: Callable[[Pod], Coroutine[Any, Any, None]],
    ) -> None:
        """Create the workloads, without starting them. `hosts` are the containers' surroundings, by namespace.

        `run_pod` schedules a pod, runs it to its end and cleans up.
        """
        self._hosts = hosts
        self.namespaces = documents.namespaces
        self.services = documents.services
        prefix = documents.namespaces.prefix
        self._events = events
        self._run = run_pod
        self.pods: list[Pod] = []
        """All pods that were created, also those that have ended."""
        self.failure: Failure | None = None
        """The first failure of the run."""
        self.jobs = [
            Job(spec, self._make_job_pod, run_pod, events.say, prefix(spec.pod.namespace)) for spec in documents.jobs
        ]
        self.replicas = [
            Replicas(
                spec,
                self._make_replica,
                run_pod,
                partial(self._say_and_notify, ObjectRef(spec.kind, spec.pod.namespace, spec.name)),
                prefix(spec.pod.namespace),
            )
            for spec in documents.replicas
        ]
        self.bare = [
            self._make_pod(name, spec, ObjectRef("Pod", spec.namespace, name)) for name, spec in documents.pods
        ]
        self.owners: dict[ObjectRef, Job | Replicas] = {
            **{ObjectRef("Job", job.spec.pod.namespace, job.name): job for job in self.jobs},
            **{ObjectRef(owner.spec.kind, owner.spec.pod.namespace, owner.name): owner for owner in self.replicas},
        }
        """The Jobs and `Replicas`, by their references."""
        for ref, owner in self.owners.items():
            owner.on_change = partial(events.changed, ref)
        self._ends: dict[PodOwner | Pod, Failure | None] = {}
        """The workloads that have ended and were reported, each with its failure or None."""
        self._hopeless = asyncio.Event()
        self._changed = asyncio.Event()
        self._tasks: list[asyncio.Task[None]] = []

    async def run(self) -> None:
        """Start all workloads, and return when the run is complete or hopeless. Pods may still be running then."""
        jobs = [asyncio.create_task(self._run_owner(job)) for job in self.jobs]
        pods = {pod: asyncio.create_task(self._run_pod(pod)) for pod in self.bare}
        replicas = [asyncio.create_task(self._run_owner(owner)) for owner in self.replicas]
        self._tasks = [*jobs, *pods.values(), *replicas]
        finite_tasks = [*jobs, *(task for pod, task in pods.items() if pod.spec.restart_policy != "Always")]
        complete = asyncio.create_task(self._until_complete(finite_tasks))
        hopeless = asyncio.create_task(self._hopeless.wait())
        pending = {complete, hopeless, *replicas}  # the tasks of the replicas are watched for their exceptions
        try:
            while complete in pending and hopeless in pending:
                done, pending = await asyncio.wait(pending, return_when=asyncio.FIRST_COMPLETED)
                for task in done:
                    task.result()
        finally:
            complete.cancel()
            hopeless.cancel()
            self._hopeless.set()  # the workloads that are stopped from now on decide nothing

    def end_if_hopeless(self) -> None:
        """End a run that cannot complete and has nothing left to wait for, and say which workloads cannot start."""
        # `is_final`: the awaited workload has ended in another state than the awaited one.
        waits_in_vain = any(is_final(unmet) for pod in self.pods for unmet in pod.unmet)
        if self._hopeless.is_set() or not (self.failure or waits_in_vain):
            return
        ending = Ending(self._workload_states())
        if not ending.is_over:  # some workload is still worth waiting for, such as a clean-up Job
            return
        # Begin with the workloads that wait for one that has ended in the wrong state. They are the cause for those
        # that wait for them in turn, so one of them should become the run's failure.
        for ref, unmet in sorted(ending.stuck.items(), key=lambda stuck: not is_final(stuck[1])):
            name = self.namespaces.label(ref)
            target = unmet.check.ref.relative_to(ref.namespace)
            self._events.say(f"{name} can no longer start: it waits for {target}, which {not_met(unmet)}")
            self.failure = self.failure or Failure(name, f"it waits in vain for {unmet.check.ref.id}", None)
        self._hopeless.set()

    def _workload_states(self) -> list[WorkloadState]:
        states = []
        workloads: tuple[Job | Replicas | Pod, ...] = (*self.jobs, *self.replicas, *self.bare)
        for workload in workloads:
            state = workload_state_of(workload, self.services)
            if workload in self._ends:
                state = state._replace(is_done=True, has_failed=self._ends[workload] is not None)
            states.append(state)
        return states

    async def _until_complete(self, finite_tasks: list[asyncio.Task[None]]) -> None:
        """Wait for the end of the `finite_tasks`, and then until the workloads that never end are available."""
        for ended in asyncio.as_completed(finite_tasks):
            await ended
        # All must be available at the same time, so check them all again after each wait.
        while unavailable := [owner for owner in self.replicas if not owner.available.is_set()]:
            await unavailable[0].available.wait()
        for pod in self.bare:
            if pod.spec.restart_policy == "Always":
                await self._until_settled(pod)

    async def _until_settled(self, pod: Pod) -> None:
        """Wait until a bare Pod that always restarts has been ready for a moment, or its app has succeeded once."""
        ready_since = None
        while not pod.has_worked:
            now = time.monotonic()
            ready_since = (ready_since or now) if pod.ready else None
            if ready_since is not None and now >= ready_since + SHORTEST_READY_MS / 1000:
                return
            self._changed.clear()
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(self._changed.wait(), None if ready_since is None else SHORTEST_READY_MS / 1000)

    async def stop(self, reason: str) -> None:
        """Delete everything that still runs, with its grace, and wait for its end."""
        workloads: tuple[PodOwner | Pod, ...] = (*self.jobs, *self.replicas, *self.bare)
        await asyncio.gather(*(workload.stop(reason) for workload in workloads))
        await asyncio.gather(*self._tasks)

    async def kill(self) -> None:
        """Kill all pods at once."""
        await asyncio.gather(*(pod.kill() for pod in self.pods))

    def _pod_changed(self, workload: ObjectRef) -> None:
        """Let a workload check its pods, and announce that the state of one has changed."""
        self._changed.set()
        if owner := self.owners.get(workload):
            owner.wake()
        self._events.changed(workload)

    def unfinished(self) -> list[str]:
        """Return the workloads that have not ended, such as `job/load`. `Replicas` have their state added."""
        jobs = [job.reference for job in self.jobs if job.ended is None]
        replicas = [f"{owner.reference} ({owner.facts})" for owner in self.replicas if owner.ended is None]
        return jobs + replicas + [_reference(pod) for pod in self.bare if pod.ended is None]

    def _say_and_notify(self, workload: ObjectRef, text: str) -> None:
        """Print a line about a Deployment or the like, and announce the change: pods or gates may wait for it."""
        self._events.say(text)
        self._pod_changed(workload)

    async def _run_owner(self, owner: PodOwner) -> None:
        """Run a Job, a Deployment or the like to its end, and record how it ended."""
        await owner.run()
        owner.on_change()
        self._note_end(owner, Failure.of(owner) if owner.phase == FAILED else None)

    async def _run_pod(self, pod: Pod) -> None:
        """Run a bare Pod to its end, and record how it ended."""
        await self._run(pod)
        has_failed = pod.phase != SUCCEEDED and not pod.deleted
        self._note_end(pod, Failure.of(pod) if has_failed else None)

    def _note_end(self, workload: PodOwner | Pod, failure: Failure | None) -> None:
        self._ends[workload] = failure
        self.failure = self.failure or failure
        self.end_if_hopeless()

    def _make_job_pod(self, name: str, job: JobSpec, index: int | None) -> Pod:
        """Create a pod of a Job. A pod of an Indexed Job has a spec of its own, and a host name with its index."""
        spec = job.pod if index is None or job.pod_at is None else job.pod_at(index)
        if index is not None and not spec.hostname:
            spec = dataclasses.replace(spec, hostname=f"{job.name}-{index}")
        return self._make_pod(name, spec, ObjectRef("Job", job.pod.namespace, job.name), index)

    def _make_replica(self, name: str, spec: ReplicaSpec) -> Pod:
        """Create a pod of a Deployment or the like. Only a StatefulSet has `spec.first`, and labels each pod."""
        ordinal_labels = {
            "statefulset.kubernetes.io/pod-name": name,
            "apps.kubernetes.io/pod-index": name.rpartition("-")[2],
        }
        owner = {"kind": spec.kind, "name": spec.name}
        workload = ObjectRef(spec.kind, spec.pod.namespace, spec.name)
        labels = {} if spec.first is None else ordinal_labels
        return self._make_pod(name, spec.pod, workload, labels=labels, owner=owner)

    def _make_pod(
        self,
        name: str,
        spec: PodSpec,
        workload: ObjectRef,
        index: int | None = None,
        *,
        labels: Mapping[str, str] | None = None,
        owner: Mapping[str, str] | None = None,
    ) -> Pod:
        host = self._hosts[spec.namespace]
        identity = Identity(
            name=name,
            namespace=spec.namespace,
            uid=str(uuid.uuid4()),
            node=spec.node or host.node,
            index=index,
            labels=labels or {},
            prefix=self.namespaces.prefix(spec.namespace),
            owner=owner or {},
        )
        events = _WorkloadEvents(self._events.lines, self._events.say, partial(self._pod_changed, workload))
        pod = Pod(identity, spec, host, events)
        self.pods.append(pod)
        return pod


def _reference(pod: Pod) -> str:
    return f"{pod.identity.prefix}pod/{pod.name}"
