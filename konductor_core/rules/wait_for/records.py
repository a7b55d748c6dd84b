"""WaitRecords: their names, and which revisions they count for. Pure.

A *complete* record says that a pod of the revision has met all its conditions. Only its name shows that, because 0.4.0
goes by the name alone. Any other record says that the revision has passed the Jobs that the record lists: it was
restored, or 0.5.0 has written it. A record with an outcome or a proof lists none, so earlier releases ignore it.
"""

import json
from collections.abc import Collection, Iterable
from hashlib import sha256
from typing import Final, NamedTuple, Self

from konductor_core.conditions.evaluate import reference_of
from konductor_core.conditions.selections import KnownJob
from konductor_core.conditions.wait_for import is_remembered
from konductor_core.models import Condition
from konductor_core.models.wait_record import HOME_ANNOTATION, KIND, WORKLOAD_LABEL
from konductor_core.pods.annotations import CONTROLLER
from konductor_core.rules.wait_for.outcomes import JobOutcome, Proof
from konductor_core.rules.wait_for.revisions import OF_WORKLOADS, Revision, RevisionRef
from konductor_core.values.durations import SECOND
from konductor_core.values.identity import ObjectRef
from konductor_core.values.kube_objects import KubeObject, moment_ms
from konductor_core.values.shapes import Json

__all__ = ["WaitRecord", "dependent_id_of", "family_of", "outcome_key", "record_key", "record_spec", "spelling"]

_ADMISSION_MS: Final = 2 * SECOND
"""The API server dates an object's first field manager before admission, and its creation afterwards."""
_REVISION_KINDS: Final = {
    "Deployment": "ReplicaSet",
    "StatefulSet": "ControllerRevision",
    "DaemonSet": "ControllerRevision",
}


class WaitRecord(NamedTuple):
    """A record. It `was_owned_here` if a controller has written this very object, and not just its original."""

    key: ObjectRef
    version: str
    run: str
    passed: frozenset[str]
    owner: RevisionRef | None
    workload_uid: str
    was_owned_here: bool
    home: str
    uid: str
    created_ms: int
    outcome: JobOutcome | None
    proof: Proof | None

    @classmethod
    def of(cls, body: Json) -> Self:
        """Return the record in an answer of the API."""
        record, owner = KubeObject(body), None
        if record.owners:
            first = record.owners[0]
            owner = RevisionRef(ObjectRef(first["kind"], record.namespace, first["name"]), first["uid"])
        writes = [each for each in record.metadata.get("managedFields") or () if each.get("manager") == CONTROLLER]
        run, outcome, proof = record.spec.get("run", ""), record.spec.get("outcome"), record.spec.get("proof")
        return cls(
            key=record.ref(KIND),
            version=record.version,
            run=run,
            passed=frozenset(record.spec["passed"]),
            owner=owner,
            workload_uid=record.labels.get(WORKLOAD_LABEL, ""),
            # A backup tool may restore the field managers, but those keep their times.
            was_owned_here=any(moment_ms(each.get("time")) + _ADMISSION_MS >= record.created_ms for each in writes),
            home=record.annotations.get(HOME_ANNOTATION, ""),
            uid=record.uid,
            created_ms=record.created_ms,
            outcome=JobOutcome.of(outcome, run) if outcome else None,
            proof=Proof.of(proof) if proof else None,
        )

    @property
    def revision_name(self) -> str:
        """The name of the revision that it was written for."""
        return self.key.name.rpartition("-")[0]

    @property
    def revision(self) -> Revision:
        """Its owner, as far as the record itself shows that. Without an owner, the uid is empty."""
        owner = self.owner or RevisionRef(self.key, "")
        return Revision(owner.ref, owner.owner_uid, self.workload_uid)

    def listed(self, conditions: Iterable[Condition]) -> frozenset[Condition]:
        """Return those of a pod's conditions that the record lists."""
        home = self.home or self.key.namespace
        return frozenset(condition for condition in conditions if spelling(condition, home) in self.passed)

    def listed_elsewhere(self, conditions: Collection[Condition]) -> frozenset[Condition]:
        """Return the local conditions that a restored record of 0.4.0 or 0.5.0 lists under a former namespace.

        Such a record has no `home`. The result holds only if it was written for these very conditions: an entry that
        none of their namespaces explains must then have been a local one.
        """
        spec = {"passed": sorted(self.passed), "run": self.run}
        own_names = (record_key(self.revision, spec, is_complete=is_complete) for is_complete in (True, False))
        if self.home or not self.passed or self.key in own_names:  # the name of a restored record hashes another uid
            return frozenset()
        entries = self.passed - {spelling(condition, self.key.namespace) for condition in conditions}
        homes = {entry.partition("/")[0] for entry in entries}
        if len(homes) != 1:
            return frozenset()
        return self._replace(home=homes.pop(), passed=entries).listed(conditions)

    def belongs_to(self, revision: Revision) -> bool:
        """Tell if it is the record of a revision."""
        if self.owner is None or self.owner.owner_uid != revision.uid:
            return False
        # `koncli rerun` hands all that a Job owns to the next Job, which has passed nothing yet.
        return revision.ref.kind in OF_WORKLOADS or self.workload_uid == revision.uid


def family_of(revision: ObjectRef) -> ObjectRef:
    """Return what a workload and its revisions have in common. Only their owners prove that they belong together."""
    if revision.kind in OF_WORKLOADS:
        return revision._replace(name=revision.name.rpartition("-")[0])
    return revision._replace(kind=_REVISION_KINDS.get(revision.kind, revision.kind))


def spelling(condition: Condition, namespace: str) -> str:
    """Return a condition of a pod in this namespace, in the one spelling that records have."""
    value = f":{condition.value}" if condition.value else ""
    return f"{reference_of(condition, namespace)}={condition.wanted}{value}"


def record_spec(conditions: Iterable[Condition], namespace: str, run: str) -> dict[str, object]:
    """Return the spec of the record that a pod of this namespace and run has passed these conditions."""
    passed = {spelling(condition, namespace) for condition in conditions if is_remembered(condition)}
    return {"passed": sorted(passed), "run": run}


def record_key(revision: Revision, spec: Json, *, is_complete: bool) -> ObjectRef:
    """Return the name of a record. With variables, the pods of one revision may wait for different Jobs."""
    identity = [revision.uid, spec] if is_complete else [revision.uid, spec, "partial"]
    digest = sha256(json.dumps(identity).encode()).hexdigest()[:16]
    return ObjectRef(KIND, revision.ref.namespace, f"{revision.ref.name[:200].rstrip('.')}-{digest}")


def dependent_id_of(complete_record: ObjectRef) -> str:
    """Return the ID of the waiter that would get this complete record: the hash of its uid, run and conditions."""
    return complete_record.name.rpartition("-")[2]


def outcome_key(namespace: str, job: KnownJob) -> ObjectRef:
    """Return the name of a Job's outcome. Each attempt has its own, so that none can overwrite a newer one."""
    digest = sha256(job.uid.encode()).hexdigest()[:16]
    # Without the prefix, 0.5.0 would give a restored outcome to the next Job of that name.
    return ObjectRef(KIND, namespace, f"outcome.{job.name[:200].rstrip('.')}-{digest}")
