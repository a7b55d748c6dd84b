"""Stores what awaited Jobs did, so that `wait-for: job/migrate` can be met after `migrate` is deleted.

An *outcome* records the last state of a Job. A *dependent* is a gated pod or a pod template that awaits Jobs, and its
*proof* says which outcomes count for it. Both are WaitRecords, and every replica writes them.

Whether an outcome counts may depend on whether the Job and the dependent existed together. So the Jobs of each new
dependent are listed once. That list begins after the dependent was seen, so the dependent has existed together with
each Job in the list, and with each Job that has a later `resourceVersion`.

A *target* is a Job's name or a label selector in `wait-for`. A *run* names one execution of a pipeline, such as
tonight's date. The *attempts* of a Job are its repetitions, such as a second Job `migrate`. A newer attempt *voids* an
earlier one: the first `migrate`'s success no longer counts. A dependent's `complete_record` is the WaitRecord that says
that one of its pods has met all conditions. Once that exists, the dependent needs no Job.
"""

import asyncio
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final

from konductor_core.conditions.selections import KnownJob, is_of_run
from konductor_core.controller.pods.waiting.wait_for.records import WaitRecordCache, report_refusal
from konductor_core.controller.work_queue import object_queue
from konductor_core.kube_client import ApiError, ApiUnavailable
from konductor_core.rules.wait_for.dependents import Dependent, JobListing
from konductor_core.rules.wait_for.outcomes import JobOutcome, needed_outcomes
from konductor_core.rules.wait_for.records import WaitRecord, outcome_key
from konductor_core.values.identity import ObjectRef

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping

    from konductor_core.controller.objects.observed_state_reader import ObservedStateReader
    from konductor_core.controller.observability.events import EventRecorder
    from konductor_core.controller.pods.waiting.wait_for.job_snapshots import JobSnapshot, JobSnapshotReader
    from konductor_core.controller.pods.waiting.wait_for.jobs import JobCache, JobEntry
    from konductor_core.controller.watches.cluster_cache import ClusterCache, Namespace

__all__ = ["OutcomeRecorder"]

RETRY_SECONDS: Final = 10.0
"""The time until the next try if the API server refuses records, or a Job's state is provisional."""
JOBS_BETWEEN_YIELDS: Final = 100
"""How many Jobs are checked for a proof before other tasks may run.

Removing a pod's scheduling gate takes a dozen turns of the event loop, so each turn must be short.
"""


@dataclass(slots=True, eq=False)
class _TrackedDependent:
    """A dependent for which outcomes are being recorded."""

    dependent: Dependent
    listings: dict[ObjectRef, JobListing]
    """For each awaited Job or selector: a list of its Jobs that began after the dependent was seen."""
    requests: dict[ObjectRef, asyncio.Future[JobSnapshot]] = field(default_factory=dict)
    """The lists that were requested, and are not in `listings` yet."""
    is_warned: bool = False
    """True once the dependent has got the Event `WaitNotRecorded`."""

    def accepts_outcome(self, target: ObjectRef, entry: JobEntry, job: KnownJob) -> bool:
        """Return whether a Job's outcome counts for the dependent through `target`. False until that is listed."""
        if target not in self.listings or not job.counts_for(target.name, self.dependent.run):
            return False
        since_ms = self.dependent.since_ms
        if since_ms and not (entry.seen and entry.seen.is_repeat_after(since_ms)):
            return False
        # The Job is one that the target means. Whether it existed together with the dependent decides the rest.
        has_coexisted = self.listings[target].has_coexisted(job.uid, entry.seen_version)
        return self.dependent.accepts_outcome(job, has_coexisted=has_coexisted)


