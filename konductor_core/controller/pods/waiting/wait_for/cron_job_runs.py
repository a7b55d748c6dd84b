"""Has the awaited Jobs remembered for each run of a CronJob, until the CronJob's own Job of that run has succeeded.

The CronJob `report` waits for tonight's Job of the CronJob `extract`, whose history limit may delete that Job before
the report's Job exists. A *run* (`konductor.io/run`) names one such night. The awaited Jobs show which runs there are.
For each run, `report` gets a *proof*: a WaitRecord that says which *outcomes*, the stored last states of Jobs, count.

When the report has succeeded, an empty proof with the time of that success replaces the run's proofs. Without it, an
extract that outlives the report's Job would be remembered a second time. The empty proof goes with the run's last Job.
"""

import asyncio
from collections import defaultdict
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Final

from konductor_core.conditions.selections import ANY_JOB
from konductor_core.controller.observability.clock import wall_clock_ms
from konductor_core.controller.pods.waiting.wait_for.cron_jobs import RELIST_SECONDS, CronJobLister
from konductor_core.controller.pods.waiting.wait_for.records import WaitRecordCache, report_refusal
from konductor_core.controller.work_queue import WorkQueue
from konductor_core.kube_client import ApiError, ApiUnavailable
from konductor_core.rules.wait_for.cron_jobs import KEPT_CRON_JOB_RUNS, WaitingCronJob
from konductor_core.values.durations import SECOND
from konductor_core.values.identity import ObjectRef

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping

    from konductor_core.controller.objects.observed_state_reader import ObservedStateReader
    from konductor_core.controller.observability.events import EventRecorder
    from konductor_core.controller.pods.waiting.wait_for.jobs import JobCache, JobEntry
    from konductor_core.controller.pods.waiting.wait_for.outcome_recorder import OutcomeRecorder
    from konductor_core.rules.wait_for.dependents import Dependent
    from konductor_core.rules.wait_for.records import WaitRecord

__all__ = ["CronJobRunTracker"]

LONGEST_SPACING_SECONDS: Final = 5.0
"""The time between two lists of a namespace's CronJobs while its Jobs keep changing."""


@dataclass(slots=True)
class _Run:
    """What is known of one run of a waiting CronJob."""

    proofs: list[WaitRecord] = field(default_factory=list)
    jobs: dict[JobEntry, str] = field(default_factory=dict)
    """The existing and deleted Jobs that have the run, awaited or not, each with its namespace."""

    def awaited_by(self, dependent: Dependent) -> list[JobEntry]:
        """Return the Jobs that one of the dependent's targets names or selects."""
        return [
            entry
            for entry, namespace in self.jobs.items()
            if any(target.namespace == namespace and entry.latest.matches(target.name) for target in dependent.targets)
        ]


