"""Reads the Jobs that one condition of `wait-for` means, once for all pods that wait for them.

A *snapshot* has the existing and deleted Jobs of one *target* (a Job's name, or a selector) for one run, at one moment.
A snapshot from the watches may lag, so it can only hold a pod back. Only a *fresh* snapshot, from the API, can let a
pod start.

A *run* names one execution of a pipeline, such as a date. Jobs that repeat the same work, such as two of one name, are
its *attempts*. The last state of a deleted Job is its *outcome*, which the controller stores in a WaitRecord.
"""

import asyncio
from collections import defaultdict
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Final

from konductor_core.conditions.selections import ANY_JOB, KnownJob, is_of_run
from konductor_core.conditions.wait_for import PodContext, Unmet, deciding_state, unmet_conditions
from konductor_core.controller.pods.waiting.wait_for.jobs import FAILURE_RECHECK_SECONDS, JobCache, JobEntry, now
from konductor_core.controller.work_queue import WorkQueue
from konductor_core.kube_client import ApiUnavailable, KubernetesClient, Scope
from konductor_core.rules.wait_for.dependents import JobListing, has_ended_since
from konductor_core.rules.wait_for.jobs import SeenJob, version_number
from konductor_core.rules.wait_for.outcomes import JobOutcome, Proof
from konductor_core.values.identity import ObjectRef
from konductor_core.values.selectors import is_selector, selected_owner

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Mapping

    from konductor_core.controller.pods.waiting.wait_for.cron_jobs import CronJobList, CronJobLister
    from konductor_core.controller.pods.waiting.wait_for.records import WaitRecordCache
    from konductor_core.controller.watches.cluster_cache import ClusterCache
    from konductor_core.models import Condition
    from konductor_core.values.shapes import Json

__all__ = ["JobSnapshot", "JobSnapshotReader"]

JOBS_PER_SECOND_OF_REUSE: Final = 2_000
"""A snapshot of this many Jobs is reused for a second after it was made, even if it is outdated.

Otherwise each change of one Job would cause a pass through all Jobs.
"""
MIN_JOBS_FOR_REUSE: Final = 100
"""A snapshot of fewer Jobs is never reused once it is outdated."""

_Selection = tuple[ObjectRef, str]
"""A target and a run."""
_Batch = _Selection | str
"""What one reading serves: a selection, or in a namespace all selections that need the CronJobs too."""


@dataclass(slots=True)
class JobSnapshot:
    """The Jobs of one target and run at one moment."""

    target: ObjectRef
    made_at: float
    """The time of the event loop."""
    jobs: dict[str, KnownJob] = field(default_factory=dict)
    """The existing and the deleted Jobs, by uid."""
    outcomes: list[JobOutcome] = field(default_factory=list)
    """The last states of the deleted Jobs."""
    listing: JobListing | None = None
    """The list from the API behind a fresh snapshot. None for a snapshot from the watches."""
    cron_jobs: CronJobList | None = None
    """The namespace's CronJobs, listed with the Jobs, if the request has asked for them."""
    is_outdated: bool = False
    """True if a Job of the namespace has changed since the snapshot was made."""
    _verdicts: dict[tuple[Condition, str, PodContext], tuple[list[Unmet], bool]] = field(default_factory=dict)
    """The cached results of `judge`, by its arguments."""

    @property
    def reuse_seconds_left(self) -> float:
        """How much longer the snapshot may be reused although it is outdated."""
        if len(self.jobs) < MIN_JOBS_FOR_REUSE:
            return 0.0
        return max(0.0, self.made_at + len(self.jobs) / JOBS_PER_SECOND_OF_REUSE - now())

    def proven(self, proofs: Collection[Proof], created_ms: int) -> frozenset[str]:
        """Return the uids of the deleted Jobs whose outcomes count for a pod that was created at `created_ms`.

        An outcome counts if the Job ended after the pod's creation. An older one needs a *proof*: a WaitRecord that
        says that the outcome counts for the pod, its revision or its workload, as for a replica that is added a week
        after its migration.
        """
        return frozenset(
            outcome.job.uid
            for outcome in self.outcomes
            if has_ended_since(outcome.job, created_ms) or any(proof.covers(outcome) for proof in proofs)
        )

    def judge(self, condition: Condition, home: str, pod: PodContext) -> tuple[list[Unmet], bool]:
        """Judge a condition for a pod of the namespace `home`.

        Return two things: a list that is empty if the condition is met, and else says why not; and whether the verdict
        is provisional. No watch event may tell us when a provisional verdict changes, so the caller must ask again
        later.
        """
        arguments = condition, home, pod
        if arguments not in self._verdicts:
            observed_state = deciding_state(condition, list(self.jobs.values()), pod)
            observed_states = {self.target: observed_state} if observed_state else {}
            unmet = unmet_conditions([condition], home, pod.run, observed_states)
            is_unverified = bool(observed_state and observed_state.is_unverified)
            self._verdicts[arguments] = unmet, is_unverified
        return self._verdicts[arguments]


