"""Tracks the pods that wait for `wait-for` behind the scheduling gate, and connects the modules of this folder.

`SchedulingGateController` asks `WaitForTracker.unmet` what a pod waits for. The tracker then watches those objects, and
asks for another check of the pod when one of them changes.

A *revision* is one version of a workload's pod template, such as a ReplicaSet. Once a pod has met all its conditions, a
WaitRecord says so for its revision, and later pods of that revision need no Job. `ConditionEvaluator` judges all other
conditions.

An *outcome* is the last state of a Job, stored in a WaitRecord so that the Job still counts after its deletion. A
*gated* pod is one that has the scheduling gate.
"""

import asyncio
from collections import defaultdict
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from konductor_core.conditions.evaluate import reference_of
from konductor_core.conditions.wait_for import is_remembered
from konductor_core.controller.pods.waiting.wait_for.cron_job_runs import CronJobRunTracker
from konductor_core.controller.pods.waiting.wait_for.cron_jobs import CronJobLister
from konductor_core.controller.pods.waiting.wait_for.evaluator import RETRY_SECONDS, ConditionEvaluator, PodState
from konductor_core.controller.pods.waiting.wait_for.job_snapshots import JobSnapshotReader
from konductor_core.controller.pods.waiting.wait_for.jobs import JobCache
from konductor_core.controller.pods.waiting.wait_for.outcome_recorder import OutcomeRecorder
from konductor_core.controller.pods.waiting.wait_for.pod_records import RecordResolver, own_revision
from konductor_core.controller.pods.waiting.wait_for.record_adopter import RecordAdopter
from konductor_core.controller.pods.waiting.wait_for.record_collector import RecordCollector
from konductor_core.controller.pods.waiting.wait_for.records import WaitRecordCache, report_refusal
from konductor_core.controller.pods.waiting.wait_for.reports import OnEnd, WaitReporter
from konductor_core.controller.pods.waiting.wait_for.template_watcher import TemplateWatcher
from konductor_core.controller.watches.event_handlers import notify
from konductor_core.kube_client import ApiError, ApiUnavailable
from konductor_core.models.gate import REPLICATED
from konductor_core.models.wait_conditions import is_in_redis
from konductor_core.rule_flows.condition_keys import resolve_and_create_keys
from konductor_core.rules.wait_for.dependents import Dependent
from konductor_core.rules.wait_for.records import family_of

if TYPE_CHECKING:
    from collections.abc import Callable

    from konductor_core.conditions.wait_for import Unmet
    from konductor_core.controller.datastore.store import RedisStore
    from konductor_core.controller.objects.observed_state_reader import ObservedStateReader
    from konductor_core.controller.observability.events import EventRecorder
    from konductor_core.controller.pods.waiting.outdated_pods import OutdatedPodDeleter
    from konductor_core.controller.watches.cluster_cache import AwaitedObject, ClusterCache
    from konductor_core.kube_client import KubernetesClient
    from konductor_core.rules.lifecycle.pods import Pod
    from konductor_core.rules.wait_for.records import WaitRecord
    from konductor_core.rules.wait_for.revisions import Revision, RevisionRef
    from konductor_core.values.identity import ObjectRef

__all__ = ["WaitForTracker"]

SWEEP_INTERVAL_SECONDS: Final = 10.0
"""The time between two searches for Jobs and snapshots that can be forgotten."""


@dataclass(slots=True, kw_only=True)
class _TrackedPod(PodState):
    """What the tracker keeps of a waiting pod."""

    revision: RevisionRef | None
    run: str = ""
    has_read_records: bool = False
    """False if `pod_records` may be out of date, and must be read before the next judgement."""
    refusal: str = ""
    """The last refusal to read or write WaitRecords that was reported for the pod."""


