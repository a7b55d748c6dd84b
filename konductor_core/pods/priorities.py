"""The warning about a `priority` that would rarely take effect, for the webhook and `koncli check`. Does no I/O.

A priority overtakes only waiters that are younger than the lock's `maxBypass`. Most Jobs queue for longer than its
default, so an urgent Job would stay behind them.
"""

from typing import TYPE_CHECKING

from konductor_core.values.durations import MAX_BYPASS, to_text

if TYPE_CHECKING:
    from konductor_core.models import Spec

__all__ = ["priority_warning"]


def priority_warning(priority: int, lock: str, spec: Spec | None) -> str:
    """Return a warning if a raised priority meets the default `maxBypass`, else "". `lock` is like `mutex/db`."""
    # The CRD fills in the default, so a `maxBypass: 1m` does not show that a user has chosen it.
    if priority <= 0 or getattr(spec, "max_bypass_ms", None) != MAX_BYPASS:
        return ""
    return (
        f"priority {priority} does not overtake pods that have waited over {to_text(MAX_BYPASS)} for {lock}, whose "
        "maxBypass is the default: set maxBypass: forever on it, or a longer limit such as 12h, before pods queue"
    )
