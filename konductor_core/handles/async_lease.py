"""Leases for asyncio, with optional renewal in the background, and the guards that hold one during a block.

`lease.py` has the same for threads, and `lease_base.py` what both share.
"""

from __future__ import annotations

import asyncio
import inspect
import sys
from collections.abc import Awaitable, Callable, Coroutine
from contextlib import aclosing, suppress
from functools import partial, wraps
from math import inf
from typing import TYPE_CHECKING, Any, Concatenate, Final, Protocol, Self, cast

from konductor_core.drivers.asyncio_runtime.runtime import AsyncFlag, check_callback, finish, outlast
from konductor_core.drivers.asyncio_runtime.ticks import call_within
from konductor_core.errors import KonductorError, LeaseLost, Unavailable
from konductor_core.flows.acquisition import conflicts, leases, max_hold, permits
from konductor_core.flows.protocol.waiting import CLEANUP_TIMEOUT
from konductor_core.handles.abandonment import warn_abandoned
from konductor_core.handles.blocks import Blocks
from konductor_core.handles.lease_base import LeaseBase, Limited, failed_check_reason
from konductor_core.settings.callers import current_thread_or_task
from konductor_core.values.clock import boottime
from konductor_core.values.process import new_request_id

if TYPE_CHECKING:
    from collections.abc import AsyncGenerator, Generator, Mapping
    from types import TracebackType

    from konductor_core.drivers._async.driver import AsyncDriver
    from konductor_core.flows.acquisition.permits import LeaseState, Released
    from konductor_core.flows.protocol.steps import Answer, Flow
    from konductor_core.values.durations import Duration

__all__ = [
    "Acquiring",
    "AsyncGuard",
    "AsyncGuarded",
    "AsyncLease",
    "acquiring",
    "check_callback",
    "confirms_itself",
    "even_if_interrupted",
    "serve_until_lost",
]


class _Held(Protocol):
    """A lease, or several, as a context manager."""

    async def __aenter__(self) -> Self: ...

    # For pyright, the result of a decorated method is not that of an `async def`.
    def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None, /
    ) -> Awaitable[None]: ...


_CALLBACKS: Final[set[asyncio.Future[Any]]] = set()
"""The running tasks of `on_lost`. An event loop keeps only weak references to its tasks."""


def even_if_interrupted[L: Limited, **P, T](
    method: Callable[Concatenate[L, P], Coroutine[Any, Any, T]],
) -> Callable[Concatenate[L, P], Coroutine[Any, Any, T]]:
    """Run a method of a lease again if its task is cancelled, then raise the cancellation.

    The second run is limited to `CLEANUP_TIMEOUT` seconds, and no cancellation ends it. Releasing a lease twice does no
    harm.
    """

    @wraps(method)
    async def run(self: L, /, *args: P.args, **kwargs: P.kwargs) -> T:
        try:
            return await method(self, *args, **kwargs)
        except asyncio.CancelledError:
            if self.limit == inf:
                self.limit = CLEANUP_TIMEOUT
                with suppress(KonductorError):
                    await finish(lambda: method(self, *args, **kwargs))
            raise

    return run


def confirms_itself(*, renewing: bool) -> bool:
    """Return whether a lease confirms its grant in the background, so that the acquire can return before that."""
    del renewing  # a task can do it in any case
    return True


