"""Stores the outcomes of awaited Jobs, and the proofs that say for whom they count. Every replica does.

For each new waiter, its Jobs are listed once. That list begins after the waiter was seen, so the waiter has existed
together with each Job in the list, and with each Job that has a later resource version.
"""

import asyncio
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from typing import Final

from konductor_core.conditions.selections import KnownJob, is_of_run
from konductor_core.controller.objects.observed_state_reader import ObservedStateReader
from konductor_core.controller.observability.events import EventRecorder
from konductor_core.controller.pods.waiting.wait_for.job_snapshots import JobSnapshot, JobSnapshotReader
from konductor_core.controller.pods.waiting.wait_for.jobs import JobCache, JobEntry
from konductor_core.controller.pods.waiting.wait_for.records import WaitRecordCache, report_refusal
from konductor_core.controller.watches.cluster_cache import ClusterCache
from konductor_core.controller.work_queue import object_queue
from konductor_core.kube_client import ApiError, ApiUnavailable
from konductor_core.rules.wait_for.dependents import Dependent, JobListing
from konductor_core.rules.wait_for.outcomes import JobOutcome, Proof, needed_outcomes
from konductor_core.rules.wait_for.records import WaitRecord, outcome_key
from konductor_core.values.identity import ObjectRef

__all__ = ["OutcomeRecorder"]

RETRY: Final = 10.0
"""Seconds until the next attempt if the API server refuses records, or a Job's state is unverified."""
JOBS_AT_ONCE: Final = 100
"""The Jobs that a proof goes through before other tasks get a turn. A pod's release takes a dozen such turns."""


@dataclass(slots=True, eq=False)
class _TrackedDependent:
    """A waiter, with the list of each target that was made for it, or that it has requested."""

    dependent: Dependent
    listings: dict[ObjectRef, JobListing]
    requests: dict[ObjectRef, asyncio.Future[JobSnapshot]] = field(default_factory=dict)
    is_warned: bool = False

    def accepts_outcome(self, target: ObjectRef, entry: JobEntry, job: KnownJob) -> bool:
        """Tell if the outcome of a Job counts for the waiter because of one target."""
        if target not in self.listings or not job.counts_for(target.name, self.dependent.run):
            return False
        has_coexisted = self.listings[target].has_coexisted(job.uid, entry.seen_version)
        return self.dependent.accepts_outcome(job, has_coexisted=has_coexisted)


