"""Decides for whom a deleted Job still counts. Does no I/O.

A *dependent* is a pod behind the scheduling gate, a pod template, or one run of a CronJob, whose `wait-for` names Jobs.
A Job's *outcome* is its last state before its deletion, which the controller stores in a WaitRecord resource. A
*revision* is the object that stands for one pod template, such as a ReplicaSet.

An outcome must not count for every later pod, because `migrate` may have been the Job of the previous release or
installation. It counts only if the Job and the dependent had the same run (`konductor.io/run`) and existed together, or
if a pod was already waiting when the Job ended.
"""

from typing import TYPE_CHECKING, NamedTuple, Self

from konductor_core.conditions.evaluate import reference_of
from konductor_core.conditions.selections import ANY_JOB, KnownJob
from konductor_core.conditions.wait_for import is_remembered
from konductor_core.errors import InvalidInput
from konductor_core.models.gate import REPLICATED
from konductor_core.pods.annotations import Annotation
from konductor_core.pods.parsed_annotations import ParsedAnnotations
from konductor_core.pods.variables import Variables
from konductor_core.rules.schedules import scheduled_time
from konductor_core.rules.wait_for.outcomes import Proof
from konductor_core.rules.wait_for.records import dependent_id_of, record_key, record_spec
from konductor_core.rules.wait_for.revisions import Revision, template_of
from konductor_core.values.identity import ObjectRef
from konductor_core.values.kube_objects import KubeJob, KubeObject

if TYPE_CHECKING:
    from collections.abc import Iterable

    from konductor_core.models import Condition
    from konductor_core.values.shapes import Json

__all__ = ["Dependent", "JobListing", "Template", "has_ended_since"]


class JobListing(NamedTuple):
    """The result of one list of Jobs from the API. It shows which Jobs existed at that moment or later."""

    uids: frozenset[str] = frozenset()
    """The uids of the listed Jobs that were not being deleted."""
    version: int = 0
    """The `resourceVersion` of the list, or 0 if it is unknown."""

    def has_coexisted(self, uid: str, seen_version: int) -> bool:
        """Return whether a Job existed during or after the list.

        `seen_version` is the last `resourceVersion` that the Job was seen with before its deletion.
        """
        return uid in self.uids or 0 < self.version < seen_version


def has_ended_since(job: KnownJob, created_ms: int) -> bool:
    """Return whether a Job has surely ended after the creation of a pod or revision at `created_ms`.

    Both times have whole seconds. Equal times prove nothing: within one second, a reinstall may have followed the Job.
    """
    return job.observed_state.ended_ms > created_ms


class Dependent(NamedTuple):
    """A gated pod or a pod template that awaits Jobs, and for which their outcomes are recorded."""

    source: Revision
    """The pod itself, or the workload or revision that has the template."""
    created_ms: int
    """When `source` was created."""
    owner: Revision
    """The object that owns the dependent's WaitRecords: a pod's revision if it has one, and otherwise `source`."""
    run: str
    targets: tuple[ObjectRef, ...]
    """The awaited Jobs and selectors."""
    complete_record: ObjectRef
    """The name of the WaitRecord that says that a pod has met all conditions. Once it exists, no Job is needed."""
    dependent_id: str
    """The ID by which outcomes name this dependent."""
    since_ms: int = 0
    """For a run of a CronJob: when the CronJob's own Job of that run has last succeeded, or 0.

    From then on, only Jobs that repeat the run's work are remembered.
    """

    @classmethod
    def of(cls, source: Revision, created_ms: int, owner: Revision, run: str, conditions: Iterable[Condition]) -> Self:
        """Return the dependent that awaits those of the `conditions` that are about the end of a Job."""
        namespace = owner.ref.namespace
        # `is_remembered` is true for a condition on the end of a Job, which a revision has to meet only once.
        remembered = [condition for condition in conditions if is_remembered(condition)]
        targets = tuple(dict.fromkeys(reference_of(condition, namespace) for condition in remembered))
        complete_record = record_key(owner, record_spec(remembered, namespace, run), is_complete=True)
        return cls(source, created_ms, owner, run, targets, complete_record, dependent_id_of(complete_record))

    @property
    def key(self) -> ObjectRef:
        """What tells the dependent from all others: its source, and for a CronJob also the run."""
        return self.source.ref._replace(key=self.run) if self.source.ref.kind == "CronJob" else self.source.ref

    def proof(self, job_uids: Iterable[str]) -> Proof:
        """Return a proof for the dependent that lists these Jobs."""
        return Proof(self.owner.ref.kind, self.dependent_id, frozenset(job_uids), self.since_ms)

    def accepts_outcome(self, job: KnownJob, *, has_coexisted: bool) -> bool:
        """Return whether the outcome of an awaited Job counts for this dependent.

        `has_coexisted` is true if the Job existed during or after a list that began after the dependent was seen.
        """
        shares_run = bool(self.run) and job.observed_state.run == self.run
        # The template of a Deployment, StatefulSet or DaemonSet changes. So the workload's age proves nothing, and an
        # unfinished Job counts too, because the template may have another run by the time the Job ends.
        if self.source.ref.kind in REPLICATED:
            return shares_run and has_coexisted
        if not job.observed_state.is_final:
            return False
        # A pod or a revision never changes its run, and a CronJob's run never recurs. So it is also enough that the Job
        # has ended after its creation.
        if shares_run:
            return has_coexisted or has_ended_since(job, self.created_ms)
        # Without a shared run, a Job that has ended before the pod's wait may be that of the last release.
        if self.source.ref.kind != "Pod":
            return False
        has_ended_in_same_second = job.observed_state.ended_ms == self.created_ms
        return has_ended_since(job, self.created_ms) or (has_coexisted and has_ended_in_same_second)


class Template(NamedTuple):
    """A pod template that has both `wait-for` and a run."""

    owner: Revision
    """The workload or revision that has the template."""
    created_ms: int
    """When `owner` was created."""
    variables: Variables
    """The template's labels and annotations, with the means to replace variables such as `$(label:version)`."""

    @classmethod
    def of(cls, kind: str, body: Json) -> Self | None:
        """Return the template in the API body of a workload or revision.

        Return None if the template lacks `wait-for` or a run, or if no further pod will be made from it.
        """
        pod = template_of(kind, body)
        if Annotation.WAIT_FOR not in pod.annotations or Annotation.RUN not in pod.annotations:
            return None
        owner = KubeObject(body)
        if owner.is_deleting or (kind == "Job" and KubeJob(body).outcome):
            return None
        # In place of a time, `Variables` takes a text on why there is none.
        scheduled = scheduled_time(owner.metadata, None) if kind == "Job" else "it has no schedule"
        variables = Variables(pod.labels, pod.annotations, scheduled)
        return cls(Revision.of(kind, body).without_template(), owner.created_ms, variables)

    def dependent(self) -> Dependent | None:
        """Return the dependent that stands for the template's future pods. None if the run depends on the pod."""
        try:
            run = self.variables.value_of(Annotation.RUN)
        except InvalidInput:
            return None
        try:
            wait_for = self.variables.value_of(Annotation.WAIT_FOR)
            requested = ParsedAnnotations.from_annotations({Annotation.WAIT_FOR: wait_for})
        except InvalidInput:
            # Each pod may name another Job, as by its completion index. So await all Jobs of the run.
            dependent = Dependent.of(self.owner, self.created_ms, self.owner, run, ())
            return dependent._replace(targets=(ObjectRef("Job", self.owner.ref.namespace, ANY_JOB),))
        return Dependent.of(self.owner, self.created_ms, self.owner, run, requested.conditions)
