"""Tells a holder that its lease is *overdue*: held for longer than the object's `maxHold` allows.

`lua/lib/max_hold.lua` decides that.
"""

from typing import TYPE_CHECKING, Final

from konductor_core.errors import KonductorError, Unavailable
from konductor_core.flows.protocol.steps import Call, Clock, Flow, Sleep
from konductor_core.storage.functions import FUNCTIONS
from konductor_core.values.durations import HEARTBEAT, SECOND

if TYPE_CHECKING:
    from konductor_core.flows.acquisition.permits import LeaseState

__all__ = ["await_overdue", "renewable_for"]

TIME_LEFT: Final = FUNCTIONS["permit_time_left"]
RETRY: Final = 1.0
"""Seconds between two checks while Redis is down."""


def renewable_for(lease: LeaseState) -> Flow[int | None]:
    """Return for how many more ms Redis renews a lease, or None if it has no `maxHold`. Raises `Unavailable`."""
    *_, renewable_ms = (yield Call(TIME_LEFT, lease.keys.meta, (lease.holder, lease.token))).reply
    return None if renewable_ms < 0 else int(renewable_ms)


def await_overdue(lease: LeaseState) -> Flow[int]:
    """Wait until a lease has exceeded its `maxHold`, and return that limit in ms.

    Return 0 when the flow is told to stop, or once the lease has ended.
    """
    pause = 0.0
    # `Sleep` returns True if the flow was told to stop. `lease.reason` is set once the lease counts as lost.
    while not (yield Sleep(pause)) and not lease.reason and not lease.has_expired((yield Clock())):
        try:
            _, left_ms, limit_ms, _ = (yield Call(TIME_LEFT, lease.keys.meta, (lease.holder, lease.token))).reply
        except KonductorError as error:
            if not (isinstance(error, Unavailable) and error.is_transient):
                break
            pause = RETRY
            continue
        if left_ms == 0:
            return int(limit_ms)
        # Check at least once per heartbeat, because the spec may get a limit, or a lower one.
        pause = (HEARTBEAT if left_ms < 0 else min(left_ms, HEARTBEAT)) / SECOND
    return 0
