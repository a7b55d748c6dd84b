"""The metric `konductor_held_seconds`: for each object, a histogram of how long its leases were held.

A short lease may begin and end between two snapshots, so the times come from the object's history of events in Redis.

A *snapshot* (`status`) is the state of an object, as read from Redis. A *keyed* object has many independent copies, its
*keys*, which share one histogram.
"""

from bisect import bisect_left
from contextlib import suppress
from dataclasses import dataclass, field
from itertools import accumulate
from typing import TYPE_CHECKING, Final

from prometheus_client.core import HistogramMetricFamily

from konductor_core.errors import Unreadable
from konductor_core.explain.past.leases import LeaseLog
from konductor_core.flows.protocol import objects
from konductor_core.flows.protocol.objects import keys_of
from konductor_core.flows.reading.lease_events import EVENTS_READ
from konductor_core.models import PermitStatus, SemaphoreStatus

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from konductor_core.flows.protocol.steps import Flow
    from konductor_core.models import Event, Status
    from konductor_core.values.identity import ObjectRef

__all__ = ["HoldTimeRecorder"]

BUCKET_BOUNDS_SECONDS: Final = (0.1, 1.0, 10.0, 30.0, 60.0, 300.0, 900.0, 1_800.0, 3_600.0, 7_200.0, 14_400.0, 43_200.0)
MAX_OPEN_LEASES: Final = 2_000
"""How many leases that have not ended yet are tracked for one object."""

_HELP: Final = (
    "Time from the grant of a lease to its end, for all keys of an object together. Each active replica counts from "
    "zero. Of an object with hundreds of leases between two reconciliations, this is a sample."
)


@dataclass(slots=True)
class _Histogram:
    """The hold times of one object, and how far its history has been read."""

    cursor: str
    """The stream ID after which the next read of the history starts."""
    state: tuple[str, int, int] | None = None
    """The object's epoch (which a reset changes), number of grants and number of holders at the last read. A change
    shows new events."""
    log: LeaseLog = field(default_factory=LeaseLog)
    """Replays the history, and has the leases that have begun and not yet ended."""
    counts: list[int] = field(default_factory=lambda: [0] * (len(BUCKET_BOUNDS_SECONDS) + 1))
    """The number of leases in each bucket, not cumulative. The last bucket has no upper bound."""
    total_ms: int = 0


class HoldTimeRecorder:
    """Counts the leases that end while this replica is active. Its predecessor has counted the earlier ones."""

    def __init__(self) -> None:
        self._histograms: dict[ObjectRef, _Histogram] = {}
        self._active_since_ms = 0
        """Redis' time at the first snapshot since this replica became active. 0 before that."""

    def follow(self, status: Status) -> Flow[None]:
        """Count the leases of an object that have ended since the last call. Raises `Unavailable`."""
        self._active_since_ms = self._active_since_ms or status.now_ms
        # Only permits are held, and a semaphore with a window counts starts instead.
        if not isinstance(status, PermitStatus) or (isinstance(status, SemaphoreStatus) and status.spec.window_ms):
            return
        is_keyed = status.spec.keyed
        grants = status.counters.get("grants", 0)
        if status.ref not in self._histograms:
            if not (is_keyed or grants or status.holders):
                return
            # A keyed object's status lists no holders, so only earlier events tell when they began.
            self._histograms[status.ref] = _Histogram("0" if is_keyed else str(self._active_since_ms - 1))
        histogram = self._histograms[status.ref]
        state = (status.epoch, grants, status.holders_total)
        if state == histogram.state and not is_keyed:
            return
        # Add the leases that began before the part of the history that has been read.
        for holder in status.holders:
            # `log.open` has the leases by key and holder. The key is empty for an object without keys.
            if ("", holder.holder) not in histogram.log.open:
                histogram.log.adopt("", holder)
        with suppress(Unreadable):  # a metric is no reason to report the object as broken
            events = yield from objects.events(keys_of(status.ref), EVENTS_READ, histogram.cursor, of_keys=is_keyed)
            self._count_ended_leases(histogram, events)
        histogram.state = state
        histogram.log.trim(MAX_OPEN_LEASES)

    def _count_ended_leases(self, histogram: _Histogram, events: Iterable[Event]) -> None:
        """Replay history events, and count each lease that they end, unless it ended before this replica was active."""
        for event in events:
            histogram.cursor = event.id
            for lease in histogram.log.play(event):
                is_over = (lease.key, lease.holder) not in histogram.log.open
                if is_over and lease.held_ms is not None and event.at_ms >= self._active_since_ms:
                    histogram.counts[bisect_left(BUCKET_BOUNDS_SECONDS, lease.held_ms / 1000)] += 1
                    histogram.total_ms += lease.held_ms

    def forget(self, ref: ObjectRef) -> None:
        """Remove the histogram of a deleted object."""
        self._histograms.pop(ref, None)

    def clear(self) -> None:
        """Remove all histograms, because another replica is active now."""
        self._histograms.clear()
        self._active_since_ms = 0

    def family(self, refs: Iterable[ObjectRef], labels: Sequence[str]) -> HistogramMetricFamily:
        """Return the histograms of these objects. `labels` are the names for kind, namespace and name."""
        family = HistogramMetricFamily("konductor_held_seconds", _HELP, labels=labels)
        upper_bounds = [str(bound) for bound in BUCKET_BOUNDS_SECONDS] + ["+Inf"]
        for ref in refs:
            if histogram := self._histograms.get(ref):
                buckets = list(zip(upper_bounds, accumulate(histogram.counts), strict=True))
                family.add_metric((str(ref.kind), ref.namespace, ref.name), buckets, histogram.total_ms / 1000)
        return family
