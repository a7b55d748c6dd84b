"""All namespaces that the user may see, each with its state."""

from __future__ import annotations

import threading
import time
from concurrent.futures import ThreadPoolExecutor
from typing import TYPE_CHECKING, Final, NamedTuple

from konductor_core.errors import KonductorError, Unavailable
from konductor_core.explain.live.sentences import counted

if TYPE_CHECKING:
    from koncli.ui.feeds import Feeds
    from koncli.ui.source import Source
    from koncli.ui.state import State

__all__ = ["Entry", "Namespaces"]

FOLLOWED: Final = 30
"""Namespaces that are followed at once, each over connections of its own. The others are links only."""

AT_ONCE: Final = 8
"""Namespaces that are connected at the same time. Each takes a run of kubectl."""

AGAIN: Final = 30.0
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
        """The number of objects, and for how many of them requests wait; else the problem."""
        if self.state is None:
            return self.problem
        statuses = self.state.snapshot.statuses
        awaited = sum(bool(self.state.graph.waiting(status.ref)) for status in statuses)
        so_far = " so far" if self.state.partial else ""
        return f"{counted(len(statuses), 'object')}{so_far}, {awaited or 'none'} with waiters"


class Namespaces:
    """The namespaces of a source. The user's own comes first, so that it is among those that are followed."""

    def __init__(self, source: Source, feeds: Feeds) -> None:
        self._source = source
        self._feeds = feeds
        self._lock = threading.Lock()
        self._names: list[str] = []
        self._problems: dict[str, str] = {}
        self._list_at = 0.0

    def entries(self) -> list[Entry]:
        """Return the namespaces that are followed. Raises `Unavailable` if none is known yet."""
        with self._lock:
            if time.monotonic() >= self._list_at:
                self._list()
        with ThreadPoolExecutor(AT_ONCE) as pool:
            return list(pool.map(self._entry, self._names[:FOLLOWED]))

    def more(self) -> list[str]:
        """Return the names of the others."""
        return self._names[FOLLOWED:]

    def _list(self) -> None:
        try:
            self._names = sorted(self._source.namespaces(), key=lambda name: name != self._source.namespace)
        except Unavailable:  # the last known ones are shown
            if not self._names:
                raise
        self._problems = {}
        self._list_at = time.monotonic() + AGAIN

    def _entry(self, name: str) -> Entry:
        problems = self._problems  # another thread may begin a new list
        if problem := problems.get(name):
            return Entry(name, None, problem)
        try:
            return Entry(name, self._feeds.get(name).state())
        except KonductorError as error:
            if not (isinstance(error, Unavailable) and error.is_transient):
                problems[name] = error.message
            return Entry(name, None, error.message)
