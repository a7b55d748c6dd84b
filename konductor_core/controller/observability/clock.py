"""The controller's own clock, for what must work without Redis: Events, and the age of a pod.

The expiry of a lease never depends on this clock.
"""

import time

from konductor_core.values.durations import SECOND

__all__ = ["wall_clock_ms"]


def wall_clock_ms() -> int:
    """Return the time of this machine in ms since 1970."""
    return int(time.time() * SECOND)  # noqa: TID251 - see above
