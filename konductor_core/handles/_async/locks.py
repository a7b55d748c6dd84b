"""Handles of the objects with a fixed number of permits: Mutex, RWMutex, Lease."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final, cast

from konductor_core import models
from konductor_core.errors import InvalidInput
from konductor_core.handles._async.pauses import AsyncPausable
from konductor_core.handles._async.permits import AsyncGuardedHandle, AsyncPermitHandle
from konductor_core.handles.async_lease import AsyncGuard, acquiring, serve_until_lost
from konductor_core.handles.caller import keying, lease_ttl_ms
from konductor_core.handles.calling_task import for_calling_task
from konductor_core.values.amounts import MODE_PERMITS
from konductor_core.values.durations import limit_ms, to_ms
from konductor_core.values.identity import Kind

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Mapping
    from typing import Unpack

    from konductor_core.flows.acquisition.permits import Released
    from konductor_core.flows.protocol.objects import Defined
    from konductor_core.flows.protocol.steps import Notify
    from konductor_core.handles._async.permits import AsyncAcquireOptions, AsyncGuardOptions
    from konductor_core.handles.async_lease import AsyncLease
    from konductor_core.models import LeaseStatus, LockSpec, MutexStatus, OnConflict, RWMutexStatus
    from konductor_core.values.durations import Duration

__all__ = ["AsyncLockHandle", "AsyncMutex", "AsyncNamedLease", "AsyncRWMutex"]


LEADER_STOP_FRACTION: Final = 0.25
"""The fraction of the TTL that a leader has left to stop in when its lease cannot be renewed."""


def _duration_fields(ttl: Duration | None, max_bypass: Duration | None, max_hold: Duration | None) -> dict[str, Any]:
    """Return the fields of a spec, in milliseconds, for the arguments that are not None."""
    fields = {}
    if ttl is not None:
        fields["ttl_ms"] = lease_ttl_ms(ttl, endless=True)
    if max_bypass is not None:
        fields["max_bypass_ms"] = limit_ms(max_bypass, what="max bypass")
    if max_hold is not None:
        fields["max_hold_ms"] = to_ms(max_hold, what="max hold")
    return fields


class AsyncLockHandle(AsyncPermitHandle):
    """An object with a fixed number of permits."""

    async def define(
        self,
        ttl: Duration | None = None,
        *,
        max_bypass: Duration | None = None,
        max_hold: Duration | None = None,
        keyed: bool = False,
        key_ttl: Duration | None = None,
        labels: Mapping[str, str] | None = None,
        owner: str = "cli",
    ) -> Defined:
        """Create the object, or update it. The arguments are those of `AsyncSemaphore.define`.

        Without `key_ttl`, a keyed once never forgets a finished key. Raises `InvalidInput`, `Owned`.
        """
        if max_hold is not None and self.kind is Kind.ONCE:
            raise InvalidInput("a once has no max_hold", hint="let its task hold a mutex that has one")
        spec_class = cast("type[LockSpec]", models.SPECS[self.kind])
        fields = _duration_fields(ttl, max_bypass, max_hold) | keying(keyed=keyed, key_ttl=key_ttl)
        return await self.define_spec(spec_class(**fields), labels, owner)

    async def define_spec(
        self, spec: LockSpec | Mapping[str, object], labels: Mapping[str, str] | None = None, owner: str = "cli"
    ) -> Defined:
        """Create the object, or update it to this spec. Raises `Owned`."""
        return await self._define(spec, labels, owner)


class AsyncMutex(AsyncLockHandle, AsyncGuardedHandle):
    """A lock that one holder has at a time."""

    kind = Kind.MUTEX

    async def define(
        self,
        ttl: Duration | None = None,
        *,
        on_conflict: OnConflict = "Queue",
        max_bypass: Duration | None = None,
        max_hold: Duration | None = None,
        keyed: bool = False,
        key_ttl: Duration | None = None,
        labels: Mapping[str, str] | None = None,
        owner: str = "cli",
    ) -> Defined:
        """Create the mutex, or update it. Raises `InvalidInput`, `Owned`.

        `on_conflict` is what a request does that finds it held: with `Skip` it ends at once, with `KeepNewest` it ends
        older waiters, and with `Replace` it also asks the holder to stop. With those two, a keyed mutex never forgets a
        key unless it has a `key_ttl`.
        """
        fields = _duration_fields(ttl, max_bypass, max_hold) | keying(keyed=keyed, key_ttl=key_ttl)
        return await self.define_spec(models.MutexSpec(on_conflict=on_conflict, **fields), labels, owner)

    @acquiring
    async def lock(
        self,
        ttl: Duration | None = None,
        timeout: Duration | None = None,
        priority: int = 0,
        **options: Unpack[AsyncAcquireOptions],
    ) -> AsyncLease:
        """Lock the mutex. A `timeout` of None waits without end, 0 tries once. A `ttl` of None is the mutex's.

        If this holder already has the lock, its TTL is renewed. The other arguments and the errors are those of
        `AsyncSemaphore.acquire`. Raises `Superseded` as `on_conflict` asks.
        """
        return await self._take(options, permits=1, ttl=ttl, timeout=timeout, priority=priority)

    @for_calling_task
    async def unlock(self, holder: str | None = None, token: int | None = None) -> Released:
        """Unlock as `release` does, and return whether it was held, expired or not held. Raises `NotFound`."""
        return await self.release(holder, token)

    async def status(self) -> MutexStatus:
        """Return a consistent snapshot. Raises `NotFound`."""
        return cast("MutexStatus", await super().status())


class AsyncRWMutex(AsyncLockHandle, AsyncPausable):
    """A lock that many readers or one writer have at a time."""

    kind = Kind.RWMUTEX

    @acquiring
    async def read(
        self,
        ttl: Duration | None = None,
        timeout: Duration | None = None,
        priority: int = 0,
        **options: Unpack[AsyncAcquireOptions],
    ) -> AsyncLease:
        """Lock for reading, next to other readers. A `timeout` of None waits without end, 0 tries once.

        New readers queue behind a waiting writer. The other arguments and the errors are those of
        `AsyncSemaphore.acquire`. Raises `Denied` for a holder that has the lock for writing.
        """
        return await self._take(options, permits=MODE_PERMITS["read"], ttl=ttl, timeout=timeout, priority=priority)

    @acquiring
    async def write(
        self,
        ttl: Duration | None = None,
        timeout: Duration | None = None,
        priority: int = 0,
        **options: Unpack[AsyncAcquireOptions],
    ) -> AsyncLease:
        """Lock for writing, exclusively. Otherwise as `read`.

        Raises `Denied` for a holder that has the lock for reading: no lock is upgraded.
        """
        return await self._take(options, permits=MODE_PERMITS["write"], ttl=ttl, timeout=timeout, priority=priority)

    @for_calling_task
    async def unlock(self, holder: str | None = None, token: int | None = None) -> Released:
        """Unlock as `release` does, and return whether the lock was held, expired or not held. Raises `NotFound`."""
        return await self.release(holder, token)

    async def status(self) -> RWMutexStatus:
        """Return a consistent snapshot. Raises `NotFound`."""
        return cast("RWMutexStatus", await super().status())

    def read_guard(self, **options: Unpack[AsyncGuardOptions]) -> AsyncGuard:
        """Return a context manager and decorator that holds a renewed lock for reading. Arguments as for `read`."""
        return AsyncGuard(self._take_for_block, {**options, "permits": MODE_PERMITS["read"]})

    def write_guard(self, **options: Unpack[AsyncGuardOptions]) -> AsyncGuard:
        """Return a context manager and decorator that holds a renewed lock for writing. Arguments as for `write`."""
        return AsyncGuard(self._take_for_block, {**options, "permits": MODE_PERMITS["write"]})


class AsyncNamedLease(AsyncLockHandle, AsyncGuardedHandle):
    """A role, such as that of a leader, that one holder has at a time."""

    kind = Kind.LEASE

    @acquiring
    async def acquire(
        self,
        ttl: Duration | None = None,
        timeout: Duration | None = None,
        priority: int = 0,
        **options: Unpack[AsyncAcquireOptions],
    ) -> AsyncLease:
        """Acquire the lease. A `timeout` of None waits without end, 0 tries once. A `ttl` of None is the object's.

        If this holder already has it, its TTL is renewed and the token stays the same. The other arguments and the
        errors are those of `AsyncSemaphore.acquire`.
        """
        return await self._take(options, permits=1, ttl=ttl, timeout=timeout, priority=priority)

    async def lead[T](
        self,
        serve: Callable[[AsyncLease], Awaitable[T]],
        ttl: Duration | None = None,
        timeout: Duration | None = None,
        priority: int = 0,
        *,
        holder: str | None = None,
        on_progress: Notify | None = None,
    ) -> T:
        """Wait to become the leader, call `serve` with the renewed lease, and return its result.

        `AsyncLease.lost` is set when a lease that cannot be renewed has a quarter of its TTL left. `serve` must end
        within that time: in asyncio it is cancelled, a function of a thread must return. Then this waits to become the
        leader again, and calls `serve` again. The lease is released when `serve` returns or raises. Raises what `serve`
        raises, and `WaitTimeout` for a wait longer than `timeout`.
        """
        while True:
            lease = await self.take(
                1,
                ttl,
                timeout,
                priority,
                holder=holder,
                renew=True,
                on_progress=on_progress,
                early=LEADER_STOP_FRACTION,
            )
            try:
                result = await serve_until_lost(serve, lease)
            finally:
                try:
                    await lease._end_block()  # noqa: SLF001 - our own
                finally:
                    await lease._end_block()  # noqa: SLF001 - a signal's exception may have skipped the first call
            if not lease.lost.is_set():
                return cast("T", result)

    async def status(self) -> LeaseStatus:
        """Return a consistent snapshot. Raises `NotFound`."""
        return cast("LeaseStatus", await super().status())
