"""Finds out what the WaitRecords say about the Jobs that one pod waits for.

Records belong to a pod, a workload, or a *revision*: one version of a workload's pod template, such as a ReplicaSet. A
revision has *started* once one of its pods has met all its conditions.

A revision inherits the records of its workload and of the workload's other revisions, if both have the same run
(`konductor.io/run`). Without runs, it inherits them if only a restart, as by `kubectl rollout restart`, tells the two
revisions apart. A record counts only for the uid of its owner. So a watch that lags can delay a pod, but cannot
let it start on the record of a deleted workload with the same name.

The pod of a CronJob's Job also gets the proofs that the CronJob has for the pod's run.

A *run* names one execution of a pipeline, such as a release. An *outcome* is the stored last state of a Job, and a
*proof* says which outcomes count for the record's owner. A condition is *passed* if a record lists it as met. A
revision's *family* is its workload with all its revisions.
"""

from typing import TYPE_CHECKING, NamedTuple

from konductor_core.conditions.wait_for import is_remembered
from konductor_core.kube_client import KubernetesClient, Scope
from konductor_core.rules.schedules import cron_job_uid_of
from konductor_core.rules.wait_for.records import WaitRecord, record_key, record_spec
from konductor_core.rules.wait_for.revisions import Revision, RevisionRef
from konductor_core.values.kube_objects import KubeObject

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable

    from konductor_core.controller.pods.waiting.wait_for.records import WaitRecordCache
    from konductor_core.controller.watches.cluster_cache import Pod
    from konductor_core.models import Condition
    from konductor_core.rules.wait_for.outcomes import Proof
    from konductor_core.values.shapes import Json

__all__ = ["PodRecords", "RecordResolver", "own_revision"]


class PodRecords(NamedTuple):
    """What the WaitRecords say about the Jobs that one pod waits for."""

    revision: Revision | None = None
    """The pod's revision, without its template. None if the pod has none, it was not found, or no Job is awaited."""
    is_complete: bool = False
    """True if the pod needs no Job at all, because its revision has started or is a rollback to a started revision."""
    passed: frozenset[Condition] = frozenset()
    """The conditions for which the pod needs no Job, as long as no such Job exists."""
    passed_by_others: frozenset[Condition] = frozenset()
    """The conditions that only other revisions of the workload have passed. They only explain the pod's wait."""
    proofs: tuple[Proof, ...] = ()
    """The proofs that say which outcomes of deleted Jobs count for the pod."""
    is_restart: bool = False
    """True if the revision differs only by a restart from a revision that has started."""


