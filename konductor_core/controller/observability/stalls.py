"""Tracks for how long each object has been waited for, and for how long without progress, for metrics and reports.

Progress is an arrival, a member that is done, a condition that is met, or a grant. A *stall* is the time of waiting
since the last progress. The durations grow with the clock between two snapshots, so that an idle Redis does not hide a
wait.

Among pods with `early-release: ready`, progress is a holder that becomes ready. Konductor deletes broken holders, and
their replacements queue again, so counting their grants would hide that no pod ever starts.

A new leader has seen no earlier snapshot. It counts a stall from when the oldest waiter joined the queue, or from the
last progress that the snapshot shows, such as the newest holder's grant, if that was later.

A *snapshot* (`status`) is the state of an object, as read from Redis. A *keyed* object has many independent copies, its
*keys*, each with snapshots of its own. An *arrival* is the counting of a pod at a barrier. An object's *epoch* changes
when it is reset or created again.
"""

import time
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from konductor_core.explain.live.statuses import is_paused, resumes_by_itself
from konductor_core.models import BarrierStatus, GateStatus, OnceStatus, PermitStatus, WaitGroupStatus
from konductor_core.values.identity import Kind

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Mapping

    from konductor_core.models.objects import Status
    from konductor_core.values.identity import ObjectRef

__all__ = ["StallDetector"]

PATIENT: Final = frozenset({Kind.LEASE})
"""Kinds whose waiters stand by on purpose, until the holder ends."""


@dataclass(slots=True)
class _ObjectWaits:
    """The present waits for one object. Times are seconds of the detector's clock."""

    progress: tuple[object, ...]
    """A value that changes whenever the object makes progress."""
    since: float
    """When the oldest present wait began."""
    stalled_since: float
    """When the stall began. That may be before `since`, because waiters replace each other."""
    is_excused: bool
    """True while the waits are on purpose, and so are no stall."""
    awaits_readiness: bool
    """True if all holders release when they become ready."""


