"""Watches which nodes are not ready. The status of a pod on such a node may be stale: its kubelet cannot report."""

from typing import TYPE_CHECKING, Any, NamedTuple

from konductor_core.controller.watches.cluster_cache import Table
from konductor_core.controller.watches.reflector import Reflector
from konductor_core.kube_client import Scope
from konductor_core.values.kube_objects import KubeObject

if TYPE_CHECKING:
    from collections.abc import Mapping

    from konductor_core.kube_client import KubernetesClient

__all__ = ["UnreadyNodes"]


class _Node(NamedTuple):
    key: str
    is_ready: bool

    @classmethod
    def of(cls, body: Mapping[str, Any]) -> _Node:
        node = KubeObject(body)
        # A node that has not reported yet counts as ready.
        is_ready = all(condition["status"] == "True" for condition in node.conditions if condition["type"] == "Ready")
        return cls(node.metadata["name"], is_ready)


class UnreadyNodes(Table[str, _Node]):
    """The nodes that are not ready, by name. The table is empty unless `run` is running."""

    def __init__(self, api: KubernetesClient) -> None:
        super().__init__()
        self._api = api

    def __contains__(self, name: str) -> bool:
        return name in self.items

    async def run(self) -> None:
        """Watch until cancelled."""
        reflector = Reflector(self._api, Scope("Node"), self, _Node.of, keep=lambda node: not node.is_ready)
        try:
            await reflector.run()
        finally:
            reflector.forget()
