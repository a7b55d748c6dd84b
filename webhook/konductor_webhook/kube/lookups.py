"""Lookups in the cluster during an admission review: the Job of a pod, and the Gates that a Gate depends on."""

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
from konductor_webhook.validation.gate_cycles import refuse_cycle, targets_of

if TYPE_CHECKING:
    from konductor_core.conditions.cycles import CycleSearch
    from konductor_core.values.identity import ObjectRef
    from konductor_core.values.shapes import Json
    from konductor_webhook.kube.cluster import Cluster

__all__ = ["GateLookup", "JobLookup"]

log = logging.getLogger(__name__)

MAX_CACHED: Final = 10_000
"""The most Jobs in the cache. A full cache is emptied."""
SEARCH_TIMEOUT: Final = 2.0
"""Seconds for a search for cycles. The controller reports a cycle that is missed here in the status of its Gates."""


class JobLookup:
    """Looks up the Job of a pod, and caches it if nothing that its pods need can change.

    A Job creates many pods at once, so their reviews share one running lookup.
    """

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._cache: dict[str, PodJob] = {}
        """By the Job's UID."""
        self._running: dict[tuple[str, str, str], asyncio.Task[PodJob]] = {}
        """The lookups in progress, by the Job's namespace, name and UID."""

    async def of(self, namespace: str, body: Json) -> PodJob:
        """Return what a pod needs to know of the Job that owns it. Raises `InvalidInput` for malformed metadata."""
        pod = KubePod(body)
        name, uid = job_of(pod.metadata)
        if not any(owner.get("uid") == uid for owner in pod.owners):  # `job_of` may also go by labels alone
            return NO_JOB
        if uid in self._cache:
            return self._cache[uid]
        job_key = namespace, name, uid
        if job_key not in self._running:
            self._running[job_key] = asyncio.create_task(self._look_up(*job_key, pod))
            self._running[job_key].add_done_callback(lambda _: self._running.pop(job_key))
        # A review that is cancelled must not cancel the lookup that other reviews wait for.
        return await asyncio.shield(self._running[job_key])

    async def _look_up(self, namespace: str, name: str, uid: str, pod: KubePod) -> PodJob:
        """Read a Job from the API. If it is gone or cannot be read, the result's `scheduled` has the reason."""
        try:
            job = KubeJob(await self._cluster.job(namespace, name) or {})
            if job.uid != uid:
                return PodJob(scheduled=f"its Job {name} does not exist any more")
            pod_job = await self._describe(job, pod)
        except ApiError as error:
            log.warning("%s/job/%s: %s; pods that depend on it are refused", namespace, name, error)
            return PodJob(scheduled=f"its Job cannot be read: {error}", is_unread=True)
        if len(self._cache) >= MAX_CACHED:
            self._cache.clear()
        # A Job's parallelism can change, so a Job whose pods depend on it is not cached. A work queue of one pod may
        # get more pods, and a `hold-until` lock admits as many pods of a Job without indexes as its parallelism says.
        is_single_queue = not job.spec.get("completions") and pod_job.completions == 1
        is_pool_in_hold = pod_job.completions != 1 and not job.is_indexed and Annotation.HOLD_UNTIL in pod.annotations
        if not is_single_queue and not is_pool_in_hold:
            self._cache[uid] = pod_job
        return pod_job

    async def _describe(self, job: KubeJob, pod: KubePod) -> PodJob:
        """Return what pods need to know of a Job. Its CronJob is read too, for the time zone and the schedule."""
        metadata, namespace = job.metadata, job.namespace
        cron_job_name = cron_job_of(metadata)
        cron_job = await self._cluster.cron_job(namespace, cron_job_name) if cron_job_name else None
        other_jobs = await self._cluster.jobs(namespace) if cron_job and SCHEDULED not in job.annotations else []
        # The template's annotations win: in a second review of the pod, its variables are replaced already.
        annotations = {**pod.annotations, **job.template.annotations}
        # `work` is the name that the Job shares with the Jobs that repeat it.
        scheduled, work = time_and_work(metadata, {**pod.metadata, "annotations": annotations}, cron_job, other_jobs)
        first_created_at = first_created(metadata)
        is_rerun = FIRST_CREATED in job.annotations  # `koncli rerun` has made the Job
        return PodJob(
            completions=job.spec.get("completions") or int(job.size == 1),
            scheduled=scheduled,
            work=work,
            created_ms=int(first_created_at.timestamp()) * 1000 if first_created_at else 0,
            rerun_ms=job.created_ms if is_rerun else 0,
            parallelism=job.parallelism,
        )


class GateLookup:
    """Searches the cluster for dependency cycles of gates."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster

    async def check(self, search: CycleSearch) -> None:
        """Finish a search. Raises `InvalidInput` if it finds a cycle; failed lookups are only logged."""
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
        """Return the Gates that a Gate waits for; none if it does not exist."""
        document = await self._cluster.object(gate)
        return [] if document is None else targets_of(document, gate.namespace)
