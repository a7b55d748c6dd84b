"""Watches the pods that concern Konductor, so that the controller is not sent every pod of the cluster.

The webhook labels each pod that it changes, and one cluster-wide watch selects by that label. Two kinds of pod concern
Konductor without the label: those that have only its annotations (stored format 1), and those that a user has connected
to Redis by hand. To find them, the controller lists all unlabelled pods at its start and once a day. It then watches
their namespaces until they end.
"""

import asyncio
import itertools
from typing import TYPE_CHECKING, Final

from konductor_core.controller.objects.sweep import retry
from konductor_core.controller.watches.cluster_cache import Pod
from konductor_core.controller.watches.reflector import NamespaceReflectors, Reflector
from konductor_core.kube_client import Scope
from konductor_core.pods.annotations import COORDINATED_LABEL

if TYPE_CHECKING:
    from collections.abc import Mapping
    from typing import Any

    from konductor_core.controller.watches.cluster_cache import ClusterCache
    from konductor_core.kube_client import KubernetesClient

__all__ = ["PodWatcher"]

MINUTE: Final = 60.0
"""One minute, in seconds."""
DAY: Final = 24 * 60
"""Minutes between two lists of unlabelled pods, which find pods that users have connected to Redis."""


class PodWatcher:
    """Keeps the pods of a `ClusterCache` up to date."""

    def __init__(self, cache: ClusterCache, api: KubernetesClient) -> None:
        self._cache = cache
        self._api = api
        self._labelled = Reflector(api, Scope("Pod", labels=COORDINATED_LABEL), cache.pods, Pod.of)
        self._unlabelled = NamespaceReflectors(
            api, cache.pods, {"Pod": Pod.of}, labels=f"!{COORDINATED_LABEL}", keep=_is_coordinated
        )
        self.synced = asyncio.Event()
        """Set once the cache has all pods that concern Konductor."""

    async def run(self) -> None:
        """Watch until cancelled."""
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._labelled.run())
            tasks.create_task(self._unlabelled.run())
            await self._labelled.synced.wait()
            for minute in itertools.count():
                if minute % DAY == 0:
                    await retry(self._find_unlabelled, "listing the pods of the cluster")
                else:
                    self._unlabelled.want("Pod", self._namespaces_with_unlabelled_pods())
                await self._unlabelled.synced()
                self.synced.set()
                await asyncio.sleep(MINUTE)

    async def _find_unlabelled(self) -> None:
        """List all pods without the label, and watch the namespaces of those that concern Konductor."""
        scope = Scope("Pod", labels=f"!{COORDINATED_LABEL}")
        pod_namespaces, _ = await self._api.snapshot(scope, _namespace_if_coordinated)
        namespaces = {namespace for namespace in pod_namespaces if namespace}
        self._unlabelled.want("Pod", namespaces | self._namespaces_with_unlabelled_pods())

    def _namespaces_with_unlabelled_pods(self) -> set[str]:
        """Return the namespaces in which known pods without the label run."""
        return {pod.key.namespace for pod in self._cache.pods.items.values() if not pod.labelled and not pod.ended}


def _namespace_if_coordinated(body: Mapping[str, Any]) -> str:
    pod = Pod.of(body)
    return pod.key.namespace if _is_coordinated(pod) else ""


def _is_coordinated(pod: Pod) -> bool:
    """Return whether a pod has Konductor's annotations, or a connection to Konductor's Redis."""
    return bool(pod.annotations or pod.connected_ms)
