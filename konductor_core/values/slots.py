"""The names that a semaphore may give its permits."""

from __future__ import annotations

import re
from typing import Final

from konductor_core.errors import InvalidInput, quoted

__all__ = ["SLOTS_MAX", "SLOT_MAX", "SLOT_PATTERN", "check_slots"]

SLOTS_MAX: Final = 256
"""Slots of one semaphore: each grant reads all leases. `lua/lib/slots.lua` has the same number."""
SLOT_MAX: Final = 128
"""Characters of a name."""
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
