"""Follows each pod that waits for `wait-for` behind the scheduling gate, and judges it again when something changes.

A pod needs no Job if a pod of its revision has met all its conditions. `verdicts` judges the other conditions.
"""

from __future__ import annotations

import asyncio
from collections import defaultdict
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from konductor_core.conditions.evaluate import reference_of
from konductor_core.conditions.wait_for import is_remembered
from konductor_core.controller.pods.waiting.wait_for.evaluator import RETRY, ConditionEvaluator, PodState
from konductor_core.controller.pods.waiting.wait_for.job_snapshots import JobSnapshotReader
from konductor_core.controller.pods.waiting.wait_for.jobs import JobCache
from konductor_core.controller.pods.waiting.wait_for.outcome_recorder import OutcomeRecorder
from konductor_core.controller.pods.waiting.wait_for.outdated_pods import OutdatedPodDeleter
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
    from konductor_core.controller.watches.cluster_cache import AwaitedObject, ClusterCache
    from konductor_core.kube_client import KubernetesClient
    from konductor_core.rules.lifecycle.pods import Pod
    from konductor_core.rules.wait_for.revisions import Revision, RevisionRef
    from konductor_core.values.identity import ObjectRef

__all__ = ["WaitForTracker"]

SWEEP_INTERVAL: Final = 10.0
"""Seconds between two searches for Jobs that can be forgotten."""


@dataclass(slots=True, kw_only=True)
class _TrackedPod(PodState):
    """A pod that is being followed. Unless it `has_read_records`, its `pod_records` may be out of date."""

    revision: RevisionRef | None
    has_read_records: bool = False
    refusal: str = ""