class CronJobRunTracker:
    """Tells the `OutcomeRecorder` which runs of CronJobs to follow, and deletes the proofs of all other runs."""

    def __init__(
        self,
        lister: CronJobLister,
        state_reader: ObservedStateReader,
        recorder: EventRecorder,
        *,
        jobs: JobCache,
        outcome_recorder: OutcomeRecorder,
        records: WaitRecordCache,
    ) -> None:
        self._lister = lister
        self._state_reader = state_reader
        self._recorder = recorder
        self._jobs = jobs
        self._outcome_recorder = outcome_recorder
        self._records = records
        self._followed: defaultdict[str, set[ObjectRef]] = defaultdict(set)
        """For each namespace: the `key` of each dependent that the `OutcomeRecorder` follows."""
        self._queue: WorkQueue[str] = WorkQueue(
            self._update, workers=2, spacing=1.0, longest_spacing=LONGEST_SPACING_SECONDS, outages=(ApiUnavailable,)
        )
        self.queue_namespace = self._queue.add
        """Has the CronJobs of a namespace listed."""
        records.table.event_handlers.append(self._record_changed)

    async def run(self) -> None:
        """Work until cancelled."""
        await self._records.synced.wait()
        await self._queue.run()

    def forget_namespace(self, namespace: str) -> None:
        """Stop all work for a namespace."""
        for key in self._followed.pop(namespace, ()):
            self._outcome_recorder.forget(key)
        self._state_reader.watch(_watcher_key(namespace), ())
        self._queue.forget(namespace)

    def _record_changed(self, key: ObjectRef, before: WaitRecord | None, after: WaitRecord | None) -> None:
        # A replica that lags may have written the proof of a run that is over. A deleted proof's CronJob may be gone.
        record = after or before
        if record and record.cron_job_uid:
            self._queue.add(key.namespace)

    async def _update(self, namespace: str) -> float | None:
        """Bring the runs of a namespace's CronJobs up to date. Return the seconds until the next time, or None."""
        listed = await self._lister.fresh(namespace)
        if listed.is_refused:
            return RELIST_SECONDS
        cron_jobs = listed.waiting

        # A run's proofs are deleted for lack of Jobs, so the watches of those Jobs must be complete first.
        scopes_by_uid = {cron_job.template.owner.uid: self._job_scopes(cron_job) for cron_job in cron_jobs}
        scopes = {scope for scopes in scopes_by_uid.values() for scope in scopes}
        self._state_reader.watch(_watcher_key(namespace), scopes)
        if not all(self._state_reader.is_watched(scope) for scope in scopes):
            return LONGEST_SPACING_SECONDS

        proofs_by_uid = defaultdict(list)
        for record in self._records.of_namespace(namespace):
            if record.cron_job_uid:
                proofs_by_uid[record.cron_job_uid].append(record)
        has_proofs = bool(proofs_by_uid)
        followed: set[ObjectRef] = set()
        for cron_job in cron_jobs:
            uid = cron_job.template.owner.uid
            runs = await self._runs_of(scopes_by_uid[uid], proofs_by_uid.pop(uid, ()))
            followed |= await self._update_runs(cron_job, runs)
        for key in self._followed[namespace] - followed:
            self._outcome_recorder.forget(key)
        self._followed[namespace] = followed
        for proofs in proofs_by_uid.values():  # their CronJobs no longer wait, or no longer have dated runs
            await self._delete_unused(namespace, proofs)

        # A CronJob may be created after the Jobs that it awaits have ended, and no event would show it.
        if cron_jobs or has_proofs or self._jobs.has_scheduled_runs(namespace):
            return RELIST_SECONDS
        self.forget_namespace(namespace)
        return None

    def _job_scopes(self, cron_job: WaitingCronJob) -> set[ObjectRef]:
        """Return a selector of all Jobs for the CronJob's namespace, and for each that it awaits and may read."""
        home = cron_job.template.owner.ref.namespace
        targets = cron_job.targets_at(_now())
        namespaces = {home, *(target.namespace for target in targets if self._state_reader.may_read(target, home))}
        return {ObjectRef("Job", namespace, ANY_JOB) for namespace in namespaces}

    async def _runs_of(self, scopes: Collection[ObjectRef], proofs: Collection[WaitRecord]) -> dict[str, _Run]:
        """Group a CronJob's proofs, and the Jobs of `scopes`, by their runs."""
        runs: defaultdict[str, _Run] = defaultdict(_Run)
        for record in proofs:
            runs[record.run].proofs.append(record)
        for scope in scopes:
            for entry in await self._jobs.matching(scope):
                runs[entry.job.observed_state.run].jobs[entry] = scope.namespace
        return runs

    async def _update_runs(self, cron_job: WaitingCronJob, runs: Mapping[str, _Run]) -> set[ObjectRef]:
        """Update the latest runs of a CronJob, and forget all others. Return the keys of the followed dependents."""
        starts = {name: start for name in runs if (start := cron_job.dated_run.start_of(name))}
        followed = set()
        kept_names: set[str] = set()
        for name in sorted(starts, key=starts.__getitem__, reverse=True):
            await asyncio.sleep(0)  # a thousand runs must not delay the pods that can start
            if len(kept_names) == KEPT_CRON_JOB_RUNS:
                break
            run = runs[name]
            dependent = cron_job.dependent(name, starts[name], await self._last_success_ms(cron_job, name, run))
            awaited = run.awaited_by(dependent)
            # Without a Job that is seen, there is nothing to add. A repeat voids a stored outcome in any case.
            if any(entry.seen for entry in awaited):
                self._outcome_recorder.follow(dependent, {})
                self._followed[dependent.key.namespace].add(dependent.key)  # now, because the next call may fail
                followed.add(dependent.key)
            else:
                self._outcome_recorder.forget(dependent.key)
            if dependent.since_ms:
                # More Jobs of the present run may come, as when a daily CronJob has not waited for all hourly ones.
                has_jobs = bool(awaited) or name == cron_job.run_at(_now())
                await self._note_success(dependent, run.proofs, is_needed=has_jobs)
            if awaited or run.proofs:
                kept_names.add(name)

        other_proofs = [record for name in runs.keys() - kept_names for record in runs[name].proofs]
        await self._delete_unused(cron_job.template.owner.ref.namespace, other_proofs)
        return followed

    async def _last_success_ms(self, cron_job: WaitingCronJob, name: str, run: _Run) -> int:
        """Return when the CronJob's last Job of a run has succeeded, by the Jobs and the proofs, or else 0."""
        owner = cron_job.template.owner
        last_jobs = []
        for entry in run.jobs:
            schedule = entry.seen and entry.seen.schedule
            is_own_end = schedule and schedule.cron_job_uid == owner.uid and entry.latest.observed_state.is_final
            if schedule and is_own_end and cron_job.is_last_of_run(schedule.job, name):
                last_jobs.append(entry)
        times = [record.proof.since_ms for record in run.proofs if record.proof]
        verified = await self._jobs.verify(owner.ref.namespace, last_jobs)  # a stopped pod may have exited with 0
        times += [job.observed_state.ended_ms for job in verified if "Complete" in job.observed_state.states]
        return max(times, default=0)

    async def _note_success(self, dependent: Dependent, proofs: Collection[WaitRecord], *, is_needed: bool) -> None:
        """Replace the proofs from before a run's last success with an empty one. Unless that `is_needed`, keep none."""
        kept = [
            record for record in proofs if is_needed and record.proof and record.proof.since_ms == dependent.since_ms
        ]
        if is_needed and not kept:
            try:
                await self._records.write_proof(dependent, dependent.proof(()))
            except ApiUnavailable:
                raise
            except ApiError as error:
                await report_refusal(self._recorder, dependent.source, error)
        for record in proofs:
            if record not in kept:
                await self._records.delete(record)

    async def _delete_unused(self, namespace: str, proofs: Collection[WaitRecord]) -> None:
        """Delete proofs of a CronJob, except while an unfinished Job of that CronJob and run may rely on them."""
        if not proofs:
            return
        used = set()
        for entry in await self._jobs.matching(ObjectRef("Job", namespace, ANY_JOB)):
            if entry.exists and entry.seen and entry.seen.schedule and not entry.latest.observed_state.is_final:
                used.add((entry.seen.schedule.cron_job_uid, entry.job.observed_state.run))
        for record in proofs:
            if (record.cron_job_uid, record.run) not in used:
                await self._records.delete(record)


def _watcher_key(namespace: str) -> ObjectRef:
    """Return the name under which `ObservedStateReader` watches the Jobs that a namespace's CronJobs await."""
    return ObjectRef("CronJob", namespace, "")


def _now() -> datetime:
    return datetime.fromtimestamp(wall_clock_ms() / SECOND, UTC)
