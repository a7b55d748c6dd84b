"""Workloads whose pods a ResourceQuota or Konductor's webhook refuses.

Pods that wait count in a quota, also those that are not scheduled.
"""

from __future__ import annotations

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

PATIENCE: Final = 10.0
"""Seconds for which a latch must have been waited for, and between two looks at the workloads of a namespace."""
OBJECTS_READ: Final = 10
"""The workloads, and the awaited Services, of one namespace that a look reads."""
OTHERS_LISTED: Final = 50


class RefusedWorkloadWatcher:
    """Follows the Events `FailedCreate` of the cluster. `on_news` is called with the namespace of a new one."""

    def __init__(
        self, cache: ClusterCache, api: KubernetesClient, stalls: StallDetector, on_news: Callable[[str], None]
    ) -> None:
        self._cache = cache
        self._api = api
        self._stalls = stalls
        self._refusals: Table[ObjectRef, Refusal] = Table()
        self._refusals.event_handlers.append(lambda key, *_: on_news(key.namespace))
        self._found: dict[str, tuple[float, list[Obstacle]]] = {}
        self._without_hold: set[str] = set()
        """The uids of refused Jobs that have no hold, or have ended."""
        self._settled: set[Refusal] = set()
        """The webhook's refusals that are over. The cluster keeps their Events for an hour."""

    async def run(self) -> None:
        """Watch until cancelled."""
        scope = Scope("Event", fields=EVENTS)
        reflector = Reflector(self._api, scope, self._refusals, Refusal.of, keep=lambda each: bool(each.text))
        try:
            await reflector.run()
        finally:
            reflector.forget()

    def concerns(self, namespace: str) -> bool:
        """Tell if pods of a namespace were refused, as long as that may matter."""
        return bool(self._latest(namespace))

    async def check(self, namespace: str) -> list[Obstacle]:
        """Return the workloads that still lack pods. A full quota is an obstacle only if pods wait for something."""
        refusals = self._latest(namespace)
        awaited = self._awaited_by_pods(namespace) if refusals else set()
        if not awaited and not any(Kind(each.kind).opens for each in self._stalls.waited_for(namespace, PATIENCE)):
            refusals = [refusal for refusal in refusals if refusal.webhook]
        if not refusals:
            self._found.pop(namespace, None)
            return []
        if namespace not in self._found or self._found[namespace][0] < time.monotonic():
            self._found[namespace] = time.monotonic() + PATIENCE, await self._look(namespace, refusals, awaited)
        return self._found[namespace][1]

    def concerns_holds(self, namespace: str) -> bool:
        """Tell if a quota has refused pods of a Job that may have a hold."""
        return bool(self._of_jobs(namespace))

    async def of_holds(self, namespace: str) -> list[tuple[KubeJob, str]]:
        """Return the Jobs with `hold-until` that still lack pods, each with the quota's refusal."""
        self._without_hold &= {refusal.uid for refusal in self._refusals.items.values()}
        jobs = []
        for refusal in self._of_jobs(namespace)[-OBJECTS_READ:]:
            job = KubeJob(await self._api.get(refusal.workload) or {})
            if job.uid != refusal.uid or job.outcome or Annotation.HOLD_UNTIL not in job.template.annotations:
                self._without_hold.add(refusal.uid)
            elif lacks_pods(refusal, job.body):
                jobs.append((job, refusal.text))
        return jobs

    def _latest(self, namespace: str) -> list[Refusal]:
        refusals = (refusal for key, refusal in self._refusals.items.items() if key.namespace == namespace)
        return [refusal for refusal in latest_refusals(refusals) if refusal not in self._settled]

    def _of_jobs(self, namespace: str) -> list[Refusal]:
        of_jobs = (refusal for refusal in self._latest(namespace) if refusal.workload.kind == "Job")
        return [refusal for refusal in of_jobs if not refusal.webhook and refusal.uid not in self._without_hold]

    def _awaited_by_pods(self, namespace: str) -> set[ObjectRef]:
        """Return what the pods behind their scheduling gate name in `wait-for`."""
        gated = (pod for pod in self._cache.pods_of(namespace) if SCHEDULING_GATE in pod.gates and pod.is_active)
        return {reference_of(condition, namespace) for pod in gated for condition in pod.requested.conditions}

    async def _look(self, namespace: str, refusals: list[Refusal], awaited: set[ObjectRef]) -> list[Obstacle]:
        self._settled.intersection_update(self._refusals.items.values())
        lacking = []
        for refusal in refusals[-OBJECTS_READ:]:
            body = await self._api.get(refusal.workload) or {}
            if lacks_pods(refusal, body) and not (refusal.webhook and self._has_newer_pod(refusal)):
                lacking.append((refusal, body))
            elif refusal.webhook:
                self._settled.add(refusal)
        if not lacking:
            return []
        names = sorted(ref for ref in awaited if (ref.kind, ref.namespace) == ("Service", namespace))[:OBJECTS_READ]
        services = {ref.id: KubeObject(await self._api.get(ref) or {}) for ref in names}
        others: tuple[str, ...] = ()
        if not all(refusal.webhook for refusal, _ in lacking):
            pods, _ = await self._api.snapshot(Scope("Pod", namespace), Pod.of)
            others = tuple(sorted(pod.key.name for pod in pods if will_end(pod))[:OTHERS_LISTED])
        found = []
        for refusal, body in lacking:
            labels = KubeObject(mapping(KubeObject(body).spec, "template")).labels
            pending_arrivals = [name for name, service in services.items() if service.selects(labels)]
            pending_arrivals += _owed_by(body) if refusal.workload.kind == "Job" else ()
            found.append(
                Obstacle(workload_id(refusal, body), refusal.text, tuple(pending_arrivals), others, refusal.webhook)
            )
        return found

    def _has_newer_pod(self, refusal: Refusal) -> bool:
        """Tell if the webhook has admitted a pod since. A Job also lacks pods between two attempts."""
        newer = (pod for pod in self._cache.pods_of(refusal.key.namespace) if pod.created_ms > refusal.at_ms)
        return any(pod.job_uid == refusal.uid or refusal.workload.id in pod.origin.owners for pod in newer)


def _owed_by(job: Mapping[str, Any]) -> tuple[str, ...]:
    """Return the objects that a Job helps to open, as far as its annotations and its commands tell."""
    workloads = read_pipeline([Document({**job, "kind": "Job"}, "", 1)]).workloads
    steps = [step for each in workloads for step in each.steps if step.verb in {"arrive", "open"}]
    return tuple(sorted({step.ref.parent.id for step in steps}))


def will_end(pod: Pod) -> bool:
    """Tell if a pod takes up room, and ends by itself unless its program waits."""
    is_waiting = pod.phase == "Pending" and not pod.annotations.keys().isdisjoint(WAITS.values())
    is_waiting |= bool(pod.gates and pod.requested.conditions)
    return not pod.ended and (pod.deleting or (pod.can_fail and not is_waiting))
