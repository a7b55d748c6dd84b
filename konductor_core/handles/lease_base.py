"""What the leases for threads and for asyncio share: their fields, and the logic that does not wait.

Work is *superseded* if it is skipped or cancelled in favour of other work, because of a mutex's `onConflict`.
"""

import logging
import os
import weakref
from collections.abc import Callable, Iterable, Sequence
from copy import copy
from math import inf
from typing import TYPE_CHECKING, Any, Final, Protocol, Self, overload

from konductor_core.errors import LeaseLost
from konductor_core.flows.acquisition.leases import ENDED, expiry_reason
from konductor_core.flows.acquisition.permits import released
from konductor_core.flows.acquisition.refusals import exceeded
from konductor_core.flows.acquisition.release_retries import ReleaseRetry, is_worth_retrying
from konductor_core.handles import lock_compat_hints
from konductor_core.handles.abandonment import Reachability
from konductor_core.handles.caller import lease_ttl_ms
from konductor_core.values import process
from konductor_core.values.clock import boot_id, boottime
from konductor_core.values.durations import about
from konductor_core.values.identity import Kind

if TYPE_CHECKING:
    from konductor_core.errors import KonductorError
    from konductor_core.flows.acquisition.permits import LeaseState, Released
    from konductor_core.flows.protocol.steps import Answer, Flow
    from konductor_core.handles.shares import Share, Shares
    from konductor_core.values.durations import Duration

__all__ = ["LeaseBase", "LeasesBase", "Limited", "failed_check_reason"]

NO_PROCESS: Final = 0
"""The process ID in the state of a pickled lease. No process has it, so none can renew or release the copy."""


def failed_check_reason(error: BaseException) -> str:
    """Return why a lease counts as lost after the periodic check of its deadline has raised `error`."""
    return f"the check of its deadline has failed with {error!r}"


class Limited(Protocol):
    """A lease, or several. `limit` is the timeout of its calls in seconds."""

    limit: float


