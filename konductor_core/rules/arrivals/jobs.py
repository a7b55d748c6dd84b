"""Reduces a Job of the API to what arrivals depend on: the pods that it makes, its successes, and its end.

To *arrive* is to be counted at a barrier or wait group. A barrier must know who will arrive for a Job before the pods
exist, and after the pods are gone. So a `Job` has *templates*: the pods that the Job would make, computed from its pod
template. Each pod, real or not, is an `Attempt` at the Job's work. Does no I/O.
"""

import json
from dataclasses import dataclass, field, replace
from functools import lru_cache
from typing import TYPE_CHECKING, Any, Final

from konductor_core.errors import InvalidInput
from konductor_core.pods.annotations import ARRIVES, DONE_INDEXES
from konductor_core.pods.variables import Variables
from konductor_core.rules.arrivals.attempts import Attempt, called
from konductor_core.rules.schedules import SCHEDULED, cron_job_of, is_by_hand, scheduled_time, work_of
from konductor_core.values.identity import ObjectRef
from konductor_core.values.index_ranges import Ranges, is_within, ranges_of
from konductor_core.values.kube_objects import JOB_INDEX, JOB_NAME, KubeJob

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping, Sequence

__all__ = ["Job", "owes_arrivals", "pod_of"]

MAX_TEMPLATES: Final = 1_000
"""The most templates of a Job whose indexes each arrive at another object or under another ID."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Job:
    """A Job, as far as arrivals depend on it.

    The field names are a stored format: a *tombstone*, the ConfigMap with a deleted Job's last state, has them as JSON.
    """

    namespace: str
    name: str
    uid: str
    work: str
    """The name that the Job shares with the Jobs that repeat it. For most Jobs that is their own name."""
    labels: Mapping[str, str] = field(default_factory=dict, hash=False)
    completions: int = 1
    """0 for a work queue, which sets only `parallelism`."""
    size: int = 1
    """The number of pods that must succeed: the completions, or the parallelism of a work queue."""
    by_index: bool = False
    """True if the Job's pods arrive at different objects or under different IDs, depending on their index."""
    cron_job: str = ""
    scheduled: str = ""
    """The annotation with the time for which a CronJob has scheduled the Job."""
    is_controlled: bool = False
    """True if a controller other than a CronJob owns the Job, and may replace it after a failure."""
    succeeded: int = 0
    completed: Ranges = ()
    """The status' `completedIndexes`."""
    failed: Ranges = ()
    """The status' `failedIndexes`."""
    kept: Ranges = ()
    """The indexes that an earlier attempt has completed, and that `koncli rerun` does not repeat."""
    counted: tuple[str, ...] = ()
    """The uids of the pods that the Job was seen to count as successes. That matters for pods without an index."""
    outcome: str = ""
    """The final condition, `Complete` or `Failed`. Empty until then."""
    reason: str = ""
    """The reason of the final condition, such as `DeadlineExceeded`."""
    created_ms: int = 0
    time_ms: int = field(default=0, compare=False)
    """The time by which `onConflict` dates the Job: its scheduled time, else its creation. 0 if unknown."""
    ended_ms: int = 0
    templates: tuple[Attempt, ...] = ()
    """The pod that the Job would make, or with `by_index` one for each index. They stand in for unknown pods."""
    has_deletion_timestamp: bool = False
    is_suspended: bool = False
    gone: bool = False
    """True if the API no longer has the Job."""

    @property
    def key(self) -> ObjectRef:
        """The reference to the Job."""
        return ObjectRef("Job", self.namespace, self.name)

    @property
    def is_active(self) -> bool:
        """True while the Job may still make pods."""
        return not self.outcome and not self.gone

    @property
    def is_deleted(self) -> bool:
        """True if the Job was deleted before it finished. `ended_ms` is the time of that, or 0 until it is known."""
        return self.gone and not self.outcome

    def counts(self, pods: Sequence[Attempt], index: str) -> bool:
        """Return whether the Job's status has a success for `index`, or for one of `pods` if `index` is empty."""
        if index:
            return is_within(index, self.completed)
        if any(pod.is_pool for pod in pods):  # several completions and no indexes: a success may be another pod's
            return any(pod.uid in self.counted for pod in pods)
        return self.succeeded > 0

    def has_failed(self, index: str) -> bool:
        """Return whether an index has used up its `backoffLimitPerIndex`."""
        return is_within(index, self.failed)

    def indexes(self, *, with_completed: bool) -> Iterator[str]:
        """Yield the indexes that the Job has to do, with or without those that are complete."""
        skipped = self.kept if with_completed else self.kept + self.completed
        start = 0
        # Yield the gap before each skipped range. The range at the end adds the gap after the last one.
        for first, last in (*sorted(skipped), (self.size, 0)):
            yield from map(str, range(start, min(first, self.size)))
            start = max(start, last + 1)

    def after(self, before: Job) -> Job:
        """Return this report of a Job, merged with the report `before`, which was received earlier.

        The status' `uncountedTerminatedPods` has each succeeded pod for a moment only, so `counted` joins both reports.
        Once the Job's deletion has begun, further successes are ignored: they may be pods that the deletion has
        stopped.
        """
        # Reports come from the watch and from reads, so a later one may be older. A Job never goes backwards.
        is_outdated = (before.outcome and not self.outcome) or before.succeeded > self.succeeded
        latest = replace(before, gone=self.gone) if is_outdated else self
        if not latest.outcome:  # an unfinished Job ends only by its deletion, whose first time counts
            deleted_ms = before.ended_ms or self.ended_ms
            latest = replace(latest, ended_ms=deleted_ms if self.gone else 0)
        if before.has_deletion_timestamp:
            return replace(latest, succeeded=before.succeeded, completed=before.completed, counted=before.counted)
        return replace(latest, counted=tuple(dict.fromkeys((*before.counted, *self.counted))))

    @classmethod
    def progress_of(cls, job: KubeJob) -> Job:
        """Return a Job with only the fields that show, together with its pods, whether it was stopped or superseded.

        A Job is *superseded* if a mutex's `onConflict` has skipped or cancelled it in favour of another Job.
        """
        return cls(
            namespace=job.namespace,
            name=job.metadata["name"],
            uid=job.uid,
            work=work_of(job.metadata),
            succeeded=job.succeeded,
            completed=ranges_of(job.status.get("completedIndexes") or ""),
            failed=ranges_of(job.status.get("failedIndexes") or ""),
            outcome=job.outcome,
        )

    @classmethod
    def of(cls, body: Mapping[str, Any]) -> Job:
        """Return the Job in an answer of the API."""
        job = KubeJob(body)
        metadata, spec, status = job.metadata, job.spec, job.status
        # These two fields change with each status, and would defeat the cache of templates.
        stable = {name: value for name, value in metadata.items() if name not in {"resourceVersion", "managedFields"}}
        by_index, templates = _templates(json.dumps({"metadata": stable, "spec": spec}))
        moment = scheduled_time(metadata, None)  # a string says why the Job has no such time
        return replace(
            cls.progress_of(job),
            labels=job.own_labels,
            completions=spec.get("completions") or 0,
            size=job.size,
            by_index=by_index,
            cron_job=cron_job_of(metadata),
            scheduled=job.annotations.get(SCHEDULED, ""),
            is_controlled=bool(job.manager),
            kept=ranges_of(job.template.annotations.get(DONE_INDEXES, "")),
            counted=tuple((status.get("uncountedTerminatedPods") or {}).get("succeeded") or ()),
            reason=job.reason,
            created_ms=job.created_ms,
            time_ms=0 if isinstance(moment, str) else int(moment.timestamp()) * 1000,
            ended_ms=job.ended_ms,
            templates=templates,
            has_deletion_timestamp=job.is_deleting,
            is_suspended=job.is_suspended,
        )


