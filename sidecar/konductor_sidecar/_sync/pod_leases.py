# Made from sidecar/konductor_sidecar/_async/pod_leases.py by `make generate`: edit that file.
"""Keeps a pod's leases alive in its sidecar, the *keeper*: takes them over, renews them, reports losses, releases them.

The acquire container gets the locks of the pod's annotations, and then exits. It leaves a `Grant` for each lease in the
volume that the pod's containers share. The keeper continues these leases under their fencing tokens, and writes them
back to the volume, so that it can continue them again after a restart.

A grant is `shown` if the pod's annotations asked for it. The app can then read its token and state from files. The
other grants were acquired through the local API.

A *lease* is a granted lock or permit. Its *fencing token* is a number that is higher than the previous holder's. An
*offer* is a file with grants, which the acquire container writes for a keeper that runs already. The volume's file
`started` exists once the app may have started, and `ready` while the keeper is ready to renew.
"""

import os
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, Any, Final, cast

from koncli.output.formats import message
from konductor_core.errors import KonductorError, LeaseLost, NotFound
from konductor_core.flows.acquisition import binding
from konductor_core.flows.acquisition.leases import ENDED, RELEASED_BY_POD, lost_detail
from konductor_core.flows.acquisition.permits import ReleasedByPod
from konductor_core.flows.maintenance import presence
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.amounts import LEASED, leased_object
from konductor_core.values.durations import HEARTBEAT
from konductor_core.values.identity import ObjectRef
from konductor_core.values.process import owner
from konductor_sidecar import hand_over
from konductor_sidecar.init_end import INIT_ENDED
from konductor_sidecar.limits import all_in_time, in_time
from konductor_sidecar.volume import HELD, LOST, RELEASED, UNKNOWN, Grant, Volume, boot_ms, expiry_ms

if TYPE_CHECKING:
    from collections.abc import Callable

    from konductor_core.client import Konductor
    from konductor_core.flows.acquisition.permits import Released
    from konductor_core.flows.protocol.steps import Flow
    from konductor_core.handles._sync.permits import PermitHandle
    from konductor_core.handles.lease import Lease

__all__ = ["HeldLease", "PodLeases"]

CALL_TIMEOUT: Final = 5.0
"""Seconds for a call to Redis that no container of the pod waits for."""
MAX_LOST: Final = 100
"""The most lost leases that the API still lists, of those that were acquired through it."""
MIN_SHIFT_MS: Final = 500
"""A smaller change of an expiry is not written to the volume."""
MAX_INTERVAL: Final = 5.0
"""The most seconds between two checks. The interval is a twelfth of the shortest TTL if that is less."""
MIN_INTERVAL: Final = 0.1
IDLE_INTERVAL: Final = 1.0
"""Seconds between two checks after a release. A failed release is repeated, and a new sandbox acquires again."""
PRESENCE_EVERY: Final = 4_000
"""Milliseconds after which the next check tells Redis again that the keeper runs."""
GONE_TIMEOUT: Final = 0.5
"""Seconds in which a keeper that stops finds out whether its pod was deleted by force."""


class HeldLease:
    """One lease of the pod, with its state: `HELD`, `UNKNOWN`, `LOST` or `RELEASED`."""

    __slots__ = ("checked_ms", "grant", "lease", "renewing", "state")

    grant: Grant
    lease: Lease
    """The library's lease. This and `grant` are set late, because the lease's `on_lost` callback needs this object.

    So the lease may be lost already when they are set.
    """

    def __init__(self, *, renewing: bool = True) -> None:
        self.renewing = renewing
        """False if the keeper does not renew the lease. The container that acquired it must do so through the API."""
        self.state = HELD
        self.checked_ms = boot_ms()
        """When the keeper last asked Redis about a lease without expiry, by `boot_ms`."""

    @property
    def is_in_use(self) -> bool:
        """True if it is held, and no container has asked to release it."""
        return self.state == HELD and not self.grant.releasing

    @property
    def has_expired(self) -> bool:
        """True if its state is still `held`, although Redis may have given it to another holder by now."""
        return self.state == HELD and self.lease.expires_in <= 0


