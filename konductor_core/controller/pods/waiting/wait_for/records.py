"""Watches, indexes and writes WaitRecords, the resources that remember Jobs for `wait-for`. Every replica does.

A *complete* record says that a pod of a workload's revision has met all its conditions. An *outcome* has the last state
of a Job. A *proof* says which outcomes count for a *dependent*: a gated pod or a pod template that awaits Jobs.

A *revision* is one version of a workload's pod template, such as a ReplicaSet. A *run* names one execution of a
pipeline, such as a release. A proof *covers* the outcomes that count for its dependent. A `key` is the `ObjectRef` of a
record.
"""

import asyncio
from collections import Counter
from contextlib import suppress
from typing import TYPE_CHECKING, Final

from konductor_core.controller.watches.cluster_cache import Namespace, Table
from konductor_core.controller.watches.event_handlers import notify
from konductor_core.controller.watches.reflector import Reflector, read_or_skip
from konductor_core.kube_client import (
    ApiError,
    ApiUnavailable,
    Conflict,
    KubernetesClient,
    ObjectMissing,
    Scope,
    api_version,
)
from konductor_core.models.wait_record import CONTENT_LABEL, HOME_ANNOTATION, JOB_LABEL, KIND, WORKLOAD_LABEL
from konductor_core.rules.wait_for.outcomes import JobOutcome, Proof, certainty
from konductor_core.rules.wait_for.records import WaitRecord, family_of, outcome_key, record_key, record_spec
from konductor_core.rules.wait_for.revisions import Revision
from konductor_core.values.identity import ObjectRef
from konductor_core.values.kube_objects import KubeObject

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping

    from konductor_core.controller.observability.events import EventRecorder
    from konductor_core.models import Condition
    from konductor_core.rules.wait_for.dependents import Dependent
    from konductor_core.values.shapes import Json

__all__ = ["WaitRecordCache", "owner_reference", "report_refusal"]

REFUSAL_KEPT_SECONDS: Final = 5.0
"""How long the refusal of a new outcome or proof makes further ones in its namespace fail without a request.

Otherwise each of the many Jobs that a pod may await would cause its own attempts.
"""


