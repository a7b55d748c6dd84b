"""Leases for threads, with optional renewal in the background, and the guards that hold one during a block.

`async_lease.py` has the same for asyncio, and `lease_base.py` what both share. Events and locks are created at first
use, with `__dict__.setdefault`, so that two threads get the same one without a lock.
"""

from __future__ import annotations

__lazy_modules__ = ["asyncio"]  # koncli has no memory to spare; Python 3.15 imports it at first use

import asyncio
import inspect
import sys
import threading
from collections.abc import AsyncGenerator, Awaitable, Callable, Generator, Mapping
from contextlib import suppress
from functools import partial, wraps
from math import inf
from typing import TYPE_CHECKING, Any, Concatenate, Self, cast

from konductor_core.drivers.thread_runtime.poller import poll, stop_polling
from konductor_core.drivers.thread_runtime.runtime import Flag, check_callback, spawn
from konductor_core.drivers.thread_runtime.spare_threads import FOR_CALLBACKS, FOR_CALLS
from konductor_core.drivers.thread_runtime.watches import Watch
from konductor_core.errors import KonductorError, LeaseLost, Unavailable
from konductor_core.flows.acquisition import conflicts, leases, max_hold, permits
from konductor_core.flows.protocol.waiting import CLEANUP_TIMEOUT
from konductor_core.handles.abandonment import warn_abandoned
from konductor_core.handles.blocks import Blocks
from konductor_core.handles.lease_base import LeaseBase, Limited, failed_check_reason
from konductor_core.settings.callers import current_thread_or_task
from konductor_core.values.clock import boottime
from konductor_core.values.interruptions import tolerate
from konductor_core.values.process import new_request_id

if TYPE_CHECKING:
    from types import TracebackType

    from konductor_core.drivers._sync.driver import Driver
    from konductor_core.flows.acquisition.permits import LeaseState, Released
    from konductor_core.flows.protocol.steps import Answer, Flow
    from konductor_core.values.durations import Duration

__all__ = [
    "Guard",
    "Guarded",
    "Lease",
    "check_callback",
    "confirms_itself",
    "even_if_interrupted",
    "serve_until_lost",
]


def even_if_interrupted[L: Limited, **P, T](method: Callable[Concatenate[L, P], T]) -> Callable[Concatenate[L, P], T]:
    """Run a method of a lease again if a signal's exception interrupts it, then raise that exception.

    The second run is limited to `CLEANUP_TIMEOUT` seconds. Releasing a lease twice does no harm.
    """

    @wraps(method)
    def run(self: L, /, *args: P.args, **kwargs: P.kwargs) -> T:
        try:
            return method(self, *args, **kwargs)
        except KonductorError:
            raise
        except BaseException:
            if self.limit == inf:
                self.limit = CLEANUP_TIMEOUT
                with suppress(KonductorError):
                    method(self, *args, **kwargs)
            raise

    return run


def confirms_itself(*, renewing: bool) -> bool:
    """Return whether a lease confirms its grant in the background, so that the acquire can return before that."""
    return renewing


