"""A semaphore with a window does what a list of starts does, with tries, cancellations and time in any order."""

from typing import TYPE_CHECKING

import pytest
from hypothesis import strategies as st
from hypothesis.stateful import initialize, invariant, rule

from konductor_core.storage.reply_codes import Code
from tests.lua.machine import ComparingMachine, profile, try_out

if TYPE_CHECKING:
    from tests.lua.bench import Request
    from tests.support.servers import Server

SECOND = 1_000
PERMITS = st.integers(1, 3)

PLACES = st.integers(0, 59)
"""Picks a start. No draw may depend on their list, which a slow example stops updating."""


class WindowMachine(ComparingMachine):
    """The model is the list of starts: request, permits, and the time at which each has left the window."""

    limit = window = now = 0

    @initialize(limit=st.integers(1, 5), seconds=st.sampled_from((5, 10, 60)))
    def define(self, limit: int, seconds: int) -> None:
        self.limit, self.window = limit, seconds * SECOND
        self.starts: list[tuple[Request, int, int]] = []
        self.bench.k.semaphore("x").define(limit, window=f"{seconds}s")

    def in_window(self) -> int:
        return sum(permits for _, permits, left in self.starts if left > self.now)

    def start(self, request: Request, permits: int) -> str:
        if permits > self.limit:
            return Code.IMPOSSIBLE
        if self.in_window() + permits > self.limit:
            return Code.REFUSED
        self.starts.append((request, permits, self.now + self.window))
        return Code.GRANTED

    @rule(holder=st.sampled_from("ab"), permits=PERMITS)
    def ask(self, holder: str, permits: int) -> None:
        request = self.bench.ask(holder, permits)
        self.compare(lambda: request.attempt().code, lambda: self.start(request, permits))

    @rule(place=PLACES)
    def repeat(self, place: int) -> None:
        """Repeat a request that was granted: it counts once, from now."""
        if live := [each for each in self.starts if each[2] > self.now]:
            start = live[place % len(live)]
            self.compare(lambda: start[0].attempt().code, lambda: Code.GRANTED)
            self.starts[self.starts.index(start)] = (start[0], start[1], self.now + self.window)

    @rule(place=PLACES)
    def cancel(self, place: int) -> None:
        """Cancel a request whose caller never learned that it was granted."""
        if live := [each for each in self.starts if each[2] > self.now]:
            start = live[place % len(live)]
            self.compare(start[0].cancel, lambda: Code.CANCELLED)
            self.starts.remove(start)

    @rule(holder=st.sampled_from("ab"))
    def release(self, holder: str) -> None:
        self.compare(lambda: self.bench.k.semaphore("x").release(holder), lambda: "counted")

    @rule(seconds=st.sampled_from((5, 10, 30)))
    def pass_time(self, seconds: int) -> None:
        self.now += self.move(seconds * SECOND)

    @invariant()
    def agree(self) -> None:
        if self.limit and not self.too_late():
            status = self.bench.k.semaphore("x").status()
            if not self.too_late():
                assert (status.in_use, status.holders) == (self.in_window(), ())


@pytest.mark.extended
def test_a_window_on_fakeredis_does_what_the_model_does() -> None:
    try_out(lambda: WindowMachine(None), profile(30, 600, 25))


@pytest.mark.extended
def test_a_window_on_a_real_server_does_what_the_model_does(any_server: Server) -> None:
    try_out(lambda: WindowMachine(any_server), profile(25, 2_000, 25))