class WaitRecordCache:
    """Keeps all WaitRecords of the cluster in `table`, and writes them. Its coroutines raise `ApiError`.

    When a record other than an outcome is added or changed, each function in `event_handlers` is called with the
    `family_of` its owner: the `ObjectRef` that a workload shares with its revisions.
    """

    def __init__(self, api: KubernetesClient) -> None:
        self._api = api
        self.table: Table[ObjectRef, WaitRecord] = Table()
        self.outcome_counts: Counter[str] = Counter()
        """The number of outcomes in each namespace that has any."""
        self._by_namespace: dict[str, dict[ObjectRef, WaitRecord]] = {}
        self._by_family: dict[ObjectRef, dict[ObjectRef, WaitRecord]] = {}
        self._proofs_by_dependent_id: dict[str, dict[ObjectRef, WaitRecord]] = {}
        self._proofs_by_run: dict[str, dict[ObjectRef, WaitRecord]] = {}
        self._refusals: dict[tuple[str, bool], ApiError] = {}
        """The recent refusals, by their namespace and by whether a CronJob was to own the record."""
        self._reflector = Reflector(api, Scope(KIND), self.table, WaitRecord.of)
        self.synced = self._reflector.synced
        self.event_handlers: list[Callable[[ObjectRef], None]] = []
        self.run = self._reflector.run
        self.table.event_handlers.append(self._record_changed)

    async def await_list(self) -> None:
        """Wait until the watch has listed the records. Raises `ApiError` if the API server refuses such lists."""
        if not self.synced.is_set():
            await self._api.has_any(KIND)  # raises at a refusal, after which the wait would never end
            await self.synced.wait()

    def of_namespace(self, namespace: str) -> list[WaitRecord]:
        """Return all records of a namespace."""
        return list(self._by_namespace.get(namespace, {}).values())

    def of_family(self, revision: Revision) -> list[WaitRecord]:
        """Return the records that may be those of a revision, of its workload, or of its other revisions."""
        return list(self._by_family.get(family_of(revision.ref), {}).values())

    def proofs_of(self, dependent: Dependent) -> list[Proof]:
        """Return the proofs that were written for a dependent."""
        records = self._proofs_by_dependent_id.get(dependent.dependent_id, {}).values()
        return [record.proof for record in records if record.proof and record.belongs_to(dependent.owner)]

    def of_cron_jobs(self, namespace: str, run: str) -> list[WaitRecord]:
        """Return the proofs that the CronJobs of a namespace have for a run."""
        records = self._proofs_by_run.get(run, {}).values()
        return [record for record in records if record.cron_job_uid and record.key.namespace == namespace]

    def runs_of(self, outcome: JobOutcome) -> set[str]:
        """Return the runs of the proofs that cover an outcome. The empty string stands for proofs without a run."""
        job_run = outcome.job.observed_state.run
        # A Job with a run can count for that run, and for dependents without one. A Job without a run can count for
        # every run.
        possible_runs = (job_run, "") if job_run else self._proofs_by_run
        runs = set()
        for run in possible_runs:
            records = self._proofs_by_run.get(run, {}).values()
            if any(record.proof and record.proof.covers(outcome) for record in records):
                runs.add(run)
        return runs

    async def write_complete(self, revision: Revision, conditions: Iterable[Condition], run: str) -> None:
        """Record that a pod of a revision has met all its conditions."""
        spec = record_spec(conditions, revision.ref.namespace, run)
        key = record_key(revision, spec, is_complete=True)
        labels = {WORKLOAD_LABEL: revision.workload_uid}
        annotations = {HOME_ANNOTATION: key.namespace}
        if key not in self.table.items:
            with suppress(Conflict):  # another pod of the revision, or another replica, was first
                await self._api.create(key, {"spec": spec}, labels, annotations, owner=owner_reference(revision))

    async def write_proof(self, dependent: Dependent, proof: Proof) -> None:
        """Store a further proof for a dependent. Its earlier proofs stay."""
        spec = {"passed": [], "run": dependent.run, "proof": proof.stored()}
        labels = {WORKLOAD_LABEL: dependent.owner.workload_uid, CONTENT_LABEL: "proof"}
        await self._create(record_key(dependent.owner, spec, is_complete=False), spec, labels, dependent.owner)

    async def write_outcome(self, namespace: Namespace, outcome: JobOutcome) -> None:
        """Store an outcome, or merge it into the stored one. Repeats the write if another replica was faster.

        The merge loses neither a more certain state of the Job nor a dependent's ID.
        """
        key = outcome_key(namespace.key, outcome.job)
        while True:
            record = self.table.items.get(key)
            if record is None:
                spec = {"passed": [], "run": outcome.job.observed_state.run, "outcome": outcome.stored()}
                labels = {CONTENT_LABEL: "outcome", JOB_LABEL: _label_value(outcome.job.name)}
                # An outcome outlives its Job and serves many dependents, so none of them can own it. But a record
                # without an owner counts as restored from a backup, so the namespace owns it.
                owner = Revision(ObjectRef("Namespace", "", namespace.key), namespace.uid, namespace.uid)
                if await self._create(key, spec, labels, owner):
                    return
            elif await self._merge_outcome(record, outcome):
                return

    async def delete(self, record: WaitRecord) -> bool:
        """Delete a record unless it has changed. Return whether it is gone."""
        if await self._api.delete(record.key, record.uid, version=record.version):
            self.table.put_reply(record.key, None, earlier=record)
        else:
            await self._refresh(record.key)
        return record.key not in self.table.items

    async def refresh_outcomes(self, namespace: str, job: str = "") -> None:
        """List a namespace's outcomes, or only those of the Jobs named `job`, in case the watch lags."""
        if self.synced.is_set():  # else records are refused, and none has been stored
            labels = f"{JOB_LABEL}={_label_value(job)}" if job else f"{CONTENT_LABEL}=outcome"
            await self._add_listed(Scope(KIND, namespace, labels))

    async def refresh_proofs(self) -> None:
        """List the proofs of all namespaces, in case the watch lags."""
        await self._add_listed(Scope(KIND, labels=f"{CONTENT_LABEL}=proof"))

    async def _add_listed(self, scope: Scope) -> None:
        """List records, and put the new and changed ones into the table."""
        earlier = dict(self._by_namespace.get(scope.namespace, {}) if scope.namespace else self.table.items)

        def add(body: Json) -> None:
            listed = KubeObject(body)
            known = earlier.get(listed.ref(KIND))
            if known is None or known.version != listed.version:
                # Any namespace's users can store an unreadable record, which must not fail a list of all namespaces.
                record = read_or_skip(KIND, body, WaitRecord.of)
                self.table.put_reply(listed.ref(KIND), record, earlier=known)

        await self._api.snapshot(scope, add)

    async def _create(self, key: ObjectRef, spec: Json, labels: Mapping[str, str], owner: Revision) -> bool:
        """Create a record, and put it into the table. Return False if it existed."""
        group = key.namespace, owner.ref.kind == "CronJob"  # a CRD of stored format 10 refuses only a CronJob's proofs
        if refusal := self._refusals.get(group):
            raise refusal.with_traceback(None)
        try:
            # Without strict validation, a CRD of stored format 7 would silently drop the outcome or the proof.
            body = await self._api.create(key, {"spec": spec}, labels, owner=owner_reference(owner), is_strict=True)
        except Conflict:
            await self._refresh(key)
            return False
        except ApiError as error:
            if not isinstance(error, ApiUnavailable):
                self._refusals[group] = error
                asyncio.get_running_loop().call_later(REFUSAL_KEPT_SECONDS, self._refusals.pop, group, None)
            raise
        self.table.put_reply(key, WaitRecord.of(body), earlier=None)
        return True

    async def _merge_outcome(self, record: WaitRecord, outcome: JobOutcome) -> bool:
        """Merge an outcome into its record. Return False if the record has changed meanwhile."""
        stored = record.outcome or outcome
        merged = JobOutcome(max(stored.job, outcome.job, key=certainty), stored.dependent_ids | outcome.dependent_ids)
        if record.outcome and not merged.adds_to(stored):
            return True
        labels = {**dict.fromkeys(stored.job.labels), **merged.job.labels}  # None removes a label that the Job has lost
        patch = {"spec": {"outcome": {**merged.stored(), "labels": labels}}}
        try:
            body = await self._api.patch(record.key, patch, version=record.version)
        except Conflict, ObjectMissing:
            await self._refresh(record.key)
            return False
        self.table.put_reply(record.key, WaitRecord.of(body), earlier=record)
        return True

    async def _refresh(self, key: ObjectRef) -> None:
        """Read one record from the API into the table."""
        earlier = self.table.items.get(key)
        if body := await self._api.get(key):
            self.table.put_reply(key, WaitRecord.of(body), earlier=earlier)
        else:
            self.table.put_reply(key, None, earlier=earlier)

    def _record_changed(self, key: ObjectRef, before: WaitRecord | None, after: WaitRecord | None) -> None:
        if before:
            self._update_indexes(key, before, is_present=False)
        if after:
            self._update_indexes(key, after, is_present=True)
        if after and after.owner and not after.outcome:
            notify(self.event_handlers, family_of(after.owner.ref))

    def _update_indexes(self, key: ObjectRef, record: WaitRecord, *, is_present: bool) -> None:
        """Add a record to the indexes that it belongs in, or remove it from them."""
        value = record if is_present else None
        _update_index(self._by_namespace, key.namespace, key, value)
        if record.outcome:
            # Adding a Counter also drops the namespaces whose count has fallen to 0.
            self.outcome_counts += Counter({key.namespace: 1 if is_present else -1})
        elif record.owner:
            _update_index(self._by_family, family_of(record.owner.ref), key, value)
        if record.proof:
            _update_index(self._proofs_by_dependent_id, record.proof.dependent_id, key, value)
            _update_index(self._proofs_by_run, record.run, key, value)


