"""Reads what an upgrade can affect from the cluster, with a number of kubectl calls that does not grow with it."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final

from konductor_core.pods.annotations import COORDINATED_LABEL, ENABLED_LABEL
from konductor_core.values.identity import GROUP, Kind
from konductor_core.values.shapes import mapping
from konductor_webhook.server.configuration import ignored_namespaces

if TYPE_CHECKING:
    from koncli.cluster.connection import Cluster
    from konductor_core.values.shapes import Json

__all__ = ["Inventory", "read_inventory"]

_WORKLOADS: Final = "deployments.apps,statefulsets.apps,daemonsets.apps,cronjobs.batch,jobs.batch"
"""ReplicaSets are left out: most are old revisions, and the others are found by their pods."""
_KINDS: Final = (Kind.SEMAPHORE, Kind.MUTEX, Kind.ONCE, Kind.GATE, Kind.BARRIER)
_RESOURCES: Final = ",".join(f"{kind.plural}.{GROUP}" for kind in _KINDS)


@dataclass(slots=True)
class Inventory:
    """The objects of a cluster, as far as the user may list them."""

    system_namespace: str
    """The namespace of the controller."""
    namespaces: dict[str, Json] = field(default_factory=dict)
    """The metadata of each namespace, by its name."""
    workloads: list[Json] = field(default_factory=list)
    pods: list[Json] = field(default_factory=list)
    resources: list[Json] = field(default_factory=list)
    """Konductor's own resources."""
    gaps: list[str] = field(default_factory=list)
    """For each list that is incomplete, a sentence with kubectl's error."""

    def namespace(self, name: str) -> Json:
        """Return the metadata of a namespace. Without the right to list it, only its name is known."""
        return self.namespaces.get(name) or {"name": name, "labels": {"kubernetes.io/metadata.name": name}}

    def ignoring_labels(self, name: str) -> set[str]:
        """Return the labels of a namespace because of which the API server does not call the webhook for it."""
        labels = mapping(self.namespace(name), "labels")
        ignored = ignored_namespaces(self.system_namespace)
        return {label for label, values in ignored.items() if labels.get(label) in values}

    def refuses_annotations(self, name: str) -> bool:
        """Return whether a namespace is ignored although nobody has turned Konductor off in it."""
        labels = self.ignoring_labels(name)
        return bool(labels) and ENABLED_LABEL not in labels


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
    inventory.resources = list_everywhere("Konductor's resources", _RESOURCES)
    inventory.pods = list_everywhere("pods", "pods", f"--selector={COORDINATED_LABEL}")
    # The webhook has not labelled the pods of the namespaces that it ignores.
    for name in filter(inventory.refuses_annotations, inventory.namespaces):
        inventory.pods += list_in(name, "pods", "pods")
    return inventory
