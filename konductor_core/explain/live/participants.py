"""Matches holders and pods with the *participants* of barriers and wait groups: the Jobs or pods that these count.

The names differ: a barrier misses `load-2`, while the pod `load-2-x7k9q` is what waits for a mutex.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from konductor_core.values.guests import split_guest
from konductor_core.values.origins import Origins, arrival_at

if TYPE_CHECKING:
    from collections.abc import Iterable

    from konductor_core.models.barrier import BarrierStatus
    from konductor_core.models.objects import Named
    from konductor_core.values.identity import ObjectRef

__all__ = ["Absent", "counted_as"]


class Absent:
    """Decides which holders and pods may be among the arrivals that a barrier still misses."""

    def __init__(self, status: BarrierStatus, origins: Origins) -> None:
        self._origins = origins
        self._arrived = counted_as(status.ref, status.arrivals)
        known = counted_as(status.ref, status.missing)
        # If the barrier cannot name all missing arrivals, others may be missing too. The empty set stands for that.
        self._missing = known if len(status.missing) >= status.remaining else set[str]()

    def has(self, *names: str) -> bool:
        """Return whether the holder or pod with these names may be missing.

        A pod of another namespace arrives in its own, so it counts only if the barrier names it as missing.
        """
        known = self._origins.aliases(*names)
        is_guest = any(guest for guest, _ in map(split_guest, names))
        is_named_as_missing = not known.isdisjoint(self._missing)
        if (is_guest or self._missing) and not is_named_as_missing:
            return False
        return known.isdisjoint(self._arrived)


def counted_as(ref: ObjectRef, participants: Iterable[Named]) -> set[str]:
    """Return all names of an object's participants, in the forms that `Origins.aliases` returns for a pod."""
    return {name for who in participants for name in (who.id, who.shown, arrival_at(ref.id, who.id))}
