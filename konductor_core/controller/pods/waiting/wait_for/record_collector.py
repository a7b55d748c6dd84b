"""Garbage-collects the WaitRecords with which the controller remembers deleted Jobs.

An *outcome* records the last state of a Job, so that `wait-for: job/migrate` can be met after `migrate` is deleted. A
*proof* says which outcomes count for its owner: a workload, one revision of a workload, or a pod.

Kubernetes deletes a proof together with its owner. This module deletes the proofs that have become useless before that,
and then the outcomes that no remaining proof needs.

A *revision* is one version of a workload's pod template, such as a ReplicaSet. It has *started* once one of its pods
has met all its conditions. A *run* names one execution of a pipeline, such as a release.
"""

from collections import defaultdict
from typing import TYPE_CHECKING, Final

from konductor_core.controller.observability.clock import wall_clock_ms
from konductor_core.controller.work_queue import WorkQueue
from konductor_core.kube_client import ApiUnavailable, KubernetesClient
from konductor_core.models.gate import REPLICATED
from konductor_core.pods.annotations import SCHEDULING_GATE
from konductor_core.rules.wait_for.dependents import Template
from konductor_core.rules.wait_for.outcomes import needed_outcomes
from konductor_core.rules.wait_for.records import WaitRecord, dependent_id_of
from konductor_core.values.durations import HOUR, SECOND

if TYPE_CHECKING:
    from collections.abc import Iterable

    from konductor_core.controller.pods.waiting.wait_for.jobs import JobCache
    from konductor_core.controller.pods.waiting.wait_for.records import WaitRecordCache
    from konductor_core.controller.watches.cluster_cache import ClusterCache, Pod
    from konductor_core.rules.wait_for.revisions import RevisionRef
    from konductor_core.values.identity import ObjectRef

__all__ = ["RecordCollector"]

COLLECTION_DELAY_SECONDS: Final = 10.0
"""The time between a change and the collection, so that one collection serves many changes."""
MAX_OUTCOMES_PER_COLLECTION: Final = 500
"""The most outcomes that one collection deletes. Those deletions queue the next collection."""
KEPT_RUNS: Final = 10
"""How many of a workload's latest runs keep their proofs. Helm can roll back to as many releases by default."""
RESTORE_GRACE_MS: Final = HOUR
"""How long a restored outcome is kept without a proof, because its proof may be restored later."""


class RecordCollector:
    """Deletes needless proofs and outcomes. It queues each namespace in which a record may have become needless."""

    def __init__(self, cache: ClusterCache, api: KubernetesClient, jobs: JobCache, records: WaitRecordCache) -> None:
        self._cache = cache
        self._api = api
        self._jobs = jobs
        self._records = records
        self._queue: WorkQueue[str] = WorkQueue(self._collect, workers=2, outages=(ApiUnavailable,))
        self.run = self._queue.run
        records.table.event_handlers.append(self._record_changed)
        cache.pods.event_handlers.append(self._pod_changed)

    def _record_changed(self, key: ObjectRef, before: WaitRecord | None, after: WaitRecord | None) -> None:
        self._queue.add(key.namespace, COLLECTION_DELAY_SECONDS)
        if before and before.proof and after is None:  # its Jobs may be in any namespace
            for namespace in self._records.outcome_counts:
                self._queue.add(namespace, COLLECTION_DELAY_SECONDS)

    def _pod_changed(self, key: ObjectRef, before: Pod | None, after: Pod | None) -> None:
        """Queue the namespace of a pod with `wait-for` that has stopped waiting, because its proof is now useless."""
        if before and after and before.requested.conditions and _is_waiting(before) and not _is_waiting(after):
            self._queue.add(key.namespace, COLLECTION_DELAY_SECONDS)

    async def _collect(self, namespace: str) -> float | None:
        """Delete a namespace's needless records. Return the seconds until the next try, or None."""
        await self._delete_useless_proofs(self._records.of_namespace(namespace))
        if self._needless_outcomes(namespace):
            await self._records.refresh_proofs()  # the watch may lag behind the proof of a new pod or workload
        # Delete the oldest first, and stop at the first outcome that stays. If `migrate` succeeded and a second
        # `migrate` failed, the success would count again if the outcome of the failure went first.
        for record in self._needless_outcomes(namespace)[:MAX_OUTCOMES_PER_COLLECTION]:
            is_restored = record.owner is None
            if is_restored:
                grace_left_ms = record.created_ms + RESTORE_GRACE_MS - wall_clock_ms()
                if grace_left_ms > 0:
                    return grace_left_ms / SECOND
            if not await self._records.delete(record):
                return COLLECTION_DELAY_SECONDS
        self._queue.forget(namespace)
        return None

    def _needless_outcomes(self, namespace: str) -> list[WaitRecord]:
        """Return the records of the outcomes that no proof needs, the oldest Job first."""
        stored = [(record, record.outcome) for record in self._records.of_namespace(namespace) if record.outcome]
        stored.sort(key=lambda record_and_outcome: record_and_outcome[1].job.order)
        outcomes = []
        for _, outcome in stored:
            # A record does not say whether its Job still exists, but the limit per CronJob counts only deleted Jobs.
            is_deleted = not self._jobs.exists(namespace, outcome.job)
            outcomes.append(outcome._replace(job=outcome.job._replace(is_deleted=is_deleted)))
        needed_uids = needed_outcomes(outcomes, self._records.runs_of)
        return [record for record, outcome in stored if outcome.job.uid not in needed_uids]

    async def _delete_useless_proofs(self, records: list[WaitRecord]) -> None:
        """Delete orphaned proofs, and those of started revisions, of pods that no longer wait, and of old runs."""
        started_ids = {dependent_id_of(record.key) for record in records if record.passed}
        proofs_by_workload: defaultdict[RevisionRef, list[WaitRecord]] = defaultdict(list)
        for record in records:
            if record.proof is None:
                continue
            # A workload that is deleted with `--cascade=orphan` leaves its proof, which must not count for a reinstall.
            is_orphan = record.owner is None and record.was_owned_here
            if is_orphan or record.proof.dependent_id in started_ids or self._has_stopped_waiting(record.owner):
                await self._records.delete(record)
            elif record.owner and record.owner.ref.kind in REPLICATED:
                proofs_by_workload[record.owner].append(record)
        for workload, proofs in proofs_by_workload.items():
            await self._delete_old_runs(workload.ref, proofs)

    def _has_stopped_waiting(self, owner: RevisionRef | None) -> bool:
        """Return whether a proof's owner is a pod that still exists, and has ended or lost its scheduling gate."""
        pod = self._cache.pod(owner.ref) if owner else None
        return owner is not None and pod is not None and pod.uid == owner.owner_uid and not _is_waiting(pod)

    async def _delete_old_runs(self, workload: ObjectRef, proofs: Iterable[WaitRecord]) -> None:
        """Delete a workload's proofs, except for those of its latest `KEPT_RUNS` runs and of its present run."""
        newest_first = sorted(proofs, key=lambda record: record.created_ms, reverse=True)
        runs = list(dict.fromkeys(record.run for record in newest_first))
        old_runs = set(runs[KEPT_RUNS:])
        if not old_runs:
            return
        body = await self._api.get(workload)
        template = Template.of(workload.kind, body) if body else None
        dependent = template.dependent() if template else None
        if dependent:
            old_runs.discard(dependent.run)  # the workload may have been rolled back
        for record in newest_first:
            if record.run in old_runs:
                await self._records.delete(record)


def _is_waiting(pod: Pod) -> bool:
    return SCHEDULING_GATE in pod.gates and not pod.ended