class AsyncLease(LeaseBase):
    """Permits of one object that a holder has until its TTL ends. `token` grows with every grant.

    An `async with` block renews it, releases it at its end, and raises `LeaseLost` there if it was lost.
    """

    _driver: AsyncDriver
    _renewal: _LeaseTask | None = None
    _cancel_timer: Callable[[], object] | None = None
    """Cancels the next call of `_watch_deadline`."""
    _watchdog: leases.Watchdog | None = None
    _is_lost_used = False
    """True once the program has read `lost`. The deadline is then watched even without renewals."""
    _max_hold_watch: _LeaseTask | None = None
    _superseded_watch: _LeaseTask | None = None

    def __init__(
        self,
        driver: AsyncDriver,
        hold: LeaseState,  # released programs may pass it by this name
        *,
        renewing: bool | None = False,
        at_once: bool = False,
        early: float = 0.0,
        on_lost: Callable[[AsyncLease], object] | None = None,
    ) -> None:
        self._driver = driver
        self._state = hold
        self._taker = current_thread_or_task()
        self._loop = asyncio._get_running_loop()  # noqa: SLF001 - in its `__all__`; a copy may have no loop
        self._on_lost = on_lost
        self._early = early
        self._lost = asyncio.Event()
        self._renewing = renewing
        if renewing or hold.confirmation:
            self._start_renewal(at_once=at_once)
        if hold.may_be_replaced:
            self._watch_superseded()
        if hold.is_limited:
            self._watch_max_hold()

    @property
    def superseded(self) -> asyncio.Event:
        """Set within a second after a newer request has asked the holder to stop: see `on_conflict` of a mutex.

        The lease is held until it is released, and only then the other request is granted.
        """
        self._state.check_process()
        return self._for_library._watch_superseded()  # noqa: SLF001 - our own

    def _watch_superseded(self) -> asyncio.Event:
        """Return the event `superseded`. Start the task that sets it, if that is needed and has not been done."""
        event: asyncio.Event = self.__dict__.setdefault("_superseded", asyncio.Event())

        async def watch(task: _LeaseTask) -> None:
            winner = await self._driver.run(conflicts.await_winner(self._state), stop=task.stopped)
            self._note_winner(winner, event)

        if self._superseded_watch is None and self._may_be_superseded:
            with suppress(RuntimeError):  # no event loop runs in this thread
                asyncio.get_running_loop()
                self._superseded_watch = _LeaseTask(watch, self._state.keys.name)
        return event

    @property
    def overdue(self) -> asyncio.Event:
        """Set when the lease has exceeded its object's `max_hold`. Stop the work then, and release the lease.

        A minute later, Redis refuses its renewals. The end of its block raises `LeaseLost`.
        """
        self._state.check_process()
        return self._for_library._watch_max_hold()  # noqa: SLF001 - our own

    def _watch_max_hold(self) -> asyncio.Event:
        """Return the event `overdue`. Start the task that sets it, if that is needed and has not been done."""
        event: asyncio.Event = self.__dict__.setdefault("_overdue", asyncio.Event())

        async def watch(task: _LeaseTask) -> None:
            limit_ms = await self._driver.run(max_hold.await_overdue(self._state), stop=task.stopped)
            self._note_overdue(limit_ms, event)

        if self._max_hold_watch is None and not self._is_given_up and not self.is_start and self.is_ours:
            with suppress(RuntimeError):  # no event loop runs in this thread
                asyncio.get_running_loop()
                self._max_hold_watch = _LeaseTask(watch, self._state.keys.name)
        return event

    @property
    def lost(self) -> asyncio.Event:
        """Set once Redis has ended the lease, and at the latest at its deadline."""
        self._state.check_process()
        was_used, self._is_lost_used = self._is_lost_used, True
        with suppress(RuntimeError):  # no event loop runs in this thread
            asyncio.get_running_loop()
            if self._state.has_expired(boottime()):
                self._expire()
            elif not was_used and self._cancel_timer is None:
                self._watch_deadline()
        return self._lost

    async def renew(self, ttl: Duration | None = None) -> Self:
        """Renew the lease. A `ttl` replaces its TTL, also for later renewals. Raises `LeaseLost`.

        A renewal in the background goes on afterwards, also when this one is cancelled.
        """
        self._check_renewable()
        await self._renew_by(leases.prolong(self._state, self._new_ttl_ms(ttl)))
        return self

    async def _renew_by(self, flow: Flow[object]) -> None:
        """Run a flow that changes the lease's expiry, while no other renewal is under way. Raises `LeaseLost`."""
        async with self.__dict__.setdefault("_lock", asyncio.Lock()):
            try:
                await self._end_renewal()
                await self._driver.run(flow)
                if self._has_lapsed:
                    self._has_lapsed = False
                    self._lost.clear()
            except LeaseLost as error:
                self._lose(leases.end_reason(error))
                raise
            finally:
                self._start_renewal()

    @even_if_interrupted
    async def release(self) -> Released:
        """Stop renewing and release the lease, also if this is cancelled. Doing it twice does no harm.

        Under a named holder, this ends all acquires of its client, and sets `lost` on the others. Returns `left` if
        another client keeps the lease. If Redis does not answer, this raises `Unavailable`, and the release goes on in
        the background until Redis answers, the lease expires or the client is closed.
        """
        # Acquires that came after an earlier release are not this lease's to end.
        return await self._release(whole_client=not self._released and not self._retry)

    async def _release(self, *, whole_client: bool) -> Released:
        """Release this acquire, or with `whole_client` all acquires of its client under the same holder."""
        state = self._state
        self._give_up()
        # If the program repeats a release that has failed, the retry may have ended the lease. That is no loss.
        answer = await self._driver.run(self._retry.attempt(self.limit)) if self._retry else None
        if answer is None:
            answer = await self._leave(whole_client=whole_client)
        outcome = self._record_release(permits.released(answer))
        if len(answer.reply) > 2:  # the reply names another client that keeps the lease
            return await self._driver.run(permits.release_others(state, answer.reply[2], self.limit))
        return outcome

    async def _leave(self, *, whole_client: bool) -> Answer:
        """Make the call that ends this acquire, or all of its client. Start the retry if the call gets no answer."""
        state = self._state
        request = new_request_id()
        shares = self._shares if whole_client else None
        covered = shares.end(state.token) if shares else ()
        call = permits.leave_call(state, self.limit, "client" if whole_client else "", request)
        try:
            if sent := state.take_confirmation():
                answer = await self._driver.run(permits.call_after(sent, call))
            else:
                answer = await self._driver.call(call)
        except Unavailable as error:
            self._retry_release(error, covered, request)
            if shares:
                shares.end_in_doubt(state.token)
            raise
        if shares:
            shares.end(state.token)
            shares.forget(covered)
        return answer

    def _run_in_background(self, flow: Flow[Answer | None], done: Callable[[Answer | None], object]) -> None:
        async def run() -> None:
            done(await self._driver.run(flow))

        self._driver.servers.background.spawn(run)

    async def _end_block(self) -> None:
        """End a `with` block that the library has opened, unless its release has begun.

        A signal's exception can skip `__aexit__`.
        """
        if not self._is_given_up:
            with suppress(KonductorError):  # the release goes on in the background
                await self.__aexit__(*sys.exc_info())

    def _give_up(self) -> None:
        """Stop renewing and watching the lease, for good. Raises `NotHolder` in another process."""
        self._state.check_process()
        self._is_given_up, self._renewing = True, False
        if self._max_hold_watch is not None:
            self._max_hold_watch.stop()
        if self._superseded_watch is not None:
            self._superseded_watch.stop()
        if self._renewal is not None:
            self._renewal.stop()
        if self._cancel_timer is not None:
            self._cancel_timer()

    def _renew_from_now_on(self) -> None:
        if self._renewal is None or self._renewal.is_done:  # else the task that confirms the grant goes on to renew
            self._start_renewal()

    def _start_renewal(self, *, at_once: bool = False) -> None:
        """Start the task that renews the lease or confirms its grant. If neither is needed, only watch the deadline."""
        if (self._renewing or self._state.confirmation) and self._state.ttl_ms and not self._state.reason:
            keep_renewed = partial(self._for_library._keep_renewed, at_once=at_once)  # noqa: SLF001 - our own
            self._renewal = _LeaseTask(keep_renewed, self._state.keys.name)
            self._watchdog = leases.Watchdog(self._state, self._early)
            self._watchdog.check(boottime())  # the task sets the timer: most leases are released before it begins
        else:
            self._watch_deadline()

    def _watch_deadline(self) -> None:
        """Check the deadline, and set a timer for the next check.

        Does neither if nobody could learn of a loss: the lease is not renewed, it is confirmed, and `lost` was never
        read.
        """
        state = self._state
        now = boottime()
        if self._cancel_timer is not None:
            self._cancel_timer()
            self._cancel_timer = None
        is_wanted = self._renewing or state.is_claim or self._is_lost_used
        if is_wanted and state.ttl_ms and not state.reason and not self._is_given_up:
            self._watchdog = self._watchdog or leases.Watchdog(state, self._early)
            due = self._watchdog.check(now)
            if due is None:
                self._expire()
                return
            self._cancel_timer = call_within(due - now, self._for_library._on_timer)  # noqa: SLF001 - our own
            if self._is_newly_abandoned(now):
                asyncio.get_running_loop().call_soon(warn_abandoned, self.ref, state.holder)

    def _on_timer(self) -> None:
        """Call `_watch_deadline` for the event loop. After an exception, nothing watches the lease, so it is lost."""
        try:
            self._watch_deadline()
        except Exception as error:
            self._lose(failed_check_reason(error), tell=True)
            raise

    async def _end_renewal(self) -> None:
        """Stop the background renewal, and wait for its call. If that arrived later, it would restore the old TTL."""
        if self._renewal is not None:
            self._renewal.stop()
            await self._renewal.join()

    async def _keep_renewed(self, renewal: _LeaseTask, *, at_once: bool) -> None:
        """Renew until told to stop, or just confirm the grant. Mark the lease as lost if that fails."""
        if self._is_given_up and not self._state.confirmation:
            return
        reason = "the task that renewed it has failed"
        try:
            self._watch_deadline()
            only_confirms = not self._renewing
            flow = leases.keep_renewed(self._state, at_once=at_once, once=only_confirms)
            reason = await self._driver.run(flow, stop=renewal.stopped)
            has_block_begun = only_confirms and self._renewing
            if has_block_begun and not reason and not renewal.stopped.is_set():
                self._start_renewal()
        finally:
            if reason and not renewal.stopped.is_set():
                self._lose(reason, tell=True)

    def _lose(self, reason: str, *, tell: bool = False) -> None:
        """Note the loss. With `tell`, call `on_lost` once, before any task that awaits `lost` goes on."""
        if tell and not self._state.reason and self._on_lost is not None:
            asyncio.get_running_loop().call_soon(self._call_on_lost, self._on_lost)
        self._state.reason, self._state.deadline = self._state.reason or reason, -inf
        if self._renewal is not None:
            self._renewal.stop()
        self._set_lost()

    def _lose_from_any_thread(self, reason: str) -> None:
        """Mark the lease as lost in its own event loop, which may run in another thread."""
        if self._loop is None or self._loop is asyncio.get_running_loop():
            self._lose(reason, tell=True)
            return
        self._state.deadline = -inf  # `expires_in` does not wait for the other loop
        with suppress(RuntimeError):  # that loop is closed
            self._loop.call_soon_threadsafe(lambda: self._lose(reason, tell=True))

    def _set_lost(self) -> None:
        self._lost.set()
        if self._group_lost is not None:
            self._group_lost.set()

    def _call_on_lost(self, on_lost: Callable[[AsyncLease], object]) -> None:
        result = on_lost(self._for_program)
        if inspect.isawaitable(result):
            task = asyncio.ensure_future(result)
            _CALLBACKS.add(task)
            task.add_done_callback(_CALLBACKS.discard)

    async def __aenter__(self) -> Self:
        self._released_early = False
        self._begin_block()
        return self

    @even_if_interrupted
    async def __aexit__(self, kind: type[BaseException] | None, *_: object) -> None:
        if not self.is_ours:
            return
        if self._released_early:
            self._warn_if_taken_again()
            return
        try:
            was_lost = (await self._release(whole_client=False)).was_lost
            self._released_early = False
        except Unavailable:
            if kind is None:
                raise
            return  # the block's own error matters more, and the release goes on in the background
        if kind is None:
            self._check_outcome(was_lost=was_lost)


