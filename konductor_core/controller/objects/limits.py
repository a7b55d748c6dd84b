"""Limits what the controller writes to the cluster for one namespace: the number of resources, and long statuses.

A user who can write to Redis can make the controller create resources, Events, and statuses of half a megabyte. The API
server keeps all of them, and each version of a status for some minutes, in a store that all namespaces share.
`observability.events` limits the Events.

A *snapshot* is the state of an object, as read from Redis. That is the `status` of `ObjectLimit`, while the `status` of
`StatusSizes` is the field of a custom resource.
"""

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
"""The longest list in a status, in bytes of JSON, while the namespace is over its limit for statuses."""
MOST_BYTES: Final = 32 * 2**20
"""How many bytes the statuses of one namespace may have in all, and how many may be written in one burst."""
BYTES_PER_SECOND: Final = 100_000
"""The rate at which a namespace's statuses may be written after such a burst."""


class ObjectLimit:
    """Limits how many objects of a namespace have a custom resource. `note` must be called with every snapshot."""

    def __init__(self, limit: int, recorder: EventRecorder, add: Callable[[ObjectRef], None]) -> None:
        self._limit = limit
        self._recorder = recorder
        self._add = add
        """Queues an object for reconciliation. Called for a refused object when another one has been deleted."""
        self._admitted: defaultdict[str, set[ObjectRef]] = defaultdict(set)
        """By namespace, the objects that count against the limit."""
        self._refused: defaultdict[str, dict[ObjectRef, None]] = defaultdict(dict)
        """By namespace, the objects that wait for room, as an ordered set."""

    @property
    def message(self) -> str:
        """The reason for which an object is refused."""
        return f"This namespace has {self._limit:,} objects already, the limit: delete some, or use keys of one object."

    def note(self, ref: ObjectRef, status: Status | None) -> None:
        """Count an object. If it is gone (`status` is None), uncount it, and queue a refused object in its place."""
        admitted = self._admitted[ref.namespace]
        refused = self._refused[ref.namespace]
        if status is not None:
            admitted.add(ref)
            refused.pop(ref, None)
        elif ref in admitted:
            admitted.discard(ref)
            if refused:
                last_refused, _ = refused.popitem()
                self._add(last_refused)

    async def admits(self, ref: ObjectRef) -> bool:
        """Return whether an object may be created, and count it if so. A namespace's first refusal gets an Event."""
        admitted = self._admitted[ref.namespace]
        refused = self._refused[ref.namespace]
        if ref in admitted or len(admitted) < self._limit:
            admitted.add(ref)
            return True
        if not refused:
            secret = ObjectRef("Secret", ref.namespace, CONNECTION_SECRET)
            await self._recorder.emit(secret, "", "TooManyObjects", self.message)
        # Remember the object for when another is deleted, but no more of them than the limit.
        if len(refused) < self._limit:
            refused[ref] = None
        return False


class StatusSizes:
    """Decides how long the lists in a status may be. They are cut short if the namespace stores or writes too much."""

    def __init__(self) -> None:
        self._sizes: dict[ObjectRef, int] = {}
        self._namespace_sizes: Counter[str] = Counter()
        self._write_budgets: defaultdict[str, TokenBucket] = defaultdict(
            lambda: TokenBucket(MOST_BYTES, BYTES_PER_SECOND)
        )

    def room(self, ref: ObjectRef, status: Mapping[str, Any]) -> int:
        """Return the bytes that each list in the next status of an object may have. `status` is the present one."""
        if ref not in self._sizes:
            self.record(ref, status)
        bytes_of_others = self._namespace_sizes[ref.namespace] - self._sizes.get(ref, 0)
        has_room = bytes_of_others + MAX_BYTES <= MOST_BYTES
        if has_room and self._write_budgets[ref.namespace].left >= MAX_BYTES:
            return MAX_BYTES
        return SHORT_BYTES

    def charge(self, ref: ObjectRef, status: Mapping[str, Any]) -> None:
        """Charge a status that was written to the namespace's rate of writes."""
        self._write_budgets[ref.namespace].use(len(json.dumps(status)))

    def forget(self, ref: ObjectRef) -> None:
        """Stop counting the status of an object, such as a deleted one."""
        self._namespace_sizes[ref.namespace] -= self._sizes.pop(ref, 0)

    def record(self, ref: ObjectRef, status: Mapping[str, Any]) -> None:
        """Record the size of an object's newest status, written or not."""
        self.forget(ref)
        self._sizes[ref] = len(json.dumps(status))
        self._namespace_sizes[ref.namespace] += self._sizes[ref]
