"""What the controller keeps of a Job that `wait-for` may name. Thousands of whole bodies would not fit. Pure."""

from collections.abc import Iterable
from dataclasses import replace
from typing import Final, NamedTuple, Self

from konductor_core.conditions.observed_states import ObservedState
from konductor_core.conditions.selections import KnownJob
from konductor_core.pods.annotations import ACQUIRES, PREFIX, Annotation
from konductor_core.pods.variables import Variables
from konductor_core.rules.arrivals.jobs import Job
from konductor_core.rules.repeats import time_and_work
from konductor_core.rules.schedules import BY_HAND, FIRST_CREATED, SCHEDULED, cron_job_of
from konductor_core.rules.wait_for.awaited_objects import awaited_state, template_value
from konductor_core.values.kube_objects import KubeJob
from konductor_core.values.shapes import Json, mapping

__all__ = ["CronJobMetadata", "SeenJob", "version_number"]

_STOPPABLE: Final = frozenset({*ACQUIRES.values(), Annotation.ON_LOST})


class CronJobMetadata(NamedTuple):
    """The metadata of a CronJob's Job and of its pod template, as far as the Job's run and work follow from them."""

    job: Json
    pod: Json

    def run_and_work(self, cron_job: Json | None, others: Iterable[Self]) -> tuple[str, str]:
        """Return the run that the webhook gives to the Job's pods, and the `attempt_group` of the Job."""
        scheduled, attempt_group = time_and_work(self.job, self.pod, cron_job, (other.job for other in others))
        variables = Variables(self.pod["labels"], self.pod["annotations"], scheduled)
        # The slash keeps the work apart from all names of Jobs.
        return template_value(
            variables, Annotation.RUN
        ), f"{attempt_group}/{template_value(variables, Annotation.ARRIVAL_ID)}"


class SeenJob(NamedTuple):
    """A Job as the API has shown it. If it `needs_pods`, only those tell whether it was stopped or superseded."""

    known: KnownJob
    progress: Job
    pod_selector: str
    needs_pods: bool
    schedule: CronJobMetadata | None

    @classmethod
    def of(cls, body: Json) -> Self:
        """Return the Job in an answer of the API."""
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
        if job.outcome == "Complete":  # only a pod that Konductor may stop can make that a false success
            needs_pods = not _STOPPABLE.isdisjoint(job.template.annotations)
        labels = mapping(mapping(job.spec, "selector"), "matchLabels")
        selector = ",".join(f"{name}={value}" for name, value in labels.items())
        return cls(known, Job.progress_of(job), selector, needs_pods, _schedule(job) if known.cron_job else None)

    def unfinished(self) -> Self:
        """Return the Job without its end. An end during its deletion may count pods that the deletion stopped."""
        observed_state = ObservedState("Terminating", run=self.known.observed_state.run, is_deleting=True)
        return self._replace(
            known=self.known._replace(observed_state=observed_state), progress=replace(self.progress, outcome="")
        )


def version_number(version: str) -> int:
    """Return a resource version as a number, which grows with each change of any object of one kind. 0 is unknown."""
    return int(version) if version.isdecimal() else 0


def _schedule(job: KubeJob) -> CronJobMetadata:
    metadata = {name: job.metadata.get(name) for name in ("name", "creationTimestamp", "ownerReferences")}
    times = {name: text for name, text in job.annotations.items() if name in {SCHEDULED, BY_HAND, FIRST_CREATED}}
    pod = {"labels": job.template.labels, "annotations": job.template.annotations}
    return CronJobMetadata({**metadata, "annotations": times}, pod)
