"""Reads Jobs and their pods as Kubernetes documents them. Nothing here knows of Konductor."""

from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Sequence

    from tests.e2e.cluster import Document

INDEX: Final = "batch.kubernetes.io/job-completion-index"
_TRACKING: Final = "batch.kubernetes.io/job-tracking"


def conditions(resource: Document) -> set[str]:
    """Return the types of the conditions that are true."""
    listed = resource.get("status", {}).get("conditions", [])
    return {condition["type"] for condition in listed if condition["status"] == "True"}


def is_deleted(resource: Document) -> bool:
    return "deletionTimestamp" in resource["metadata"]


def is_finished(job: Document) -> bool:
    return bool(conditions(job) & {"Complete", "Failed"})


def is_decided(job: Document) -> bool:
    """Tell whether the Job's outcome is final, although its last pods may still be terminating."""
    return is_finished(job) or bool(conditions(job) & {"SuccessCriteriaMet", "FailureTarget"})


def succeeded(job: Document) -> int:
    status = job.get("status", {})
    return status.get("succeeded", 0) + len(status.get("uncountedTerminatedPods", {}).get("succeeded", []))


def indexes(job: Document, field: str) -> set[int]:
    """Return `completedIndexes` or `failedIndexes`, which are written as in `1,3-5`."""
    intervals = [interval.split("-") for interval in job.get("status", {}).get(field, "").split(",") if interval]
    return {index for bounds in intervals for index in range(int(bounds[0]), int(bounds[-1]) + 1)}


def index_of(pod: Document) -> int | None:
    index = pod["metadata"].get("annotations", {}).get(INDEX)
    return None if index is None else int(index)


def has_ended(pod: Document) -> bool:
    return pod["status"]["phase"] in {"Succeeded", "Failed"}


def is_active(pod: Document) -> bool:
    return not has_ended(pod) and not is_deleted(pod)


def is_terminating(pod: Document) -> bool:
    return not has_ended(pod) and is_deleted(pod)


def is_tracked(pod: Document) -> bool:
    """Tell whether the Job controller has yet to count the pod."""
    return _TRACKING in pod["metadata"].get("finalizers", [])


def restarts(pod: Document) -> int:
    return sum(container["restartCount"] for container in pod["status"].get("containerStatuses", []))


def is_settled(job: Document, pods: Sequence[Document]) -> bool:
    """Tell whether Kubernetes has reacted to all that has happened, and now waits for the kubelet or the user."""
    if is_deleted(job):
        return all(is_deleted(pod) and not is_tracked(pod) for pod in pods)
    spec, status = job["spec"], job.get("status", {})
    active, terminating = sum(map(is_active, pods)), sum(map(is_terminating, pods))
    if is_decided(job):
        return not active and not any(map(is_tracked, pods)) and (is_finished(job) or terminating > 0)
    awaits_terminating = spec.get("podReplacementPolicy") == "Failed"  # the default with a podFailurePolicy
    if any(is_tracked(pod) and (has_ended(pod) or (is_deleted(pod) and not awaits_terminating)) for pod in pods):
        return False
    if any(status.get("uncountedTerminatedPods", {}).values()) or status.get("active", 0) != active:
        return False
    if sum(restarts(pod) for pod in pods if not has_ended(pod)) >= max(1, spec["backoffLimit"]):
        return False
    if spec["suspend"] or "Suspended" in conditions(job):
        return spec["suspend"] and "Suspended" in conditions(job) and not active
    return "activeDeadlineSeconds" not in spec and (active > 0 or (awaits_terminating and terminating > 0))
