"""The labels and annotations that controllers add to the pods of a template, and that variables can therefore name."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from konductor_core.values.kube_objects import JOB_INDEX

if TYPE_CHECKING:
    from konductor_core.values.shapes import Json

__all__ = ["JOB_NAME_LABELS", "is_added"]

JOB_NAME_LABELS: Final = ("batch.kubernetes.io/job-name", "job-name")
_JOB_LABELS: Final = (*JOB_NAME_LABELS, "batch.kubernetes.io/controller-uid", "controller-uid")
_LABELS: Final = {
    "Job": _JOB_LABELS,
    "CronJob": _JOB_LABELS,
    "Deployment": ("pod-template-hash",),
    "ReplicaSet": (),
    "StatefulSet": ("controller-revision-hash", "statefulset.kubernetes.io/pod-name", "apps.kubernetes.io/pod-index"),
    "DaemonSet": ("controller-revision-hash", "pod-template-generation"),
}
_OF_CUSTOM_KINDS: Final = frozenset({"rollouts-pod-template-hash"}).union(*_LABELS.values())
"""An operator may create its pods through any of the kinds above."""
_OF_INDEXED_JOBS: Final = (JOB_INDEX, "batch.kubernetes.io/job-index-failure-count")
_OPERATOR_PREFIXES: Final = (
    "jobset.sigs.k8s.io/",
    "kueue.x-k8s.io/",
    "leaderworkerset.sigs.k8s.io/",
    "ray.io/",
    "scaledjob.keda.sh/",
    "serving.knative.dev/",
    "sparkoperator.k8s.io/",
    "training.kubeflow.org/",
    "volcano.sh/",
)


def is_added(source: str, name: str, kind: str, maker: Json) -> bool:
    """Tell if the pods of a kind get a `label` or an `annotation`. `maker` is the spec around their template."""
    if name.startswith(_OPERATOR_PREFIXES):
        return True
    if name in _OF_INDEXED_JOBS:
        return maker.get("completionMode") == "Indexed" or kind not in _LABELS
    return source == "label" and name in _LABELS.get(kind, _OF_CUSTOM_KINDS)