def owner_reference(owner: Revision) -> dict[str, str]:
    """Return a record's owner reference. It omits `blockOwnerDeletion`, which would need a right to the owner."""
    return {"apiVersion": api_version(owner.ref.kind), "kind": owner.ref.kind, "name": owner.ref.name, "uid": owner.uid}


async def report_refusal(recorder: EventRecorder, dependent: Revision, error: ApiError) -> None:
    """Write the Event `WaitNotRecorded` on a pod or workload whose records cannot be read or stored.

    Without records, a pod is judged by the existing Jobs alone, which never starts it too early.
    """
    who = "this pod or its replacement" if dependent.ref.kind == "Pod" else "a later pod"
    message = f"{who} may need its Jobs again: {error}; apply Konductor's CRDs and ClusterRole, or raise the quota"
    await recorder.emit(dependent.ref, dependent.uid, "WaitNotRecorded", message)


def _update_index[G](
    index: dict[G, dict[ObjectRef, WaitRecord]], group: G, key: ObjectRef, record: WaitRecord | None
) -> None:
    """Put a record into one group of an index. If `record` is None, remove the key, and the group once it is empty."""
    if record:
        index.setdefault(group, {})[key] = record
        return
    del index[group][key]
    if not index[group]:
        del index[group]


def _label_value(job: str) -> str:
    """Return a Job's name, shortened to a valid label value."""
    return job[:63].rstrip("-.")
