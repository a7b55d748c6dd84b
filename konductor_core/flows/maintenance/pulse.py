"""Writes the controller's *pulse*, its regular sign that it can reach Redis.

If the pulse stops, the Redis Functions assume an outage in which holders could not renew either, and give leases a
grace period: see `lua/lib/grace.lua`.
"""

from typing import Final

from konductor_core.flows.protocol.steps import Call, Command, Flow
from konductor_core.storage import keys as layout
from konductor_core.storage.functions import FUNCTIONS

__all__ = ["INTERVAL_S", "note", "stop"]

INTERVAL_S: Final = 1.5
"""Seconds between two pulses. The functions take 5 s without one for an outage."""


def note(namespace: str, moving_ms: int = 0) -> Flow[int]:
    """Note that Redis can be reached, and return the ms that are left of a grace period.

    `moving_ms` is for a change of Redis's address: for that long, pods may still use the former one, and keep their
    leases without a renewal.
    """
    answer = yield Call(FUNCTIONS["pulse_note"], layout.pulse(namespace), (moving_ms,))
    return int(answer.reply[2])


def stop(namespace: str) -> Flow[None]:
    """End the pulse, so that its absence means no outage."""
    yield Command(("UNLINK", layout.pulse(namespace)))
