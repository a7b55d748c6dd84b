"""The state of a pod's containers, as its kubelet reports it: whether they run, and why one cannot start."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final, NamedTuple

from konductor_core.pods.annotations import KEEPER

if TYPE_CHECKING:
    from collections.abc import Mapping

    from konductor_core.values.kube_objects import KubePod

__all__ = ["Containers"]

UNDER_WAY: Final = frozenset({"", "ContainerCreating", "PodInitializing"})
"""Reasons of a waiting container for which the kubelet is at work, as in a slow pull. Any other one is a failure."""
LONGEST_MESSAGE: Final = 200
_SANDBOX: Final = "PodReadyToStartContainers"


class Containers(NamedTuple):
    """The app is the pod's own containers, without its init containers.

    The pod `has_sandbox` once its volumes and its network are set up. Until every container of the app `has_started`,
    `stuck` is the container that fails to start, if one does, and `reason` says why.
    """

    is_initialized: bool = False
    has_sandbox: bool = False
    has_started: bool = False
    app_runs: bool = False
    keeper_runs: bool = False
    keeper_has_restarted: bool = False
    stuck: str = ""
    reason: str = ""

    @classmethod
    def of(cls, pod: KubePod) -> Containers:
        """Return the state in the status of a pod."""
        init, own = pod.init_statuses, pod.app_statuses
        unstarted = [container for container in own if not _has_started(container)]
        has_begun = len(unstarted) < len(own)
        is_initialized = has_begun or pod.phase == "Running" or bool(pod.condition("Initialized"))
        keeper: Mapping[str, Any] = next((container for container in init if container.get("name") == KEEPER), {})
        containers = cls(
            is_initialized=is_initialized,
            has_sandbox=has_begun or any(map(_has_started, init)) or bool(pod.condition(_SANDBOX)),
            has_started=has_begun and not unstarted,
            app_runs=any(map(_runs, own)),
            keeper_runs=_runs(keeper),
            keeper_has_restarted=bool(keeper.get("restartCount")),
        )
        for container in unstarted if has_begun else (*init, *own):
            waiting = _state(container).get("waiting") or {}
            if waiting.get("reason", "") not in UNDER_WAY:
                why = ": ".join(filter(None, (waiting["reason"], waiting.get("message", "")[:LONGEST_MESSAGE])))
                return containers._replace(stuck=container["name"], reason=f"container {container['name']}: {why}")
        return containers


def _has_started(container: Mapping[str, Any]) -> bool:
    """Tell if the program of a container has ever run. One that the runtime cannot execute has not."""
    state = _state(container)
    if "waiting" in state and (last := (container.get("lastState") or {}).get("terminated")):
        return bool(last.get("reason") != "StartError")
    if (state.get("terminated") or {}).get("reason") == "StartError":
        return False
    return _runs(container) or "terminated" in state or bool(container.get("restartCount"))


def _state(container: Mapping[str, Any]) -> Mapping[str, Any]:
    return container.get("state") or {}


def _runs(container: Mapping[str, Any]) -> bool:
    return "running" in _state(container)
