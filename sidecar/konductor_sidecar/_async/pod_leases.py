"""The leases of a pod as the keeper holds them: taken over, renewed, lost, released."""

from __future__ import annotations

import os
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, Any, Final, cast

from koncli.output.formats import message
from konductor_core.errors import KonductorError, LeaseLost, NotFound, WouldBlock
from konductor_core.flows.acquisition import binding
from konductor_core.flows.acquisition.leases import ENDED, lost_detail
from konductor_core.flows.maintenance import presence
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.amounts import LEASED, leased_object
from konductor_core.values.durations import HEARTBEAT
from konductor_core.values.identity import ObjectRef
from konductor_core.values.process import owner
from konductor_sidecar import hand_over
from konductor_sidecar.async_limits import all_in_time, in_time
from konductor_sidecar.init_end import INIT_ENDED
from konductor_sidecar.volume import HELD, LOST, RELEASED, Grant, Volume, as_grant, boot_ms, expiry_ms

if TYPE_CHECKING:
    from collections.abc import Callable

    from konductor_core.aio import AsyncKonductor
    from konductor_core.flows.acquisition.permits import Released
    from konductor_core.flows.protocol.steps import Flow
    from konductor_core.handles._async.permits import AsyncPermitHandle
    from konductor_core.handles.async_lease import AsyncLease

__all__ = ["AsyncHeldLease", "AsyncPodLeases"]

CALL_TIMEOUT: Final = 5.0
"""Seconds for a call to Redis that no container of the pod waits for."""
MAX_LOST: Final = 100
"""Lost leases that the API still shows, of those acquired through it."""
MIN_SHIFT_MS: Final = 500
"""A smaller change of an expiry is not written to the volume."""
MAX_INTERVAL: Final = 5.0
"""Seconds between two checks of the leases; a twelfth of the shortest TTL if that is less."""
MIN_INTERVAL: Final = 0.1
IDLE_INTERVAL: Final = 1.0
"""Seconds between two checks after a release. A failed release is repeated, and a new sandbox acquires again."""
PRESENCE_EVERY: Final = 4_000
"""Time in ms after which the next check shows again that the keeper runs."""
GONE_TIMEOUT: Final = 0.5
"""Seconds in which a keeper that stops finds out whether its pod was deleted by force."""


class AsyncHeldLease:
    """One lease. If it is not `renewing`, the container that acquired it must renew it through the API.

    `checked_ms` is the time by `boot_ms` at which Redis last confirmed a lease without expiry.
    """

    __slots__ = ("checked_ms", "grant", "lease", "renewing", "state")

    grant: Grant
    lease: AsyncLease
    """Both are set after the lease was made, which may be lost by then."""

    def __init__(self, *, renewing: bool = True) -> None:
        self.renewing = renewing
        self.state = HELD
        self.checked_ms = boot_ms()

    @property
    def has_expired(self) -> bool:
        """True if its state is still `held`, although Redis may have given it to another holder by now."""
        return self.state == HELD and self.lease.expires_in <= 0


