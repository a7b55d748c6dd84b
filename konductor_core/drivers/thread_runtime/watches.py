"""Runs flows that mostly sleep, such as a lease's renewals or the watch for its `maxHold`, without a thread for each.

The process's one poller thread notices when a sleep ends. The poller must never wait for Redis, so worker threads make
the calls. A worker ends when no call is due. While no worker can start, the process's spare thread makes the calls.
"""

import sys
import threading
from functools import partial
from heapq import heappop, heappush
from math import inf
from typing import TYPE_CHECKING, Any, Final
from weakref import WeakValueDictionary

from konductor_core.drivers.thread_runtime.poller import POLL_INTERVAL, poll
from konductor_core.drivers.thread_runtime.runtime import spawn
from konductor_core.drivers.thread_runtime.spare_threads import FOR_CALLS
from konductor_core.errors import KonductorError
from konductor_core.flows.protocol.steps import Sleep
from konductor_core.values.clock import boottime
from konductor_core.values.interruptions import tolerate

if TYPE_CHECKING:
    from collections.abc import Callable

    from konductor_core.drivers.thread_runtime.runtime import Flag
    from konductor_core.flows.acquisition.permits import LeaseState
    from konductor_core.flows.protocol.steps import Flow

__all__ = ["Watch"]


MAX_WORKERS: Final = 8
"""The most worker threads of one client in one namespace. Beyond the first, they start only while calls are late."""
TURN_SECONDS: Final = 1.0
"""How long a client may begin calls in the spare thread, before the other clients get their turns."""


class _Workers:
    """The due calls and the worker threads of one client in one namespace.

    A silent Redis thus delays no other client, and a silent server of a Redis Cluster no namespace of another server.
    """

    def __init__(self) -> None:
        self._due: list[tuple[float, int, Callable[[], None]]] = []
        """A heap, so that a lease with a short TTL does not wait behind thousands with a long one."""
        self._running: list[None] = []  # a list, because threads can append and pop without a lock

    def add(self, call: Callable[[], None], deadline: float) -> None:
        """Have a worker make a call for a lease that expires at `deadline`."""
        heappush(self._due, (deadline, id(call), call))
        self.start(1)

    def start(self, max_workers: int) -> None:
        """Start a worker if a call is due and fewer than `max_workers` run."""
        if self._due and len(self._running) < max_workers:
            is_first = not self._running
            self._running.append(None)
            has_started = spawn(self._work)
            if not has_started and is_first:
                has_started = FOR_CALLS.get().submit(partial(self._work, TURN_SECONDS))
            if not has_started:
                self._running.pop()

    def _work(self, seconds: float = inf) -> None:
        until = boottime() + seconds
        try:
            while boottime() < until and self._due:  # no other thread comes between this line and `heappop`
                *_, call = heappop(self._due)
                call()
        finally:
            self._running.pop()
            self.start(1)  # for the calls that are left, or were added just now


_WORKERS: Final[WeakValueDictionary[tuple[object, str], _Workers]] = WeakValueDictionary()
"""The workers for a driver's `servers` and a namespace. A forked child makes new `servers`, and so gets new workers."""


class Watch[T]:
    """Runs a flow for a lease until `stop` is set. If the flow ends before that, `done` gets its result.

    After an unexpected error, `done` gets None.
    """

    def __init__(
        self,
        driver: Any,  # noqa: ANN401 - the driver is a layer above
        lease: LeaseState,
        flow: Flow[T],
        done: Callable[[T | None], object],
        stop: Flag,
    ) -> None:
        self._driver = driver
        self._lease = lease
        self._flow = flow
        self._done = done
        self._stop = stop
        self._workers = _WORKERS.setdefault((driver.servers, lease.keys.namespace), _Workers())
        self._wakes_at: float | None = boottime()
        """The end of the flow's sleep; None once the flow has ended."""
        self._is_awake = False
        """True while the flow waits for a worker, or runs in one."""
        self._in_worker = threading.RLock()
        """Locked while the flow runs in a worker. Reentrant, because a signal handler may pause during a pause."""

    def start(self, within: float = POLL_INTERVAL) -> None:
        """Have the poller start the flow `within` so many seconds. Do nothing if no thread can start."""
        with tolerate(RuntimeError):  # no thread can start
            poll(self._check, boottime() + within)
            FOR_CALLS.get().start()

    def pause(self) -> None:
        """Set `stop`, and wait for the flow's last call unless the interpreter exits."""
        self._stop.set()
        if not sys.is_finalizing():
            with self._in_worker:
                pass

    def _check(self) -> float | None:
        """Call `_wake_if_due` for the poller. After an exception, nothing would resume the flow, so tell `done`."""
        try:
            return self._wake_if_due()
        except BaseException:
            self._done(None)
            raise

    def _wake_if_due(self) -> float | None:
        """Hand the flow to a worker if its sleep has ended. Return when to check again, or None after its end."""
        is_awake = self._is_awake  # before `_wakes_at`, since a worker writes the two in the other order
        wakes_at, now = self._wakes_at, boottime()
        if wakes_at is None or self._stop.is_set():
            return None
        if now < wakes_at:
            return wakes_at
        if is_awake:
            is_late = now > wakes_at + POLL_INTERVAL
            self._workers.start(MAX_WORKERS if is_late else 1)
        else:
            self._is_awake, self._wakes_at = True, now
            self._workers.add(self._resume, self._lease.deadline)
        return inf

    def _resume(self) -> None:
        """Run the flow up to its next sleep, in a worker thread."""
        wakes_at = None
        try:
            with self._in_worker:
                if not self._stop.is_set():
                    wakes_at = self._driver.run(self._until_sleep())
        except BaseException:
            self._done(None)
            raise
        finally:
            self._wakes_at = wakes_at
            self._is_awake = False
        if wakes_at is not None:
            poll(self._check, wakes_at)  # under a short TTL, the poller's next round would be too late

    def _until_sleep(self) -> Flow[float | None]:
        """Pass on the flow's steps up to its next sleep. Return the end of that sleep, or None after the flow's end."""
        try:
            step = next(self._flow)
            while not isinstance(step, Sleep):  # even one of 0 s, or a flow with slow calls would keep its worker
                try:
                    result = yield step
                except KonductorError as error:
                    step = self._flow.throw(error)
                else:
                    step = self._flow.send(result)
        except StopIteration as end:
            self._done(end.value)
            return None
        return boottime() + step.seconds
