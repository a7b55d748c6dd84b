# Made from konductor_core/handles/_async/permits.py by `make generate`: edit that file.
"""Handles of the objects that grant permits: their shared methods, and the semaphore."""

from __future__ import annotations

from contextlib import suppress
from functools import partial
from math import inf
from typing import TYPE_CHECKING, Any, ClassVar, TypedDict, cast

from konductor_core import flows, models
from konductor_core.drivers.thread_runtime.runtime import finish
from konductor_core.errors import InvalidInput, KonductorError, LeaseLost, Unavailable, quoted
from konductor_core.flows.acquisition.permits import LeaseState
from konductor_core.flows.protocol.waiting import CLEANUP_TIMEOUT
from konductor_core.handles import lock_compat_hints
from konductor_core.handles._sync.base import Handle
from konductor_core.handles._sync.pauses import Pausable
from konductor_core.handles.acquired_leases import (
    AcquiredLeases,
    warn_ended_before,
    warn_nothing_released,
    warn_other_released,
)
from konductor_core.handles.caller import keying, lease_ttl_ms
from konductor_core.handles.key_arguments import key_text
from konductor_core.handles.lease import (
    Guard,
    Guarded,
    Lease,
    check_callback,
    confirms_itself,
)
from konductor_core.handles.shares import shares_of
from konductor_core.settings.callers import asking_thread_or_task
from konductor_core.values.amounts import mode_of
from konductor_core.values.clock import boottime
from konductor_core.values.durations import limit_ms, timeout_ms, to_ms
from konductor_core.values.identity import Kind
from konductor_core.values.names import check_count, check_holder

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence
    from typing import Never, Unpack
    from uuid import UUID

    from konductor_core.flows.acquisition.permits import Released
    from konductor_core.flows.protocol.objects import Defined
    from konductor_core.flows.protocol.steps import Flow, Notify
    from konductor_core.models import PermitStatus, Policy, SemaphoreSpec, SemaphoreStatus
    from konductor_core.storage.keys import ObjectKeys
    from konductor_core.values.durations import Duration

__all__ = [
    "AcquireOptions",
    "GuardOptions",
    "GuardedHandle",
    "PermitHandle",
    "Semaphore",
]


class AcquireOptions(TypedDict, total=False):
    """The keyword arguments of all methods that acquire. `Semaphore.acquire` describes them."""

    holder: str | None
    renew: bool | None
    must_exist: bool
    force: bool
    on_progress: Notify | None
    on_lost: Callable[[Lease], object] | None


class GuardOptions(AcquireOptions, total=False):
    """The keyword arguments of guards. `permits` is for semaphores."""

    permits: int
    ttl: Duration | None
    timeout: Duration | None
    priority: int


