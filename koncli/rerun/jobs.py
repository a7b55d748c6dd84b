"""Answers what part a Job has in its pipeline, and what its next attempt looks like. Does no I/O.

The method builds the pods that the Job would get, and reads their annotations and calls of koncli. For example, a Job
`load` with `wait-barrier: extracted` has that barrier in its `waits`. Its next attempt is the same manifest without
what Kubernetes has added, and with annotations that keep it in its run.

A *run* is one execution of a pipeline, such as tonight's. A Job's *work* is the name that all its *attempts* share: a
Job that repeats `extract-29953290` does the same work, whatever it is called. A pod *arrives* at a barrier or wait
group when it is counted there. A *keyed* object has an independent copy for each *key*, which is by default the run.
"""

from copy import deepcopy
from datetime import UTC, datetime
from functools import cached_property
from typing import TYPE_CHECKING, Any

from konductor_core.check.commands import steps_of
from konductor_core.conditions.evaluate import reference_of
from konductor_core.conditions.selections import is_of_run
from konductor_core.errors import InvalidInput
from konductor_core.models.wait_conditions import FINISHED, JobSelector
from konductor_core.pods.annotations import DONE_INDEXES, PREFIX, WORK, Annotation
from konductor_core.pods.parsed_annotations import ParsedAnnotations
from konductor_core.rules.arrivals.attempts import Attempt, called
from konductor_core.rules.arrivals.jobs import Job, pod_of
from konductor_core.rules.arrivals.outcomes import real_successes
from konductor_core.rules.repeats import time_and_work
from konductor_core.rules.schedules import BY_HAND, FIRST_CREATED, SCHEDULED, cron_job_of, in_zone
from konductor_core.values.cron import job_name
from konductor_core.values.holds import HoldEnd
from konductor_core.values.identity import Kind
from konductor_core.values.index_ranges import ranges_of, ranges_text
from konductor_core.values.kube_objects import (
    JOB_INDEX,
    KubeJob,
    KubeObject,
    KubePod,
    command_of,
    containers_of,
    job_labels,
    moment_ms,
)
from konductor_core.values.selectors import selects, with_owner

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping, Sequence

    from konductor_core.models import Condition, Failure
    from konductor_core.values.identity import ObjectRef

Json = dict[str, Any]


