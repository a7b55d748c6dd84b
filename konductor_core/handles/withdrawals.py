"""The arrivals that threads and tasks of this process took back when their `arrive_and_wait` ended early."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from konductor_core.flows.opening.barriers import Arrived

__all__ = ["WITHDRAWN", "note_withdrawal"]

KEPT: Final = 10_000
"""Most callers never return, so the oldest are forgotten."""

WITHDRAWN: Final[dict[tuple[str, str], Arrived]] = {}
"""The barrier's key in Redis and the arrival ID → the arrival."""


def note_withdrawal(barrier: str, arrival: str, arrived: Arrived) -> None:
    """Remember an arrival, in case that its caller waits on."""
    WITHDRAWN[barrier, arrival] = arrived
    for oldest in list(WITHDRAWN)[: KEPT // 10] if len(WITHDRAWN) > KEPT else ():
        WITHDRAWN.pop(oldest, None)