class Lease(LeaseBase):
    """Permits of one object that a holder has until its TTL ends. `token` grows with every grant.

    A `with` block renews it, releases it at its end, and raises `LeaseLost` there if it was lost. A forked child can
    only read it: `renew`, `release` and `lost` raise `NotHolder` there, and the end of the block releases nothing.
    """

    _driver: Driver
    _renewal: _Renewal | None = None
    _max_hold_watch: tuple[threading.Event, Flag] | None = None
    """The event `overdue`, and the flag that stops its watch."""
    _superseded_watch: tuple[threading.Event, Flag] | None = None
    """The event `superseded`, and the flag that stops its watch."""

    def __init__(
        self,
        driver: Driver,
        hold: LeaseState,  # released programs may pass it by this name
        *,
        renewing: bool | None = False,
        at_once: bool = False,
        early: float = 0.0,
        on_lost: Callable[[Lease], object] | None = None,
    ) -> None:
        self._driver = driver
        driver.has_held = True
        self._state = hold
        self._taker = current_thread_or_task()
        self._on_lost = on_lost
        self._early = early
        self._renewing = renewing
        if renewing:
            self._start_renewal(at_once=at_once)
        if hold.may_be_replaced:
            self._watch_superseded()
        if hold.is_limited:
            self._watch_max_hold()

    @property
    def superseded(self) -> threading.Event:
        """Set within a second after a newer request has asked the holder to stop: see `on_conflict` of a mutex.

        The lease is held until it is released, and only then the other request is granted.
        """
        self._state.check_process()
        return self._for_library._watch_superseded()  # noqa: SLF001 - our own

    def _watch_superseded(self) -> threading.Event:
        """Return the event `superseded`. The first call starts the watch that sets it, if one is needed."""
        new_watch = threading.Event(), Flag()
        event, stop = watch = self.__dict__.setdefault("_superseded_watch", new_watch)
        if watch is new_watch and self._may_be_superseded:
            flow = conflicts.await_winner(self._state)
            Watch(self._driver, self._state, flow, partial(self._note_winner, event=event), stop).start()
        return cast("threading.Event", event)

    @property
    def overdue(self) -> threading.Event:
        """Set when the lease has exceeded its object's `max_hold`. Stop the work then, and release the lease.

        A minute later, Redis refuses its renewals. The end of its block raises `LeaseLost`.
        """
        self._state.check_process()
        return self._for_library._watch_max_hold()  # noqa: SLF001 - our own

    def _watch_max_hold(self) -> threading.Event:
        """Return the event `overdue`. The first call starts the watch that sets it, if one is needed."""
        new_watch = threading.Event(), Flag()
        event, stop = watch = self.__dict__.setdefault("_max_hold_watch", new_watch)
        if watch is new_watch and not self._is_given_up and not self.is_start and self.is_ours:
            flow = max_hold.await_overdue(self._state)
            Watch(self._driver, self._state, flow, partial(self._note_overdue, event=event), stop).start()
        return cast("threading.Event", event)

    @property
    def lost(self) -> threading.Event:
        """Set once Redis has ended the lease, and at the latest at its deadline."""
        self._state.check_process()
        if self._state.has_expired(boottime()):
            self._expire()
        elif self._renewal is None:
            with tolerate(RuntimeError):  # no thread can start
                self._start_renewal()
        return self._lost_event

    @property
    def _lost_event(self) -> threading.Event:
        event: threading.Event | None = self.__dict__.get("_lost")
        return event or self.__dict__.setdefault("_lost", threading.Event())

    def renew(self, ttl: Duration | None = None) -> Self:
        """Renew the lease. A `ttl` replaces its TTL, also for later renewals. Raises `LeaseLost`.

        A renewal in the background goes on afterwards, also when this one is interrupted.
        """
        self._check_renewable()
        ttl_ms = self._new_ttl_ms(ttl)
        with self.__dict__.setdefault("_lock", threading.RLock()):  # a signal handler may renew during a renewal
            try:
                try:
                    if self._renewal is not None:
                        self._renewal.pause()  # if its call arrived later, it would restore the old TTL
                    self._driver.run(leases.prolong(self._state, ttl_ms))
                except LeaseLost as error:
                    self._lose(leases.end_reason(error))
                    raise
                if self._has_lapsed:
                    self._has_lapsed = False
                    self._lost_event.clear()
                self._resume_renewal()
            except BaseException:
                self._resume_renewal()
                raise
        return self

    @even_if_interrupted
    def release(self) -> Released:
        """Stop renewing and release the lease, also if a signal interrupts this. Doing it twice does no harm.

        Under a named holder, this ends all acquires of its client, and sets `lost` on the others. Returns `left` if
        another client keeps the lease. If Redis does not answer, this raises `Unavailable`, and the release goes on in
        the background until Redis answers, the lease expires or the client is closed.
        """
        # Acquires that came after an earlier release are not this lease's to end.
        return self._release(whole_client=not self._released and not self._retry)

    def _release(self, *, whole_client: bool) -> Released:
        """Release this acquire, or with `whole_client` all acquires of its client under the same holder."""
        state = self._state
        self._give_up()
        # If the program repeats a release that has failed, the retry may have ended the lease. That is no loss.
        answer = self._driver.run(self._retry.attempt(self.limit)) if self._retry else None
        if answer is None:
            answer = self._leave(whole_client=whole_client)
        outcome = self._record_release(permits.released(answer))
        if len(answer.reply) > 2:  # the reply names another client that keeps the lease
            return self._driver.run(permits.release_others(state, answer.reply[2], self.limit))
        return outcome

    def _leave(self, *, whole_client: bool) -> Answer:
        """Make the call that ends this acquire, or all of its client. Start the retry if the call gets no answer."""
        state = self._state
        request = new_request_id()
        shares = self._shares if whole_client else None
        covered = shares.end(state.token) if shares else ()
        call = permits.leave_call(state, self.limit, "client" if whole_client else "", request)
        try:
            if sent := state.take_confirmation():
                answer = self._driver.run(permits.call_after(sent, call))
            else:
                answer = self._driver.call(call)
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
        Watch(self._driver, self._state, flow, done, Flag()).start()

    def _end_block(self) -> None:
        """End a `with` block that the library has opened, unless its release has begun.

        A signal's exception can skip `__exit__`.
        """
        if not self._is_given_up:
            with suppress(KonductorError):  # the release goes on in the background
                self.__exit__(*sys.exc_info())

    def _give_up(self) -> None:
        """Stop renewing and watching the lease, for good. Raises `NotHolder` in another process."""
        self._state.check_process()
        self._is_given_up, self._renewing = True, False
        if self._max_hold_watch is not None:
            _, stop = self._max_hold_watch
            stop.set()
        if self._superseded_watch is not None:
            _, stop = self._superseded_watch
            stop.set()
        if self._renewal is not None:
            self._renewal.stop()

    def _resume_renewal(self) -> None:
        if self._renewing or self._renewal is not None:
            self._start_renewal()

    def _renew_from_now_on(self) -> None:
        self._start_renewal()

    def _start_renewal(self, *, at_once: bool = False) -> None:
        """Watch the deadline from now on, and renew the lease if the program has asked for that."""
        state = self._state
        if self._renewal is not None:
            self._renewal.stop()
        if self._is_given_up or state.reason or state.is_start or sys.is_finalizing():
            return
        self._renewal = _Renewal(self._for_library, at_once=at_once)
        if state.ttl_ms:
            self._renewal.start()
        if self._on_lost is not None:
            FOR_CALLBACKS.get().start()

    def _lose(self, reason: str, *, tell: bool = False) -> None:
        """Note the loss. With `tell`, call `on_lost` once, in a thread of its own."""
        # No other thread comes between reading `reason` and setting it, so only one finds the loss new.
        is_new, self._state.reason, self._state.deadline = not self._state.reason, self._state.reason or reason, -inf
        if self._renewal is not None:
            self._renewal.stop()
        self._set_lost()
        if tell and is_new and self._on_lost is not None:
            has_thread = spawn(self._call_on_lost) or FOR_CALLBACKS.get().submit(self._call_on_lost)
            if not has_thread:  # a program that is never told would go on beside the next holder
                self._call_on_lost()

    def _set_lost(self) -> None:
        self._lost_event.set()
        if self._group_lost is not None:
            self._group_lost.set()

    def _call_on_lost(self) -> None:
        try:
            result = None if self._on_lost is None else self._on_lost(self._for_program)
            if inspect.iscoroutine(result):
                asyncio.run(result)  # `check_callback` cannot detect a plain function that returns a coroutine
        except Exception:  # noqa: BLE001 - the caller may be the thread that watches all leases
            sys.excepthook(*sys.exc_info())

    def __enter__(self) -> Self:
        try:
            self._released_early = False
            self._begin_block()
        except BaseException:  # a signal's exception, after which Python does not call `__exit__`
            self._end_block()
            raise
        return self

    @even_if_interrupted
    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        if not self.is_ours:
            return
        if self._released_early:
            self._warn_if_taken_again()
            return
        try:
            was_lost = self._release(whole_client=False).was_lost
            self._released_early = False
        except Unavailable:
            if kind is None:
                raise
            return  # the block's own error matters more, and the release goes on in the background
        if kind is None:
            self._check_outcome(was_lost=was_lost)


