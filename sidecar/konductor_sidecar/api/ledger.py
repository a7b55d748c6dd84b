"""The pod's leases with those that its containers acquire through the API."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, Any, TypeVar, cast

from konductor_core.errors import KonductorError
from konductor_sidecar._async.ledger import AsyncHeld, AsyncLedger
from konductor_sidecar.volume import RELEASED, as_grant

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from konductor_core.handles._async.once import AsyncRun

__all__ = ["ApiLedger"]

T = TypeVar("T")


class ApiLedger(AsyncLedger):
    """All leases of the pod."""

    async def acquire(self, target: str, permits: int, *, holder: str | None, renew: bool, **ask: Any) -> AsyncHeld:  # noqa: ANN401 - as the library takes them
        """Acquire permits of `semaphore/x` for a container of the pod that calls the API."""
        known = self.find(target, self.holder(target, holder))
        held = AsyncHeld(renewing=renew and known is None)
        note_lost = partial(self._note_lost, held)
        lease = await self._handle(target).take(permits, holder=holder, renew=held.renewing, on_lost=note_lost, **ask)
        grant = as_grant(target, lease)._replace(shown=False)
        if known is None:
            held.grant, held.lease, known = grant, lease, held
            self.entries.append(held)
        else:  # the same holder keeps its lease, perhaps with another number of permits
            known.grant = grant._replace(shown=known.grant.shown)
            await known.lease.renew(ask.get("ttl"))
        self.save()
        self.wake()
        return known

    def holder(self, target: str, name: str | None) -> str | None:
        """Return the name under which `semaphore/x` lists a holder, if one is named."""
        return None if name is None else self._handle(target).holder_name(name)

    def find(self, target: str, holder: str | None) -> AsyncHeld | None:
        """Return the lease of a holder on `semaphore/x`, or None if it has none."""
        return next((each for each in self.held if (each.grant.object, each.grant.holder) == (target, holder)), None)

    async def finish(self, held: AsyncHeld, end: Callable[[AsyncRun], Awaitable[T]]) -> T:
        """Complete or fail the run of a once, and forget its lease.

        Raises the errors of `end`. The lease is not renewed after one, and the call can be repeated until it expires.
        """
        try:
            result = await end(cast("AsyncRun", held.lease))
        except KonductorError:
            held.renewing = False
            raise
        held.state = RELEASED
        self.entries.remove(held)
        self.save()
        return result
