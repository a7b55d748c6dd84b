"""Reads the events about the leases of an object or key, as far back as Redis has them without a gap.

A lease is a granted lock or permit. Redis keeps only so many events in a stream, so up to three streams are read: the
object's or key's recent `events`, the older ones that were `saved` from there, and the `history` that all keys of a
keyed object share.
"""

from dataclasses import replace
from typing import TYPE_CHECKING, Final

from konductor_core.flows.protocol.objects import read_stream
from konductor_core.flows.protocol.steps import Command, Flow
from konductor_core.flows.protocol.unreadable import reads
from konductor_core.storage.keys import ObjectKeys

if TYPE_CHECKING:
    from konductor_core.models import Event

__all__ = ["EVENTS_READ", "lease_events"]

EVENTS_READ: Final = 5_000
"""More events than the functions keep in any stream."""


@reads
def lease_events(keys: ObjectKeys, *, is_keyed: bool) -> Flow[list[Event]]:
    """Return the events, the oldest first. Those of a key may come with the events of other keys."""
    if not is_keyed:
        return (yield from _own_events(keys))
    shared_events = yield from read_stream(ObjectKeys(keys.namespace, keys.kind, keys.name).history, EVENTS_READ)
    if keys.key:
        # The shared stream outlives a key, but busy keys push a quiet key out of it.
        own_events = yield from _own_events(keys)
        own_reach_further = own_events and (not shared_events or own_events[0].at_ms < shared_events[0].at_ms)
        if own_reach_further:
            # The key may have expired before, so its creation does not prove that the history is whole.
            return [replace(event, key=keys.key) for event in own_events if event.type != "created"]
    return shared_events


def _own_events(keys: ObjectKeys) -> Flow[list[Event]]:
    """Return the recent events, after those that `lua/lib/saved_events.lua` has saved."""
    recent = yield from read_stream(keys.events, EVENTS_READ)
    saved_until = yield Command(("HGET", keys.meta, "saveduntil"))
    if not recent or not saved_until:
        return recent
    saved_until_order = tuple(map(int, saved_until.split("-")))  # a stream's ID is `<ms>-<sequence number>`
    if saved_until_order < recent[0].order:
        return recent  # events between the two streams are lost
    saved = yield from read_stream(keys.saved, EVENTS_READ)
    return [event for event in saved if event.order < recent[0].order] + recent
