"""Lists the namespaces that the user may see, each with its state, for the page about all namespaces.

A namespace is *followed* if a feed, a thread that reads its changes from Redis, keeps its state up to date.
"""

import threading
import time
from concurrent.futures import ThreadPoolExecutor
from typing import TYPE_CHECKING, Final, NamedTuple

from konductor_core.errors import KonductorError, Unavailable
from konductor_core.explain.live.sentences import counted, named

if TYPE_CHECKING:
    from koncli.ui.feeds import Feeds
    from koncli.ui.source import Source
    from koncli.ui.state import State

__all__ = ["Entry", "Namespaces"]

FOLLOWED: Final = 30
"""The most namespaces that are followed, each over connections of its own. The others are only shown as links."""

MAX_PARALLEL_CONNECTS: Final = 8
"""The most namespaces that are being connected at the same time. Each takes a run of kubectl."""

RELIST_SECONDS: Final = 30.0
"""Seconds until the namespaces are listed again, and those that could not be read are tried again.

That takes a run of kubectl for each, or a SCAN of the whole server.
"""


class Entry(NamedTuple):
    """One namespace: its state, or the reason why it has none."""

    name: str
    state: State | None
    problem: str = ""

    @property
    def text(self) -> str:
        """A summary such as `12 objects, 2 with waiters`, or the problem if there is no state."""
        if self.state is None:
            return self.problem
        statuses = self.state.snapshot.statuses
        awaited_count = sum(bool(self.state.graph.waiting(status.ref)) for status in statuses)
        so_far = " so far" if self.state.partial else ""
        summary = f"{counted(self.state.object_count, 'object')}{so_far}, {awaited_count or 'none'} with waiters"
        if self.state.snapshot.unread:
            summary += f" among the {len(statuses)} that were read"
        hosts = sorted({request.ref.namespace for request in self.state.host_requests if request.is_waiting})
        return f"{summary}; waits in {named(hosts)}" if hosts else summary


class Namespaces:
    """The namespaces of a source. The user's own comes first, so that it is among those that are followed."""

    def __init__(self, source: Source, feeds: Feeds) -> None:
        self._source = source
        self._feeds = feeds
        self._lock = threading.Lock()
        self._names: list[str] = []
        self._problems: dict[str, str] = {}
        """The lasting error of each namespace that could not be read. It is not tried again until the next listing."""
        self._next_listing_at = 0.0

    def entries(self) -> list[Entry]:
        """Return the namespaces that are followed. Raises `Unavailable` if none is known yet."""
        with self._lock:
            if time.monotonic() >= self._next_listing_at:
                self._relist()
        with ThreadPoolExecutor(MAX_PARALLEL_CONNECTS) as pool:
            return list(pool.map(self._entry, self._names[:FOLLOWED]))

    def more(self) -> list[str]:
        """Return the names of the namespaces that are not followed."""
        return self._names[FOLLOWED:]

    def _relist(self) -> None:
        try:
            self._names = sorted(self._source.namespaces(), key=lambda name: name != self._source.namespace)
        except Unavailable:  # the last known ones are shown
            if not self._names:
                raise
        self._problems = {}
        self._next_listing_at = time.monotonic() + RELIST_SECONDS

    def _entry(self, name: str) -> Entry:
        """Return the entry of one namespace, and start its feed if necessary."""
        problems = self._problems  # another thread may begin a new list
        if problem := problems.get(name):
            return Entry(name, None, problem)
        try:
            return Entry(name, self._feeds.get(name).state())
        except KonductorError as error:
            is_transient = isinstance(error, Unavailable) and error.is_transient
            if not is_transient:
                problems[name] = error.message
            return Entry(name, None, error.message)
