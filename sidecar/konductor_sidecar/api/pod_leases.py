"""Extends the keeper's leases by those that the pod's containers acquire, renew and finish through the local API.

The *keeper* is the pod's sidecar. A *lease* is a granted lock or permit, and its *grant* is the copy that the keeper
saves for its own restart. A grant is `shown`, as files for the app, only if the pod's annotations asked for it.

A lease from the API is usually *bound*: it has no TTL, so it outlasts a keeper that crashes or is cut off, and the
controller releases it when the pod has ended. Only `maxHold` gives such a lease an expiry.
"""

import asyncio
import os
from contextlib import suppress
from functools import cached_property, partial
from math import inf
from typing import TYPE_CHECKING, Any, cast

from konductor_core.errors import KonductorError, LeaseLost, Unavailable
from konductor_core.flows.acquisition.permits import Released
from konductor_core.flows.maintenance.installation import is_served
from konductor_core.handles.kept_lease import KeptLease
from konductor_core.values.durations import HEARTBEAT, to_ms
from konductor_core.values.process import owner
from konductor_sidecar._async.pod_leases import CALL_TIMEOUT, MIN_INTERVAL, AsyncHeldLease, AsyncPodLeases
from konductor_sidecar.async_limits import all_in_time, in_time
from konductor_sidecar.volume import HELD, LOST, RELEASED, UNKNOWN, Grant, as_grant, boot_ms, expiry_ms

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Sequence

    from konductor_core.flows.protocol.steps import Flow
    from konductor_core.handles._async.once import AsyncRun
    from konductor_core.handles.async_lease import AsyncLease
    from konductor_core.values.durations import Duration

__all__ = ["ApiPodLeases"]