class StallDetector:
    """Tracks the waits for all objects. `note` must be called with every snapshot, also with those of keys."""

    def __init__(self, standby: ObjectRef | None = None, clock: Callable[[], float] = time.monotonic) -> None:
        self._standby = standby
        """An object whose waiters stand by on purpose: the semaphore of the controller's leader election."""
        self._clock = clock
        """Returns seconds."""
        self._waits: dict[ObjectRef, _ObjectWaits] = {}
        self._undefined_since: dict[str, dict[ObjectRef, float]] = {}
        """By namespace, the awaited objects that do not exist, each with the time at which the wait began."""
        self._deadlocked: dict[str, set[ObjectRef]] = {}

    def note(self, ref: ObjectRef, status: Status | None, *, awaits_readiness: bool = False) -> None:
        """Record the waits in an object's snapshot. If `status` is None or has no waiters, forget the object.

        `awaits_readiness` is true if all holders of the object release when they become ready.
        """
        if status is None or not _has_waiters(status):
            self._waits.pop(ref, None)
            return
        now = self._clock()
        progress = _progress_counters(status)
        before = self._waits.get(ref)
        since = now - _age_seconds(status, _oldest_wait_start_ms(status))
        if before is None:
            stalled_since = max(since, now - _age_seconds(status, _last_progress_ms(status)))
        elif before.progress == progress:
            stalled_since = before.stalled_since
            awaits_readiness |= before.awaits_readiness  # the holder's pod may be gone by now
        elif before.awaits_readiness and awaits_readiness:
            stalled_since = before.stalled_since  # a grant is no progress here: see `note_ready`
        else:
            stalled_since = now
        is_excused = self._is_excused(ref, status, awaits_readiness=awaits_readiness)
        self._waits[ref] = _ObjectWaits(progress, since, stalled_since, is_excused, awaits_readiness)

    def note_ready(self, ref: ObjectRef) -> None:
        """Count it as progress that a holder of an object has become ready."""
        if ref in self._waits:
            self._waits[ref].stalled_since = self._clock()

    def note_undefined(self, namespace: str, waited: Mapping[ObjectRef, float]) -> None:
        """Record the awaited objects of a namespace that do not exist, each with the seconds that it was waited for."""
        now = self._clock()
        self._undefined_since[namespace] = {ref: now - seconds for ref, seconds in waited.items()}

    def keep_undefined(self, namespaces: Collection[str]) -> None:
        """Forget the waits for absent objects in all namespaces but these."""
        for namespace in self._undefined_since.keys() - namespaces:
            del self._undefined_since[namespace]

    def note_deadlocks(self, namespace: str, locks: set[ObjectRef]) -> None:
        """Record the locks whose waiters occupy the node or quota that a `hold-until` hold of the namespace needs."""
        if locks:
            self._deadlocked[namespace] = locks
        else:
            self._deadlocked.pop(namespace, None)

    def deadlocked(self) -> list[ObjectRef]:
        """Return the locks that `note_deadlocks` has recorded, for all namespaces."""
        return sorted({lock for locks in self._deadlocked.values() for lock in locks})

    def clear(self) -> None:
        """Forget all waits."""
        self._waits.clear()
        self._undefined_since.clear()
        self._deadlocked.clear()

    def waited(self, ref: ObjectRef) -> float:
        """Return for how many seconds the oldest waiter of an object has waited; 0 if there is none."""
        waits = self._waits.get(ref)
        return 0.0 if waits is None else max(0.0, self._clock() - waits.since)

    def stalled(self) -> dict[ObjectRef, float]:
        """Return for how many seconds each object has been stalled. For a keyed object, its worst key counts."""
        now = self._clock()
        stalled_seconds: dict[ObjectRef, float] = {}
        for ref, wait in self._waits.items():
            if not wait.is_excused:
                seconds = max(0.0, now - wait.stalled_since)
                stalled_seconds[ref.parent] = max(seconds, stalled_seconds.get(ref.parent, 0.0))
        return stalled_seconds

    def undefined(self) -> dict[ObjectRef, float]:
        """Return, for each awaited object that does not exist, for how many seconds it has been waited for."""
        now = self._clock()
        return {ref: max(0.0, now - since) for waits in self._undefined_since.values() for ref, since in waits.items()}

    def namespaces(self, seconds: float) -> set[str]:
        """Return the namespaces in which a request, other than a standby's, has waited for at least `seconds`."""
        start = self._clock() - seconds
        return {ref.namespace for ref, wait in self._waits.items() if wait.since <= start and not self._is_standby(ref)}

    def waited_for(self, namespace: str, seconds: float) -> list[ObjectRef]:
        """Return a namespace's objects and keys with a wait of at least `seconds`, other than a standby's."""
        start = self._clock() - seconds
        waits = [(ref, wait.since) for ref, wait in self._waits.items() if ref.namespace == namespace]
        return [ref for ref, since in waits if since <= start and not self._is_standby(ref)]

    def _is_excused(self, ref: ObjectRef, status: Status, *, awaits_readiness: bool) -> bool:
        """Return whether waits are on purpose: a pause will end by itself, or the waiters stand by to take over."""
        if is_paused(status):
            return resumes_by_itself(status)
        return self._is_standby(ref) and not awaits_readiness

    def _is_standby(self, ref: ObjectRef) -> bool:
        """Return whether the waiters of an object stand by on purpose, to take over when its holder ends."""
        return ref.kind in PATIENT or ref == self._standby


def _has_waiters(status: Status) -> bool:
    """Return whether anything waits for an object: a request, or a listener that only waits for its result."""
    return bool(getattr(status, "waiting", 0) or getattr(status, "listening", 0))


def _age_seconds(status: Status, moment_ms: int) -> float:
    """Return how many seconds before the snapshot a time of Redis' clock was."""
    return (status.now_ms - moment_ms) / 1000


def _oldest_wait_start_ms(status: Status) -> int:
    """Return when the oldest wait began. Waiters without a name have no start time, so the snapshot's time counts."""
    waiters = [*getattr(status, "waiters", ()), *getattr(status, "listeners", ())]
    return min((waiter.since_ms for waiter in waiters), default=status.now_ms)


def _last_progress_ms(status: Status) -> int:
    """Return the time of an object's last arrival or grant, as far as its snapshot shows it; else 0."""
    match status:
        case BarrierStatus():
            return max((arrival.at_ms for arrival in status.arrivals), default=0)
        case PermitStatus():
            return max((holder.since_ms for holder in status.holders), default=0)
        case _:
            return 0


def _progress_counters(status: Status) -> tuple[object, ...]:
    """Return a value that changes whenever the object makes progress."""
    match status:
        case BarrierStatus():
            return status.epoch, status.cycle, status.arrived
        case WaitGroupStatus():
            return status.epoch, status.round, status.added - status.counter
        case GateStatus():
            return status.epoch, status.met
        case OnceStatus():
            return status.epoch, status.counters.get("grants"), status.failures
        case PermitStatus():
            return status.epoch, status.counters.get("grants")
        case _:
            return (status.epoch,)
