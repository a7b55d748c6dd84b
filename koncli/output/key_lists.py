"""Tells the user that a list of a keyed object's keys is cut."""

from typing import TYPE_CHECKING

from koncli.output.formats import message
from konductor_core.flows.reading.key_lists import unlisted_count

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from koncli.output.formats import Output
    from konductor_core.flows.reading.snapshots import KeysStatus
    from konductor_core.values.identity import ObjectRef


def last_line(listings: Iterable[KeysStatus]) -> str:
    """Return the text to append to a table of keys: a line that counts the unlisted keys, or "" if there are none."""
    count = sum(unlisted_count(listing) for listing in listings)
    noun = "key" if count == 1 else "keys"
    return f"\n… and {count} more {noun}" if count else ""


def tell_cuts(out: Output, listings: Mapping[ObjectRef, KeysStatus]) -> None:
    """For JSON, YAML and names, which have no place for it, say on stderr whose keys are not all listed."""
    if out.mode in ("text", "wide"):
        return
    for ref, listing in listings.items():
        count = unlisted_count(listing)
        if count:
            message(f"{ref.id}: {count} of {listing.total} keys are not listed")
