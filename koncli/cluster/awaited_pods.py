"""Adds the pods behind awaited Jobs, workloads and Services to a snapshot, with the user's own kubectl."""

from __future__ import annotations

import time
from contextlib import suppress
from dataclasses import replace
from typing import TYPE_CHECKING, Final

from konductor_core.errors import InvalidInput
from konductor_core.explain.live.awaited_pods import targets_with_pods
from konductor_core.values.names import check_namespace
from konductor_core.work.lifecycle.troubles import NamespacePods

if TYPE_CHECKING:
    from koncli.cluster.connection import Cluster
    from konductor_core.flows.reading.scenes import NamespaceSnapshot
    from konductor_core.values.awaited_pods import AwaitedPod
    from konductor_core.values.identity import ObjectRef

__all__ = ["PodReader"]

NAMESPACES_READ: Final = 5
FRESH_FOR: Final = 10.0
"""Seconds for which `top` and the web UI use the same lists."""


class PodReader:
    """Reads only a cluster in which Redis was found. Any other cluster would show other pods of the same names."""

    def __init__(self, cluster: Cluster | None) -> None:
        self._cluster = cluster
        self._lists: dict[str, tuple[float, NamespacePods | None]] = {}

    def add_pods(self, snapshot: NamespaceSnapshot) -> NamespaceSnapshot:
        """Return the snapshot with its `awaited_pods`, as far as the user may list them."""
        if self._cluster is None or not self._cluster.has_redis:
            return snapshot
        targets = sorted(targets_with_pods(snapshot), key=lambda target: target.namespace != snapshot.namespace)
        behind: dict[ObjectRef, tuple[AwaitedPod, ...]] = {}
        for namespace in [*dict.fromkeys(target.namespace for target in targets)][:NAMESPACES_READ]:
            with suppress(InvalidInput):  # any pod may have written that name to Redis
                if pods := self._pods_of(self._cluster, check_namespace(namespace)):
                    behind |= {target: pods.behind(target) for target in targets if target.namespace == namespace}
        return replace(snapshot, awaited_pods=behind)

    def _pods_of(self, cluster: Cluster, namespace: str) -> NamespacePods | None:
        if namespace not in self._lists or time.monotonic() > self._lists[namespace][0] + FRESH_FOR:
            pods = _read(cluster, namespace)
            self._lists[namespace] = time.monotonic(), pods
        return self._lists[namespace][1]


def _read(cluster: Cluster, namespace: str) -> NamespacePods | None:
    pods = cluster.get(namespace, "pods", "--field-selector=status.phase!=Succeeded")
    if not pods:  # refused, which is not the same as an empty list
        return None
    services = cluster.get(namespace, "services")
    events = cluster.get(namespace, "events", "--field-selector=type=Warning,involvedObject.kind=Pod")
    return NamespacePods(pods["items"], services.get("items", ()), events.get("items", ()))
