"""The work queue of the controller's loops, like that of client-go.

A key, usually a reference to an object, is handled by one worker at a time. A burst of additions of one key collapses
into few calls, and failed calls are retried. Namespaces take turns, so that one with thousands of due keys delays no
other.
"""

import asyncio
import heapq
import logging
from collections import Counter, OrderedDict, deque
from collections.abc import Hashable
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from dataclasses import dataclass
from math import inf
from typing import TYPE_CHECKING, Any, Final

from konductor_core.errors import Unavailable
from konductor_core.flows.protocol.unreadable import may_be_bug
from konductor_core.kube_client import ApiUnavailable

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Iterator

    from konductor_core.values.identity import ObjectRef

__all__ = ["MAX_RETRY_SECONDS", "WorkQueue", "collected_queues", "object_queue"]

log = logging.getLogger(__name__)

FIRST_RETRY_SECONDS: Final = 0.5
MAX_RETRY_SECONDS: Final = 30.0
"""The longest delay before a failed key is retried. The delay doubles with each failure in a row."""
WORK_TIMEOUT_SECONDS: Final = 60.0
"""After this time, a call of `work` is cancelled and counts as failed."""
CROWDED_KEY_COUNT: Final = 1_000
"""With this many due keys, a namespace is *crowded*: see `WorkQueue.is_crowded`."""
_COLLECTED: Final[ContextVar[list[WorkQueue[Any]] | None]] = ContextVar("queues", default=None)


@dataclass(slots=True)
class _Backoff:
    """What the queue remembers of the recent work on one key."""

    started: float = float("-inf")
    """When the last call for the key started."""
    interval: float = 0.0
    """The seconds after `started` before which no further call starts."""
    failures: int = 0
    """How many calls in a row have failed."""


