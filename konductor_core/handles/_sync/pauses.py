# Made from konductor_core/handles/_async/pauses.py by `make generate`: edit that file.
"""The methods of semaphores, leases and locks that pause their grants."""

from __future__ import annotations

from typing import TYPE_CHECKING

from konductor_core import flows
from konductor_core.errors import InvalidInput
from konductor_core.handles._sync.base import Handle
from konductor_core.values.durations import to_ms
from konductor_core.values.names import check_text
from konductor_core.values.slots import named_slots

if TYPE_CHECKING:
    from collections.abc import Sequence

    from konductor_core.flows.acquisition.pauses import Paused
    from konductor_core.values.durations import Duration

__all__ = ["Pausable"]


class Pausable(Handle):
    """An object whose grants can be paused: all keys of a keyed one, or the key of this handle."""

    def pause(
        self, duration: Duration | None = None, reason: str = "", *, slot: str | Sequence[str] | None = None
    ) -> Paused:
        """Grant nothing for a `duration`, or until `resume`. Holders go on, and waiters keep their order.

        With `slot`, a name or `lease.slots`, only those slots of a semaphore are paused. Digits are seconds, as in a
        Retry-After header. Of two pauses, the one that ends later counts. Raises `NotFound`, `InvalidInput`.
        """
        slots = named_slots(slot)
        if isinstance(duration, str) and duration.strip().isdecimal():
            duration = f"{duration.strip()}s"
        duration_ms = None if duration is None else to_ms(duration, what="duration")
        if duration_ms == 0:
            raise InvalidInput("a pause of 0s has no effect: give a longer duration, or none to pause until a resume")
        check_text(reason, "reason")
        return self._run(lambda keys: flows.pauses.pause(keys, duration_ms, self._actor, reason, slots))

    def resume(self, *, slot: str | Sequence[str] | None = None) -> Paused:
        """End the pause. Those of an object, of its keys and of its slots are independent. Raises `NotFound`."""
        slots = named_slots(slot)
        return self._run(lambda keys: flows.pauses.resume(keys, self._actor, slots))

    @property
    def _actor(self) -> str:
        """Who pauses or resumes, as Redis records it: a holder, a pod, or a user on a host."""
        return self._caller.signature(self._keys.namespace).removeprefix("by ")
