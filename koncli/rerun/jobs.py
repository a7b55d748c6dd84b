"""Jobs as parts of a pipeline: their run, what they wait for, where they arrive, and their next attempt. Pure."""

from __future__ import annotations

from copy import deepcopy
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Any, Final

from konductor_core.errors import InvalidInput
from konductor_core.pods.annotations import DONE_INDEXES, JOB_INDEX, JOB_NAME, JOB_UID, PREFIX, WORK
from konductor_core.pods.coordination import Coordination
from konductor_core.values.identity import Kind
from konductor_core.work.attempts import called
from konductor_core.work.jobs import pod_of, ranges_of, ranges_text
from konductor_core.work.schedules import BY_HAND, FIRST_CREATED, SCHEDULED, cron_job_of, in_zone, job_name, work_of

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping, Sequence

    from konductor_core.models import Failure
    from konductor_core.values.identity import ObjectRef

Json = dict[str, Any]

_ADDED_LABELS: Final = frozenset({"controller-uid", "job-name", JOB_UID, JOB_NAME})
"""The labels that the API server gives to a Job and its pods."""


@dataclass(slots=True)
class PipelineJob:
    """A Job of the API, or one that does not exist. Raises `InvalidInput` if its annotations are invalid.

    A Job that an interrupted rerun has deleted has `deleted_ms`. One that was deleted after it had failed is known by
    its `failure`. `work` is the name that all attempts share, by default as the webhook has noted it in the Job's
    `pods`. The objects in `waits` and `arrives` lack the `run` as their key. `mutexes` are those of its namespace that
    the annotations of all its pods acquire.
    """

    body: Json
    cron_job: Json | None = None
    pods: Sequence[Json] = ()
    failure: Failure | None = None
    deleted_ms: int | None = None
    work: str = ""
    run: str = field(init=False)
    arrive_on: str = field(init=False)
    annotated_waits: set[ObjectRef] = field(init=False)
    waits: set[ObjectRef] = field(init=False)
    arrives: set[ObjectRef] = field(init=False)
    mutexes: set[ObjectRef] = field(init=False)
    _arrival_ids: list[dict[ObjectRef, str]] = field(init=False)

    def __post_init__(self) -> None:
        noted = (work for pod in self.pods if (work := _annotations(pod).get(WORK)))
        self.work = self.work or next(noted, None) or work_of(self.body["metadata"], self.cron_job)
        annotations = _annotations(self.spec["template"])
        differs_by_index = any(JOB_INDEX in text for name, text in annotations.items() if name.startswith(PREFIX))
        self.annotated_waits, self.waits, self._arrival_ids = set(), set(), []
        mutexes = []
        for index in self.indexes if differs_by_index and self.indexes else [0]:
            pod = pod_of(self.body, self.cron_job, index)
            asked = Coordination.from_annotations(pod["metadata"]["annotations"])
            steps = list(called(pod["spec"], self.namespace))
            self.run, self.arrive_on = asked.run, asked.arrive_on if asked.arrives else "command"
            self.annotated_waits |= {wait.ref(self.namespace) for wait in asked.waits}
            self.waits |= self.annotated_waits | {step.ref for step in steps if step.verb == "wait"}
            acquired = (each.ref(self.namespace) for each in asked.acquires)
            mutexes.append({ref for ref in acquired if (ref.kind, ref.namespace) == (Kind.MUTEX, self.namespace)})
            self._arrival_ids.append(
                {step.ref: step.arrival or asked.arrival_id for step in steps if step.verb == "arrive"}
                | {arrive.ref(self.namespace): asked.arrival_id for arrive in asked.arrives}
            )
        self.arrives = {ref for arrival_ids in self._arrival_ids for ref in arrival_ids}
        self.mutexes = set.intersection(*mutexes)

    @classmethod
    def scheduled(cls, cron_job: Json, moment: datetime, failure: Failure | None = None) -> PipelineJob:
        """Return the Job that a CronJob would make for a time, or in place of the deleted Job of a `failure`."""
        local, own = local_time(moment, cron_job), cron_job["metadata"]
        template = cron_job["spec"]["jobTemplate"]
        owner = {"apiVersion": "batch/v1", "kind": "CronJob", "name": own["name"], "uid": own["uid"]}
        metadata = {
            "name": failure.job if failure else job_name(own["name"], local),
            "namespace": own["namespace"],
            "labels": _labels(template),
            "annotations": {**_annotations(template), BY_HAND: "manual", SCHEDULED: local.isoformat()},
            "ownerReferences": [{**owner, "controller": True}],
        }
        return cls({"metadata": metadata, "spec": template["spec"]}, cron_job, failure=failure)

    @property
    def name(self) -> str:
        """The name of the Job."""
        return str(self.body["metadata"]["name"])

    @property
    def namespace(self) -> str:
        """The namespace of the Job."""
        return str(self.body["metadata"]["namespace"])

    @property
    def uid(self) -> str:
        """The uid of the Job; empty for one that is made from its CronJob."""
        return str(self.body["metadata"].get("uid", ""))

    @property
    def spec(self) -> Json:
        """The spec of the Job."""
        spec: Json = self.body["spec"]
        return spec

    @property
    def exists(self) -> bool:
        """True if the cluster has the Job."""
        return bool(self.uid) and self.deleted_ms is None

    @property
    def completions(self) -> int:
        """The number of pods that must succeed."""
        return int(self.spec.get("completions") or 1)

    @property
    def indexes(self) -> range:
        """All indexes; none unless the Job is Indexed."""
        return range(self.completions if self.spec.get("completionMode") == "Indexed" else 0)

    @property
    def outcome(self) -> str:
        """`Complete` or `Failed`; empty for a Job that has not ended, or does not exist."""
        return str(_final_condition(self.body).get("type", ""))

    @property
    def reason(self) -> str:
        """Why the Job has ended, such as `BackoffLimitExceeded`."""
        return str(_final_condition(self.body).get("reason", ""))

    @property
    def message(self) -> str:
        """The details of that, such as the container that has met a rule of its `podFailurePolicy`."""
        return str(_final_condition(self.body).get("message", ""))

    @property
    def created_ms(self) -> int:
        """When the Job was created; 0 if that is unknown."""
        return time_ms(self.body["metadata"].get("creationTimestamp"))

    @property
    def ended_ms(self) -> int:
        """When the Job ended; 0 if that is unknown."""
        return self.failure.at_ms if self.failure else time_ms(_final_condition(self.body).get("lastTransitionTime"))

    @property
    def is_active(self) -> bool:
        """True if the Job exists and has not ended."""
        return self.exists and not self.outcome

    @property
    def is_due(self) -> bool:
        """True if the Job has failed, or does not exist."""
        return self.outcome == "Failed" or not self.exists

    @property
    def controller(self) -> str:
        """The object that manages the Job, such as `jobset/train`, unless that is a CronJob."""
        for owner in self.body["metadata"].get("ownerReferences") or ():
            if owner.get("controller") and owner["kind"] != "CronJob":
                return f"{owner['kind'].lower()}/{owner['name']}"
        return ""

    @property
    def complete_indexes(self) -> set[int]:
        """The indexes that have succeeded, in this attempt or before."""
        now = (self.body.get("status") or {}).get("completedIndexes")
        before = _annotations(self.spec["template"]).get(DONE_INDEXES)
        ranges = [span for text in (now, before) if text for span in ranges_of(text)]
        return {index for first, last in ranges for index in self.indexes[first : last + 1]}

    def arrival_ids(self, index: int | None) -> Mapping[ObjectRef, str]:
        """Return the objects at which a pod arrives, each with the ID that the manifest gives it there, if any."""
        return self._arrival_ids[(index or 0) % len(self._arrival_ids)]

    def manifest(self, kept_indexes: Collection[int] = ()) -> Json:
        """Return the next attempt: the same participant in the same run. The kept indexes do no work."""
        own, spec = self.body["metadata"], deepcopy(self._next_spec())
        template = spec["template"]
        labels, annotations = _labels(template), _annotations(template)
        if not spec.get("manualSelector"):
            spec.pop("selector", None)
            labels = _without_added(labels)
        annotations.pop(DONE_INDEXES, None)
        if kept_indexes:
            annotations[DONE_INDEXES] = ranges_text(kept_indexes)
        template["metadata"] = {**(template.get("metadata") or {}), "labels": labels, "annotations": annotations}
        metadata = {
            "name": self.name,
            "namespace": self.namespace,
            "labels": _without_added(_labels(self.body)),
            "annotations": {**self._time_annotations(), **_annotations(self.body)},
            "ownerReferences": [{**owner, "blockOwnerDeletion": False} for owner in own.get("ownerReferences") or ()],
        }
        return {"apiVersion": "batch/v1", "kind": "Job", "metadata": metadata, "spec": spec}

    def _next_spec(self) -> Json:
        """Return the CronJob's present spec, with any fix, as long as it does the same work; else the Job's own."""
        if self.cron_job is None:
            return self.spec
        try:
            present = PipelineJob({**self.body, "spec": self.cron_job["spec"]["jobTemplate"]["spec"]}, self.cron_job)
        except InvalidInput:
            return self.spec
        shapes = [(job.run, job.arrives, job.completions, job.indexes) for job in (self, present)]
        return present.spec if shapes[0] == shapes[1] else self.spec

    def _time_annotations(self) -> dict[str, str]:
        """Return the annotations that keep a Job in its run, however much later it is repeated."""
        metadata = self.body["metadata"]
        annotations = {FIRST_CREATED: created} if (created := metadata.get("creationTimestamp")) else {}
        if SCHEDULED not in _annotations(self.body) and (moment := time_of(self.work, cron_job_of(metadata))):
            annotations |= {SCHEDULED: moment.isoformat(), BY_HAND: "manual"}
        return annotations


