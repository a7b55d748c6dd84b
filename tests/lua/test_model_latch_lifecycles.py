"""Barriers, wait groups and gates, with keys and cycles, meet resets, deletions, replacements and restores.

After each step:
- an arrival or a member counts once, and the counts and the cycle equal those of the model;
- a waiter waits for the cycle of its last arrival, and continues exactly if that has opened;
- an epoch lasts until it is ended, and no call is answered from one that has ended;
- a restore brings back the epoch, the phase, the cycle, the deadline and all that was counted;
- every key is listed, as busy if it has waiters, and a key that has ended is not;
- every Redis key of a key has a TTL, and a deleted object has left none without one.
"""

import math
from collections import defaultdict
from contextlib import suppress
from dataclasses import dataclass, field

import pytest

from konductor_core import InvalidInput
from konductor_core.models import BarrierSpec, GateSpec, WaitGroupSpec
from konductor_core.storage.reply_codes import Code
from tests.lua.audit import keys_without_ttl
from tests.lua.lifecycles import LONG_KEY_TTL_MS, SHORT_KEY_TTL_MS, Lifecycles, keys_of, parent_of, seeds

BARRIER, WAITGROUP, GATE = "barrier/x", "waitgroup/x", "gate/x"
EXPECTED = 2
RESTORED_FIELDS = ("epoch", "phase", "cycle", "lastcycle", "reason", "verdict", "override", "added", "anonymous")
RESTORED_PARTS = ("arrivals", "members", "finished")
RESEND_LIMIT_MS = 59_000  # "For 60 s, Redis answers with the original reply and changes nothing."


@dataclass
class Epoch:
    """What one life of a latch has counted."""

    cycle: int = 1
    last_opened: int = 0
    """The last cycle of a barrier that has opened, or the last round of a wait group that has ended."""
    arrivals: set = field(default_factory=set)
    arrived_in: dict = field(default_factory=dict)
    """By name, the last cycle in which it has arrived."""
    added: set = field(default_factory=set)
    finished: set = field(default_factory=set)
    unnamed: int = 0
    override: str = ""

    @property
    def counter(self):
        return len(self.added - self.finished) + self.unnamed

    def withdraw(self, name):
        self.arrivals.remove(name)
        del self.arrived_in[name]


def result_of(fields):
    """Return the phase in the fields of a latch's hash. For a gate, return the verdict, which no override changes."""
    return fields.get("verdict", fields.get("phase"))