class PipelineJob(KubeJob):
    """A Job of the cluster, or one that is deleted or yet to be created, with what it waits for and arrives at.

    The constructor raises `InvalidInput` if the Job's annotations are invalid.
    """

    added_waits: Sequence[str] = ()
    """The names of Jobs that its next attempt gets in its `wait-for`."""
    is_abandoned = False
    """True if the Job has not ended, and `--from-start` replaces it all the same."""

    def __init__(
        self,
        body: Json,
        cron_job: Json | None = None,
        pods: Sequence[KubePod] = (),
        *,
        failure: Failure | None = None,
        deleted_ms: int | None = None,
        work: str = "",
    ) -> None:
        super().__init__(body)
        self.cron_job = cron_job
        self.cron_job_name = cron_job_of(self.metadata)
        self.pods = pods
        self.failure = failure
        """The controller's report, for a Job that was deleted after it had failed."""
        self.deleted_ms = deleted_ms
        """When the interrupted rerun began that has deleted the Job, or was to make it from its CronJob."""
        self.submitted_spec: Mapping[str, Any] = self.spec
        """Its spec without what Kueue has added, once the preflight has looked that up."""
        self.ended_ms = failure.at_ms if failure else self.ended_ms
        self._stopped_indexes = self._discount_stopped_pods()

        noted_works = (pod.annotations[WORK] for pod in pods if pod.annotations.get(WORK))
        self.work: str = work or next(noted_works, None) or self._scheduled_work()
        """The name that all attempts share, by default as the webhook has noted it in the Job's pods."""
        self.annotated_waits: set[ObjectRef] = set()
        """The `waits` that come from annotations, and that a pod cannot pass while the object is closed."""
        self.waits: set[ObjectRef] = set()
        """The objects that its annotations or commands wait for. The run is not filled in as their key."""
        self.unmet_conditions: Collection[str] = ()
        """The objects of its `wait-for` that were unmet when its last pod ended, as the controller has noted."""
        self.awaited_jobs: set[str] = set()
        """The names of the Jobs of its namespace whose success its `wait-for` needs."""
        self.job_conditions: list[Condition] = []
        """The conditions of its `wait-for` that need Jobs of its namespace to succeed or to end."""
        self._arrival_ids: list[dict[ObjectRef, str]] = []
        """The result of `arrival_ids` for each index, or only once if the annotations do not depend on the index."""
        self.locks: set[ObjectRef] = set()
        """The objects that its annotations acquire."""
        mutexes_by_pod = []
        for index in self._indexes_to_read():
            pod = pod_of(self, cron_job, index)
            requested = ParsedAnnotations.from_annotations(pod["metadata"]["annotations"])
            steps = list(called(pod["spec"], self.namespace))  # the waits and arrivals that its commands make
            self.run = requested.run
            self.arrive_on = requested.arrive_on if requested.arrives else "command"
            """The annotation `arrive-on`, or `command` if no annotation makes the pods arrive."""
            self.is_last_try = requested.is_last_try
            for condition in requested.conditions:
                self._add_condition(condition)
            self.annotated_waits |= {wait.ref(self.namespace) for wait in requested.waits}
            self.waits |= self.annotated_waits | {step.ref for step in steps if step.verb == "wait"}
            acquired = {acquire.ref(self.namespace) for acquire in requested.acquires}
            self.locks |= acquired
            self.hold = _end_of_hold(requested, self.namespace)
            """The barrier until which it holds its `locks` (`hold-until`), with the run in place of a key."""
            mutexes_by_pod.append({ref for ref in acquired if ref.kind == Kind.MUTEX})
            self._arrival_ids.append(
                {step.ref: step.arrival or requested.arrival_id for step in steps if step.verb == "arrive"}
                | {arrive.ref(self.namespace): requested.arrival_id for arrive in requested.arrives}
            )
        self.arrives = {ref for arrival_ids in self._arrival_ids for ref in arrival_ids}
        """The objects at which it arrives. The run is not filled in as their key."""
        self.mutexes = set.intersection(*mutexes_by_pod)
        """The mutexes that the annotations of all its pods acquire."""

    def _scheduled_work(self) -> str:
        """Return the work by the Job's scheduled time. Two Jobs for a local time that the clocks repeat share it."""
        if SCHEDULED not in self.annotations:
            return self.name
        _, work = time_and_work(self.metadata, self.template.metadata, self.cron_job, ())
        return work

    def _discount_stopped_pods(self) -> set[str]:
        """Treat the Job as failed if it is complete only because pods that Konductor has stopped have exited with 0.

        Return the indexes of such pods, apart from those that another pod has completed.
        """
        attempts = [attempt for pod in self.pods if (attempt := Attempt.read(pod.body))]
        stopped = [attempt for attempt in attempts if attempt.is_false_success]
        if stopped and self.outcome == "Complete" and real_successes(Job.progress_of(self), attempts) < self.succeeded:
            self.outcome = "Failed"
            self.reason = f"its pod was stopped ({stopped[0].stop_reason})"
        completed_indexes = {attempt.index for attempt in attempts if attempt.has_succeeded}
        return {attempt.index for attempt in stopped} - completed_indexes

    def _indexes_to_read(self) -> Sequence[int]:
        """Return all indexes if Konductor's annotations contain the pod's index. Otherwise one pod stands for all."""
        annotations = self.template.annotations
        differs_by_index = any(JOB_INDEX in text for name, text in annotations.items() if name.startswith(PREFIX))
        return self.indexes if differs_by_index and self.indexes else [0]

    def _add_condition(self, condition: Condition) -> None:
        """Note a condition of `wait-for` that puts the Job behind other work of its namespace."""
        ref = reference_of(condition, self.namespace)
        if ref.namespace != self.namespace:
            return
        if ref.kind == "Job" and condition.wanted in {"Complete", FINISHED}:
            self.job_conditions.append(condition)
            if condition.wanted == "Complete" and not isinstance(condition, JobSelector):
                self.awaited_jobs.add(ref.name)
        elif ref.kind in set(Kind) and condition.wanted in {"Open", "Done"}:
            self.waits.add(ref)
            # A condition with a value, a least number of arrivals, can be met while the barrier is closed.
            if condition.value is None:
                self.annotated_waits.add(ref)

    @cached_property
    def node(self) -> ObjectRef:
        """The reference that stands for the Job in the graph of waits."""
        return self.ref("Job")

    @cached_property
    def selectable_labels(self) -> Mapping[str, object]:
        """All that a selector can ask of the Job: its labels, and its CronJob."""
        return with_owner(self.own_labels, self.cron_job_name)

    def selects_job(self, job: PipelineJob) -> bool:
        """Return whether a selector of its `wait-for` matches another Job."""
        if job is self or not is_of_run(job.run, self.run, is_selected=True):
            return False
        selectors = (condition for condition in self.job_conditions if isinstance(condition, JobSelector))
        return any(selects(selector.name, job.selectable_labels) for selector in selectors)

    @classmethod
    def scheduled(cls, cron_job: Json, moment: datetime, failure: Failure | None = None) -> PipelineJob:
        """Return the Job that a CronJob would make for a time, or in place of the deleted Job of a `failure`."""
        local = local_time(moment, cron_job)
        cron_metadata = cron_job["metadata"]
        template = KubeObject(cron_job["spec"]["jobTemplate"])
        owner = {
            "apiVersion": "batch/v1",
            "kind": "CronJob",
            "name": cron_metadata["name"],
            "uid": cron_metadata["uid"],
        }
        metadata = {
            "name": failure.job if failure else job_name(cron_metadata["name"], local),
            "namespace": cron_metadata["namespace"],
            "labels": template.labels,
            "annotations": {**template.annotations, BY_HAND: "manual", SCHEDULED: local.isoformat()},
            "ownerReferences": [{**owner, "controller": True}],
        }
        return cls({"metadata": metadata, "spec": template.spec}, cron_job, failure=failure)

    @property
    def exists(self) -> bool:
        """True if the cluster has the Job."""
        return bool(self.uid) and self.deleted_ms is None

    @property
    def first_created_ms(self) -> int:
        """The creation of the Job, or of the first one that reruns have replaced by it."""
        return moment_ms(self.annotations.get(FIRST_CREATED)) or self.created_ms

    @cached_property
    def adds(self) -> set[ObjectRef]:
        """The wait groups to which its commands add members."""
        containers = (*self.template.init_containers, *self.template.app_containers)
        steps = (step for container in containers for step in steps_of(command_of(container), self.namespace))
        return {step.ref for step in steps if step.verb == "open" and step.ref.kind == Kind.WAITGROUP}

    @property
    def completions(self) -> int:
        """The number of pods that must succeed."""
        return int(self.spec.get("completions") or 1)

    @property
    def indexes(self) -> range:
        """All indexes; none unless the Job is Indexed."""
        return range(self.completions if self.is_indexed else 0)

    @property
    def is_active(self) -> bool:
        """True if the Job exists, has not ended, and goes on."""
        return self.exists and not self.outcome and not self.is_abandoned

    @property
    def has_started(self) -> bool:
        """True if a container of the Job's template has started, or may have in a pod that is gone."""
        if self.succeeded or self.count("failed") > sum(pod.phase == "Failed" for pod in self.pods):
            return True
        names = {container["name"] for container in containers_of(self.template.spec)}
        for pod in self.pods:
            for status in (*pod.init_statuses, *pod.app_statuses):
                states = {*(status.get("state") or ()), *(status.get("lastState") or ())}
                if status["name"] in names and states - {"waiting"}:
                    return True
        return False

    @property
    def is_due(self) -> bool:
        """True if the Job has failed, or does not exist."""
        return self.outcome == "Failed" or not self.exists

    @property
    def complete_indexes(self) -> set[int]:
        """The indexes that have succeeded, in this attempt or before."""
        now = self.status.get("completedIndexes")
        before = self.template.annotations.get(DONE_INDEXES)
        ranges = [span for text in (now, before) if text for span in ranges_of(text)]
        listed = {index for first, last in ranges for index in self.indexes[first : last + 1]}
        return {index for index in listed if str(index) not in self._stopped_indexes}

    def arrival_ids(self, index: int | None) -> Mapping[ObjectRef, str]:
        """Return the objects at which a pod arrives, each with the ID that the manifest gives it there, if any.

        If the annotations do not depend on the index, `_arrival_ids` has only one entry, which all indexes get.
        """
        return self._arrival_ids[(index or 0) % len(self._arrival_ids)]

    def manifest(self, kept_indexes: Collection[int] = ()) -> Json:
        """Return the manifest of the next attempt: the same work in the same run.

        `kept_indexes` are the indexes of an Indexed Job that have succeeded, and whose new pods shall do no work.
        """
        spec = deepcopy(dict(self.present_spec() or self.submitted_spec))
        template = KubePod(spec["template"])
        labels, annotations = dict(template.labels), dict(template.annotations)
        if not spec.get("manualSelector"):  # the generated selector has the old Job's uid
            spec.pop("selector", None)
            labels = _without_controller_labels(labels)
        annotations.pop(DONE_INDEXES, None)
        if kept_indexes:
            annotations[DONE_INDEXES] = ranges_text(kept_indexes)
        if self.added_waits:
            conditions = [annotations.get(Annotation.WAIT_FOR), *(f"job/{name}" for name in self.added_waits)]
            annotations[str(Annotation.WAIT_FOR)] = ", ".join(condition for condition in conditions if condition)
        spec["template"]["metadata"] = {**template.metadata, "labels": labels, "annotations": annotations}
        metadata = {
            "name": self.name,
            "namespace": self.namespace,
            "labels": _without_controller_labels(self.labels),
            "annotations": {**self._time_annotations(), **self.annotations},
            "ownerReferences": [{**owner, "blockOwnerDeletion": False} for owner in self.owners],
        }
        return {"apiVersion": "batch/v1", "kind": "Job", "metadata": metadata, "spec": spec}

    def present_spec(self) -> Mapping[str, Any] | None:
        """Return the Job spec that its CronJob has now, which may contain a fix.

        Return None without a CronJob, or if that spec is invalid or has another run, other arrivals or other
        completions.
        """
        if self.cron_job is None:
            return None
        try:
            present = PipelineJob({**self.body, "spec": self.cron_job["spec"]["jobTemplate"]["spec"]}, self.cron_job)
        except InvalidInput:
            return None
        own_work, present_work = [(job.run, job.arrives, job.completions, job.indexes) for job in (self, present)]
        return present.spec if own_work == present_work else None

    def _time_annotations(self) -> dict[str, str]:
        """Return the annotations that keep a Job in its run, however much later it is repeated."""
        created = self.metadata.get("creationTimestamp")
        annotations = {FIRST_CREATED: created} if created else {}
        if SCHEDULED in self.annotations:
            return annotations
        if moment := time_of(self.work, self.cron_job_name):
            annotations |= {SCHEDULED: moment.isoformat(), BY_HAND: "manual"}
        return annotations


