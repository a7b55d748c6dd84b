"""Readings: the Jobs of one name or selector and one run, at one moment. The pods that wait for them share a reading.

A reading from the watches can hold a pod back. Only a fresh one, from the API, can let a pod start.
"""

import asyncio
from collections import defaultdict
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from typing import Final

from konductor_core.conditions.selections import KnownJob, is_of_run
from konductor_core.conditions.wait_for import PodContext, Unmet, deciding_state, unmet_conditions
from konductor_core.controller.pods.waiting.wait_for.jobs import FAILURE_KEPT, JobCache, JobEntry, now
from konductor_core.controller.pods.waiting.wait_for.records import WaitRecordCache
from konductor_core.controller.watches.cluster_cache import ClusterCache
from konductor_core.controller.work_queue import WorkQueue
from konductor_core.kube_client import ApiUnavailable, KubernetesClient, Scope
from konductor_core.models import Condition
from konductor_core.rules.wait_for.dependents import JobListing, has_ended_since
from konductor_core.rules.wait_for.jobs import SeenJob, version_number
from konductor_core.rules.wait_for.outcomes import JobOutcome, Proof
from konductor_core.values.identity import ObjectRef
from konductor_core.values.selectors import is_selector
from konductor_core.values.shapes import Json

__all__ = ["JobSnapshot", "JobSnapshotReader"]

JOBS_PER_SECOND: Final = 2_000
"""An outdated reading of this many Jobs serves for a second. Else each change of one Job would go through them all."""
FEW_JOBS: Final = 100
"""A reading of fewer Jobs never serves once it is outdated."""

_Selection = tuple[ObjectRef, str]
"""A target and a run."""


@dataclass(slots=True)
class JobSnapshot:
    """The `jobs` of a `target` by their uids, and the `outcomes` of the deleted ones. If fresh, it has a `listing`."""

    target: ObjectRef
    made_at: float
    jobs: dict[str, KnownJob] = field(default_factory=dict)
    outcomes: list[JobOutcome] = field(default_factory=list)
    listing: JobListing | None = None
    is_outdated: bool = False
    _verdicts: dict[tuple[Condition, str, PodContext], tuple[list[Unmet], bool]] = field(default_factory=dict)

    @property
    def grace(self) -> float:
        """The seconds for which the reading still serves although it is outdated."""
        if len(self.jobs) < FEW_JOBS:
            return 0.0
        return max(0.0, self.made_at + len(self.jobs) / JOBS_PER_SECOND - now())

    def proven(self, proofs: Collection[Proof], created_ms: int) -> frozenset[str]:
        """Return the uids of the deleted Jobs that count for a pod with these proofs and this time of creation."""
        return frozenset(
            outcome.job.uid
            for outcome in self.outcomes
            if has_ended_since(outcome.job, created_ms) or any(proof.covers(outcome) for proof in proofs)
        )

    def judge(self, condition: Condition, home: str, pod: PodContext) -> tuple[list[Unmet], bool]:
        """Return the condition if it is unmet for a pod of the namespace `home`, and whether time may change that."""
        if (condition, home, pod) not in self._verdicts:
            observed_state = deciding_state(condition, list(self.jobs.values()), pod)
            unmet = unmet_conditions(
                [condition], home, pod.run, {self.target: observed_state} if observed_state else {}
            )
            self._verdicts[condition, home, pod] = unmet, bool(observed_state and observed_state.is_unverified)
        return self._verdicts[condition, home, pod]