class Run(Lifecycles):
    def __init__(self, bench, seed):
        super().__init__(bench, seed)
        self.parent = self.random.choice([BARRIER, BARRIER, WAITGROUP, WAITGROUP, GATE])
        self.objects = (self.parent,)
        self.epochs = defaultdict(Epoch)
        """By the name of an object or key, and its epoch."""
        self.lasting_epochs = {}
        """By object or key, the epoch that nothing has ended."""
        self.may_keys_expire = False
        self.lost_states = {}
        self.answered = []
        """The calls that may be sent again, each with its time and its first reply."""
        self.ended, self.waiters, self.request_count = set(), {}, 0

    def draw_spec(self, ref, like):
        """Return any spec, or one to which the spec `like` may be updated."""
        fields = {"keyed": like.keyed if like else self.random.random() < 0.65}
        if fields["keyed"]:
            fields["key_ttl_ms"] = self.random.choice([SHORT_KEY_TTL_MS, LONG_KEY_TTL_MS, LONG_KEY_TTL_MS, None])
        if ref == WAITGROUP:
            return WaitGroupSpec(**fields)
        fields["timeout_ms"] = self.random.choice([None, 40_000])
        if ref == GATE:
            return GateSpec(**fields)
        return BarrierSpec(expected=EXPECTED, cyclic=self.random.random() < 0.7, **fields)

    # ---- what begins and ends

    def define(self, ref, spec, owner):
        if ref == BARRIER and spec.cyclic != self.specs.get(ref, spec).cyclic:
            self.lasting_epochs.clear()  # a barrier whose `cyclic` changes starts a new epoch
        self.may_keys_expire |= spec.key_ttl_ms == SHORT_KEY_TTL_MS
        super().define(ref, spec, owner)

    def note_end(self, ref):
        self.ended |= {(name, epoch) for name, epoch in self.epochs if ref in {name, parent_of(name)}}

    def state_of(self, ref):
        """Return all that a restore must bring back. A missing count is 0."""
        meta = keys_of(ref).meta
        fields = self.stored.hash(meta)
        state = {name: fields[name] for name in RESTORED_FIELDS if fields.get(name, "") not in {"", "0"}}
        if result_of(fields) == "Waiting" and fields.get("deadline"):
            state["deadline"] = int(fields["deadline"])
        return state | {part: self.stored.scores(f"{meta}:{part}") for part in RESTORED_PARTS}

    def note_loss(self):
        self.answered = []
        self.lost_states = {ref: self.state_of(ref) for ref in self.refs_of(self.parent) if self.is_current(ref)}

    def note_restore(self, ref):
        before, after = self.lost_states.pop(ref), self.state_of(ref)
        # "A cyclic barrier remembers only the arrivals of its current cycle."
        epoch = self.stored_epoch(ref)
        epoch.arrived_in = dict.fromkeys(epoch.arrivals, epoch.cycle)
        if "has_withdrawal" in before:  # which may move the deadline of a cycle
            assert after["arrivals"] == before["arrivals"]
        elif before.get("deadline", math.inf) <= self.now:
            assert result_of(after) == "Failed", f"{ref} has outlasted its deadline"
        else:
            assert after == before, f"the restore has changed {ref}"

    # ---- calls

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

    def change(self, ref, function, *args):
        """Make a call that may be sent again later."""
        call = (ref, function, self.new_request(), *args)
        reply = self.call(*call)
        if reply and reply[0] not in {Code.ABSENT, Code.FAILED, Code.BELOW}:  # those have changed nothing
            self.answered.append((self.now, call, reply))
        return reply

    def resends(self):
        """A call whose reply was lost arrives again. The model notes nothing, so any effect shows in `check`."""
        if recent := [(call, reply) for at, call, reply in self.answered if self.now - at < RESEND_LIMIT_MS]:
            call, first_reply = self.random.choice(recent)
            reply = self.call(*call)
            assert not reply or reply[0] == first_reply[0]

    def epoch_of(self, ref, reply):
        """Return the model of the epoch that has answered a call, or None."""
        if not reply or reply[0] == Code.ABSENT:
            return None
        assert (ref, reply[2]) not in self.ended, f"{ref} has answered from an epoch that has ended"
        return self.epochs[ref, reply[2]]

    def stored_epoch(self, ref):
        return self.epochs[ref, self.stored.hash(keys_of(ref).meta)["epoch"]]

    def has_failed(self, ref):
        return self.stored.hash(keys_of(ref).meta).get("phase") == "Failed"

    def works(self):
        step = {BARRIER: self.arrive, WAITGROUP: self.add_or_finish, GATE: self.override}[self.parent]
        step(self.draw_ref(self.parent))

    def arrive(self, ref):
        reply = self.change(ref, "barrier_arrive", name := self.random.choice("abc"))
        epoch = self.epoch_of(ref, reply)
        if epoch is None or reply[0] == Code.FAILED:
            return
        is_new = name not in epoch.arrivals and len(epoch.arrivals) < EXPECTED
        if is_new:
            epoch.arrivals.add(name)
            epoch.arrived_in[name] = epoch.cycle
        assert (reply[0] == Code.ARRIVED, int(reply[3]), reply[4]) == (is_new, epoch.cycle, len(epoch.arrivals))
        if len(epoch.arrivals) == EXPECTED:
            epoch.last_opened = epoch.cycle
            if self.specs[BARRIER].cyclic:
                epoch.cycle, epoch.arrivals = epoch.cycle + 1, set()

    def add_or_finish(self, ref):
        is_add, name = self.random.random() < 0.5, self.random.choice(["a", "b", "c", "", ""])
        reply = self.change(ref, "waitgroup_add" if is_add else "waitgroup_done", name, 1)
        epoch = self.epoch_of(ref, reply)
        if epoch is None:
            return
        if is_add:
            assert (reply[0] == Code.ADDED) == (name not in epoch.added)
            if reply[0] == Code.ADDED and epoch.last_opened == epoch.cycle:
                epoch.cycle += 1
        if is_add and name:
            epoch.added.add(name)
        elif is_add:
            epoch.unnamed += 1
        elif name in epoch.added:
            epoch.finished.add(name)
        elif epoch.unnamed:  # a name that was never added finishes an unnamed member
            epoch.unnamed -= 1
            epoch.added |= {name} - {""}
            epoch.finished |= {name} - {""}
        assert int(reply[4]) == epoch.counter
        if reply[0] == Code.FINISHED and not epoch.counter and not self.has_failed(ref):
            epoch.last_opened = epoch.cycle

    def override(self, ref):
        reply = self.change(ref, "gate_override", override := self.random.choice(["Open", "Closed", ""]))
        if epoch := self.epoch_of(ref, reply):
            epoch.override = override

    def withdraws(self):
        ref, name = self.draw_ref(self.parent), self.random.choice("abc")
        reply = self.parent == BARRIER and self.call(ref, "barrier_withdraw", name)
        if reply and reply[0] == Code.LEFT:
            self.stored_epoch(ref).withdraw(name)
        elif reply and ref in self.lost_states:
            # "Nothing that was deleted or released between the loss and the restore comes back."
            state = self.lost_states[ref]
            if state["phase"] != "Open" and state["arrivals"].pop(name, None):
                self.epochs[ref, state["epoch"]].withdraw(name)
                state["has_withdrawal"] = True

    def fails(self):
        if self.parent != GATE:
            self.change(self.draw_ref(self.parent), "latch_fail", "why")

    def reopens(self):
        ref = self.draw_ref(self.parent)
        reply = self.parent != GATE and self.change(ref, "latch_reopen", self.random.choice([0, 0, 25_000]), "")
        if reply and reply[2] == "Done":  # its last members have finished while it was failed
            epoch = self.stored_epoch(ref)
            assert not epoch.counter
            epoch.last_opened = epoch.cycle

    def waits(self):
        request = self.new_request()
        self.waiters[request] = self.draw_ref(self.parent), 0
        self.asks(request)

    def asks(self, request):
        ref, cycle = self.waiters[request]
        name = self.random.choice("abcw")
        args = {BARRIER: (name, cycle, ""), WAITGROUP: (cycle, ""), GATE: ()}[self.parent]
        reply = self.call(ref, f"{keys_of(ref).kind.key}_wait", request, *args, "- w")
        epoch = self.epoch_of(ref, reply)
        if epoch and self.parent == GATE:
            assert not epoch.override or (reply[0] == Code.OPEN) == (epoch.override == "Open")
        elif epoch:
            if self.parent == BARRIER and not cycle:
                assert int(reply[3]) == epoch.arrived_in.get(name, epoch.cycle), f"{name} waits for another cycle"
            self.waiters[request] = ref, int(reply[3])
            is_done = self.parent == WAITGROUP and epoch.last_opened == epoch.cycle
            assert (reply[0] == Code.OPEN) == (is_done or epoch.last_opened >= int(reply[3]))
        if not reply or reply[0] not in {Code.WAITING, Code.ABSENT}:
            del self.waiters[request]
        elif reply[0] == Code.WAITING and keys_of(ref).key and self.is_current(ref):
            self.check_listed(ref, is_busy=True)

    def gives_up(self):
        if self.waiters:
            request = self.random.choice(sorted(self.waiters))
            ref, _ = self.waiters.pop(request)
            self.call(ref, "latch_leave", request)

    def keeps(self):
        """The controller keeps a key that a pod names."""
        self.call(self.random.choice(self.refs_of(self.parent)[1:]), "latch_keep")

    def time_passes(self):
        self.advance(self.random.choice([1_000, 12_000, 24_000]))
        for request in list(self.waiters):
            self.asks(request)

    # ---- checks

    def check(self):
        self.bench.clock.advance(1)
        self.check_ttls()
        meta = keys_of(self.parent).meta
        lasting = self.stored.without_ttl(f"{meta}/")
        assert not lasting, f"{lasting} would outlast their keys"
        for ref in self.refs_of(self.parent):
            if ref not in self.lost_states:
                self.check_epoch(ref)
        for ref in self.refs_of(self.parent)[1:]:
            if self.is_current(ref):
                self.check_listed(ref, is_busy=False)
            elif self.parent not in self.restores:
                listed_until = self.stored.scores(f"{meta}:keys").get(keys_of(ref).key, 0)
                assert listed_until <= self.now, f"{ref} has ended, and is listed"

    def check_epoch(self, ref):
        """An object or key has the epoch that it had, and what the model has counted in that."""
        state = self.state_of(ref) if self.is_current(ref) else {}
        known = self.lasting_epochs.pop(ref, None)
        may_have_expired = keys_of(ref).key and self.may_keys_expire  # "An unused key loses its state when it expires."
        if known and (ref, known) not in self.ended and not may_have_expired:
            assert state.get("epoch") == known, f"{ref} has lost its epoch"
        if not state:
            return
        assert (ref, state["epoch"]) not in self.ended, f"{ref} has an epoch that has ended"
        fields = self.stored.hash(keys_of(ref).meta)
        if self.parent != BARRIER or (fields.get("cyclic") == "1") == self.specs[BARRIER].cyclic:
            self.lasting_epochs[ref] = state["epoch"]
        epoch = self.stored_epoch(ref)
        assert (int(state.get("cycle", 1)), int(state.get("lastcycle", 0))) == (epoch.cycle, epoch.last_opened)
        assert (state["arrivals"].keys(), state["members"].keys()) == (epoch.arrivals, epoch.added - epoch.finished)
        if fields.get("cyclic") == "1":
            assert self.stored.scores(f"{keys_of(ref).meta}:cycles") == epoch.arrived_in
        assert (int(state.get("anonymous", 0)), state.get("override", "")) == (epoch.unnamed, epoch.override)

    def ends(self):
        self.delete(self.parent)
        while self.waiters:
            self.gives_up()
        assert keys_without_ttl(self.client) == []


@pytest.mark.parametrize("seed", seeds(60))
@pytest.mark.extended
def test_latches_stay_right_through_all_lifecycles(fake, seed):
    run = Run(fake, seed)
    steps = {run.works: 14, run.resends: 2, run.withdraws: 1, run.fails: 0.7, run.reopens: 1.5}
    steps |= {run.waits: 4, run.gives_up: 2, run.keeps: 1, run.time_passes: 2}
    run.play(steps, length=60)
