"""Objects that are waited for: since when, and since when without any progress. Derived from snapshots.

Progress is an arrival, a member that is done, a condition that is met, or a grant. The durations grow by themselves
between two snapshots, so that an idle Redis does not hide a wait.

Among pods with `early-release: ready`, progress is a holder that becomes ready. Konductor deletes broken holders, and
their replacements queue again, so their grants would hide that no pod ever starts.
"""

from __future__ import annotations

import time
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from konductor_core.explain.live.statuses import is_paused, resumes_by_itself
from konductor_core.models import BarrierStatus, GateStatus, OnceStatus, PermitStatus, WaitGroupStatus
from konductor_core.values.identity import Kind

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from konductor_core.models.objects import Status
    from konductor_core.values.identity import ObjectRef

__all__ = ["StallDetector"]

PATIENT: Final = frozenset({Kind.LEASE})
"""Kinds whose waiters stand by on purpose, until the holder ends."""


@dataclass(slots=True)
class _ObjectWaits:
    """The waits for one object, with moments of the clock. `progress` changes whenever the object makes some.

    `since` is the start of the oldest present wait. The stall may be older, because waiters replace each other.
    It `is_excused` while the waits are on purpose.
    """

    progress: tuple[object, ...]
    since: float
    stalled_since: float
    is_excused: bool
    awaits_readiness: bool


class StallDetector:
    """The waits of all objects. `note` must be called with every snapshot, also with those of keys.

    The waiters of the object `standby` stand by on purpose. `clock` returns seconds.
    """

    def __init__(self, standby: ObjectRef | None = None, clock: Callable[[], float] = time.monotonic) -> None:
        self._standby = standby
        self._clock = clock
        self._waits: dict[ObjectRef, _ObjectWaits] = {}
        self._undefined: dict[str, dict[ObjectRef, float]] = {}
        self._deadlocked: dict[str, set[ObjectRef]] = {}

    def note(self, key: ObjectRef, status: Status | None, *, awaits_readiness: bool = False) -> None:
        """Take over the waits of a snapshot, or forget those of an object that is gone.

        An object `awaits_readiness` if all its holders release when they are ready.
        """
        if status is None or not _waiting(status):
            self._waits.pop(key, None)
            return
        now, progress, before = self._clock(), _progress(status), self._waits.get(key)
        since = now - _age(status, _oldest(status))
        if before is None:
            stalled_since = max(since, now - _age(status, _last_progress(status)))
        elif before.progress == progress:
            stalled_since = before.stalled_since
            awaits_readiness |= before.awaits_readiness  # the holder's pod may be gone by now
        elif before.awaits_readiness and awaits_readiness:
            stalled_since = before.stalled_since
        else:
            stalled_since = now
        is_excused = self._is_excused(key, status, awaits_readiness=awaits_readiness)
        self._waits[key] = _ObjectWaits(progress, since, stalled_since, is_excused, awaits_readiness)

    def note_ready(self, key: ObjectRef) -> None:
        """Count it as progress that a holder of an object has become ready."""
        if key in self._waits:
            self._waits[key].stalled_since = self._clock()

    def note_undefined(self, namespace: str, waited: Mapping[ObjectRef, float]) -> None:
        """Take over the objects of a namespace that do not exist, and for how many seconds each was waited for."""
        now = self._clock()
        self._undefined[namespace] = {key: now - seconds for key, seconds in waited.items()}

    def note_deadlocks(self, namespace: str, locks: set[ObjectRef]) -> None:
        """Take over the locks whose waiters have the room that holds of a namespace need."""
        if locks:
            self._deadlocked[namespace] = locks
        else:
            self._deadlocked.pop(namespace, None)

    def deadlocked(self) -> list[ObjectRef]:
        """Return those locks for all namespaces."""
        return sorted({lock for locks in self._deadlocked.values() for lock in locks})

    def clear(self) -> None:
        """Forget all waits."""
        self._waits.clear()
        self._undefined.clear()
        self._deadlocked.clear()

    def waited(self, key: ObjectRef) -> float:
        """Return for how many seconds the oldest waiter of an object has waited; 0 if there is none."""
        found = self._waits.get(key)
        return 0.0 if found is None else max(0.0, self._clock() - found.since)

    def stalled(self) -> dict[ObjectRef, float]:
        """Return for how many seconds each object was waited for without progress, of a keyed one its worst key."""
        now = self._clock()
        found: dict[ObjectRef, float] = {}
        for key, wait in self._waits.items():
            if not wait.is_excused:
                seconds = max(0.0, now - wait.stalled_since)
                found[key.parent] = max(seconds, found.get(key.parent, 0.0))
        return found

    def undefined(self) -> dict[ObjectRef, float]:
        """Return for how many seconds each object was waited for that does not exist."""
        now = self._clock()
        return {key: max(0.0, now - since) for waits in self._undefined.values() for key, since in waits.items()}

    def namespaces(self, seconds: float) -> set[str]:
        """Return the namespaces where a request has waited for at least so long."""
        start = self._clock() - seconds
        return {key.namespace for key, wait in self._waits.items() if wait.since <= start and not self._is_standby(key)}

    def waited_for(self, namespace: str, seconds: float) -> list[ObjectRef]:
        """Return the objects of a namespace for which a request has waited for at least so long, and their keys."""
        start = self._clock() - seconds
        waits = [(key, wait.since) for key, wait in self._waits.items() if key.namespace == namespace]
        return [key for key, since in waits if since <= start and not self._is_standby(key)]

    def _is_excused(self, key: ObjectRef, status: Status, *, awaits_readiness: bool) -> bool:
        """Tell if a pause will end by itself, or if the waiters stand by and can take over."""
        if is_paused(status):
            return resumes_by_itself(status)
        return self._is_standby(key) and not awaits_readiness

    def _is_standby(self, key: ObjectRef) -> bool:
        """Tell if the waiters of an object stand by on purpose, to take over when its holder ends."""
        return key.kind in PATIENT or key == self._standby


def _waiting(status: Status) -> bool:
    return bool(getattr(status, "waiting", 0) or getattr(status, "listening", 0))


def _age(status: Status, moment_ms: int) -> float:
    """Return the seconds from a moment of the server's clock to the snapshot."""
    return (status.now_ms - moment_ms) / 1000


def _oldest(status: Status) -> int:
    """Return when the oldest wait began. Waiters without a name have no time: the snapshot's counts for them."""
    waiters = [*getattr(status, "waiters", ()), *getattr(status, "listeners", ())]
    return min((each.since_ms for each in waiters), default=status.now_ms)


def _last_progress(status: Status) -> int:
    """Return when an object last made progress, as far as its snapshot tells; else 0."""
    match status:
        case BarrierStatus():
            return max((each.at_ms for each in status.arrivals), default=0)
        case PermitStatus():
            return max((each.since_ms for each in status.holders), default=0)
        case _:
            return 0


def _progress(status: Status) -> tuple[object, ...]:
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
