"""Keeps a display, such as `koncli top`, current with few reads of Redis.

Redis publishes a *nudge*, the kind and name of an object, whenever that object changes. A `Follower` reads an object
again after its nudge. Some changes send no nudge, such as the expiry of a lease, so each read also tells when the next
such change is due. A *round* reads all objects that are due. A `Feeder` runs a Follower in a thread.
"""

import threading
import time
from collections.abc import Generator
from contextlib import closing
from itertools import batched
from math import inf
from typing import TYPE_CHECKING, Final

from konductor_core.errors import Unavailable
from konductor_core.flows.protocol.gathering import gather
from konductor_core.values.durations import HEARTBEAT

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator, Sequence

    from konductor_core.client import Konductor
    from konductor_core.flows.protocol.steps import Flow
    from konductor_core.values.identity import Kind

    Key = tuple[Kind, str]
    """Kind and name of an object."""

NO_CHANGE_DUE: Final = -1
"""What a Follower's `read` returns if the object will not change without a nudge. A status has the same value in
`next_change_ms` then."""
ROUND_SECONDS: Final = 0.1
"""The time between two rounds while no nudge comes. A round in which nothing is due sends nothing to Redis."""
RETRY_SECONDS: Final = 1.0
"""The time until the next attempt after an outage."""
MIN_REREAD_MS: Final = 50
"""The shortest time until an object is read again for a change that sends no nudge."""
FINISH_AGAIN_SECONDS: Final = 3.0
"""The least time after which `finish` is called again without a nudge. That is needed because no nudge is sent when the
controller writes to Redis what pods wait for."""
SLOW_READ_SECONDS: Final = 0.01
"""If a read takes longer than this, its objects rest for as long before a nudge causes their next read."""
OBJECTS_AT_ONCE: Final = 256
"""The most objects whose reads share their round trips. A display can show those before the next are read."""


class Feeder:
    """Runs a `Follower` in a thread, until `stop`.

    The thread calls `on_round` after each round that has read something, and `on_outage` when Redis is unreachable.
    Give it a client that does not retry, so that an outage shows immediately.
    """

    def __init__(
        self,
        follower: Follower,
        client: Konductor,
        on_round: Callable[[], object],
        on_outage: Callable[[Unavailable], object],
    ) -> None:
        self.error: Exception | None = None
        """The exception that has ended the thread, if any."""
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
        self._thread.join(2 * ROUND_SECONDS)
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
        # Wake the thread that draws, so that it sees the end and the error.
        self.ready.set()
        self._on_round()


