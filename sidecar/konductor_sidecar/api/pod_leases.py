"""Extends the keeper's leases by those that the pod's containers acquire, renew and finish through the local API.

The *keeper* is the pod's sidecar. A *lease* is a granted lock or permit, and its *grant* is the copy that the keeper
saves for its own restart. A grant is `shown`, as files for the app, only if the pod's annotations asked for it.

A lease from the API is usually *bound*: it has no TTL, so it outlasts a keeper that crashes or is cut off, and the
controller releases it when the pod has ended. Only `maxHold` gives such a lease an expiry. So if Redis does not
answer a request that ends a lease, the keeper repeats that request until Redis does.
"""

import asyncio
import os
from contextlib import suppress
from functools import cached_property, partial
from math import inf
from typing import TYPE_CHECKING, Any, NamedTuple, cast

from konductor_core.errors import AlreadyDone, KonductorError, LeaseLost, NotFound, NotHolder, Unavailable
from konductor_core.flows.acquisition.permits import Released
from konductor_core.flows.maintenance.installation import is_served
from konductor_core.handles.kept_lease import KeptLease
from konductor_core.values.durations import HEARTBEAT, to_ms
from konductor_core.values.identity import Kind
from konductor_core.values.process import owner
from konductor_sidecar._async.pod_leases import (
    CALL_TIMEOUT,
    IDLE_INTERVAL,
    MIN_INTERVAL,
    AsyncHeldLease,
    AsyncPodLeases,
)
from konductor_sidecar.async_limits import all_in_time, in_time
from konductor_sidecar.volume import HELD, LOST, RELEASED, UNKNOWN, Grant, as_grant, boot_ms, expiry_ms

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Sequence

    from konductor_core.flows.protocol.steps import Flow
    from konductor_core.handles._async.once import AsyncRun
    from konductor_core.handles.async_lease import AsyncLease
    from konductor_core.values.durations import Duration

__all__ = ["ApiPodLeases"]


class _Ending(NamedTuple):
    """A request that ends a lease."""

    verb: str
    """`release`, or for the run of a once `complete` or `fail`."""
    perform: Callable[[], Awaitable[Any]]


class _LateAnswer(NamedTuple):
    """The result of an `_Ending` that the keeper has repeated in the background."""

    verb: str
    result: Any


