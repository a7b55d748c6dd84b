"""A real control plane for benchmarks, that of KUBECONFIG, and clients that fill it with pods.

The controller and the webhook run as processes of this machine, and pods get no node: the cluster needs no kubelet.
"""

import asyncio
import contextlib
import os
import socket
from typing import TYPE_CHECKING, Any, Final
from urllib.parse import urlsplit

from konductor_core.controller.watches.access import configuration
from konductor_core.kube_client import Forbidden, KubernetesClient, ObjectMissing, rules
from konductor_core.kube_http import HttpKubernetesClient
from konductor_core.models import SPECS
from konductor_core.values.identity import ObjectRef
from tests.deploy.rendering import ROOT
from tests.e2e.cluster import SYSTEM, kubectl

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Awaitable, Callable, Mapping

__all__ = ["SYSTEM", "ControlPlane", "concurrently", "control_plane"]

PATIENCE: Final = 30.0
"""Seconds until a new namespace takes pods: it needs a ServiceAccount."""
RULES: Final = rules("create get delete", "Namespace", "Pod", *SPECS) | rules("patch", "Pod", part="status")


class ControlPlane:
    """The cluster of a kubeconfig. `address` is that of this machine as the API server sees it."""

    def __init__(self, kubeconfig: str, api: KubernetesClient, address: str) -> None:
        self.kubeconfig = kubeconfig
        self.api = api
        self.address = address

    async def create_pod(self, namespace: str, name: str, **metadata: Mapping[str, str]) -> str:
        """Create a pod that stays without a node, and return its uid."""
        container = {"name": "main", "image": "example.com/load:1", "command": ["load"]}
        spec = {"schedulerName": "none", "restartPolicy": "Never", "containers": [container]}
        body = await self.api.create(ObjectRef("Pod", namespace, name), {"spec": spec}, is_strict=False, **metadata)
        return str(body["metadata"]["uid"])

    async def change_pod(self, namespace: str, name: str, **status: Any) -> None:  # noqa: ANN401 - JSON
        """Change the status of a pod, as a kubelet does."""
        await self.api.patch(ObjectRef("Pod", namespace, name), {"status": status}, part="status")

    def cpu_seconds(self) -> float:
        """Return the CPU time that the API server has used."""
        metrics = kubectl("get", "--raw", "/metrics").splitlines()
        return next(float(line.split()[1]) for line in metrics if line.startswith("process_cpu_seconds_total "))

    @contextlib.asynccontextmanager
    async def namespaces(self, *names: str, labels: Mapping[str, str] | None = None) -> AsyncIterator[None]:
        """Create namespaces that take pods. At the end they are deleted, before anything else is measured."""
        try:
            for name in names:
                await self.api.create(ObjectRef("Namespace", "", name), {}, labels)
            for name in names:
                await self._until_it_takes_pods(name)
            yield
        finally:
            kubectl("delete", "namespace", "--ignore-not-found", "--timeout=300s", *names, check=False)

    async def _until_it_takes_pods(self, namespace: str) -> None:
        async with asyncio.timeout(PATIENCE):
            while True:
                with contextlib.suppress(Forbidden, ObjectMissing):
                    uid = await self.create_pod(namespace, "first")
                    await self.api.delete(ObjectRef("Pod", namespace, "first"), uid)
                    return
                await asyncio.sleep(0.1)


@contextlib.asynccontextmanager
async def control_plane() -> AsyncIterator[ControlPlane]:
    """Yield the cluster of KUBECONFIG with the kinds of Konductor, and remove these at the end."""
    kubeconfig = os.environ.get("KUBECONFIG", "")
    if not kubeconfig:
        raise SystemExit("this benchmark needs a cluster: set KUBECONFIG to that of one without Konductor")
    kubectl("wait", "--for=delete", f"namespace/{SYSTEM}", "--timeout=60s", check=False)  # that of a run before
    if kubectl("get", "namespace", SYSTEM, "--ignore-not-found", "-o", "name"):
        raise SystemExit(
            f"the cluster of {kubeconfig} has Konductor, which this benchmark would remove: choose one without"
        )
    settings = await configuration(kubeconfig)
    server = urlsplit(settings.host)
    with socket.create_connection((server.hostname or "", server.port or 443)) as link:
        address = str(link.getsockname()[0])
    crds = str(ROOT / "deploy/crds")
    kubectl("apply", "--server-side", "-f", crds)
    kubectl("wait", "--for=condition=Established", "-f", crds)
    try:
        async with HttpKubernetesClient(settings, "konductor-benchmark", RULES) as api:
            plane = ControlPlane(kubeconfig, api, address)
            async with plane.namespaces(SYSTEM):
                yield plane
    finally:
        kubectl("delete", "--wait=false", "-f", crds)


async def concurrently(count: int, work: Callable[[int], Awaitable[object]], at_once: int = 32) -> None:
    """Await `work(number)` for each number below `count`, some of them at one time."""
    numbers = iter(range(count))

    async def worker() -> None:
        for number in numbers:
            await work(number)

    async with asyncio.TaskGroup() as workers:
        for _ in range(at_once):
            workers.create_task(worker())
