"""Members join, leave and die at random, under each `onConflict`. Redis does what the model does."""

import random

import pytest

from konductor_core.flows import holds
from konductor_core.flows.maintenance import reclaiming
from konductor_core.values.identity import Kind
from konductor_core.values.members import JobStamp
from tests.lua.bench import NAMESPACE
from tests.lua.machine import DEEP
from tests.lua.model_members import TTL, MembersModel, Pod


class Run:
    """`waiting` and `working` have the requests of the pods that live."""

    def __init__(self, bench, on_conflict, seed, max_hold=None):
        self.bench, self.random, self.model = bench, random.Random(seed), MembersModel(on_conflict)
        self.mutex = bench.k.mutex("x")
        self.mutex.define(TTL / 1000, on_conflict=on_conflict, max_bypass=0, max_hold=max_hold)
        if max_hold:
            self.model.max_hold = max_hold * 1000
        self.waiting, self.working, self.tokens, self.count = {}, {}, {}, 0

    def joins(self):
        self.count += 1
        job, name = max(1, self.count // 4 + self.random.randint(-1, 1)), f"p{self.count}"
        holder = self.random.choice([name, "shared-a", "shared-b", f"hold-{job % 3}", f"hold-{job % 3}"])
        pod = Pod(name, holder, job, holder.startswith("hold"))
        self.waiting[name] = self.bench.pod(name, holder, job=JobStamp(f"job{job}", job * 1_000), is_hold=pod.is_hold)
        self.waiting[name].wait()
        self.model.acquire(pod)

    def leaves(self):
        if self.working and (name := self.random.choice(sorted(self.working))):
            request, token = self.working.pop(name)
            if self.random.random() < 0.5:
                request.leave(token)
            else:
                self.bench.k.driver.run(reclaiming.reclaim(self.bench.keys(), request.holder, token, f"uid-{name}"))
            self.model.leave(name)

    def gives_up(self):
        if self.waiting and (name := self.random.choice(sorted(self.waiting))):
            self.waiting.pop(name).cancel("timeout")
            self.model.leave(name)

    def dies(self):
        if self.working:
            del self.working[self.random.choice(sorted(self.working))]

    def time_passes(self):
        for name, (request, token) in list(self.working.items()):
            code = request.renew(token)
            assert code == self.model.renew(name)
            if code != "renewed":
                del self.working[name]
        self.bench.clock.advance(16_001)
        self.model.now += 16_001

    def controller_looks(self):
        known = {}
        self.bench.k.driver.run(holds.list_holds(NAMESPACE, known))
        assert known.keys() == self.model.holds.keys()
        for holder, hold in sorted(known.items()):
            self.bench.k.driver.run(holds.renew(hold))
            self.model.keep(holder)
            if self.random.random() < 0.3:
                self.bench.k.driver.run(holds.conclude(hold, "end"))
                self.model.end_hold(holder)

    def is_forced(self):
        if self.model.lease:
            self.mutex.force_release(self.model.lease.holder)
            assert all(request.renew(token) == "lost" for request, token in self.working.values())
            self.model.lease, self.working = None, {}

    def compare(self):
        self.model.settle()
        for name, request in list(self.waiting.items()):
            reply = request.wait()
            assert reply.code == self.model.outcomes[name], name
            if reply.granted:
                assert self.tokens.setdefault(self.model.grants, reply.token) == reply.token
                self.working[name] = request, reply.token
            elif reply.code != "queued":
                request.cancel()
            if reply.code != "queued":
                del self.waiting[name]
        status, lease = self.mutex.status(), self.model.lease
        assert [each.holder for each in status.waiters] == list(self.model.queue)
        found = [(h.holder, sorted(m.pod for m in h.users), h.hold, bool(h.superseded_by)) for h in status.holders]
        assert found == ([(lease.holder, self.model.members, lease.is_hold, lease.is_stopped)] if lease else [])
        assert not lease or bool(status.first.overdue_ms) == (lease.overdue <= self.model.now)
        assert {request.holder for request, _ in self.working.values()} <= {each[0] for each in found}
        assert list(self.tokens.values()) == sorted(set(self.tokens.values()))


@pytest.mark.parametrize("on_conflict", ["Queue", "Skip", "KeepNewest", "Replace"])
@pytest.mark.parametrize("seed", range(100 if DEEP else 2))
@pytest.mark.extended(after=1)
def test_members_that_join_leave_and_die(fake, on_conflict, seed):
    fake.kind = Kind.MUTEX
    run = Run(fake, on_conflict, seed)
    steps = {run.joins: 8, run.leaves: 7, run.gives_up: 2, run.dies: 1, run.time_passes: 3, run.controller_looks: 3}
    for step in run.random.choices([*steps, run.is_forced], [*steps.values(), 0.5], k=80):
        step()
        run.compare()
    assert run.model.grants > 0


@pytest.mark.parametrize("on_conflict", ["Queue", "Skip", "KeepNewest", "Replace"])
@pytest.mark.parametrize("seed", range(100 if DEEP else 2))
@pytest.mark.extended(after=1)
def test_members_that_hang_under_a_max_hold(fake, on_conflict, seed):
    fake.kind = Kind.MUTEX
    run = Run(fake, on_conflict, seed, max_hold=20)
    steps = {run.joins: 6, run.leaves: 1, run.gives_up: 2, run.time_passes: 8, run.controller_looks: 3}
    for step in run.random.choices([*steps], [*steps.values()], k=80):
        step()
        run.compare()
    assert any(event.type == "overdue" for event in run.mutex.events(500))
