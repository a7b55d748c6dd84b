"""Reads the pods of scenarios."""

from datetime import datetime, timedelta
from typing import TYPE_CHECKING

from tests.e2e.scenarios.manifests import INIT_APP, JOB_UID, LOCKS_ITSELF

if TYPE_CHECKING:
    from tests.e2e.cluster import Document


def name(pod: Document) -> str:
    return pod["metadata"]["name"]


def submission_id(pod: Document) -> str:
    labels = pod["metadata"]["labels"]
    return labels.get("task") or labels[JOB_UID]


def app_state(pod: Document) -> Document:
    return (_status(pod, INIT_APP) or _status(pod, "main")).get("state", {})


def lacks_image(pod: Document) -> bool:
    return app_state(pod).get("waiting", {}).get("reason") == "ErrImageNeverPull"


def is_unschedulable(pod: Document) -> bool:
    return any(condition.get("reason") == "Unschedulable" for condition in pod["status"].get("conditions", []))


def is_ready(pod: Document) -> bool:
    return _status(pod, "main").get("ready", False)


def is_waiting(pod: Document) -> bool:
    """Tell whether Konductor holds the pod back, by a scheduling gate or an init container."""
    return bool(pod["spec"].get("schedulingGates")) or any(
        status["name"].startswith(("konductor-acquire", "konductor-wait")) and "running" in status["state"]
        for status in pod["status"].get("initContainerStatuses", [])
    )


def locks_itself(pod: Document) -> bool:
    return LOCKS_ITSELF in pod["metadata"]["labels"]


def is_being_stopped(pod: Document) -> bool:
    """Tell whether the pod is deleted, or has a deadline. The manifests of scenarios give none to a pod."""
    return "deletionTimestamp" in pod["metadata"] or "activeDeadlineSeconds" in pod["spec"]


def was_deleted_at_keeper_start(pod: Document) -> bool:
    return not is_granted(pod) and _was_deleted_at_start(pod, _status(pod, "konductor-keeper").get("state", {}))


def was_deleted_at_app_start(pod: Document) -> bool:
    return _was_deleted_at_start(pod, app_state(pod))


def _was_deleted_at_start(pod: Document, state: Document) -> bool:
    """Return whether a container runs, and had at most just started at the pod's deletion. Times are in seconds."""
    metadata, running = pod["metadata"], state.get("running")
    if not running or "deletionTimestamp" not in metadata:
        return False
    grace = timedelta(seconds=metadata["deletionGracePeriodSeconds"])
    deleted_at = datetime.fromisoformat(metadata["deletionTimestamp"]) - grace
    return datetime.fromisoformat(running["startedAt"]) >= deleted_at - timedelta(seconds=2)


def states(pod: Document) -> Document:
    statuses = pod["status"].get("initContainerStatuses", []) + pod["status"].get("containerStatuses", [])
    return {"deletion": pod["metadata"].get("deletionTimestamp")} | {each["name"]: each["state"] for each in statuses}


def is_granted(pod: Document) -> bool:
    """Tell whether the pod has got past all that its annotations ask for."""
    if locks_itself(pod):
        return bool(app_state(pod).keys() & {"running", "terminated"})
    annotations = pod["metadata"]["annotations"]
    if annotations.get("konductor.io/sidecar") == "false" or annotations.get("konductor.io/early-release") == "ready":
        return not pod["spec"].get("schedulingGates")
    return _status(pod, "konductor-acquire").get("state", {}).get("terminated", {}).get("exitCode") == 0


def refusal(pod: Document) -> Document | None:
    """Return the end of a container that Konductor has failed with one of koncli's exit codes."""
    # Guarantee "A pod without a sidecar starts only on a confirmed grant": "The rejected pod fails without being
    # scheduled."
    if pod["status"].get("reason") == "Superseded":
        return _status(pod, "main").get("state", {}).get("terminated")
    for status in pod["status"].get("initContainerStatuses", []):
        if status.get("name") == INIT_APP:
            continue
        for state in (status["state"], status.get("lastState", {})):
            if 0 < state.get("terminated", {}).get("exitCode", 0) < 128:
                return state["terminated"]
    return None


def is_superseded(pod: Document) -> bool:
    return (refusal(pod) or {}).get("exitCode") == 7


def named_in(entries: list[Document]) -> set[str]:
    """Return the pods of the holders or waiters of a status."""
    users = [user for entry in entries for user in (entry, *entry.get("members", ()), *entry.get("followers", ()))]
    return {user["pod"] for user in users if user.get("pod")}


def _status(pod: Document, container: str) -> Document:
    statuses = pod["status"].get("initContainerStatuses", []) + pod["status"].get("containerStatuses", [])
    return next((status for status in statuses if status["name"] == container), {})
