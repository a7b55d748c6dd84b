"""Barriers, wait groups and gates, with keys and cycles, meet resets, deletions, replacements and restores.

After each step:
- an arrival or a member counts once, and the counts equal those of the model;
- no call is answered from an epoch that has ended;
- every key is listed, as busy if it has waiters, and a key that has ended is not;
- every Redis key of a key has a TTL, and a deleted object has left none without one.
"""

from collections import defaultdict
from contextlib import suppress
from dataclasses import dataclass, field

import pytest

from konductor_core import InvalidInput, NotFound
from konductor_core.models import BarrierSpec, GateSpec, WaitGroupSpec
from konductor_core.storage.reply_codes import Code
from tests.lua.audit import keys_without_ttl
from tests.lua.lifecycles import Lifecycles, keys_of, parent_of, seeds

BARRIER, WAITGROUP, GATE = "barrier/x", "waitgroup/x", "gate/x"
EXPECTED = 2


@dataclass
class Epoch:
    """What one life of a barrier or a wait group has counted."""

    cycle: int = 1
    arrivals: set = field(default_factory=set)
    added: set = field(default_factory=set)
    finished: set = field(default_factory=set)


class Run(Lifecycles):
    def __init__(self, bench, seed):
        super().__init__(bench, seed)
        self.objects = (self.random.choice([BARRIER, BARRIER, WAITGROUP, GATE]),)
        self.epochs = defaultdict(Epoch)
        """By the name of an object or key, and its epoch."""
        self.ended, self.waiters, self.request_count = set(), {}, 0

    def draw_spec(self, ref, like):
        """Return any spec, or one to which the spec `like` may be updated."""
        fields = {"keyed": like.keyed if like else self.random.random() < 0.75}
        if fields["keyed"]:
            fields["key_ttl_ms"] = self.random.choice([10_000, 3_600_000, 3_600_000])
        if ref == WAITGROUP:
            return WaitGroupSpec(**fields)
        fields["timeout_ms"] = self.random.choice([None, None, 40_000])
        if ref == GATE:
            return GateSpec(**fields)
        return BarrierSpec(expected=EXPECTED, cyclic=self.random.random() < 0.7, **fields)

    def note_end(self, ref):
        self.ended |= {(name, epoch) for name, epoch in self.epochs if ref in {name, parent_of(name)}}

    def new_request(self):
        self.request_count += 1
        return f"r{self.request_count}"

    def call(self, ref, function, *args):
        """Return the reply, or None if the call names a key of a plain object, or none of a keyed one."""
        reply = None
        with suppress(InvalidInput):
            reply = self.bench.fcall(function, keys_of(ref).meta, *args)
        self.tell(function, ref, *args, "->", reply)
        return reply

    def epoch_of(self, ref, reply):
        """Return the model of the epoch that has answered a call, or None."""
        if not reply or reply[0] == Code.ABSENT:
            return None
        assert (ref, reply[2]) not in self.ended, f"{ref} has answered from an epoch that has ended"
        return self.epochs[ref, reply[2]]

    def works(self):
        (parent,) = self.objects
        step = {BARRIER: self.arrive, WAITGROUP: self.add_or_finish, GATE: self.override}[parent]
        step(self.draw_ref(parent), self.random.choice("abc"))

    def arrive(self, ref, name):
        request = self.new_request()
        reply = self.call(ref, "barrier_arrive", request, name)
        epoch = self.epoch_of(ref, reply)
        if epoch is None or reply[0] == Code.FAILED:
            return
        is_new = name not in epoch.arrivals and len(epoch.arrivals) < EXPECTED
        if is_new:
            epoch.arrivals.add(name)
        assert (reply[0] == Code.ARRIVED, int(reply[3]), reply[4]) == (is_new, epoch.cycle, len(epoch.arrivals))
        if len(epoch.arrivals) == EXPECTED and self.client.hget(keys_of(ref).meta, "cyclic") == "1":
            epoch.cycle, epoch.arrivals = epoch.cycle + 1, set()
        if self.random.random() < 0.2:  # the reply is lost
            assert self.call(ref, "barrier_arrive", request, name)[0] == reply[0]

    def add_or_finish(self, ref, name):
        is_add = self.random.random() < 0.55
        reply = self.call(ref, "waitgroup_add" if is_add else "waitgroup_done", self.new_request(), name, 1)
        epoch = self.epoch_of(ref, reply)
        if epoch is None:
            return
        if is_add:
            assert (reply[0] == Code.ADDED) == (name not in epoch.added)
            epoch.added.add(name)
        elif name in epoch.added:
            epoch.finished.add(name)
        assert int(reply[4]) == len(epoch.added - epoch.finished)

    def override(self, ref, _name):
        with suppress(InvalidInput, NotFound):
            self.tell("override", ref)
            self.random.choice([self.handle(ref).open, self.handle(ref).close, self.handle(ref).auto])()

    def withdraws(self):
        ref, name = self.draw_ref(self.objects[0]), self.random.choice("abc")
        reply = self.objects == (BARRIER,) and self.call(ref, "barrier_withdraw", name)
        if reply and reply[0] == Code.LEFT:
            self.epochs[ref, self.client.hget(keys_of(ref).meta, "epoch")].arrivals.remove(name)

    def waits(self):
        request = self.new_request()
        self.waiters[request] = self.draw_ref(self.objects[0])
        self.asks(request)

    def asks(self, request):
        ref = self.waiters[request]
        args = {BARRIER: ("w", 0, ""), WAITGROUP: (0, ""), GATE: ()}[parent_of(ref)]
        reply = self.call(ref, f"{keys_of(ref).kind.key}_wait", request, *args, "- w")
        self.epoch_of(ref, reply)
        if not reply or reply[0] not in {Code.WAITING, Code.ABSENT}:
            del self.waiters[request]
        elif reply[0] == Code.WAITING and keys_of(ref).key and self.is_current(ref):
            self.check_listed(ref, until_ms=self.bench.clock.now_ms(), is_busy=True)

    def gives_up(self):
        if self.waiters:
            request = self.random.choice(sorted(self.waiters))
            self.call(self.waiters.pop(request), "latch_leave", request)

    def keeps(self):
        """The controller keeps a key that a pod names."""
        self.call(self.random.choice(self.refs_of(self.objects[0])[1:]), "latch_keep")

    def time_passes(self):
        self.tell("time passes", ms := self.random.choice([1_000, 24_000]))
        self.bench.clock.advance(ms)
        for request in list(self.waiters):
            self.asks(request)

    def check(self):
        self.bench.clock.advance(1)
        self.check_ttls()
        (parent,) = self.objects
        meta, now = keys_of(parent).meta, self.bench.clock.now_ms()
        lasting = [key for key in self.client.keys(f"{meta}/*") if self.client.pttl(key) == -1]
        assert not lasting, f"{lasting} would outlast their keys"
        for ref in self.refs_of(parent)[1:]:
            if self.is_current(ref):
                self.check_listed(ref, until_ms=now, is_busy=False)
            elif parent not in self.restores:
                listed_until = self.client.zscore(f"{meta}:keys", keys_of(ref).key) or 0
                assert listed_until <= now, f"{ref} has ended, and is listed"

    def ends(self):
        self.delete(self.objects[0])
        while self.waiters:
            self.gives_up()
        assert keys_without_ttl(self.client) == []


@pytest.mark.parametrize("seed", seeds(40))
@pytest.mark.extended
def test_latches_stay_right_through_all_lifecycles(fake, seed):
    run = Run(fake, seed)
    steps = {run.works: 14, run.waits: 5, run.gives_up: 3, run.withdraws: 1, run.keeps: 1, run.time_passes: 2}
    run.play(steps, length=60)