class PodLeases:
    """All leases of the pod. The keeper calls `adopt_all` and `begin`, then `check` repeatedly, and at last `stop`.

    `on_lost` is called once for each lost lease, with the reason. `wake` is called when `check` should run before
    `interval` has passed.
    """

    def __init__(
        self,
        k: Konductor,
        volume: Volume,
        pod_uid: str,
        on_lost: Callable[[Grant, str], None],
        wake: Callable[[], None],
    ) -> None:
        self.k = k.as_pod()
        """The client for the pod's own namespace."""
        self.host = self.k
        """The client for semaphores, leases and locks, which may be in a shared namespace."""
        self.volume = volume
        self.entries: list[HeldLease] = []
        """The leases that are held, and some that were lost or released."""
        self.wake = wake
        self._unreported: list[tuple[Grant, str]] = []
        """Losses that are still to be reported to Redis, with their reasons."""
        self.is_loss_final = False
        """True if `on_lost` signals the app. A lease is then lost once its TTL has passed, even if Redis has it."""
        self.takes_offers = False
        """True if the pod has an acquire container, which hands its grants over."""
        self.app_has_exited = False
        """Once this is true, the next check releases all leases."""
        self.init_grace_ms: int | None = None
        """The pod's termination grace period if init containers run under its leases; else None."""
        self.releases_after_init = False
        """True if only init containers need the leases, so that the app runs without them."""
        self._pod_uid = pod_uid
        self._on_lost = on_lost
        self._presence_ms: dict[str, int] = {}
        """Namespace → when the keeper last told Redis that it runs. Has each namespace in which it has held a lease."""

    def client_for(self, ref: ObjectRef) -> Konductor:
        """Return the client of the namespace that an object is in."""
        return self.host if ref.kind in LEASED else self.k

    def _handle(self, target: str) -> PermitHandle:
        """Return the library's handle for an object ID such as `semaphore/db`."""
        ref = ObjectRef.parse(target)
        return cast("PermitHandle", getattr(self.client_for(ref), ref.kind.lower())(ref.name, key=ref.key or None))

    @property
    def held(self) -> list[HeldLease]:
        """The leases that are held now."""
        return [entry for entry in self.entries if entry.state == HELD]

    @property
    def _is_release_due(self) -> bool:
        """True if the pod has acquired only for init containers, and those have succeeded."""
        return self.releases_after_init and self.volume.has(INIT_ENDED)

    @property
    def _is_work_done(self) -> bool:
        """True if no container needs the pod's leases any more, although the pod goes on."""
        return self.app_has_exited or self._is_release_due

    @property
    def interval(self) -> float:
        """Seconds until the next `check`."""
        if self.releases_after_init:
            # Until the init containers have succeeded, poll the volume often, so that the release follows at once.
            return IDLE_INTERVAL if self._is_release_due else hand_over.LOOK_INTERVAL
        if self.takes_offers and not any(held.grant.shown for held in self.held):  # the app waits for the hand-over
            has_released = any(entry.state == RELEASED for entry in self.entries)
            return IDLE_INTERVAL if has_released else hand_over.LOOK_INTERVAL
        shortest_interval = min(
            (entry.lease.ttl_ms / 12_000 for entry in self.held if entry.lease.ttl_ms), default=MAX_INTERVAL
        )
        return max(MIN_INTERVAL, min(shortest_interval, MAX_INTERVAL))

    # ---- taking leases over

    def adopt_all(self) -> None:
        """Take over the grants that an earlier keeper has left in the volume."""
        if self.takes_offers:
            self.volume.write("", "started")  # the app may start as soon as the keeper has taken any grant
        for grant in self.volume.read_grants():
            self._adopt(grant)
        self.save()

    def begin(self) -> None:
        """Tell the kubelet, and readers of the log, that the pod's leases are kept from now on."""
        self.volume.write("", "started")
        self.volume.write("", "ready")
        if self.held or not self.takes_offers:
            self._announce()

    def _announce(self) -> None:
        message(f"keeping {', '.join(entry.grant.object for entry in self.held) or 'nothing yet'}")

    def _take_offer(self) -> None:
        """Take over the grants that the acquire container offers, if there are any.

        There can be several offers, because that container runs again after its own restart and in a new pod sandbox.
        """
        grants = hand_over.take(self.volume)
        if grants is None:
            return
        for grant in grants:
            self._unreported = [(lost, reason) for lost, reason in self._unreported if lost.object != grant.object]
            earlier = [held for held in self.entries if held.grant.shown and held.grant.object == grant.object]
            if any(held.grant.token == grant.token and held.is_in_use for held in earlier):
                continue  # the keeper renews this lease already
            for held in earlier:
                held.state = RELEASED  # Redis has ended it, and no running app relies on it
                self.entries.remove(held)
            self.volume.show_state(grant, HELD)
            self._confirm(grant)
        self.save()
        if grants:
            self._announce()

    def _adopt(self, grant: Grant) -> None:
        """Take over a grant of an earlier keeper. A lease that has expired since is lost."""
        # An earlier keeper has recorded the loss, in its list of grants or in the state file that the app reads.
        is_shown_lost = grant.shown and self.volume.state(grant) in {LOST, UNKNOWN}
        if grant.lost or is_shown_lost:
            self._unreported.append((grant, "found by a keeper that has ended since"))
            return
        # Confirming a lease renews it. A lease that its container renews must still expire if that container hangs.
        if grant.renewing:
            self._confirm(grant)
        else:
            self._keep(grant, grant.seconds_left())

    def _keep(self, grant: Grant, seconds_left: float) -> None:
        """Take over a lease that ends in `seconds_left`. Renew it from now on, unless its container does that."""
        held = HeldLease(renewing=grant.renewing)
        held.grant = grant
        handle = self._handle(grant.object)
        adopt: Callable[..., Lease] = partial(handle.adopt, ends_with_pod=grant.shown)
        if not grant.renewing:
            adopt = handle._adopt_without_renewal  # noqa: SLF001 - our own
        held.lease = adopt(
            grant.holder,
            grant.token,
            grant.permits,
            ttl=grant.ttl_ms / 1000,
            expires_in=seconds_left,
            on_lost=partial(self._note_lost, held),
        )
        self.entries.append(held)

    def _renew(self, grant: Grant) -> Lease:
        """Renew a lease with the TTL of this pod's grant. Other pods that share the lease may use another TTL."""
        renew = partial(self._handle(grant.object).renew, grant.holder, grant.token, grant.ttl_ms / 1000 or None)
        return in_time(CALL_TIMEOUT, partial(renew, ends_with_pod=grant.shown))

    def _confirm(self, grant: Grant) -> None:
        """Renew a lease and take it over, unless the pod has released it.

        If Redis does not answer, the expiry in the volume counts.
        """
        try:
            seconds_left = (self._renew(grant)).expires_in
        except ReleasedByPod:
            self._note_released(grant)
            return
        except LeaseLost:
            seconds_left = 0.0
        except (KonductorError, TimeoutError) as error:
            message(f"{grant.object}: {str(error) or 'no answer in time'}; trying again until the lease ends")
            seconds_left = grant.seconds_left()
        self._keep(grant, seconds_left)

    # ---- while leases are held

    def check(self) -> None:
        """Do the keeper's periodic work. The library renews the leases in the background, independently of this."""
        self._follow_pod()
        self.note_expiries()

        # Write changed expiries to the volume, and check the leases that have none.
        has_changed = False
        for held in self.held:
            if held.lease.ttl_ms == 0:
                self._check_without_expiry(held)
                continue
            expiry = expiry_ms(held.lease.expires_in)
            if abs((expiry or 0) - (held.grant.until_ms or 0)) > MIN_SHIFT_MS:
                held.grant = held.grant._replace(until_ms=expiry, ttl_ms=held.lease.ttl_ms)
                has_changed = True
                if held.grant.shown:
                    with suppress(OSError):
                        self.volume.show_expiry(held.grant)
        if has_changed:
            self.save()
        self._show_presence()

        self.settle_losses()

        # Forget the oldest of the lost leases that were acquired through the API.
        lost = [entry for entry in self.entries if entry.state == LOST and not entry.grant.shown]
        for held in lost[:-MAX_LOST]:
            self.entries.remove(held)

    def settle_losses(self) -> None:
        """Report each loss to Redis, unless Redis turns out to have the lease still."""
        for grant, reason in list(self._unreported):
            with suppress(KonductorError, TimeoutError):  # the next check tries again
                if self._is_work_done or not self._resume(grant, reason):
                    self._report(grant, reason)

    def note_expiries(self) -> None:
        """Mark the leases as lost that their containers have not renewed in time. `on_lost` is not called for them."""
        for held in self.entries:
            if held.has_expired and not held.renewing and not held.grant.releasing:
                held.state = LOST

    def _follow_pod(self) -> None:
        """Take over what the acquire container offers, and release everything once no container needs it."""
        if self.takes_offers:
            self._take_offer()
        if self.app_has_exited and self.held:
            message("the pod's own containers have exited")
            self.release_all(CALL_TIMEOUT)
        elif self.held and self._is_release_due:
            message("the init containers have succeeded")
            self.release_all(CALL_TIMEOUT)

    def _show_presence(self) -> None:
        """Tell Redis that the keeper runs, so that the controller keeps the leases after a forced deletion.

        If Redis answers that the pod has released a lease, find out which.
        """
        for namespace in {self.client_for(entry.grant.ref).namespace for entry in self.held if self._pod_uid}:
            if namespace not in self._presence_ms or boot_ms() - self._presence_ms[namespace] >= PRESENCE_EVERY:
                self._presence_ms[namespace] = boot_ms()
                with suppress(KonductorError, TimeoutError):
                    flow = presence.show(namespace, self._pod_uid)
                    if in_time(CALL_TIMEOUT, partial(self.k.driver.run, flow)):
                        for held in self.held:
                            if held.grant.shown:
                                self._renew_now(held)

    def _in_each_namespace(self, flow: Callable[[str, str], Flow[object]]) -> list[partial[Any]]:
        """Return a call of `flow(namespace, pod_uid)` for each namespace where the keeper has shown that it runs."""
        return [partial(self.k.driver.run, flow(namespace, self._pod_uid)) for namespace in self._presence_ms]

    def _check_without_expiry(self, held: HeldLease) -> None:
        """Ask Redis whether a lease without a TTL still exists, at most once in each `HEARTBEAT`."""
        if boot_ms() - held.checked_ms < HEARTBEAT:
            return
        held.checked_ms = boot_ms()
        self._renew_now(held)

    def _renew_now(self, held: HeldLease) -> None:
        """Renew a lease to find out whether it has ended. Does nothing if Redis does not answer."""
        with suppress(KonductorError, TimeoutError):
            try:
                in_time(CALL_TIMEOUT, held.lease.renew)
            except LeaseLost:
                self._note_lost(held, held.lease)

    def save(self) -> None:
        """Write the held leases and the unreported losses to the volume, for the next keeper."""
        lost = [grant._replace(lost=True) for grant, _ in self._unreported]
        kept = [held.grant._replace(renewing=held.renewing) for held in self.held]
        with suppress(OSError):  # the next keeper takes over the last version
            self.volume.write_grants([*kept, *lost])

    # ---- losses and releases

    def _note_lost(self, held: HeldLease, lease: Lease) -> None:
        """Mark a lease as lost and call `on_lost`, or mark it as unknown if Redis has not answered.

        The next check asks Redis, and reports the loss.
        """
        if held.state != HELD or self._is_release_due:  # no container relies on the lease any more
            return
        reason = lease.reason or ENDED
        if reason == RELEASED_BY_POD:
            held.state = RELEASED
            self._note_released(held.grant)
            self.save()
            return
        is_certain = reason == ENDED or self.is_loss_final  # with `ENDED`, Redis itself has said that the lease is gone
        state = LOST if is_certain else UNKNOWN
        # Write the state before listing the loss. A check in another thread may settle a listed loss at once, and
        # calls `on_lost` only if the volume says `UNKNOWN`.
        self._show_state(held.grant, state)
        held.state = state
        self._unreported.append((held.grant, reason))
        self.save()
        self.wake()
        if is_certain:
            self._on_lost(held.grant, reason)
        else:
            message(f"{held.grant.object}: the lease of {held.grant.holder} is in doubt until Redis answers: {reason}")

    def _note_released(self, grant: Grant) -> None:
        """Show that a container of the pod has released a lease with koncli or the library."""
        self._show_state(grant, RELEASED)
        message(f"{grant.object}: released by the pod, which runs on without it")

    def _show_state(self, grant: Grant, state: str) -> None:
        if grant.shown:
            with suppress(OSError):
                self.volume.show_state(grant, state)

    def _entries_of(self, grant: Grant) -> list[HeldLease]:
        """Return the entries of a grant that are no longer held."""
        same_lease = (grant.object, grant.token)
        return [
            held for held in self.entries if (held.grant.object, held.grant.token) == same_lease and held.state != HELD
        ]

    def _is_in_doubt(self, grant: Grant) -> bool:
        """Return whether a grant's state is `UNKNOWN`, which an earlier keeper may have written."""
        if grant.shown:
            return self.volume.state(grant) == UNKNOWN
        return any(held.state == UNKNOWN for held in self._entries_of(grant))

    def _end_doubt(self, grant: Grant, state: str) -> None:
        """Give a grant whose state was `UNKNOWN` its final state."""
        for held in self._entries_of(grant):
            held.state = state
        self._show_state(grant, state)

    def _resume(self, grant: Grant, reason: str) -> bool:
        """Keep a lost lease again if Redis still has it. Return whether it does, or the pod has released the lease.

        If Redis still has a lease after an outage, no other holder has had it, and the app may still run. If `on_lost`
        has signalled the app, the loss is reported nevertheless.

        Raises `NotFound` while the object of an annotation is missing, because the controller may still restore it with
        this lease. A release would now keep the lease out of that restore, and the next holder would start beside the
        app.
        """
        if reason == ENDED or (self.is_loss_final and not grant.shown):
            return False
        handle = self._handle(grant.object)
        try:
            renewed = self._renew(grant)
        except ReleasedByPod:
            self._end_doubt(grant, RELEASED)
            self._unreported.remove((grant, reason))
            self.save()
            return True
        except (LeaseLost, NotFound) as error:
            if isinstance(error, NotFound) and grant.shown:
                raise
            if self._is_in_doubt(grant):
                self._end_doubt(grant, LOST)
                self._on_lost(grant, reason)
            return False
        if self.is_loss_final:
            detail = lost_detail(reason, self._pod_uid)
            in_time(CALL_TIMEOUT, partial(handle.report_lost, grant.holder, grant.token, detail))
        else:
            self._show_state(grant, HELD)
        lost_entries = self._entries_of(grant)
        # Keep this order. A signal can stop the keeper between any two lines, and the lease must then be in `held`
        # or in `_unreported`. Otherwise `release_all` skips it, because the volume has it as lost.
        if not any((held.grant.object, held.grant.token) == (grant.object, grant.token) for held in self.held):
            self._keep(grant._replace(lost=False), renewed.expires_in)  # else a container has just acquired it again
        self._unreported.remove((grant, reason))
        self.entries = [entry for entry in self.entries if entry not in lost_entries]
        self.save()
        message(f"{grant.object}: the lease of {grant.holder} has outlasted the outage, and is kept again")
        return True

    def _report(self, grant: Grant, reason: str) -> None:
        """Report a loss to Redis; after an error, the next check tries again."""
        with suppress(KonductorError, TimeoutError):
            with suppress(NotFound):  # a deleted object has no history to write to
                in_time(CALL_TIMEOUT, partial(self._write_loss, grant, reason))
            self._unreported.remove((grant, reason))
            self.save()

    def _write_loss(self, grant: Grant, reason: str) -> None:
        """Release a lost lease, and record its loss in Redis.

        The release is needed because a renewal may have reached Redis after the keeper gave the lease up. A lease in
        doubt was not lost if Redis still had it, or if the controller may have released it after the pod's work.
        """
        handle = self._handle(grant.object)
        outcome = handle.release(grant.holder, grant.token)
        if self._is_in_doubt(grant):
            is_lost = outcome.was_lost and not self._is_work_done
            self._end_doubt(grant, LOST if is_lost else RELEASED)
            if not is_lost:
                return
        handle.report_lost(grant.holder, grant.token, lost_detail(reason, self._pod_uid))

    def release(self, held: HeldLease) -> Released:
        """Release a lease and return the outcome. Raises `Unavailable`."""
        outcome = held.lease.release()
        # After a release without an answer, that release itself may have ended the lease.
        is_lost = outcome.was_lost and not self._is_release_due and not held.grant.releasing
        held.state = LOST if is_lost else RELEASED
        self._show_state(held.grant, held.state)
        if held.state == RELEASED and not held.grant.shown:
            self.entries.remove(held)
        self.save()
        return outcome

    def stop(self, seconds: float) -> None:
        """Release all leases within `seconds`, unless a container that needs them may still run.

        Normally the kubelet stops the keeper after the app. There are two exceptions, in which the controller releases
        the leases later. The kubelet does not wait for a running init container, and the keeper cannot see when that
        container exits. And in a pod that was deleted by force, the kubelet stops the app and the keeper together.
        """
        if self.init_grace_ms is not None and not self.volume.has(INIT_ENDED):
            self._bind_all(self.init_grace_ms)
            return
        if self.held and self._presence_ms:
            seconds -= GONE_TIMEOUT
            # The results may include errors, so look for `True` itself.
            if True in all_in_time(GONE_TIMEOUT, self._in_each_namespace(presence.is_gone)):
                message("the pod was deleted by force: the controller releases its leases when the app has ended")
                all_in_time(seconds, self._in_each_namespace(presence.linger))
                return
        self.release_all(seconds)

    def _bind_all(self, grace_ms: int) -> None:
        """Bind the leases to the pod, so that they need no renewal.

        The controller releases them when the kubelet reports the pod's end.
        """
        for held in self.held:
            # A renewal that reached Redis after the binding would let the lease expire again. This call waits for one
            # that is under way.
            with suppress(KonductorError, TimeoutError):
                in_time(CALL_TIMEOUT, held.lease.renew)
            # Stop the renewals, without a release.
            held.lease._give_up()  # noqa: SLF001 - our own
        for grant in self.volume.read_grants():
            if grant.shown:
                redis_keys = ObjectKeys(self.host.namespace, *leased_object(grant.object))
                if self.k.driver.run(binding.bind_patiently(redis_keys, grant.holder, owner(os.environ), grace_ms)):
                    message(f"{grant.object}: an init container may still run, so the lease lasts until the pod ends")

    def release_all(self, seconds: float) -> None:
        """Release all leases, also those not taken over yet, and report losses, within `seconds`."""
        adopted_tokens = {entry.grant.token for entry in self.entries}
        unadopted = [
            grant for grant in self.volume.read_grants() if grant.token not in adopted_tokens and not grant.lost
        ]
        names = [*(held.grant.object for held in self.held), *(grant.object for grant in unadopted)]
        releases = [
            *(partial(self.release, held) for held in self.held),
            *(partial(self._give_up, grant) for grant in unadopted),
        ]
        reports = [partial(self._report, grant, reason) for grant, reason in self._unreported]
        held_before = len(self.held)
        outcomes = all_in_time(seconds, [*releases, *reports, *self._in_each_namespace(presence.leave)])
        if len(self.held) < held_before:
            self.save()  # concurrent releases each save, so an older list may have been written last
        for name, outcome in zip(names, outcomes, strict=False):  # the outcomes of the releases come first
            timeout_text = "could not be released (no answer in time); its TTL ends it"
            message(f"{name}: {timeout_text if isinstance(outcome, TimeoutError) else outcome}")

    def _give_up(self, grant: Grant) -> Released:
        """Release a lease that was not taken over yet."""
        outcome = self._handle(grant.object).release(grant.holder, grant.token)
        self._show_state(grant, RELEASED)
        return outcome
