"""Finds and compares the revisions of workloads. Does no I/O.

A *revision* is the object that stands for one pod template, and outlives the pods that are made from it: a Deployment's
ReplicaSet, the ControllerRevision of a StatefulSet or DaemonSet, or a Job. `wait-for` remembers Jobs per revision.

A *restart* is a change of the template by `kubectl rollout restart` or by Stakater's Reloader.
"""

import re
from typing import TYPE_CHECKING, Final, NamedTuple

from konductor_core.pods.annotations import Annotation
from konductor_core.values.identity import ObjectRef
from konductor_core.values.kube_objects import KubeObject, KubePod
from konductor_core.values.shapes import mapping

if TYPE_CHECKING:
    from konductor_core.values.shapes import Json

__all__ = ["OF_WORKLOADS", "REVISIONS", "Revision", "RevisionRef", "revision_of", "template_of"]

REVISIONS: Final = ("ReplicaSet", "ControllerRevision", "Job", "Pod")
"""The kinds of revisions. A Job is its own only revision, and so is a pod that has no other."""
OF_WORKLOADS: Final = ("ReplicaSet", "ControllerRevision")
"""The kinds of revisions that belong to a workload. Their names are the workload's name and a hash of the template."""

_REVISION_HASH_LABEL: Final = "controller-revision-hash"
_REVISION_NUMBER_ANNOTATION: Final = "deployment.kubernetes.io/revision"
_TEMPLATE_HASH_LABEL: Final = "pod-template-hash"
_RESTART_ANNOTATIONS: Final = frozenset(
    {"kubectl.kubernetes.io/restartedAt", "reloader.stakater.com/last-reloaded-from"}
)
_RELOADER_VARIABLE: Final = re.compile(r"STAKATER_\w+_(CONFIGMAP|SECRET|SECRETPROVIDERCLASS)")
"""Stakater's Reloader restarts a workload with such a variable, or with its annotation."""


class RevisionRef(NamedTuple):
    """Names a pod's revision, as far as the pod itself shows it. Also used for the owner of a WaitRecord."""

    ref: ObjectRef
    owner_uid: str
    """The uid in the owner reference. For a pod of a StatefulSet or DaemonSet, that is the workload's uid."""
    stateful_set: ObjectRef | None = None
    """The pod's StatefulSet, if it has one."""


def revision_of(pod: KubePod) -> RevisionRef | None:
    """Return the revision that has made a pod. A bare pod has none, and neither has the pod of an operator."""
    owner = pod.controller
    revision_hash = pod.labels.get(_REVISION_HASH_LABEL)
    match owner.get("apiVersion"), owner.get("kind"):
        case ("apps/v1", "ReplicaSet") | ("batch/v1", "Job"):
            kind, name = owner["kind"], owner["name"]
        case ("apps/v1", "StatefulSet") if revision_hash:
            # For a StatefulSet, the label has the whole name of the revision, and not only the hash.
            stateful_set = ObjectRef("StatefulSet", pod.namespace, owner["name"])
            return RevisionRef(
                ObjectRef("ControllerRevision", pod.namespace, revision_hash), owner["uid"], stateful_set
            )
        case ("apps/v1", "DaemonSet") if revision_hash:
            kind, name = "ControllerRevision", f"{owner['name']}-{revision_hash}"
        case _:
            return None
    return RevisionRef(ObjectRef(kind, pod.namespace, name), owner["uid"])


class Revision(NamedTuple):
    """A revision, or another object that can own WaitRecords, such as a workload or a pod."""

    ref: ObjectRef
    uid: str
    workload_uid: str
    """The uid of the revision's Deployment, StatefulSet or DaemonSet, or else the object's own uid."""
    template: tuple[Json, ...] = ()
    """The pod template's labels, annotations and spec, without what a restart changes.

    It is empty except for a ReplicaSet or a ControllerRevision.
    """
    number: int = 0
    """The revision's position in its workload's history, or 0."""
    wait_for: str = ""
    """The template's annotation `wait-for`, as it is written."""

    @classmethod
    def of(cls, kind: str, body: Json) -> Revision:
        """Parse a revision, a workload or a pod from the API."""
        revision = KubeObject(body)
        if kind not in OF_WORKLOADS:
            return cls(revision.ref(kind), revision.uid, revision.uid)
        template = template_of(kind, body)
        labels = {name: value for name, value in template.labels.items() if name != _TEMPLATE_HASH_LABEL}
        annotations = {name: value for name, value in template.annotations.items() if name not in _RESTART_ANNOTATIONS}
        containers = [_without_reloader(container) for container in template.app_containers]
        init_containers = [_without_reloader(container) for container in template.init_containers]
        spec = {**template.spec, "containers": containers, "initContainers": init_containers}
        workload_uid = revision.controller.get("uid", revision.uid)
        wait_for = annotations.get(Annotation.WAIT_FOR, "")
        number_text = str(
            revision.annotations.get(_REVISION_NUMBER_ANNOTATION) if kind == "ReplicaSet" else body.get("revision")
        )
        number = int(number_text) if number_text.isdecimal() else 0
        return cls(revision.ref(kind), revision.uid, workload_uid, (labels, annotations, spec), number, wait_for)

    def follows_other_template(self, other: Revision) -> bool:
        """Return whether `other` is the revision just before this one, and differs from it by more than a restart."""
        is_previous = other.workload_uid == self.workload_uid and 0 < other.number == self.number - 1
        return is_previous and other.template != self.template

    def without_template(self) -> Revision:
        """Return only what identifies the revision, for keeping it in memory."""
        return Revision(self.ref, self.uid, self.workload_uid)


def template_of(kind: str, body: Json) -> KubePod:
    """Return the pod template of a revision or a workload. A pod is its own template."""
    if kind == "Pod":
        return KubePod(body)
    workload = body
    if kind == "ControllerRevision":
        workload = mapping(body, "data")
    elif kind == "CronJob":
        workload = mapping(mapping(body, "spec"), "jobTemplate")
    return KubePod(mapping(mapping(workload, "spec"), "template"))


def _without_reloader(container: Json) -> Json:
    """Return a container without the environment variables that Reloader adds."""
    variables = container.get("env") or ()
    return {
        **container,
        "env": [variable for variable in variables if not _RELOADER_VARIABLE.fullmatch(variable["name"])],
    }
