"""Parses and names WaitRecords, the resources in which the controller remembers Jobs for `wait-for`. Does no I/O.

A *revision* is one version of a workload's pod template, such as a ReplicaSet. There are four sorts of record:

- A *complete* record says that a pod of its revision has met all its conditions, so later pods need no Job. Only the
  record's name shows that it is complete, because a record of stored format 6 has no other mark.
- Any other record with conditions in `spec.passed` says only that the revision has passed those Jobs. Such a record was
  restored from a backup, or is of stored format 7.
- An *outcome* has the last state of a Job.
- A *proof* says which outcomes count for its owner.

Outcomes and proofs list no passed conditions. A *dependent* is a gated pod or a pod template that awaits Jobs.
A *run* is the annotation `konductor.io/run`, such as an app's version.
"""

import json
from hashlib import sha256
from typing import TYPE_CHECKING, Final, NamedTuple, Self

from konductor_core.conditions.evaluate import reference_of
from konductor_core.conditions.wait_for import is_remembered
from konductor_core.models.wait_record import HOME_ANNOTATION, KIND, WORKLOAD_LABEL
from konductor_core.pods.annotations import CONTROLLER
from konductor_core.rules.wait_for.outcomes import JobOutcome, Proof
from konductor_core.rules.wait_for.revisions import OF_WORKLOADS, Revision, RevisionRef
from konductor_core.values.durations import SECOND
from konductor_core.values.identity import ObjectRef
from konductor_core.values.kube_objects import KubeObject, moment_ms

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable

    from konductor_core.conditions.selections import KnownJob
    from konductor_core.models import Condition
    from konductor_core.values.shapes import Json

__all__ = ["WaitRecord", "dependent_id_of", "family_of", "outcome_key", "record_key", "record_spec", "spelling"]

_ADMISSION_TOLERANCE_MS: Final = 2 * SECOND
"""How much older than an object its first entry in `managedFields` may be.

The API server dates that entry before admission, and the object's creation afterwards.
"""
_REVISION_KINDS: Final = {
    "Deployment": "ReplicaSet",
    "StatefulSet": "ControllerRevision",
    "DaemonSet": "ControllerRevision",
}


class WaitRecord(NamedTuple):
    """A parsed WaitRecord resource."""

    key: ObjectRef
    """The reference to the WaitRecord itself."""
    version: str
    run: str
    passed: frozenset[str]
    """The conditions that the revision has passed, each as `spelling` writes it."""
    owner: RevisionRef | None
    """The first owner reference. None after a restore, or if the owner was deleted with `--cascade=orphan`."""
    workload_uid: str
    """The uid of the owner's workload, as of when the record was written or given to its owner."""
    was_owned_here: bool
    """True if a controller has written this very object, and not only the original that it was restored from."""
    home: str
    """The namespace in which `passed` was written, or empty if that is not recorded. A restore may move a record."""
    uid: str
    created_ms: int
    outcome: JobOutcome | None
    proof: Proof | None

    @classmethod
    def of(cls, body: Json) -> Self:
        """Parse a WaitRecord from the API."""
        record = KubeObject(body)
        owner = None
        if record.owners:
            first_owner = record.owners[0]
            owner = RevisionRef(
                ObjectRef(first_owner["kind"], record.namespace, first_owner["name"]), first_owner["uid"]
            )
        managed_fields = record.metadata.get("managedFields") or ()
        controller_writes = [entry for entry in managed_fields if entry.get("manager") == CONTROLLER]
        run = record.spec.get("run", "")
        outcome = record.spec.get("outcome")
        proof = record.spec.get("proof")
        return cls(
            key=record.ref(KIND),
            version=record.version,
            run=run,
            passed=frozenset(record.spec["passed"]),
            owner=owner,
            workload_uid=record.labels.get(WORKLOAD_LABEL, ""),
            # A backup tool may restore `managedFields`, but their times are then older than the object.
            was_owned_here=any(
                moment_ms(write.get("time")) + _ADMISSION_TOLERANCE_MS >= record.created_ms
                for write in controller_writes
            ),
            home=record.annotations.get(HOME_ANNOTATION, ""),
            uid=record.uid,
            created_ms=record.created_ms,
            outcome=JobOutcome.of(outcome, run) if outcome else None,
            proof=Proof.of(proof) if proof else None,
        )

    @property
    def revision_name(self) -> str:
        """The name of the revision, workload or pod that the record was written for."""
        return self.key.name.rpartition("-")[0]

    @property
    def revision(self) -> Revision:
        """The record's owner, as far as the record itself shows it. Without an owner, the uid is empty."""
        owner = self.owner or RevisionRef(self.key, "")
        return Revision(owner.ref, owner.owner_uid, self.workload_uid)

    @property
    def cron_job_uid(self) -> str:
        """The uid of the CronJob that owns this proof. Empty for any other record."""
        return self.owner.owner_uid if self.proof and self.owner and self.owner.ref.kind == "CronJob" else ""

    def listed(self, conditions: Iterable[Condition]) -> frozenset[Condition]:
        """Return those of a pod's conditions that the record lists as passed."""
        home = self.home or self.key.namespace
        return frozenset(condition for condition in conditions if spelling(condition, home) in self.passed)

    def listed_elsewhere(self, conditions: Collection[Condition]) -> frozenset[Condition]:
        """Return the pod's conditions that the record lists under the namespace from which it was restored.

        Records of stored formats 6 and 7 have no `home`. Restored from `shop` into `shop-copy`, such a record still
        lists `shop/job/migrate`. If the entries that match none of the pod's conditions all have one namespace, that
        namespace is taken for the former home.

        The caller must check that the record was written for these very conditions. Otherwise such an entry may be
        about a Job that really is in another namespace.
        """
        spec = {"passed": sorted(self.passed), "run": self.run}
        own_names = (record_key(self.revision, spec, is_complete=is_complete) for is_complete in (True, False))
        # A record's name hashes its owner's uid, which a restore changes. So a name that still fits was not restored.
        if self.home or not self.passed or self.key in own_names:
            return frozenset()
        unmatched_entries = self.passed - {spelling(condition, self.key.namespace) for condition in conditions}
        former_homes = {entry.partition("/")[0] for entry in unmatched_entries}
        if len(former_homes) != 1:
            return frozenset()
        return self._replace(home=former_homes.pop(), passed=unmatched_entries).listed(conditions)

    def belongs_to(self, revision: Revision) -> bool:
        """Return whether the revision owns this record, and has not just taken it over from an earlier Job."""
        if self.owner is None or self.owner.owner_uid != revision.uid:
            return False
        # `koncli rerun` hands all that a Job owns to the next Job, which has passed nothing yet.
        return revision.ref.kind in OF_WORKLOADS or self.workload_uid == revision.uid


