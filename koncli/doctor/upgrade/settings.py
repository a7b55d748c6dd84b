"""Finds the chart's settings that the new defaults affect, in the workloads that the chart has made. Does no I/O."""

from __future__ import annotations

from typing import TYPE_CHECKING

from koncli.doctor.upgrade.changes import Affected, Change
from konductor_core.pods.annotations import CONTROLLER, REDIS_SERVICE, WEBHOOK
from konductor_core.values.kube_objects import KubeObject, KubePod

if TYPE_CHECKING:
    from collections.abc import Iterator

    from koncli.doctor.upgrade.inventory import Inventory
    from konductor_webhook.injection.connection import ConnectSetting

__all__ = ["affected_settings", "installed_connect"]


def affected_settings(inventory: Inventory) -> Iterator[Affected]:
    """Yield each change that affects the installation's controller or Redis."""
    namespace = inventory.system_namespace
    redis = _installed(inventory, "StatefulSet", REDIS_SERVICE)
    if redis and redis.replicas == 1 and redis.spec.get("volumeClaimTemplates"):
        yield Affected(Change.APPENDFSYNC, namespace, f"statefulset/{REDIS_SERVICE}")

    variables = _variables(inventory, CONTROLLER)
    controller_id = f"deployment/{CONTROLLER}"
    script_rights = variables.get("KONDUCTOR_SCRIPT_RIGHTS", "keep")  # the chart's default
    if script_rights != "keep":
        yield Affected(Change.SCRIPT_RIGHTS, namespace, controller_id, f"scriptRights is {script_rights}")

    # The chart's own Redis never evicts, and has replicas only together with a number to wait for.
    has_external_redis = bool(variables) and REDIS_SERVICE not in variables.get("KONDUCTOR_REDIS_URL", "")
    if has_external_redis:
        yield Affected(Change.EVICTION, namespace, controller_id, "uses an external Redis")
        # The previous chart writes 0 also by default.
        if variables.get("KONDUCTOR_MIN_REPLICAS") == "0":
            yield Affected(Change.MIN_REPLICAS, namespace, controller_id, "minReplicas is 0, or not written")


def installed_connect(inventory: Inventory) -> ConnectSetting:
    """Return the chart value `webhook.connect` as it was before the upgrade: `detected`, or else the former default."""
    return "detected" if _variables(inventory, WEBHOOK).get("KONDUCTOR_CONNECT") == "detected" else "all"


def _installed(inventory: Inventory, kind: str, name: str) -> KubeObject | None:
    """Return a workload of the installation; None if it has none, or the user may not list it."""
    for body in inventory.workloads:
        workload = KubeObject(body)
        if (body["kind"], workload.namespace, workload.name) == (kind, inventory.system_namespace, name):
            return workload
    return None


def _variables(inventory: Inventory, deployment_name: str) -> dict[str, str]:
    """Return the variables of one of the installation's Deployments. One that comes from a Secret is empty."""
    deployment = _installed(inventory, "Deployment", deployment_name)
    containers = KubePod(deployment.spec["template"]).app_containers if deployment else []
    return {entry["name"]: entry.get("value", "") for container in containers for entry in container.get("env", ())}
