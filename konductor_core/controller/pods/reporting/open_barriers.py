"""Writes an Event about each new Job whose barrier an earlier run has left open.

kubectl shows the same warning. But no user sees that one for the Job of a CronJob or of a deployment tool.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, NamedTuple

from konductor_core.controller.datastore.store import keys_of
from konductor_core.controller.work_queue import WorkQueue
from konductor_core.errors import Unavailable
from konductor_core.flows.maintenance import gated_waiters
from konductor_core.kube_client import ApiUnavailable
from konductor_core.models import BarrierStatus
from konductor_core.rules.arrivals.attempts import Attempt
from konductor_core.rules.arrivals.earlier_runs import BarrierUse, barrier_uses, earlier_run_warning
from konductor_core.values.identity import ObjectRef
from konductor_core.values.kube_objects import KubeJob

if TYPE_CHECKING:
    from konductor_core.controller.datastore.store import RedisStore
    from konductor_core.controller.observability.events import EventRecorder
    from konductor_core.controller.watches.cluster_cache import ClusterCache, Pod, Table
    from konductor_core.kube_client import KubernetesClient
    from konductor_core.rules.arrivals.jobs import Job

__all__ = ["OpenBarrierReporter"]

REMEMBERED: Final = 10_000
"""Pairs of a Job and a barrier that are not checked again. A second check only costs time."""


class _JobUse(NamedTuple):
    job: ObjectRef
    uid: str
    use: BarrierUse


class OpenBarrierReporter:
    """Checks each Job once at each of its barriers: by its template, or else by its first pod."""

    def __init__(
        self,
        cache: ClusterCache,
        jobs: Table[ObjectRef, Job],
        api: KubernetesClient,
        store: RedisStore,
        recorder: EventRecorder,
    ) -> None:
        self._cache = cache
        self._jobs = jobs
        self._api = api
        self._store = store
        self._recorder = recorder
        self._seen: set[tuple[str, ObjectRef]] = set()
        self._queue = WorkQueue(self._work, workers=2, outages=(Unavailable, ApiUnavailable))

    async def run(self) -> None:
        """Check until cancelled."""
        with self._jobs.followed_by(self._job_changed), self._cache.pods.followed_by(self._pod_changed):
            await self._queue.run()

    def _job_changed(self, key: ObjectRef, before: Job | None, job: Job | None) -> None:
        if job and job.is_active and job.templates and (before is None or before.uid != job.uid):
            self._add(key, job.uid, job.templates[0])

    def _pod_changed(self, key: ObjectRef, before: Pod | None, pod: Pod | None) -> None:
        if pod is None or pod.ended or not pod.job_uid or (before and before.uid == pod.uid):
            return
        attempt = pod.attempt
        if attempt is None:  # the pod arrives nowhere, but may have a hold
            hold, awaited = pod.requested.hold_until, tuple(wait.id for wait in pod.requested.waits)
            attempt = Attempt(
                namespace=key.namespace, name=key.name, uid=pod.uid, targets=(), awaited=awaited, hold=hold
            )
        self._add(ObjectRef("Job", key.namespace, pod.job), pod.job_uid, attempt)

    def _add(self, job: ObjectRef, uid: str, pod: Attempt) -> None:
        if len(self._seen) >= REMEMBERED:
            self._seen.clear()
        for use in barrier_uses(pod):
            if (uid, use.ref) not in self._seen:
                self._seen.add((uid, use.ref))
                self._queue.add(_JobUse(job, uid, use))

    async def _work(self, due: _JobUse) -> None:
        ref = await self._store.resolve(due.use.ref.parent, due.use.ref.key)
        latch = await self._store.run(gated_waiters.latch(keys_of(ref)))
        if latch and latch.phase == "Open":  # a first run costs neither a snapshot nor a call of the API
            await self._warn(due, ref)
        self._queue.forget(due)

    async def _warn(self, due: _JobUse, ref: ObjectRef) -> None:
        job, barrier = KubeJob(await self._api.get(due.job) or {}), await self._store.read(ref)
        if job.uid != due.uid or not isinstance(barrier, BarrierStatus):
            return
        if warning := earlier_run_warning(job, due.use, barrier.spec, barrier.to_dict(), job.created_ms):
            await self._recorder.emit(due.job, due.uid, "BarrierAlreadyOpen", warning, identity=ref.id)
