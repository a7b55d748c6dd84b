"""Readers for the JSON of Kubernetes' objects. They know what a field means, whatever Konductor does with it.

A reader wraps an answer of the API, a manifest or a template, and copies nothing. An absent part reads as empty.
"""

from datetime import datetime
from typing import Final, NamedTuple

from konductor_core.values.identity import ObjectRef
from konductor_core.values.shapes import Json, items, mapping, named, text

JOB_INDEX: Final = "batch.kubernetes.io/job-completion-index"
"""Annotation of the pods of an Indexed Job."""

JOB_UID: Final = "batch.kubernetes.io/controller-uid"
"""Label of a Job's pods."""
JOB_NAME: Final = "batch.kubernetes.io/job-name"
"""Label of a Job's pods."""

ENDED_PHASES: Final = frozenset({"Succeeded", "Failed"})
"""The phases of a pod whose containers have stopped for good."""

_DEFAULT_GRACE_S: Final = 30
_LONGEST_GRACE_S: Final = 365 * 86_400
"""The limit for a grace period. Kubernetes accepts longer ones than a duration of Konductor can express."""


def moment_ms(timestamp: str | None) -> int:
    """Return the RFC 3339 time of an API object in ms since 1970; 0 for none."""
    return round(datetime.fromisoformat(timestamp).timestamp() * 1000) if timestamp else 0


def job_labels(name: str, uid: str) -> dict[str, str]:
    """Return the labels that the API server gives to a Job and its pods, unless the Job has `manualSelector`."""
    return {JOB_UID: uid, JOB_NAME: name, "controller-uid": uid, "job-name": name}


def containers_of(spec: Json) -> list[Json]:
    """Return all containers in the spec of a pod, in the order of their start. Raises `InvalidInput`."""
    return [*named(spec, "initContainers", "spec."), *named(spec, "containers", "spec.")]


def command_of(container: Json) -> tuple[str, ...]:
    """Return the command of a container with its arguments, as far as they do not come from its image."""
    return tuple(map(str, (*(container.get("command") or ()), *(container.get("args") or ()))))


class JobId(NamedTuple):
    """The name and the uid of a Job. Both are empty for a pod without one."""

    name: str = ""
    uid: str = ""


class KubeObject:
    """Reads an object of any kind. Raises `InvalidInput` if a part has the wrong type, as only a manifest can."""

    def __init__(self, body: Json) -> None:
        self.body = body
        self.metadata = metadata = mapping(body, "metadata")
        self.spec = mapping(body, "spec")
        self.status = mapping(body, "status")
        self.name: str = metadata.get("name", "")
        self.namespace: str = metadata.get("namespace", "")
        self.uid: str = metadata.get("uid", "")
        self.version: str = metadata.get("resourceVersion", "")
        self.labels = mapping(metadata, "labels", "metadata.")
        self.annotations = mapping(metadata, "annotations", "metadata.")
        self.owners = items(metadata, "ownerReferences", "metadata.")
        self.conditions = items(self.status, "conditions", "status.")
        self.is_deleting = bool(metadata.get("deletionTimestamp"))

    @property
    def created_ms(self) -> int:
        """The `creationTimestamp`, or 0 if the object was not created yet."""
        return moment_ms(self.metadata.get("creationTimestamp"))

    @property
    def controller(self) -> Json:
        """The owner reference with `controller: true`, or an empty one."""
        return next((owner for owner in self.owners if owner.get("controller")), {})

    def is_outdated(self, observed: object) -> bool:
        """Return whether an `observedGeneration` is older than the object's. Some operators write it as text."""
        try:
            return int(str(observed)) < int(self.metadata.get("generation") or 0)
        except ValueError:
            return False

    @property
    def is_observed(self) -> bool:
        """True if the status of a workload is about its present spec."""
        return not self.is_outdated(self.count("observedGeneration"))

    @property
    def replicas(self) -> int:
        """The number of pods that a Deployment or a StatefulSet is to have."""
        replicas = self.spec.get("replicas")
        return 1 if replicas is None else int(replicas)

    def count(self, name: str) -> int:
        """Return a number of the status. The API leaves out those that are 0."""
        return int(self.status.get(name) or 0)

    def selects(self, labels: Json) -> bool:
        """Return whether a Service selects the pods with these labels. Without a selector it selects none."""
        selector = mapping(self.spec, "selector", "spec.")
        return bool(selector) and all(labels.get(name) == value for name, value in selector.items())

    def ref(self, kind: str) -> ObjectRef:
        """Return the reference to the object. Raises `KeyError` without a name or a namespace, so a watch skips it."""
        return ObjectRef(kind, self.metadata["namespace"], self.metadata["name"])

    def condition(self, *types: str) -> Json:
        """Return the first status condition of these types that is true, or an empty one."""
        for condition in self.conditions:
            if condition.get("type") in types and condition.get("status") == "True":
                return condition
        return {}