class ApiPodLeases(AsyncPodLeases):
    """All leases of the pod: those of its annotations, and those acquired through the API."""

    _left_to_controller: Sequence[AsyncHeldLease] = ()
    """The leases that `stop` does not release."""

    @cached_property
    def _abandoned(self) -> set[AsyncHeldLease]:
        """The leases without a TTL that no container uses, and whose release Redis has yet to answer."""
        return set()

    @property
    def interval(self) -> float:
        """Seconds until the next `check`, which is also due when a bound lease expires."""
        seconds_left = [held.lease.expires_in for held in self.held if _is_bound(held.grant) and held.renewing]
        return min(super().interval, max(MIN_INTERVAL, min(seconds_left, default=inf)))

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
        ttl: Duration | None = None,
        **ask: Any,  # noqa: ANN401 - as the library takes them
    ) -> AsyncHeldLease:
        """Acquire permits of `target`, such as `semaphore/db`, for a container that calls the API.

        `renew` says whether the keeper renews the lease. If it is None, a new lease is renewed, and a lease that the
        holder already has keeps its setting. A renewed lease is bound unless the request has a `ttl` above 0. `ask` has
        further arguments for the library's `take`.
        """
        with suppress(Unavailable):  # the acquire itself waits for Redis
            await self.settle_doubts(target)
        await self._release_abandoned(target)
        existing = self.find(target, self.holder(target, holder))
        held = AsyncHeldLease(renewing=existing is None and renew is not False)
        note_lost = partial(self._note_lost, held) if existing is None else None
        # The object's default TTL would give a bound lease an expiry again.
        keeps_binding = ttl is None and existing and _is_bound(existing.grant) and not existing.lease.is_start
        lease = await self._handle(target).take(
            permits, 0 if keeps_binding else ttl, holder=holder, renew=held.renewing, on_lost=note_lost, **ask
        )
        concurrent = self.find(target, lease.holder)  # another request of the holder may have been faster
        if existing is None and concurrent and concurrent.grant.token == lease.token and not lease.is_start:
            KeptLease(lease).give_up()
            existing = concurrent
        if existing is None:
            held.grant = as_grant(target, lease)._replace(shown=False)
            held.lease = lease
            self.entries.append(held)
        else:
            held = existing
            if renew and not KeptLease(held.lease).is_given_up:
                # The first request may have declined renewal. The renewal in `_update` starts the background task.
                held.renewing = True
                KeptLease(held.lease).renew_in_background()
            await self._update(held, lease, ttl)
        self.save()  # before the binding, or a crash could leave an endless lease that no keeper knows
        self.wake()
        asks_for_expiry = ttl is not None and to_ms(ttl) > 0
        if held.renewing and not (asks_for_expiry or held.grant.shown or lease.is_start):
            await self._bind(held, lease, is_new=existing is None)
        if held in self._abandoned or held.state == RELEASED:
            raise LeaseLost(f"{target} was given up by another request of its holder", hint="acquire it again")
        return held

    async def _bind(self, held: AsyncHeldLease, granted: AsyncLease, *, is_new: bool) -> None:
        """Bind a lease to the pod, if the controller would free it. `granted` is what this request has got of Redis."""
        try:
            await KeptLease(held.lease).bind(owner(os.environ), granted, self._is_served(held))
        except BaseException as error:
            if is_new:  # Redis may have bound it, and the container will not learn that it has the lease
                KeptLease(held.lease).give_up_as_bound()
                self._abandoned.add(held)
                self.wake()
            elif isinstance(error, LeaseLost):
                self._note_lost(held, held.lease)
            raise
        finally:
            self._save_expiry(held)

    def _is_served(self, held: AsyncHeldLease) -> Flow[bool]:
        """Return whether the controller releases a lease when the pod has ended."""
        return is_served(os.environ, self.k.settings, self.client_for(held.grant.ref).namespace)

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
            # nothing would use it, and it would block others for a whole TTL, or until the pod ends.
            current = self.find(held.grant.object, held.grant.holder)
            if current is None or current.grant.token != repeated.token:
                with suppress(KonductorError):
                    await repeated.release()
            raise

    async def renew(self, held: AsyncHeldLease, ttl: Duration | None) -> None:
        """Renew a lease for a container. Raises `LeaseLost`."""
        if held in self._abandoned:
            raise LeaseLost(f"{held.grant.object} cannot be renewed after its release", hint="acquire it again")
        try:
            if not held.grant.shown and not held.lease.ttl_ms and ttl is None:
                await KeptLease(held.lease).renew_bound()
            else:
                await held.lease.renew(ttl)
        except LeaseLost:
            if KeptLease(held.lease).is_given_up:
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
            if not held.grant.shown:  # `check` stores the others, together with their files
                self._save_expiry(held)

    async def _renew(self, grant: Grant) -> AsyncLease:
        """Renew the lease of an earlier keeper. A bound lease stays bound."""
        if not _is_bound(grant):
            return await super()._renew(grant)
        lease = self._handle(grant.object).adopt(grant.holder, grant.token, grant.permits, ttl=0, expires_in=inf)
        await in_time(CALL_TIMEOUT, KeptLease(lease).renew_bound)
        return lease

    async def _check_without_expiry(self, held: AsyncHeldLease) -> None:
        """Release a lease without a TTL if it is abandoned. Else ask Redis about it, once in each `HEARTBEAT`."""
        with suppress(KonductorError, TimeoutError):  # a later check tries again
            if held.grant.shown:
                await super()._check_without_expiry(held)
            elif held in self._abandoned:
                await in_time(CALL_TIMEOUT, partial(self.release, held))
            elif held.has_expired:  # a minute after `maxHold`
                self._note_lost(held, held.lease)
            elif boot_ms() - held.checked_ms >= HEARTBEAT:
                held.checked_ms = boot_ms()
                await in_time(CALL_TIMEOUT, partial(self.renew, held, None))

    async def release(self, held: AsyncHeldLease) -> Released:
        """Release a lease. After `Unavailable`, the keeper goes on trying if no TTL would end the lease."""
        if held in self._left_to_controller:
            return Released.LEFT
        try:
            outcome = await super().release(held)
        except BaseException:
            if _is_bound(held.grant):
                self._abandoned.add(held)
            raise
        self._abandoned.discard(held)
        return outcome

    async def _release_abandoned(self, target: str) -> None:
        """Release the abandoned leases of an object, which would block a new request. Raises `Unavailable`."""
        for held in self.held:
            if held.grant.object == target and held in self._abandoned:
                await self.release(held)

    async def stop(self, seconds: float) -> None:
        """Release the leases within `seconds`, except the bound ones that the controller releases at the pod's end.

        SIGTERM does not prove that the containers have stopped: an init container may still run, and the kubelet
        restarts a keeper that someone else has signalled.
        """
        bound = [held for held in self.held if _is_bound(held.grant) and held not in self._abandoned]
        if bound:
            seconds /= 2
            answers = await all_in_time(seconds, [partial(self.k.driver.run, self._is_served(held)) for held in bound])
            # An answer may be an error. The lease stays then, too.
            self._left_to_controller = [
                held for held, answer in zip(bound, answers, strict=True) if answer is not False
            ]
        await super().stop(seconds)

    def _save_expiry(self, held: AsyncHeldLease) -> None:
        """Store the expiry and the TTL of a lease, with which the next keeper continues it."""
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


def _is_bound(grant: Grant) -> bool:
    """Return whether a grant is from the API and has no TTL."""
    return not grant.shown and not grant.ttl_ms