class _LeaseTask:
    """A task that renews or watches a lease until it is told to stop or the lease is lost."""

    def __init__(self, keep: Callable[[_LeaseTask], Coroutine[Any, Any, None]], name: str) -> None:
        self.stopped = AsyncFlag()
        self._task = asyncio.create_task(keep(self), name=f"konductor-renew-{name}")

    @property
    def is_done(self) -> bool:
        """True once the task has ended."""
        return self._task.done()

    def stop(self) -> None:
        """Tell it to stop."""
        self.stopped.set()

    async def join(self) -> None:
        """Wait until it has stopped."""
        if not self._task.done():  # its event loop may have ended
            await asyncio.wait({self._task})


async def serve_until_lost[T](serve: Callable[[AsyncLease], Awaitable[T]], lease: AsyncLease) -> T | None:
    """Await `serve` with the lease, and cancel it once the lease is lost; return its result, or None if it has none."""
    task = asyncio.ensure_future(serve(lease))
    loss_task = asyncio.create_task(lease.lost.wait())
    try:
        await asyncio.wait({task, loss_task}, return_when=asyncio.FIRST_COMPLETED)
    finally:
        loss_task.cancel()
        task.cancel()
        if cancellation := await outlast(task):  # the lease is released only when `serve` has ended
            raise cancellation
    if lease.lost.is_set() and (task.cancelled() or isinstance(task.exception(), LeaseLost)):
        return None
    return task.result()