class JobSnapshotReader:
    """Makes and shares readings. All methods that wait raise `ApiError`."""

    def __init__(self, cache: ClusterCache, api: KubernetesClient, jobs: JobCache, records: WaitRecordCache) -> None:
        self._cache = cache
        self._api = api
        self._jobs = jobs
        self._records = records
        self._watched: dict[_Selection, tuple[int, JobSnapshot]] = {}
        """The last reading of each selection, with the number of `_changes` in its namespace before it."""
        self._changes: defaultdict[str, int] = defaultdict(int)
        self._requests: dict[_Selection, asyncio.Future[JobSnapshot]] = {}
        self._served: set[_Selection] = set()
        self._queue: WorkQueue[_Selection] = WorkQueue(
            self._serve, spacing=0.05, longest_spacing=0.2, group=lambda key: key[0].namespace
        )
        self.run = self._queue.run
        jobs.event_handlers.append(self._job_changed)

    async def watched(self, target: ObjectRef, run: str) -> JobSnapshot:
        """Return what the watches show. If that `is_outdated`, ask again after its `grace`."""
        changes = self._changes[target.namespace]
        if last := self._watched.get((target, run)):
            earlier_changes, job_snapshot = last
            job_snapshot.is_outdated = earlier_changes != changes
            if job_snapshot.grace or (not job_snapshot.is_outdated and now() < job_snapshot.made_at + FAILURE_KEPT):
                return job_snapshot
        job_snapshot = await self._read(target, run, None)
        self._watched[target, run] = changes, job_snapshot
        return job_snapshot

    def request(self, target: ObjectRef, run: str) -> asyncio.Future[JobSnapshot]:
        """Return the next fresh reading. It begins after this call: one under way may predate the caller's Jobs."""
        if (target, run) not in self._requests:
            self._requests[target, run] = asyncio.get_running_loop().create_future()
            self._queue.add((target, run))
        return self._requests[target, run]

    async def fresh(self, target: ObjectRef, run: str) -> JobSnapshot:
        """Read the API for one caller."""
        began = now()

        def note(body: Json) -> tuple[str, bool]:
            seen = SeenJob.of(body)
            self._jobs.note(seen, began)
            return seen.known.uid, seen.known.observed_state.is_deleting

        found, version = await self._api.snapshot(_scope(target), note)
        listed = dict(found)
        job_snapshot = await self._read(target, run, listed)
        if any(outcome.job.observed_state.is_final for outcome in job_snapshot.outcomes):
            # The watches may lag behind a newer attempt that has come and gone, and that another replica has stored.
            is_one_name = not is_selector(target.name) and not any(
                outcome.job.cron_job for outcome in job_snapshot.outcomes
            )
            await self._records.refresh_outcomes(target.namespace, target.name if is_one_name else "")
            job_snapshot = await self._read(target, run, listed)
        living = frozenset(uid for uid, is_terminating in listed.items() if not is_terminating)
        job_snapshot.listing = JobListing(living, version_number(version))
        return job_snapshot

    def sweep(self) -> None:
        """Forget the shared readings, and the pace of the selections that nobody has asked for."""
        self._watched.clear()
        for selection in self._served - self._requests.keys():
            self._queue.forget(selection)
        self._served.clear()

    async def _serve(self, selection: _Selection) -> None:
        if (request := self._requests.pop(selection, None)) is None:
            return
        try:
            request.set_result(await self.fresh(*selection))
        except Exception as error:  # noqa: BLE001 - each caller gets it, with its traceback
            request.set_exception(error)
        finally:
            if not request.done():
                request.set_exception(ApiUnavailable("the list of Jobs was not finished in time"))
            request.exception()  # else asyncio logs an error that no caller is left to read
            self._served.add(selection)

    async def _read(self, target: ObjectRef, run: str, listed: Mapping[str, bool] | None) -> JobSnapshot:
        """`listed` tells for the uid of each Job in the API whether it is being deleted. Without it, the watches do."""
        entries = await self._jobs.matching(target)
        is_named = not is_selector(target.name)
        if not is_named:  # a Job without a run is not selected, but can void an outcome
            entries = [entry for entry in entries if is_of_run(entry.job.observed_state.run, run, is_selected=False)]
        jobs = await self._jobs.verify(target.namespace, entries, with_unfinished=is_named and listed is not None)
        job_snapshot = JobSnapshot(target, now())
        for entry, job in zip(entries, jobs, strict=True):
            is_deleted, is_terminating = self._presence(target.namespace, entry, job, listed)
            job_snapshot.jobs[job.uid] = job
            if is_deleted:
                job_snapshot.jobs[job.uid] = job._replace(
                    is_deleted=True, is_terminating=is_terminating, is_recent=entry.is_recent
                )
                job_snapshot.outcomes.append(
                    JobOutcome(job, entry.stored.dependent_ids if entry.stored else frozenset())
                )
        return job_snapshot

    def _presence(
        self, namespace: str, entry: JobEntry, job: KnownJob, listed: Mapping[str, bool] | None
    ) -> tuple[bool, bool]:
        """Return `is_deleted` and `is_terminating` of a Job."""
        if listed is not None:
            return listed.get(job.uid, True), listed.get(job.uid, False)
        if entry.exists:
            return False, False
        watched = self._cache.workloads.items.get(ObjectRef("Job", namespace, job.name))
        return True, watched is not None and watched.uid == job.uid

    def _job_changed(self, namespace: str, _job: KnownJob) -> None:
        self._changes[namespace] += 1


def _scope(target: ObjectRef) -> Scope:
    if is_selector(target.name):
        return Scope("Job", target.namespace, labels=target.name[1:-1])
    # Unlike a get, a list has a resource version even if the Job is missing.
    return Scope("Job", target.namespace, fields=f"metadata.name={target.name}")