class JobSnapshotReader:
    """Makes snapshots of Jobs, and shares them among pods. Its coroutines and futures raise `ApiError`."""

    def __init__(
        self,
        cache: ClusterCache,
        api: KubernetesClient,
        jobs: JobCache,
        records: WaitRecordCache,
        cron_jobs: CronJobLister,
    ) -> None:
        self._cache = cache
        self._api = api
        self._jobs = jobs
        self._records = records
        self._cron_jobs = cron_jobs
        self._watched: dict[_Selection, tuple[int, JobSnapshot]] = {}
        """For each selection: its namespace's count of changes before the last snapshot, and that snapshot."""
        self._change_counts: defaultdict[str, int] = defaultdict(int)
        """How often the Jobs of each namespace have changed."""
        self._requests: dict[_Batch, dict[_Selection, asyncio.Future[JobSnapshot]]] = {}
        """The requested fresh snapshots whose reading has not begun yet."""
        self._served: set[_Batch] = set()
        """The batches that the queue has served since the last sweep."""
        self._queue: WorkQueue[_Batch] = WorkQueue(self._serve, spacing=0.05, longest_spacing=0.2, group=_namespace_of)
        self.run = self._queue.run
        self.stands_for_run: Callable[[str, str], bool] = lambda _uid, _run: False
        """Returns whether selectors count the Job with a uid as one of a run, whatever the Job's own run is."""
        jobs.event_handlers.append(self._job_changed)

    async def watched(self, target: ObjectRef, run: str) -> JobSnapshot:
        """Return a snapshot from the watches. If it `is_outdated`, ask again after its `reuse_seconds_left`."""
        changes = self._change_counts[target.namespace]
        if last := self._watched.get((target, run)):
            earlier_changes, job_snapshot = last
            job_snapshot.is_outdated = earlier_changes != changes
            # Even an unchanged snapshot expires, because Redis may by now show that a failed Job was superseded.
            expires_at = job_snapshot.made_at + FAILURE_RECHECK_SECONDS
            if job_snapshot.reuse_seconds_left or (not job_snapshot.is_outdated and now() < expires_at):
                return job_snapshot
        job_snapshot = await self._make_snapshot(target, run, None)
        self._watched[target, run] = changes, job_snapshot
        return job_snapshot

    def request(self, target: ObjectRef, run: str, *, with_cron_jobs: bool = False) -> asyncio.Future[JobSnapshot]:
        """Return a future for the next fresh snapshot, which all callers share until its reading begins.

        A reading that is already under way is not shared, because it may predate the caller's Jobs.
        """
        # The API can select neither the Jobs of one CronJob, nor the CronJobs whose Jobs have a label. So a hundred
        # pods that each await another CronJob must share their lists of the whole namespace.
        batch = target.namespace if with_cron_jobs or selected_owner(target.name) else (target, run)
        requests = self._requests.setdefault(batch, {})
        if (target, run) not in requests:
            requests[target, run] = asyncio.get_running_loop().create_future()
            self._queue.add(batch)
        return requests[target, run]

    async def fresh(self, target: ObjectRef, run: str) -> JobSnapshot:
        """Return a snapshot from the API, which is not shared. The listed Jobs also go into the `JobCache`."""
        (job_snapshot,) = await self._read(target.namespace, [(target, run)])
        return job_snapshot

    def sweep(self) -> None:
        """Forget the cached snapshots, and the queue's backoff for batches without an open request.

        The caller does this regularly, so that memory does not grow with every run that a pod has ever waited for.
        """
        self._watched.clear()
        for batch in self._served - self._requests.keys():
            self._queue.forget(batch)
        self._served.clear()

    async def _serve(self, batch: _Batch) -> None:
        """Read the requested snapshots of a batch, and complete their futures in every case."""
        if (requests := self._requests.pop(batch, None)) is None:
            return
        failure: Exception = ApiUnavailable("the list of Jobs was not finished in time")  # as by the queue's timeout
        try:
            cron_jobs = await self._cron_jobs.fresh(batch) if isinstance(batch, str) else None
            job_snapshots = await self._read(_namespace_of(batch), requests)
            for request, job_snapshot in zip(requests.values(), job_snapshots, strict=True):
                job_snapshot.cron_jobs = cron_jobs
                request.set_result(job_snapshot)
        except Exception as error:  # noqa: BLE001 - each caller gets it, with its traceback
            failure = error
        finally:
            for request in requests.values():
                if not request.done():
                    request.set_exception(failure)
                    request.exception()  # else asyncio logs an error that no caller is left to read
            self._served.add(batch)

    async def _read(self, namespace: str, selections: Collection[_Selection]) -> list[JobSnapshot]:
        """Return a fresh snapshot for each of a namespace's selections, from one list of Jobs."""
        began = now()

        def note(body: Json) -> tuple[str, bool]:
            seen = SeenJob.of(body)
            self._jobs.note(seen, began)
            return seen.known.uid, seen.known.observed_state.is_deleting

        names = {target.name for target, _ in selections}
        name = names.pop() if len(names) == 1 else ANY_JOB
        uids_and_deleting, version = await self._api.snapshot(_scope(namespace, name), note)
        is_deleting_by_uid = dict(uids_and_deleting)
        job_snapshots = [await self._make_snapshot(*selection, is_deleting_by_uid) for selection in selections]
        deleted_jobs = [outcome.job for job_snapshot in job_snapshots for outcome in job_snapshot.outcomes]
        if any(job.observed_state.is_final for job in deleted_jobs):
            # A snapshot relies on a deleted Job. But a newer attempt may have failed and been deleted since, and
            # another replica may have stored that outcome. Our watch of WaitRecords may lag, so read them from the API.
            # A CronJob's attempts have different names.
            is_one_name = not is_selector(name) and not any(job.cron_job for job in deleted_jobs)
            await self._records.refresh_outcomes(namespace, name if is_one_name else "")
            job_snapshots = [await self._make_snapshot(*selection, is_deleting_by_uid) for selection in selections]
        living_uids = frozenset(uid for uid, is_terminating in is_deleting_by_uid.items() if not is_terminating)
        for job_snapshot in job_snapshots:
            job_snapshot.listing = JobListing(living_uids, version_number(version))
        return job_snapshots

    async def _make_snapshot(self, target: ObjectRef, run: str, listed: Mapping[str, bool] | None) -> JobSnapshot:
        """Make a snapshot from the `JobCache`.

        `listed` maps the uid of each Job that the API has just listed to whether the Job is being deleted. If `listed`
        is None, the watches decide which Jobs exist.
        """
        entries = await self._jobs.matching(target)
        is_named = not is_selector(target.name)
        # Drop the Jobs of other runs. A Job without a run stays, which `is_selected=False` achieves. It cannot meet the
        # selector, but if it is a newer attempt at a deleted Job, then that Job's success no longer counts.
        stand_ins = set()
        if not is_named:
            stand_ins = {entry for entry in entries if self.stands_for_run(entry.job.uid, run)}
            entries = [
                entry
                for entry in entries
                if entry in stand_ins or is_of_run(entry.job.observed_state.run, run, is_selected=False)
            ]
        # Check the Jobs' states against their pods. An unfinished Job is checked only by name, in a fresh snapshot.
        jobs = await self._jobs.verify(target.namespace, entries, with_unfinished=is_named and listed is not None)
        job_snapshot = JobSnapshot(target, now())
        for entry, job in zip(entries, jobs, strict=True):
            is_deleted, is_terminating = self._deletion_flags(target.namespace, entry, job, listed)
            job_snapshot.jobs[job.uid] = job
            if entry in stand_ins:
                job_snapshot.jobs[job.uid] = job._replace(observed_state=replace(job.observed_state, run=run))
            if is_deleted:
                job_snapshot.jobs[job.uid] = job._replace(
                    is_deleted=True, is_terminating=is_terminating, is_recent=entry.is_recent
                )
                # The workloads and pods for which the stored outcome counts.
                dependent_ids = entry.stored.dependent_ids if entry.stored else frozenset()
                job_snapshot.outcomes.append(JobOutcome(job, dependent_ids))
        return job_snapshot

    def _deletion_flags(
        self, namespace: str, entry: JobEntry, job: KnownJob, listed: Mapping[str, bool] | None
    ) -> tuple[bool, bool]:
        """Return whether a Job's deletion has begun, and whether the API still shows that deleted Job."""
        if listed is not None:
            is_terminating = listed.get(job.uid, False)
            return is_terminating or job.uid not in listed, is_terminating
        if entry.exists:
            return False, False
        watched = self._cache.workloads.items.get(ObjectRef("Job", namespace, job.name))
        return True, watched is not None and watched.uid == job.uid

    def _job_changed(self, namespace: str, _job: KnownJob) -> None:
        self._change_counts[namespace] += 1


def _namespace_of(batch: _Batch) -> str:
    return batch if isinstance(batch, str) else batch[0].namespace


def _scope(namespace: str, name: str) -> Scope:
    """Return the smallest scope that lists the Jobs of a name, or of a selector such as `[app=shop]`."""
    if is_selector(name):
        return Scope("Job", namespace, labels="" if selected_owner(name) else name[1:-1])
    # Unlike a get, a list has a resource version even if the Job is missing.
    return Scope("Job", namespace, fields=f"metadata.name={name}")
