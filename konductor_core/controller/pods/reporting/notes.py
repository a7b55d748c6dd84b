"""Publishes *notes*: what only the controller can see, written to Redis for `koncli explain`."""

from typing import TYPE_CHECKING, Final

from konductor_core.controller.work_queue import WorkQueue
from konductor_core.errors import Unavailable
from konductor_core.kube_client import ApiUnavailable

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

REPUBLISH_INTERVAL_S: Final = 25.0
"""Seconds after which a note is written again, because it expires, or Redis may have lost it."""


class NotePublisher[Entry]:
    """Keeps one kind of note up to date in Redis. Each namespace has one such note, made of named entries.

    `write(namespace, entries)` stores a note, and may remove entries that it no longer needs. Two writes for a
    namespace start at least `spacing` seconds apart. In a burst of changes, that grows up to `longest` seconds.
    """

    def __init__(
        self, write: Callable[[str, dict[str, Entry]], Awaitable[None]], spacing: float, longest: float
    ) -> None:
        self._write = write
        self._notes: dict[str, dict[str, Entry]] = {}
        outages = (Unavailable, ApiUnavailable)
        self._queue = WorkQueue(self._publish, workers=2, spacing=spacing, longest_spacing=longest, outages=outages)
        self.run = self._queue.run

    def get(self, namespace: str, name: str) -> Entry | None:
        """Return an entry of a namespace's note."""
        return self._notes.get(namespace, {}).get(name)

    def put(self, namespace: str, name: str, entry: Entry | None) -> None:
        """Set an entry, or remove it with None."""
        if entry == self.get(namespace, name):
            return
        if entry is None:
            del self._notes[namespace][name]
        else:
            self._notes.setdefault(namespace, {})[name] = entry
        self._queue.add(namespace)

    async def _publish(self, namespace: str) -> float | None:
        """Write a namespace's note. Return the seconds until it is written again, or None if it is empty."""
        await self._write(namespace, self._notes.setdefault(namespace, {}))
        if self._notes[namespace]:
            return REPUBLISH_INTERVAL_S
        del self._notes[namespace]
        self._queue.forget(namespace)
        return None