class RecordResolver:
    """Finds the WaitRecords that count for a pod. It reads the revisions that own them from the API."""

    def __init__(self, api: KubernetesClient, records: WaitRecordCache) -> None:
        self._api = api
        self._records = records

    async def resolve(self, pod: Pod) -> PodRecords:
        """Return what is recorded for a pod. Raises `ApiError`, also if the records cannot be read."""
        # Only conditions on Jobs are remembered.
        conditions = [condition for condition in pod.requested.conditions if is_remembered(condition)]
        run = pod.requested.run
        if not conditions:
            return PodRecords()
        await self._records.await_list()
        spec = record_spec(conditions, pod.key.namespace, run)
        revision = await self._read_revision(pod.revision) if pod.revision else None
        if revision is None:
            return await self._inherit([own_revision(pod)], conditions, run)
        bare_revision = revision.without_template()
        if record_key(revision, spec, is_complete=True) in self._records.table.items:
            return PodRecords(bare_revision, is_complete=True)
        # Recognize a rollback. Helm's rollback keeps the annotation of a restart, so Kubernetes makes a new revision
        # for the old template. Unlike a plain restart, that revision follows one with another template.
        has_started_twin = await self._has_started_twin(revision, spec)
        if has_started_twin and await self._follows_other_template(revision):
            return PodRecords(bare_revision, is_complete=True)
        pod_records = await self._inherit([own_revision(pod), revision], conditions, run)
        proofs = (*pod_records.proofs, *await self._proofs_of_cron_job(revision, run))
        return pod_records._replace(revision=bare_revision, proofs=proofs, is_restart=has_started_twin)

    async def _proofs_of_cron_job(self, revision: Revision, run: str) -> list[Proof]:
        """Return the proofs that a Job's CronJob has for the run. Any other revision has none."""
        namespace = revision.ref.namespace
        if revision.ref.kind != "Job" or not self._records.of_cron_jobs(namespace, run):
            return []
        body = await self._api.get(revision.ref)
        if body is None or KubeObject(body).uid != revision.uid:
            return []
        cron_job_uid = cron_job_uid_of(KubeObject(body).metadata)
        records = self._records.of_cron_jobs(namespace, run)
        return [record.proof for record in records if record.proof and record.cron_job_uid == cron_job_uid]

    async def _has_started_twin(self, revision: Revision, spec: Json) -> bool:
        """Return whether a revision that differs only by a restart has started with the same conditions and run."""
        if not revision.number:
            return False
        for record in self._records.of_family(revision):
            if record.owner and record.key == record_key(record.revision, spec, is_complete=True):
                twin = await self._read_revision(record.owner)
                if twin and (twin.workload_uid, twin.template) == (revision.workload_uid, revision.template):
                    return True
        return False

    async def _follows_other_template(self, revision: Revision) -> bool:
        """Return whether the workload's revision just before this one differs from it by more than a restart."""
        kind = revision.ref.kind
        namespace = revision.ref.namespace
        answers, _ = await self._api.snapshot(
            Scope(kind, namespace), lambda body: revision.follows_other_template(Revision.of(kind, body))
        )
        return any(answers)

    async def _inherit(self, heirs: Iterable[Revision], conditions: Collection[Condition], run: str) -> PodRecords:
        """Collect the passed conditions and the proofs that the `heirs` own or inherit.

        The heirs are the pod itself and, if it has one, its revision.
        """
        passed: set[Condition] = set()
        listed_by_others: set[Condition] = set()
        proofs = []
        for heir in heirs:
            for record in self._records.of_family(heir):
                listed = await self._listed_conditions(heir, record, conditions)
                is_relevant = listed or (record.proof and record.run == run)
                owner = await self._related_owner(heir, record) if is_relevant else None
                if owner is None:
                    continue
                if owner is not heir:
                    listed_by_others |= listed
                # The templates themselves are compared. A stored hash would no longer match once an upgrade of
                # Kubernetes has added a default.
                is_inherited = record.run == run and (run or owner.template == heir.template)
                if is_inherited:
                    passed |= listed
                    if record.proof:
                        proofs.append(record.proof)
        return PodRecords(
            passed=frozenset(passed),
            passed_by_others=frozenset(listed_by_others - passed),
            proofs=tuple(proofs),
        )

    async def _listed_conditions(
        self, heir: Revision, record: WaitRecord, conditions: Collection[Condition]
    ) -> frozenset[Condition]:
        """Return the conditions that a record lists, also under a namespace from which the record was restored."""
        listed = record.listed(conditions)
        listed_elsewhere = record.listed_elsewhere(conditions)
        if listed_elsewhere and await self._has_same_conditions(heir, record):
            listed |= listed_elsewhere
        return listed

    async def _has_same_conditions(self, revision: Revision, record: WaitRecord) -> bool:
        """Return whether the record's owner is the revision, or has the same annotation `wait-for`."""
        if record.belongs_to(revision):
            return True
        owner = await self._read_revision(record.owner) if record.owner else None
        return owner is not None and owner.wait_for == revision.wait_for

    async def _read_revision(self, reference: RevisionRef) -> Revision | None:
        """Read a revision from the API. Return None if it was deleted, even if another object has its name by now."""
        if reference.ref.kind == "Job":  # a Job has no other revision to be compared with, so its uid is enough
            return Revision(reference.ref, reference.owner_uid, reference.owner_uid)
        body = await self._api.get(reference.ref)
        if body is None:
            return None
        revision = Revision.of(reference.ref.kind, body)
        return revision if reference.owner_uid in {revision.uid, revision.workload_uid} else None

    async def _related_owner(self, revision: Revision, record: WaitRecord) -> Revision | None:
        """Return the owner of a record, if that is the revision, its workload, or another revision of the workload."""
        if record.belongs_to(revision):
            return revision
        if record.owner is None or revision.uid == revision.workload_uid:
            return None
        if record.run and record.workload_uid == revision.workload_uid:  # with a run, no template is compared
            return record.revision
        # Read the owner, because the record's `workload_uid` is out of date if the workload has adopted the
        # revision since, as after a restore.
        owner = await self._read_revision(record.owner)
        return owner if owner and owner.workload_uid == revision.workload_uid else None


def own_revision(pod: Pod) -> Revision:
    """Return the pod itself as a `Revision`. A pod owns its records for as long as it has no revision."""
    return Revision(pod.key, pod.uid, pod.uid)
