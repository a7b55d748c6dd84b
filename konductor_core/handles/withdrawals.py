"""Remembers the arrivals that threads and tasks took back when their `arrive_and_wait` timed out or was cancelled.

If such a caller then calls `wait`, the barrier's handle finds the arrival here, and makes it again.
"""

from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from konductor_core.flows.opening.barriers import Arrived

__all__ = ["WITHDRAWN", "note_withdrawal"]

MAX_WITHDRAWALS: Final = 10_000
"""Most callers never wait again, so beyond this number the oldest tenth is forgotten."""

WITHDRAWN: Final[dict[tuple[str, str], Arrived]] = {}
"""The barrier's key in Redis and the arrival ID → the arrival."""


def note_withdrawal(barrier: str, arrival: str, arrived: Arrived) -> None:
    """Remember an arrival that was taken back, in case its caller waits again."""
    WITHDRAWN[barrier, arrival] = arrived
    if len(WITHDRAWN) > MAX_WITHDRAWALS:
        for oldest in list(WITHDRAWN)[: MAX_WITHDRAWALS // 10]:
            WITHDRAWN.pop(oldest, None)
