"""Whether crashes keep a pod from its first readiness, and so count towards its `start-timeout`. Pure."""

from konductor_core.pods.plan import is_sidecar
from konductor_core.values.kube_objects import KubePod
from konductor_core.values.shapes import Json, mapping
from konductor_core.work.arrivals.attempts import Exit

__all__ = ["crash_before_readiness"]


def crash_before_readiness(pod: KubePod) -> str:
    """Describe a container that has crashed and is not ready. Return nothing while the pod makes progress."""
    sidecars = {container["name"] for container in pod.init_containers if is_sidecar(container)}
    statuses = [*pod.app_statuses, *(status for status in pod.init_statuses if status["name"] in sidecars)]
    unready = [status for status in statuses if not status.get("ready")]
    # The other containers may crash only because this one has not migrated yet.
    if any(map(_is_in_first_run, unready)):
        return ""
    for status in unready:
        present_end = mapping(status, "state").get("terminated")
        may_complete = status["name"] not in sidecars and pod.spec.get("restartPolicy", "Always") != "Always"
        if present_end and not present_end["exitCode"] and may_complete:
            continue
        if end := present_end or mapping(status, "lastState").get("terminated"):
            return Exit(status["name"], end["exitCode"], end.get("reason", "")).description
        if status.get("restartCount"):
            return f"container {status['name']} has restarted"
    return ""


def _is_in_first_run(status: Json) -> bool:
    return "running" in mapping(status, "state") and not status.get("restartCount")
