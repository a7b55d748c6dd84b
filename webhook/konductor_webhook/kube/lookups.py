"""Lookups in the cluster during a review: the Job of a pod, and the gates behind a gate."""

from __future__ import annotations

import asyncio
import logging
from typing import TYPE_CHECKING, Final

from konductor_core.pods.annotations import Annotation
from konductor_core.rules.repeats import time_and_work
from konductor_core.rules.schedules import (
    FIRST_CREATED,
    SCHEDULED,
    cron_job_of,
    first_created,
)
from konductor_core.values.kube_objects import KubeJob, KubePod
from konductor_webhook.injection.environment import NO_JOB, PodJob, job_of
from konductor_webhook.kube.cluster import ApiError
from konductor_webhook.validation.objects import referred, refuse_cycle

if TYPE_CHECKING:
    from konductor_core.conditions.cycles import CycleSearch
    from konductor_core.values.identity import ObjectRef
    from konductor_core.values.shapes import Json
    from konductor_webhook.kube.cluster import Cluster

__all__ = ["GateLookup", "JobLookup"]

log = logging.getLogger(__name__)

MAX_CACHED: Final = 10_000
"""Jobs that are kept in memory."""
SEARCH_TIMEOUT: Final = 2.0
"""Seconds for a search. The controller reports the remaining cycles in the status of their gates."""


class JobLookup:
    """Looks up the Jobs of pods, each once: what the pods need of a Job does not change.

    The pods of a Job are created at one time, so that their reviews share a lookup that is under way.
    """

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._known: dict[str, PodJob] = {}
        self._asked: dict[tuple[str, str, str], asyncio.Task[PodJob]] = {}

    async def of(self, namespace: str, body: Json) -> PodJob:
        """Return the Job of a pod, as far as the pod depends on it. Raises `InvalidInput` for malformed metadata."""
        pod = KubePod(body)
        name, uid = job_of(pod.metadata)
        if not any(owner.get("uid") == uid for owner in pod.owners):
            return NO_JOB
        if uid in self._known:
            return self._known[uid]
        asked = namespace, name, uid
        if asked not in self._asked:
            self._asked[asked] = asyncio.create_task(self._look_up(*asked, pod))
            self._asked[asked].add_done_callback(lambda _: self._asked.pop(asked))
        return await asyncio.shield(self._asked[asked])  # a review that is given up ends no lookup of others

    async def _look_up(self, namespace: str, name: str, uid: str, pod: KubePod) -> PodJob:
        try:
            job = KubeJob(await self._cluster.job(namespace, name) or {})
            if job.uid != uid:
                return PodJob(scheduled=f"its Job {name} does not exist any more")
            found = await self._describe(job, pod)
        except ApiError as error:
            log.warning("%s/job/%s: %s; pods that depend on it are refused", namespace, name, error)
            return PodJob(scheduled=f"its Job cannot be read: {error}", is_unread=True)
        if len(self._known) >= MAX_CACHED:
            self._known.clear()
        # The parallelism can change: a work queue of one pod may get more, and a hold admits as many as it says.
        is_single_queue = not job.spec.get("completions") and found.completions == 1
        is_pool_in_hold = found.completions != 1 and not job.is_indexed and Annotation.HOLD_UNTIL in pod.annotations
        if not is_single_queue and not is_pool_in_hold:
            self._known[uid] = found
        return found

    async def _describe(self, job: KubeJob, pod: KubePod) -> PodJob:
        """Return what pods need of a Job. Its CronJob has the time zone and the schedule."""
        metadata, namespace = job.metadata, job.namespace
        cron_job = await self._cluster.cron_job(namespace, name) if (name := cron_job_of(metadata)) else None
        others = await self._cluster.jobs(namespace) if cron_job and SCHEDULED not in job.annotations else []
        annotations = {**pod.annotations, **job.template.annotations}  # a second review finds no variables
        scheduled, work = time_and_work(metadata, {**pod.metadata, "annotations": annotations}, cron_job, others)
        first, is_rerun = first_created(metadata), FIRST_CREATED in job.annotations
        return PodJob(
            job.spec.get("completions") or int(job.size == 1),
            scheduled,
            work,
            created_ms=int(first.timestamp()) * 1000 if first else 0,
            rerun_ms=job.created_ms if is_rerun else 0,
            parallelism=job.parallelism,
        )


class GateLookup:
    """Searches the cluster for dependency cycles of gates."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster

    async def check(self, search: CycleSearch) -> None:
        """Finish a search. Raises `InvalidInput` for a cycle; failed lookups are only logged."""
        try:
            async with asyncio.timeout(SEARCH_TIMEOUT):
                while search.pending:
                    gate = search.next()
                    search.add(gate, await self._targets(gate))
        except TimeoutError:
            log.warning("a gate was not checked for dependency cycles: no answer within %g s", SEARCH_TIMEOUT)
        except ApiError as error:
            log.warning("a gate was not checked for dependency cycles: %s", error)
        refuse_cycle(search)

    async def _targets(self, gate: ObjectRef) -> list[ObjectRef]:
        document = await self._cluster.object(gate)
        return [] if document is None else referred(document, gate.namespace)
