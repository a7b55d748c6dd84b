"""Revisions of workloads: the objects that stand for one pod template, and outlive the pods that are made from it."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, NamedTuple

from konductor_core.values.identity import ObjectRef
from konductor_core.values.kube_objects import KubeObject
from konductor_core.values.shapes import mapping

if TYPE_CHECKING:
    from konductor_core.values.kube_objects import KubePod
    from konductor_core.values.shapes import Json

__all__ = ["API_VERSIONS", "Revision", "RevisionRef", "revision_of"]

API_VERSIONS: Final = {"ReplicaSet": "apps/v1", "ControllerRevision": "apps/v1", "Job": "batch/v1"}
"""The kinds of revisions. A Job is its own only revision."""

_REVISION_HASH: Final = "controller-revision-hash"
_TEMPLATE_HASH: Final = "pod-template-hash"
_RESTARTED_AT: Final = "kubectl.kubernetes.io/restartedAt"


class RevisionRef(NamedTuple):
    """The name of a pod's revision, and the uid of the pod's owner."""

    ref: ObjectRef
    owner_uid: str


def revision_of(pod: KubePod) -> RevisionRef | None:
    """Return the revision that has made a pod. A bare pod has none, and neither has the pod of an operator."""
    owner, revision_hash = pod.controller, pod.labels.get(_REVISION_HASH)
    match owner.get("apiVersion"), owner.get("kind"):
        case ("apps/v1", "ReplicaSet") | ("batch/v1", "Job"):
            kind, name = owner["kind"], owner["name"]
        case ("apps/v1", "StatefulSet") if revision_hash:
            kind, name = "ControllerRevision", revision_hash
        case ("apps/v1", "DaemonSet") if revision_hash:
            kind, name = "ControllerRevision", f"{owner['name']}-{revision_hash}"
        case _:
            return None
    return RevisionRef(ObjectRef(kind, pod.namespace, name), owner["uid"])


class Revision(NamedTuple):
    """A revision. Its `template` lacks what `kubectl rollout restart` changes.

    `workload_uid` is that of its Deployment, StatefulSet or DaemonSet, or else its own.
    """

    ref: ObjectRef
    uid: str
    workload_uid: str
    template: tuple[Json, ...] = ()

    @classmethod
    def of(cls, kind: str, body: Json) -> Revision:
        """Return the ReplicaSet or ControllerRevision in an answer of the API."""
        revision = KubeObject(body)
        spec = mapping(mapping(body, "data"), "spec") if kind == "ControllerRevision" else revision.spec
        template = KubeObject(mapping(spec, "template"))
        labels = {name: value for name, value in template.labels.items() if name != _TEMPLATE_HASH}
        annotations = {name: value for name, value in template.annotations.items() if name != _RESTARTED_AT}
        workload_uid = revision.controller.get("uid", revision.uid)
        return cls(revision.ref(kind), revision.uid, workload_uid, (labels, annotations, template.spec))
