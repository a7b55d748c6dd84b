"""Keeps a snapshot of a namespace up to date, for `koncli top` and the web UI.

The *snapshot* is what `koncli explain` reads once: the status of each object in Redis, and the controller's notes about
pods. A keyed object has an independent copy for each *key* (`NAME/KEY`), and each copy has a status of its own. The
type `Key` is something else: the kind and name of an object.
"""

import time
from typing import TYPE_CHECKING, Final

from koncli.follow import NO_CHANGE_DUE, Follower
from konductor_core.errors import NotFound, Unreadable
from konductor_core.flows.reading import namespace_snapshots
from konductor_core.values.identity import ObjectRef

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from koncli.follow import Key
    from konductor_core.client import Konductor
    from konductor_core.flows.protocol.steps import Flow
    from konductor_core.models import Status

type AddPods = Callable[[namespace_snapshots.NamespaceSnapshot], namespace_snapshots.NamespaceSnapshot]
"""Returns a snapshot with the pods that it awaits, which are read from Kubernetes."""

CALM_SECONDS: Final = 0.2
"""The least time between two reads of an object that keeps changing."""


class LiveSnapshot:
    """Builds snapshots while its `follower` runs. Other threads may use `latest`, `objects` and a copy of `unreadable`.

    `on_read` is called after each read of an object, with the object's status and then those of its keys. The list is
    empty if the object is gone or unreadable. If `on_read` returns a flow, that flow continues the read. Only the
    first `limit` objects are read at the start, and the others when they change. For `rest`, see `Follower`.
    """

    def __init__(
        self,
        client: Konductor,
        on_read: Callable[[Key, Sequence[Status]], Flow[None] | None],
        *,
        limit: int | None = None,
        rest: float = 0.0,
        add_pods: AddPods | None = None,
    ) -> None:
        self.follower = Follower(client, self._find, self._read, calm=CALM_SECONDS, rest=rest, finish=self._complete)
        self.latest: namespace_snapshots.NamespaceSnapshot | None = None
        """The last complete snapshot. It is replaced as a whole, so a holder never appears without the notes on its
        pod."""
        self.unreadable: dict[ObjectRef, Unreadable] = {}
        """The objects whose data in Redis cannot be understood, each with its error."""
        self._client = client
        self._on_read = on_read
        self._limit = limit
        self._add_pods = add_pods
        self._objects: dict[Key, tuple[list[Status], int]] = {}
        """For each object, its statuses and the number of its busy keys."""
        self._beyond_limit: set[Key] = set()
        self.ahead_ms = 0.0
        """The server's clock minus this process' monotonic clock."""

    def now_ms(self) -> int:
        """Return the server's time."""
        return int(time.monotonic() * 1000 + self.ahead_ms)

    def objects(self) -> namespace_snapshots.NamespaceSnapshot:
        """Return a snapshot of only the statuses that were read so far, which is not enough for a diagnosis."""
        objects = self._objects.copy()  # the follower's thread may change the original
        statuses: list[Status] = []
        busy_keys = {}
        for key in sorted(objects):
            object_statuses, busy_key_count = objects[key]
            statuses += object_statuses
            if busy_key_count:
                busy_keys[object_statuses[0].ref] = busy_key_count
        unread_keys = namespace_snapshots.unread_keys_of(busy_keys)
        unread = len(self._beyond_limit - objects.keys()) + sum(unread_keys.values())
        return namespace_snapshots.NamespaceSnapshot(
            self._client.namespace, tuple(statuses), unread=unread, unread_keys=unread_keys, busy_keys=busy_keys
        )

    def _complete(self) -> None:
        """Read what a diagnosis needs beyond the statuses, and replace `latest`."""
        began = time.monotonic()
        snapshot = self._client.driver.run(namespace_snapshots.complete(self.objects()))
        self.latest = self._add_pods(snapshot) if self._add_pods else snapshot
        self.ahead_ms = self.latest.notes.now_ms - began * 1000

    def _find(self) -> list[Key]:
        """Return the objects to follow, and forget those that Redis no longer lists."""
        listed = self._client.objects()
        for key in self._objects.keys() - listed:  # after a flush of Redis, nothing announces that these are gone
            del self._objects[key]
        followed = listed[: self._limit]
        self._beyond_limit = set(listed[len(followed) :])
        return followed

    def _read(self, key: Key) -> Flow[int | None]:
        """Read one object. Return the ms until it changes by itself, `NO_CHANGE_DUE`, or None if it is gone."""
        kind, name = key
        ref = ObjectRef(kind, self._client.namespace, name)
        statuses: list[Status] = []
        try:
            statuses, busy_key_count = yield from namespace_snapshots.read_object(ref)
            self._objects[key] = statuses, busy_key_count
            self.ahead_ms = statuses[0].now_ms - time.monotonic() * 1000
            self.unreadable.pop(ref, None)
        except NotFound:
            self._objects.pop(key, None)
            self.unreadable.pop(ref, None)
        except Unreadable as error:  # not raised, so that the other objects are still shown
            self._objects.pop(key, None)
            self.unreadable[ref] = error
        if further_reads := self._on_read(key, statuses):
            yield from further_reads
        if not statuses and ref not in self.unreadable:
            return None
        delays_ms = [status.next_change_ms for status in statuses if status.next_change_ms >= 0]
        return min(delays_ms, default=NO_CHANGE_DUE)
