"""Reads the list of a keyed object's keys for people, and counts the keys that such a list leaves out.

A *key* is one independent copy of a keyed object, such as `orders` in `mutex/table/orders`. A key is *busy* while it
is held, waited for or paused. An object may have 20,000 keys, so every list has a limit.
"""

from typing import TYPE_CHECKING

from konductor_core.flows.reading.snapshots import PAGES_AT_ONCE, read_keys
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.identity import Kind

if TYPE_CHECKING:
    from konductor_core.flows.protocol.steps import Flow
    from konductor_core.flows.reading.snapshots import KeysStatus
    from konductor_core.values.identity import ObjectRef

__all__ = ["read_key_list", "unlisted_count"]


def read_key_list(ref: ObjectRef, limit: int, *, items: int = 1, waiters: int = 0) -> Flow[KeysStatus]:
    """Read the `limit` busiest keys of an object, and the `limit` keys that were used last.

    Busy keys are usually in both groups, so the groups cannot share one limit: half of 20 each would list only 10 of 15
    held keys. `items` limits the holders, arrivals or members that are listed of each key, and `waiters` its waiters.
    """
    object_keys = ObjectKeys(ref.namespace, Kind(ref.kind), ref.name)
    return read_keys(object_keys, limit, limit, items=items, waiters=waiters, pages_at_once=PAGES_AT_ONCE)


def unlisted_count(listing: KeysStatus) -> int:
    """Return how many of an object's keys a list leaves out."""
    return max(0, listing.total - len(listing.statuses))  # a listed key may have been deleted before the count