class PermitHandle(Handle):
    """An object that grants permits under leases."""

    _lease: ClassVar[type[Lease]] = Lease
    """The class of the leases that this handle returns."""
    _claims: ClassVar[bool] = True
    """True if an acquire may return before Redis has confirmed the lease's full TTL."""
    _is_election: ClassVar[bool] = False
    """True for the semaphore by which controllers elect a leader."""
    _acquired: AcquiredLeases[Lease] | None = None
    """The leases that were acquired through this handle. The first acquire creates it."""

    def take(
        self,
        permits: int,
        ttl: Duration | None = None,
        timeout: Duration | None = None,
        priority: int = 0,
        *,
        holder: str | None = None,
        renew: bool | None = None,
        must_exist: bool = False,
        force: bool = False,
        on_progress: Notify | None = None,
        on_lost: Callable[[Lease], object] | None = None,
        early: float = 0.0,
    ) -> Lease:
        """Acquire permits of an object of any kind. The other arguments are those of `Semaphore.acquire`.

        A lease that cannot be renewed counts as lost when the fraction `early` of its TTL is left.
        """
        flow, make_lease = self._acquisition(
            permits, ttl, timeout, priority, holder=holder, renew=renew, must_exist=must_exist, force=force,
            on_lost=on_lost, early=early,
        )  # fmt: skip
        return self._driver.run_into(flow, make_lease, on_progress)

    def _take(self, options: Mapping[str, Any], **terms: Any) -> Lease:  # noqa: ANN401 - those of `take`
        """Acquire as `take(**terms, **options)` would.

        This does not call `take`: on the return from a call with `**`, a signal's exception could drop the lease.
        """
        if "permits" in options and "permits" in terms:  # a lock takes a fixed number
            raise lock_compat_hints.no_keyword({"permits": options["permits"]})
        other_options = {**options}
        on_progress = other_options.pop("on_progress", None)
        flow, make_lease = self._acquisition(**terms, **other_options)
        return self._driver.run_into(flow, make_lease, on_progress)

    def _take_for_block(self, options: Mapping[str, Any]) -> Lease:
        """Acquire the lease of a block, with the options of a guard."""
        return self._take(options, for_block=True)

    def _acquisition(
        self,
        permits: int = 1,
        ttl: Duration | None = None,
        timeout: Duration | None = None,
        priority: int = 0,
        *,
        holder: str | None = None,
        renew: bool | None = None,
        must_exist: bool = False,
        force: bool = False,
        on_lost: Callable[[Lease], object] | None = None,
        early: float = 0.0,
        for_block: bool = False,
        **unknown: Never,
    ) -> tuple[Flow[list[LeaseState]], Callable[[list[LeaseState]], Lease]]:
        """Check the arguments of an acquire. Return its flow, and a function that makes a lease of the flow's result.

        Pass both to `run_into`, which takes the grant back if an exception comes before the lease is made.
        """
        if unknown:
            raise lock_compat_hints.no_keyword(unknown)
        if on_lost is not None:
            check_callback(on_lost, "on_lost")
        driver = self._driver
        try:
            request = self._caller.request(
                (self._found or self._keys,), (permits,), ttl, priority, holder, force=force, for_block=for_block
            )
            wait_ms = timeout_ms(timeout)
        except InvalidInput as error:
            lock_compat_hints.refuse_foreign_values(error, permits, ttl, timeout)
            raise
        if for_block:
            request.keep_permits()
        if renew is None and (for_block or ttl is None):
            renew = True
        request.is_election = self._is_election
        request.claims = self._claims and driver.claims and not early
        request.claims &= confirms_itself(renewing=bool(renew))
        acquired = self._acquired or self.__dict__.setdefault("_acquired", AcquiredLeases())
        shares = shares_of(self._caller.client, request.objects[0], request.holder) if request.client else None
        may_be_abandoned = renew and not for_block and holder is None and not self._caller.holder

        def make_lease(states: list[LeaseState]) -> Lease:
            lease = self._lease(driver, states[0], renewing=renew, on_lost=on_lost, early=early)
            if not states[0].is_start:
                acquired.add(lease)
            if shares:
                shares.join(lease, request.began)
            return lease._watch_abandonment(acquired) if may_be_abandoned else lease  # noqa: SLF001 - our own

        return flows.permits.acquire(request, wait_ms, must_exist=must_exist), make_lease

    def _own_lease(self, holder: str | None, token: int | None) -> Lease | None:
        """Return the lease that this thread or task has acquired through this handle. None if `holder` is named."""
        if holder is not None or self._acquired is None:
            return None
        lease = self._acquired.own(token)
        return lease._for_program if lease else None  # noqa: SLF001 - our own

    def holder_name(self, name: str | None = None) -> str:
        """Return the name under which the object lists a holder, by default this pod or process.

        In a pod of another namespace, it begins with that: `@team-a/load-x7k2p`.
        """
        return self._caller.holder_of(self._found or self._keys, name)

    def adopt(
        self,
        holder: str,
        token: int,
        permits: int = 1,
        *,
        ttl: Duration,
        expires_in: float,
        on_lost: Callable[[Lease], object] | None = None,
        ends_with_pod: bool = False,
    ) -> Lease:
        """Take over a lease that another process acquired: renew it now, and keep it renewed.

        `expires_in` is the time until it expires, in seconds, infinite for a lease without an end. If it was lost
        before, `Lease.lost` is set soon. Only a pod's keeper sets `ends_with_pod`, for the leases of annotations.
        """
        check_callback(on_lost, "on_lost")
        state = self._adopted_state(holder, token, permits, ttl, expires_in)
        state.ends_with_pod = ends_with_pod
        return self._lease(self._driver, state, renewing=True, at_once=True, on_lost=on_lost)

    def _adopt_without_renewal(
        self,
        holder: str,
        token: int,
        permits: int,
        *,
        ttl: Duration,
        expires_in: float,
        on_lost: Callable[[Lease], object],
    ) -> Lease:
        """Take over a lease like `adopt`, but leave its expiry as it is until the caller renews it."""
        return self._lease(self._driver, self._adopted_state(holder, token, permits, ttl, expires_in), on_lost=on_lost)

    def _adopted_state(self, holder: str, token: int, permits: int, ttl: Duration, expires_in: float) -> LeaseState:
        """Return the state of a lease that another process has acquired, and that ends in `expires_in` seconds."""
        ttl_ms = to_ms(ttl, what="ttl")
        now = boottime()
        keys = self._found or self._keys
        state = LeaseState(keys, check_holder(holder), check_count(permits, "permits", 1), token, ttl_ms, since=now)
        state.deadline = now + expires_in
        state.member = self._caller.member
        return state

    def report_lost(self, holder: str, token: int, detail: str = "") -> None:
        """Record in the object's history that the holder found its lease lost. Raises `NotFound`."""
        check_holder(holder)
        self._run(lambda keys: flows.leases.report_lost(keys, holder, token, detail))

    def renew(
        self,
        holder: str | None = None,
        token: int | None = None,
        ttl: Duration | None = None,
        *,
        ends_with_pod: bool = False,
    ) -> Lease:
        """Renew a lease for all its members. A `ttl` of None keeps its TTL. Raises `LeaseLost`, `NotFound`.

        Without a `holder`, it finds the lease as `release` does.
        """
        if not isinstance(holder, str | None):
            raise InvalidInput(f"holder {quoted(holder)} is not text: for a new TTL, use renew(ttl=...)")
        ttl_ms = None if ttl is None else self._caller.ttl_ms(ttl)
        flow = partial(flows.permits.renew, member=self._caller.member, ends_with_pod=ends_with_pod, by_name=True)
        try:
            state = self._run(lambda keys: flow(keys, self.holder_name(holder), token, ttl_ms))
        except LeaseLost:
            if own := self._own_lease(holder, token):
                return own.renew(ttl)
            raise
        return Lease(self._driver, state, renewing=None)

    def release(self, holder: str | None = None, token: int | None = None, **unknown: Never) -> Released:
        """End the holder's lease for all members. Return whether it was held, expired or not held.

        The default holder is the client's, else this pod or process. If that has no lease, this releases the newest
        lease that the calling thread or task has acquired through this handle. If there is none, it logs a warning.
        In a pod that has the lock from an annotation, the pod runs on without it. Without a `holder` or `token`, other
        pods then keep their shares. So does a `koncli exec` around this process, and this pod if the handle has tried
        to acquire. Raises `NotFound`.

        After `Unavailable`, the release goes on in the background as in `Lease.release`, but only if the call can
        have meant no other lease than that of the caller. A call that names a `holder` is not retried.
        """
        if unknown:
            raise lock_compat_hints.no_keyword(unknown)
        if not isinstance(holder, str | None):
            raise InvalidInput(f"holder {quoted(holder)} is not text: use {lock_compat_hints.RELEASE_EACH}")
        own = self._own_lease(holder, token)
        if own is None:
            # The caller may have acquired by name or through another handle: to end that lease is no loss.
            outcome = self._release_by_name(holder, token, spared=asking_thread_or_task())
            if outcome.was_lost and holder is None:
                warn_nothing_released(self._keys.id)
            return outcome
        return self._release_own(own, token)

    def _release_own(self, own: Lease, token: int | None) -> Released:
        """Perform a `release` without a holder, for a caller that has acquired `own` through this handle.

        After any error, `own` is not renewed any more.
        """
        shares = own._shares  # noqa: SLF001 - our own
        covered_leases = shares.with_token(own.token) if shares else ()
        try:
            outcome = self._release_default_or(own, token)
        except Unavailable as error:
            own._give_up()  # noqa: SLF001 - our own
            # If Redis has answered that the default holder has nothing, `own.release` has started the retry.
            if not own._retry and self._can_mean_only(own, token):  # noqa: SLF001 - our own
                if shares:
                    shares.end_in_doubt(own.token)
                own._retry_release(error, covered_leases)  # noqa: SLF001 - our own
            raise
        except KonductorError, GeneratorExit:
            own._give_up()  # noqa: SLF001 - without renewals, the TTL frees the permits
            raise
        except BaseException:  # a cancellation, or a signal's exception
            if own.limit == inf:  # otherwise its own release has made the second attempt
                own.limit = CLEANUP_TIMEOUT
                with suppress(KonductorError):
                    finish(own.release)
            raise
        if outcome.was_lost:
            warn_ended_before(own.ref)
        return outcome

    def _can_mean_only(self, own: Lease, token: int | None) -> bool:
        """Return whether a release without a holder can end no other lease than `own`.

        A semaphore or a read lock can have several holders. The default holder may then have a lease beside `own`, and
        the call would end that one instead.
        """
        is_reader = self.kind is Kind.RWMUTEX and mode_of(own.permits) == "read"
        is_exclusive = self.kind is not Kind.SEMAPHORE and not is_reader
        return is_exclusive or token == own.token or own.holder == self.holder_name()

    def _release_default_or(self, own: Lease, token: int | None) -> Released:
        """Release the lease of the default holder. If that holder has none, release the caller's lease `own`."""
        default_holder = self.holder_name()
        if own.holder == default_holder:
            own._give_up()  # noqa: SLF001 - or its next renewal would report a loss
            outcome = self._release_by_name(default_holder, token)
            if outcome.was_lost and own._retry:  # noqa: SLF001 - our own
                return own.release()  # the retry of an earlier call may have ended it, which is no loss
            return own._record_release(outcome)  # noqa: SLF001 - our own
        outcome = self._release_by_name(None, token)
        if outcome.was_lost:
            return own.release()
        warn_other_released(own.ref, default_holder)
        return outcome

    def _release_by_name(self, holder: str | None, token: int | None, spared: object = None) -> Released:
        """End a holder's lease, and set `lost` on this client's acquires under that holder.

        The acquires of the thread or task `spared` count as released, not as lost.
        """

        def release(keys: ObjectKeys) -> Released:
            name = self.holder_name(holder)
            if holder is None and self._caller.exec_holder(keys):
                # The caller may mean its own acquire, which has failed. The command still needs the lease of exec.
                return flows.permits.Released.NOT_HELD
            shares = shares_of(self._caller.client, keys, name)
            ended_token = shares.newest_token
            if token is not None and token != ended_token:
                ended_token = 0  # the call is for a lease that this client does not have
            # Before the call, which may grant the lock to a rival, and after it, for acquires that joined meanwhile.
            covered = shares.end(ended_token, spared=spared)
            releaser = self._caller.releaser(
                is_named=holder is not None or token is not None,
                has_tried=self._acquired is not None,
                own_member=next((lease._state.member for lease in covered), None),  # noqa: SLF001 - our own
            )
            flow = flows.permits.release(keys, name, token, member=self._caller.member, by=releaser)
            try:
                outcome = self._driver.run(flow)
            except flows.permits.KeptByOthers:
                outcome = flows.permits.Released.NOT_HELD
            shares.end(ended_token, spared=spared)
            shares.forget(covered)
            for lease in covered:
                if lease._taker is spared and not outcome.was_lost:  # noqa: SLF001 - our own
                    lease._give_up()  # noqa: SLF001 - or its next renewal would report a loss
                    lease._released = True  # noqa: SLF001 - our own
            return outcome

        return self._use(release)

    def force_release(self, holder: str) -> Released:
        """Release the lease of another holder, which finds it lost at its next renewal.

        The object's history names this caller: its pod, or its user and host.
        """
        signature = self._caller.signature(self._keys.namespace)
        flow = partial(flows.permits.release, holder=check_holder(holder), event="force-released", detail=signature)
        return self._run(flow)

    def status(self) -> PermitStatus:
        """Return a consistent snapshot. Raises `NotFound`."""
        return self._run(flows.snapshots.read_permits)


