"""Keeps the snapshot that `koncli explain` would read up to date, for `koncli top` and the web UI."""

from __future__ import annotations

import time
from typing import TYPE_CHECKING, Final, TypeAlias

from koncli.follow import AT_ONCE, Follower
from konductor_core.errors import NotFound, Unreadable
from konductor_core.flows.reading import namespace_snapshots
from konductor_core.values.identity import ObjectRef

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from koncli.follow import Key
    from konductor_core.client import Konductor
    from konductor_core.models import Status

AddPods: TypeAlias = "Callable[[namespace_snapshots.NamespaceSnapshot], namespace_snapshots.NamespaceSnapshot]"
"""Completes a snapshot from the cluster."""

CALM: Final = 0.2
"""Seconds between two reads of one object, however often it changes."""


class LiveSnapshot:
    """Follows the objects of a namespace. Other threads may use `latest`, `objects` and a copy of `unreadable`.

    `on_read` gets each object that was read, followed by its keys; nothing if the object is gone or unreadable.
    Objects beyond the `limit` are read only when they change. `rest` is that of `Follower`.
    """

    def __init__(
        self,
        client: Konductor,
        on_read: Callable[[Key, Sequence[Status]], object],
        *,
        limit: int | None = None,
        rest: float = 0.0,
        add_pods: AddPods | None = None,
    ) -> None:
        self.follower = Follower(
            client, self._find, self._read, calm=CALM, rest=rest, at_once=AT_ONCE, finish=self._complete
        )
        self.latest: namespace_snapshots.NamespaceSnapshot | None = None
        """The last complete snapshot. It is replaced as a whole, so a holder never appears before its pod's check."""
        self.unreadable: dict[ObjectRef, Unreadable] = {}
        self._client = client
        self._on_read = on_read
        self._limit = limit
        self._add_pods = add_pods
        self._objects: dict[Key, tuple[list[Status], int]] = {}
        self._beyond_limit: set[Key] = set()
        self.ahead_ms = 0.0
        """The server's clock less the local monotonic one."""

    def now_ms(self) -> int:
        """Return the server's time."""
        return int(time.monotonic() * 1000 + self.ahead_ms)

    def objects(self) -> namespace_snapshots.NamespaceSnapshot:
        """Return the objects that were read so far. They are not enough for a diagnosis."""
        objects = self._objects.copy()
        statuses = tuple(status for key in sorted(objects) for status in objects[key][0])
        unread = len(self._beyond_limit - objects.keys()) + sum(keys for _, keys in objects.values())
        return namespace_snapshots.NamespaceSnapshot(self._client.namespace, statuses, unread=unread)

    def _complete(self) -> None:
        began = time.monotonic()
        snapshot = self._client.driver.run(namespace_snapshots.complete(self.objects()))
        self.latest = self._add_pods(snapshot) if self._add_pods else snapshot
        self.ahead_ms = self.latest.notes.now_ms - began * 1000

    def _find(self) -> list[Key]:
        listed = self._client.objects()
        for key in self._objects.keys() - listed:  # no nudge tells that the server was emptied
            del self._objects[key]
        followed = listed[: self._limit]
        self._beyond_limit = set(listed[len(followed) :])
        return followed

    def _read(self, key: Key) -> int | None:
        ref = ObjectRef(key[0], self._client.namespace, key[1])
        statuses: list[Status] = []
        try:
            statuses, _ = self._objects[key] = self._client.driver.run(namespace_snapshots.read_object(ref))
            self.ahead_ms = statuses[0].now_ms - time.monotonic() * 1000
            self.unreadable.pop(ref, None)
        except NotFound:
            self._objects.pop(key, None)
            self.unreadable.pop(ref, None)
        except Unreadable as error:  # the others are still shown
            self._objects.pop(key, None)
            self.unreadable[ref] = error
        self._on_read(key, statuses)
        if not statuses and ref not in self.unreadable:
            return None
        return min((status.next_change_ms for status in statuses if status.next_change_ms >= 0), default=-1)
