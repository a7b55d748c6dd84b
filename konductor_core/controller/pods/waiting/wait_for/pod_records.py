"""What the WaitRecords mean for one pod.

A revision inherits the records of its workload, and of the workload's other revisions, if both have the same run or,
without runs, if only a restart tells them apart. A watch that lags can only delay a pod, because a record counts by the
uid of its owner.
"""

from collections.abc import Collection, Iterable
from typing import NamedTuple

from konductor_core.conditions.wait_for import is_remembered
from konductor_core.controller.pods.waiting.wait_for.records import WaitRecordCache
from konductor_core.controller.watches.cluster_cache import Pod
from konductor_core.kube_client import KubernetesClient, Scope
from konductor_core.models import Condition
from konductor_core.rules.wait_for.outcomes import Proof
from konductor_core.rules.wait_for.records import WaitRecord, record_key, record_spec
from konductor_core.rules.wait_for.revisions import Revision, RevisionRef
from konductor_core.values.shapes import Json

__all__ = ["PodRecords", "RecordResolver", "own_revision"]


class PodRecords(NamedTuple):
    """Without a `revision`, the pod has none, or that cannot be read.

    If the memory `is_complete`, the pod needs none of its Jobs. Otherwise it does without those that are `passed`, as
    long as they do not exist. Those `passed_by_others` count only for other revisions of its workload. The `proofs` say
    which outcomes count for the pod. It `is_restart` if a revision with the same template has started a pod.
    """

    revision: Revision | None = None
    is_complete: bool = False
    passed: frozenset[Condition] = frozenset()
    passed_by_others: frozenset[Condition] = frozenset()
    proofs: tuple[Proof, ...] = ()
    is_restart: bool = False


class RecordResolver:
    """Reads the revisions that decide which records count."""

    def __init__(self, api: KubernetesClient, records: WaitRecordCache) -> None:
        self._api = api
        self._records = records

    async def resolve(self, pod: Pod) -> PodRecords:
        """Return what is recorded for a pod. Raises `ApiError`, also if the records cannot be read."""
        conditions, run = [*filter(is_remembered, pod.requested.conditions)], pod.requested.run
        if not conditions:
            return PodRecords()
        await self._records.await_list()
        spec = record_spec(conditions, pod.key.namespace, run)
        revision = await self._read_revision(pod.revision) if pod.revision else None
        if revision is None:
            return await self._inherit([own_revision(pod)], conditions, run)
        kept = revision.without_template()
        if record_key(revision, spec, is_complete=True) in self._records.table.items:
            return PodRecords(kept, is_complete=True)
        # Helm's rollback keeps the mark of a restart, so Kubernetes makes a new revision for the old template.
        has_started_twin = await self._has_started_twin(revision, spec)
        if has_started_twin and await self._follows_other_template(revision):
            return PodRecords(kept, is_complete=True)
        pod_records = await self._inherit([own_revision(pod), revision], conditions, run)
        return pod_records._replace(revision=kept, is_restart=has_started_twin)

    async def _has_started_twin(self, revision: Revision, spec: Json) -> bool:
        """Tell if a revision that differs only by a restart has started a pod with the same conditions and run."""
        for record in self._records.of_family(revision) if revision.number else ():
            if record.owner and record.key == record_key(record.revision, spec, is_complete=True):
                twin = await self._read_revision(record.owner)
                if twin and (twin.workload_uid, twin.template) == (revision.workload_uid, revision.template):
                    return True
        return False

    async def _follows_other_template(self, revision: Revision) -> bool:
        kind, namespace = revision.ref.kind, revision.ref.namespace
        found, _ = await self._api.snapshot(
            Scope(kind, namespace), lambda body: revision.follows_other_template(Revision.of(kind, body))
        )
        return any(found)

    async def _inherit(self, heirs: Iterable[Revision], conditions: Collection[Condition], run: str) -> PodRecords:
        passed: set[Condition] = set()
        recorded: set[Condition] = set()
        proofs = []
        for heir in heirs:
            for record in self._records.of_family(heir):
                listed, elsewhere = record.listed(conditions), record.listed_elsewhere(conditions)
                if elsewhere and await self._has_same_conditions(heir, record):
                    listed |= elsewhere
                owner = await self._relative(heir, record) if listed or (record.proof and record.run == run) else None
                if owner is None:
                    continue
                if owner is not heir:
                    recorded |= listed
                # A stored hash of the template would no longer match once an upgrade of Kubernetes has added a default.
                if record.run == run and (run or owner.template == heir.template):
                    passed |= listed
                    proofs += [record.proof] if record.proof else []
        return PodRecords(
            passed=frozenset(passed),
            passed_by_others=frozenset(recorded - passed),
            proofs=tuple(proofs),
        )

    async def _has_same_conditions(self, revision: Revision, record: WaitRecord) -> bool:
        if record.belongs_to(revision):
            return True
        owner = await self._read_revision(record.owner) if record.owner else None
        return owner is not None and owner.wait_for == revision.wait_for

    async def _read_revision(self, named: RevisionRef) -> Revision | None:
        """Return a pod's revision, or None if that was deleted. Another object may have its name by now."""
        if named.ref.kind == "Job":
            return Revision(named.ref, named.owner_uid, named.owner_uid)
        body = await self._api.get(named.ref)
        if body is None:
            return None
        revision = Revision.of(named.ref.kind, body)
        return revision if named.owner_uid in {revision.uid, revision.workload_uid} else None

    async def _relative(self, revision: Revision, record: WaitRecord) -> Revision | None:
        """Return the owner of a record, if that is the revision, its workload, or another revision of the workload."""
        if record.belongs_to(revision):
            return revision
        if record.owner is None or revision.uid == revision.workload_uid:
            return None
        if record.run and record.workload_uid == revision.workload_uid:  # with a run, no template is compared
            return record.revision
        # The label is out of date if the workload has adopted the revision since, as after a restore.
        owner = await self._read_revision(record.owner)
        return owner if owner and owner.workload_uid == revision.workload_uid else None


def own_revision(pod: Pod) -> Revision:
    """Return a pod as the owner of its own records, which it is while it has no revision."""
    return Revision(pod.key, pod.uid, pod.uid)
