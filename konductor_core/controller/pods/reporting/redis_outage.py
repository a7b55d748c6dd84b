"""Tells each unscheduled pod that needs Redis when Redis is away. Every replica does, because none leads then."""

import asyncio
from collections import Counter
from collections.abc import Callable
from typing import Final

from konductor_core.controller.observability.clock import wall_clock_ms
from konductor_core.controller.observability.events import EventRecorder
from konductor_core.controller.watches.cluster_cache import ClusterCache
from konductor_core.pods.annotations import SCHEDULING_GATE
from konductor_core.pods.plan import Plan
from konductor_core.values.durations import HOUR

__all__ = ["RedisOutageReporter"]

INTERVAL: Final = 5.0
"""Seconds between two checks."""
EVENTS_AT_ONCE: Final = 50
"""Events in one namespace for each check."""


class RedisOutageReporter:
    """`is_down` tells if Redis is away."""

    def __init__(self, cache: ClusterCache, recorder: EventRecorder, is_down: Callable[[], bool]) -> None:
        self._cache = cache
        self._recorder = recorder
        self._is_down = is_down
        self._told: dict[str, int] = {}
        """For each pod, by its uid, the hour of its age in which it was told. Clusters keep Events for an hour."""

    async def run(self) -> None:
        """Check until cancelled."""
        while True:
            await asyncio.sleep(INTERVAL)
            if self._is_down():
                await self._tell()
            else:
                self._told.clear()

    async def _tell(self) -> None:
        events: Counter[str] = Counter()
        for pod in [pod for pod in self._cache.pods.items.values() if SCHEDULING_GATE in pod.gates and pod.is_active]:
            hour = max(0, wall_clock_ms() - pod.created_ms) // HOUR
            if self._told.get(pod.uid) == hour or events[pod.key.namespace] >= EVENTS_AT_ONCE:
                continue
            self._told[pod.uid] = hour
            if needed := Plan.of(pod.requested, is_gated=True).scheduling_gate.in_redis:
                events[pod.key.namespace] += 1
                message = f"the controller cannot reach Redis, which the pod needs for {', '.join(needed)}; it waits on"
                await self._recorder.emit(pod.key, pod.uid, "RedisUnavailable", message, identity=str(hour))
