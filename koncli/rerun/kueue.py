"""Answers what a Job looked like before Kueue admitted it, so that Kueue can admit its successor. Does no I/O.

Kueue writes into the Job the Workload's name, the queues, the flavor's node selector and tolerations, and whatever its
admission checks ask for. It does not start a Job that names another Workload. A plain copy of a Job that ran on spot
nodes would also keep their node selector.

The Workload keeps the submitted pod template, so that is restored from there. Without the Workload, kubectl's
annotation `last-applied-configuration` is used.
"""

import json
from copy import deepcopy
from typing import TYPE_CHECKING, Final

from konductor_core.errors import Denied

if TYPE_CHECKING:
    from collections.abc import Sequence

    from koncli.rerun.jobs import Json
    from konductor_core.values.kube_objects import KubeJob

WORKLOADS: Final = "workloads.kueue.x-k8s.io"
JOB_UID: Final = "kueue.x-k8s.io/job-uid"
"""The label by which a Workload names its Job."""

_WORKLOAD_ANNOTATION: Final = "kueue.x-k8s.io/workload"
_TOPOLOGY_GATE: Final = "kueue.x-k8s.io/topology"
_ADMISSION_MARKS: Final = frozenset(
    {
        _WORKLOAD_ANNOTATION,
        "kueue.x-k8s.io/workload-slice-name",
        "kueue.x-k8s.io/podset",
        "kueue.x-k8s.io/local-queue-name",
        "kueue.x-k8s.io/cluster-queue-name",
        "autoscaling.x-k8s.io/consume-provisioning-request",
    }
)
"""The labels and annotations of a pod template that belong to one admission."""
_PLACEMENT_FIELDS: Final = ("nodeSelector", "tolerations", "schedulingGates")


def is_admitted(job: KubeJob) -> bool:
    """Return whether Kueue may have changed the pod template of a Job."""
    has_marks = not _ADMISSION_MARKS.isdisjoint([*job.template.labels, *job.template.annotations])
    return has_marks or ("kueue.x-k8s.io/queue-name" in job.labels and not job.is_suspended)


def chooses_completions(job: KubeJob) -> bool:
    """Return whether each admission may give a Job another number of indexes."""
    return job.annotations.get("kueue.x-k8s.io/job-completions-equal-parallelism", "").lower() in {"true", "t", "1"}


def as_submitted(job: KubeJob, workloads: Sequence[Json]) -> tuple[Json, str]:
    """Return the spec of a Job before its admission, and a warning if that is not fully known. Raises `Denied`."""
    if "kueue.x-k8s.io/prebuilt-workload-name" in (*job.labels, *job.annotations):
        raise Denied(
            f"job/{job.name} has a prebuilt Workload, which Kueue does not admit again",
            hint="nothing was changed; delete the Job, and apply it with a new Workload",
        )
    spec = deepcopy(dict(job.spec))
    warning = ""
    template = spec["template"]
    if workloads:
        # An elastic Job has several Workloads. Take the one that its template names, which is the last, or else any.
        workload = max(
            workloads, key=lambda body: body["metadata"]["name"] == job.template.annotations.get(_WORKLOAD_ANNOTATION)
        )
        _restore(spec, workload["spec"]["podSets"][0], has_chosen_completions=chooses_completions(job))
    elif applied := _applied_spec(job):
        _copy_fields(applied["template"]["spec"], template["spec"], _PLACEMENT_FIELDS)
        spec |= {name: applied[name] for name in ("parallelism", "completions") if name in applied}
    else:
        warning = (
            f"job/{job.name} keeps the node selector, tolerations and parallelism of its last admission, "
            "because its Workload is gone or you may not list Workloads"
        )
    _remove_marks(template)
    return spec, warning


def _restore(spec: Json, pod_set: Json, *, has_chosen_completions: bool) -> None:
    """Change a Job's spec back to the template and the count in the pod set of its Workload."""
    template = spec["template"]
    submitted = deepcopy(pod_set["template"])
    _copy_fields(submitted.get("metadata") or {}, template.setdefault("metadata", {}), ("labels", "annotations"))
    _copy_fields(submitted["spec"], template["spec"], _PLACEMENT_FIELDS)
    spec["suspend"] = True
    if pod_set.get("minCount"):  # a partial admission lowers the number of pods
        spec["parallelism"] = pod_set["count"]
        if has_chosen_completions:
            spec["completions"] = pod_set["count"]


def _applied_spec(job: KubeJob) -> Json | None:
    """Return the spec that `kubectl apply` has noted on the Job. None if that is missing or malformed."""
    try:
        applied = json.loads(job.annotations["kubectl.kubernetes.io/last-applied-configuration"])
        return dict(applied["spec"]) if isinstance(applied["spec"]["template"]["spec"], dict) else None
    except LookupError, TypeError, ValueError:
        return None


def _copy_fields(source: Json, target: Json, names: Sequence[str]) -> None:
    """Copy these fields. One that the source lacks is removed from the target."""
    for name in names:
        target.pop(name, None)
        if source.get(name):
            target[name] = source[name]


def _remove_marks(template: Json) -> None:
    """Remove Kueue's labels, annotations and scheduling gate of one admission from a pod template."""
    metadata = template.setdefault("metadata", {})
    for part in ("labels", "annotations"):
        entries = metadata.get(part) or {}
        metadata[part] = {name: value for name, value in entries.items() if name not in _ADMISSION_MARKS}
    gates = template["spec"].pop("schedulingGates", None) or ()
    if other_gates := [gate for gate in gates if gate["name"] != _TOPOLOGY_GATE]:
        template["spec"]["schedulingGates"] = other_gates
