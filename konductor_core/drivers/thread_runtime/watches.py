"""Runs flows that mostly sleep, such as the watch for a lease's `maxHold`, without a thread for each.

The process's one poller thread notices when a sleep ends. The poller must never wait for Redis, so worker threads make
the calls. A worker ends when no call is due.
"""

from collections import deque
from math import inf
from typing import TYPE_CHECKING, Any, Final
from weakref import WeakKeyDictionary

from konductor_core.drivers.thread_runtime.poller import POLL_INTERVAL, poll
from konductor_core.drivers.thread_runtime.runtime import spawn
from konductor_core.errors import KonductorError
from konductor_core.flows.protocol.steps import Sleep
from konductor_core.values.clock import boottime
from konductor_core.values.interruptions import tolerate

if TYPE_CHECKING:
    from collections.abc import Callable

    from konductor_core.drivers.thread_runtime.runtime import Flag
    from konductor_core.flows.protocol.steps import Flow

__all__ = ["Watch"]


MAX_WORKERS: Final = 8
"""The most worker threads of one client. Beyond the first, they start only while calls are late."""


class _Workers:
    """The due calls and the worker threads of one client. A silent Redis thus delays no other client."""

    def __init__(self) -> None:
        self.due: deque[Callable[[], None]] = deque()
        self._running: list[None] = []  # a list, because threads can append and pop without a lock

    def start(self, max_workers: int) -> None:
        """Start a worker if a call is due and fewer than `max_workers` run."""
        if self.due and len(self._running) < max_workers:
            self._running.append(None)
            if not spawn(self._work):
                self._running.pop()

    def _work(self) -> None:
        try:
            while self.due:  # no other thread comes between this line and the next
                self.due.popleft()()
        finally:
            self._running.pop()


_WORKERS: Final[WeakKeyDictionary[object, _Workers]] = WeakKeyDictionary()
"""The workers for each driver's `servers`. A forked child makes new `servers`, and so gets new workers."""


class Watch[T]:
    """Runs a flow until `stop` is set. If the flow ends before that, `done` gets its result."""

    def __init__(self, driver: Any, flow: Flow[T], done: Callable[[T], object], stop: Flag) -> None:  # noqa: ANN401 - the driver is a layer above
        self._driver = driver
        self._flow = flow
        self._done = done
        self._stop = stop
        self._workers = _WORKERS.setdefault(driver.servers, _Workers())
        self._wakes_at: float | None = boottime()
        """The end of the flow's sleep; None once the flow has ended."""
        self._is_awake = False
        """True while the flow waits for a worker, or runs in one."""

    def start(self) -> None:
        """Have the poller start the flow within `POLL_INTERVAL`. Do nothing if no thread can start."""
        with tolerate(RuntimeError):  # no thread can start
            poll(self._check, boottime() + POLL_INTERVAL)

    def _check(self) -> float | None:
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
            self._workers.due.append(self._resume)
            self._workers.start(1)
        return inf

    def _resume(self) -> None:
        """Run the flow up to its next sleep, in a worker thread."""
        wakes_at = None
        try:
            if not self._stop.is_set():
                wakes_at = self._driver.run(self._until_sleep())
        finally:
            self._wakes_at = wakes_at
            self._is_awake = False

    def _until_sleep(self) -> Flow[float | None]:
        """Pass on the flow's steps up to its next sleep. Return the end of that sleep, or None after the flow's end."""
        try:
            step = next(self._flow)
            while not (isinstance(step, Sleep) and step.seconds > 0):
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
