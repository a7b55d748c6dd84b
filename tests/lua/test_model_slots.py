"""Slots and pauses do what a list of idle names and a moment do, under any order of requests, edits and time."""

from math import inf

import pytest
from hypothesis import strategies as st
from hypothesis.stateful import initialize, invariant, rule

from konductor_core.storage.reply_codes import Code
from tests.lua.machine import ComparingMachine, profile, try_out

SECOND = 1_000
HOLDERS = st.sampled_from("pqrst")
SLOTS = st.lists(st.sampled_from("abcde"), min_size=1, unique=True)


class SlotMachine(ComparingMachine):
    """The model has the `idle` slots in order, the `leases` with slots and end, and the ends of the pauses."""

    now = paused_until = 0
    slots = ()

    @initialize(slots=SLOTS)
    def begin(self, slots):
        self.idle, self.leases, self.tokens = [], {}, {}
        self.paused = {}
        self.sem = self.bench.k.semaphore("x")
        self.define(slots)

    def notice(self):
        self.leases = {holder: lease for holder, lease in self.leases.items() if lease[1] > self.now}
        self.paused = {slot: end for slot, end in self.paused.items() if end > self.now and slot in self.slots}
        taken = {slot for slots, _ in self.leases.values() for slot in slots} | self.paused.keys()
        self.idle = [slot for slot in dict.fromkeys([*self.idle, *self.slots]) if slot in set(self.slots) - taken]

    @rule(slots=SLOTS)
    def define(self, slots):
        self.sem.define(slots=slots)
        self.slots = slots
        self.notice()

    def grant(self, holder, permits, ttl):
        in_use = sum(len(slots) for slots, _ in self.leases.values())
        if holder in self.leases:
            slots = self.leases[holder][0]
            if len(slots) != permits:
                return Code.FIXED, ()
        elif permits > len(self.slots):
            return Code.IMPOSSIBLE, ()
        elif self.now < self.paused_until or in_use + permits > len(self.slots) or permits > len(self.idle):
            return Code.REFUSED, ()
        else:
            slots, self.idle = tuple(self.idle[:permits]), self.idle[permits:]
        self.leases[holder] = slots, self.now + ttl
        return Code.GRANTED, slots

    @rule(holder=HOLDERS, permits=st.sampled_from((1, 1, 2, 3)), seconds=st.sampled_from((10, 30, 120)))
    def ask(self, holder, permits, seconds):
        is_new = holder not in self.leases
        reply = self.bench.ask(holder, permits, ttl_ms=seconds * SECOND).attempt()
        self.compare(lambda: (reply.code, reply.slots), lambda: self.grant(holder, permits, seconds * SECOND))
        for slot in reply.slots if is_new and self.in_time else ():
            assert reply.token > self.tokens.get(slot, 0)
            self.tokens[slot] = reply.token

    @rule(holder=HOLDERS)
    def release(self, holder):
        self.sem.release(holder)
        self.leases.pop(holder, None)
        self.notice()

    @rule(seconds=st.sampled_from((10, 30, None)))
    def pause(self, seconds):
        self.sem.pause(seconds)
        self.paused_until = max(self.paused_until, self.now + seconds * SECOND if seconds else inf)

    @rule()
    def resume(self):
        self.compare(lambda: self.sem.resume().action == "resumed", lambda: self.now < self.paused_until)
        self.paused_until = 0

    @rule(index=st.integers(0, 4), seconds=st.sampled_from((10, 30, None)))
    def pause_slot(self, index, seconds):
        slot = self.slots[index % len(self.slots)]
        self.sem.pause(seconds, slot=slot)
        self.paused[slot] = max(self.paused.get(slot, 0), self.now + seconds * SECOND if seconds else inf)
        self.notice()

    @rule(index=st.integers(0, 4))
    def resume_slot(self, index):
        slot = self.slots[index % len(self.slots)]
        self.compare(lambda: self.sem.resume(slot=slot).action == "resumed", lambda: slot in self.paused)
        self.paused.pop(slot, None)
        self.notice()

    def available(self):
        in_use = sum(len(slots) for slots, _ in self.leases.values())
        return 0 if self.now < self.paused_until else max(0, min(len(self.idle), len(self.slots) - in_use))

    @rule(seconds=st.sampled_from((5, 10, 30)))
    def pass_time(self, seconds):
        self.now += self.move(seconds * SECOND)
        self.notice()

    @invariant()
    def agree(self):
        if self.slots:
            status = self.sem.status()
            assert (list(status.spec.slots), status.spec.permits) == (self.slots, len(self.slots))
            self.compare(
                lambda: ({pause.slot for pause in status.paused_slots}, status.available),
                lambda: (set(self.paused), self.available()),
            )
            self.compare(
                lambda: ({lease.holder: lease.slots for lease in status.holders}, bool(status.pause)),
                lambda: ({holder: lease[0] for holder, lease in self.leases.items()}, self.now < self.paused_until),
            )


@pytest.mark.extended
def test_slots_and_pauses_on_fakeredis_do_what_the_model_does():
    try_out(lambda: SlotMachine(None), profile(30, 600, 30))


@pytest.mark.extended
def test_slots_and_pauses_on_a_real_server_do_what_the_model_does(any_server):
    try_out(lambda: SlotMachine(any_server), profile(40, 2_000, 30))
