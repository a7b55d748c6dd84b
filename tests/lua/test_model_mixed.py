"""All features at once, in random order: members, slots, pauses, overrides, conflicts, caps, grace, several objects.

Each feature has an exact model of its own. This one knows the specs and who holds what, and checks what no mix of them
may break: limits, pauses, exclusive slots, growing tokens, a living member's lease, and that nobody waits in vain.
"""

import random
from collections import Counter
from dataclasses import dataclass

import pytest

from konductor_core import NotFound
from konductor_core.flows.acquisition.permits import AcquireRequest
from konductor_core.flows.maintenance import pulse
from konductor_core.storage.keys import ObjectKeys
from konductor_core.storage.reply_codes import Code
from konductor_core.values.amounts import leased_object
from konductor_core.values.members import JobStamp
from konductor_core.values.process import Owner
from tests.lua.audit import assert_leases_agree, keys_without_ttl
from tests.lua.bench import NAMESPACE, Request
from tests.lua.machine import DEEP

TTL = 30_000
API, KEY_A, KEY_B, DBS, DEPLOY = "semaphore/api", "semaphore/api/a", "semaphore/api/b", "semaphore/dbs", "mutex/deploy"
OBJECTS = (KEY_A, KEY_B, DBS, DEPLOY)


@dataclass
class Member:
    """One acquire. It has `tokens` once it knows of its grant."""

    request: Request
    wanted: dict
    tokens: dict | None = None