class KubePod(KubeObject):
    """Reads a pod, or a template of pods."""

    def __init__(self, body: Json) -> None:
        super().__init__(body)
        self.phase: str = self.status.get("phase", "")
        self.has_ended = self.phase in ENDED_PHASES
        self.index: str = self.annotations.get(JOB_INDEX, "")
        """The completion index. Empty unless the pod's Job is Indexed."""
        self.init_containers = items(self.spec, "initContainers", "spec.")
        self.app_containers = items(self.spec, "containers", "spec.")
        self.init_statuses = items(self.status, "initContainerStatuses", "status.")
        self.app_statuses = items(self.status, "containerStatuses", "status.")

    @property
    def controlling_job(self) -> JobId:
        """The Job that counts the pod, and replaces it after a failure. A pod that has outlived its Job has none."""
        owner = self.controller
        if owner.get("kind") != "Job":
            return JobId()
        return JobId(owner.get("name", ""), text(owner, "uid", "metadata.ownerReferences."))

    @property
    def job(self) -> JobId:
        """The Job whose work the pod does, even if that Job was deleted.

        A pod that has outlived its Job names it only in its labels, and not even there with `manualSelector`.
        """
        job = self.controlling_job
        if job.name:
            return job
        uid = text(self.labels, JOB_UID, "metadata.labels.")
        if uid:
            return JobId(text(self.labels, JOB_NAME, "metadata.labels."), uid)
        return job

    @property
    def is_interrupted(self) -> bool:
        """True if the pod is being deleted or evicted. Its program may then exit with 0 before its work is done."""
        return self.is_deleting or bool(self.condition("DisruptionTarget"))

    @property
    def grace_ms(self) -> int:
        """The time between SIGTERM and SIGKILL for the containers. A deletion may ask for more than the spec has."""
        seconds = self.spec.get("terminationGracePeriodSeconds")
        if not isinstance(seconds, int):
            seconds = _DEFAULT_GRACE_S
        of_deletion: int = self.metadata.get("deletionGracePeriodSeconds") or 0
        return 1000 * min(max(seconds, of_deletion), _LONGEST_GRACE_S)

    @property
    def has_stopped(self) -> bool:
        """True if it is certain that no container of the pod runs, or ever will.

        For a scheduled pod, only its kubelet knows that. The control plane also fails the pods of a lost node, whose
        containers may still run, but it keeps their container statuses.
        """
        if not self.spec.get("nodeName"):
            return self.has_ended or self.is_deleting
        if not self.has_ended or self.condition("DisruptionTarget").get("reason") == "DeletionByPodGC":
            return False
        return not any("running" in (status.get("state") or {}) for status in (*self.init_statuses, *self.app_statuses))

    @property
    def may_restart(self) -> bool:
        """True if the kubelet may restart a container of the app, by the pod's policy or by the container's."""
        policy = self.spec.get("restartPolicy", "Always")
        return any(
            (container.get("restartPolicy") or policy) != "Never" or container.get("restartPolicyRules")
            for container in self.app_containers or [{}]
        )


class KubeJob(KubeObject):
    """Reads a Job."""

    def __init__(self, body: Json) -> None:
        super().__init__(body)
        self.template = KubePod(mapping(self.spec, "template", "spec."))
        self.is_indexed = self.spec.get("completionMode") == "Indexed"
        self.is_suspended = bool(self.spec.get("suspend"))
        self.succeeded: int = self.status.get("succeeded") or 0
        end = self.condition("Complete", "Failed")
        self.outcome: str = end.get("type", "")
        """`Complete` or `Failed` once the Job has ended.

        `FailureTarget` and `SuccessCriteriaMet` are no outcome, because the Job's pods still run then.
        """
        self.reason: str = end.get("reason", "")
        """The reason of the outcome, such as `BackoffLimitExceeded`."""
        self.message: str = end.get("message", "")
        self.ended_ms = moment_ms(end.get("lastTransitionTime"))

    @property
    def own_labels(self) -> Json:
        """The Job's labels. The API server gives a Job without any labels those of its template."""
        return self.labels or self.template.labels

    @property
    def size(self) -> int:
        """The number of pods that must succeed: the completions, or the parallelism of a work queue."""
        sizes = (self.spec.get("completions"), self.spec.get("parallelism"), 1)
        return next(int(size) for size in sizes if size is not None)

    @property
    def parallelism(self) -> int:
        """The most pods that the Job runs at once, apart from those that are terminating."""
        limits = (self.spec.get("parallelism") or 1, self.spec.get("completions"))
        return min((limit for limit in limits if isinstance(limit, int)), default=1)

    @property
    def manager(self) -> str:
        """The controller that may replace the Job after a failure, such as `jobset/train`. A CronJob never does."""
        owner = self.controller
        return f"{owner['kind'].lower()}/{owner['name']}" if owner and owner["kind"] != "CronJob" else ""


def is_own_container(name: str) -> bool:
    """Return whether the webhook has added a container. The failure of such a container has an earlier cause."""
    return name.startswith("konductor-")