class _Renewal:
    """Watches the deadline of a lease, and has a `Watch` renew the lease until it is told to stop.

    The `Watch` is made only when the first renewal is due, because most leases are released earlier.
    """

    def __init__(self, lease: Lease, *, at_once: bool) -> None:
        self._lease = lease
        self._driver = lease._driver  # noqa: SLF001
        self._state = lease._state  # noqa: SLF001
        self._at_once = at_once
        self._watchdog = leases.Watchdog(self._state, lease._early)  # noqa: SLF001
        self._is_over = False
        """True once the deadline is not watched any more."""
        self._stopped = Flag()
        """Ends the renewals."""
        self._watch: Watch[str] | None = None
        self._watch_starts_at = inf
        """When the first renewal is due. Infinite after that, and for a lease that is not renewed."""
        if lease._renewing:  # noqa: SLF001
            self._watch_starts_at = 0.0 if at_once else leases.first_renewal(self._state)

    def start(self) -> None:
        """Begin to watch. Raises `RuntimeError` if no thread can start."""
        due = self._watchdog.check(boottime()) or 0.0
        poll(self._check, min(due, self._watch_starts_at))
        FOR_CALLS.get().start()  # now, since no thread may be left by the first renewal

    def stop(self) -> None:
        """Neither renew nor watch the lease any more."""
        self._is_over = True
        self._stopped.set()
        stop_polling(self._check)

    def pause(self) -> None:
        """Stop renewing, and wait for the last call unless the interpreter exits. The deadline is still watched."""
        self._stopped.set()  # first, so that a `Watch` that is made just now makes no call
        if self._watch is not None:
            self._watch.pause()

    def _check(self) -> float | None:
        """Call `_expire_or_renew` for the poller. After an exception, nothing watches the lease, so it is lost."""
        try:
            return self._expire_or_renew()
        except BaseException as error:
            if not self._is_over:
                self._lease._lose(failed_check_reason(error), tell=True)  # noqa: SLF001
            raise

    def _expire_or_renew(self) -> float | None:
        """Expire the lease or start its renewals, if it is time. Return when the poller must call again, or None."""
        if self._is_over:
            return None
        now = boottime()
        due = self._watchdog.check(now)
        if due is None:
            self._lease._expire()  # noqa: SLF001
            return None
        if self._lease._is_newly_abandoned(now):  # noqa: SLF001
            warn = partial(warn_abandoned, self._state.keys.id, self._state.holder)
            if not spawn(warn):  # not in this thread: the program's log handler may block
                FOR_CALLBACKS.get().submit(warn)
        if now >= self._watch_starts_at:
            self._watch_starts_at = inf
            if not self._driver.is_closed:
                flow = leases.keep_renewed(self._state, at_once=self._at_once)
                self._watch = Watch(self._driver, self._state, flow, self._note_end, self._stopped)
                self._watch.start(within=0)
        return min(due, self._watch_starts_at)

    def _note_end(self, reason: str | None) -> None:
        """Mark the lease as lost, unless its renewals were told to stop."""
        if not self._stopped.is_set():
            self._lease._lose(reason or "the thread that renewed it has failed", tell=True)  # noqa: SLF001