def trial_pod(manifest: Json, cron_job: Json | None, index: int) -> Json:
    """Return the pod that the Job controller would make for a new Job, for a dry run.

    The webhook cannot look up a Job that does not exist yet, so the annotations have values in place of variables.
    """
    job = KubeJob(manifest)
    name, uid = job.name, "00000000-0000-0000-0000-000000000000"
    labels, pod_spec = dict(job.template.labels), dict(job.template.spec)
    if not job.spec.get("manualSelector"):
        labels |= job_labels(name, uid)
    if job.is_indexed:
        labels[JOB_INDEX] = str(index)
        pod_spec["hostname"] = f"{name}-{index}"
    template = {"metadata": {"labels": labels, "annotations": job.template.annotations}}
    pod = pod_of(KubeJob({**manifest, "spec": {**job.spec, "template": template}}), cron_job, index)
    metadata = {
        "generateName": f"{name}-",
        "labels": labels,
        "annotations": pod["metadata"]["annotations"],
        "ownerReferences": [{"apiVersion": "batch/v1", "kind": "Job", "name": name, "uid": uid, "controller": True}],
    }
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": pod_spec}


def local_time(moment: datetime, cron_job: Json) -> datetime:
    """Return a time as a CronJob writes it into its Jobs: in its `timeZone`, else in UTC. Raises `InvalidInput`."""
    local = in_zone(moment, cron_job)
    if isinstance(local, str):  # `in_zone` has returned a reason in place of the time
        message = f"the time zone of cronjob/{cron_job['metadata']['name']} is unknown here"
        raise InvalidInput(message, hint="install the system package tzdata")
    return local.astimezone(UTC).astimezone(local.tzinfo if cron_job["spec"].get("timeZone") else UTC)


def time_of(work: str, cron_job: str) -> datetime | None:
    """Return the scheduled time in the name of a CronJob's work: `extract-29953290` has the minutes since 1970."""
    name, _, minutes = work.rpartition("-")
    is_timed = name == cron_job and minutes.isdecimal() and len(minutes) == 8
    return datetime.fromtimestamp(60 * int(minutes), UTC) if cron_job and is_timed else None


def _without_controller_labels(labels: Mapping[str, str]) -> dict[str, str]:
    """Return the labels without those in which Kubernetes writes a Job's name and uid."""
    return {name: value for name, value in labels.items() if name not in job_labels("", "")}


def _end_of_hold(requested: ParsedAnnotations, namespace: str) -> ObjectRef | None:
    """Return the object that a pod's `hold-until` names, if any."""
    hold_end = HoldEnd.of(requested.hold_until, namespace)
    return hold_end.ref if hold_end else None
