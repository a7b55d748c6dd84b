"""Requests for several objects, in random order: never too many, all or nothing, no idle object, a turn for all."""

from typing import TYPE_CHECKING

import pytest
from hypothesis import strategies as st
from hypothesis.stateful import rule

from konductor_core.storage.reply_codes import Code
from konductor_core.values.durations import CLAIM_WINDOW
from tests.lua.audit import assert_leases_agree, keys_without_ttl
from tests.lua.bench import NAMESPACE
from tests.lua.machine import ComparingMachine, profile, try_out

if TYPE_CHECKING:
    from tests.lua.bench import Request
    from tests.support.servers import Server

SECOND = 1_000
NAMES = ("x", "y", "z")
PERMITS = 2
WANTED = st.dictionaries(st.sampled_from(NAMES), st.integers(1, PERMITS), min_size=1).flatmap(
    lambda wanted: st.permutations(list(wanted.items())).map(dict)
)


class SeveralMachine(ComparingMachine):
    """Three semaphores of two permits, and requests for one, two or all of them, in any order."""

    def __init__(self, server: Server | None) -> None:
        super().__init__(server)
        self.waiting: dict[str, tuple[Request, dict[str, int]]] = {}
        self.holding: dict[str, dict[str, int]] = {}
        self.missing: set[str] = set()
        self.count = 0
        self.priorities = {}
        self.has_skipped = False
        for name in NAMES:
            self.bench.semaphore(PERMITS, name=name, ttl="1h")

    def ask(self, holder: str) -> None:
        """Let a waiter ask, and note what it got."""
        request, wanted = self.waiting[holder]
        reply = request.wait()
        assert reply.code in ({Code.ABSENT} if self.missing & wanted.keys() else {Code.GRANTED, Code.QUEUED})
        if reply.granted:
            assert len(reply.tokens) == len(wanted)
            self.assert_in_order(holder)
            del self.waiting[holder]
            self.holding[holder] = dict(wanted)

    @rule(wanted=WANTED, priority=st.sampled_from([0, 0, 5]))
    def come(self, wanted: dict[str, int], priority: int) -> None:
        self.count += 1
        holder = f"h{self.count}"
        self.waiting[holder] = self.bench.ask(holder, several=wanted, priority=priority), wanted
        self.priorities[holder] = priority
        self.ask(holder)

    @rule(data=st.data())
    def come_like_a_waiter(self, data):
        if self.waiting:
            holder = data.draw(st.sampled_from(sorted(self.waiting)))
            self.come(self.waiting[holder][1], self.priorities[holder])

    @rule()
    def everybody_asks(self) -> None:
        for holder in list(self.waiting):
            self.ask(holder)

    @rule(data=st.data())
    def release_one_object(self, data: st.DataObject) -> None:
        if self.holding:
            holder = data.draw(st.sampled_from(sorted(self.holding)))
            name = data.draw(st.sampled_from(sorted(self.holding[holder])))
            assert self.bench.k.semaphore(name).release(holder) == "released"
            del self.holding[holder][name]
            if not self.holding[holder]:
                del self.holding[holder]

    @rule(data=st.data())
    def cancel(self, data: st.DataObject) -> None:
        if self.waiting:
            holder = data.draw(st.sampled_from(sorted(self.waiting)))
            self.waiting.pop(holder)[0].cancel()

    @rule(name=st.sampled_from(NAMES), again=st.booleans())
    def delete(self, name: str, *, again: bool) -> None:
        if name in self.missing:
            return
        self.bench.k.semaphore(name).delete()
        self.missing.add(name)
        self.has_skipped = True
        for wanted in self.holding.values():
            wanted.pop(name, None)
        self.holding = {holder: wanted for holder, wanted in self.holding.items() if wanted}
        if again:
            self.create(name)
        self.everybody_asks()  # who was granted the deleted one gives back the rest

    @rule(name=st.sampled_from(NAMES))
    def create(self, name: str) -> None:
        if name in self.missing:
            self.bench.semaphore(PERMITS, name=name, ttl="1h")
            self.missing.discard(name)

    @rule()
    def claims_lapse(self) -> None:
        self.has_skipped = True
        self.move(CLAIM_WINDOW)

    @rule()
    def look(self) -> None:
        """Never too many, nothing but what was granted, and no part of what a waiter asked for."""
        for name in self.existing:
            status = self.bench.k.semaphore(name).status()
            assert status.in_use <= PERMITS
            assert_leases_agree(self.bench, name)
            confirmed = {each.holder: each.permits for each in status.holders if not each.pending}
            assert confirmed == {holder: wanted[name] for holder, wanted in self.holding.items() if name in wanted}
            for each in status.holders:
                if each.pending:
                    assert self.waiting[each.holder][1][name] == each.permits
        for holder, (_, wanted) in self.waiting.items():
            parts = {name for name in wanted if name in self.existing and holder in self.bench.holders(name)}
            assert parts in (set(), set(wanted)), f"{holder} has only a part"

    @rule()
    def nobody_idles_an_object(self) -> None:
        """The first waiter of an object needs more than is free there, unless it has been passed again and again."""
        self.everybody_asks()
        for name in self.existing:
            status = self.bench.k.semaphore(name).status()
            if status.waiters and status.in_use + status.waiters[0].permits <= PERMITS:
                request, wanted = self.waiting[status.waiters[0].holder]
                moves = self.bench.client.hget(f"konductor:{{{NAMESPACE}}}:request:{request.id}", "moves")
                assert int(moves or 0) >= len(wanted) > 1

    def assert_in_order(self, holder: str) -> None:
        """No earlier request for the same permits with that priority still waits, unless it was skipped."""
        _, wanted = self.waiting[holder]
        queued = {each for name in self.existing for each in self.bench.waiters(name)}
        for other, (_, same) in self.waiting.items():
            if other == holder:
                break
            is_equal = same == wanted and self.priorities[other] == self.priorities[holder]
            assert not (is_equal and other in queued and not self.has_skipped), f"{holder} has passed {other}"

    @property
    def existing(self) -> list[str]:
        return [name for name in NAMES if name not in self.missing]

    def everybody_gets_a_turn(self) -> None:
        """Every waiter is served once all others have released, except those for an object that does not exist."""
        for _ in range(len(self.waiting) + 1):
            for holder, wanted in self.holding.items():
                for name in wanted:
                    self.bench.k.semaphore(name).release(holder)
            self.holding.clear()
            self.everybody_asks()
        assert all(self.missing & wanted.keys() for _, wanted in self.waiting.values())

    def teardown(self) -> None:
        self.look()
        self.everybody_gets_a_turn()
        for name in sorted(self.missing):
            self.create(name)
        self.everybody_gets_a_turn()
        for name in NAMES:
            self.bench.k.semaphore(name).delete()
        assert keys_without_ttl(self.bench.client) == []
        super().teardown()


@pytest.mark.extended
def test_requests_for_several_objects_on_fakeredis() -> None:
    try_out(lambda: SeveralMachine(None), profile(15, 300, 20))


@pytest.mark.extended
def test_requests_for_several_objects_on_a_real_server(server: Server) -> None:
    try_out(lambda: SeveralMachine(server), profile(30, 2_000, 20))