class AsyncPodLeases:
    """All leases of the pod.

    `on_lost` is called once for each lost lease, with the reason. `wake` is called when `check` should run before its
    next `interval`.
    """

    def __init__(
        self,
        k: AsyncKonductor,
        volume: Volume,
        pod_uid: str,
        on_lost: Callable[[Grant, str], None],
        wake: Callable[[], None],
    ) -> None:
        self.k = k.as_pod()
        self.host = self.k
        """The client for semaphores, leases and locks, which may be in a shared namespace."""
        self.volume = volume
        self.entries: list[AsyncHeldLease] = []
        self.wake = wake
        self._unreported: list[tuple[Grant, str]] = []
        """Losses that are still to be reported to Redis, with their reasons."""
        self.is_loss_final = False
        """True if `on_lost` stops the app, so that a lease that has outlasted an outage still counts as lost."""
        self.takes_offers = False
        """True if the keeper was started before the acquire container, which hands its grants over."""
        self.app_has_exited = False
        """Once this is true, the next check releases all leases."""
        self.init_grace_ms: int | None = None
        """The pod's grace period, if init containers run under its leases."""
        self.releases_after_init = False
        """True if the app runs without the leases."""
        self._pod_uid = pod_uid
        self._on_lost = on_lost
        self._shown_ms: dict[str, int] = {}
        """When the keeper last showed that it runs, in each namespace where it has held a lease."""

    def client_for(self, ref: ObjectRef) -> AsyncKonductor:
        """Return the client of the namespace that an object is in."""
        return self.host if ref.kind in LEASED else self.k

    def _handle(self, target: str) -> AsyncPermitHandle:
        """Return the library's handle for `semaphore/x`."""
        ref = ObjectRef.parse(target)
        return cast("AsyncPermitHandle", getattr(self.client_for(ref), ref.kind.lower())(ref.name, key=ref.key or None))

    @property
    def held(self) -> list[AsyncHeldLease]:
        """The leases that are held now."""
        return [each for each in self.entries if each.state == HELD]

    @property
    def _is_release_due(self) -> bool:
        """True once the init containers have succeeded for which alone the pod has acquired."""
        return self.releases_after_init and self.volume.has(INIT_ENDED)

    @property
    def interval(self) -> float:
        """Seconds until the next `check`."""
        if self.releases_after_init:
            return IDLE_INTERVAL if self._is_release_due else hand_over.LOOK_INTERVAL
        if self.takes_offers and not any(held.grant.shown for held in self.held):
            return hand_over.LOOK_INTERVAL
        shortest = min((each.lease.ttl_ms / 12_000 for each in self.held if each.lease.ttl_ms), default=MAX_INTERVAL)
        return max(MIN_INTERVAL, min(shortest, MAX_INTERVAL))

    # ---- beginnings

    async def adopt_all(self, *, queues: bool) -> None:
        """Take over the grants in the volume.

        Unless the keeper `queues` for a lease that has ended, this raises `WouldBlock`, and the pod holds nothing. A
        keeper without a startup probe must not wait: a restarted kubelet takes a running one for ready.
        """
        grants = self.volume.read_grants()
        if self.takes_offers:
            self.volume.write("", "started")  # the app may start as soon as the keeper has taken any grant
        try:
            for grant in grants:
                await self._adopt(grant, queues=queues)
        except WouldBlock as error:
            await self.release_all(CALL_TIMEOUT)
            self.volume.write_grants(grants)
            error.hint = "the keeper tries again at its next start; delete the pod to let its successor queue"
            raise
        self.save()

    def begin(self) -> None:
        """Tell the kubelet, and readers of the log, that the pod's leases are kept from now on."""
        self.volume.write("", "started")
        self.volume.write("", "ready")
        if self.held or not self.takes_offers:
            self._announce()

    def _announce(self) -> None:
        message(f"keeping {', '.join(each.grant.object for each in self.held) or 'nothing yet'}")

    async def _take_offer(self) -> None:
        """Take over what the acquire container offers. It runs again after its own restart, and in a new sandbox."""
        grants = hand_over.take(self.volume)
        if grants is None:
            return
        for grant in grants:
            self._unreported = [loss for loss in self._unreported if loss[0].object != grant.object]
            earlier = [held for held in self.entries if held.grant.shown and held.grant.object == grant.object]
            if any((held.state, held.grant.token) == (HELD, grant.token) for held in earlier):
                continue
            for held in earlier:
                held.state = RELEASED  # Redis has ended it, and no running app relies on it
                self.entries.remove(held)
            self.volume.show_state(grant, HELD)
            self._keep(grant, await self._confirm(grant))
        self.save()
        if grants:
            self._announce()

    async def _adopt(self, grant: Grant, *, queues: bool) -> None:
        """Take over a grant of the acquire container or of an earlier keeper.

        An expired lease is lost if the pod's own containers have started. Before that it is acquired again, because no
        container has relied on it.
        """
        if grant.lost or (grant.shown and self.volume.state(grant) == LOST and self.volume.has("started")):
            self._unreported.append((grant, "found by a keeper that has ended since"))
            return
        # To confirm a lease renews it, which must not happen for a container that renews by itself and may hang.
        left = await self._confirm(grant) if grant.renewing else grant.seconds_left()
        if left <= 0 and grant.shown and not self.volume.has("started"):
            grant, left = await self._acquire_again(grant, None if queues else 0)
        self._keep(grant, left)

    def _keep(self, grant: Grant, left: float) -> None:
        """Take over a lease that ends in `left` seconds. Renew it from now on, unless its container does that."""
        held = AsyncHeldLease(renewing=grant.renewing)
        held.grant = grant
        handle = self._handle(grant.object)
        adopt: Callable[..., AsyncLease] = partial(handle.adopt, ends_with_pod=grant.shown)
        if not grant.renewing:
            adopt = handle._adopt_without_renewal  # noqa: SLF001 - our own
        held.lease = adopt(
            grant.holder,
            grant.token,
            grant.permits,
            ttl=grant.ttl_ms / 1000,
            expires_in=left,
            on_lost=partial(self._note_lost, held),
        )
        self.entries.append(held)

    async def _renew(self, grant: Grant) -> AsyncLease:
        """Renew a lease for the pod's own TTL: other members may have another."""
        renew = partial(self._handle(grant.object).renew, grant.holder, grant.token, grant.ttl_ms / 1000 or None)
        return await in_time(CALL_TIMEOUT, partial(renew, ends_with_pod=grant.shown))

    async def _confirm(self, grant: Grant) -> float:
        """Renew a lease and return the seconds until it expires: from the volume if Redis does not answer."""
        try:
            renewed = await self._renew(grant)
        except LeaseLost:
            return 0.0
        except (KonductorError, TimeoutError) as error:
            message(f"{grant.object}: {str(error) or 'no answer in time'}; trying again until the lease ends")
            return grant.seconds_left()
        return renewed.expires_in

    async def _acquire_again(self, grant: Grant, timeout: float | None) -> tuple[Grant, float]:
        message(f"{grant.object}: the lease ended before the pod's own containers started; acquiring it again")
        ttl = grant.ttl_ms / 1000 or None
        lease = await self._handle(grant.object).take(grant.permits, ttl, timeout, holder=grant.holder)
        grant = as_grant(grant.object, lease)
        self.volume.show(grant, HELD)
        return grant, lease.expires_in

    # ---- while it is held

    async def check(self) -> None:
        """Write changed expiries to the volume, confirm leases without expiry, report losses to Redis."""
        await self._follow_pod()
        self.note_expiries()
        moved = False
        for held in self.held:
            if held.lease.ttl_ms == 0:
                await self._check_endless(held)
                continue
            expiry = expiry_ms(held.lease.expires_in)
            if abs((expiry or 0) - (held.grant.until_ms or 0)) > MIN_SHIFT_MS:
                held.grant, moved = held.grant._replace(until_ms=expiry, ttl_ms=held.lease.ttl_ms), True
                if held.grant.shown:
                    with suppress(OSError):
                        self.volume.show_expiry(held.grant)
        if moved:
            self.save()
        await self._show_presence()
        for loss in list(self._unreported):
            with suppress(KonductorError, TimeoutError):  # the next check tries again
                if not await self._resume(*loss):
                    await self._report(*loss)
        lost = [each for each in self.entries if each.state == LOST and not each.grant.shown]
        for held in lost[:-MAX_LOST]:
            self.entries.remove(held)

    def note_expiries(self) -> None:
        """Mark the leases as lost that their containers have not renewed in time. `on_lost` is not called for them."""
        for held in self.entries:
            if held.has_expired and not held.renewing:
                held.state = LOST

    async def _follow_pod(self) -> None:
        """Take over what the acquire container offers, and release everything once no container needs it."""
        if self.takes_offers:
            await self._take_offer()
        if self.app_has_exited and self.held:
            message("the pod's own containers have exited")
            await self.release_all(CALL_TIMEOUT)
        elif self.held and self._is_release_due:
            message("the init containers have succeeded")
            await self.release_all(CALL_TIMEOUT)

    async def _show_presence(self) -> None:
        """Tell the controller that the pod still works, in case that it is deleted by force."""
        for namespace in {self.client_for(each.grant.ref).namespace for each in self.held if self._pod_uid}:
            if namespace not in self._shown_ms or boot_ms() - self._shown_ms[namespace] >= PRESENCE_EVERY:
                self._shown_ms[namespace] = boot_ms()
                with suppress(KonductorError, TimeoutError):
                    await in_time(CALL_TIMEOUT, partial(self.k.driver.run, presence.show(namespace, self._pod_uid)))

    def _everywhere(self, flow: Callable[[str, str], Flow[object]]) -> list[partial[Any]]:
        """Return a call of a flow for each namespace in which the keeper has shown that it runs."""
        return [partial(self.k.driver.run, flow(namespace, self._pod_uid)) for namespace in self._shown_ms]

    async def _check_endless(self, held: AsyncHeldLease) -> None:
        if boot_ms() - held.checked_ms < HEARTBEAT:
            return
        held.checked_ms = boot_ms()
        with suppress(KonductorError, TimeoutError):
            try:
                await in_time(CALL_TIMEOUT, held.lease.renew)
            except LeaseLost:
                self._note_lost(held, held.lease)

    def save(self) -> None:
        """Write the held leases and the unreported losses to the volume, for the next keeper."""
        lost = [grant._replace(lost=True) for grant, _ in self._unreported]
        kept = [held.grant._replace(renewing=held.renewing) for held in self.held]
        with suppress(OSError):  # the next keeper takes over the last version
            self.volume.write_grants([*kept, *lost])

    # ---- ends

    def _note_lost(self, held: AsyncHeldLease, lease: AsyncLease) -> None:
        if held.state != HELD or self._is_release_due:  # no container relies on the lease any more
            return
        reason = lease.reason or ENDED
        held.state = LOST
        self._unreported.append((held.grant, reason))
        if held.grant.shown:
            with suppress(OSError):
                self.volume.show_state(held.grant, LOST)
        self.save()
        self.wake()
        self._on_lost(held.grant, reason)

    async def _resume(self, grant: Grant, reason: str) -> bool:
        """Keep a lease again that Redis still has after an outage: no other holder has had it, and the app may run."""
        if not grant.shown or reason == ENDED:
            return False
        handle = self._handle(grant.object)
        try:
            renewed = await self._renew(grant)
        except (LeaseLost, NotFound):
            return False
        if self.is_loss_final:
            detail = lost_detail(reason, self._pod_uid)
            await in_time(CALL_TIMEOUT, partial(handle.report_lost, grant.holder, grant.token, detail))
        else:
            with suppress(OSError):
                self.volume.show_state(grant, HELD)
        ended = [each for each in self.entries if (each.grant.object, each.grant.token) == (grant.object, grant.token)]
        # In this order, a signal that stops the keeper at any line finds the lease in one of the two lists.
        self._keep(grant._replace(lost=False), renewed.expires_in)
        self._unreported.remove((grant, reason))
        self.entries = [each for each in self.entries if each not in ended]
        self.save()
        message(f"{grant.object}: the lease of {grant.holder} has outlasted the outage, and is kept again")
        return True

    async def _report(self, grant: Grant, reason: str) -> None:
        """Report a loss to Redis; after an error, the next check tries again."""
        with suppress(KonductorError, TimeoutError):
            with suppress(NotFound):  # a deleted object has no history to write to
                await in_time(CALL_TIMEOUT, partial(self._write_loss, grant, reason))
            self._unreported.remove((grant, reason))
            self.save()

    async def _write_loss(self, grant: Grant, reason: str) -> None:
        """Record a loss. The release comes first: a renewal may have reached Redis after the keeper gave it up."""
        handle = self._handle(grant.object)
        await handle.release(grant.holder, grant.token)
        await handle.report_lost(grant.holder, grant.token, lost_detail(reason, self._pod_uid))

    async def release(self, held: AsyncHeldLease) -> Released:
        """Release a lease and return the outcome. Raises `Unavailable`."""
        outcome = await held.lease.release()
        held.state = LOST if outcome.was_lost and not self._is_release_due else RELEASED
        if held.grant.shown:
            with suppress(OSError):
                self.volume.show_state(held.grant, held.state)
        elif held.state == RELEASED:
            self.entries.remove(held)
        self.save()
        return outcome

    async def stop(self, seconds: float) -> None:
        """Release all leases within `seconds`, unless the app may still run.

        The kubelet stops the keeper after the app. Only in a pod that was deleted by force it stops both together.
        It does not wait for an init container, however, and the keeper cannot see when that container exits.
        """
        if self.init_grace_ms is not None and not self.volume.has(INIT_ENDED):
            await self._bind_all(self.init_grace_ms)
            return
        if self.held and self._shown_ms:
            seconds -= GONE_TIMEOUT
            if True in await all_in_time(GONE_TIMEOUT, self._everywhere(presence.is_gone)):
                message("the pod was deleted by force: the controller releases its leases when the app has ended")
                await all_in_time(seconds, self._everywhere(presence.linger))
                return
        await self.release_all(seconds)

    async def _bind_all(self, grace_ms: int) -> None:
        """Leave the leases to the controller, which releases them when the kubelet reports the pod's end."""
        for held in self.held:
            # A renewal that reached Redis after the binding would let the lease expire again. This call waits for one
            # that is under way.
            with suppress(KonductorError, TimeoutError):
                await in_time(CALL_TIMEOUT, held.lease.renew)
            held.lease._give_up()  # noqa: SLF001 - our own
        for grant in self.volume.read_grants():
            if grant.shown:
                keys = ObjectKeys(self.host.namespace, *leased_object(grant.object))
                if await self.k.driver.run(binding.bind_patiently(keys, grant.holder, owner(os.environ), grace_ms)):
                    message(f"{grant.object}: an init container may still run, so the lease lasts until the pod ends")

    async def release_all(self, seconds: float) -> None:
        """Release all leases, also those not taken over yet, and report losses, within `seconds`."""
        adopted = {each.grant.token for each in self.entries}
        left = [each for each in self.volume.read_grants() if each.token not in adopted and not each.lost]
        names = [*(each.grant.object for each in self.held), *(each.object for each in left)]
        releases = [
            *(partial(self.release, each) for each in self.held),
            *(partial(self._give_up, each) for each in left),
        ]
        reports = [partial(self._report, *each) for each in self._unreported]
        held_before = len(self.held)
        outcomes = await all_in_time(seconds, [*releases, *reports, *self._everywhere(presence.leave)])
        if len(self.held) < held_before:
            self.save()  # releases save side by side, so an older list may have been written last
        for name, outcome in zip(names, outcomes, strict=False):  # those of the reports come last
            late = "could not be released (no answer in time); its TTL ends it"
            message(f"{name}: {late if isinstance(outcome, TimeoutError) else outcome}")

    async def _give_up(self, grant: Grant) -> Released:
        """Release a lease that was not taken over yet."""
        outcome = await self._handle(grant.object).release(grant.holder, grant.token)
        if grant.shown:
            with suppress(OSError):
                self.volume.show_state(grant, RELEASED)
        return outcome
