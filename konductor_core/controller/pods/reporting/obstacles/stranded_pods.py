"""Finds the pods that lack a working node, as obstacles for `koncli explain`.

There are two cases. A pod is on a node that is not ready, where Kubernetes can neither stop nor observe it. Or a pod
without a sidecar has its permits and fits on no node, and its lease looks like that of a pod at work.

Such a pod is *stranded*. A *guest* is a pod that acquires the locks of another namespace.
"""

from typing import TYPE_CHECKING, Final

from konductor_core.flows.reading.obstacles import UNREADY, Obstacle

if TYPE_CHECKING:
    from collections.abc import Callable

    from konductor_core.controller.watches.cluster_cache import ClusterCache, Pod
    from konductor_core.controller.watches.nodes import UnreadyNodes
    from konductor_core.values.identity import ObjectRef

__all__ = ["StrandedPodWatcher"]

_NO_NODE: Final = "no node fits; it is deleted after its schedule-timeout if it keeps others waiting"
"""The text for an unschedulable pod. It leaves out the scheduler's message, because all guests of a shared namespace
can read its obstacles.
"""


class StrandedPodWatcher:
    """Tracks the pods without a working node, and calls `on_news` with each namespace whose `check` may change."""

    def __init__(self, cache: ClusterCache, nodes: UnreadyNodes, on_news: Callable[[str], None]) -> None:
        self._cache = cache
        self._nodes = nodes
        self._on_news = on_news
        self._stranded: dict[ObjectRef, Pod] = {}
        cache.pods.event_handlers.append(self._pod_changed)
        nodes.event_handlers.append(self._node_changed)

    def check(self, namespace: str) -> list[Obstacle]:
        """Return an obstacle for each stranded pod that is in a namespace, or acquires there as a guest."""
        obstacles = []
        for pod in self._stranded.values():
            # `names` has the pod's name as a holder, for its own namespace and for that of its locks.
            if name := pod.names.get(namespace):
                text = f"{UNREADY}{pod.node}" if pod.node else _NO_NODE
                obstacles.append(Obstacle(name, text))
        return sorted(obstacles)

    def _lacks_node(self, pod: Pod) -> bool:
        """Return whether a pod's node is not ready, or the pod is unschedulable and has leases without a sidecar."""
        if pod.node:
            return pod.node in self._nodes
        return bool(pod.bound_leases and pod.unschedulable)

    def _node_changed(self, name: str, *_: object) -> None:
        for ref, pod in self._cache.pods.items.items():
            if pod.node == name:
                self._pod_changed(ref, None, pod)

    def _pod_changed(self, ref: ObjectRef, _before: Pod | None, after: Pod | None) -> None:
        stranded_pod = self._stranded.pop(ref, None)
        if after is not None and not after.ended and self._lacks_node(after):
            stranded_pod = after
            self._stranded[ref] = after
        if stranded_pod:  # the pod is stranded, or was until now
            for namespace in stranded_pod.names:
                self._on_news(namespace)
