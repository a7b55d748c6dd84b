"""The keys of barriers that holds wait for. A hold is no waiter, so `top` and the page do not find them in use."""

from __future__ import annotations

import threading
from contextlib import suppress
from dataclasses import replace
from typing import TYPE_CHECKING

from konductor_core.errors import InvalidInput, NotFound, Unreadable
from konductor_core.flows.reading.scenes import KEYS_READ, behind_holds

if TYPE_CHECKING:
    from collections.abc import Iterable

    from konductor_core.client import Konductor
    from konductor_core.flows.reading.scenes import NamespaceSnapshot
    from konductor_core.models import Status
    from konductor_core.values.identity import ObjectRef

__all__ = ["HoldBarriers"]


class HoldBarriers:
    """Reads such a key when its hold appears, and whenever its barrier changes. Several threads may use it."""

    def __init__(self, client: Konductor) -> None:
        self._client = client
        self._lock = threading.Lock()
        self._named: dict[ObjectRef | None, set[ObjectRef]] = {}
        """The keys by the lock that is held until they open; None stands for the locks of all hosts."""
        self._statuses: dict[ObjectRef, Status] = {}

    def note(self, ref: ObjectRef | None, statuses: Iterable[Status]) -> None:
        """Note that an object was read, with its keys. Raises `Unavailable`."""
        ends = {end for end in behind_holds(statuses) if end.key and end.namespace == self._client.namespace}
        with self._lock:
            new = ends - self._named.get(ref, set())
            named = {lock: keys for lock, keys in (self._named | {ref: ends}).items() if keys}
            read: dict[ObjectRef, Status] = {}
            for end in sorted({end for keys in named.values() for end in keys})[:KEYS_READ]:
                if end in new or end.parent == ref:
                    with suppress(NotFound, InvalidInput, Unreadable):  # also if the barrier has no keys
                        read[end] = self._client.barrier(end.name, key=end.key).status()
                elif end in self._statuses:
                    read[end] = self._statuses[end]
            self._named, self._statuses = named, read

    def note_hosts(self, hosts: Iterable[NamespaceSnapshot]) -> None:
        """Note that the shared namespaces were read. Raises `Unavailable`."""
        self.note(None, [status for host in hosts for status in host.statuses])

    def added_to(self, scene: NamespaceSnapshot) -> NamespaceSnapshot:
        """Return a snapshot with the keys that it lacks."""
        if not (keys := self._statuses):
            return scene
        known = {status.ref for status in scene.statuses}
        return replace(scene, statuses=(*scene.statuses, *(key for key in keys.values() if key.ref not in known)))
