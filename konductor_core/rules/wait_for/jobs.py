"""Reduces a Job's API body to the parts that `wait-for` needs. Does no I/O.

The controller keeps these parts in memory, where thousands of whole bodies would not fit.

A Job's *run* is its pods' annotation `konductor.io/run`. Jobs that repeat each other are *attempts*, and share the name
of an *attempt group*. A Job is *superseded* if a mutex's `onConflict` has skipped or cancelled it.
"""

from dataclasses import replace
from typing import TYPE_CHECKING, Final, NamedTuple, Self

from konductor_core.conditions.observed_states import ObservedState
from konductor_core.conditions.selections import KnownJob
from konductor_core.pods.annotations import ACQUIRES, PREFIX, Annotation
from konductor_core.pods.variables import Variables
from konductor_core.rules.arrivals.jobs import Job
from konductor_core.rules.repeats import time_and_work
from konductor_core.rules.schedules import (
    BY_HAND,
    FIRST_CREATED,
    SCHEDULED,
    cron_job_of,
    cron_job_uid_of,
    scheduled_time,
)
from konductor_core.rules.wait_for.awaited_objects import awaited_state, template_value
from konductor_core.values.durations import SECOND
from konductor_core.values.kube_objects import KubeJob
from konductor_core.values.shapes import Json, mapping

if TYPE_CHECKING:
    from collections.abc import Iterable

__all__ = ["CronJobMetadata", "SeenJob", "version_number"]

_STOPPABLE_ANNOTATIONS: Final = frozenset({*ACQUIRES.values(), Annotation.ON_LOST})
"""Konductor may stop a pod that has one of these annotations, as when the pod loses its lock."""


class CronJobMetadata(NamedTuple):
    """The metadata from which the run and the attempt group of a CronJob's Job follow."""

    job: Json
    """The Job's name, creation time and owners, and the annotations about its scheduled time."""
    pod: Json
    """The labels and annotations of the Job's pod template."""

    @property
    def cron_job_uid(self) -> str:
        """The uid of the Job's CronJob."""
        return cron_job_uid_of(self.job)

    def run_and_attempt_group(self, cron_job: Json | None, others: Iterable[Self]) -> tuple[str, str]:
        """Return the run that the webhook gives to the Job's pods, and the name that all attempts of the Job share.

        `others` are the namespace's Jobs of CronJobs. A Job that was made by hand may repeat one of them.
        """
        scheduled, scheduled_name = time_and_work(self.job, self.pod, cron_job, (other.job for other in others))
        variables = Variables(self.pod["labels"], self.pod["annotations"], scheduled)
        run = template_value(variables, Annotation.RUN)
        arrival_id = template_value(variables, Annotation.ARRIVAL_ID)
        # The attempt group of any other Job is its name, which cannot contain a slash.
        return run, f"{scheduled_name}/{arrival_id}"


class SeenJob(NamedTuple):
    """A Job as a watch or a read of the API has shown it, before any look at its pods."""

    known: KnownJob
    """The Job's identity, and the state in its status."""
    progress: Job
    """The counts in the Job's status, to be compared with its pods."""
    pod_selector: str
    """The label selector that lists the Job's pods."""
    needs_pods: bool
    """True if only the Job's pods can show whether Konductor has stopped the Job, or the Job was superseded."""
    schedule: CronJobMetadata | None
    """None unless the Job belongs to a CronJob."""

    @classmethod
    def of(cls, body: Json) -> Self:
        """Parse a Job from the API."""
        job = KubeJob(body)
        known = KnownJob(
            job.name,
            job.uid,
            awaited_state("Job", body),
            attempt_group=job.name,
            labels=job.labels,
            cron_job=cron_job_of(job.metadata),
            created_ms=job.created_ms,
            version=version_number(job.version),
        )
        needs_pods = any(name.startswith(PREFIX) for name in job.template.annotations)
        # `Complete` is wrong only if Konductor has stopped a pod, and that pod has exited with 0.
        if job.outcome == "Complete":
            needs_pods = not _STOPPABLE_ANNOTATIONS.isdisjoint(job.template.annotations)
        match_labels = mapping(mapping(job.spec, "selector"), "matchLabels")
        selector = ",".join(f"{name}={value}" for name, value in match_labels.items())
        return cls(
            known, Job.progress_of(job), selector, needs_pods, _cron_job_metadata(job) if known.cron_job else None
        )

    def is_repeat_after(self, moment_ms: int) -> bool:
        """Return whether the Job was created after a moment, and not just because its scheduled time had come."""
        if self.known.created_ms <= moment_ms:
            return False
        if self.schedule is None or SCHEDULED not in self.schedule.job["annotations"]:
            return True
        scheduled = scheduled_time(self.schedule.job, None)
        return isinstance(scheduled, str) or scheduled.timestamp() * SECOND <= moment_ms

    def unfinished(self) -> Self:
        """Return a copy without the Job's end, for a Job that is first seen while it is being deleted.

        Such an end cannot be trusted, because it may count pods that the deletion has stopped.
        """
        observed_state = ObservedState("Terminating", run=self.known.observed_state.run, is_deleting=True)
        return self._replace(
            known=self.known._replace(observed_state=observed_state), progress=replace(self.progress, outcome="")
        )


def version_number(version: str) -> int:
    """Return a `resourceVersion` as a number, or 0 if it is no number.

    The number grows with each change of any object of one kind.
    """
    return int(version) if version.isdecimal() else 0


def _cron_job_metadata(job: KubeJob) -> CronJobMetadata:
    metadata = {name: job.metadata.get(name) for name in ("name", "creationTimestamp", "ownerReferences")}
    times = {name: text for name, text in job.annotations.items() if name in {SCHEDULED, BY_HAND, FIRST_CREATED}}
    pod = {"labels": job.template.labels, "annotations": job.template.annotations}
    return CronJobMetadata({**metadata, "annotations": times}, pod)