class Acquiring[H: _Held](Coroutine[Any, Any, H]):
    """The coroutine of an acquire: `await` it for a lease, or use it in `async with`.

    A task can run it, and Python warns if it is never awaited.
    """

    def __init__(self, coroutine: Coroutine[Any, Any, H]) -> None:
        self._coroutine = coroutine
        self._lease: H | None = None
        self._caller = current_thread_or_task()

    def __await__(self) -> Generator[Any, Any, H]:
        return self._coroutine.__await__()

    def send(self, value: Any) -> Any:  # noqa: ANN401 - what the event loop sends and gets
        """Go on with the coroutine."""
        try:
            return self._coroutine.send(value)
        except StopIteration as end:
            # `wait_for` and `shield` run this in a task of their own. The lease belongs to the task that has asked.
            if isinstance(end.value, AsyncLease):
                end.value._taker = self._caller  # noqa: SLF001 - our own
            raise

    def throw(self, *error: Any) -> Any:  # noqa: ANN401 - as above
        """Raise an error in the coroutine."""
        return self._coroutine.throw(*error)

    def close(self) -> None:
        """End the coroutine."""
        self._coroutine.close()

    if not TYPE_CHECKING:  # a type checker would accept any attribute

        def __getattr__(self, name: str) -> object:  # its name, code and frame, for those who debug
            return getattr(self._coroutine, name)

    async def __aenter__(self) -> H:
        self._lease = await self._coroutine
        return await self._lease.__aenter__()

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        if self._lease is not None:
            await self._lease.__aexit__(kind, error, trace)


