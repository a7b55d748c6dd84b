"""Reads the crashes of a pod's containers from the pod's status. Does no I/O.

`restarted_crash` is for `koncli explain`. The `start-timeout` of a pod with `early-release: ready` depends on the other
two functions. A crash before the pod's first readiness starts the timeout. A container that runs postpones the pod's
deletion, because it may be in the middle of a migration.
"""

from typing import TYPE_CHECKING

from konductor_core.pods.plan import is_sidecar
from konductor_core.rules.arrivals.attempts import Exit
from konductor_core.values.kube_objects import KubePod, is_own_container, moment_ms
from konductor_core.values.origins import Crash
from konductor_core.values.shapes import mapping

if TYPE_CHECKING:
    from collections.abc import Sequence

__all__ = ["crash_before_readiness", "restarted_crash", "working_containers"]


def restarted_crash(pod: KubePod, main_containers: Sequence[str]) -> Crash | None:
    """Return the crash that says most about a pod in which the kubelet restarts containers, or None.

    Readiness does not matter: without a probe, a container is ready in each run between two crashes.
    """
    if pod.has_ended:
        return None
    sidecars = _sidecar_names(pod)
    crashes = []
    for status in (*pod.init_statuses, *pod.app_statuses):
        name = status["name"]
        state = mapping(status, "state")
        end = state.get("terminated") or mapping(status, "lastState").get("terminated")
        if not end or not status.get("restartCount") or is_own_container(name):
            continue
        is_app = status in pod.app_statuses
        must_keep_running = name in sidecars or (is_app and pod.spec.get("restartPolicy", "Always") == "Always")
        if not end["exitCode"] and not must_keep_running:
            continue
        runs_again = "running" in state
        is_left_out = is_app and bool(main_containers) and name not in main_containers
        crash = Crash(
            container=name,
            text=Exit(name, end["exitCode"], end.get("reason", "")).description,
            times=status["restartCount"] + (0 if runs_again else 1),
            at_ms=moment_ms(end.get("finishedAt")),
            runs_again=runs_again,
            is_of_helper=name in sidecars or is_left_out,
        )
        crashes.append(crash)
    return max(crashes, key=lambda crash: (not crash.is_of_helper, crash.times > 1, crash.at_ms), default=None)


def crash_before_readiness(pod: KubePod) -> str:
    """Describe a container that has crashed and is not ready. Return "" if no crash counts."""
    sidecars = _sidecar_names(pod)
    working = working_containers(pod)
    statuses = [*pod.app_statuses, *(status for status in pod.init_statuses if status["name"] in sidecars)]
    unready = [status for status in statuses if not status.get("ready")]
    for status in unready:
        # While another container is at work, the crash does not count: `web` may crash only because `migrate` has not
        # finished, and needs time for a retry after that.
        if working - {status["name"]}:
            continue
        present_end = mapping(status, "state").get("terminated")
        may_complete = status["name"] not in sidecars and pod.spec.get("restartPolicy", "Always") != "Always"
        if present_end and not present_end["exitCode"] and may_complete:  # a normal end, as in a Job's pod
            continue
        end = present_end or mapping(status, "lastState").get("terminated")
        if end:
            return Exit(status["name"], end["exitCode"], end.get("reason", "")).description
        if status.get("restartCount"):
            return f"container {status['name']} has restarted"
    return ""


def working_containers(pod: KubePod) -> set[str]:
    """Return the names of the ordinary init containers and unready app containers that run, also after a crash."""
    # A native sidecar runs for as long as its pod, so a running sidecar shows no progress.
    sidecars = _sidecar_names(pod)
    ordinary_init = [status for status in pod.init_statuses if status["name"] not in sidecars]
    unready_apps = [status for status in pod.app_statuses if not status.get("ready")]
    return {status["name"] for status in (*ordinary_init, *unready_apps) if "running" in mapping(status, "state")}


def _sidecar_names(pod: KubePod) -> set[str]:
    return {container["name"] for container in pod.init_containers if is_sidecar(container)}
