"""Extends the keeper's leases by those that the pod's containers acquire, renew and finish through the local API.

The *keeper* is the pod's sidecar. A *lease* is a granted lock or permit, and its *grant* is the copy that the keeper
saves for its own restart. A grant is `shown`, as files for the app, only if the pod's annotations asked for it.
"""

import asyncio
from contextlib import suppress
from functools import cached_property, partial
from typing import TYPE_CHECKING, Any, cast

from konductor_core.errors import KonductorError, LeaseLost, Unavailable
from konductor_sidecar._async.pod_leases import AsyncHeldLease, AsyncPodLeases
from konductor_sidecar.volume import HELD, LOST, RELEASED, UNKNOWN, as_grant, expiry_ms

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from konductor_core.handles._async.once import AsyncRun
    from konductor_core.handles.async_lease import AsyncLease
    from konductor_core.values.durations import Duration

__all__ = ["ApiPodLeases"]


class ApiPodLeases(AsyncPodLeases):
    """All leases of the pod: those of its annotations, and those acquired through the API."""

    @cached_property
    def _settling(self) -> asyncio.Lock:
        return asyncio.Lock()

    async def settle_losses(self) -> None:
        """Ask Redis about the leases in doubt, and report losses. The keeper's check and requests take turns."""
        async with self._settling:
            await super().settle_losses()

    async def settle_doubts(self, target: str) -> None:
        """Find out whether the pod still has its leases of `target` after an outage. Raises `Unavailable`."""

        def is_in_doubt() -> bool:
            return any((held.grant.object, held.state) == (target, UNKNOWN) for held in self.entries)

        if is_in_doubt():
            await self.settle_losses()
        if is_in_doubt():
            raise Unavailable(f"Redis has not said yet whether this pod still has {target}", hint="try again")

    async def acquire(
        self,
        target: str,
        permits: int,
        *,
        holder: str | None,
        renew: bool | None,
        **ask: Any,  # noqa: ANN401 - as the library takes them
    ) -> AsyncHeldLease:
        """Acquire permits of `target`, such as `semaphore/db`, for a container that calls the API.

        `renew` says whether the keeper renews the lease. If it is None, a new lease is renewed, and a lease that the
        holder already has keeps its setting. `ask` has further arguments for the library's `take`.
        """
        with suppress(Unavailable):  # the acquire itself waits for Redis
            await self.settle_doubts(target)
        existing = self.find(target, self.holder(target, holder))
        held = AsyncHeldLease(renewing=existing is None and renew is not False)
        note_lost = partial(self._note_lost, held) if existing is None else None
        lease = await self._handle(target).take(permits, holder=holder, renew=held.renewing, on_lost=note_lost, **ask)
        if existing is None:
            held.grant = as_grant(target, lease)._replace(shown=False)
            held.lease = lease
            self.entries.append(held)
        else:
            held = existing
            if renew and not held.lease._is_given_up:  # noqa: SLF001 - our own
                # The first request may have declined renewal. The renewal in `_update` starts the background task.
                held.renewing = held.lease._renewing = True  # noqa: SLF001 - our own
            await self._update(held, lease, ask.get("ttl"))
        self.save()
        self.wake()
        return held

    async def _update(self, held: AsyncHeldLease, repeated: AsyncLease, ttl: Duration | None) -> None:
        """Apply a holder's second request, which may change its permits. Raises `LeaseLost`.

        `held` is the lease of the first request, and `repeated` the one that Redis has returned for the second.
        """
        if repeated.token == held.grant.token:
            held.grant = as_grant(held.grant.object, repeated)._replace(shown=held.grant.shown)
        try:
            await self.renew(held, ttl)
        except LeaseLost:
            # The first lease had ended, so `repeated` is a new one. Release it, unless another request has got it too:
            # nothing would use it, and it would block others for a whole TTL.
            if self.find(held.grant.object, held.grant.holder) is None:
                with suppress(KonductorError):
                    await repeated.release()
            raise

    async def renew(self, held: AsyncHeldLease, ttl: Duration | None) -> None:
        """Renew a lease for a container. Raises `LeaseLost`."""
        try:
            await held.lease.renew(ttl)
        except LeaseLost:
            if held.lease._is_given_up:  # noqa: SLF001 - our own
                raise  # the pod's own release has overtaken this renewal
            # The library raises the loss only here, and stops renewing. So nothing else would notice the loss.
            if held.renewing:
                self._note_lost(held, held.lease)
            else:
                held.state = LOST
            raise
        else:
            # The old expiry may have passed while the reply was on its way. Redis has kept the lease all along.
            is_replaced = self.find(held.grant.object, held.grant.holder) is not None
            if held.state == LOST and not held.renewing and not is_replaced:
                held.state = HELD
        finally:
            if not held.renewing:
                self._save_expiry(held)

    def _save_expiry(self, held: AsyncHeldLease) -> None:
        """Store the expiry of a lease that its container renews. The next keeper knows the expiry only from that."""
        lease = held.lease
        held.grant = held.grant._replace(until_ms=expiry_ms(lease.expires_in), ttl_ms=lease.ttl_ms)
        self.save()

    def holder(self, target: str, name: str | None) -> str | None:
        """Return the name under which the object `target` lists the holder `name`; None if `name` is None."""
        return None if name is None else self._handle(target).holder_name(name)

    def find(self, target: str, holder: str | None) -> AsyncHeldLease | None:
        """Return the lease that a holder has on the object `target`, or None if it has none."""
        return next(
            (entry for entry in self.held if (entry.grant.object, entry.grant.holder) == (target, holder)), None
        )

    async def finish[T](self, held: AsyncHeldLease, end: Callable[[AsyncRun], Awaitable[T]]) -> T:
        """Complete or fail the run of a once by calling `end`, and forget its lease.

        Raises the errors of `end`. After an error the lease is no longer renewed, and the call can be repeated until
        the lease expires.
        """
        try:
            result = await end(cast("AsyncRun", held.lease))
        except KonductorError:
            held.renewing = False
            self._save_expiry(held)
            raise
        held.state = RELEASED
        self.entries.remove(held)
        self.save()
        return result
