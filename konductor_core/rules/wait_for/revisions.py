"""Revisions of workloads: the objects that stand for one pod template, and outlive the pods that are made from it."""

from __future__ import annotations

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
"""The kinds whose names are the name of their workload and a hash of their template."""

_REVISION_HASH: Final = "controller-revision-hash"
_NUMBER: Final = "deployment.kubernetes.io/revision"
_TEMPLATE_HASH: Final = "pod-template-hash"
_RESTART_ANNOTATIONS: Final = frozenset(
    {"kubectl.kubernetes.io/restartedAt", "reloader.stakater.com/last-reloaded-from"}
)
_RELOADER_VARIABLE: Final = re.compile(r"STAKATER_\w+_(CONFIGMAP|SECRET|SECRETPROVIDERCLASS)")
"""Stakater's Reloader restarts a workload with such a variable, or with its annotation."""


class RevisionRef(NamedTuple):
    """The name of a pod's revision, and the uid of the pod's owner. If that is a `stateful_set`, also its name."""

    ref: ObjectRef
    owner_uid: str
    stateful_set: ObjectRef | None = None


def revision_of(pod: KubePod) -> RevisionRef | None:
    """Return the revision that has made a pod. A bare pod has none, and neither has the pod of an operator."""
    owner, revision_hash = pod.controller, pod.labels.get(_REVISION_HASH)
    match owner.get("apiVersion"), owner.get("kind"):
        case ("apps/v1", "ReplicaSet") | ("batch/v1", "Job"):
            kind, name = owner["kind"], owner["name"]
        case ("apps/v1", "StatefulSet") if revision_hash:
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
    """A revision. Its `template` lacks what a restart changes.

    `workload_uid` is that of its Deployment, StatefulSet or DaemonSet, or else its own. `number` is its place in the
    history of that workload, or 0.
    """

    ref: ObjectRef
    uid: str
    workload_uid: str
    template: tuple[Json, ...] = ()
    number: int = 0
    wait_for: str = ""

    @classmethod
    def of(cls, kind: str, body: Json) -> Revision:
        """Return the revision in an answer of the API."""
        revision = KubeObject(body)
        if kind not in OF_WORKLOADS:
            return cls(revision.ref(kind), revision.uid, revision.uid)
        template = template_of(kind, body)
        labels = {name: value for name, value in template.labels.items() if name != _TEMPLATE_HASH}
        annotations = {name: value for name, value in template.annotations.items() if name not in _RESTART_ANNOTATIONS}
        containers = [*map(_without_reloader, template.app_containers)]
        init_containers = [*map(_without_reloader, template.init_containers)]
        spec = {**template.spec, "containers": containers, "initContainers": init_containers}
        workload_uid = revision.controller.get("uid", revision.uid)
        wait_for = annotations.get(Annotation.WAIT_FOR, "")
        text = str(revision.annotations.get(_NUMBER) if kind == "ReplicaSet" else body.get("revision"))
        number = int(text) if text.isdecimal() else 0
        return cls(revision.ref(kind), revision.uid, workload_uid, (labels, annotations, spec), number, wait_for)

    def follows_other_template(self, other: Revision) -> bool:
        """Tell if `other` is the revision just before this one, and differs from it by more than a restart."""
        is_previous = other.workload_uid == self.workload_uid and 0 < other.number == self.number - 1
        return is_previous and other.template != self.template

    def without_template(self) -> Revision:
        """Return only what identifies the revision, for keeping it in memory."""
        return Revision(self.ref, self.uid, self.workload_uid)


def template_of(kind: str, body: Json) -> KubePod:
    """Return the pod template of a revision or a workload."""
    if kind == "Pod":
        return KubePod(body)
    workload = mapping(body, "data") if kind == "ControllerRevision" else body
    return KubePod(mapping(mapping(workload, "spec"), "template"))


def _without_reloader(container: Json) -> Json:
    variables = container.get("env") or ()
    return {**container, "env": [each for each in variables if not _RELOADER_VARIABLE.fullmatch(each["name"])]}
