"""The methods of semaphores, leases and locks that pause their grants."""

from __future__ import annotations

from typing import TYPE_CHECKING

from konductor_core import flows
from konductor_core.errors import InvalidInput
from konductor_core.handles._async.base import AsyncHandle
from konductor_core.values.durations import to_ms
from konductor_core.values.names import check_text

if TYPE_CHECKING:
    from konductor_core.flows.acquisition.pauses import Paused
    from konductor_core.values.durations import Duration

__all__ = ["AsyncPausable"]


class AsyncPausable(AsyncHandle):
    """An object whose grants can be paused: all keys of a keyed one, or the key of this handle."""

    async def pause(self, duration: Duration | None = None, reason: str = "") -> Paused:
        """Grant nothing for a `duration`, or until `resume`. Holders go on, and waiters keep their order.

        Of two pauses, the one that ends later counts. Raises `NotFound`, `InvalidInput`.
        """
        duration_ms = None if duration is None else to_ms(duration, what="duration")
        if duration_ms == 0:
            raise InvalidInput("a pause of 0s has no effect: give a longer duration, or none to pause until a resume")
        check_text(reason, "reason")
        return await self._run(lambda keys: flows.pauses.pause(keys, duration_ms, self._actor, reason))

    async def resume(self) -> Paused:
        """End the pause. Those of a keyed object and of its keys are independent. Raises `NotFound`."""
        return await self._run(lambda keys: flows.pauses.resume(keys, self._actor))

    @property
    def _actor(self) -> str:
        return self._caller.signature(self._keys.namespace).removeprefix("by ")