class OutcomeRecorder:
    """Writes proofs for the dependents that it is told to `follow`, and the outcomes of their Jobs."""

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
        self._tracked: dict[ObjectRef, _TrackedDependent] = {}
        """The dependents, by their `key`: the `ObjectRef` of their pod, workload or revision, or of a CronJob's run."""
        self._awaiting: dict[str, dict[ObjectRef, dict[ObjectRef, _TrackedDependent]]] = {}
        """The dependents by the namespace of each awaited target, then by that target, then by their own ref."""
        self._unproven = object_queue(self._prove_earlier_jobs, workers=4, spacing=0.02)
        """The queue of the dependents that may need a proof."""
        self.unrecorded = object_queue(self._record_job, workers=4, spacing=0.02)
        """The queue of the names of changed Jobs, whose outcomes may have to be written."""
        jobs.event_handlers.append(self._job_changed)
        records.table.event_handlers.append(self._record_changed)

    async def run(self) -> None:
        """Write records until cancelled."""
        await self._records.synced.wait()
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._unproven.run())
            tasks.create_task(self.unrecorded.run())

    def follow(self, dependent: Dependent, listings: Mapping[ObjectRef, JobListing]) -> None:
        """Record outcomes for a dependent from now on.

        `listings` has the lists of its Jobs that the caller already has. They must have begun after the dependent was
        seen.
        """
        ref = dependent.key
        if ref in self._tracked and self._tracked[ref].dependent == dependent:
            return
        self.forget(ref)
        if not dependent.targets or dependent.complete_record in self._records.table.items:
            return
        tracked = self._tracked[ref] = _TrackedDependent(dependent, dict(listings))
        for target in dependent.targets:
            self._awaiting.setdefault(target.namespace, {}).setdefault(target, {})[ref] = tracked
        self._state_reader.watch(_watcher_key(ref), dependent.targets)
        self._unproven.add(ref)

    def forget(self, ref: ObjectRef) -> None:
        """Record no further outcomes for a pod, a template or a CronJob's run."""
        if (tracked := self._tracked.pop(ref, None)) is None:
            return
        for target in tracked.dependent.targets:
            targets = self._awaiting[target.namespace]
            del targets[target][ref]
            if not targets[target]:
                del targets[target]
            if not targets:
                del self._awaiting[target.namespace]
        self._state_reader.watch(_watcher_key(ref), ())
        self._unproven.forget(ref)

    def _job_changed(self, namespace: str, job: KnownJob) -> None:
        """Queue a changed Job, unless its namespace has neither an awaited Job nor a stored outcome."""
        if namespace in self._awaiting or namespace in self._records.outcome_counts:
            self.unrecorded.add(ObjectRef("Job", namespace, job.name))

    def _record_changed(self, record_ref: ObjectRef, before: WaitRecord | None, after: WaitRecord | None) -> None:
        record = after or before
        if record and record.outcome:  # this replica may know of a newer attempt, or of a dependent that needs it
            self._job_changed(record_ref.namespace, record.outcome.job)

    # ------------------------------------------------------------------------------------------- a new dependent

    async def _prove_earlier_jobs(self, ref: ObjectRef) -> float | None:
        """Write a proof that lists the known Jobs which count for a dependent, and queue their outcomes.

        Return the seconds until the next try, or None.
        """
        tracked = self._tracked.get(ref)
        if tracked is None:
            self._unproven.forget(ref)
            return None
        dependent = tracked.dependent
        readable_targets = [  # a target in another namespace needs that namespace's permission
            target for target in dependent.targets if self._state_reader.may_read(target, ref.namespace)
        ]

        uids_without_proof = set()
        jobs_without_outcome = []
        for target in readable_targets:
            if not self._has_listing(tracked, target):
                continue  # the dependent is queued again when the list is done
            entries = await self._jobs.matching(target)
            proofs = self._records.proofs_of(dependent)
            for position, entry in enumerate(entries):
                if position % JOBS_BETWEEN_YIELDS == 0:
                    await asyncio.sleep(0)
                job = entry.job
                if not tracked.accepts_outcome(target, entry, job):
                    continue
                # A proof `covers` the outcomes that count for its dependent.
                if not any(proof.covers(entry.stored or JobOutcome(job)) for proof in proofs):
                    uids_without_proof.add(job.uid)
                if entry.stored is None:  # no WaitRecord has the Job's outcome yet
                    jobs_without_outcome.append(target._replace(name=job.name))

        is_proven = not uids_without_proof or await self._write_proof(tracked, uids_without_proof)
        for job_ref in jobs_without_outcome:
            self.unrecorded.add(job_ref)
        are_all_readable = len(readable_targets) == len(dependent.targets)
        return None if is_proven and are_all_readable else RETRY_SECONDS

    def _has_listing(self, tracked: _TrackedDependent, target: ObjectRef) -> bool:
        """Return whether the target's Jobs have been listed for the dependent, and request that list if not.

        Raises the `ApiError` of a list that has failed.
        """
        if target in tracked.listings:
            return True
        if target not in tracked.requests:
            tracked.requests[target] = self._snapshot_reader.request(target, tracked.dependent.run)
            tracked.requests[target].add_done_callback(lambda _: self._unproven.add(tracked.dependent.key))
        if not tracked.requests[target].done():
            return False
        job_snapshot = tracked.requests.pop(target).result()
        tracked.listings[target] = job_snapshot.listing or JobListing()
        return True

    async def _write_proof(self, tracked: _TrackedDependent, job_uids: Collection[str]) -> bool:
        """Write a proof that lists these uids, if the dependent still needs one. Return False at a refusal."""
        dependent = tracked.dependent
        is_forgotten = self._tracked.get(dependent.key) is not tracked
        if is_forgotten or dependent.complete_record in self._records.table.items:
            return True
        try:
            await self._records.write_proof(dependent, dependent.proof(job_uids))
        except ApiUnavailable:
            raise
        except ApiError as error:
            await self._warn_once([tracked], error)
            return False
        return True

    # --------------------------------------------------------------------------------------------- a changed Job

    async def _record_job(self, job_ref: ObjectRef) -> float | None:
        """Store the needed outcomes of all attempts of a Job. Return the seconds until the next try, or None."""
        entries = await self._jobs.matching(job_ref)
        is_done = True
        if any(entry.stored or self._dependents_to_add(job_ref.namespace, entry, entry.job) for entry in entries):
            is_done = await self._store_outcomes(job_ref.namespace, entries)
        if not is_done:
            return RETRY_SECONDS
        self.unrecorded.forget(job_ref)
        return None

    async def _store_outcomes(self, namespace: str, entries: Collection[JobEntry]) -> bool:
        """Write those outcomes of a Job's attempts that are needed. Return False if this must be tried again."""
        if self._cache.is_terminating(namespace):  # also true for a namespace that the watch has yet to show
            return False
        owner = self._cache.namespaces.items[namespace]
        # Check each Job's state against its pods. If that leaves it provisional (*unverified*), and this replica has
        # `seen` the Job itself, then its outcome must be written again later.
        jobs = await self._jobs.verify(namespace, entries)
        is_done = not any(
            entry.seen and job.observed_state.is_unverified for entry, job in zip(entries, jobs, strict=True)
        )

        # Add to each outcome the IDs of the dependents for which it counts.
        outcomes = []
        for entry, job in zip(entries, jobs, strict=True):
            known_outcome = JobOutcome(job, entry.stored.dependent_ids if entry.stored else frozenset())
            added_ids = set()
            for tracked in self._dependents_to_add(namespace, entry, job):
                proofs = self._records.proofs_of(tracked.dependent)
                if not proofs:  # write one first, because an outcome without a proof would be taken for needless
                    is_done &= await self._write_proof(tracked, ())
                    proofs = self._records.proofs_of(tracked.dependent)
                if proofs and not any(proof.covers(known_outcome) for proof in proofs):
                    added_ids.add(tracked.dependent.dependent_id)
            outcomes.append(JobOutcome(job, known_outcome.dependent_ids | added_ids))

        are_written = await self._write_needed(owner, outcomes)
        return is_done and are_written

    async def _write_needed(self, namespace: Namespace, outcomes: Collection[JobOutcome]) -> bool:
        """Write the outcomes that some dependent needs. Return False if the API server refuses one."""
        needed_uids = needed_outcomes(outcomes, self._records.runs_of)
        # The newest first: an earlier success must never be stored without the attempt that voids it.
        newest_first = sorted(outcomes, key=lambda outcome: outcome.job.order, reverse=True)
        for position, outcome in enumerate(newest_first):
            try:
                if outcome.job.uid in needed_uids:
                    await self._records.write_outcome(namespace, outcome)
            except ApiUnavailable:
                raise
            except ApiError as error:
                await self._warn_once(self._dependents_awaiting(namespace.key, outcome.job), error)
                await self._delete_voided(namespace.key, outcome.job, newest_first[position + 1 :])
                return False
        return True

    async def _delete_voided(self, namespace: str, repeat: KnownJob, earlier: Collection[JobOutcome]) -> None:
        """Delete the `earlier` outcomes that the attempt `repeat` voids, after its own outcome was refused.

        Without a record of the repeat, they would count again after a restart of the controller.
        """
        for outcome in earlier:
            record = self._records.table.items.get(outcome_key(namespace, outcome.job))
            runs = self._records.runs_of(outcome)
            # `runs` are those of the dependents that rely on the outcome. A repeat of another run leaves it valid.
            if record and any(is_of_run(repeat.observed_state.run, run, is_selected=False) for run in runs):
                await self._records.delete(record)

    def _dependents_to_add(self, namespace: str, entry: JobEntry, job: KnownJob) -> list[_TrackedDependent]:
        """Return the dependents for which the Job's outcome counts, and which its stored outcome does not name yet."""
        stored_ids = entry.stored.dependent_ids if entry.stored else ()
        to_add = []
        for target, dependents in self._awaiting.get(namespace, {}).items():
            if not job.matches(target.name):
                continue
            for tracked in dependents.values():
                dependent = tracked.dependent
                if dependent.dependent_id in stored_ids or dependent.complete_record in self._records.table.items:
                    continue
                if tracked.accepts_outcome(target, entry, job):
                    to_add.append(tracked)
        return to_add

    def _dependents_awaiting(self, namespace: str, job: KnownJob) -> list[_TrackedDependent]:
        """Return the dependents that await a Job, whether or not its outcome counts for them."""
        awaiting: list[_TrackedDependent] = []
        for target, dependents in self._awaiting.get(namespace, {}).items():
            awaiting += [
                tracked for tracked in dependents.values() if job.counts_for(target.name, tracked.dependent.run)
            ]
        return awaiting

    async def _warn_once(self, dependents: Collection[_TrackedDependent], error: ApiError) -> None:
        for tracked in dependents:
            if not tracked.is_warned:
                tracked.is_warned = True
                await report_refusal(self._recorder, tracked.dependent.source, error)


def _watcher_key(dependent: ObjectRef) -> ObjectRef:
    """Return the name under which `ObservedStateReader` watches a dependent's Jobs for their outcomes.

    It differs from the pod's own `ObjectRef`, whose watches end as soon as the pod's conditions are met.
    """
    return dependent._replace(key=f"outcomes/{dependent.key}")
