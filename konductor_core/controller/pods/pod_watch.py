"""Watches of pods: of the whole cluster, the controller is only sent those that concern Konductor.

The API server selects them by the label that the webhook gives to each pod that it changes. Pods without it are those
that a release before the label has injected, and those that a user has connected to Redis. They are found by lists of
all pods, and watched in their namespaces until they end.
"""

from __future__ import annotations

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
UPGRADE: Final = frozenset({1, 10})
"""Minutes after the start at which all pods are listed again: a webhook without the label may have changed some."""
DAY: Final = 24 * 60
"""Minutes between further lists, for pods that users have connected."""


class PodWatcher:
    """Keeps the pods of a `ClusterCache` current. `synced` is set once it has all of them."""

    def __init__(self, cache: ClusterCache, api: KubernetesClient) -> None:
        self._cache = cache
        self._api = api
        self._labelled = Reflector(api, Scope("Pod", labels=COORDINATED_LABEL), cache.pods, Pod.of)
        self._others = NamespaceReflectors(
            api, cache.pods, {"Pod": Pod.of}, labels=f"!{COORDINATED_LABEL}", keep=_is_coordinated
        )
        self.synced = asyncio.Event()

    async def run(self) -> None:
        """Watch until cancelled."""
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._labelled.run())
            tasks.create_task(self._others.run())
            await self._labelled.synced.wait()
            for minute in itertools.count():
                if minute in UPGRADE or minute % DAY == 0:
                    await retry(self._find_others, "listing the pods of the cluster")
                else:
                    self._others.want("Pod", self._namespaces_of_others())
                await self._others.synced()
                self.synced.set()
                await asyncio.sleep(MINUTE)

    async def _find_others(self) -> None:
        """List all pods without the label, and watch the namespaces of those that concern Konductor."""
        scope = Scope("Pod", labels=f"!{COORDINATED_LABEL}")
        found, _ = await self._api.snapshot(scope, _namespace_if_coordinated)
        self._others.want("Pod", {*filter(None, found), *self._namespaces_of_others()})

    def _namespaces_of_others(self) -> set[str]:
        """Return the namespaces in which known pods without the label run."""
        return {pod.key.namespace for pod in self._cache.pods.items.values() if not pod.labelled and not pod.ended}


def _namespace_if_coordinated(body: Mapping[str, Any]) -> str:
    pod = Pod.of(body)
    return pod.key.namespace if _is_coordinated(pod) else ""


def _is_coordinated(pod: Pod) -> bool:
    """Tell if a pod has Konductor's annotations, or a connection to its Redis."""
    return bool(pod.annotations or pod.connected_ms)