class ApiPodLeases(AsyncPodLeases):
    """All leases of the pod: those of its annotations, and those acquired through the API."""

    _left_to_controller: Sequence[AsyncHeldLease] = ()
    """The leases that `stop` does not release."""

    @cached_property
    def _abandoned(self) -> dict[AsyncHeldLease, _Ending]:
        """The leases that no container uses, each with the request that ends it, which Redis has yet to answer."""
        return {}

    @cached_property
    def _late_answers(self) -> dict[AsyncHeldLease, _LateAnswer]:
        """The results for containers that repeat their failed requests. The object's next acquire removes them."""
        return {}

    @property
    def interval(self) -> float:
        """Seconds until the next `check`, which is also due when a bound lease expires."""
        seconds_left = [held.lease.expires_in for held in self.held if _is_bound(held.grant) and held.renewing]
        if self._abandoned:
            seconds_left.append(IDLE_INTERVAL)
        return min(super().interval, max(MIN_INTERVAL, min(seconds_left, default=inf)))

    @cached_property
    def _settling(self) -> asyncio.Lock:
        return asyncio.Lock()

    @cached_property
    def _ending_abandoned(self) -> asyncio.Lock:
        return asyncio.Lock()

    async def check(self) -> None:
        """Do the keeper's periodic work, and repeat the requests that Redis has not answered."""
        for held in list(self._abandoned):
            with suppress(KonductorError, TimeoutError):  # a later check tries again
                await in_time(CALL_TIMEOUT, partial(self._end_abandoned, held))
        await super().check()

    async def _adopt(self, grant: Grant) -> None:
        """Take over a grant of an earlier keeper, or go on with its release."""
        if grant.releasing:
            self._keep(grant._replace(renewing=False), grant.seconds_left())
            held = self.entries[-1]
            self._abandon(held, self._release_of(held))
        else:
            await super()._adopt(grant)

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
        await self._make_way(target)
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
                self._abandon(held, self._release_of(held))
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
        """Ask Redis about a lease without a TTL that a container uses, once in each `HEARTBEAT`."""
        if held in self._abandoned:
            return
        with suppress(KonductorError, TimeoutError):  # a later check tries again
            if held.grant.shown:
                await super()._check_without_expiry(held)
            elif held.has_expired:  # a minute after `maxHold`
                self._note_lost(held, held.lease)
            elif boot_ms() - held.checked_ms >= HEARTBEAT:
                held.checked_ms = boot_ms()
                await in_time(CALL_TIMEOUT, partial(self.renew, held, None))

    async def release(self, held: AsyncHeldLease) -> Released:
        """Release a lease. After `Unavailable`, the keeper goes on trying."""
        if held in self._left_to_controller:
            return Released.LEFT
        if held in self._abandoned and held.grant.ref.kind is Kind.ONCE:  # the keeper stops, and tries a last time
            await self._end_abandoned(held)
            return Released.RELEASED
        return cast("Released", await self._end(held, self._release_of(held)))

    def _release_of(self, held: AsyncHeldLease) -> _Ending:
        release = super().release

        async def perform() -> Released:
            outcome = await release(held)
            return Released.RELEASED if outcome.was_lost and held.state == RELEASED else outcome

        return _Ending("release", perform)

    async def finish[T](self, held: AsyncHeldLease, verb: str, end: Callable[[AsyncRun], Awaitable[T]]) -> T:
        """Complete or fail the run of a once by calling `end`, and forget its lease. `verb` says which it is.

        Raises the errors of `end`. After an error the lease is no longer renewed. After `Unavailable` and `NotFound`,
        the keeper goes on trying.
        """

        async def perform() -> T:
            try:
                result = await end(cast("AsyncRun", held.lease))
            except KonductorError:
                held.renewing = False
                self._save_expiry(held)
                raise
            held.state = RELEASED
            self.entries = [entry for entry in self.entries if entry is not held]
            self.save()
            return result

        return cast("T", await self._end(held, _Ending(verb, perform)))

    async def _end(self, held: AsyncHeldLease, ending: _Ending) -> object:
        """Perform a request that ends a lease, and return its result. It may repeat one that got no answer."""
        if held in self._abandoned:
            await self._end_abandoned(held)
        late_answer = self._late_answers.get(held)
        if late_answer and late_answer.verb == ending.verb:
            return late_answer.result
        try:
            return await ending.perform()
        except (Unavailable, NotFound, asyncio.CancelledError) as error:
            self._abandon(held, ending)
            if isinstance(error, Unavailable):
                error.hint = "the sidecar goes on trying for as long as the pod runs; you may repeat the request"
            raise

    def _abandon(self, held: AsyncHeldLease, ending: _Ending) -> None:
        """Have the keeper's checks repeat a request that ends a lease."""
        self._abandoned[held] = ending
        if ending.verb != "complete":  # the next keeper must not let another pod do the finished work again
            held.grant = held.grant._replace(releasing=True)
            self.save()
        self.wake()

    async def _end_abandoned(self, held: AsyncHeldLease) -> None:
        """Repeat the request that ends an abandoned lease. Raises `Unavailable` and `NotFound`."""
        async with self._ending_abandoned:
            ending = self._abandoned.get(held)
            if ending is None:  # another task has got the answer
                return
            try:
                if held.state != RELEASED:  # else the acquire container of a new sandbox has replaced it
                    self._late_answers[held] = _LateAnswer(ending.verb, await ending.perform())
            except LeaseLost, NotHolder, AlreadyDone:  # the run of a once has ended meanwhile
                held.state = LOST
                self.save()
            del self._abandoned[held]

    async def _make_way(self, target: str) -> None:
        """End the abandoned leases of an object, which would block a new request. Raises `Unavailable`."""
        for held in list(self._abandoned):
            if held.grant.object == target:
                await self._end_abandoned(held)
        for held in list(self._late_answers):
            if held.grant.object == target:
                del self._late_answers[held]

    def ended_late(self, verb: str) -> list[AsyncHeldLease]:
        """Return the leases that the keeper has ended in the background, for a failed request with this verb."""
        return [held for held, answer in self._late_answers.items() if answer.verb == verb]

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


def _is_bound(grant: Grant) -> bool:
    """Return whether a grant is from the API and has no TTL."""
    return not grant.shown and not grant.ttl_ms
