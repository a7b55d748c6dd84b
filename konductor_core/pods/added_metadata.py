"""Lists the labels and annotations that Kubernetes and operators add to the pods of a template.

A template may use the variable `$(label:job-name)` although it has no such label, because the Job controller adds that
label to each pod. The check of templates must not report such a variable as lacking a value.
"""

from typing import TYPE_CHECKING, Final

from konductor_core.values.kube_objects import JOB_INDEX

if TYPE_CHECKING:
    from konductor_core.values.shapes import Json

__all__ = ["JOB_NAME_LABELS", "is_added"]

JOB_NAME_LABELS: Final = ("batch.kubernetes.io/job-name", "job-name")
_JOB_LABELS: Final = (*JOB_NAME_LABELS, "batch.kubernetes.io/controller-uid", "controller-uid")
_LABELS_BY_KIND: Final = {
    "Job": _JOB_LABELS,
    "CronJob": _JOB_LABELS,
    "Deployment": ("pod-template-hash",),
    "ReplicaSet": (),
    "StatefulSet": ("controller-revision-hash", "statefulset.kubernetes.io/pod-name", "apps.kubernetes.io/pod-index"),
    "DaemonSet": ("controller-revision-hash", "pod-template-generation"),
}
_OF_CUSTOM_KINDS: Final = frozenset({"rollouts-pod-template-hash"}).union(*_LABELS_BY_KIND.values())
"""The labels that the pods of any other kind may get. An operator may create its pods through any of the kinds
above."""
_OF_INDEXED_JOBS: Final = (JOB_INDEX, "batch.kubernetes.io/job-index-failure-count")
"""`is_added` accepts these names both as labels and as annotations."""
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


def is_added(source: str, name: str, kind: str, parent_spec: Json) -> bool:
    """Return whether the pods of a workload get the label or annotation `name`, although their template lacks it.

    `source` is `label` or `annotation`, `kind` is the workload's kind, and `parent_spec` the spec that has the
    template.
    """
    if name.startswith(_OPERATOR_PREFIXES):
        return True
    if name in _OF_INDEXED_JOBS:
        return parent_spec.get("completionMode") == "Indexed" or kind not in _LABELS_BY_KIND
    return source == "label" and name in _LABELS_BY_KIND.get(kind, _OF_CUSTOM_KINDS)