class GuardedHandle(Guarded, PermitHandle, Pausable):
    """An object that a `with` block can hold: one permit, renewed until the end of the block."""

    def guard(self, **options: Unpack[GuardOptions]) -> Guard:
        """Return a context manager and decorator that holds a renewed lease. Arguments as for `acquire`, or `lock`."""
        return Guard(self._take_for_block, options)

    def _lease_for_block(self) -> Lease:
        return self._take_for_block({})


class Semaphore(GuardedHandle):
    """A number of permits that holders share."""

    kind = Kind.SEMAPHORE

    def define(
        self,
        permits: int | None = None,
        ttl: Duration | None = None,
        policy: Policy = "Strict",
        max_bypass: Duration | None = None,
        *,
        max_hold: Duration | None = None,
        window: Duration | None = None,
        max_per_namespace: int | None = None,
        slots: Sequence[str] = (),
        overrides: Mapping[str, int] | Mapping[int, int] | Mapping[UUID, int] | None = None,
        keyed: bool = False,
        key_ttl: Duration | None = None,
        labels: Mapping[str, str] | None = None,
        owner: str = "cli",
    ) -> Defined:
        """Create the semaphore, or update it.

        With a `window`, it grants at most `permits` in any time of that length. No namespace uses more than
        `max_per_namespace`. `slots` names the permits, and is their default number. A `keyed` one has a state for each
        key, forgotten `key_ttl` after its last use; `overrides` maps keys to other numbers of permits. A holder is
        asked to stop `max_hold` after its grant. Raises `InvalidInput`, `Owned`.
        """
        fields: dict[str, Any] = {"permits": permits, "policy": policy, **keying(keyed=keyed, key_ttl=key_ttl)}
        if overrides and not hasattr(overrides, "items"):
            raise InvalidInput(f"overrides {quoted(overrides)} is not a mapping: write it like {{'acme': 10}}")
        fields["slots"] = slots
        fields["overrides"] = tuple(
            models.Override(key_text(key, "overrides: key"), count) for key, count in (overrides or {}).items()
        )
        if ttl is not None:
            fields["ttl_ms"] = lease_ttl_ms(ttl, endless=True)
        if max_bypass is not None:
            fields["max_bypass_ms"] = limit_ms(max_bypass, what="max bypass")
        if max_hold is not None:
            fields["max_hold_ms"] = to_ms(max_hold, what="max hold")
        if window is not None:
            fields["window_ms"] = to_ms(window, what="window")
        return self.define_spec(models.SemaphoreSpec(max_per_namespace=max_per_namespace, **fields), labels, owner)

    def define_spec(
        self, spec: SemaphoreSpec | Mapping[str, object], labels: Mapping[str, str] | None = None, owner: str = "cli"
    ) -> Defined:
        """Create the semaphore, or update it to this spec. Raises `Owned`."""
        return self._define(spec, labels, owner)

    def acquire(
        self,
        permits: int = 1,
        ttl: Duration | None = None,
        timeout: Duration | None = None,
        priority: int = 0,
        *,
        holder: str | None = None,
        renew: bool | None = None,
        must_exist: bool = False,
        force: bool = False,
        on_progress: Notify | None = None,
        on_lost: Callable[[Lease], object] | None = None,
        **unknown: Never,
    ) -> Lease:
        """Acquire permits. A `timeout` of None waits without end, 0 tries once. A `ttl` of None is the semaphore's.

        The lease is renewed in the background, at a third of its TTL, until it is released. With a `ttl`, that happens
        only in a `with` block. `renew=True` always renews, and `renew=False` never. If the lease is lost,
        `Lease.lost` is set and `on_lost` is called. Raises `WouldBlock`, `WaitTimeout`, `Impossible`, `NotFound`
        (with a timeout of 0 or `must_exist`), `AlreadyWaiting`, `InvalidInput`.
        """
        if unknown:
            raise lock_compat_hints.no_keyword(unknown)
        flow, make_lease = self._acquisition(
            permits, ttl, timeout, priority, holder=holder, renew=renew, must_exist=must_exist, force=force,
            on_lost=on_lost,
        )  # fmt: skip
        return self._driver.run_into(flow, make_lease, on_progress)

    def status(self) -> SemaphoreStatus:
        """Return a consistent snapshot. Raises `NotFound`."""
        return cast("SemaphoreStatus", super().status())
