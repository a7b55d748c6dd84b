"""Sends the *pulse*: a regular note to Redis that the controller can reach it.

While Redis is unreachable, no sidecar can renew its pod's leases, and those could all expire although the pods still
work. The Redis Functions take a gap in the pulse for such an outage, and give the pods time to renew before their
permits go to others.

Each namespace in which sidecars renew permits has a pulse. Every replica sends it, so a change of the leader is no gap.
"""

import asyncio
import logging
from collections import Counter
from contextlib import suppress
from typing import TYPE_CHECKING, Final

from konductor_core.errors import KonductorError, Unavailable
from konductor_core.flows.maintenance import pulse
from konductor_core.pods.annotations import ENABLED_LABEL
from konductor_core.values.durations import MINUTE

if TYPE_CHECKING:
    from konductor_core.controller.datastore.store import RedisStore
    from konductor_core.controller.watches.cluster_cache import ClusterCache, Pod
    from konductor_core.values.identity import ObjectRef

__all__ = ["ControllerHeartbeat"]

log = logging.getLogger(__name__)

MAX_CONCURRENT_PULSES: Final = 16
"""The most namespaces whose calls are under way together."""
SECRET_DELAY_MS: Final = 3 * MINUTE
"""Time in ms within which a pod reads a changed Secret. Kubelets usually take up to two minutes."""


class ControllerHeartbeat:
    """Sends the pulse in each namespace where sidecars renew permits, and ends it when the last such pod has ended."""

    def __init__(self, cache: ClusterCache, store: RedisStore) -> None:
        self._cache = cache
        self._store = store
        self._pod_counts: Counter[str] = Counter()
        """For each namespace, the number of pods whose sidecars renew permits there."""
        self._namespaces_with_pulse: set[str] = set()
        """The namespaces in which Redis may have a pulse. It must be ended once they have no such pods."""
        self._has_new_namespace = asyncio.Event()
        """Set to send the first pulse of a namespace without waiting for the interval."""
        cache.pods.event_handlers.append(self._pod_changed)

    async def run(self) -> None:
        """Send the pulse until cancelled. The pulse then stays in Redis, for the next replica to continue."""
        # An earlier replica may have left a pulse in any namespace.
        self._namespaces_with_pulse |= self._cache.namespaces_in_use(ENABLED_LABEL)
        while True:
            self._has_new_namespace.clear()
            namespaces = sorted({*self._pod_counts, *self._namespaces_with_pulse})
            try:
                for first in range(0, len(namespaces), MAX_CONCURRENT_PULSES):
                    batch = namespaces[first : first + MAX_CONCURRENT_PULSES]
                    await asyncio.gather(*(self._send(namespace) for namespace in batch))
            except Unavailable as error:
                log.debug("cannot send the pulse: %s", error)
            with suppress(TimeoutError):
                async with asyncio.timeout(pulse.INTERVAL_S):
                    await self._has_new_namespace.wait()

    async def end_unneeded(self) -> None:
        """End the pulse now wherever no pod renews permits any more. Raises `Unavailable`."""
        for namespace in self._namespaces_with_pulse - self._pod_counts.keys():
            await self._send(namespace)

    async def await_move(self, namespace: str) -> None:
        """Have Redis keep a namespace's leases while its pods read a new address of Redis from their Secret.

        This does not wait for the pods. Raises `Unavailable`.
        """
        await self.send_now(namespace, SECRET_DELAY_MS)

    async def send_now(self, namespace: str, moving_ms: int = 0) -> None:
        """Send the pulse of a namespace, if pods renew permits there. Raises `Unavailable`."""
        if namespace in self._pod_counts:
            self._namespaces_with_pulse.add(namespace)
            await self._store.run(pulse.note(namespace, moving_ms))

    async def _send(self, namespace: str) -> None:
        """Send the pulse of a namespace, or end the pulse if no pod renews permits there any more."""
        try:
            if namespace in self._pod_counts:
                await self.send_now(namespace)
            else:
                await self._store.run(pulse.stop(namespace))
                self._namespaces_with_pulse.discard(namespace)
        except Unavailable:
            raise
        except KonductorError as error:
            log.debug("%s: cannot send the pulse: %s", namespace, error)

    def _pod_changed(self, _ref: ObjectRef, before: Pod | None, after: Pod | None) -> None:
        """Keep `_pod_counts` up to date, and wake `run` for the first pod of a namespace."""
        old_namespaces, new_namespaces = _renewing_namespaces(before), _renewing_namespaces(after)
        if old_namespaces == new_namespaces:
            return
        if new_namespaces - self._pod_counts.keys():
            self._has_new_namespace.set()
        self._pod_counts.update(new_namespaces)
        self._pod_counts -= Counter(old_namespaces)


def _renewing_namespaces(pod: Pod | None) -> set[str]:
    """Return the namespaces in which a pod's sidecar may renew permits; none if the pod has ended."""
    if pod is None or pod.is_over:
        return set()
    if pod.requested.api:
        return {pod.lock_namespace, pod.key.namespace}  # its onces are always in its own namespace
    # A pod that `is_bound` has no sidecar, and its leases have no TTL.
    return {pod.lock_namespace} if pod.requested.acquires and not pod.is_bound else set()
