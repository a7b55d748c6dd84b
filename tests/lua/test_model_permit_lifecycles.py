"""All features of permits meet each other, and resets, deletions, recreations and restores, in random order.

The features are keys, overrides, windows, weights, slots, pauses, caps, members, holds, `maxHold`, `onConflict`, the
grace period, bound leases, and requests that are parked, name several objects or come before their object. This file
has the steps, and checks their replies. `PermitModel` checks the keys in Redis after each call. At the end, every
waiter gets its turn, and all permits are free.
"""

import math
from contextlib import suppress

import pytest

from konductor_core import InvalidInput
from konductor_core.flows.acquisition.permits import AcquireRequest, release_call
from konductor_core.flows.holds import MEMORY_MS
from konductor_core.flows.maintenance import pulse
from konductor_core.models import MutexSpec, SemaphoreSpec
from konductor_core.models.semaphore import Override
from konductor_core.storage.reply_codes import Code
from konductor_core.values.members import JobStamp, PodRole
from konductor_core.values.process import Owner
from tests.lua.audit import keys_without_ttl
from tests.lua.bench import NAMESPACE, Request
from tests.lua.lifecycles import KEYS, LONG_KEY_TTL_MS, SHORT_KEY_TTL_MS, keys_of, parent_of, seeds
from tests.lua.model_permit_lifecycles import CONTROLLER, TTL_MS, Client, PermitModel

STARTED = -2  # in place of the time to the end of a lease, for a start of a rate limit
WINDOW_MS = 20_000
PAUSE_MS = 15_000
A, B, MUTEX = "semaphore/a", "semaphore/b", "mutex/m"