def serve_until_lost[T](serve: Callable[[Lease], T], lease: Lease) -> T | None:
    """Call `serve` with the lease and return its result, or None if it has found the lease lost."""
    check_callback(serve, "serve")
    try:
        return serve(lease)
    except LeaseLost:
        if not lease.lost.is_set():
            raise
        return None


class Guarded:
    """A context manager whose blocks each hold a lease."""

    def _lease_for_block(self) -> Lease:
        raise NotImplementedError

    @property
    def _blocks(self) -> Blocks[Lease]:
        blocks: Blocks[Lease] | None = self.__dict__.get("_open_blocks")
        return blocks or self.__dict__.setdefault("_open_blocks", Blocks())

    def __enter__(self) -> Lease:
        lease = None
        try:
            lease = self._lease_for_block()
            return self._blocks.enter(lease.__enter__(), sys._getframe().f_back)  # noqa: SLF001 - documented
        except BaseException as error:
            if lease is not None:
                self._leave(lease, type(error), error, None)
            raise

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        lease, is_known = None, False
        try:
            lease, is_known = self._blocks.ending(sys._getframe().f_back), True  # noqa: SLF001 - documented
            self._leave(lease, kind, error, trace)
        except KonductorError:
            raise
        except BaseException:
            # After a signal's exception, end the block again. Not if it is an unidentified one (`ending` has returned
            # None): its end would be counted twice.
            if lease is not None or not is_known:
                with suppress(KonductorError):
                    self._leave(lease or self._blocks.ending(sys._getframe().f_back), kind, error, trace)  # noqa: SLF001
            raise

    def _leave(self, lease: Lease | None, kind: type[BaseException] | None, *error: object) -> None:
        """End the block of `lease`, or an unidentified block for None. Release the leases that no block needs now."""
        try:
            if lease is not None:
                lease.__exit__(kind, *error)
        finally:
            for other in self._blocks.end(lease):
                with suppress(KonductorError):  # its block has ended before; the release is retried
                    other.__exit__(None, None, None)


