"""Work queue of the reconcilers: one worker per key at a time, with bursts collapsed and failures retried.

Namespaces take turns, so that one with thousands of due keys delays no other.
"""

from __future__ import annotations

import asyncio
import heapq
import logging
from collections import Counter, OrderedDict, deque
from collections.abc import Hashable
from contextlib import suppress
from dataclasses import dataclass
from math import inf
from typing import TYPE_CHECKING, Any, Final, Generic, TypeVar

from konductor_core.errors import Unavailable
from konductor_core.flows.protocol.unreadable import may_be_bug
from konductor_core.kube_client import ApiUnavailable

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from konductor_core.values.identity import ObjectRef

__all__ = ["WorkQueue", "object_queue"]

log = logging.getLogger(__name__)

FIRST_RETRY: Final = 0.5
LONGEST_RETRY: Final = 30.0
WORK_TIMEOUT: Final = 60.0
CROWD: Final = 1_000
"""Due keys of a namespace from which on messages about unknown objects are dropped."""

K = TypeVar("K", bound=Hashable)


@dataclass(slots=True)
class _Backoff:
    """When work on a key last started, its backoff from that moment, and its failures in a row."""

    started: float = float("-inf")
    interval: float = 0.0
    failures: int = 0


class WorkQueue(Generic[K]):
    """Keys and the moments when they are due. All times are seconds of the event loop's clock.

    `work` is called with a key and returns the seconds until the key is due again, or None. An exception is logged, and
    the key is retried after 0.5 s to 30 s. Exceptions of the types in `outages` concern all keys: they are logged once,
    until a call succeeds.

    An idle key is worked on immediately. Work on the same key starts at least `spacing` seconds apart. Each time a key
    is added before its backoff is over, the backoff doubles, up to `longest_spacing`. A burst of any length therefore
    costs fewer than two calls a second.

    `group` returns the namespace of a key. Namespaces with due keys are served in turn, and one of them gets at most
    three quarters of the workers.

    Keys of `add_low_priority` wait for all others. One worker is always theirs, so that they are not starved.

    `observe` is called after each call with the key, the seconds it was overdue, the seconds it took, and its success.
    """

    def __init__(
        self,
        work: Callable[[K], Awaitable[float | None]],
        *,
        workers: int = 8,
        spacing: float = 0.2,
        longest_spacing: float = 0.6,
        outages: tuple[type[Exception], ...] = (),
        group: Callable[[K], str] = lambda _: "",
        observe: Callable[[K, float, float, bool], None] | None = None,
    ) -> None:
        self._work = work
        self._workers = workers
        self._spacing = spacing
        self._longest_spacing = longest_spacing
        self._outages = outages
        self._group = group
        self._share = workers - workers // 4
        self._ready: OrderedDict[str, deque[K]] = OrderedDict()  # due keys by namespace, in the order of turns
        self._routine: OrderedDict[K, None] = OrderedDict()
        self._on_routine: set[K] = set()
        self._busy: Counter[str] = Counter()
        self._observe = observe
        self._due: dict[K, tuple[float, float]] = {}
        self._heap: list[tuple[float, int, K]] = []
        self._pushed = 0
        self._running: dict[K, float | None] = {}
        self._backoffs: dict[K, _Backoff] = {}
        self._changed = asyncio.Event()
        self._outage = ""
        self._progressed: float | None = None

    def add(self, key: K, delay: float = 0.0) -> None:
        """Make a key due after `delay` seconds, unless it is due earlier."""
        wanted = asyncio.get_running_loop().time() + delay
        if key in self._running:
            again = self._running[key]
            self._running[key] = wanted if again is None else min(again, wanted)
            return
        backoff = self._backoffs.get(key)
        moment = wanted if backoff is None else max(wanted, backoff.started + backoff.interval)
        if key not in self._due or moment < self._due[key][0]:
            self._due[key] = moment, wanted
            self._pushed += 1
            heapq.heappush(self._heap, (moment, self._pushed, key))
            self._changed.set()

    def add_low_priority(self, key: K) -> None:
        """Have a key worked on some time, without delaying the keys that are due."""
        self._routine[key] = None
        self._changed.set()

    def forget(self, key: K) -> None:
        """Remove a key and its backoff. Work that is running continues and may add the key again."""
        self._due.pop(key, None)
        self._backoffs.pop(key, None)
        self._routine.pop(key, None)

    def backlog(self) -> int:
        """Return the number of keys that are due or being worked on."""
        now = asyncio.get_running_loop().time()
        return len(self._running) + len(self._routine) + sum(moment <= now for moment, _ in self._due.values())

    def is_crowded(self, group: str) -> bool:
        """Tell if a namespace has so many due keys that more should not be added for every message."""
        return len(self._ready.get(group, ())) >= CROWD

    def stalled(self) -> float:
        """Return the seconds for which there has been work and none was finished; 0 while `run` is not running.

        A long backlog is no stall: with thousands of keys, each of them waits for minutes.
        """
        if self._progressed is None:
            return 0.0
        now = asyncio.get_running_loop().time()
        moments = [moment for moment, _ in self._due.values()]
        moments += [self._backoffs[key].started for key in self._running if key in self._backoffs]
        return max(0.0, now - max(self._progressed, min(moments, default=now)))

    def __contains__(self, key: object) -> bool:
        return key in self._due or key in self._running or key in self._routine

    async def run(self) -> None:
        """Work until cancelled. Keys that are due then stay due for the next run."""
        self._progressed = asyncio.get_running_loop().time()
        try:
            async with asyncio.TaskGroup() as tasks:
                while True:
                    key, wanted = await self._next()
                    tasks.create_task(self._handle(key, wanted, self._begin(key, wanted)))
        finally:
            self._progressed = None
            self._running.clear()
            self._on_routine.clear()
            self._busy.clear()

    async def _next(self) -> tuple[K, float]:
        """Wait for a free worker and a due key; return the key and the moment it was wanted for."""
        loop = asyncio.get_running_loop()
        while True:
            self._changed.clear()
            now = loop.time()
            while self._heap and self._heap[0][0] <= now:
                key = heapq.heappop(self._heap)[2]
                self._ready.setdefault(self._group(key), deque()).append(key)
            if len(self._running) < self._workers:
                if not self._on_routine and (found := self._take_routine()) is not None:
                    return found, now
                if (found := self._take(now)) is not None:
                    self._routine.pop(found, None)
                    return found, self._due.pop(found)[1]
                is_calm = len(self._running) == len(self._on_routine) < self._workers // 2
                if is_calm and (found := self._take_routine()) is not None:
                    return found, now
            with suppress(TimeoutError):
                async with asyncio.timeout(self._heap[0][0] - now if self._heap else None):
                    await self._changed.wait()

    def _take(self, now: float) -> K | None:
        """Return a due key of the namespace whose turn it is, or None."""
        while (group := next((each for each in self._ready if self._busy[each] < self._share), None)) is not None:
            keys = self._ready[group]
            key = keys.popleft()
            if keys:
                self._ready.move_to_end(group)
            else:
                del self._ready[group]
            if self._due.get(key, (inf,))[0] <= now:  # else it was removed, done, or is due again later
                return key
        return None

    def _take_routine(self) -> K | None:
        """Return the next key of `add_low_priority`, or None. One that is being worked on is made due again instead."""
        while self._routine:
            key, _ = self._routine.popitem(last=False)
            if key not in self._running:
                self._on_routine.add(key)
                return key
            self.add(key)
        return None

    def _begin(self, key: K, wanted: float) -> _Backoff:
        """Record that work on a key starts now, and return its backoff. If it is also due, that is for afterwards."""
        due = self._due.pop(key, None)
        self._running[key] = None if due is None else due[1]
        self._busy[self._group(key)] += 1
        backoff = self._backoffs.setdefault(key, _Backoff())
        in_backoff = wanted < backoff.started + backoff.interval
        backoff.interval = min(backoff.interval * 2, self._longest_spacing) if in_backoff else self._spacing
        backoff.started = asyncio.get_running_loop().time()
        return backoff

    async def _handle(self, key: K, wanted: float, backoff: _Backoff) -> None:
        loop, started = asyncio.get_running_loop(), backoff.started
        try:
            async with asyncio.timeout(WORK_TIMEOUT):
                requeue_after = await self._work(key)
        except asyncio.CancelledError:
            self._due.setdefault(key, (started, wanted))  # for the next run
            heapq.heappush(self._heap, (self._due[key][0], 0, key))
            raise
        except Exception as error:  # noqa: BLE001 - a failure of one key must not stop the others
            requeue_after = self._failed(key, backoff, error)
        else:
            backoff.failures, self._outage = 0, ""
        self._progressed = loop.time()
        if self._observe is not None:
            self._observe(key, max(0.0, started - wanted), loop.time() - started, backoff.failures == 0)
        again = self._running.pop(key, None)
        self._on_routine.discard(key)
        self._busy[self._group(key)] -= 1
        if requeue_after is not None:
            again = min(again or loop.time() + requeue_after, loop.time() + requeue_after)
        if again is not None:
            self.add(key, again - loop.time())
        self._changed.set()

    def _failed(self, key: K, backoff: _Backoff, error: Exception) -> float:
        """Log a failure and return the seconds until the next attempt."""
        backoff.failures += 1
        delay = min(LONGEST_RETRY, FIRST_RETRY * 2.0 ** min(backoff.failures - 1, 10))
        if isinstance(error, self._outages):
            text = f"{type(error).__name__}: {error}"
            if text != self._outage:
                log.warning("%s; retrying until it works", text)
            self._outage = text
        elif backoff.failures == 1:
            known = not may_be_bug(error)
            log.warning(
                "%s: %s; retrying in %.1f s",
                key,
                error if known else repr(error),
                delay,
                exc_info=None if known else error,
            )
        return delay


def object_queue(work: Callable[[ObjectRef], Awaitable[float | None]], **options: Any) -> WorkQueue[ObjectRef]:  # noqa: ANN401
    """Return a queue in which namespaces take turns, and which retries during outages of Redis and of the API."""
    return WorkQueue(work, group=lambda ref: ref.namespace, outages=(Unavailable, ApiUnavailable), **options)
