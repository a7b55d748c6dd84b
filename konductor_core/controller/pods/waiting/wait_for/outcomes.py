"""Stores the outcomes of awaited Jobs, and the proofs that say for whom they count. Every replica does.

For each new waiter, its Jobs are listed once. That list begins after the waiter was seen, so the waiter has existed
together with each Job in the list, and with each Job that has a later resource version.
"""

import asyncio
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from typing import Final

from konductor_core.conditions.selections import KnownJob, is_of_run
from konductor_core.controller.objects.fact_reader import FactReader
from konductor_core.controller.observability.events import Notices
from konductor_core.controller.pods.waiting.wait_for.jobs import JobEntry, KnownJobs
from konductor_core.controller.pods.waiting.wait_for.readings import Reading, Readings
from konductor_core.controller.pods.waiting.wait_for.records import WaitRecords, report_refusal
from konductor_core.controller.watches.view import View
from konductor_core.controller.work_queue import object_queue
from konductor_core.kube_client import ApiError, ApiUnavailable
from konductor_core.rules.wait_for.outcomes import Outcome, Proof, needed_outcomes
from konductor_core.rules.wait_for.records import WaitRecord, outcome_key
from konductor_core.rules.wait_for.waiters import Listing, Waiter
from konductor_core.values.identity import ObjectRef

__all__ = ["Outcomes"]

RETRY: Final = 10.0
"""Seconds until the next attempt if the API server refuses records, or a Job's state is unverified."""
JOBS_AT_ONCE: Final = 100
"""The Jobs that a proof goes through before other tasks get a turn. A pod's release takes a dozen such turns."""


@dataclass(slots=True, eq=False)
class _Followed:
    """A waiter, with the list of each target that was made for it, or that it has requested."""

    waiter: Waiter
    listings: dict[ObjectRef, Listing]
    requests: dict[ObjectRef, asyncio.Future[Reading]] = field(default_factory=dict)
    is_warned: bool = False

    def is_witness(self, target: ObjectRef, entry: JobEntry, job: KnownJob) -> bool:
        """Tell if the outcome of a Job counts for the waiter because of one target."""
        if target not in self.listings or not job.counts_for(target.name, self.waiter.run):
            return False
        has_coexisted = self.listings[target].precedes_deletion(job.uid, entry.seen_version)
        return self.waiter.is_witness(job, has_coexisted=has_coexisted)


