"""Limits the concurrent calls to one server. Redis runs one function at a time, so more would only open connections.

Further calls queue. Each sort of call has a queue of its own, its *lane*, and the lanes are served in rotation. A
renewal thus never waits for thousands of acquires.

Threads take no lock here, because a signal handler may raise an exception or make a call at any line.
"""

from collections import deque
from itertools import cycle
from typing import Final

from konductor_core.drivers.asyncio_runtime.runtime import CALLS_AT_ONCE, AsyncFlag
from konductor_core.drivers.failures import no_answer
from konductor_core.flows.protocol.steps import Lane
from konductor_core.values.clock import boottime

__all__ = ["AsyncCallLimiter"]

MAX_PUNCTUAL_CALLS: Final = 1000
"""The number of queued calls in a lane that give up exactly at their deadlines."""
SLACK_SECONDS: Final = 0.05
"""How much later each further call checks its deadline than the call before it, unless it is admitted first. Tens of
thousands of timers would leave the process no time for the calls themselves."""


class AsyncCallLimiter:
    """Admits up to `CALLS_AT_ONCE` calls to one server, and queues the others.

    A `ticket` is any object that identifies one call.
    """

    answered_at = 0.0
    """When the server last answered any call."""

    def __init__(self) -> None:
        self.running: dict[object, float] = {}
        """The deadline of each admitted call, by its ticket."""
        self._queued: dict[object, tuple[AsyncFlag, float]] = {}
        """For each queued call: the flag that wakes it, and the seconds that it may take."""
        self._lanes: list[deque[object]] = [deque() for _ in Lane]
        self._rotation = cycle(self._lanes)
        self._probe_ticket: object = None
        """The last call that got a new deadline, to find out whether the server answers again."""

    async def enter(self, ticket: object, lane: Lane, until: float) -> float:
        """Wait until the call is admitted, and return its deadline.

        The deadline is later than `until` if the server has answered other calls meanwhile. Raises redis-py's
        `TimeoutError` when the deadline passes. Call `leave` afterwards in either case.
        """
        if not self._queued and len(self.running) < CALLS_AT_ONCE:
            self.running[ticket] = until
            return until
        admitted = AsyncFlag()
        allowed_seconds = until - boottime()
        self._queued[ticket] = admitted, allowed_seconds
        slack = SLACK_SECONDS * max(0, len(self._lanes[lane]) - MAX_PUNCTUAL_CALLS)
        while (seconds_left := max(until, self.answered_at + allowed_seconds) - boottime()) > 0:
            self._lanes[lane].append(ticket)  # each time, since a signal's exception in `_admit` may have lost it
            self._forget_overdue()
            self._admit()
            if await admitted.wait(seconds_left + slack) or ticket not in self._queued:
                break
        until = max(until, self.answered_at + allowed_seconds)
        if slack and ticket in self.running and self._probe_ticket not in self.running:
            # In a long lane, every call may be out of time when admitted. One still tries, or none would ever succeed.
            self._probe_ticket, until = ticket, boottime() + allowed_seconds
        if ticket in self._queued or until <= boottime():
            raise no_answer()
        return until

    def leave(self, ticket: object) -> None:
        """Remove a running or queued call, and admit the next ones."""
        if self._queued:
            self._queued.pop(ticket, None)
        self.running.pop(ticket, None)
        if self._queued:
            self._admit()

    def hurry(self, ticket: object) -> None:
        """Add a queued call to the ordinary lane too, so that whichever lane reaches it first admits it."""
        if ticket in self._queued:
            self._lanes[Lane.ORDINARY].append(ticket)

    def _admit(self) -> None:
        """Admit queued calls while there is room, one from each lane in rotation."""
        while len(self.running) < CALLS_AT_ONCE and any(self._lanes):
            lane = next(self._rotation)
            if not lane:  # neither a signal nor another thread comes between this line and `popleft`
                continue
            ticket = lane.popleft()
            if queued := self._queued.pop(ticket, None):
                admitted, allowed_seconds = queued
                self.running[ticket] = boottime() + allowed_seconds
                admitted.set()

    def _forget_overdue(self) -> None:
        """Remove the running calls whose deadlines have passed. A signal's exception may have skipped their `leave`."""
        now = boottime()
        for ticket, until in self.running.copy().items():
            if until < now:
                self.running.pop(ticket, None)