class WorkQueue[K: Hashable]:
    """Calls `work` for each key when the key is due. All times are seconds of the event loop's clock.

    `work` returns the seconds until its key is due again, or None. If it raises, the exception is logged, and the key
    is retried after 0.5 s to 30 s.

    Work on an idle key starts immediately. Two calls for one key start at least `spacing` seconds apart. That backoff
    doubles, up to `longest_spacing`, each time the key is added before the backoff is over. A burst of any length
    therefore costs fewer than two calls a second.

    Namespaces with due keys are served in turn, and one namespace gets at most three quarters of the workers. Keys from
    `add_low_priority` wait for all others, except that one worker always serves them, so that they are not starved.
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
        """The types of exceptions that concern all keys. Such an error is logged once, until a call succeeds."""
        self._group = group
        """Returns the namespace of a key."""
        self._max_workers_per_group = workers - workers // 4
        self._ready: OrderedDict[str, deque[K]] = OrderedDict()
        """By namespace, the keys whose time has come. The first namespace has the next turn. Entries may be stale."""
        self._low_priority: OrderedDict[K, None] = OrderedDict()
        """The keys from `add_low_priority`, as an ordered set."""
        self._running_low_priority: set[K] = set()
        self._running_per_group: Counter[str] = Counter()
        self._observe = observe
        """Called after each call of `work`: key, seconds overdue, seconds taken, and whether the call succeeded."""
        self._due: dict[K, tuple[float, float]] = {}
        """For each waiting key: when it may start, given its backoff, and the time for which it was requested."""
        self._heap: list[tuple[float, int, K]] = []
        """The waiting keys by start time, then by order of addition. An entry is stale if `_due` disagrees."""
        self._push_count = 0
        self._running: dict[K, float | None] = {}
        """The keys that are being worked on. For one that was added again meanwhile, the time that was requested."""
        self._backoffs: dict[K, _Backoff] = {}
        self._changed = asyncio.Event()
        """Wakes `_next` when a key is added or a worker becomes free."""
        self._logged_outage = ""
        self._progressed_at: float | None = None
        """When the last call ended, or else when `run` began. None while `run` is not running."""
        if (queues := _COLLECTED.get()) is not None:
            queues.append(self)

    def add(self, key: K, delay: float = 0.0) -> None:
        """Make a key due after `delay` seconds, unless it is due earlier."""
        wanted_at = asyncio.get_running_loop().time() + delay
        if key in self._running:
            again_at = self._running[key]
            self._running[key] = wanted_at if again_at is None else min(again_at, wanted_at)
            return
        backoff = self._backoffs.get(key)
        due_at = wanted_at if backoff is None else max(wanted_at, backoff.started + backoff.interval)
        if key not in self._due or due_at < self._due[key][0]:
            self._due[key] = due_at, wanted_at
            self._push_count += 1
            heapq.heappush(self._heap, (due_at, self._push_count, key))
            self._changed.set()

    def add_low_priority(self, key: K) -> None:
        """Queue a key to be worked on eventually, without delaying the keys that are due."""
        self._low_priority[key] = None
        self._changed.set()

    def forget(self, key: K) -> None:
        """Remove a key and its backoff. Work that is running continues and may add the key again."""
        self._due.pop(key, None)
        self._backoffs.pop(key, None)
        self._low_priority.pop(key, None)
        # Only `run` takes entries from the heap, and a standby never runs some queues.
        is_mostly_stale = len(self._heap) > 2 * len(self._due)
        if is_mostly_stale:
            self._drop_stale_entries()

    def _drop_stale_entries(self) -> None:
        """Leave in the heap only the entries that agree with `_due`."""
        entries = []
        for entry in self._heap:
            due_at, _order, key = entry
            if key in self._due and self._due[key][0] == due_at:
                entries.append(entry)
        heapq.heapify(entries)
        self._heap = entries

    def flush(self) -> bool:
        """Let the keys start now that only wait for their backoff. Return whether any work is due or running."""
        now = asyncio.get_running_loop().time()
        wanted_keys = [key for key, (_due_at, wanted_at) in self._due.items() if wanted_at <= now]
        for key in self._backoffs.keys() & wanted_keys:
            self._backoffs[key].interval = 0.0
            self.add(key)
        return bool(wanted_keys or self._running)

    def backlog(self) -> int:
        """Return the number of keys that are due, queued with low priority, or being worked on."""
        now = asyncio.get_running_loop().time()
        return len(self._running) + len(self._low_priority) + sum(due_at <= now for due_at, _ in self._due.values())

    def is_crowded(self, group: str) -> bool:
        """Return whether a namespace has so many due keys that callers should drop messages about unknown objects."""
        return len(self._ready.get(group, ())) >= CROWDED_KEY_COUNT

    def stalled(self) -> float:
        """Return for how many seconds work has been pending without any call ending. 0 while `run` is not running.

        A long backlog is no stall, although with thousands of keys each of them waits for minutes.
        """
        if self._progressed_at is None:
            return 0.0
        now = asyncio.get_running_loop().time()
        pending_since = [due_at for due_at, _ in self._due.values()]
        pending_since += [self._backoffs[key].started for key in self._running if key in self._backoffs]
        return max(0.0, now - max(self._progressed_at, min(pending_since, default=now)))

    def __contains__(self, key: object) -> bool:
        return key in self._due or key in self._running or key in self._low_priority

    async def run(self) -> None:
        """Work until cancelled. Keys that are due or being worked on then are due in the next run."""
        self._progressed_at = asyncio.get_running_loop().time()
        try:
            async with asyncio.TaskGroup() as tasks:
                while True:
                    key, wanted_at = await self._next()
                    tasks.create_task(self._handle(key, wanted_at, self._begin(key, wanted_at)))
        finally:
            self._progressed_at = None
            # A task that is cancelled before its first step runs no code, so `_handle` could not do this.
            interrupted_keys = list(self._running)
            self._running.clear()
            self._running_low_priority.clear()
            self._running_per_group.clear()
            for key in interrupted_keys:
                self.add(key)

    async def _next(self) -> tuple[K, float]:
        """Wait for a free worker and a due key. Return the key and the time for which it was requested."""
        loop = asyncio.get_running_loop()
        while True:
            self._changed.clear()
            now = loop.time()
            while self._heap and self._heap[0][0] <= now:
                _due_at, _order, key = heapq.heappop(self._heap)
                self._ready.setdefault(self._group(key), deque()).append(key)
            if len(self._running) < self._workers:
                choice = self._choose(now)
                if choice is not None:
                    return choice
            seconds_to_next_key = self._heap[0][0] - now if self._heap else None
            with suppress(TimeoutError):
                async with asyncio.timeout(seconds_to_next_key):
                    await self._changed.wait()

    def _choose(self, now: float) -> tuple[K, float] | None:
        """Take the key for a free worker. Return it with the time for which it was requested, or None."""
        # One worker always serves the low-priority keys.
        if not self._running_low_priority:
            key = self._take_low_priority()
            if key is not None:
                return key, now

        key = self._take_due(now)
        if key is not None:
            self._low_priority.pop(key, None)
            _due_at, wanted_at = self._due.pop(key)
            return key, wanted_at

        # While nothing else runs, low-priority keys may use up to half of the workers.
        only_low_priority_runs = len(self._running) == len(self._running_low_priority)
        if only_low_priority_runs and len(self._running) < self._workers // 2:
            key = self._take_low_priority()
            if key is not None:
                return key, now
        return None

    def _take_due(self, now: float) -> K | None:
        """Remove and return a due key of the next namespace that may use another worker, or None."""
        while (group := self._next_group()) is not None:
            keys = self._ready[group]
            key = keys.popleft()
            if keys:
                self._ready.move_to_end(group)
            else:
                del self._ready[group]
            # Skip a stale entry: its key was forgotten, was handled already, or is due again later.
            due_at, _wanted_at = self._due.get(key, (inf, inf))
            if due_at <= now:
                return key
        return None

    def _next_group(self) -> str | None:
        """Return the first namespace in `_ready` that has less than its share of the workers, or None."""
        for group in self._ready:
            if self._running_per_group[group] < self._max_workers_per_group:
                return group
        return None

    def _take_low_priority(self) -> K | None:
        """Remove and return the next low-priority key, or None.

        A key that is being worked on is skipped, and becomes due again after that call.
        """
        while self._low_priority:
            key, _ = self._low_priority.popitem(last=False)
            if key not in self._running:
                self._running_low_priority.add(key)
                return key
            self.add(key)
        return None

    def _begin(self, key: K, wanted_at: float) -> _Backoff:
        """Record that work on a key starts now, and return the key's updated backoff.

        A low-priority key may also have an entry in `_due`. That entry then applies after this call.
        """
        _due_at, again_at = self._due.pop(key, (None, None))
        self._running[key] = again_at
        self._running_per_group[self._group(key)] += 1
        backoff = self._backoffs.setdefault(key, _Backoff())
        in_backoff = wanted_at < backoff.started + backoff.interval
        backoff.interval = min(backoff.interval * 2, self._longest_spacing) if in_backoff else self._spacing
        backoff.started = asyncio.get_running_loop().time()
        return backoff

    async def _handle(self, key: K, wanted_at: float, backoff: _Backoff) -> None:
        """Call `work` for one key, free the worker, and queue the key again on request or after a failure."""
        loop = asyncio.get_running_loop()
        started = backoff.started
        try:
            async with asyncio.timeout(WORK_TIMEOUT_SECONDS):
                requeue_after = await self._work(key)
        except Exception as error:  # noqa: BLE001 - a failure of one key must not stop the others
            requeue_after = self._note_failure(key, backoff, error)
        else:
            backoff.failures = 0
            self._logged_outage = ""
        self._progressed_at = loop.time()
        if self._observe is not None:
            overdue = max(0.0, started - wanted_at)
            self._observe(key, overdue, loop.time() - started, backoff.failures == 0)
        again_at = self._running.pop(key, None)
        self._running_low_priority.discard(key)
        self._running_per_group[self._group(key)] -= 1

        # The earlier time counts: that of an `add` during the call, or the one that the call has asked for.
        if requeue_after is not None:
            again_at = min(again_at or loop.time() + requeue_after, loop.time() + requeue_after)
        if again_at is not None:
            self.add(key, again_at - loop.time())
        else:
            loop.call_at(started + backoff.interval, self._end_backoff, key, started)
        self._changed.set()

    def _end_backoff(self, key: K, started: float) -> None:
        """Forget a key that has been idle since its call at `started`, because it may never come again."""
        backoff = self._backoffs.get(key)
        if backoff is not None and backoff.started == started and key not in self:
            del self._backoffs[key]

    def _note_failure(self, key: K, backoff: _Backoff, error: Exception) -> float:
        """Count a failure, log it unless it is a repeat, and return the seconds until the next attempt."""
        backoff.failures += 1
        delay = min(MAX_RETRY_SECONDS, FIRST_RETRY_SECONDS * 2.0 ** min(backoff.failures - 1, 10))
        if isinstance(error, self._outages):
            text = f"{type(error).__name__}: {error}"
            if text != self._logged_outage:
                log.warning("%s; retrying until it works", text)
            self._logged_outage = text
        elif backoff.failures == 1:
            if may_be_bug(error):
                log.warning("%s: %s; retrying in %.1f s", key, repr(error), delay, exc_info=error)
            else:
                log.warning("%s: %s; retrying in %.1f s", key, error, delay)
        return delay


@contextmanager
def collected_queues() -> Iterator[list[WorkQueue[Any]]]:
    """Yield a list that gets each queue that is created in the block. A local run flushes them before it exits."""
    queues: list[WorkQueue[Any]] = []
    with _COLLECTED.set(queues):
        yield queues


def object_queue(work: Callable[[ObjectRef], Awaitable[float | None]], **options: Any) -> WorkQueue[ObjectRef]:  # noqa: ANN401
    """Return a queue in which namespaces take turns, and which retries during outages of Redis and of the API."""
    return WorkQueue(work, group=lambda ref: ref.namespace, outages=(Unavailable, ApiUnavailable), **options)