class Outcomes:
    """Follows the waiters that it is given. `unrecorded` has the Jobs that it has yet to look at."""

    def __init__(
        self,
        view: View,
        facts: FactReader,
        notices: Notices,
        *,
        jobs: KnownJobs,
        readings: Readings,
        records: WaitRecords,
    ) -> None:
        self._view = view
        self._facts = facts
        self._notices = notices
        self._jobs = jobs
        self._readings = readings
        self._records = records
        self._followed: dict[ObjectRef, _Followed] = {}
        self._awaiting: dict[str, dict[ObjectRef, dict[ObjectRef, _Followed]]] = {}
        """The same, by the namespace of each target, and by the target."""
        self._unproven = object_queue(self._prove, workers=4, spacing=0.02)
        self.unrecorded = object_queue(self._record, workers=4, spacing=0.02)
        jobs.listeners.append(self._job_changed)
        records.table.listeners.append(self._record_changed)

    async def run(self) -> None:
        """Write records until cancelled."""
        await self._records.synced.wait()
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._unproven.run())
            tasks.create_task(self.unrecorded.run())

    def follow(self, waiter: Waiter, listings: Mapping[ObjectRef, Listing]) -> None:
        """Record outcomes for a waiter from now on. `listings` are of reads that began after it was seen."""
        key = waiter.source.ref
        if key in self._followed and self._followed[key].waiter == waiter:
            return
        self.forget(key)
        if not waiter.targets or waiter.complete_record in self._records.table.items:
            return
        followed = self._followed[key] = _Followed(waiter, dict(listings))
        for target in waiter.targets:
            self._awaiting.setdefault(target.namespace, {}).setdefault(target, {})[key] = followed
        self._facts.watch(_as_watcher(key), waiter.targets)
        self._unproven.add(key)

    def forget(self, key: ObjectRef) -> None:
        """Record no further outcomes for a pod or a template."""
        if (followed := self._followed.pop(key, None)) is None:
            return
        for target in followed.waiter.targets:
            targets = self._awaiting[target.namespace]
            del targets[target][key]
            if not targets[target]:
                del targets[target]
            if not targets:
                del self._awaiting[target.namespace]
        self._facts.watch(_as_watcher(key), ())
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
        waiter = followed.waiter
        readable = [target for target in waiter.targets if self._facts.may_read(target, key.namespace)]
        uncovered, unstored = set(), []
        for target in readable:
            if not self._has_listing(followed, target):
                continue
            entries = await self._jobs.matching(target)
            proofs = self._records.proofs_of(waiter)
            for position, entry in enumerate(entries):
                if position % JOBS_AT_ONCE == 0:
                    await asyncio.sleep(0)
                job = entry.job
                if not followed.is_witness(target, entry, job):
                    continue
                if not any(proof.covers(entry.stored or Outcome(job)) for proof in proofs):
                    uncovered.add(job.uid)
                if entry.stored is None:
                    unstored.append(target._replace(name=job.name))
        is_written = not uncovered or await self._write_proof(followed, uncovered)
        for job_key in unstored:
            self.unrecorded.add(job_key)
        return None if is_written and len(readable) == len(waiter.targets) else RETRY

    def _has_listing(self, followed: _Followed, target: ObjectRef) -> bool:
        """Request the list that a waiter lacks, or take its result. Raises the `ApiError` of that list."""
        if target in followed.listings:
            return True
        if target not in followed.requests:
            followed.requests[target] = self._readings.request(target, followed.waiter.run)
            followed.requests[target].add_done_callback(lambda _: self._unproven.add(followed.waiter.source.ref))
        if not followed.requests[target].done():
            return False
        followed.listings[target] = followed.requests.pop(target).result().listing or Listing()
        return True

    async def _write_proof(self, followed: _Followed, jobs: Collection[str]) -> bool:
        """Return False if the API server refuses the proof."""
        waiter = followed.waiter
        if self._followed.get(waiter.source.ref) is not followed or waiter.complete_record in self._records.table.items:
            return True
        try:
            await self._records.write_proof(waiter, Proof(waiter.owner.ref.kind, waiter.witness, frozenset(jobs)))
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
        if any(entry.stored or self._witnesses(key.namespace, entry, entry.job) for entry in entries):
            is_done = await self._store(key.namespace, entries)
        if not is_done:
            return RETRY
        self.unrecorded.forget(key)
        return None

    async def _store(self, namespace: str, entries: Collection[JobEntry]) -> bool:
        """Return False if something is left to do."""
        if self._view.is_ending(namespace):  # or so new that the watch has yet to show it
            return False
        owner = self._view.namespaces.items[namespace]
        jobs = await self._jobs.verify(namespace, entries)
        is_done = not any(entry.seen and job.fact.is_unverified for entry, job in zip(entries, jobs, strict=True))
        outcomes = []
        for entry, job in zip(entries, jobs, strict=True):
            known = Outcome(job, entry.stored.witnesses if entry.stored else frozenset())
            added = set()
            for followed in self._witnesses(namespace, entry, job):
                proofs = self._records.proofs_of(followed.waiter)
                if not proofs:  # first, or the outcome would be taken for needless
                    is_done &= await self._write_proof(followed, ())
                    proofs = self._records.proofs_of(followed.waiter)
                if proofs and not any(proof.covers(known) for proof in proofs):
                    added.add(followed.waiter.witness)
            outcomes.append(Outcome(job, known.witnesses | added))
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
                await self._report(self._waiters_of(namespace, outcome.job), error)
                await self._void(namespace, outcome.job, outcomes[position + 1 :])
                return False
        return is_done

    async def _void(self, namespace: str, repeat: KnownJob, earlier: Collection[Outcome]) -> None:
        """Delete the outcomes that an attempt voids. Without its record, they would count again after a restart."""
        for outcome in earlier:
            record = self._records.table.items.get(outcome_key(namespace, outcome.job))
            runs = self._records.runs_of(outcome)
            if record and any(is_of_run(repeat.fact.run, run, is_selected=False) for run in runs):
                await self._records.delete(record)

    def _witnesses(self, namespace: str, entry: JobEntry, job: KnownJob) -> list[_Followed]:
        """Return the waiters for which the Job's outcome counts, unless the stored outcome names them already."""
        named = entry.stored.witnesses if entry.stored else ()
        found = []
        for target, waiters in self._awaiting.get(namespace, {}).items():
            for followed in waiters.values() if job.matches(target.name) else ():
                waiter = followed.waiter
                if waiter.witness in named or waiter.complete_record in self._records.table.items:
                    continue
                if followed.is_witness(target, entry, job):
                    found.append(followed)
        return found

    def _waiters_of(self, namespace: str, job: KnownJob) -> list[_Followed]:
        found: list[_Followed] = []
        for target, waiters in self._awaiting.get(namespace, {}).items():
            found += [followed for followed in waiters.values() if job.counts_for(target.name, followed.waiter.run)]
        return found

    async def _report(self, concerned: Collection[_Followed], error: ApiError) -> None:
        for followed in concerned:
            if not followed.is_warned:
                followed.is_warned = True
                await report_refusal(self._notices, followed.waiter.source, error)


def _as_watcher(waiter: ObjectRef) -> ObjectRef:
    """Keep these watches apart from those that judge the same pod, which end as soon as its conditions are met."""
    return waiter._replace(key="outcomes")