def acquiring[**P, H: _Held](function: Callable[P, Coroutine[Any, Any, H]]) -> Callable[P, Acquiring[H]]:
    """Let `async with` hold the lease that a coroutine function returns."""

    @wraps(function)
    def begin(*args: P.args, **kwargs: P.kwargs) -> Acquiring[H]:
        return Acquiring(function(*args, **kwargs))

    return begin


class AsyncGuarded:
    """A context manager whose blocks each hold a lease."""

    async def _lease_for_block(self) -> AsyncLease:
        raise NotImplementedError

    @property
    def _blocks(self) -> Blocks[AsyncLease]:
        """The open blocks. They are created at first use, with `setdefault` so that all threads get the same."""
        blocks: Blocks[AsyncLease] | None = self.__dict__.get("_open_blocks")
        return blocks or self.__dict__.setdefault("_open_blocks", Blocks())

    async def __aenter__(self) -> AsyncLease:
        return self._blocks.enter(await self._lease_for_block(), sys._getframe().f_back)  # noqa: SLF001 - documented

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        lease = self._blocks.ending(sys._getframe().f_back)  # noqa: SLF001 - documented
        try:
            if lease:
                await lease.__aexit__(kind, error, trace)
        finally:
            for other in self._blocks.end(lease):
                with suppress(KonductorError):  # its block has ended before; the release is retried
                    await other.__aexit__(None, None, None)


class AsyncGuard(AsyncGuarded):
    """Holds a renewed lease during an `async with` block, or during each call of a decorated `async def`.

    Tasks may share it, and blocks may be nested. Each block has its own lease, or under a named holder its own
    share of one.
    """

    def __init__(self, take: Callable[[Mapping[str, Any]], Awaitable[AsyncLease]], acquire: Mapping[str, Any]) -> None:
        self._take = take
        self._acquire = acquire

    def __call__[**P, T](self, function: Callable[P, T]) -> Callable[P, T]:
        """Hold a lease while the coroutine runs, or an async generator from its first value to its end.

        Raises `TypeError` for other functions, since they cannot wait for the lease.
        """
        body: Callable[P, Any] = function
        # The function may also be a callable object, or be wrapped by another decorator.
        forms = (function, type(function).__call__, inspect.unwrap(function))

        @wraps(function)
        async def generate(*args: P.args, **kwargs: P.kwargs) -> AsyncGenerator[Any, Any]:
            async with await self._take(self._acquire), aclosing(body(*args, **kwargs)) as values:
                # Pass values and exceptions both ways, since async generators have no `yield from`.
                with suppress(StopAsyncIteration):
                    value = await anext(values)
                    while True:
                        try:
                            sent = yield value
                        except BaseException as error:  # noqa: BLE001 - the generator's to handle
                            value = await values.athrow(error)
                        else:
                            value = await values.asend(sent)

        @wraps(function)
        async def call(*args: P.args, **kwargs: P.kwargs) -> Any:  # noqa: ANN401 - what the function returns
            async with await self._take(self._acquire):
                return await body(*args, **kwargs)

        if any(map(inspect.isasyncgenfunction, forms)):
            return cast("Callable[P, T]", generate)
        if any(map(inspect.iscoroutinefunction, forms)):
            return cast("Callable[P, T]", call)
        name = getattr(function, "__qualname__", repr(function))
        raise TypeError(f"{name} is not async: use `async def`, or the guard of a Konductor")

    async def _lease_for_block(self) -> AsyncLease:
        return await self._take(self._acquire)

    def __reduce__(self) -> tuple[Any, ...]:
        return AsyncGuard, (self._take, self._acquire)
