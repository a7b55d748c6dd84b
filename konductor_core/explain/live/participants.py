"""Matches holders and pods with the *participants* of barriers and wait groups: the Jobs or pods that these count.

The names differ: a barrier misses `load-2`, while the pod `load-2-x7k9q` is what waits for a mutex.
"""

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
        self._ref = status.ref
        self._is_key_a_run = bool(status.key) and any(origin.run == status.key for origin in origins.pods.values())
        self._arrived = counted_as(status.ref, status.arrivals)
        known = counted_as(status.ref, status.missing)
        # If the barrier cannot name all missing arrivals, others may be missing too. The empty set stands for that.
        self._missing = known if len(status.missing) >= status.remaining else set[str]()

    def has(self, *names: str) -> bool:
        """Return whether the holder or pod with these names may be missing.

        A pod of another namespace arrives in its own, and a pod of another run at that run's key. So those count only
        if the barrier names them as missing.
        """
        known = self._origins.aliases(*names)
        arrives_elsewhere = any(split_guest(name)[0] or self._is_of_other_run(name) for name in names)
        is_named_as_missing = not known.isdisjoint(self._missing)
        if (arrives_elsewhere or self._missing) and not is_named_as_missing:
            return False
        return known.isdisjoint(self._arrived)

    def _is_of_other_run(self, name: str) -> bool:
        origin = self._origins.of(name)
        return self._is_key_a_run and origin.run not in {"", self._ref.key} and self._ref.id not in origin.arrives_at


def counted_as(ref: ObjectRef, participants: Iterable[Named]) -> set[str]:
    """Return all names of an object's participants, in the forms that `Origins.aliases` returns for a pod."""
    return {name for who in participants for name in (who.id, who.shown, arrival_at(ref.id, who.id))}
