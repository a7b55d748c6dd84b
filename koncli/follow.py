"""Follow the objects of a namespace: read each one when it has changed, and again when its own next change is due."""

from __future__ import annotations

import threading
import time
from contextlib import closing
from math import inf
from typing import TYPE_CHECKING, Final

from konductor_core.errors import Unavailable
from konductor_core.values.durations import HEARTBEAT

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator, Sequence

    from konductor_core.client import Konductor
    from konductor_core.values.identity import Kind

    Key = tuple[Kind, str]
    """Kind and name of an object."""

LOOK: Final = 0.1
"""Seconds between two rounds without a nudge. Redis receives no command for that."""
RETRY: Final = 1.0
"""Seconds until the next attempt after an outage."""
SOONEST_MS: Final = 50
"""The shortest time until an object is read again because its own next change is due."""
UNANNOUNCED: Final = 3.0
"""Seconds after which `finish` is called again without a nudge. The controller's notes about pods send none."""
FAR: Final = 0.01
"""Seconds for one object from which on others are read at the same time: Redis is far away."""
AT_ONCE: Final = 8
"""Objects, or histories, that are read at the same time then."""


class Feeder:
    """A thread that follows objects until `stop`.

    It calls `on_round` after each round that has read something, and `on_outage` when Redis is away. `error` is the
    exception that ended it, if any. Its client should not retry, so that an outage shows immediately.
    """

    def __init__(
        self,
        follower: Follower,
        client: Konductor,
        on_round: Callable[[], object],
        on_outage: Callable[[Unavailable], object],
    ) -> None:
        self.error: Exception | None = None
        self.ready = threading.Event()
        """Set after the first complete read, or its failure."""
        self._follower = follower
        self._client = client
        self._on_round = on_round
        self._on_outage = on_outage
        self._thread = threading.Thread(target=self._run, name="feeder", daemon=True)

    def start(self) -> None:
        """Start the thread."""
        self._thread.start()

    def stop(self) -> None:
        """End the thread and close the client, unless a call to Redis still waits for its answer."""
        self._follower.stopped.set()
        self._thread.join(2 * LOOK)
        if not self._thread.is_alive():
            self._client.close()

    def _run(self) -> None:
        try:
            for has_read in self._follower.follow(self._on_outage):
                if has_read or not self.ready.is_set():
                    self.ready.set()
                    self._on_round()
        except Exception as error:  # noqa: BLE001 - the thread that draws raises it
            self.error = error
        self.ready.set()
        self._on_round()