class Run:
    def __init__(self, bench, seed):
        self.bench, self.random = bench, random.Random(seed)
        self.waiting, self.working, self.count = [], [], 0
        self.paused, self.limits, self.cap = set(), {DEPLOY: 1}, None
        self.leases, self.last_token = {ref: {} for ref in OBJECTS}, dict.fromkeys(OBJECTS, 0)
        self.slots, self.paused_slots = set(), set()
        self.wishes, self.grants = {}, 0
        self.handle(DEPLOY).define(TTL / 1000, on_conflict=self.random.choice(["Queue", "KeepNewest", "Replace"]))
        self.changes_keys()
        self.changes_slots()

    def handle(self, ref):
        return self.bench.k.permits(ref)

    def changes_keys(self):
        permits, override = self.random.randint(1, 3), self.random.choice([None, 1, 3])
        self.cap = self.random.choice([None, None, 2])
        overrides = {"a": override} if override else None
        self.handle(API).define(permits, TTL / 1000, keyed=True, overrides=overrides, max_per_namespace=self.cap)
        self.limits |= {KEY_A: override or permits, KEY_B: permits}

    def changes_slots(self):
        slots = self.random.sample(["x", "y", "z"], self.random.randint(1, 3))
        self.handle(DBS).define(slots=slots, ttl=TTL / 1000)
        self.limits[DBS] = len(slots)
        self.slots = set(slots)
        self.paused_slots &= self.slots

    def pauses_slot(self):
        self.paused_slots.add(slot := self.random.choice(sorted(self.slots)))
        self.handle(DBS).pause(slot=slot)

    def resumes_slot(self):
        if self.paused_slots:
            self.paused_slots.remove(slot := self.random.choice(sorted(self.paused_slots)))
            self.handle(DBS).resume(slot=slot)

    def free_slots(self):
        return self.slots - self.paused_slots - {slot for lease in self.leases[DBS].values() for slot in lease.slots}

    def pauses(self):
        self.paused.add(ref := self.random.choice([API, *OBJECTS]))
        self.handle(ref).pause()

    def resumes(self):
        if self.paused:
            self.paused.remove(ref := self.random.choice(sorted(self.paused)))
            self.handle(ref).resume()

    def is_paused(self, ref):
        return ref in self.paused or (ref.startswith(API) and API in self.paused)

    def comes(self):
        self.count += 1
        holder = self.random.choice([f"p{self.count}", f"@guest/p{self.count}", "shared", "@guest/shared"])
        refs = sorted(self.random.sample(OBJECTS, self.random.choice([1, 2, 2, 3])))
        wanted = self.wishes.setdefault(
            holder, {ref: 1 if ref == DEPLOY else self.random.randint(1, 2) for ref in refs}
        )
        pod = self.random.choice(["one", "two"]) if "shared" in holder else f"p{self.count}"
        spec = AcquireRequest(
            tuple(ObjectKeys(NAMESPACE, *leased_object(ref)) for ref in wanted),
            tuple(wanted.values()),
            holder,
            owner=Owner(pod, f"uid-{pod}", "node"),
            client=f"client/{self.count}",
            job=JobStamp(f"job{self.count}", (10 + self.count + self.random.randint(-3, 0)) * 1_000),
        )
        self.waiting.append(member := Member(Request(self.bench, spec), wanted))
        self.asks(member)

    def asks(self, member):
        reply = member.request.wait()
        if reply.code in {Code.QUEUED, Code.PROBING}:
            return
        self.waiting.remove(member)
        if reply.granted:
            member.tokens = dict(zip(member.wanted, reply.tokens, strict=True))
            self.working.append(member)
            return
        if reply.code == Code.IMPOSSIBLE:
            assert member.wanted[reply.object] > self.most(reply.object)
        elif reply.code == Code.FIXED:  # a dead member has left only a part of what its holder asks for
            assert member.request.holder in {lease.holder for lease in self.leases[reply.object].values()}
        else:
            assert (reply.code, reply.object) == (Code.SUPERSEDED, DEPLOY)
        member.request.cancel()

    def most(self, ref):
        return min(self.limits[ref], self.cap or 9) if ref.startswith(API) else self.limits[ref]

    def leaves(self):
        if self.working:
            self.working.remove(member := self.random.choice(self.working))
            assert member.request.leave() == Code.RELEASED

    def gives_up(self):
        if self.waiting:
            self.waiting.remove(member := self.random.choice(self.waiting))
            member.request.cancel("timeout")

    def dies(self):
        if self.working:
            self.working.remove(self.random.choice(self.working))

    def renew_all(self):
        for member in self.working:
            for keys in member.request.spec.objects:
                terms = (member.request.holder, member.tokens[keys.id], TTL, member.request.spec.member)
                assert self.bench.fcall("permit_renew", keys.meta, *terms)[0] == Code.RENEWED

    def time_passes(self, ms=16_001):
        self.renew_all()
        self.bench.k.driver.run(pulse.note(NAMESPACE))
        self.bench.clock.advance(ms)
        self.renew_all()
        for member in list(self.waiting):
            self.asks(member)

    def has_outage(self):
        """Nobody reaches Redis for longer than the TTL. The pods that live keep their leases."""
        self.time_passes(TTL + 5_000)

    def wake_up(self):
        """Only waiters with a message ask again, so that a missing message shows."""
        while woken := [member for member in self.waiting if member.request.messages()]:
            for member in woken:
                self.asks(member)

    def check(self):
        """Look at copies: a status would bring stale keys up to date, and hide that they were stale."""
        self.wake_up()
        saved = {key: (self.bench.client.dump(key), self.bench.client.pttl(key)) for key in self.bench.all_keys()}
        for ref in OBJECTS:
            self.check_leases(ref)
        self.check_waiters()
        self.bench.client.flushall()
        for key, (value, ttl) in saved.items():
            self.bench.client.restore(key, max(0, ttl), value)
        for member in self.waiting:
            member.request.messages()

    def check_leases(self, ref):
        try:
            status = self.handle(ref).status()
        except NotFound:  # a key that nobody has used yet
            return
        leases = {lease.token: lease for lease in status.holders if not lease.pending}  # the status has granted those
        new = [leases[token] for token in leases.keys() - self.leases[ref].keys()]
        if new:
            self.grants += len(new)
            assert not self.is_paused(ref)
            assert self.paused_slots.isdisjoint(slot for lease in new for slot in lease.slots)
            assert sum(lease.permits for lease in status.holders) <= self.limits[ref]
            assert min(lease.token for lease in new) > self.last_token[ref]
            self.last_token[ref] = max(leases)
        self.leases[ref] = leases
        assert all(self.used(ref, lease.holder) <= self.most(ref) for lease in new)
        assert max(Counter(slot for lease in status.holders for slot in lease.slots).values(), default=1) == 1
        assert {member.tokens[ref] for member in self.working if ref in member.wanted} <= leases.keys()
        self.bench.kind = self.handle(ref).kind
        assert_leases_agree(self.bench, ref.partition("/")[2])

    def used(self, ref, holder):
        """Return the permits that the namespace of a holder uses."""
        own = [lease for lease in self.leases[ref].values() if lease.holder.startswith("@") == holder.startswith("@")]
        return sum(lease.permits for lease in own)

    def check_waiters(self):
        """A waiter lacks something, or another waiter competes for it."""
        for member in self.waiting:
            holder = member.request.holder
            rivals = [other for other in self.waiting if other.request.holder != holder]
            assert any(
                self.is_paused(ref)
                or sum(lease.permits for lease in self.leases[ref].values()) + permits > self.limits[ref]
                or (ref == DBS and permits > len(self.free_slots()))
                or self.used(ref, holder) + permits > self.most(ref)
                or any(ref in rival.wanted for rival in rivals)
                for ref, permits in member.wanted.items()
            ), f"{holder} waits for {member.wanted}, and all of that is free"

    def ends(self):
        """All waiters get their turn, and nothing stays."""
        while self.paused or self.paused_slots:
            self.resumes_slot()
            self.resumes()
        for _ in range(len(self.waiting) + 5):
            while self.working:
                self.leaves()
            self.time_passes()
        assert not self.waiting
        for ref in (API, DBS, DEPLOY):
            self.handle(ref).delete()
        assert keys_without_ttl(self.bench.client) == []


@pytest.mark.parametrize("seed", range(300 if DEEP else 8))
@pytest.mark.extended
def test_all_features_at_once(fake, seed):
    run = Run(fake, seed)
    steps = {run.comes: 9, run.leaves: 7, run.gives_up: 1, run.dies: 1, run.time_passes: 2, run.has_outage: 1}
    steps |= {run.changes_keys: 3, run.changes_slots: 1, run.pauses: 1.5, run.resumes: 3}
    steps |= {run.pauses_slot: 1.5, run.resumes_slot: 1.5}
    for step in run.random.choices(list(steps), list(steps.values()), k=60):
        step()
        run.check()
    run.ends()
    assert run.grants > 0
