"""Limits for what the controller writes to the cluster for one namespace: objects, Events, and long statuses.

Users need only write to Redis to make it create resources, Events and statuses of half a megabyte. The API server keeps
all of them, and each version of a status for some minutes, in a store that all namespaces share.
"""

from __future__ import annotations

import json
from collections import Counter, defaultdict
from typing import TYPE_CHECKING, Any, Final

from konductor_core.controller.objects.projection import MAX_BYTES
from konductor_core.controller.observability.token_bucket import TokenBucket
from konductor_core.pods.annotations import CONNECTION_SECRET
from konductor_core.values.identity import ObjectRef

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from konductor_core.controller.observability.events import EventRecorder
    from konductor_core.models.objects import Status

__all__ = ["ObjectLimit", "StatusSizes"]

SHORT_BYTES: Final = 1_000
"""The longest list in a status of a namespace that has too many long ones, in bytes of JSON."""
MOST_BYTES: Final = 32 * 2**20
BYTES_PER_SECOND: Final = 100_000
"""Bytes of the long statuses that a namespace may have, and may write at once; and what it may write later."""


class ObjectLimit:
    """Limits the objects of each namespace that have a custom resource. `note` must be called with every snapshot.

    `add` makes an object due. It is called for one that was refused when another is gone.
    """

    def __init__(self, limit: int, recorder: EventRecorder, add: Callable[[ObjectRef], None]) -> None:
        self._limit = limit
        self._recorder = recorder
        self._add = add
        self._known: defaultdict[str, set[ObjectRef]] = defaultdict(set)
        self._refused: defaultdict[str, dict[ObjectRef, None]] = defaultdict(dict)

    @property
    def message(self) -> str:
        """The reason for which an object is refused."""
        return f"This namespace has {self._limit:,} objects already, the limit: delete some, or use keys of one object."

    def note(self, key: ObjectRef, status: Status | None) -> None:
        """Count an object, or one less if it is gone."""
        known, refused = self._known[key.namespace], self._refused[key.namespace]
        if status is not None:
            known.add(key)
            refused.pop(key, None)
        elif key in known:
            known.discard(key)
            if refused:
                self._add(refused.popitem()[0])

    async def admits(self, key: ObjectRef) -> bool:
        """Tell if an object may be created. The first refusal in a namespace is reported there."""
        known, refused = self._known[key.namespace], self._refused[key.namespace]
        if key in known or len(known) < self._limit:
            known.add(key)
            return True
        if not refused:
            secret = ObjectRef("Secret", key.namespace, CONNECTION_SECRET)
            await self._recorder.emit(secret, "", "TooManyObjects", self.message)
        if len(refused) < self._limit:
            refused[key] = None
        return False


class StatusSizes:
    """Limits the lists in the statuses of a namespace: they are long until it has, or writes, too much."""

    def __init__(self) -> None:
        self._sizes: dict[ObjectRef, int] = {}
        self._totals: Counter[str] = Counter()
        self._writes: defaultdict[str, TokenBucket] = defaultdict(lambda: TokenBucket(MOST_BYTES, BYTES_PER_SECOND))

    def room(self, key: ObjectRef, status: Mapping[str, Any]) -> int:
        """Return the bytes that each list in the next status of an object may have. `status` is the present one."""
        if key not in self._sizes:
            self._count(key, status)
        others = self._totals[key.namespace] - self._sizes.get(key, 0)
        is_long = others + MAX_BYTES <= MOST_BYTES and self._writes[key.namespace].left >= MAX_BYTES
        return MAX_BYTES if is_long else SHORT_BYTES

    def wrote(self, key: ObjectRef, status: Mapping[str, Any]) -> None:
        """Count a status that was written."""
        self._count(key, status)
        self._writes[key.namespace].use(self._sizes[key])

    def forget(self, key: ObjectRef) -> None:
        """Count the status of an object no more, which is gone."""
        self._totals[key.namespace] -= self._sizes.pop(key, 0)

    def _count(self, key: ObjectRef, status: Mapping[str, Any]) -> None:
        self.forget(key)
        self._sizes[key] = len(json.dumps(status))
        self._totals[key.namespace] += self._sizes[key]
