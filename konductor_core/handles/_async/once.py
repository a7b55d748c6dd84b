"""Handle of a Once, and the lease under which it runs."""

from __future__ import annotations

from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, cast

from konductor_core import flows
from konductor_core.errors import AlreadyDone, KonductorError, LeaseLost, NotHolder, Unavailable
from konductor_core.handles._async.locks import AsyncLockHandle
from konductor_core.handles.async_lease import AsyncLease, acquiring, check_callback, even_if_interrupted
from konductor_core.handles.calling_task import for_calling_task
from konductor_core.values.durations import timeout_ms
from konductor_core.values.identity import Kind
from konductor_core.values.names import TEXT_MAX, check_text

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable
    from typing import Unpack

    from konductor_core.flows.opening.onces import Completed, Done
    from konductor_core.flows.protocol.steps import Notify
    from konductor_core.handles._async.permits import AsyncAcquireOptions
    from konductor_core.models import OnceStatus
    from konductor_core.values.durations import Duration

__all__ = ["AsyncOnce", "AsyncRun"]


class AsyncRun(AsyncLease):
    """The lease under which a Once runs. A block completes the run at its end, or fails it with the block's error."""

    _has_succeeded = False
    """True once `complete` was called. The program may repeat that call until the lease expires."""

    @even_if_interrupted
    async def complete(self, result: str = "") -> Completed:
        """Stop renewing and mark the Once as done, also if this is interrupted.

        Raises `LeaseLost`, `AlreadyDone`, and `InvalidInput` for a result of more than 1,000 characters.
        """
        check_text(result, "result")
        self._give_up()
        self._has_succeeded = True
        state = self._state
        completed = await self._driver.run(
            flows.onces.complete(state.keys, state.holder, state.token, result, seconds=self.limit)
        )
        self._released = True
        self._unlist()
        return completed

    @even_if_interrupted
    async def fail(self, reason: str = "") -> None:
        """Stop renewing and let another holder run it, also if this is interrupted.

        Raises `LeaseLost`, `AlreadyDone`, and `InvalidInput` for a reason of more than 1,000 characters. After
        `Unavailable`, the lease is released in the background, but the failure is not recorded.
        """
        check_text(reason, "reason")
        self._give_up()
        flow = flows.onces.fail(self._state.keys, self.holder, self.token, reason, seconds=self.limit)
        try:
            await self._driver.run(flow)
        except Unavailable as error:
            # To repeat this call would also end a later run under the same holder, which has the same token.
            if not self._has_succeeded:  # a release would let another holder do the finished work again
                self._retry_release(error)
            raise
        except LeaseLost:
            # If the program repeats the call, the retry may have ended the run. That is no loss.
            if not self._retry or (await self.release()).was_lost:
                raise
        self._released = True
        self._unlist()

    @even_if_interrupted
    async def __aexit__(self, kind: type[BaseException] | None, *error: object) -> None:
        if self._released or not self.is_ours:
            return
        if kind is None:
            await self.complete()
            return
        with suppress(KonductorError):  # the error of the block matters more
            reason = str(error[0]) or kind.__name__
            await self.fail(reason[:TEXT_MAX])


class AsyncOnce(AsyncLockHandle):
    """Work that is done once, by one of several holders."""

    kind = Kind.ONCE
    _lease = AsyncRun
    _claims = False  # only a confirmed run can be completed

    @acquiring
    async def begin(
        self,
        ttl: Duration | None = None,
        timeout: Duration | None = None,
        priority: int = 0,
        **options: Unpack[AsyncAcquireOptions],
    ) -> AsyncRun:
        """Acquire the lease to run it. Waits while another holder runs it: without end if `timeout` is None.

        A `timeout` of 0 tries once. Raises `AlreadyDone`. The other arguments and errors are those of
        `AsyncSemaphore.acquire`.
        """
        run = await self._use(
            lambda _: self._take(options, permits=1, ttl=ttl, timeout=timeout, priority=priority), timeout_ms(timeout)
        )
        return run  # type: ignore[return-value]  # noqa: RET504 - during `cast`, a signal's exception could drop it

    async def run[T](
        self,
        function: Callable[[], Awaitable[T]],
        ttl: Duration | None = None,
        timeout: Duration | None = None,
        *,
        priority: int = 0,
        holder: str | None = None,
        on_progress: Notify | None = None,
    ) -> T | None:
        """Call `function` and return its result, or return None if it was done before.

        Waits while another holder runs it, and calls `function` if that run fails. An error of `function` fails the run
        and is raised. If the result is text, `status` shows its first 1,000 characters.
        """
        check_callback(function, "function")
        run = None
        try:
            run = await self.begin(ttl, timeout, priority, holder=holder, renew=True, on_progress=on_progress)
            async with run:
                value = await function()
                await run.complete(value[:TEXT_MAX] if isinstance(value, str) else "")
                return value
        except AlreadyDone:
            if run is not None:  # raised after `begin`, so `function` was called
                raise
        finally:
            if run is not None:  # a signal's exception may have come before the block began, or skipped its end
                await run._end_block()  # noqa: SLF001 - our own
        return None

    @for_calling_task
    async def complete(self, holder: str | None = None, token: int | None = None, *, result: str = "") -> Completed:
        """Mark it as done by its holder. Raises `AlreadyDone`, `LeaseLost`, `NotHolder`, `NotFound`.

        The default is the run that this thread or task has begun through this handle, else that of the default holder.
        """
        if run := self._own_run(holder, token):
            return await run.complete(result)
        text = check_text(result, "result")
        flow = partial(flows.onces.complete, token=token, result=text, script=self._caller.script)
        return await self._run(lambda keys: flow(keys, self.holder_name(holder)))

    @for_calling_task
    async def fail(self, holder: str | None = None, token: int | None = None, *, reason: str = "") -> None:
        """Fail the run of a holder, and let another holder run it. Raises what `complete` raises."""
        if run := self._own_run(holder, token):
            await run.fail(reason)
            return
        text = check_text(reason, "reason")
        flow = partial(flows.onces.fail, token=token, reason=text, script=self._caller.script)
        try:
            await self._run(lambda keys: flow(keys, self.holder_name(holder)))
        except LeaseLost, NotHolder:
            # The program may be repeating a call that got no answer. If the retry has ended its run, that is no loss.
            own_lease = self._own_lease(holder, token)
            if own_lease is None or not own_lease._retry or not own_lease._released:  # noqa: SLF001 - our own
                raise
            own_lease._unlist()  # noqa: SLF001 - our own

    def _own_run(self, holder: str | None, token: int | None) -> AsyncRun | None:
        """Return the caller's run unless it has ended. A Once has one runner, so no other holder can be meant then."""
        run = self._own_lease(holder, token)
        return run if isinstance(run, AsyncRun) and run.expires_in else None

    async def wait(
        self,
        timeout: Duration | None = None,
        *,
        must_exist: bool = False,
        on_progress: Notify | None = None,
    ) -> Done:
        """Wait until it is done, without running it. A `timeout` of None waits without end, 0 checks once.

        Raises `WaitTimeout`, `NotFound`.
        """
        waiter_name = self._caller.waiter(self._keys.namespace)
        wait_ms = timeout_ms(timeout)
        flow = partial(flows.onces.wait, timeout_ms=wait_ms, must_exist=must_exist, who=waiter_name)
        return await self._run(flow, on_progress, wait_ms)

    async def status(self) -> OnceStatus:
        """Return a consistent snapshot. Raises `NotFound`."""
        return cast("OnceStatus", await super().status())