def owes_arrivals(job: KubeJob) -> bool:
    """Return whether a Job of the API makes pods that arrive somewhere, by an annotation or by a command."""
    annotations = job.template.annotations
    steps = called(job.template.spec, job.namespace)
    arrives = any(name in annotations for name in ARRIVES.values()) or any(step.verb == "arrive" for step in steps)
    return arrives and job.spec.get("completions") != 0


@lru_cache(maxsize=256)
def _templates(text: str) -> tuple[bool, tuple[Attempt, ...]]:
    """Return the fields `by_index` and `templates` of a Job. `text` is its metadata and spec as JSON, for the cache.

    A Job that was created manually from a CronJob has no templates, because only the webhook knows its work.
    """
    job = KubeJob(json.loads(text))
    by_index = any(JOB_INDEX in str(value) for value in job.template.annotations.values())
    if is_by_hand(job.metadata):
        return by_index, ()
    try:
        first_pod = Attempt.of(pod_of(job))
        if first_pod is None:  # the Job's pods arrive nowhere
            return False, ()
        # An annotation may use the index without an effect on arrivals. Pod 1 then differs from pod 0 only in its
        # index, and one template is enough.
        if not by_index or Attempt.of(pod_of(job, index=1)) == replace(first_pod, index="1"):
            return False, (first_pod,)
        pods = (Attempt.of(pod_of(job, index=index)) for index in range(min(job.size, MAX_TEMPLATES)))
        return True, tuple(replace(pod, uid=f"{pod.uid}/{pod.index}") for pod in pods if pod)
    except InvalidInput:
        # The webhook refuses such pods, or they use `$(label:…)` for a label that is added only when they are created.
        return by_index, ()


def pod_of(job: KubeJob, cron_job: Mapping[str, Any] | None = None, index: int = 0) -> dict[str, Any]:
    """Return a pod as a Job would make it, with values in place of variables. The pod has the Job's name and uid.

    Raises `InvalidInput`.
    """
    index_labels = {JOB_INDEX: str(index)} if job.is_indexed else {}
    labels = {"job-name": job.name, JOB_NAME: job.name, **job.template.labels, **index_labels}
    annotations = {**job.template.annotations, **index_labels}
    identity = {"name": job.name, "namespace": job.namespace, "uid": job.uid}
    return {
        "metadata": {
            **identity,
            "annotations": Variables(labels, annotations, scheduled_time(job.metadata, cron_job)).replaced(),
            "ownerReferences": [{**identity, "kind": "Job", "controller": True}],
        },
        "spec": job.template.spec,
    }