def family_of(revision: ObjectRef) -> ObjectRef:
    """Return the *family* of a workload or revision: a reference that a workload shares with all its revisions.

    The Deployment `web` and its ReplicaSet `web-5d8f` both give the ReplicaSet `web`. The family comes from names
    alone, so only owner references prove that two members of a family belong together.
    """
    if revision.kind in OF_WORKLOADS:  # a ReplicaSet or ControllerRevision, named WORKLOAD-HASH
        return revision._replace(name=revision.name.rpartition("-")[0])
    return revision._replace(kind=_REVISION_KINDS.get(revision.kind, revision.kind))


def spelling(condition: Condition, namespace: str) -> str:
    """Return a condition of a pod in this namespace as `spec.passed` has it: `shop/job/migrate=Complete`."""
    value = f":{condition.value}" if condition.value else ""
    return f"{reference_of(condition, namespace)}={condition.wanted}{value}"


def record_spec(conditions: Iterable[Condition], namespace: str, run: str) -> dict[str, object]:
    """Return the spec of a record which says that a pod of this namespace and run has passed these conditions."""
    passed = {spelling(condition, namespace) for condition in conditions if is_remembered(condition)}
    return {"passed": sorted(passed), "run": run}


def record_key(revision: Revision, spec: Json, *, is_complete: bool) -> ObjectRef:
    """Return the name of a revision's record: the revision's name, and a hash of its uid and the `spec`.

    The spec is part of the hash because, with variables, the pods of one revision may wait for different Jobs.
    """
    identity = [revision.uid, spec] if is_complete else [revision.uid, spec, "partial"]
    digest = sha256(json.dumps(identity).encode()).hexdigest()[:16]
    return ObjectRef(KIND, revision.ref.namespace, f"{revision.ref.name[:200].rstrip('.')}-{digest}")


def dependent_id_of(complete_record: ObjectRef) -> str:
    """Return the ID of the dependent that would get this complete record: the hash of its uid, run and conditions."""
    return complete_record.name.rpartition("-")[2]


def outcome_key(namespace: str, job: KnownJob) -> ObjectRef:
    """Return the name of a Job's outcome. It hashes the uid, so that an earlier Job cannot overwrite a namesake's."""
    digest = sha256(job.uid.encode()).hexdigest()[:16]
    # The prefix sets the name apart from that of a workload's record. Stored outcomes are found by this name.
    return ObjectRef(KIND, namespace, f"outcome.{job.name[:200].rstrip('.')}-{digest}")
