"""Finds out what has changed at one object since its last read, for `watch` and `status --wait-for-update`.

A keyed object has an independent copy for each *key*, such as `orders` in `mutex/table/orders`. Redis announces the
change of a key under the name of the object alone, so the changed key is found by comparing two lists of keys. Those
lists have a limit, so a key can also enter or leave a list without a change of its own.
"""

from itertools import compress
from typing import TYPE_CHECKING, Final

from koncli.follow import NO_CHANGE_DUE
from koncli.output.formats import message
from konductor_core.errors import NotFound
from konductor_core.flows.protocol.gathering import gather, or_none
from konductor_core.flows.protocol.objects import events, keys_of
from konductor_core.flows.reading.key_lists import read_key_list, unlisted_count
from konductor_core.flows.reading.snapshots import ARRIVALS_SHOWN, HOLDERS_SHOWN, LISTENERS_SHOWN, read_status
from konductor_core.models import PermitStatus

if TYPE_CHECKING:
    from konductor_core.flows.protocol.steps import Flow
    from konductor_core.models import Status
    from konductor_core.values.identity import ObjectRef

    Change = tuple[ObjectRef, Status | None]
    """An object or key, and its new status. That is None if it does not exist any more."""

KEYS_WATCHED: Final = 200
"""How many of an object's busiest keys are read after each change, and how many of the keys that were used last."""
VOLATILE_FIELDS: Final = frozenset({"observedAt", "counters", "evaluatedAt", "askedAt"})
"""Fields that change while the object stays the same."""


class ChangeTracker:
    """Reads one object again and again, and returns what differs."""

    def __init__(self, ref: ObjectRef) -> None:
        self.next_change_ms = NO_CHANGE_DUE
        """The milliseconds from the last read until time alone changes the object or a key."""
        self._ref = ref
        self._last_fields: dict[ObjectRef, dict[str, object] | None] = {}
        """The stable fields of the object, or of its listed keys, at the last read. None for an absent object."""
        self._cut_at_ms: int | None = None
        """The server's time at the start of the last read, if that read has left keys out."""
        self._has_told_limit = False

    def read(self) -> Flow[list[Change]]:
        """Return the changes since the last read, or at first the present state. Raises `Unavailable`.

        A keyed object is represented by its keys, as long as it has any.
        """
        status = yield from or_none(read_status(self._ref), NotFound)
        listed: dict[ObjectRef, Status | None] = {self._ref: status}
        cut_at_ms = None
        if status and status.spec.keyed and not status.key:
            key_statuses, is_cut = yield from self._read_keys(status)
            if key_statuses:
                listed = {key_status.ref: key_status for key_status in key_statuses}
            if is_cut:
                cut_at_ms = status.now_ms

        # A key that has left the list may be deleted, released, or only displaced by other keys.
        left_refs = [ref for ref in self._last_fields if ref.key and ref not in listed]
        left_statuses = yield from gather(or_none(read_status(ref), NotFound) for ref in left_refs)
        current = listed | dict(zip(left_refs, left_statuses, strict=True))
        fields = {ref: _stable_fields(ref_status) for ref, ref_status in current.items()}
        verdicts = yield from gather(self._has_changed(ref, current[ref], fields[ref]) for ref in current)
        changes = list(compress(current.items(), verdicts))

        # Note the read only now. After an outage in between, the next read must find the same changes.
        self._last_fields = {ref: fields[ref] for ref in listed}
        self._cut_at_ms = cut_at_ms
        delays_ms = [listed_status.next_change_ms for listed_status in listed.values() if listed_status]
        self.next_change_ms = min((delay_ms for delay_ms in delays_ms if delay_ms >= 0), default=NO_CHANGE_DUE)
        return changes

    def _has_changed(self, ref: ObjectRef, status: Status | None, fields: dict[str, object] | None) -> Flow[bool]:
        if ref in self._last_fields:
            return fields != self._last_fields[ref]
        if status is None or not ref.key or self._cut_at_ms is None:
            return True
        # The last list was cut, so this key may be an old one that has only moved up.
        last_use_ms = yield from self._last_use_ms(status)
        return last_use_ms >= self._cut_at_ms

    def _last_use_ms(self, status: Status) -> Flow[int]:
        """Return the time of a key's creation, of its last event, or of its newest waiter, whichever is latest."""
        last_events = yield from events(keys_of(status.ref), 1, None)
        times_ms = [status.created_ms]
        times_ms += [event.at_ms for event in last_events]
        for list_name in ("waiters", "listeners"):  # a wait for an object to open begins without an event
            times_ms += [waiter.since_ms for waiter in getattr(status, list_name, ())]
        return max(times_ms)

    def _read_keys(self, status: Status) -> Flow[tuple[tuple[Status, ...], bool]]:
        """Return the listed keys of a keyed object, and whether it has further ones. The first time, tell the user."""
        # Use the limits of a single object's status, or a key's fields would depend on the way in which it was read.
        items, waiters = ARRIVALS_SHOWN, LISTENERS_SHOWN
        if isinstance(status, PermitStatus):
            items, waiters = HOLDERS_SHOWN, HOLDERS_SHOWN
        listing = yield from read_key_list(status.ref, KEYS_WATCHED, items=items, waiters=waiters)
        is_cut = unlisted_count(listing) > 0
        if is_cut and not self._has_told_limit:
            self._has_told_limit = True
            message(
                f"{status.ref.id} has {listing.total} keys: only the {KEYS_WATCHED} busiest and the {KEYS_WATCHED} "
                "used last are watched; to watch another key, name it"
            )
        return listing.statuses, is_cut


def _stable_fields(status: Status | None) -> dict[str, object] | None:
    if status is None:
        return None
    return {name: value for name, value in status.to_dict().items() if name not in VOLATILE_FIELDS}
