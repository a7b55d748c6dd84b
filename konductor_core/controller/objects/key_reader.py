"""Reads the *keys* of keyed objects: their independent copies, such as one barrier for each night's run.

A *snapshot* (`status`) is the state of an object or a key, as read from Redis.
"""

from dataclasses import replace
from typing import TYPE_CHECKING, Final

from konductor_core.controller.datastore.store import BUSY_KEYS, RedisStore

if TYPE_CHECKING:
    from collections.abc import Callable

    from konductor_core.flows.reading.snapshots import KeysStatus
    from konductor_core.models.objects import Status
    from konductor_core.values.identity import ObjectRef

__all__ = ["KeyReader", "seconds_to_next_change"]

EXPIRY_MARGIN: Final = 0.02
"""Seconds to wait beyond the time at which an object changes by itself, so that the change has surely happened."""


class KeyReader:
    """Passes each key's snapshot to `observe`, or None once the key is gone, and all of one read to `observe_keys`."""

    def __init__(
        self,
        store: RedisStore,
        observe: Callable[[ObjectRef, Status | None], None],
        observe_keys: Callable[[ObjectRef, KeysStatus], None],
    ) -> None:
        self._store = store
        self._observe = observe
        self._observe_keys = observe_keys
        self._observed_keys: dict[ObjectRef, tuple[set[ObjectRef], int]] = {}
        """For each keyed object: its keys that `observe` has seen, and how many busy keys the last read skipped."""

    async def read(self, status: Status) -> KeysStatus:
        """Read and return the keys that a keyed object's status lists, and pass each key's snapshot to `observe`.

        If more than `BUSY_KEYS` keys are busy, each call also reads a further page of them for `observe`, in rotation.
        """
        keys = await self._store.keys(status.ref)
        snapshots = {snapshot.ref: snapshot for snapshot in keys.statuses}
        observed_refs, skip = self._observed_keys.get(status.ref, (set(), 0))
        if keys.busy > BUSY_KEYS:
            # Read the next page. After the last one comes the second, since the first is read every time.
            skip = skip + BUSY_KEYS if skip + BUSY_KEYS < keys.busy else BUSY_KEYS
            page = await self._store.keys(status.ref, skip)
            snapshots |= {snapshot.ref: snapshot for snapshot in page.statuses}
        else:
            # All busy keys were read, so a key that is missing now is idle or gone.
            for ref in observed_refs - snapshots.keys():
                self._observe(ref, None)
            observed_refs = set()
            skip = 0
        for ref, snapshot in snapshots.items():
            self._observe(ref, snapshot)
        self._observed_keys[status.ref] = observed_refs | snapshots.keys(), skip
        self._observe_keys(status.ref, replace(keys, statuses=tuple(snapshots.values())))
        return keys

    def forget(self, key: ObjectRef) -> None:
        """Tell `observe` that all keys are gone that it has seen of an object."""
        observed_refs, _skip = self._observed_keys.pop(key, (set(), 0))
        for ref in observed_refs:
            self._observe(ref, None)


def seconds_to_next_change(status: Status, keys: KeysStatus | None) -> float | None:
    """Return the seconds until an object will have changed by itself, as when a lease expires. None for never."""
    next_change_ms = status.next_change_ms if keys is None else keys.next_change_ms
    if keys is not None and next_change_ms < 0 and getattr(status, "pause", None):
        next_change_ms = status.next_change_ms  # no key will change, but the pause of the whole object may end
    return None if next_change_ms < 0 else next_change_ms / 1000 + EXPIRY_MARGIN