class Follower:
    """Calls `read` for each object that may have changed.

    - `find` lists the objects to follow. It is called again every 25 s (`HEARTBEAT`).
    - `read` reads one object. It returns the milliseconds until the object changes without a nudge,
      `NO_CHANGE_DUE` if it will not, or None if the object no longer exists. If `read` returns a flow with that result
      instead, the flows of a round share their round trips to Redis.
    - `wants` says whether to follow a further object whose nudge has come. By default, all are followed.
    - `calm` delays the read that a nudge causes, until that many seconds after the object's last read.
    - `rest` spaces out the reads of unchanged objects. Each is read again after `rest` seconds times the number of
      objects, or after 25 s if that is longer.
    - `finish` does the work that concerns all objects, such as a diagnosis. It is called after objects were listed or
      read, and otherwise every 3 to 25 s: the longer `rest` is, or `finish` itself takes, the less often. In a busy
      namespace, one call covers several rounds.
    """

    def __init__(
        self,
        client: Konductor,
        find: Callable[[], Iterable[Key]],
        read: Callable[[Key], Flow[int | None] | int | None],
        wants: Callable[[Key], bool] = lambda _key: True,
        *,
        calm: float = 0.0,
        rest: float = 0.0,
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
        self._finish = finish
        self._finish_at = 0.0
        """The earliest time for the next call of `finish`. All times here are those of `time.monotonic`."""
        self._finish_again_at = inf
        """When `finish` is due even if nothing was read."""
        self._is_unfinished = False
        """True while a call of `finish` is due."""
        self._due: dict[Key, float] = {}
        """The followed objects, each with the time of its next read. 0.0 means at once."""
        self._read_at: dict[Key, float] = {}
        self._rests_until: dict[Key, float] = {}
        """For each object whose last read was slow, the time before which a nudge does not cause another read."""
        self._find_at = 0.0
        """When `find` is due."""

    def follow(self, on_outage: Callable[[Unavailable], object]) -> Iterator[bool]:
        """Read in rounds until stopped. Yield after each round whether a display may need an update.

        After an outage, call `on_outage`, connect again, and read everything. Raises `Unavailable` if the first round
        fails, or if the error is permanent.
        """
        has_started = False
        while not self.stopped.is_set():
            try:
                for has_news in self.rounds():
                    has_started = True
                    yield has_news
            except Unavailable as error:
                if not has_started or not error.is_transient:
                    raise
                on_outage(error)
                self.stopped.wait(RETRY_SECONDS)

    def rounds(self) -> Iterator[bool]:
        """Read in rounds until stopped, as `follow` does. Raises `Unavailable` at the first failure."""
        listening_since = inf  # makes `is_new_connection` true for the first None, which follows the first connect
        with closing(self._client.nudges(ROUND_SECONDS)) as nudges:
            for nudge in nudges:
                if self.stopped.is_set():
                    return
                # `nudges` yields None after a quiet interval, and also at once after each connect. So an early None
                # means that the connection is new, and that nudges may have been lost.
                is_new_connection = nudge is None and time.monotonic() - listening_since < ROUND_SECONDS / 2
                if nudge is not None:
                    self.nudged(nudge)
                elif is_new_connection:
                    self._make_all_due()
                yield self.read_due() or nudge is not None or is_new_connection
                listening_since = time.monotonic()

    def nudged(self, key: Key) -> None:
        """Schedule the read of an object that has changed."""
        if key in self._due or self._wants(key):
            earliest = max(self._read_at.get(key, 0.0) + self._calm, self._rests_until.get(key, 0.0))
            self._due[key] = min(self._due.get(key, inf), earliest)

    def read_all(self) -> None:
        """Read every object now. Raises `Unavailable`."""
        self._make_all_due()
        self.read_due()

    def _make_all_due(self) -> None:
        """Make the list of objects, and every object, due at once."""
        self._find_at = 0.0
        self._due = dict.fromkeys(self._due, 0.0)

    def read_due(self) -> bool:
        """Do one round. Return whether it has read an object or called `finish`. Raises `Unavailable`."""
        now = time.monotonic()
        if now >= self._find_at:
            for key in self._find():
                self._due.setdefault(key, 0.0)
            self._find_at = now + HEARTBEAT / 1000
            self._is_unfinished = True
            self._finish_at = 0.0

        # Read what is due, and schedule each object's next read.
        max_wait_ms = max(HEARTBEAT, 1000 * self._rest * len(self._due))
        due = [key for key, due_at in self._due.items() if due_at <= now]
        for key, next_change_ms in self._read_each(due):
            if next_change_ms is None:  # the object is gone
                del self._due[key]
                continue
            # A negative value is `NO_CHANGE_DUE`.
            wait_ms = max(MIN_REREAD_MS, next_change_ms) if next_change_ms >= 0 else max_wait_ms
            self._due[key] = self._read_at[key] + min(wait_ms, max_wait_ms) / 1000

        if due or now >= self._finish_again_at:
            self._is_unfinished = True
        return self._call_finish_if_due() or bool(due)

    def _call_finish_if_due(self) -> bool:
        """Call `finish` if that is due, and return whether it was."""
        began = time.monotonic()
        if self._finish is None or not self._is_unfinished or began < self._finish_at:
            return False
        self._finish()
        # Each nudge starts a round. If each round called `finish`, the nudges of a busy namespace would pile up. So
        # `finish` takes at most a third of the time, and normally at most a fiftieth while nothing changes.
        ended = time.monotonic()
        duration = ended - began
        self._is_unfinished = False
        self._finish_at = ended + max(ROUND_SECONDS, 2 * duration)
        idle_pause = max(FINISH_AGAIN_SECONDS, self._rest, 50 * duration)
        self._finish_again_at = ended + min(idle_pause, HEARTBEAT / 1000)
        return True

    def _read_each(self, keys: Sequence[Key]) -> Iterator[tuple[Key, int | None]]:
        """Yield each object with the result of `read` for it."""
        for group in batched(keys, OBJECTS_AT_ONCE, strict=False):
            flows: dict[Key, Flow[int | None]] = {}
            for key in group:
                began = time.monotonic()
                reading = self._read(key)
                if isinstance(reading, Generator):
                    flows[key] = reading
                else:
                    self._note_read([key], began)
                    yield key, reading
            if flows:
                began = time.monotonic()
                results = self._client.driver.run(gather(flows.values()))
                self._note_read(flows, began)
                yield from zip(flows, results, strict=True)

    def _note_read(self, keys: Iterable[Key], began: float) -> None:
        """Record a read of some objects that has just ended."""
        ended = time.monotonic()
        for key in keys:
            self._read_at[key] = began
            # Each nudge starts a round. If each round read an object with hundreds of keys, its nudges would pile up.
            if ended - began > SLOW_READ_SECONDS:
                self._rests_until[key] = ended + (ended - began)
