"""Pods that lack a working node.

Kubernetes can neither stop nor observe a pod on a node that is not ready. A pod without a sidecar that fits on no node
keeps its permits, and its lease looks like that of a pod at work.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from konductor_core.flows.reading.obstacles import UNREADY, Obstacle

if TYPE_CHECKING:
    from collections.abc import Callable

    from konductor_core.controller.watches.cluster_cache import ClusterCache, Pod
    from konductor_core.controller.watches.nodes import UnreadyNodes
    from konductor_core.values.identity import ObjectRef

__all__ = ["StrandedPodWatcher"]

_NO_NODE: Final = "no node fits; it is deleted after its schedule-timeout if it keeps others waiting"
"""All guests read a host's obstacles, so this leaves out the scheduler's message."""


class StrandedPodWatcher:
    """Follows pods and nodes. `on_news` is called with each namespace in which `check` has a new result."""

    def __init__(self, cache: ClusterCache, nodes: UnreadyNodes, on_news: Callable[[str], None]) -> None:
        self._cache = cache
        self._nodes = nodes
        self._on_news = on_news
        self._stranded: dict[ObjectRef, Pod] = {}
        cache.pods.event_handlers.append(self._pod_changed)
        nodes.event_handlers.append(self._node_changed)

    def check(self, namespace: str) -> list[Obstacle]:
        """Return the pods of a namespace, and the guests that acquire there, as `explain` names them."""
        return sorted(
            Obstacle(name, f"{UNREADY}{pod.node}" if pod.node else _NO_NODE)
            for pod in self._stranded.values()
            if (name := pod.names.get(namespace))
        )

    def _lacks_node(self, pod: Pod) -> bool:
        if pod.node:
            return pod.node in self._nodes
        return bool(pod.bound_leases and pod.unschedulable)

    def _node_changed(self, name: str, *_: object) -> None:
        for key, pod in self._cache.pods.items.items():
            if pod.node == name:
                self._pod_changed(key, None, pod)

    def _pod_changed(self, key: ObjectRef, _before: Pod | None, after: Pod | None) -> None:
        known = self._stranded.pop(key, None)
        if after is not None and not after.ended and self._lacks_node(after):
            known = self._stranded[key] = after
        for namespace in known.names if known else ():
            self._on_news(namespace)
