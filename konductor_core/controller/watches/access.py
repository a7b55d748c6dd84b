"""Access to the Kubernetes API: how the controller connects, and what RBAC must grant it."""

import os
from typing import TYPE_CHECKING, Final

from kubernetes.aio.client import Configuration
from kubernetes.aio.config import ConfigException, load_incluster_config, load_kube_config

from konductor_core.errors import InvalidInput, quoted
from konductor_core.kube_client import RbacRule, rules
from konductor_core.kube_http import HttpKubernetesClient
from konductor_core.models import SPECS
from konductor_core.pods.annotations import CONTROLLER

if TYPE_CHECKING:
    from collections.abc import Callable, Collection

    from konductor_core.values.api_kinds import ApiKind

__all__ = ["RULES", "configuration", "connect"]

RULES: Final = (
    rules("list watch", *SPECS, "Namespace", "Node", "Pod", "Job", "Deployment", "Secret")
    | rules("get create patch delete", *SPECS)
    | rules("patch", *SPECS, "Pod", part="status")
    | rules("get patch delete", "Pod")
    | rules("get", "Job", "Deployment")
    | rules("get list", "CronJob", "ReplicaSet", "ControllerRevision")
    | rules("get list watch create patch delete", "WaitRecord")  # some clusters ask for `delete` to change an owner
    | rules("get list watch", "StatefulSet", "DaemonSet", "Service")
    | rules("list watch", "EndpointSlice")
    | rules("get create patch", "Secret", "NetworkPolicy")
    | rules("list watch delete", "ConfigMap")
    | rules("create list watch", "Event")
)
"""The RBAC rights that the controller needs: every call that it and its watches make."""


async def configuration(kubeconfig: str = "", context: str = "") -> Configuration:
    """Return the connection settings: of the ServiceAccount in a cluster, else of a kubeconfig. Raises `InvalidInput`.

    `kubeconfig` may name several files, separated as in KUBECONFIG.
    """
    paths = kubeconfig.split(os.pathsep)
    if kubeconfig and not any(map(os.path.exists, paths)):
        raise InvalidInput(f"kubeconfig {quoted(kubeconfig)} does not exist: name the file of a cluster")
    api_configuration = Configuration()
    try:
        if not kubeconfig and os.environ.get("KUBERNETES_SERVICE_HOST"):
            load_incluster_config(client_configuration=api_configuration)
        else:
            await load_kube_config(kubeconfig or None, context or None, api_configuration, persist_config=False)
    except (ConfigException, OSError) as error:
        hint = "run it in a cluster, or give --kubeconfig"
        raise InvalidInput(f"the Kubernetes API is not configured: {error}", hint=hint) from None
    return api_configuration


def connect(
    settings: Configuration,
    observe: Callable[[RbacRule, int], None] | None = None,
    gate_kinds: Collection[ApiKind] = (),
) -> HttpKubernetesClient:
    """Return an API client with the controller's `RULES`, and the right to read `gate_kinds`.

    `observe` is called after each request, with the RBAC rule that the request uses and the HTTP status.
    """
    gate_rules = rules("get list watch", *(str(kind) for kind in gate_kinds))
    return HttpKubernetesClient(settings, CONTROLLER, RULES | gate_rules, observe=observe)
