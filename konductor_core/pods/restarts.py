"""Whether the kubelet restarts the containers of a pod."""

from __future__ import annotations

from typing import TYPE_CHECKING

from konductor_core.values.shapes import items

if TYPE_CHECKING:
    from konductor_core.values.shapes import Json

__all__ = ["may_restart"]


def may_restart(spec: Json) -> bool:
    """Tell if the kubelet may start a container of a pod's app again, by the pod's policy or by the container's own."""
    policy = spec.get("restartPolicy", "Always")
    return any(
        (container.get("restartPolicy") or policy) != "Never" or container.get("restartPolicyRules")
        for container in items(spec, "containers", "spec.") or [{}]
    )
