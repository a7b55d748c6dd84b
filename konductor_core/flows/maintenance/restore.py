"""Restore objects that Redis has lost from their last known state.

A keyed object has an independent copy for each *key*, such as tonight's date. An *epoch* identifies one life of an
object, from its creation or reset to the next. A *placeholder* is a lease that keeps the permits of a running pod whose
own lease could not be restored.
"""

from typing import TYPE_CHECKING, NamedTuple

from konductor_core.flows.acquisition.permits import release_call
from konductor_core.flows.protocol.named_fields import to_words
from konductor_core.flows.protocol.objects import call
from konductor_core.models.storing import Record, compact, encode_spec
from konductor_core.storage.reply_codes import Code

if TYPE_CHECKING:
    from collections.abc import Mapping

    from konductor_core.flows.protocol.steps import Flow
    from konductor_core.models import Spec
    from konductor_core.storage.keys import ObjectKeys

__all__ = ["RecoveredState", "add_placeholders", "release_placeholder", "restore"]


class RecoveredState(NamedTuple):
    """The last known state of an object."""

    fields: Record
    """The fields of the object's hash."""
    lists: dict[str, list[Record]]
    """Its lists by name, such as its holders or arrivals."""
    delay_ms: int = 0
    """The time for which no key and no slot is granted, because some of their leases are lost and may be in use."""


def restore(
    keys: ObjectKeys, spec: Spec, labels: Mapping[str, str], owner: str, state: RecoveredState, *, within: str = ""
) -> Flow[bool]:
    """Restore an object with this spec. Return False if it exists, or was deleted a moment ago.

    Each lease gets its full TTL from now. Leases that were released since are left out.

    The keys of a keyed object are restored before the object itself, with the object's epoch as `within`.
    """
    records = to_words(encode_spec(spec.of_key(keys.key)), state=[state.fields], **state.lists)
    answer = yield from call(keys, "import", owner, compact(dict(labels)), within, state.delay_ms, *records)
    return bool(answer.reply[0] == Code.RESTORED)


def add_placeholders(keys: ObjectKeys, placeholders: list[Record]) -> Flow[int]:
    """Add those placeholders to an object or its keys whose pods have no lease there. Return their number."""
    answer = yield from call(keys, "placehold", *to_words({}, placeholders=placeholders))
    return int(answer.reply[2])


def release_placeholder(keys: ObjectKeys, holder: str, token: int) -> Flow[bool]:
    """Release the placeholder of a pod that goes on without the lock. Return False if it has ended already."""
    answer = yield release_call(keys, holder, token, detail="its pod no longer works under it")
    return bool(answer.reply[0] == Code.RELEASED)