class LeaseBase:
    """The fields of a lease. Only the process that acquired it can renew or release it.

    A forked child, and a process that unpickles the lease, can read it and use its token.
    """

    limit = inf
    _driver: Any
    _state: LeaseState
    _early = 0.0
    """The fraction of the TTL that is still left when a lease that cannot be renewed counts as lost."""
    _renewing: bool | None = False
    """True while the lease is to be renewed in the background. None if that begins with a `with` block."""
    _is_given_up = False
    """True once the program has begun to release it. Nothing renews or watches it then."""
    _has_lapsed = False
    """True if `lost` was set because a lease without renewals has reached its deadline. It can still be renewed."""
    _group_lost: Any = None
    """The event `lost` of the leases that were acquired together with this one."""
    _group_superseded: Any = None
    superseded_by = ""
    """The holder that has asked it to stop, once `superseded` is set."""
    _group_overdue: Any = None
    exceeded_ms = 0
    """The `maxHold` in milliseconds that it has exceeded, once `overdue` is set."""
    _taker_reference: weakref.ref[object]
    """Weak, because a failed task keeps its variables alive through its traceback, and with them the lease."""
    _reachability: Reachability[Self] | None = None
    """Set if the program has got a twin of the lease: see `abandonment.py`."""
    _listed_in: dict[Any, None] | None = None
    """The leases of its handle, from which this one removes itself at its release."""
    _shares: Shares | None = None
    """Under a named holder, all acquires of its client."""
    _released = False
    _released_early = False
    """True if the caller has released it before the end of its block, which then has nothing to do."""
    _retry: ReleaseRetry | None = None
    """The retry of its release, once Redis has left that unanswered."""
    _is_ended_by_retry = False
    """True if a retry may end it at any moment: its own, or that of another acquire of its client."""

    @property
    def ref(self) -> str:
        """The object, like `semaphore/gpu`."""
        return self._state.keys.id

    @property
    def holder(self) -> str:
        """The holder's name."""
        if self._reachability is not None:
            self._reachability.may_warn = False  # with the name, any handle can release the lease
        return self._state.holder

    @property
    def permits(self) -> int:
        """The number of permits."""
        return self._state.permits

    @property
    def slots(self) -> tuple[str, ...]:
        """The names of its permits, if the semaphore has slots."""
        return self._state.slots

    @property
    def token(self) -> int:
        """The fencing token. The storage of a slot, or of an object with one holder, can refuse smaller ones."""
        return self._state.token

    @property
    def ttl_ms(self) -> int:
        """The TTL in milliseconds; 0 for a lease without an end."""
        return self._state.ttl_ms

    @property
    def is_start(self) -> bool:
        """True if it counts as a start in a semaphore's window: it needs no renewal, and a release does nothing."""
        return self._state.is_start

    @property
    def may_be_replaced(self) -> bool:
        """True if it is known to be of a mutex with `onConflict: Replace`."""
        return self._state.may_be_replaced

    @property
    def may_be_stopped(self) -> bool:
        """True if it is known that `superseded` or `overdue` may be set."""
        return self._state.may_be_replaced or self._state.is_limited

    @property
    def expires_in(self) -> float:
        """Seconds until the lease may expire, by the boot clock; 0 once released or lost, infinite without an end."""
        return 0.0 if self._released else max(0.0, self._state.deadline - boottime())

    @property
    def reason(self) -> str:
        """The reason why the lease was lost; empty while it is held."""
        return self._state.reason or (expiry_reason(self._state) if self._has_lapsed else "")

    @property
    def is_ours(self) -> bool:
        """True if this process acquired the lease itself, and did not get it by a fork or a pickle."""
        return self._state.process == os.getpid()

    @property
    def _taker(self) -> object:
        """The thread or task that has acquired the lease. Once that is garbage, an object that is no caller."""
        return self._taker_reference() or self._taker_reference

    @_taker.setter
    def _taker(self, taker: object) -> None:
        self._taker_reference = weakref.ref(taker)

    def _watch_abandonment(self, handle_leases: object = None) -> Self:
        """Warn if the program abandons the lease. Return the twin, which the program must get in place of the lease."""
        self._reachability = Reachability(self, handle_leases)
        return self._for_program

    @property
    def _for_program(self) -> Self:
        """The object by which the program knows the lease."""
        return self._reachability.twin_of(self) if self._reachability else self

    @property
    def _for_library(self) -> Self:
        """The object by which the library knows the lease. Work in the background must refer to no other."""
        lease = self._reachability.lease() if self._reachability else None
        return lease or self

    def _is_newly_abandoned(self, now: float) -> bool:
        """Return True, once, if the lease is renewed although the program can no longer release it."""
        if self._reachability is None or self._driver.is_closed:
            return False
        return self._reachability.is_warning_due(self._taker, now)

    def _new_ttl_ms(self, ttl: Duration | None) -> int | None:
        """Return the TTL for a renewal. It may be 0 in a pod, and for a lease that has no end already."""
        if ttl is None:
            return None
        return lease_ttl_ms(ttl, endless=not self.ttl_ms or bool(process.owner(os.environ).uid))

    def _begin_block(self) -> None:
        """Renew the lease from now on, unless that happens already or the program has passed `renew=False`."""
        if self._renewing is None and self.is_ours:
            self._renewing = True
            self._renew_from_now_on()

    def _renew_from_now_on(self) -> None:
        raise NotImplementedError

    def _give_up(self) -> None:
        raise NotImplementedError

    def _expire(self) -> None:
        """Set `lost`, because the deadline has passed.

        The loss is final if the lease is renewed in the background, or its grant is not confirmed. Otherwise the
        program may still try to renew it.
        """
        if self._is_given_up or self._state.reason:
            return
        if self._renewing or self._state.is_claim:
            self._lose(expiry_reason(self._state, self._early), tell=True)
        else:
            self._has_lapsed = True
            self._set_lost()

    def _lose(self, reason: str, *, tell: bool = False) -> None:
        """Mark the lease as lost for good. With `tell`, also call `on_lost`, once."""
        raise NotImplementedError

    def _lose_from_any_thread(self, reason: str) -> None:
        self._lose(reason, tell=True)

    def _set_lost(self) -> None:
        raise NotImplementedError

    @property
    def _may_be_superseded(self) -> bool:
        return self._state.keys.kind is Kind.MUTEX and not self._is_given_up and self.is_ours

    def _note_winner(self, winner: str | None, event: Any) -> None:  # noqa: ANN401 - of threads or of asyncio
        """Set `superseded`, which is `event`, here and in the lease's group. An empty `winner` does nothing."""
        if winner:
            self.superseded_by = winner
            for lease_or_group_event in (event, self._group_superseded):
                if lease_or_group_event:
                    lease_or_group_event.set()

    def _note_overdue(self, limit_ms: int | None, event: Any) -> None:  # noqa: ANN401 - of threads or of asyncio
        """Set `overdue`, which is `event`, here and in the lease's group. A `limit_ms` of 0 does nothing."""
        if limit_ms:
            self.exceeded_ms = limit_ms
            for lease_or_group_event in (event, self._group_overdue):
                if lease_or_group_event:
                    lease_or_group_event.set()

    def _check_outcome(self, *, was_lost: bool) -> None:
        """Raise `LeaseLost` at the end of a block whose work must not count as a success."""
        if self.exceeded_ms:
            raise exceeded(self.ref, self.holder, self.exceeded_ms)
        if was_lost:
            raise LeaseLost(f"{self.ref} was lost while held: {self._state.reason or ENDED}")

    def _unlist(self) -> None:
        """Remove the lease from those that its handle remembers, and from the shares of its holder."""
        if self._listed_in:
            self._listed_in.pop(self._for_library, None)
        if self._shares:
            self._shares.forget([self])

    def _warn_if_taken_again(self) -> None:
        """Warn at the end of a block that has unlocked and locked again. `threading` would release that lock here."""
        handle_leases = list(self._listed_in or ())
        if any(lease._taker is self._taker and lease.token > self.token for lease in handle_leases):  # noqa: SLF001 - our own
            logging.getLogger("konductor_core").warning(
                "%s was acquired again within its block, and stays held after the block: use a second block", self.ref
            )

    def _record_release(self, outcome: Released) -> Released:
        """Update the lease with the outcome of its release, and return that outcome."""
        self._unlist()
        if outcome.was_lost:
            self._state.deadline = -inf
        else:
            self._released = self._released_early = True
        return outcome

    def _retry_release(self, error: KonductorError, covered: Sequence[Share] = (), request: str = "") -> None:
        """Go on in the background with a release that has failed with `error`.

        `covered` are the acquires of its client that the call was meant to end too, as they were when it began.
        `request` is the ID of the call.
        """
        state = self._state
        # Only a client's own acquires have `sharing`. An adopted lease is released by name, and a pod's lease is the
        # same member at each acquire. For both, a retry could end a later acquire.
        is_own_acquire = state.sharing is not None and not state.is_start
        if self._retry or self._released or not is_own_acquire or not is_worth_retrying(error):
            return
        others = [lease for lease in covered if lease is not self and not lease._released]  # noqa: SLF001 - our own
        self._is_ended_by_retry = True
        for lease in others:
            lease._is_ended_by_retry = True  # noqa: SLF001 - our own
        self._retry = ReleaseRetry(state, [lease._state for lease in others], request, boottime())  # noqa: SLF001 - our own
        self._run_in_background(self._retry.persist(), self._note_late_answer)

    def _run_in_background(self, flow: Flow[Answer | None], done: Callable[[Answer | None], object]) -> None:
        raise NotImplementedError

    def _note_late_answer(self, answer: Answer | None) -> None:
        """Note the result of the retry.

        The handle still lists the lease: a program that repeats its `release()` means this lease, not an earlier one.
        """
        if answer is None:
            return
        if released(answer).was_lost:
            self._state.deadline = -inf
        else:
            self._released = True

    def _check_renewable(self) -> None:
        """Raise `NotHolder` in another process, and `LeaseLost` if a retry may end the lease just after a renewal."""
        self._state.check_process()
        if self._is_ended_by_retry:
            raise LeaseLost(f"{self.ref} cannot be renewed after its release", hint="acquire it again")

    if not TYPE_CHECKING:  # a type checker would accept any attribute

        def __getattr__(self, name: str) -> object:
            raise lock_compat_hints.no_attribute(self, name, lock_compat_hints.OF_LEASES)

    def __repr__(self) -> str:
        seconds_left = self.expires_in
        if self._released:
            state = "released"
        elif seconds_left == inf:
            state = "without end"
        elif seconds_left:
            state = f"{about(round(seconds_left * 1000))} left"
        else:
            state = "ended"
        return f"<{type(self).__name__} of {self.ref}, holder {self._state.holder}, token {self.token}, {state}>"

    def __reduce__(self) -> tuple[Any, ...]:
        state = copy(self._state)
        state.process, state.confirmation = NO_PROCESS, None  # a pending confirmation has a connection
        return _copy, (type(self), self._driver, state, boot_id())


