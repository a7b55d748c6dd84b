"""Keeps the NetworkPolicy that lets only the namespaces that use Konductor connect to the bundled Redis.

Redis counts a connection before it asks for a password. Without a policy, any pod of the cluster could take all of its
connections.
"""

import asyncio
from typing import TYPE_CHECKING, Any, Final

from konductor_core.pods.annotations import CONTROLLER
from konductor_core.values.identity import ObjectRef

if TYPE_CHECKING:
    from collections.abc import Collection

    from konductor_core.kube_client import KubernetesClient

__all__ = ["RedisPolicy"]

CHECK_INTERVAL: Final = 60.0
"""Seconds after which an unchanged policy is compared again, in case it was edited or deleted."""


class RedisPolicy:
    """Writes the NetworkPolicy `name` in the controller's namespace `system`. With an empty name it writes nothing."""

    def __init__(self, api: KubernetesClient, system: str, name: str) -> None:
        self._api = api
        self._policy = ObjectRef("NetworkPolicy", system, name)
        self._using: frozenset[str] = frozenset()
        """The namespaces that use Konductor."""
        self._refused: frozenset[str] = frozenset()
        """The namespaces that are over their quota."""
        self._admitted: frozenset[str] = frozenset()
        """The namespaces that the policy had at the last check."""
        self._checked_at = float("-inf")

    async def admit(self, namespaces: Collection[str]) -> None:
        """Let the pods of these namespaces, and of no others, connect to Redis. Raises `ApiError`."""
        self._using = frozenset(namespaces)
        await self._write()

    async def refuse(self, namespaces: Collection[str]) -> None:
        """Keep the pods of these namespaces from connecting, although they use Konductor. Raises `ApiError`."""
        self._refused = frozenset(namespaces)
        if self._using:  # before the first `admit`, the policy would shut out every namespace
            await self._write()

    async def _write(self) -> None:
        now = asyncio.get_running_loop().time()
        admitted = self._using - self._refused
        is_current = self._admitted == admitted and now < self._checked_at + CHECK_INTERVAL
        if not self._policy.name or is_current:
            return
        spec = _spec(admitted)
        policy = await self._api.get(self._policy)
        if policy is None:
            labels = {"app.kubernetes.io/managed-by": CONTROLLER, "app.kubernetes.io/part-of": "konductor"}
            await self._api.create(self._policy, {"spec": spec}, labels)
        elif policy["spec"] != spec:
            await self._api.patch(self._policy, {"spec": spec}, version=policy["metadata"]["resourceVersion"])
        self._admitted = admitted
        self._checked_at = now


def _spec(namespaces: Collection[str]) -> dict[str, Any]:
    """Return the spec of a policy that admits only these namespaces."""
    listed = {"key": "kubernetes.io/metadata.name", "operator": "In", "values": sorted(namespaces)}
    peers = [{"namespaceSelector": {"matchExpressions": [listed]}}]
    redis = {"app.kubernetes.io/name": "konductor", "app.kubernetes.io/component": "redis"}
    ports = [{"port": name, "protocol": "TCP"} for name in ("redis", "redis-plain", "sentinel")]
    return {
        "podSelector": {"matchLabels": redis},
        "policyTypes": ["Ingress"],
        "ingress": [{"from": peers, "ports": ports}] if namespaces else [],
    }
