"""Reads what is new in the *history* of each object: the stream of its events in Redis.

Some changes show only there. For example, only the history says that a lease was released by force, so that its pod
must stop. The reader therefore has a position of its own in each history, and never waits for the Kubernetes Events
that report the same history, which are rate-limited and may be refused.
"""

from itertools import product
from typing import TYPE_CHECKING, Final, NamedTuple

from konductor_core.flows.protocol import objects
from konductor_core.flows.protocol.objects import keys_of

if TYPE_CHECKING:
    from collections.abc import Callable

    from konductor_core.controller.datastore.store import RedisStore
    from konductor_core.controller.watches.cluster_cache import Resource
    from konductor_core.models import Event
    from konductor_core.values.identity import ObjectRef

__all__ = ["HistoryPage", "HistoryReader", "read_page"]

EVENTS_PER_PAGE: Final = 500


class HistoryPage(NamedTuple):
    """Consecutive events of one object's history, the oldest first."""

    after_id: str
    """The stream ID after which the page begins. Empty for the start of the history."""
    events: list[Event]

    @property
    def last_id(self) -> str:
        """The stream ID after which the next page begins."""
        return self.events[-1].id if self.events else self.after_id

    @property
    def is_full(self) -> bool:
        """Whether more history may follow."""
        return len(self.events) == EVENTS_PER_PAGE


async def read_page(store: RedisStore, ref: ObjectRef, after_id: str) -> HistoryPage:
    """Return the page of an object's history that begins after a stream ID."""
    events = await store.run(objects.events(keys_of(ref), EVENTS_PER_PAGE, after_id or "0"))
    return HistoryPage(after_id, events)


class HistoryReader:
    """Passes the history of objects to `event_handlers`. After a change of the leader, some events come twice."""

    def __init__(self, store: RedisStore) -> None:
        self._store = store
        self._positions: dict[ObjectRef, tuple[str, str]] = {}
        """For each object: the UID of its resource, and the stream ID of the last event that was passed on."""
        self.event_handlers: list[Callable[[ObjectRef, Event], None]] = []

    async def read(self, resource: Resource) -> HistoryPage:
        """Pass on the next page of the history of a resource's object, and return that page."""
        uid, last_id = self._positions.get(resource.key, ("", ""))
        if uid != resource.uid:
            last_id = resource.observed_event  # an earlier leader has read at least that far
        page = await read_page(self._store, resource.key, last_id)
        for event, handler in product(page.events, self.event_handlers):
            handler(resource.key, event)
        self._positions[resource.key] = resource.uid, page.last_id
        return page

    def forget(self, ref: ObjectRef) -> None:
        """Remove the position in the history of a deleted object."""
        self._positions.pop(ref, None)
