"""Writes an Event about each new Job whose barrier an earlier run has left open.

The webhook gives the same warning to kubectl. But no user sees that one if a CronJob or a deployment tool makes the
Job.

A *run* is one execution of a pipeline. If last night's run has left its barrier open, tonight's Jobs do not wait there.
"""

from typing import TYPE_CHECKING, Final, NamedTuple

from konductor_core.controller.work_queue import WorkQueue
from konductor_core.errors import Unavailable
from konductor_core.flows.maintenance import gated_waiters
from konductor_core.flows.protocol.objects import keys_of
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

MAX_REMEMBERED_CHECKS: Final = 10_000
"""The most pairs of a Job and a barrier that are remembered as checked. A second check only costs time."""


class _JobUse(NamedTuple):
    """A Job with its UID, and its use of one barrier."""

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
        self._checked: set[tuple[str, ObjectRef]] = set()
        """The UID of a Job and a barrier, for each check that was queued."""
        self._queue = WorkQueue(self._check, workers=2, outages=(Unavailable, ApiUnavailable))

    async def run(self) -> None:
        """Check until cancelled."""
        with self._jobs.followed_by(self._job_changed), self._cache.pods.followed_by(self._pod_changed):
            await self._queue.run()

    def _job_changed(self, ref: ObjectRef, before: Job | None, job: Job | None) -> None:
        if job and job.is_active and job.templates and (before is None or before.uid != job.uid):
            self._add(ref, job.uid, job.templates[0])

    def _pod_changed(self, ref: ObjectRef, before: Pod | None, pod: Pod | None) -> None:
        if pod is None or pod.ended or not pod.job_uid or (before and before.uid == pod.uid):
            return
        attempt = pod.attempt
        if attempt is None:  # no barrier counts the pod, but its `hold-until` may name one
            hold = pod.requested.hold_until
            awaited = tuple(wait.id for wait in pod.requested.waits)
            attempt = Attempt(
                namespace=ref.namespace, name=ref.name, uid=pod.uid, targets=(), awaited=awaited, hold=hold
            )
        self._add(ObjectRef("Job", ref.namespace, pod.job), pod.job_uid, attempt)

    def _add(self, job: ObjectRef, uid: str, pod: Attempt) -> None:
        """Queue a check of each barrier that the Job with this UID uses. `pod` is one of its pods, or its template."""
        if len(self._checked) >= MAX_REMEMBERED_CHECKS:
            self._checked.clear()
        for use in barrier_uses(pod):
            if (uid, use.ref) not in self._checked:
                self._checked.add((uid, use.ref))
                self._queue.add(_JobUse(job, uid, use))

    async def _check(self, job_use: _JobUse) -> None:
        """Warn about a Job if its barrier is open from an earlier run."""
        ref = await self._store.resolve(job_use.use.ref.parent, job_use.use.ref.key)
        latch = await self._store.run(gated_waiters.latch(keys_of(ref)))
        if latch and latch.phase == "Open":  # checked first, to spare a first run the snapshot and the API call
            await self._warn(job_use, ref)
        self._queue.forget(job_use)

    async def _warn(self, job_use: _JobUse, ref: ObjectRef) -> None:
        """Write the Event if an earlier run has opened the barrier `ref`, and the Job still exists."""
        job = KubeJob(await self._api.get(job_use.job) or {})
        barrier = await self._store.read(ref)
        if job.uid != job_use.uid or not isinstance(barrier, BarrierStatus):
            return
        if warning := earlier_run_warning(job, job_use.use, barrier.spec, barrier.to_dict(), job.created_ms):
            await self._recorder.emit(job_use.job, job_use.uid, "BarrierAlreadyOpen", warning, identity=ref.id)