def trial_pod(manifest: Json, cron_job: Json | None, index: int) -> Json:
    """Return the pod that the Job controller would make for a new Job, for a dry run.

    The webhook cannot look up a Job that does not exist yet, so the annotations have values in place of variables.
    """
    name, spec, uid = manifest["metadata"]["name"], manifest["spec"], "00000000-0000-0000-0000-000000000000"
    labels, pod_spec = _labels(spec["template"]), dict(spec["template"]["spec"])
    if not spec.get("manualSelector"):
        labels |= {"job-name": name, JOB_NAME: name, "controller-uid": uid, JOB_UID: uid}
    if spec.get("completionMode") == "Indexed":
        labels[JOB_INDEX] = str(index)
        pod_spec["hostname"] = f"{name}-{index}"
    template = {"metadata": {"labels": labels, "annotations": _annotations(spec["template"])}}
    pod = pod_of({**manifest, "spec": {**spec, "template": template}}, cron_job, index)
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
    if isinstance(local, str):
        message = f"the time zone of cronjob/{cron_job['metadata']['name']} is unknown here"
        raise InvalidInput(message, hint="install the system package tzdata")
    return local.astimezone(UTC).astimezone(local.tzinfo if cron_job["spec"].get("timeZone") else UTC)


def time_of(work: str, cron_job: str) -> datetime | None:
    """Return the scheduled time in the name of a CronJob's work, such as `extract-29953290`."""
    name, _, minutes = work.rpartition("-")
    is_timed = name == cron_job and minutes.isdecimal() and len(minutes) == 8
    return datetime.fromtimestamp(60 * int(minutes), UTC) if cron_job and is_timed else None


def time_ms(text: str | None) -> int:
    """Return a time of the Kubernetes API in ms since 1970; 0 for none."""
    return int(datetime.fromisoformat(text).timestamp()) * 1000 if text else 0


def has_ended(body: Json) -> bool:
    """Tell if a Job of the API is complete or has failed."""
    return bool(_final_condition(body))


def _final_condition(body: Json) -> Json:
    for condition in (body.get("status") or {}).get("conditions") or ():
        if condition["type"] in {"Complete", "Failed"} and condition["status"] == "True":
            return dict(condition)
    return {}


def _labels(document: Json) -> dict[str, str]:
    return dict((document.get("metadata") or {}).get("labels") or {})


def _annotations(document: Json) -> dict[str, str]:
    return dict((document.get("metadata") or {}).get("annotations") or {})


def _without_added(labels: Mapping[str, str]) -> dict[str, str]:
    return {name: value for name, value in labels.items() if name not in _ADDED_LABELS}