class WaitForTracker:
    """Each function in `event_handlers` gets the key of a pod that must be judged again, and the seconds until then."""

    def __init__(
        self,
        cache: ClusterCache,
        api: KubernetesClient,
        store: RedisStore,
        recorder: EventRecorder,
        state_reader: ObservedStateReader,
        *,
        on_end: OnEnd,
    ) -> None:
        self._store = store
        self._recorder = recorder
        self._state_reader = state_reader
        self._records = records = WaitRecordCache(api)
        self._record_resolver = RecordResolver(api, records)
        self._jobs = jobs = JobCache(cache, api, state_reader, records.table)
        self._snapshot_reader = JobSnapshotReader(cache, api, jobs, records)
        self._evaluator = ConditionEvaluator(state_reader, self._snapshot_reader, self._judge_again)
        self._outcome_recorder = OutcomeRecorder(
            cache, state_reader, recorder, jobs=jobs, snapshot_reader=self._snapshot_reader, records=records
        )
        self._template_watcher = TemplateWatcher(
            cache, api, state_reader, jobs=jobs, outcome_recorder=self._outcome_recorder, records=records.table
        )
        self._restored = RecordAdopter(cache, api, records)
        self._needless = RecordCollector(cache, api, jobs, records)
        self._outdated = OutdatedPodDeleter(cache, api, recorder)
        self._reports = WaitReporter(api, store, recorder, on_end)
        self._followed: dict[ObjectRef, _TrackedPod] = {}
        self._families: defaultdict[ObjectRef, set[ObjectRef]] = defaultdict(set)
        """The followed pods, by the `family_of` their revisions."""
        self.event_handlers: list[Callable[[ObjectRef, float], None]] = []
        state_reader.event_handlers.append(self._target_changed)
        records.event_handlers.append(self._recall_again)
        cache.workloads.event_handlers.append(self._workload_changed)

    async def run(self) -> None:
        """Follow Jobs and records until cancelled."""
        async with asyncio.TaskGroup() as tasks:
            for part in (
                self._records,
                self._snapshot_reader,
                self._outcome_recorder,
                self._template_watcher,
                self._restored,
                self._needless,
            ):
                tasks.create_task(part.run())
            while True:
                await asyncio.sleep(SWEEP_INTERVAL)
                self._jobs.sweep(self._outcome_recorder.unrecorded)
                self._snapshot_reader.sweep()

    async def publish_notes(self) -> None:
        """Keep the notes for `koncli explain` in Redis until cancelled."""
        await self._reports.run()

    def waits(self) -> dict[ObjectRef, tuple[Unmet, ...]]:
        """Return the conditions that each gated pod was last found to wait for."""
        return {key: self._reports.last_told(key) for key in self._followed}

    async def record_jobs(self, pod: Pod, is_waiting: Callable[[], bool]) -> None:
        """Record the outcomes of a pod's Jobs from now on, also while no replica can judge the pod."""
        followed = _TrackedPod(revision=pod.revision)
        await self._read_wait_records(pod, followed)
        if is_waiting():
            self._record_jobs(pod, followed)

    def forget(self, key: ObjectRef) -> None:
        """Call this when a pod has lost its scheduling gate, or is gone."""
        self._unfollow(key)
        self._outcome_recorder.forget(key)

    async def unmet(self, pod: Pod) -> list[Unmet] | None:
        """Return what a pod has to wait for. If that is nothing, its revision has its record. Raises `ApiError`.

        None means that its Jobs are being listed. The listeners get the pod when that is done.
        """
        followed = self._follow(pod)
        try:
            unmet = await self._judge(pod, followed)
            if unmet:
                unmet = await self._outdated.check(pod, unmet)
        except BaseException:
            followed.has_read_records, followed.is_new, followed.confirmation = False, True, None
            if self._followed.get(pod.key) is followed:
                self._state_reader.watch(
                    pod.key, _targets(pod)
                )  # which finds out if a further kind has become unreadable
                self._record_jobs(pod, followed)
            raise
        if unmet is None or self._followed.get(pod.key) is not followed:  # the pod may have been deleted meanwhile
            return unmet
        if unmet:
            # A change of its workload can turn a restart into a rollback.
            workloads = [pod.key._replace(kind=kind) for kind in REPLICATED if followed.pod_records.is_restart]
            self._state_reader.watch(pod.key, [*_targets(pod), *workloads])
            self._record_jobs(pod, followed)
            await self._reports.emit(pod, unmet)
        else:
            self._unfollow(pod.key)
        return unmet

    def _record_jobs(self, pod: Pod, followed: _TrackedPod) -> None:
        source, requested = own_revision(pod), pod.requested
        dependent = Dependent.of(
            source, pod.created_ms, followed.pod_records.revision or source, requested.run, requested.conditions
        )
        self._outcome_recorder.follow(dependent, followed.listings)
        followed.listings.clear()

    def _unfollow(self, key: ObjectRef) -> None:
        if followed := self._followed.pop(key, None):
            self._leave_family(key, followed)
            self._state_reader.follow(key, ())
            self._state_reader.watch(key, ())
            self._reports.forget(key)

    def _follow(self, pod: Pod) -> _TrackedPod:
        if pod.key not in self._followed:
            self._followed[pod.key] = _TrackedPod(revision=pod.revision)
            self._state_reader.follow(pod.key, _targets(pod))
        followed = self._followed[pod.key]
        if followed.revision != pod.revision:  # the pod was adopted or orphaned
            self._leave_family(pod.key, followed)
            followed.revision, followed.has_read_records = pod.revision, False
            self._state_reader.follow(pod.key, _targets(pod))
        self._families[_family(pod.key, followed)].add(pod.key)
        return followed

    def _leave_family(self, key: ObjectRef, followed: _TrackedPod) -> None:
        family = _family(key, followed)
        self._families[family].remove(key)
        if not self._families[family]:
            del self._families[family]

    def _judge_again(self, key: ObjectRef, delay: float = 0.0) -> None:
        if key in self._followed:
            notify(self.event_handlers, key, delay)

    def _target_changed(self, key: ObjectRef) -> None:
        followed = self._followed.get(key)
        if followed and followed.confirmation:
            followed.confirmation.is_outdated = True
        else:
            self._judge_again(key)

    def _recall_again(self, family: ObjectRef) -> None:
        for key in self._families.get(family, ()):
            self._followed[key].has_read_records = False
            self._target_changed(key)

    def _workload_changed(self, key: ObjectRef, before: AwaitedObject | None, after: AwaitedObject | None) -> None:
        # The workload may have adopted a pod's revision, or gone back to it.
        if after and after.waiting_generation != (before.waiting_generation if before else 0):
            self._recall_again(family_of(key))

    async def _judge(self, pod: Pod, followed: _TrackedPod) -> list[Unmet] | None:
        if not followed.has_read_records:
            await self._read_wait_records(pod, followed)
        pod_records = followed.pod_records
        conditions = [
            each for each in pod.requested.conditions if not (pod_records.is_complete and is_remembered(each))
        ]
        if any(map(is_in_redis, conditions)):
            conditions = await self._store.run(resolve_and_create_keys(conditions, pod.key, pod.uid, pod.requested.run))
        unmet = await self._evaluator.unmet(pod, followed, conditions)
        if unmet == [] and pod_records.revision:
            await self._write_wait_record(pod, followed, pod_records.revision)
        return unmet

    async def _read_wait_records(self, pod: Pod, followed: _TrackedPod) -> None:
        followed.has_read_records = True  # before the read, because a new record may outdate that read
        try:
            followed.pod_records = await self._record_resolver.resolve(pod)
        except ApiUnavailable:
            raise
        except ApiError as error:
            await self._report_refusal(pod, followed, error)
        else:
            # After a restore, a pod may be there before its revision, or before the owner of that.
            lacks_revision = pod.revision and not followed.pod_records.revision
            if not (lacks_revision and any(map(is_remembered, pod.requested.conditions))):
                return
        followed.has_read_records = False
        self._judge_again(pod.key, RETRY)

    async def _write_wait_record(self, pod: Pod, followed: _TrackedPod, revision: Revision) -> None:
        try:
            await self._records.write_complete(revision, pod.requested.conditions, pod.requested.run)
        except ApiUnavailable:
            raise
        except ApiError as error:
            await self._report_refusal(pod, followed, error)

    async def _report_refusal(self, pod: Pod, followed: _TrackedPod, error: ApiError) -> None:
        if str(error) != followed.refusal:
            followed.refusal = str(error)
            await report_refusal(self._recorder, own_revision(pod), error)


def _targets(pod: Pod) -> list[ObjectRef]:
    """Return the objects after whose changes a pod is judged again. Its StatefulSet may outdate it."""
    targets = [reference_of(condition, pod.key.namespace) for condition in pod.requested.conditions]
    if pod.revision and pod.revision.stateful_set and any(target.kind == "Job" for target in targets):
        targets.append(pod.revision.stateful_set)
    return targets


def _family(key: ObjectRef, followed: _TrackedPod) -> ObjectRef:
    return family_of(followed.revision.ref if followed.revision else key)