class OutcomeRecorder:
    """Follows the waiters that it is given. `unrecorded` has the Jobs that it has yet to look at."""

    def __init__(
        self,
        cache: ClusterCache,
        state_reader: ObservedStateReader,
        recorder: EventRecorder,
        *,
        jobs: JobCache,
        snapshot_reader: JobSnapshotReader,
        records: WaitRecordCache,
    ) -> None:
        self._cache = cache
        self._state_reader = state_reader
        self._recorder = recorder
        self._jobs = jobs
        self._snapshot_reader = snapshot_reader
        self._records = records
        self._followed: dict[ObjectRef, _TrackedDependent] = {}
        self._awaiting: dict[str, dict[ObjectRef, dict[ObjectRef, _TrackedDependent]]] = {}
        """The same, by the namespace of each target, and by the target."""
        self._unproven = object_queue(self._prove, workers=4, spacing=0.02)
        self.unrecorded = object_queue(self._record, workers=4, spacing=0.02)
        jobs.event_handlers.append(self._job_changed)
        records.table.event_handlers.append(self._record_changed)

    async def run(self) -> None:
        """Write records until cancelled."""
        await self._records.synced.wait()
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._unproven.run())
            tasks.create_task(self.unrecorded.run())

    def follow(self, dependent: Dependent, listings: Mapping[ObjectRef, JobListing]) -> None:
        """Record outcomes for a waiter from now on. `listings` are of reads that began after it was seen."""
        key = dependent.source.ref
        if key in self._followed and self._followed[key].dependent == dependent:
            return
        self.forget(key)
        if not dependent.targets or dependent.complete_record in self._records.table.items:
            return
        followed = self._followed[key] = _TrackedDependent(dependent, dict(listings))
        for target in dependent.targets:
            self._awaiting.setdefault(target.namespace, {}).setdefault(target, {})[key] = followed
        self._state_reader.watch(_as_watcher(key), dependent.targets)
        self._unproven.add(key)

    def forget(self, key: ObjectRef) -> None:
        """Record no further outcomes for a pod or a template."""
        if (followed := self._followed.pop(key, None)) is None:
            return
        for target in followed.dependent.targets:
            targets = self._awaiting[target.namespace]
            del targets[target][key]
            if not targets[target]:
                del targets[target]
            if not targets:
                del self._awaiting[target.namespace]
        self._state_reader.watch(_as_watcher(key), ())
        self._unproven.forget(key)

    def _job_changed(self, namespace: str, job: KnownJob) -> None:
        if namespace in self._awaiting or namespace in self._records.outcome_counts:
            self.unrecorded.add(ObjectRef("Job", namespace, job.name))

    def _record_changed(self, key: ObjectRef, before: WaitRecord | None, after: WaitRecord | None) -> None:
        record = after or before
        if record and record.outcome:  # this replica may know of a newer attempt, or of a waiter that needs it
            self._job_changed(key.namespace, record.outcome.job)

    # ------------------------------------------------------------------------------------------------ a new waiter

    async def _prove(self, key: ObjectRef) -> float | None:
        followed = self._followed.get(key)
        if followed is None:
            self._unproven.forget(key)
            return None
        dependent = followed.dependent
        readable = [target for target in dependent.targets if self._state_reader.may_read(target, key.namespace)]
        uncovered, unstored = set(), []
        for target in readable:
            if not self._has_listing(followed, target):
                continue
            entries = await self._jobs.matching(target)
            proofs = self._records.proofs_of(dependent)
            for position, entry in enumerate(entries):
                if position % JOBS_AT_ONCE == 0:
                    await asyncio.sleep(0)
                job = entry.job
                if not followed.accepts_outcome(target, entry, job):
                    continue
                if not any(proof.covers(entry.stored or JobOutcome(job)) for proof in proofs):
                    uncovered.add(job.uid)
                if entry.stored is None:
                    unstored.append(target._replace(name=job.name))
        is_written = not uncovered or await self._write_proof(followed, uncovered)
        for job_key in unstored:
            self.unrecorded.add(job_key)
        return None if is_written and len(readable) == len(dependent.targets) else RETRY

    def _has_listing(self, followed: _TrackedDependent, target: ObjectRef) -> bool:
        """Request the list that a waiter lacks, or take its result. Raises the `ApiError` of that list."""
        if target in followed.listings:
            return True
        if target not in followed.requests:
            followed.requests[target] = self._snapshot_reader.request(target, followed.dependent.run)
            followed.requests[target].add_done_callback(lambda _: self._unproven.add(followed.dependent.source.ref))
        if not followed.requests[target].done():
            return False
        followed.listings[target] = followed.requests.pop(target).result().listing or JobListing()
        return True

    async def _write_proof(self, followed: _TrackedDependent, jobs: Collection[str]) -> bool:
        """Return False if the API server refuses the proof."""
        dependent = followed.dependent
        if (
            self._followed.get(dependent.source.ref) is not followed
            or dependent.complete_record in self._records.table.items
        ):
            return True
        try:
            await self._records.write_proof(
                dependent, Proof(dependent.owner.ref.kind, dependent.dependent_id, frozenset(jobs))
            )
        except ApiUnavailable:
            raise
        except ApiError as error:
            await self._report([followed], error)
            return False
        return True

    # --------------------------------------------------------------------------------------------- a changed Job

    async def _record(self, key: ObjectRef) -> float | None:
        """Store what is needed of all attempts of a Job."""
        entries = await self._jobs.matching(key)
        is_done = True
        if any(entry.stored or self._dependent_ids(key.namespace, entry, entry.job) for entry in entries):
            is_done = await self._store(key.namespace, entries)
        if not is_done:
            return RETRY
        self.unrecorded.forget(key)
        return None

    async def _store(self, namespace: str, entries: Collection[JobEntry]) -> bool:
        """Return False if something is left to do."""
        if self._cache.is_terminating(namespace):  # or so new that the watch has yet to show it
            return False
        owner = self._cache.namespaces.items[namespace]
        jobs = await self._jobs.verify(namespace, entries)
        is_done = not any(
            entry.seen and job.observed_state.is_unverified for entry, job in zip(entries, jobs, strict=True)
        )
        outcomes = []
        for entry, job in zip(entries, jobs, strict=True):
            known = JobOutcome(job, entry.stored.dependent_ids if entry.stored else frozenset())
            added = set()
            for followed in self._dependent_ids(namespace, entry, job):
                proofs = self._records.proofs_of(followed.dependent)
                if not proofs:  # first, or the outcome would be taken for needless
                    is_done &= await self._write_proof(followed, ())
                    proofs = self._records.proofs_of(followed.dependent)
                if proofs and not any(proof.covers(known) for proof in proofs):
                    added.add(followed.dependent.dependent_id)
            outcomes.append(JobOutcome(job, known.dependent_ids | added))
        needed = needed_outcomes(outcomes, self._records.runs_of)
        # The newest first: an earlier success must never be stored without the attempt that voids it.
        outcomes.sort(key=lambda outcome: outcome.job.order, reverse=True)
        for position, outcome in enumerate(outcomes):
            try:
                if outcome.job.uid in needed:
                    await self._records.write_outcome(owner, outcome)
            except ApiUnavailable:
                raise
            except ApiError as error:
                await self._report(self._dependents_of(namespace, outcome.job), error)
                await self._void(namespace, outcome.job, outcomes[position + 1 :])
                return False
        return is_done

    async def _void(self, namespace: str, repeat: KnownJob, earlier: Collection[JobOutcome]) -> None:
        """Delete the outcomes that an attempt voids. Without its record, they would count again after a restart."""
        for outcome in earlier:
            record = self._records.table.items.get(outcome_key(namespace, outcome.job))
            runs = self._records.runs_of(outcome)
            if record and any(is_of_run(repeat.observed_state.run, run, is_selected=False) for run in runs):
                await self._records.delete(record)

    def _dependent_ids(self, namespace: str, entry: JobEntry, job: KnownJob) -> list[_TrackedDependent]:
        """Return the waiters for which the Job's outcome counts, unless the stored outcome names them already."""
        named = entry.stored.dependent_ids if entry.stored else ()
        found = []
        for target, dependents in self._awaiting.get(namespace, {}).items():
            for followed in dependents.values() if job.matches(target.name) else ():
                dependent = followed.dependent
                if dependent.dependent_id in named or dependent.complete_record in self._records.table.items:
                    continue
                if followed.accepts_outcome(target, entry, job):
                    found.append(followed)
        return found

    def _dependents_of(self, namespace: str, job: KnownJob) -> list[_TrackedDependent]:
        found: list[_TrackedDependent] = []
        for target, dependents in self._awaiting.get(namespace, {}).items():
            found += [
                followed for followed in dependents.values() if job.counts_for(target.name, followed.dependent.run)
            ]
        return found

    async def _report(self, concerned: Collection[_TrackedDependent], error: ApiError) -> None:
        for followed in concerned:
            if not followed.is_warned:
                followed.is_warned = True
                await report_refusal(self._recorder, followed.dependent.source, error)


def _as_watcher(dependent: ObjectRef) -> ObjectRef:
    """Keep these watches apart from those that judge the same pod, which end as soon as its conditions are met."""
    return dependent._replace(key="outcomes")
