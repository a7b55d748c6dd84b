"""Adds details from the cluster to a snapshot (a namespace's state, as read from Redis), with the user's own kubectl.

If a pod waits for the Job `migrate`, Redis does not show why that Job is stuck. So this module lists the pods behind
awaited Jobs, workloads and Services. For one that does not exist, it lists the other names of its kind, which may show
a misspelling.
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

MAX_NAMESPACES_READ: Final = 5
MAX_NAME_LISTS_READ: Final = 5
CACHE_SECONDS: Final = 10.0
"""Seconds for which `top` and the web UI use the same lists."""


class PodReader:
    """Lists and caches the pods and names that `add_pods` adds to a snapshot.

    It reads only a cluster in which Redis was found. Any other cluster would show other pods of the same names.
    """

    def __init__(self, cluster: Cluster | None) -> None:
        self._cluster = cluster
        self._pods: dict[str, tuple[float, NamespacePods | None]] = {}
        """Namespace → when it was listed, and its pods."""
        self._names: dict[tuple[str, str], tuple[float, tuple[str, ...]]] = {}
        """(namespace, kind) → when it was listed, and the names."""

    def add_pods(self, snapshot: NamespaceSnapshot) -> NamespaceSnapshot:
        """Return the snapshot with its `awaited_pods` and `cluster_names`, as far as the user may list them."""
        if self._cluster is None or not self._cluster.has_redis:
            return snapshot
        # The snapshot's own namespace comes first, so that the limit never cuts it off.
        targets = sorted(targets_with_pods(snapshot), key=lambda target: target.namespace != snapshot.namespace)
        pods_by_target: dict[ObjectRef, tuple[AwaitedPod, ...]] = {}
        for namespace in [*dict.fromkeys(target.namespace for target in targets)][:MAX_NAMESPACES_READ]:
            with suppress(InvalidInput):  # skip an invalid namespace name, which any pod could have written to Redis
                if pods := self._pods_of(self._cluster, check_namespace(namespace)):
                    pods_by_target |= {
                        target: pods.behind(target) for target in targets if target.namespace == namespace
                    }
        # For each awaited resource that does not exist, list the names of its kind in its namespace.
        names = {}
        scopes = dict.fromkeys((target.namespace, target.kind) for target in absent_targets(snapshot))
        for namespace, kind in [*scopes][:MAX_NAME_LISTS_READ]:
            with suppress(InvalidInput):
                names[namespace, kind] = self._names_of(self._cluster, check_namespace(namespace), kind)
        return replace(snapshot, awaited_pods=pods_by_target, cluster_names=names)

    def _names_of(self, cluster: Cluster, namespace: str, kind: str) -> tuple[str, ...]:
        """Return the result of `_read_names`, from the cache if that is recent enough."""
        scope = namespace, kind
        if scope in self._names:
            listed_at, names = self._names[scope]
            if time.monotonic() <= listed_at + CACHE_SECONDS:
                return names
        names = _read_names(cluster, namespace, kind)
        self._names[scope] = time.monotonic(), names
        return names

    def _pods_of(self, cluster: Cluster, namespace: str) -> NamespacePods | None:
        """Return the result of `_read_pods`, from the cache if that is recent enough."""
        if namespace in self._pods:
            listed_at, pods = self._pods[namespace]
            if time.monotonic() <= listed_at + CACHE_SECONDS:
                return pods
        pods = _read_pods(cluster, namespace)
        self._pods[namespace] = time.monotonic(), pods
        return pods


def _read_names(cluster: Cluster, namespace: str, kind: str) -> tuple[str, ...]:
    """Return the names of a kind's resources, except the Jobs of CronJobs: those have a new name each time."""
    resources = map(KubeObject, cluster.get(namespace, f"{kind.lower()}s").get("items", ()))
    return tuple(resource.name for resource in resources if resource.controller.get("kind") != "CronJob")


def _read_pods(cluster: Cluster, namespace: str) -> NamespacePods | None:
    """Return a namespace's pods that have not succeeded, with its Services and pod warnings; None if that fails."""
    pods = cluster.get(namespace, "pods", "--field-selector=status.phase!=Succeeded")
    if not pods:  # refused, which is not the same as an empty list
        return None
    services = cluster.get(namespace, "services")
    events = cluster.get(namespace, "events", "--field-selector=type=Warning,involvedObject.kind=Pod")
    return NamespacePods(pods["items"], services.get("items", ()), events.get("items", ()))
