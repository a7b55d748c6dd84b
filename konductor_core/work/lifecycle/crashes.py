"""The two facts on which the `start-timeout` of a pod with `early-release: ready` depends. Does no I/O.

A crash before the pod's first readiness starts the timeout. A container that runs postpones the pod's deletion,
because it may be in the middle of a migration.
"""

from konductor_core.pods.plan import is_sidecar
from konductor_core.values.kube_objects import KubePod
from konductor_core.values.shapes import mapping
from konductor_core.work.arrivals.attempts import Exit

__all__ = ["crash_before_readiness", "works_towards_readiness"]


def crash_before_readiness(pod: KubePod) -> str:
    """Describe a container that has crashed and is not ready. Return "" if there is none."""
    sidecars = _sidecar_names(pod)
    statuses = [*pod.app_statuses, *(status for status in pod.init_statuses if status["name"] in sidecars)]
    unready = [status for status in statuses if not status.get("ready")]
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


def works_towards_readiness(pod: KubePod) -> bool:
    """Return whether an ordinary init container or an unready app container runs, even if it has crashed before."""
    # A native sidecar runs for as long as its pod, so its run says nothing about progress.
    sidecars = _sidecar_names(pod)
    ordinary_init = [status for status in pod.init_statuses if status["name"] not in sidecars]
    unready_apps = [status for status in pod.app_statuses if not status.get("ready")]
    return any("running" in mapping(status, "state") for status in (*ordinary_init, *unready_apps))


def _sidecar_names(pod: KubePod) -> set[str]:
    return {container["name"] for container in pod.init_containers if is_sidecar(container)}
