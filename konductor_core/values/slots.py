"""Checks *slots*: the names that a semaphore may give its permits, such as `db-a` and `db-b`."""

import re
from typing import TYPE_CHECKING, Final

from konductor_core.errors import InvalidInput, quoted

if TYPE_CHECKING:
    from collections.abc import Sequence

__all__ = ["SLOTS_MAX", "SLOT_MAX", "SLOT_PATTERN", "check_slots", "named_slots", "slot_warnings"]

SLOTS_MAX: Final = 256
"""The most slots of one semaphore, because each grant reads all leases. `lua/lib/slots.lua` has the same number."""
SLOT_MAX: Final = 128
"""The most characters of a slot's name."""
SLOT_PATTERN: Final = r"[^\s,]+"


def check_slots(slots: object, what: str = "slots") -> None:
    """Raise `InvalidInput` unless this is a list of different, valid names."""
    if not isinstance(slots, list | tuple):
        raise InvalidInput(f"{what} {quoted(slots)} is not a list: write it like ['db-a', 'db-b']")
    if len(slots) > SLOTS_MAX:
        raise InvalidInput(f"{what} has {len(slots)} names: use at most {SLOTS_MAX}")
    for slot in slots:
        if not isinstance(slot, str):
            raise InvalidInput(f"{what}: {quoted(slot)} is not text: put it in quotes")
        if len(slot) > SLOT_MAX:
            raise InvalidInput(f"{what}: {quoted(slot)} is too long: use at most {SLOT_MAX} characters")
        if not re.fullmatch(SLOT_PATTERN, slot) or not slot.isprintable():
            raise InvalidInput(f"{what}: {quoted(slot)} is no name: use printable text without spaces and commas")
        if slots.count(slot) > 1:
            raise InvalidInput(f"{what}: {quoted(slot)} is listed twice: give each slot a name of its own")


def named_slots(slot: str | Sequence[str] | None) -> tuple[str, ...]:
    """Return the slots that a pause or a resume names. Raises `InvalidInput`.

    One text may list several slots, as a holder gets them in its environment.
    """
    if slot is None:
        return ()
    names = [*dict.fromkeys(re.findall(SLOT_PATTERN, slot))] if isinstance(slot, str) else slot
    check_slots(names if isinstance(names, list | tuple) else [names], "slot")
    if not names:  # an unset variable must not pause all slots
        raise InvalidInput("slot is empty: name a slot, or leave it out to mean the whole semaphore")
    return tuple(names)


def slot_warnings(slots: Sequence[str], prefix: str) -> list[str]:
    """Return warnings about valid names that look like a count or a list. `prefix` is `--` or `spec.`."""
    if len(slots) == 1 and re.fullmatch(r"[1-9][0-9]*", slots[0]):
        (count,) = slots
        return [f"{prefix}slots makes one slot named {quoted(count)}: list names, or set {prefix}permits to {count}"]
    for slot in slots:
        is_address = re.fullmatch(r"\[[0-9a-fA-F]*:[0-9a-fA-F:.]+\](:[0-9]+)?", slot)
        if slot[0] in "[({'\"" and not is_address:
            return [f"{prefix}slots makes a slot named {quoted(slot)}: leave out brackets and quotes, as in db-a,db-b"]
    return []