class WaitForTracker:
    """Says what gated pods wait for, and when they must be judged again.

    Each function in `event_handlers` is called with the `ObjectRef` of a pod that must be judged again, and the seconds
    until then.
    """

    def __init__(
        self,
        cache: ClusterCache,
        api: KubernetesClient,
        store: RedisStore,
        recorder: EventRecorder,
        state_reader: ObservedStateReader,
        *,
        outdated_pod_deleter: OutdatedPodDeleter,
        on_end: OnEnd,
    ) -> None:
        self._store = store
        self._recorder = recorder
        self._state_reader = state_reader
        self._records = records = WaitRecordCache(api)
        self._record_resolver = RecordResolver(api, records)
        self._jobs = jobs = JobCache(cache, api, state_reader, records.table)
        self._cron_jobs = cron_jobs = CronJobLister(api)
        self._snapshot_reader = JobSnapshotReader(cache, api, jobs, records, cron_jobs)
        self._evaluator = ConditionEvaluator(api, state_reader, self._snapshot_reader, cron_jobs, self._judge_again)
        self._outcome_recorder = OutcomeRecorder(
            cache, state_reader, recorder, jobs=jobs, snapshot_reader=self._snapshot_reader, records=records
        )
        self._cron_job_runs = CronJobRunTracker(
            cron_jobs, state_reader, recorder, jobs=jobs, outcome_recorder=self._outcome_recorder, records=records
        )
        self._template_watcher = TemplateWatcher(
            cache,
            api,
            state_reader,
            jobs=jobs,
            outcome_recorder=self._outcome_recorder,
            cron_job_runs=self._cron_job_runs,
            records=records.table,
        )
        self._record_adopter = RecordAdopter(cache, api, records)
        self._record_collector = RecordCollector(cache, api, jobs, records)
        self._outdated_pod_deleter = outdated_pod_deleter
        self._reporter = WaitReporter(api, store, recorder, on_end)
        self._tracked: dict[ObjectRef, _TrackedPod] = {}
        self._pods_by_family: defaultdict[ObjectRef, set[ObjectRef]] = defaultdict(set)
        """The tracked pods by `family_of`, the ref that a workload shares with its revisions and their records."""
        self.event_handlers: list[Callable[[ObjectRef, float], None]] = []
        self.on_judged: Callable[[ObjectRef, list[Unmet]], None] = lambda *_: None
        """Called with a pod and its unmet conditions after each judgement."""
        state_reader.event_handlers.append(self._target_changed)
        records.event_handlers.append(self._reread_records_of_family)
        records.table.event_handlers.append(self._record_changed)
        cache.workloads.event_handlers.append(self._workload_changed)

    async def run(self) -> None:
        """Follow Jobs and records until cancelled."""
        async with asyncio.TaskGroup() as tasks:
            for part in (
                self._records,
                self._snapshot_reader,
                self._outcome_recorder,
                self._template_watcher,
                self._cron_job_runs,
                self._record_adopter,
                self._record_collector,
            ):
                tasks.create_task(part.run())
            while True:
                await asyncio.sleep(SWEEP_INTERVAL_SECONDS)
                self._jobs.sweep(self._outcome_recorder.unrecorded)
                self._snapshot_reader.sweep()
                self._cron_jobs.sweep()

    def ignore_schedules(self, stands_for_run: Callable[[str, str], bool]) -> None:
        """Await no due Jobs, for a local run, which starts one Job of each CronJob and no more.

        `stands_for_run` takes a Job's uid and a run, and returns whether selectors count the Job as one of that run.
        """
        self._evaluator.follows_schedules = False
        self._snapshot_reader.stands_for_run = stands_for_run

    async def publish_notes(self) -> None:
        """Keep the notes for `koncli explain` in Redis until cancelled."""
        await self._reporter.run()

    def waits(self) -> dict[ObjectRef, tuple[Unmet, ...]]:
        """Return the conditions that each gated pod was last found to wait for."""
        return {pod_ref: self._reporter.last_told(pod_ref) for pod_ref in self._tracked}

    async def record_jobs(self, pod: Pod, is_waiting: Callable[[], bool]) -> None:
        """Record the outcomes of a pod's Jobs from now on, without judging the pod.

        This is for pods that need Redis, which no replica can judge while Redis is down. `is_waiting` tells whether the
        pod is still gated after its records have been read.
        """
        tracked = _TrackedPod(revision=pod.revision)
        await self._read_wait_records(pod, tracked)
        if is_waiting():
            self._record_outcomes(pod, tracked)

    def forget(self, pod_ref: ObjectRef) -> None:
        """Stop all work for a pod. Call this when the pod has lost its scheduling gate, or is gone."""
        self._untrack(pod_ref)
        self._outcome_recorder.forget(pod_ref)

    async def unmet(self, pod: Pod) -> list[Unmet] | None:
        """Return the conditions that a pod has to wait for. Raises `ApiError`.

        An empty list means that all are met. If the pod awaits Jobs and has a revision, the revision then has its
        WaitRecord, unless the API server refuses that. None means that the pod's Jobs are being listed:
        `event_handlers` get the pod when that is done.
        """
        tracked = self._track(pod)
        try:
            unmet = await self._judge(pod, tracked)
            if unmet:
                unmet = await self._outdated_pod_deleter.check(pod, unmet)
        except BaseException:
            # The next judgement starts from scratch.
            tracked.has_read_records = False
            tracked.is_new = True
            tracked.confirmation = None
            if self._tracked.get(pod.key) is tracked:
                # The watch also finds out if a kind such as Certificate has become unreadable.
                self._state_reader.watch(pod.key, _targets(pod))
                self._record_outcomes(pod, tracked)
            raise
        if unmet is None or self._tracked.get(pod.key) is not tracked:  # the pod may have been deleted meanwhile
            return unmet
        self.on_judged(pod.key, unmet)
        if unmet:
            # `is_restart`: the pod's revision differs from a started one only as by `kubectl rollout restart`. A change
            # of the workload can show that it is a rollback instead, which needs no Job, so watch the workloads too.
            # Watches cover a whole kind in a namespace, so the name in these references does not matter.
            workloads = [pod.key._replace(kind=kind) for kind in REPLICATED if tracked.pod_records.is_restart]
            self._state_reader.watch(pod.key, [*_targets(pod), *workloads])
            self._record_outcomes(pod, tracked)
            await self._reporter.emit(pod, unmet)
        else:
            self._untrack(pod.key)
        return unmet

    def _record_outcomes(self, pod: Pod, tracked: _TrackedPod) -> None:
        """Hand the pod to the `OutcomeRecorder`, with the lists of Jobs that its judgement has read."""
        source = own_revision(pod)
        owner = tracked.pod_records.revision or source
        dependent = Dependent.of(source, pod.created_ms, owner, pod.requested.run, pod.requested.conditions)
        self._outcome_recorder.follow(dependent, tracked.listings)
        tracked.listings.clear()

    def _untrack(self, pod_ref: ObjectRef) -> None:
        """Stop judging a pod. The outcomes of its Jobs are still recorded, until `forget`."""
        if tracked := self._tracked.pop(pod_ref, None):
            self._leave_family(pod_ref, tracked)
            self._state_reader.follow(pod_ref, ())
            self._state_reader.watch(pod_ref, ())
            self._reporter.forget(pod_ref)

    def _track(self, pod: Pod) -> _TrackedPod:
        """Start or continue tracking a pod, and return what is kept of it."""
        if pod.key not in self._tracked:
            self._tracked[pod.key] = _TrackedPod(revision=pod.revision, run=pod.requested.run)
            self._state_reader.follow(pod.key, _targets(pod))
        tracked = self._tracked[pod.key]
        if tracked.revision != pod.revision:  # the pod was adopted or orphaned
            self._leave_family(pod.key, tracked)
            tracked.revision = pod.revision
            tracked.has_read_records = False
            self._state_reader.follow(pod.key, _targets(pod))
        self._pods_by_family[_family(pod.key, tracked)].add(pod.key)
        return tracked

    def _leave_family(self, pod_ref: ObjectRef, tracked: _TrackedPod) -> None:
        family = _family(pod_ref, tracked)
        self._pods_by_family[family].remove(pod_ref)
        if not self._pods_by_family[family]:
            del self._pods_by_family[family]

    def _judge_again(self, pod_ref: ObjectRef, delay: float = 0.0) -> None:
        if pod_ref in self._tracked:
            notify(self.event_handlers, pod_ref, delay)

    def _target_changed(self, pod_ref: ObjectRef) -> None:
        """Have a pod judged again. If its conditions are just being read from the API, mark that read as outdated."""
        tracked = self._tracked.get(pod_ref)
        if tracked and tracked.confirmation:
            tracked.confirmation.is_outdated = True
        else:
            self._judge_again(pod_ref)

    def _reread_records_of_family(self, family: ObjectRef) -> None:
        """Have the pods of a workload judged again, with their WaitRecords read anew."""
        for pod_ref in self._pods_by_family.get(family, ()):
            self._tracked[pod_ref].has_read_records = False
            self._target_changed(pod_ref)

    def _record_changed(self, key: ObjectRef, before: WaitRecord | None, after: WaitRecord | None) -> None:
        """Have the pods of a run judged again when a CronJob gets or loses a proof for it. No pod names its CronJob."""
        record = after if after and after.cron_job_uid else before
        if record is None or not record.cron_job_uid:
            return
        for pod_ref, tracked in self._tracked.items():
            if tracked.run == record.run and pod_ref.namespace == key.namespace:
                tracked.has_read_records = False
                self._target_changed(pod_ref)

    def _workload_changed(
        self, workload_ref: ObjectRef, before: AwaitedObject | None, after: AwaitedObject | None
    ) -> None:
        # The workload may have adopted a pod's revision, or gone back to it.
        if after and after.waiting_generation != (before.waiting_generation if before else 0):
            self._reread_records_of_family(family_of(workload_ref))

    async def _judge(self, pod: Pod, tracked: _TrackedPod) -> list[Unmet] | None:
        """Return what `unmet` returns. If all conditions are met, record that for the pod's revision."""
        if not tracked.has_read_records:
            await self._read_wait_records(pod, tracked)
        pod_records = tracked.pod_records
        conditions = list(pod.requested.conditions)
        if pod_records.is_complete:
            # The revision has started before, so its conditions on Jobs are skipped.
            conditions = [condition for condition in conditions if not is_remembered(condition)]
        if any(is_in_redis(condition) for condition in conditions):
            conditions = await self._store.run(resolve_and_create_keys(conditions, pod.key, pod.uid, pod.requested.run))
        unmet = await self._evaluator.unmet(pod, tracked, conditions)
        if unmet == [] and pod_records.revision:
            await self._write_wait_record(pod, tracked, pod_records.revision)
        return unmet

    async def _read_wait_records(self, pod: Pod, tracked: _TrackedPod) -> None:
        """Set `tracked.pod_records`. After a refusal, or if the pod's revision is missing, try again later."""
        tracked.has_read_records = True  # before the read, because a new record may outdate that read
        try:
            tracked.pod_records = await self._record_resolver.resolve(pod)
        except ApiUnavailable:
            raise
        except ApiError as error:
            await self._report_refusal(pod, tracked, error)
        else:
            # After a restore, a pod may be there before its revision, or before the revision's owner.
            lacks_revision = pod.revision and not tracked.pod_records.revision
            if not (lacks_revision and any(is_remembered(condition) for condition in pod.requested.conditions)):
                return
        tracked.has_read_records = False
        self._judge_again(pod.key, RETRY_SECONDS)

    async def _write_wait_record(self, pod: Pod, tracked: _TrackedPod, revision: Revision) -> None:
        """Record that the revision has started. A refusal is reported, and does not hold the pod back."""
        try:
            await self._records.write_complete(revision, pod.requested.conditions, pod.requested.run)
        except ApiUnavailable:
            raise
        except ApiError as error:
            await self._report_refusal(pod, tracked, error)

    async def _report_refusal(self, pod: Pod, tracked: _TrackedPod, error: ApiError) -> None:
        if str(error) != tracked.refusal:
            tracked.refusal = str(error)
            await report_refusal(self._recorder, own_revision(pod), error)


def _targets(pod: Pod) -> list[ObjectRef]:
    """Return the objects after whose changes a pod is judged again.

    Besides the awaited objects, that is the pod's StatefulSet, if it has one: a new template outdates the pod.
    """
    targets = [reference_of(condition, pod.key.namespace) for condition in pod.requested.conditions]
    if pod.revision and pod.revision.stateful_set:
        targets.append(pod.revision.stateful_set)
    return targets


def _family(pod_ref: ObjectRef, tracked: _TrackedPod) -> ObjectRef:
    return family_of(tracked.revision.ref if tracked.revision else pod_ref)
