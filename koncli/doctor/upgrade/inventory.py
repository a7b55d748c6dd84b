"""Reads what an upgrade can affect from the cluster, with a number of kubectl calls that does not grow with it."""

from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final

from konductor_core.pods.annotations import COORDINATED_LABEL
from konductor_core.values.shapes import mapping
from konductor_webhook.server.configuration import ignored_namespaces

if TYPE_CHECKING:
    from koncli.cluster.connection import Cluster
    from konductor_core.values.shapes import Json

__all__ = ["Inventory", "read_inventory"]

_WORKLOADS: Final = "deployments.apps,statefulsets.apps,daemonsets.apps,cronjobs.batch,jobs.batch"
"""ReplicaSets are left out: most are old revisions, and the others are found by their pods."""


@dataclass(slots=True)
class Inventory:
    """The objects of a cluster, as far as the user may list them."""

    system_namespace: str
    """The namespace of the controller."""
    namespaces: dict[str, Json] = field(default_factory=dict)
    """The metadata of each namespace, by its name."""
    workloads: list[Json] = field(default_factory=list)
    pods: list[Json] = field(default_factory=list)
    gaps: list[str] = field(default_factory=list)
    """For each list that is incomplete, a sentence with kubectl's error."""

    def is_ignored(self, namespace: str) -> bool:
        """Return whether the API server does not call the webhook for a namespace, because of its labels."""
        # Without the right to list the namespace, only the label with its name is known.
        labels = mapping(self.namespaces.get(namespace, {}), "labels") or {"kubernetes.io/metadata.name": namespace}
        return any(labels.get(label) in values for label, values in ignored_namespaces(self.system_namespace).items())


def read_inventory(cluster: Cluster, system_namespace: str, own_namespace: str) -> Inventory:
    """List the objects of all namespaces. What the user may not list in all of them is listed in `own_namespace`."""
    inventory = Inventory(system_namespace)

    def list_in(namespace: str, what: str, *query: str) -> list[Json]:
        bodies, error = cluster.get_all(*query, f"--namespace={namespace}" if namespace else "--all-namespaces")
        if error:
            inventory.gaps.append(f"{what} of {f'namespace {namespace}' if namespace else 'the cluster'}: {error}")
        return bodies

    def list_everywhere(what: str, *query: str) -> list[Json]:
        gap_count = len(inventory.gaps)
        bodies = list_in("", what, *query)
        if len(inventory.gaps) == gap_count:
            return bodies
        elsewhere = [body for body in bodies if body["metadata"]["namespace"] != own_namespace]
        return [*elsewhere, *list_in(own_namespace, what, *query)]

    for body in list_in("", "namespaces", "namespaces"):
        inventory.namespaces[body["metadata"]["name"]] = body["metadata"]
    inventory.workloads = list_everywhere("workloads", _WORKLOADS)
    inventory.pods = list_everywhere("pods", "pods", f"--selector={COORDINATED_LABEL}")
    return inventory