def _copy(lease_class: Callable[[Any, LeaseState], LeaseBase], driver: Any, state: LeaseState, boot: str) -> LeaseBase:  # noqa: ANN401
    """Return an unpickled lease, which can only be read.

    After a reboot, or on another machine, its deadline by the boot clock means nothing, so it counts as expired.
    """
    if state.ttl_ms and boot != boot_id():
        state.deadline = -inf
    return lease_class(driver, state)


class LeasesBase[H: LeaseBase](Sequence[H]):
    """A lease of each object that was acquired together, sorted by name."""

    limit = inf
    _leases: tuple[H, ...]

    def __init__(self, leases: Iterable[H]) -> None:
        self._leases = tuple(leases)

    @overload
    def __getitem__(self, index: int) -> H: ...

    @overload
    def __getitem__(self, index: slice) -> Sequence[H]: ...

    def __getitem__(self, index: int | slice) -> H | Sequence[H]:
        return self._leases[index]

    def __len__(self) -> int:
        return len(self._leases)

    @property
    def ttl_ms(self) -> int:
        """The shortest TTL in milliseconds; 0 if no lease has an end."""
        return min((lease.ttl_ms for lease in self if lease.ttl_ms), default=0)

    @property
    def expires_in(self) -> float:
        """Seconds until the first lease may expire, by the boot clock; infinite without an end."""
        return min(lease.expires_in for lease in self)

    @property
    def superseded_by(self) -> str:
        """The holder that has asked one of them to stop, once `superseded` is set."""
        return next((lease.superseded_by for lease in self if lease.superseded_by), "")

    def _watch_abandonment(self) -> None:
        """Warn about each lease that the program abandons."""
        self._leases = tuple(lease._watch_abandonment() for lease in self)  # noqa: SLF001 - our own

    def check_process(self) -> None:
        """Raise `NotHolder` in any process but the one that acquired the leases."""
        for lease in self:
            lease._state.check_process()  # noqa: SLF001 - our own

    def __repr__(self) -> str:
        return f"<{type(self).__name__} {', '.join(map(repr, self))}>"

    def __reduce__(self) -> tuple[Any, ...]:
        return type(self), (self._leases,)
