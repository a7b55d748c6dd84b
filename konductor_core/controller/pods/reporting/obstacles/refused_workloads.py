"""Finds the workloads whose pods are refused, by a ResourceQuota or by Konductor's webhook.

Such a workload has no pod that could show the problem, only an Event `FailedCreate`. Waiting pods count in a quota,
even if they are not scheduled. So they can fill the quota that the Job needs for which they wait.

An `Obstacle` tells `koncli explain` of such a workload. A *latch* is an object that opens, such as a barrier. A *hold*
is a lock with `hold-until`, which a Job keeps between its pods. A *gated* pod is one that Konductor's scheduling gate
keeps unscheduled. `refusal.webhook` is set if the webhook has refused the pods, and not a quota.
"""

import time
from typing import TYPE_CHECKING, Any, Final

from konductor_core.check.documents import Document
from konductor_core.check.reader import read_pipeline
from konductor_core.conditions.evaluate import reference_of
from konductor_core.controller.watches.cluster_cache import Pod, Table
from konductor_core.controller.watches.reflector import Reflector
from konductor_core.flows.reading.obstacles import Obstacle
from konductor_core.kube_client import Scope
from konductor_core.pods.annotations import SCHEDULING_GATE, WAITS, Annotation
from konductor_core.rules.lifecycle.refusals import EVENTS, Refusal, lacks_pods, latest_refusals, workload_id
from konductor_core.values.identity import Kind, ObjectRef
from konductor_core.values.kube_objects import KubeJob, KubeObject
from konductor_core.values.shapes import mapping

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from konductor_core.controller.observability.stalls import StallDetector
    from konductor_core.controller.watches.cluster_cache import ClusterCache
    from konductor_core.kube_client import KubernetesClient

__all__ = ["RefusedWorkloadWatcher", "will_end"]

CHECK_DELAY_S: Final = 10.0
"""Seconds for which a latch must have been waited for before a full quota is reported. Also the seconds for which the
obstacles of a namespace are cached.
"""
MAX_OBJECTS_READ: Final = 10
"""The most workloads, and the most awaited Services, that one check of a namespace reads."""
MAX_ENDING_PODS_LISTED: Final = 50
"""The most pods that an obstacle lists as freeing some of the quota when they end."""