class Follower:
    """Calls `read` for each object that may have changed.

    `find` lists the objects to follow. `wants` selects further ones by their nudges, by default all. `read` returns
    the milliseconds until the object changes by itself, -1 if it does not, or None if it does not exist any more.
    An object is read at most once in `calm` seconds. One that stays the same is read again every 25 s, later if that
    would be more often than one of all objects in `rest` seconds. If Redis is far away, `at_once` objects are read at
    the same time, in threads.

    `finish` is called after the objects were listed or read, and every few seconds, or every `rest` seconds if that is
    longer. In a busy namespace, one call covers several rounds.
    """

    def __init__(
        self,
        client: Konductor,
        find: Callable[[], Iterable[Key]],
        read: Callable[[Key], int | None],
        wants: Callable[[Key], bool] = lambda _key: True,
        *,
        calm: float = 0.0,
        rest: float = 0.0,
        at_once: int = 1,
        finish: Callable[[], object] | None = None,
    ) -> None:
        self.stopped = threading.Event()
        """Set this to end `follow`."""
        self._client = client
        self._find = find
        self._read = read
        self._wants = wants
        self._calm = calm
        self._rest = rest
        self._at_once = at_once
        self._finish = finish
        self._finish_at = 0.0
        self._finish_again_at = inf
        self._is_unfinished = False
        self._due: dict[Key, float] = {}
        self._read_at: dict[Key, float] = {}
        self._find_at = 0.0

    def follow(self, on_outage: Callable[[Unavailable], object]) -> Iterator[bool]:
        """Read in rounds until stopped; yield after each whether it read anything.

        After an outage it calls `on_outage`, connects again and reads everything. Raises `Unavailable` if the first
        round fails, or if the error is permanent.
        """
        started = False
        while not self.stopped.is_set():
            try:
                for heard in self.rounds():
                    started = True
                    yield heard
            except Unavailable as error:
                if not started or not error.is_transient:
                    raise
                on_outage(error)
                self.stopped.wait(RETRY)

    def rounds(self) -> Iterator[bool]:
        """Read in rounds until stopped, as `follow` does. Raises `Unavailable` at the first failure."""
        asked = inf  # the first answer says that the subscription has begun
        with closing(self._client.nudges(LOOK)) as nudges:
            for nudge in nudges:
                if self.stopped.is_set():
                    return
                # No nudge, but too early for a quiet interval: the connection is new, and nudges may be lost.
                heard = nudge is not None or time.monotonic() - asked < LOOK / 2
                if nudge is not None:
                    self.nudged(nudge)
                elif heard:
                    self._all_due()
                yield self.read_due() or heard
                asked = time.monotonic()

    def nudged(self, key: Key) -> None:
        """Note that an object has changed."""
        if key in self._due or self._wants(key):
            calm = self._read_at.get(key, 0.0) + self._calm
            self._due[key] = min(self._due.get(key, calm), calm)

    def read_all(self) -> None:
        """Read every object now. Raises `Unavailable`."""
        self._all_due()
        self.read_due()

    def _all_due(self) -> None:
        self._find_at = 0.0
        self._due = dict.fromkeys(self._due, 0.0)

    def read_due(self) -> bool:
        """Read the objects that are due; return whether there were any. Raises `Unavailable`."""
        now = time.monotonic()
        if now >= self._find_at:
            for key in self._find():
                self._due.setdefault(key, 0.0)
            self._find_at = now + HEARTBEAT / 1000
            self._is_unfinished, self._finish_at = True, 0.0
        beat = max(HEARTBEAT, 1000 * self._rest * len(self._due))
        due = [key for key, at in self._due.items() if at <= now]
        for key, next_change_ms in self._read_each(due):
            if next_change_ms is None:
                del self._due[key]
            else:
                wait_ms = max(SOONEST_MS, next_change_ms) if next_change_ms >= 0 else beat
                self._due[key] = self._read_at[key] + min(wait_ms, beat) / 1000
        self._is_unfinished |= bool(due) or now >= self._finish_again_at
        return self._finish_round() or bool(due)

    def _finish_round(self) -> bool:
        """Call `finish` if that is due, and return whether it was."""
        began = time.monotonic()
        if self._finish is None or not self._is_unfinished or began < self._finish_at:
            return False
        self._finish()
        # Each nudge starts a round. Without this pause, the nudges of a busy namespace would pile up.
        ended = time.monotonic()
        self._is_unfinished, self._finish_at = False, ended + max(LOOK, 2 * (ended - began))
        pause = max(UNANNOUNCED, self._rest, 50 * (ended - began))
        self._finish_again_at = ended + min(pause, HEARTBEAT / 1000)
        return True

    def _read_each(self, keys: Sequence[Key]) -> Iterator[tuple[Key, int | None]]:
        """Read objects and yield what `read` returns for each. Raises `Unavailable`."""

        def read(key: Key) -> tuple[Key, int | None]:
            self._read_at[key] = time.monotonic()
            return key, self._read(key)

        for number, key in enumerate(keys, 1):
            yield read(key)
            if self._at_once > 1 and time.monotonic() > self._read_at[key] + FAR:
                from concurrent.futures import ThreadPoolExecutor  # slow to import

                with ThreadPoolExecutor(self._at_once) as pool:
                    yield from pool.map(read, keys[number:])
                return
