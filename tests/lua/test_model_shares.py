"""Three namespaces under a cap, in random order: both limits hold, the sums are right, and each keeps its order."""

from typing import TYPE_CHECKING

import pytest
from hypothesis import strategies as st
from hypothesis.stateful import initialize, invariant, rule

from konductor_core.storage.reply_codes import Code
from konductor_core.values.guests import split_guest
from tests.lua.audit import assert_leases_agree, assert_shares_agree
from tests.lua.bench import NAMESPACE
from tests.lua.machine import ComparingMachine, profile, try_out

if TYPE_CHECKING:
    from collections import Counter

    from tests.lua.bench import Request
    from tests.support.servers import Server

PERMITS = 5
CAPS = st.sampled_from([3, 2, 3, 2, 1, None])
PREFIXES = st.sampled_from(["@a/", "@a/", "@b/", ""])
AMOUNTS = st.sampled_from([2, 1, 1, 2, 3])
PLACES = st.integers(0, 59)
"""Picks a holder or a waiter. No draw may depend on those lists, which a slow example stops updating."""


def namespace_of(holder: str) -> str:
    return split_guest(holder)[0] or NAMESPACE


class SharesMachine(ComparingMachine):
    """The semaphore `x`. After each step, waiters confirm their grants."""

    def __init__(self, server: Server | None) -> None:
        super().__init__(server)
        self.waiting: dict[str, Request] = {}
        self.ranks: dict[str, tuple[int, int]] = {}
        self.holding: dict[str, int] = {}
        self.semaphore = self.bench.k.semaphore("x")

    @initialize(policy=st.sampled_from(["Strict", "Backfill"]), cap=CAPS)
    def create(self, policy: str, cap: int | None) -> None:
        """Begin with a request that may be too large for the rest of a cap: chance rarely gets there."""
        self.policy = policy
        self.change_cap(cap)
        self.come([("@a/", 1, 0), ("@a/", self.cap, 0), ("@b/", 1, 0), ("@a/", 1, 0)])

    @rule(cap=CAPS)
    def change_cap(self, cap: int | None) -> None:
        self.cap = cap or PERMITS
        self.semaphore.define(PERMITS, "1h", self.policy, "1h", max_per_namespace=cap)
        if self.too_late():  # `waiting` may still list requests that were granted under the former cap
            return
        for holder in [each for each, request in self.waiting.items() if request.spec.permits[0] > self.cap]:
            assert self.waiting.pop(holder).wait().code == Code.IMPOSSIBLE

    @rule(asks=st.lists(st.tuples(PREFIXES, AMOUNTS, st.sampled_from([0, 0, 5])), min_size=3, max_size=5))
    def come(self, asks: list[tuple[str, int, int]]) -> None:
        for prefix, permits, priority in asks:
            holder = f"{prefix}h{len(self.ranks)}"
            self.ranks[holder] = (-priority, len(self.ranks))
            request = self.bench.ask(holder, permits, priority=priority, ttl_ms=3_600_000 if priority else 20_000)
            assert (request.wait().code == Code.IMPOSSIBLE) == (permits > self.cap)
            if permits <= self.cap:
                self.waiting[holder] = request
            self.all_is_right()

    @rule(place=PLACES)
    def release(self, place: int) -> None:
        if self.holding:
            self.semaphore.release(sorted(self.holding)[place % len(self.holding)])

    @rule(place=PLACES, permits=AMOUNTS)
    def resize(self, place: int, permits: int) -> None:
        if self.holding:
            self.bench.ask(sorted(self.holding)[place % len(self.holding)], permits).attempt()

    @rule(place=PLACES)
    def cancel(self, place: int) -> None:
        if self.waiting:
            self.waiting.pop(sorted(self.waiting)[place % len(self.waiting)]).cancel()

    @rule(is_reset=st.sampled_from([False, False, True]))
    def leases_end(self, *, is_reset: bool) -> None:
        if is_reset:
            self.semaphore.reset()
        else:
            self.move(25_000)
            for request in self.waiting.values():
                request.wait()
            self.semaphore.status()

    @invariant()
    def all_is_right(self) -> None:
        """Judge by the keys as the step left them: a further call would repair much."""
        used = assert_shares_agree(self.bench)
        holding = {holder: int(twin["permits"]) for holder, twin in assert_leases_agree(self.bench).items()}
        if self.too_late():
            return
        assert used.total() <= PERMITS
        for holder, permits in holding.items():
            assert permits <= self.holding.get(holder, 0) or used[namespace_of(holder)] <= self.cap
        granted = {holder: self.waiting.pop(holder) for holder in holding if holder in self.waiting}
        self.assert_nothing_grantable_waits(used)
        for holder, request in granted.items():
            for other, waiter in self.waiting.items():
                if namespace_of(other) == namespace_of(holder) and self.ranks[other] < self.ranks[holder]:
                    assert self.policy == "Backfill", f"{holder} has passed {other}"
                    assert request.spec.permits < waiter.spec.permits, f"{holder} has passed {other}"
            assert request.wait().granted
        self.holding = holding

    def assert_nothing_grantable_waits(self, used: Counter[str]) -> None:
        held_back = set()
        for holder in sorted(self.waiting, key=self.ranks.__getitem__):
            namespace, (permits,) = namespace_of(holder), self.waiting[holder].spec.permits
            is_capped = self.cap < PERMITS and used[namespace] + permits > self.cap
            if namespace not in held_back and not is_capped:
                assert used.total() + permits > PERMITS, f"{holder} could be granted"
                if self.policy == "Strict":
                    return
            elif self.policy == "Strict":
                held_back.add(namespace)


@pytest.mark.extended
def test_shares_on_fakeredis() -> None:
    try_out(lambda: SharesMachine(None), profile(5, 300, 20))


@pytest.mark.extended
def test_shares_on_a_real_server(server: Server) -> None:
    try_out(lambda: SharesMachine(server), profile(40, 2_000, 20))