class Guard(Guarded):
    """Holds a renewed lease during a `with` block, or during each call of a decorated function or generator.

    Threads may share it, and blocks may be nested. Each block has its own lease, or under a named holder its own
    share of one.
    """

    def __init__(self, take: Callable[[Mapping[str, Any]], Lease], acquire: Mapping[str, Any]) -> None:
        self._take = take
        self._acquire = acquire

    def __call__[**P, T](self, function: Callable[P, T]) -> Callable[P, T]:
        """Hold a lease while the function runs, or a generator from its first value to its end.

        Raises `TypeError` for an `async def`, since waiting would block its event loop.
        """
        body: Callable[P, Any] = function
        forms = (function, type(function).__call__)
        if any(inspect.iscoroutinefunction(form) or inspect.isasyncgenfunction(form) for form in forms):
            raise TypeError(f"{_name(function)} is async: use the guard of an AsyncKonductor")

        @wraps(function)
        def generate(*args: P.args, **kwargs: P.kwargs) -> Generator[Any, Any, Any]:
            lease = self._take(self._acquire)
            try:
                with lease:
                    return (yield from body(*args, **kwargs))
            finally:
                lease._end_block()  # noqa: SLF001 - our own

        @wraps(function)
        def call(*args: P.args, **kwargs: P.kwargs) -> Any:  # noqa: ANN401 - what the function returns
            lease = self._take(self._acquire)
            try:
                with lease:
                    return _refuse_lazy_result(function, body(*args, **kwargs))
            finally:
                lease._end_block()  # noqa: SLF001 - our own

        is_generator = any(inspect.isgeneratorfunction(form) for form in forms)
        return cast("Callable[P, T]", generate if is_generator else call)

    def _lease_for_block(self) -> Lease:
        return self._take(self._acquire)

    def __reduce__(self) -> tuple[Any, ...]:
        return Guard, (self._take, self._acquire)


def _refuse_lazy_result[T](function: object, result: T) -> T:
    """Return the result of a guarded function, unless that is work which has not run yet."""
    if isinstance(result, Awaitable | Generator | AsyncGenerator):
        getattr(result, "close", str)()  # avoids the warning "never awaited"; `str` stands in for a missing `close`
        raise TypeError(
            f"{_name(function)} returned a {type(result).__name__}, which would run without the lease: "
            "use the guard as a block where that runs"
        )
    return result


def _name(function: object) -> str:
    return getattr(function, "__qualname__", repr(function))
