"""Tells Redis every few seconds that it can be reached, in each namespace where pods acquire permits.

After a gap in this pulse, the functions give those pods time to renew before their permits go to others. Every replica
sends it, so that a change of the leader is no gap.
"""

from __future__ import annotations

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

INTERVAL: Final = 1.5
"""Seconds between two pulses. The functions take 5 s without one for an outage."""
AT_ONCE: Final = 16
"""Namespaces whose calls are under way together."""
SECRET_DELAY: Final = 3 * MINUTE
"""Time in ms within which a pod reads a changed Secret. Kubelets usually take up to two minutes."""


class ControllerHeartbeat:
    """Follows the pods of a cache."""

    def __init__(self, cache: ClusterCache, store: RedisStore) -> None:
        self._cache = cache
        self._store = store
        self._pod_counts: Counter[str] = Counter()
        self._started: set[str] = set()
        self._wanted = asyncio.Event()
        cache.pods.event_handlers.append(self._pod_changed)

    async def run(self) -> None:
        """Send the pulse until cancelled. It is left in Redis then, for the next replica."""
        self._started |= self._cache.namespaces_in_use(ENABLED_LABEL)  # an earlier replica may have left one
        while True:
            self._wanted.clear()
            namespaces = sorted({*self._pod_counts, *self._started})
            try:
                for first in range(0, len(namespaces), AT_ONCE):
                    await asyncio.gather(*map(self._send, namespaces[first : first + AT_ONCE]))
            except Unavailable as error:
                log.debug("cannot send the pulse: %s", error)
            with suppress(TimeoutError):
                async with asyncio.timeout(INTERVAL):
                    await self._wanted.wait()

    async def await_move(self, namespace: str) -> None:
        """Keep the leases of a namespace until its pods have read another address of Redis. Raises `Unavailable`."""
        if namespace in self._pod_counts:
            self._started.add(namespace)
            await self._store.run(pulse.note(namespace, SECRET_DELAY))

    async def _send(self, namespace: str) -> None:
        try:
            if namespace in self._pod_counts:
                self._started.add(namespace)
                await self._store.run(pulse.note(namespace))
            else:
                await self._store.run(pulse.stop(namespace))
                self._started.discard(namespace)
        except Unavailable:
            raise
        except KonductorError as error:
            log.debug("%s: cannot send the pulse: %s", namespace, error)

    def _pod_changed(self, _key: ObjectRef, before: Pod | None, after: Pod | None) -> None:
        former, present = _acquires_in(before), _acquires_in(after)
        if former == present:
            return
        if former:
            self._pod_counts -= Counter([former])
        if present:
            if present not in self._pod_counts:
                self._wanted.set()
            self._pod_counts[present] += 1


def _acquires_in(pod: Pod | None) -> str:
    """Return the namespace in which a pod's sidecar renews permits; empty for none, and once it has ended."""
    if pod is None or pod.ended or not pod.requested.acquires or pod.is_bound:
        return ""
    return pod.lock_namespace
