"""Sends the controller's *pulse* in a local run: a regular note to Redis that it can be reached.

After a gap in the pulse, Redis gives pods time to renew their locks. Without it, an outage of an external Redis that is
longer than a lock's TTL would cost a healthy pod its lock, and so get the pod stopped.
"""

import asyncio
from contextlib import suppress
from typing import TYPE_CHECKING

from konductor_core.errors import KonductorError
from konductor_core.flows.maintenance import pulse

if TYPE_CHECKING:
    from koncli.local.pipeline import LocalCluster
    from konductor_core import AsyncKonductor


class PulseLoop:
    """Sends the pulse in each namespace in which a pod of the run has asked for locks."""

    def __init__(self, k: AsyncKonductor, cluster: LocalCluster) -> None:
        self._k = k
        self._cluster = cluster
        self._namespaces: set[str] = set()
        self._sending = asyncio.Lock()
        self._is_over = False

    async def run(self) -> None:
        """Send the pulse until cancelled."""
        while True:
            async with self._sending:
                if not self._is_over:
                    await self._send()
            await asyncio.sleep(pulse.INTERVAL_S)

    async def _send(self) -> None:
        for pod in self._cluster.pods:
            requested = pod.spec.requested
            if requested.acquires or requested.api:
                self._namespaces.add(requested.acquire_namespace or pod.identity.namespace)
            if requested.api:  # its onces are always in its own namespace
                self._namespaces.add(pod.identity.namespace)
        for namespace in self._namespaces:
            with suppress(KonductorError):  # the pods report that Redis is away, or refuses them
                await self._k.driver.run(pulse.note(namespace))

    async def end(self) -> None:
        """End the pulse for good, so that its absence means no outage. A cluster's controller resumes its own."""
        async with self._sending:
            self._is_over = True
        with suppress(KonductorError):
            for namespace in self._namespaces:
                await self._k.driver.run(pulse.stop(namespace))