class RefusedWorkloadWatcher:
    """Watches the cluster's `FailedCreate` Events, and calls `on_news` with the namespace of each that changes."""

    def __init__(
        self, cache: ClusterCache, api: KubernetesClient, stalls: StallDetector, on_news: Callable[[str], None]
    ) -> None:
        self._cache = cache
        self._api = api
        self._stalls = stalls
        self._refusals: Table[ObjectRef, Refusal] = Table()
        self._refusals.event_handlers.append(lambda key, *_: on_news(key.namespace))
        self._cached_obstacles: dict[str, tuple[float, list[Obstacle]]] = {}
        """For each namespace: until when its obstacles are cached, by `time.monotonic`, and those obstacles."""
        self._without_hold: set[str] = set()
        """The uids of refused Jobs that have no hold, or have ended."""
        self._past_refusals: set[Refusal] = set()
        """The webhook's refusals that no longer apply. The cluster keeps their Events for an hour."""

    async def run(self) -> None:
        """Watch until cancelled."""
        scope = Scope("Event", fields=EVENTS)
        reflector = Reflector(self._api, scope, self._refusals, Refusal.of, keep=lambda refusal: bool(refusal.text))
        try:
            await reflector.run()
        finally:
            reflector.forget()

    def concerns(self, namespace: str) -> bool:
        """Return whether a namespace has refusals that may still matter."""
        return bool(self._latest_refusals(namespace))

    async def check(self, namespace: str) -> list[Obstacle]:
        """Return the refused workloads of a namespace that still lack pods."""
        refusals = self._latest_refusals(namespace)
        awaited = self._awaited_by_pods(namespace) if refusals else set()
        # A full quota is an obstacle only if pods wait for a condition or a latch.
        has_waiters = bool(awaited) or any(
            Kind(ref.kind).opens for ref in self._stalls.waited_for(namespace, CHECK_DELAY_S)
        )
        if not has_waiters:
            refusals = [refusal for refusal in refusals if refusal.webhook]
        if not refusals:
            self._cached_obstacles.pop(namespace, None)
            return []
        if namespace in self._cached_obstacles:
            valid_until, obstacles = self._cached_obstacles[namespace]
            if time.monotonic() <= valid_until:
                return obstacles
        valid_until = time.monotonic() + CHECK_DELAY_S
        obstacles = await self._read_obstacles(namespace, refusals, awaited)
        self._cached_obstacles[namespace] = valid_until, obstacles
        return obstacles

    def concerns_holds(self, namespace: str) -> bool:
        """Return whether a quota has refused pods of a Job that may have `hold-until`."""
        return bool(self._quota_refusals_of_jobs(namespace))

    async def of_holds(self, namespace: str) -> list[tuple[KubeJob, str]]:
        """Return the Jobs with `hold-until` that still lack pods, each with the quota's refusal."""
        self._without_hold &= {refusal.uid for refusal in self._refusals.items.values()}
        jobs = []
        for refusal in self._quota_refusals_of_jobs(namespace)[-MAX_OBJECTS_READ:]:
            job = KubeJob(await self._api.get(refusal.workload) or {})
            if job.uid != refusal.uid or job.outcome or Annotation.HOLD_UNTIL not in job.template.annotations:
                self._without_hold.add(refusal.uid)
            elif lacks_pods(refusal, job.body):
                jobs.append((job, refusal.text))
        return jobs

    def _latest_refusals(self, namespace: str) -> list[Refusal]:
        refusals = (refusal for key, refusal in self._refusals.items.items() if key.namespace == namespace)
        return [refusal for refusal in latest_refusals(refusals) if refusal not in self._past_refusals]

    def _quota_refusals_of_jobs(self, namespace: str) -> list[Refusal]:
        """Return the refusals of Jobs' pods by a quota, except for Jobs that are known to have no hold."""
        job_refusals = (refusal for refusal in self._latest_refusals(namespace) if refusal.workload.kind == "Job")
        return [refusal for refusal in job_refusals if not refusal.webhook and refusal.uid not in self._without_hold]

    def _awaited_by_pods(self, namespace: str) -> set[ObjectRef]:
        """Return the objects that the gated pods of a namespace name in `wait-for`."""
        gated_pods = (pod for pod in self._cache.pods_of(namespace) if SCHEDULING_GATE in pod.gates and pod.is_active)
        return {reference_of(condition, namespace) for pod in gated_pods for condition in pod.requested.conditions}

    async def _read_obstacles(self, namespace: str, refusals: list[Refusal], awaited: set[ObjectRef]) -> list[Obstacle]:
        """Read the refused workloads from the API, and return an obstacle for each that still lacks pods."""
        self._past_refusals.intersection_update(self._refusals.items.values())
        blocked_workloads = []
        for refusal in refusals[-MAX_OBJECTS_READ:]:
            body = await self._api.get(refusal.workload) or {}
            if lacks_pods(refusal, body) and not (refusal.webhook and self._has_newer_pod(refusal)):
                blocked_workloads.append((refusal, body))
            elif refusal.webhook:
                self._past_refusals.add(refusal)
        if not blocked_workloads:
            return []

        # Read the awaited Services, whose endpoints may be the missing pods.
        service_refs = sorted(ref for ref in awaited if (ref.kind, ref.namespace) == ("Service", namespace))
        services = {ref.id: KubeObject(await self._api.get(ref) or {}) for ref in service_refs[:MAX_OBJECTS_READ]}

        # If a quota is full, list the pods whose end will free some of it.
        ending_pods: tuple[str, ...] = ()
        if not all(refusal.webhook for refusal, _ in blocked_workloads):
            pods, _ = await self._api.snapshot(Scope("Pod", namespace), Pod.of)
            ending_pods = tuple(sorted(pod.key.name for pod in pods if will_end(pod))[:MAX_ENDING_PODS_LISTED])

        obstacles = []
        for refusal, body in blocked_workloads:
            labels = KubeObject(mapping(KubeObject(body).spec, "template")).labels
            pending_arrivals = [name for name, service in services.items() if service.selects(labels)]
            if refusal.workload.kind == "Job":
                pending_arrivals += _objects_opened_by(body)
            workload = workload_id(refusal, body)
            obstacles.append(Obstacle(workload, refusal.text, tuple(pending_arrivals), ending_pods, refusal.webhook))
        return obstacles

    def _has_newer_pod(self, refusal: Refusal) -> bool:
        """Return whether the webhook has admitted a pod of the workload since the refusal.

        That the workload lacks pods does not show that it is still refused: a Job also lacks pods between two attempts.
        """
        newer_pods = (pod for pod in self._cache.pods_of(refusal.key.namespace) if pod.created_ms > refusal.at_ms)
        return any(pod.job_uid == refusal.uid or refusal.workload.id in pod.origin.owners for pod in newer_pods)


def _objects_opened_by(job: Mapping[str, Any]) -> tuple[str, ...]:
    """Return the objects that a Job helps to open, as far as its annotations and its commands tell."""
    workloads = read_pipeline([Document({**job, "kind": "Job"}, "", 1)]).workloads
    steps = [step for workload in workloads for step in workload.steps if step.verb in {"arrive", "open"}]
    return tuple(sorted({step.ref.parent.id for step in steps}))


def will_end(pod: Pod) -> bool:
    """Return whether a pod takes up room now, and will free it by ending.

    A pod that its annotations keep waiting does not count. Whether a pod's own program waits cannot be seen here.
    """
    is_waiting = pod.phase == "Pending" and not pod.annotations.keys().isdisjoint(WAITS.values())
    is_waiting |= bool(pod.gates and pod.requested.conditions)
    ends_by_itself = pod.can_fail  # its `restartPolicy` is not `Always`
    return not pod.ended and (pod.deleting or (ends_by_itself and not is_waiting))
