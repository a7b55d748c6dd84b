"""Writes an Event about each gated pod that needs Redis, while Redis is unreachable.

Every replica does this, because the election needs Redis, and so no replica leads during an outage.

A *gated* pod is one that Konductor's scheduling gate keeps unscheduled.
"""

import asyncio
from collections import Counter
from typing import TYPE_CHECKING, Final

from konductor_core.controller.observability.clock import wall_clock_ms
from konductor_core.pods.annotations import SCHEDULING_GATE
from konductor_core.pods.plan import Plan
from konductor_core.values.durations import HOUR

if TYPE_CHECKING:
    from collections.abc import Callable

    from konductor_core.controller.observability.events import EventRecorder
    from konductor_core.controller.watches.cluster_cache import ClusterCache

__all__ = ["RedisOutageReporter"]

CHECK_INTERVAL_S: Final = 5.0
"""Seconds between two checks."""
MAX_EVENTS_PER_CHECK: Final = 50
"""The most Events that one check writes in one namespace."""


class RedisOutageReporter:
    """Tells users why their gated pods do not start. `is_down()` returns whether Redis is unreachable."""

    def __init__(self, cache: ClusterCache, recorder: EventRecorder, is_down: Callable[[], bool]) -> None:
        self._cache = cache
        self._recorder = recorder
        self._is_down = is_down
        self._reported_hours: dict[str, int] = {}
        """By UID, each pod's age in hours at its last Event. That is repeated hourly, as clusters keep it an hour."""

    async def run(self) -> None:
        """Check until cancelled."""
        while True:
            await asyncio.sleep(CHECK_INTERVAL_S)
            if self._is_down():
                await self._emit_events()
            else:
                self._reported_hours.clear()

    async def _emit_events(self) -> None:
        event_counts: Counter[str] = Counter()
        gated_pods = [pod for pod in self._cache.pods.items.values() if SCHEDULING_GATE in pod.gates and pod.is_active]
        for pod in gated_pods:
            hour = max(0, wall_clock_ms() - pod.created_ms) // HOUR
            if self._reported_hours.get(pod.uid) == hour or event_counts[pod.key.namespace] >= MAX_EVENTS_PER_CHECK:
                continue
            self._reported_hours[pod.uid] = hour
            if objects := Plan.of(pod.requested, is_gated=True).scheduling_gate.in_redis:
                event_counts[pod.key.namespace] += 1
                message = (
                    f"the controller cannot reach Redis, which the pod needs for {', '.join(objects)}; it waits on"
                )
                await self._recorder.emit(pod.key, pod.uid, "RedisUnavailable", message, identity=str(hour))
