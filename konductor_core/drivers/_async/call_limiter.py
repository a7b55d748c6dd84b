"""Limit the concurrent calls to one server. It runs one function at a time, so more would only open connections.

Further calls queue, each in its lane, and the lanes take turns. A renewal thus never waits for thousands of acquires.
Threads take no lock here, because a signal handler may raise an exception or make a call at any line.
"""

from __future__ import annotations

from collections import deque
from itertools import cycle
from typing import Final

from konductor_core.drivers.asyncio_runtime.runtime import CALLS_AT_ONCE, AsyncFlag
from konductor_core.drivers.failures import no_answer
from konductor_core.flows.protocol.steps import Lane
from konductor_core.values.clock import boottime

__all__ = ["AsyncCallLimiter"]

PUNCTUAL: Final = 1000
SLACK: Final = 0.05
"""So many calls of a lane give up exactly at their deadlines. Each further one checks `SLACK` seconds later, unless its
turn comes first: tens of thousands of timers would leave the process no time for the calls themselves."""


class AsyncCallLimiter:
    """The turns of calls to a server that has answered last at `answered_at`. A `ticket` stands for one call."""

    answered_at = 0.0

    def __init__(self) -> None:
        self.running: dict[object, float] = {}
        """The deadline of each call that has its turn."""
        self._queued: dict[object, tuple[AsyncFlag, float]] = {}  # what wakes a call, and the seconds that it may take
        self._lanes: list[deque[object]] = [deque() for _ in Lane]
        self._rotation = cycle(self._lanes)
        self._probe_ticket: object = None

    async def enter(self, ticket: object, lane: Lane, until: float) -> float:
        """Wait for a turn, and return the call's deadline. That moves on for as long as the server answers others.

        Call `leave` afterwards, also if this raises redis-py's `TimeoutError`.
        """
        if not self._queued and len(self.running) < CALLS_AT_ONCE:
            self.running[ticket] = until
            return until
        admitted, allowed = AsyncFlag(), until - boottime()
        self._queued[ticket] = admitted, allowed
        slack = SLACK * max(0, len(self._lanes[lane]) - PUNCTUAL)
        while (left := max(until, self.answered_at + allowed) - boottime()) > 0:
            self._lanes[lane].append(ticket)  # each time, since a signal's exception in `_admit` may have lost it
            self._forget_overdue()
            self._admit()
            if await admitted.wait(left + slack) or ticket not in self._queued:
                break
        until = max(until, self.answered_at + allowed)
        if slack and ticket in self.running and self._probe_ticket not in self.running:
            # In a long lane, all calls may be out of time at their turn. One still tries, or none would ever succeed.
            self._probe_ticket, until = ticket, boottime() + allowed
        if ticket in self._queued or until <= boottime():
            raise no_answer()
        return until

    def leave(self, ticket: object) -> None:
        """End a call's turn, or its wait for one."""
        if self._queued:
            self._queued.pop(ticket, None)
        self.running.pop(ticket, None)
        if self._queued:
            self._admit()

    def hurry(self, ticket: object) -> None:
        """Let a call that is queued in another lane also stand in the ordinary one."""
        if ticket in self._queued:
            self._lanes[Lane.ORDINARY].append(ticket)

    def _admit(self) -> None:
        while len(self.running) < CALLS_AT_ONCE and any(self._lanes):
            lane = next(self._rotation)
            if not lane:  # neither a signal nor another thread comes between this line and `popleft`
                continue
            ticket = lane.popleft()
            if queued := self._queued.pop(ticket, None):
                admitted, allowed = queued
                self.running[ticket] = boottime() + allowed
                admitted.set()

    def _forget_overdue(self) -> None:
        """Free the turns of calls that must have ended. A signal's exception may have skipped their `leave`."""
        now = boottime()
        for ticket, until in self.running.copy().items():
            if until < now:
                self.running.pop(ticket, None)
