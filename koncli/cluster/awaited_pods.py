"""Adds what only the cluster knows of awaited Jobs, workloads and Services to a snapshot, with the user's own kubectl.

That is the pods behind them and, for one that does not exist, the other names of its kind.
"""

from __future__ import annotations

import time
from contextlib import suppress
from dataclasses import replace
from typing import TYPE_CHECKING, Final

from konductor_core.errors import InvalidInput
from konductor_core.explain.live.awaited_pods import targets_with_pods
from konductor_core.explain.live.misspellings import absent_targets
from konductor_core.rules.lifecycle.pod_problems import NamespacePods
from konductor_core.values.kube_objects import KubeObject
from konductor_core.values.names import check_namespace

if TYPE_CHECKING:
    from koncli.cluster.connection import Cluster
    from konductor_core.flows.reading.namespace_snapshots import NamespaceSnapshot
    from konductor_core.values.awaited_pods import AwaitedPod
    from konductor_core.values.identity import ObjectRef

__all__ = ["PodReader"]

NAMESPACES_READ: Final = 5
NAME_LISTS_READ: Final = 5
FRESH_FOR: Final = 10.0
"""Seconds for which `top` and the web UI use the same lists."""


class PodReader:
    """Reads only a cluster in which Redis was found. Any other cluster would show other pods of the same names."""

    def __init__(self, cluster: Cluster | None) -> None:
        self._cluster = cluster
        self._lists: dict[str, tuple[float, NamespacePods | None]] = {}
        self._names: dict[tuple[str, str], tuple[float, tuple[str, ...]]] = {}

    def add_pods(self, snapshot: NamespaceSnapshot) -> NamespaceSnapshot:
        """Return the snapshot with its `awaited_pods` and `cluster_names`, as far as the user may list them."""
        if self._cluster is None or not self._cluster.has_redis:
            return snapshot
        targets = sorted(targets_with_pods(snapshot), key=lambda target: target.namespace != snapshot.namespace)
        behind: dict[ObjectRef, tuple[AwaitedPod, ...]] = {}
        for namespace in [*dict.fromkeys(target.namespace for target in targets)][:NAMESPACES_READ]:
            with suppress(InvalidInput):  # any pod may have written that name to Redis
                if pods := self._pods_of(self._cluster, check_namespace(namespace)):
                    behind |= {target: pods.behind(target) for target in targets if target.namespace == namespace}
        names = {}
        scopes = dict.fromkeys((target.namespace, target.kind) for target in absent_targets(snapshot))
        for namespace, kind in [*scopes][:NAME_LISTS_READ]:
            with suppress(InvalidInput):
                names[namespace, kind] = self._names_of(self._cluster, check_namespace(namespace), kind)
        return replace(snapshot, awaited_pods=behind, cluster_names=names)

    def _names_of(self, cluster: Cluster, namespace: str, kind: str) -> tuple[str, ...]:
        scope = namespace, kind
        if scope not in self._names or time.monotonic() > self._names[scope][0] + FRESH_FOR:
            names = _read_names(cluster, namespace, kind)
            self._names[scope] = time.monotonic(), names
        return self._names[scope][1]

    def _pods_of(self, cluster: Cluster, namespace: str) -> NamespacePods | None:
        if namespace not in self._lists or time.monotonic() > self._lists[namespace][0] + FRESH_FOR:
            pods = _read(cluster, namespace)
            self._lists[namespace] = time.monotonic(), pods
        return self._lists[namespace][1]


def _read_names(cluster: Cluster, namespace: str, kind: str) -> tuple[str, ...]:
    """Return the names of one kind that a manifest can wait for. The Jobs of a CronJob have a new name each time."""
    resources = map(KubeObject, cluster.get(namespace, f"{kind.lower()}s").get("items", ()))
    return tuple(resource.name for resource in resources if resource.controller.get("kind") != "CronJob")


def _read(cluster: Cluster, namespace: str) -> NamespacePods | None:
    pods = cluster.get(namespace, "pods", "--field-selector=status.phase!=Succeeded")
    if not pods:  # refused, which is not the same as an empty list
        return None
    services = cluster.get(namespace, "services")
    events = cluster.get(namespace, "events", "--field-selector=type=Warning,involvedObject.kind=Pod")
    return NamespacePods(pods["items"], services.get("items", ()), events.get("items", ()))