class Run(PermitModel):
    def __init__(self, bench, seed):
        super().__init__(bench, seed)
        self.objects = self.random.choice([(A,), (MUTEX,), (A, B), (A, MUTEX)])
        self.waiting, self.working = [], []
        self.runs = {}
        """By the holder of each hold that has not ended, the time of its pipeline run."""
        self.wishes = {}
        """By holder, the permits that it has asked for last."""

    def draw_spec(self, ref, like):
        """Return any spec, or one to which the spec `like` may be updated."""
        choice = self.random.choice
        is_keyed = like.keyed if like else self.random.random() < 0.45
        fields = {"keyed": is_keyed}
        if is_keyed:
            fields["key_ttl_ms"] = choice([SHORT_KEY_TTL_MS, LONG_KEY_TTL_MS, None, None])
        limits = {
            "ttl_ms": choice([TTL_MS, TTL_MS, 4 * TTL_MS, 0]),
            "max_hold_ms": choice([None, None, 20_000, 45_000]),
        }
        if ref == MUTEX:
            on_conflict = choice(["Queue", "Skip", "KeepNewest", "KeepNewest", "Replace", "Replace"])
            return MutexSpec(on_conflict=on_conflict, **fields, **limits)
        fields |= {"permits": self.random.randint(2, 5), "max_per_namespace": choice([None, None, 1, 2, 3])}
        if is_keyed and self.random.random() < 0.3:
            fields["overrides"] = (Override(key=KEYS[0], permits=choice([1, 3])),)
        has_window = bool(like.window_ms) if like else self.random.random() < 0.3
        if has_window:
            return SemaphoreSpec(window_ms=WINDOW_MS, **fields)
        if not is_keyed and self.random.random() < 0.6:
            fields["slots"] = tuple(self.random.sample("uvwxyz", fields["permits"]))
        return SemaphoreSpec(**fields, **limits)

    def define(self, ref, spec, owner):
        super().define(ref, spec, owner)
        self.excuse_waiters(ref)

    def note_deletion(self, ref):
        super().note_deletion(ref)
        self.excuse_waiters(parent_of(ref))

    def note_reset(self, ref):
        super().note_reset(ref)
        for name in self.with_keys(ref):
            self.states[name].askers &= set(self.waiting)
        self.excuse_waiters(parent_of(ref))

    def note_loss(self):
        super().note_loss()
        for client in self.waiting:
            client.is_queued = False  # "The waiter joins the back of the queue within 25 s."

    def excuse_waiters(self, parent):
        # "If you change or delete a lock that the request names but is not queued at, the request notices when its
        # turn comes, or within 25 s."
        for client in self.waiting:
            if len(client.wanted) > 1 and parent in map(parent_of, client.wanted):
                client.is_queued = False

    # ---- requests

    def draw_wishes(self, holder):
        """Return the permits by ref. Most requests of one holder ask for the same."""
        if holder not in self.wishes or self.random.random() < 0.3:
            parents = self.random.sample(self.objects, self.random.randint(1, len(self.objects)))
            self.wishes[holder] = {
                self.draw_ref(parent): 1 if parent == MUTEX else self.random.choice([1, 1, 2]) for parent in parents
            }
        return self.wishes[holder]

    def draw_time(self):
        """Return the time of a new Job or pipeline run. Some are older than the last ones."""
        return (10 + len(self.clients) - self.random.choice([0, 0, 2, 6])) * 1_000

    def comes(self, mode="wait"):
        number = len(self.clients)
        pod = f"p{number}"
        holder = self.random.choice([pod, pod, f"@guest/{pod}", f"@guest/{pod}", "shared", "@guest/shared"])
        options = {"job": JobStamp(f"job{number}", self.draw_time())}
        is_parked = mode == "wait" and self.random.random() < 0.15
        if not is_parked and self.random.random() < 0.5:  # a program, which may have several acquires in one pod
            options["client"] = f"client/{number}"
            pod = self.random.choice(["one", "two"]) if "shared" in holder else pod
        self.asks(self.add(pod, holder, self.draw_wishes(holder), options, is_parked=is_parked), mode)

    def tries(self):
        self.comes("try")

    def comes_in_hold(self):
        """The next Job of a pipeline run with `hold-until` starts a pod."""
        number = len(self.clients)
        if not self.runs or (len(self.runs) < 2 and self.random.random() < 0.3):
            self.runs[f"barrier/tested/r{number}"] = self.draw_time()
        holder = self.random.choice(sorted(self.runs))
        role = PodRole(step=f"step{number}", job=f"job{number}", run=holder.rpartition("/")[2])
        options = {"job": JobStamp(role.job, self.runs[holder]), "is_hold": True, "role": role}
        self.asks(self.add(f"p{number}", holder, self.draw_wishes(holder), options))

    def add(self, pod, holder, wanted, options, *, is_parked=False):
        owner = Owner(pod, f"uid-{pod}", "node")
        request_id = f"pod/uid-{pod}" if is_parked else f"r{len(self.clients)}"
        objects, permits = tuple(map(keys_of, wanted)), tuple(wanted.values())
        spec = AcquireRequest(objects, permits, holder, owner, endless=True, request=request_id, **options)
        spec.keep_permits()
        self.tell("comes", request_id, pod, holder, wanted, options)
        client = self.clients[request_id] = Client(
            Request(self.bench, spec), owner, wanted, options, is_parked=is_parked
        )
        self.waiting.append(client)
        return client

    def stop_waiting(self, client):
        self.waiting.remove(client)
        self.bench.requests.remove(client.request)  # the bench polls for the messages of these after each call

    def asks(self, client, mode="wait"):
        for ref in client.wanted:
            self.states[ref].askers.add(client)
        try:
            reply = client.request.wait() if mode == "wait" else client.request.attempt()
        except InvalidInput:  # it names a key of a plain object, or none of a keyed one
            self.check_keys()
            self.give_up(client)
            return
        self.tell("  asks", client.request.id, reply.code, reply.object or "", *reply.tokens)
        self.check_keys()
        if not reply.granted:
            self.check_obstacle(client, reply)
            # A parked request is QUEUED even if this call has granted it.
            client.is_queued, client.asked_at = reply.code == Code.QUEUED and not client.is_parked, self.now
            if mode == "try" or reply.code not in {Code.QUEUED, Code.PROBING, Code.ABSENT}:
                self.give_up(client)
            return
        self.stop_waiting(client)
        if client.is_parked:  # its pod gets a node. The pod's own request comes later, and takes the grant over
            self.add(client.owner.pod, client.request.holder, client.wanted, client.options)
            return
        self.working.append(client)
        client.tokens = dict(zip(client.wanted, reply.tokens, strict=True))
        for ref, left_ms in zip(client.wanted, reply.left_ms, strict=True):
            self.note_grant(client, ref, left_ms)

    def moment_after(self, left_ms):
        return math.inf if left_ms == -1 else self.now + left_ms

    def note_grant(self, client, ref, left_ms):
        state, holder, token = self.states[ref], client.request.holder, str(client.tokens[ref])
        lease = state.leases[token]
        if left_ms == STARTED:
            lease.promises[client] = lease.since + WINDOW_MS
            return
        # "Until then, nobody new can share the lock, not even a pod of the same Job."
        assert not self.is_over_max_hold(ref, lease.since), f"{client.request.id} has joined an overdue lease"
        is_stopped = self.is_in_place(ref) and token == state.stopped_token
        assert not is_stopped, f"{client.request.id} has joined a lease that is to stop"
        lease.promises[client] = self.moment_after(left_ms)
        if client.options.get("is_hold"):
            assert state.holds.setdefault(holder, token) == token, f"the hold {holder} has acquired {ref} twice"
            lease.promises[CONTROLLER] = self.now + TTL_MS
        self.note_renewal(ref, left_ms)

    def is_over_max_hold(self, ref, since):
        return self.is_in_place(ref) and since + (self.setting(ref, "max_hold_ms") or math.inf) <= self.now

    def check_obstacle(self, client, reply):
        """A reply without a grant gives a reason that is true."""
        ref, holder = reply.object, client.request.holder
        state, leases = self.states[ref], self.leases(ref)
        if reply.code == Code.REFUSED:
            assert reply.in_use == sum(int(lease["permits"]) for lease in leases.values())
        elif reply.code == Code.IMPOSSIBLE:
            assert client.wanted[ref] > self.share_of(ref)
        elif reply.code == Code.FIXED:  # its holder has other permits already
            assert holder in leases
        elif reply.code == Code.SUPERSEDED:
            self.check_superseded(client, ref, leases)
        elif reply.code == Code.LOST:
            assert client.options.get("is_hold")
            lease = state.leases.get(state.holds.get(holder))
            assert not lease or lease.promises.get(CONTROLLER, 0) <= self.now or ref in self.lost_leases
        elif reply.code == Code.QUEUED and self.is_in_place(ref):
            self.check_queued(client, ref, leases)
        else:
            assert reply.code in {Code.QUEUED, Code.PROBING, Code.ABSENT, Code.DUPLICATE}

    def is_first_call(self, client):
        """Return whether neither the client nor its holder has asked before, maybe under another `onConflict`."""
        return not client.asked_at and self.is_only_request(client)

    def newest_rival_ms(self, client, ref):
        return max([other.time_ms for other in self.states[ref].askers if other is not client], default=0)

    def check_superseded(self, client, ref, leases):
        assert parent_of(ref) == MUTEX
        if not self.is_first_call(client) or not self.is_in_place(ref):
            return
        if self.prefers_newest(ref):
            assert client.time_ms < self.newest_rival_ms(client, ref), f"{client.request.id} has lost to no newer work"
        else:
            assert self.setting(ref, "on_conflict") == "Skip"
            assert leases, f"{client.request.id} is skipped at a free mutex"

    def check_queued(self, client, ref, leases):
        """A waiter's call asks the holders to stop that `maxHold` or Replace have outdated."""
        state, holder = self.states[ref], client.request.holder
        for name, lease in leases.items():
            assert "overdue" in lease or not self.is_over_max_hold(ref, int(lease["since"])), f"{name} is not stopped"
        if parent_of(ref) == MUTEX and "shared" not in holder and holder not in leases:
            on_conflict = self.setting(ref, "on_conflict")
            if self.is_first_call(client) and leases:
                assert on_conflict != "Skip", f"{holder} is not skipped"
                is_newest = client.time_ms > self.newest_rival_ms(client, ref)
                if on_conflict == "Replace" and is_newest and self.pause_end(ref) <= self.now:
                    assert all(state.leases[lease["token"]].was_stopped for lease in leases.values())
            if self.prefers_newest(ref):
                assert client.time_ms >= state.newest_ms, f"{holder} waits behind newer work"
                state.newest_ms = client.time_ms

    def give_up(self, client):
        self.tell("  gives up", client.request.id)
        self.stop_waiting(client)
        client.request.cancel()
        client.tokens = dict.fromkeys(client.wanted)
        self.check_keys()

    def gives_up(self):
        if self.waiting:
            self.give_up(self.random.choice(self.waiting))

    # ---- holders

    def call(self, ref, function, *args):
        """Return the reply, or None if the object has been replaced by a keyed one, or by a plain one."""
        with suppress(InvalidInput):
            return self.bench.fcall(function, keys_of(ref).meta, *args)
        return None

    def leaves(self):
        if not self.working:
            return
        self.working.remove(client := self.random.choice(self.working))
        self.tell("leaves", client.request.id)
        holder = client.request.holder
        for ref, token in client.tokens.items():
            lease = self.states[ref].leases[str(token)]
            with suppress(InvalidInput):
                reply = self.bench.run(release_call(keys_of(ref), holder, token, member=client.request.spec.member))
                if lease.entry == holder:  # a start of a rate limit stays
                    was_member = lease.promises.pop(client, None) is not None
                    if was_member and not lease.promises and self.is_only_request(client):
                        self.end_lease(lease)
                self.tell("  ", ref, reply[0])
            self.check_keys()

    def is_only_request(self, client):
        return all(other is client or other.request.holder != client.request.holder for other in self.clients.values())

    def dies(self):
        if self.working:
            self.working.remove(client := self.random.choice(self.working))
            self.tell("dies", client.request.id)

    def force_release(self, ref, holder):
        self.tell("force-release", ref, holder)
        if self.call(ref, "permit_release", f"force-{self.now}-{holder}", holder, "", "reclaimed", ""):
            for lease in self.states[ref].leases.values():
                if lease.entry == holder and "#" not in holder:
                    self.end_lease(lease)
        self.check_keys()

    def is_released_by_force(self):
        if self.working:
            client = self.random.choice(self.working)
            self.force_release(self.random.choice(list(client.wanted)), client.request.holder)

    def renews(self):
        if self.working:
            client = self.random.choice(self.working)
            for ref in client.tokens:
                self.renew(client, ref, self.random.choice([-1, -1, 0, 3 * TTL_MS]))

    def renew(self, client, ref, ttl_ms):
        """Return whether the lease was renewed."""
        holder, token = client.request.holder, client.tokens[ref]
        reply = self.call(ref, "permit_renew", holder, token, ttl_ms, client.request.spec.member)
        code, _, _, left_ms, *_ = reply or [None] * 4
        self.tell("renews", client.request.id, ref, ttl_ms, code)
        lease = self.states[ref].leases[str(token)]
        is_renewed = code == Code.RENEWED and left_ms != STARTED
        if is_renewed:
            assert not lease.has_ended, f"{holder} has renewed a lease of {ref} that has ended"
            lease.promises[client] = self.moment_after(left_ms)
            self.note_renewal(ref, left_ms)
        elif code == Code.REFUSED:
            assert lease.is_due
        elif left_ms != STARTED and ref not in self.lost_leases:
            assert lease.promises.get(client, 0) <= self.now, f"{holder} cannot renew {ref}"
        self.check_keys()
        return is_renewed

    def binds(self):
        """A script binds its leases to its pod. It never renews them, and may never release them."""
        if not self.working:
            return
        client = self.random.choice(self.working)
        spec = client.request.spec
        for ref, token in client.tokens.items():
            lease = self.states[ref].leases[str(token)]
            if lease.entry != spec.holder or lease.promises.get(client, 0) <= self.now or ref in self.lost_leases:
                continue
            code, *_ = self.call(ref, "permit_bind", spec.holder, spec.member, "", TTL_MS, "installation", ref)
            self.tell("binds", client.request.id, ref, code)
            assert code == Code.RENEWED, f"{spec.holder} cannot bind {ref}"
            lease.promises[client], lease.is_bound = math.inf, True
            self.note_renewal(ref, -1)
            self.check_keys()
        if self.random.random() < 0.7:
            self.working.remove(client)

    def note_renewal(self, ref, left_ms):
        if left_ms == -1 and keys_of(ref).key and parent_of(ref) in self.recreation_limits:
            self.endless_orphans.add(ref)

    def deletes(self):
        """Delete an object or a key. The holders of missing objects then renew, some of them without an end."""
        super().deletes()
        self.check_keys()
        for client in self.working:
            for ref in client.tokens:
                if parent_of(ref) not in self.defined:
                    self.renew(client, ref, self.random.choice([-1, -1, 0]))

    # ---- the controller's part in holds

    def keep_hold(self, ref, holder):
        """Renew a hold. Return the value that a conclusion must name, or None if the object refuses the call."""
        reply = self.call(ref, "permit_hold", holder, "keep", 0, MEMORY_MS)
        if not reply:
            return None
        code, _, seen, ttl_ms, _ = reply
        self.tell("keeps", ref, holder, code)
        lease = self.states[ref].leases[self.states[ref].holds[holder]]
        if code == Code.RENEWED:
            lease.promises[CONTROLLER] = self.now + TTL_MS  # the shortest TTL that a pod may give the lease
            self.note_renewal(ref, ttl_ms or -1)
        else:
            assert lease.promises.get(CONTROLLER, 0) <= self.now, f"the hold {holder} has lost {ref}"
        self.check_keys()
        return seen

    def holds(self):
        """Return the ref and the holder of each hold that a controller can find in Redis."""
        refs = [ref for ref in self.states if parent_of(ref) not in self.restores]
        return [(ref, holder) for ref in refs for holder in self.states[ref].holds]

    def keeps_holds(self):
        for ref, holder in self.holds():
            self.keep_hold(ref, holder)

    def ends_run(self):
        """The barrier of a pipeline run opens."""
        if not self.runs or self.restores:
            return
        self.tell("ends", holder := self.random.choice(sorted(self.runs)))
        del self.runs[holder]
        for client in [client for client in self.waiting if client.request.holder == holder]:
            self.give_up(client)
        for ref in [ref for ref, name in self.holds() if name == holder]:
            seen = self.keep_hold(ref, holder)
            state = self.states[ref]
            lease = state.leases[state.holds.pop(holder)]
            lease.promises.pop(CONTROLLER, None)
            if seen is not None:
                self.call(ref, "permit_hold", holder, "Opened", seen, MEMORY_MS)
                if not lease.promises:
                    self.end_lease(lease)
            self.check_keys()

    # ---- pauses and time

    def pauses(self):
        ref = self.random.choice([self.draw_target(), *[ref for client in self.working for ref in client.tokens]])
        slot = self.random.choice(["", self.random.choice(self.setting(ref, "slots") or [""])])
        duration_ms = self.random.choice([PAUSE_MS, 3 * PAUSE_MS, 0])
        reply = self.call(ref, "permit_pause", f"pause-{self.now}", duration_ms, "me", "why", slot)
        self.tell("pause", ref, slot, duration_ms, reply and reply[0])
        if reply and reply[0] == Code.PAUSED:
            pauses = self.states[ref].pauses
            pauses[slot] = max(pauses.get(slot, 0), self.moment_after(duration_ms or -1))

    def resumes(self):
        if pauses := [(ref, slot) for ref, state in self.states.items() for slot in state.pauses]:
            self.resume(*self.random.choice(pauses))

    def resume(self, ref, slot):
        reply = self.call(ref, "permit_resume", f"resume-{self.now}-{slot}", "me", slot)
        self.tell("resume", ref, slot, reply and reply[0])
        if reply and reply[0] in {Code.RESUMED, Code.UNCHANGED} and ref not in self.lost_leases:
            del self.states[ref].pauses[slot]
        self.check_keys()

    def all_ask(self):
        for client in list(self.waiting):
            if client.is_parked:
                self.bench.fcall("permit_heartbeat", client.request.spec.key, client.request.id)
                self.check_keys()
            self.asks(client)

    def time_passes(self):
        self.advance(self.random.choice([1_000, 6_000, 14_000, 24_000]))
        self.check_keys()
        for client in self.working:
            for ref in client.tokens:
                if self.random.random() < 0.8:
                    self.renew(client, ref, -1)
        self.keeps_holds()
        self.all_ask()

    def has_outage(self):
        """Nobody reaches Redis for longer than the TTL. The pods that live keep their leases."""
        self.restore_all()
        renewed = [(client, ref) for client in self.working for ref in client.tokens if self.renew(client, ref, -1)]
        self.bench.k.driver.run(pulse.note(NAMESPACE))
        self.advance(TTL_MS + 5_000)
        self.check_keys()
        for client, ref in renewed:
            lease = self.states[ref].leases[str(client.tokens[ref])]
            is_kept = self.is_in_place(ref) and self.is_current(ref) and not lease.is_due
            assert self.renew(client, ref, -1) or not is_kept, f"{client.request.id} has lost {ref} in an outage"
        self.bench.k.driver.run(pulse.stop(NAMESPACE))
        self.all_ask()

    def check(self):
        """Let the waiters with a message ask again. Now and then they are slow, so that the next step comes first."""
        self.check_keys()
        self.bench.clock.advance(1)
        while self.random.random() < 0.9:
            woken = [client for client in self.waiting if client.request.messages()]
            if not woken:
                self.check_waiters(self.waiting)
                break
            for client in woken:
                self.asks(client)

    # ---- the end

    def ends(self):
        self.restore_all()
        while self.runs:
            self.ends_run()
        while self.working:
            self.leaves()
        self.serve_all()
        self.bench.clock.advance(WINDOW_MS)
        self.check_keys()
        for parent, definition in self.defined.items():
            refs = self.refs_of(parent)
            for ref in refs[1:] if definition.spec.keyed else refs[:1]:
                self.check_all_free(ref)
        for parent in self.objects:
            self.delete(parent)
        assert [key for key in keys_without_ttl(self.client) if not self.may_last(key)] == []

    def release_all(self):
        """End the leases that are left, such as those of dead pods without an expiry."""
        for ref in [ref for parent in self.defined for ref in self.refs_of(parent) if self.is_current(ref)]:
            for holder in [] if self.setting(ref, "window_ms") else self.leases(ref):
                self.force_release(ref, holder)

    def serve_all(self):
        """Every waiter gets its turn."""
        for ref, slot in [(ref, slot) for ref, state in self.states.items() for slot in state.pauses]:
            self.resume(ref, slot)
        for client in list(self.waiting):
            if not all(map(self.is_in_place, client.wanted)):
                self.give_up(client)
        for parent in self.defined:
            if "resumes" in self.stored.hash(keys_of(parent).meta):  # after a short status, maybe for ever
                self.handle(parent).reset()
                self.note_reset(parent)
                self.check_keys()
        for _ in range(2 * len(self.waiting) + 2):
            self.release_all()
            if not self.waiting:
                return
            self.all_ask()
            self.all_ask()  # a parked request learns of its grant only by a further call
            self.advance(WINDOW_MS + 1)
            self.check_keys()
        assert not self.waiting, f"{[client.request.id for client in self.waiting]} never get their turn"

    def check_all_free(self, ref):
        """The namespaces together get all permits."""
        permits, share = self.permits_of(ref), self.share_of(ref)
        for number, taken in enumerate(range(0, permits, share)):
            options = {"job": JobStamp(f"last{len(self.clients)}", self.now // 1_000 * 1_000)}
            client = self.add("last", f"@team{number}/last", {ref: min(share, permits - taken)}, options)
            self.asks(client, "try")
            assert client in self.working, f"{ref} has lost permits"


@pytest.mark.parametrize("seed", seeds(80))
@pytest.mark.extended
def test_permits_stay_right_through_all_lifecycles(fake, seed):
    run = Run(fake, seed)
    steps = {run.comes: 9, run.tries: 1.5, run.gives_up: 1.5, run.renews: 2, run.leaves: 5, run.dies: 0.5}
    steps |= {run.comes_in_hold: 3, run.keeps_holds: 0.5, run.ends_run: 0.7, run.is_released_by_force: 0.5}
    steps |= {run.pauses: 1.5, run.resumes: 1.5, run.time_passes: 3, run.has_outage: 0.4, run.binds: 2}
    run.play(steps, length=50)
