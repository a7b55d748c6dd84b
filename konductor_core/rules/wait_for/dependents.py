"""Waiters: the pods and pod templates that await Jobs, and which Jobs count for them after a deletion. Pure."""

from collections.abc import Iterable
from typing import NamedTuple, Self

from konductor_core.conditions.evaluate import reference_of
from konductor_core.conditions.selections import ANY_JOB, KnownJob
from konductor_core.conditions.wait_for import is_remembered
from konductor_core.errors import InvalidInput
from konductor_core.models import Condition
from konductor_core.models.gate import REPLICATED
from konductor_core.pods.annotations import Annotation
from konductor_core.pods.parsed_annotations import ParsedAnnotations
from konductor_core.pods.variables import Variables
from konductor_core.rules.schedules import scheduled_time
from konductor_core.rules.wait_for.records import dependent_id_of, record_key, record_spec
from konductor_core.rules.wait_for.revisions import Revision, template_of
from konductor_core.values.identity import ObjectRef
from konductor_core.values.kube_objects import KubeJob, KubeObject
from konductor_core.values.shapes import Json

__all__ = ["Dependent", "JobListing", "Template", "has_ended_since"]


class JobListing(NamedTuple):
    """The `uids` of the Jobs that one read of the API has found, and the resource version of that read."""

    uids: frozenset[str] = frozenset()
    version: int = 0

    def has_coexisted(self, uid: str, seen_version: int) -> bool:
        """Tell if a Job has existed during or after the read. `seen_version` is the last one before its deletion."""
        return uid in self.uids or 0 < self.version < seen_version


def has_ended_since(job: KnownJob, created_ms: int) -> bool:
    """Tell if a Job has surely ended after a creation. Within one second, a reinstall may have followed the Job."""
    return job.observed_state.ended_ms > created_ms


class Dependent(NamedTuple):
    """A gated pod or a pod template. Outcomes are recorded for its `owner`, under the ID `dependent_id`.

    `source` is the pod itself, or the object that has the template. Once `complete_record` exists, the waiter needs no
    Job.
    """

    source: Revision
    created_ms: int
    owner: Revision
    run: str
    targets: tuple[ObjectRef, ...]
    complete_record: ObjectRef
    dependent_id: str

    @classmethod
    def of(cls, source: Revision, created_ms: int, owner: Revision, run: str, conditions: Iterable[Condition]) -> Self:
        """Return the waiter for those of the conditions that are remembered."""
        remembered, namespace = [*filter(is_remembered, conditions)], owner.ref.namespace
        targets = tuple(dict.fromkeys(reference_of(condition, namespace) for condition in remembered))
        complete = record_key(owner, record_spec(remembered, namespace, run), is_complete=True)
        return cls(source, created_ms, owner, run, targets, complete, dependent_id_of(complete))

    def accepts_outcome(self, job: KnownJob, *, has_coexisted: bool) -> bool:
        """Tell if the outcome of an awaited Job counts. `has_coexisted` is what a read after the waiter's has shown."""
        shares_run = bool(self.run) and job.observed_state.run == self.run
        # A workload's template changes: its age proves nothing, and it may have another run before the Job ends.
        if self.source.ref.kind in REPLICATED:
            return shares_run and has_coexisted
        if not job.observed_state.is_final:
            return False
        if shares_run:
            return has_coexisted or has_ended_since(job, self.created_ms)
        # Without a shared run, a Job that has ended before the pod's wait may be that of the last release.
        if self.source.ref.kind != "Pod":
            return False
        return has_ended_since(job, self.created_ms) or (
            has_coexisted and job.observed_state.ended_ms == self.created_ms
        )


class Template(NamedTuple):
    """The pod template of a workload or a revision, if it has `wait-for` and a run."""

    owner: Revision
    created_ms: int
    variables: Variables

    @classmethod
    def of(cls, kind: str, body: Json) -> Self | None:
        """Return the template in an answer of the API, unless no pod will be made from it."""
        pod = template_of(kind, body)
        if Annotation.WAIT_FOR not in pod.annotations or Annotation.RUN not in pod.annotations:
            return None
        owner = KubeObject(body)
        if owner.is_deleting or (kind == "Job" and KubeJob(body).outcome):
            return None
        scheduled = scheduled_time(owner.metadata, None) if kind == "Job" else "it has no schedule"
        variables = Variables(pod.labels, pod.annotations, scheduled)
        return cls(Revision.of(kind, body).without_template(), owner.created_ms, variables)

    def dependent(self) -> Dependent | None:
        """Return what its pods will wait for. None if only the pods know their run."""
        try:
            run = self.variables.value_of(Annotation.RUN)
        except InvalidInput:
            return None
        try:
            requested = ParsedAnnotations.from_annotations(
                {Annotation.WAIT_FOR: self.variables.value_of(Annotation.WAIT_FOR)}
            )
        except InvalidInput:  # each pod may name another Job, as by its index
            dependent = Dependent.of(self.owner, self.created_ms, self.owner, run, ())
            return dependent._replace(targets=(ObjectRef("Job", self.owner.ref.namespace, ANY_JOB),))
        return Dependent.of(self.owner, self.created_ms, self.owner, run, requested.conditions)
