"""Keys, windows, weights, slots, pauses and early waiters meet resets, deletions, replacements and restores at random.

After each call:
- a request is granted at most once, and the counts equal the leases;
- a lease lasts as long as its holder was told;
- every held key is listed;
- a deleted object has left no Redis key without a TTL.
At the end, when all leases have ended, all permits are free.
"""

import math
from collections import Counter
from contextlib import suppress
from dataclasses import dataclass, field

import pytest

from konductor_core import InvalidInput, NotFound
from konductor_core.flows.acquisition.permits import AcquireRequest
from konductor_core.models import SemaphoreSpec
from konductor_core.storage.reply_codes import Code
from konductor_core.values.process import Owner
from tests.lua.audit import keys_without_ttl
from tests.lua.bench import Request
from tests.lua.lifecycles import Lifecycles, keys_of, parent_of, seeds

TTL = 30_000
STARTED = -2  # in place of the time to the end of a lease, for a start of a rate limit
WINDOW = 20_000
RECREATION_LIMIT_MS = 60_000


@dataclass
class Client:
    """One acquire. It has `tokens` once it knows of its grant."""

    request: Request
    owner: Owner
    tokens: dict = field(default_factory=dict)
    is_parked: bool = False


class Run(Lifecycles):
    objects = ("semaphore/a", "semaphore/b")

    def __init__(self, bench, seed):
        super().__init__(bench, seed)
        self.waiting, self.working, self.clients = [], [], {}
        self.seen_grants = set()
        self.promises = {}
        """By object and holder, the token of a lease and the end that the holder was told last."""
        self.deleted = {}
        """By deleted custom resource, its spec and the moment until which a successor takes over its leases."""
        self.endless_orphans = set()
        """The keys at which a lease was renewed without an end while their resource was deleted."""

    def note_promise(self, ref, holder, token, left_ms):
        if left_ms != STARTED:
            self.promises[ref, holder] = str(token), math.inf if left_ms == -1 else self.bench.clock.now_ms() + left_ms

    def forget_promises(self, ended):
        self.promises = {
            (ref, holder): promise
            for (ref, holder), promise in self.promises.items()
            if ended not in {ref, parent_of(ref)}
        }

    def note_reset(self, ref):
        # The guarantees say "koncli's `reset` and `delete` take the lock from all holders immediately."
        self.forget_promises(ref)

    def note_deletion(self, ref):
        definition = self.defined[parent_of(ref)]
        if definition.owner == "cli" or ref != parent_of(ref):
            self.note_reset(ref)
            return
        self.deleted[ref] = definition.spec, self.bench.clock.now_ms() + RECREATION_LIMIT_MS
        # The guarantees say "A lock with `ttl: 0` does not survive the recreation if the resource is keyed."
        for key in self.refs_of(ref)[1:]:
            for holder in self.client.zrangebyscore(f"{keys_of(key).meta}:leases", "+inf", "+inf"):
                self.promises.pop((key, holder), None)

    def note_loss(self):
        self.promises, self.deleted, self.endless_orphans = {}, {}, set()

    def define(self, ref, spec, owner):
        former = self.defined[ref].spec if ref in self.defined else self.deleted.pop(ref, [spec])[0]
        if (former.keyed, bool(former.window_ms)) != (spec.keyed, bool(spec.window_ms)):
            self.forget_promises(ref)  # the successor is another kind of lock
        super().define(ref, spec, owner)
        self.endless_orphans -= {key for key in self.refs_of(ref)[1:] if self.is_current(key)}

    def may_last(self, redis_key):
        # "If a holder renews a key's lock without an expiry while the resource is missing, that key and the
        # resource's lists of keys lose their TTLs."
        for keys in map(keys_of, self.endless_orphans):
            lists = {f"{keys.parent.meta}:{name}" for name in ("keys", "busy", "ends")}
            if redis_key.startswith(keys.meta) or redis_key in lists:
                return True
        return False

    def draw_spec(self, _ref, like):
        """Return any spec, or one to which the spec `like` may be updated."""
        is_keyed = like.keyed if like else self.random.random() < 0.6
        has_window = bool(like.window_ms) if like else self.random.random() < 0.45
        fields = {"permits": self.random.randint(2, 5), "keyed": is_keyed}
        if is_keyed:
            fields["key_ttl_ms"] = self.random.choice([10_000, 3_600_000, 3_600_000])
        if has_window:
            return SemaphoreSpec(window_ms=WINDOW, **fields)
        if not is_keyed and self.random.random() < 0.4:
            fields["slots"] = tuple(self.random.sample("uvwxyz", fields["permits"]))
        return SemaphoreSpec(ttl_ms=self.random.choice([TTL, TTL, 0]), **fields)

    def comes(self, mode="wait"):
        parents = self.random.sample(self.objects, self.random.choice([1, 1, 2]))
        wanted = {self.draw_ref(parent): self.random.choice([1, 1, 2]) for parent in parents}
        pod = f"p{len(self.clients)}"
        holder = self.random.choice([pod, pod, "shared"])
        is_parked = mode == "wait" and self.random.random() < 0.15
        owner, request = Owner(pod, f"uid-{pod}", "node"), f"pod/uid-{pod}" if is_parked else f"r-{pod}"
        objects = tuple(map(keys_of, wanted))
        spec = AcquireRequest(objects, tuple(wanted.values()), holder, owner, endless=True, request=request)
        self.tell("comes", spec.request, holder, wanted)
        self.add(Client(Request(self.bench, spec), owner, is_parked=is_parked), mode)

    def add(self, client, mode="wait"):
        self.clients[client.request.id] = client
        self.waiting.append(client)
        self.asks(client, mode)

    def tries(self):
        self.comes("try")

    def asks(self, client, mode="wait"):
        try:
            reply = client.request.wait() if mode == "wait" else client.request.attempt()
        except InvalidInput:  # it names a key of a plain object, or none of a keyed one
            self.give_up(client)
            return
        self.tell("  asks", client.request.id, reply.code)
        if reply.code == Code.REFUSED:
            assert reply.in_use == sum(int(lease["permits"]) for lease in self.leases(reply.object).values())
        if reply.granted and client.is_parked:
            self.schedule(client)
        elif reply.granted:
            client.tokens = dict(zip((keys.id for keys in client.request.spec.objects), reply.tokens, strict=True))
            for (ref, token), left_ms in zip(client.tokens.items(), reply.left_ms, strict=True):
                self.note_promise(ref, client.request.holder, token, left_ms)
            self.waiting.remove(client)
            self.working.append(client)
        elif mode == "try" or reply.code not in {Code.QUEUED, Code.PROBING, Code.ABSENT}:
            self.give_up(client)
        self.check_keys()

    def schedule(self, parked):
        """The pod of a parked request gets a node. Its own request comes later, and takes the grant over."""
        spec = parked.request.spec
        request = f"r-{parked.owner.pod}"
        own = AcquireRequest(spec.objects, spec.permits, spec.holder, parked.owner, endless=True, request=request)
        self.waiting.remove(parked)
        self.clients[own.request] = client = Client(Request(self.bench, own), parked.owner)
        self.waiting.append(client)

    def pauses(self):
        held = [ref for client in self.working for ref in client.tokens]
        ref = self.random.choice([self.draw_target(), *held])
        self.tell("pause", ref, duration := self.random.choice(["15s", None, None]))
        with suppress(NotFound, InvalidInput):
            self.handle(ref).pause(duration)

    def resumes(self):
        self.resume(self.draw_target())

    def resume(self, ref):
        self.tell("resume", ref)
        with suppress(NotFound):
            self.handle(ref).resume()

    def deletes(self):
        """Delete an object or a key. The holders of missing objects then renew, half of them without an end."""
        super().deletes()
        for client in self.working:
            for ref in client.tokens:
                if parent_of(ref) not in self.defined:
                    self.renew(client, ref, self.random.choice([-1, 0]))

    def give_up(self, client):
        self.tell("  gives up", client.request.id)
        self.waiting.remove(client)
        client.request.cancel()
        client.tokens = dict.fromkeys(keys.id for keys in client.request.spec.objects)
        self.check_keys()

    def gives_up(self):
        if self.waiting:
            self.give_up(self.random.choice(self.waiting))

    def leaves(self):
        if self.working:
            self.working.remove(client := self.random.choice(self.working))
            self.tell("leaves", client.request.id)
            for ref, token in client.tokens.items():
                self.promises.pop((ref, client.request.holder), None)
                self.use(
                    ref, "permit_release", f"end-{client.request.id}", client.request.holder, token, "released", ""
                )

    def renews(self):
        if self.working:
            client = self.random.choice(self.working)
            for ref in client.tokens:
                self.renew(client, ref, self.random.choice([-1, 0, 0, 3 * TTL]))

    def renew(self, client, ref, ttl_ms):
        holder, token = client.request.holder, client.tokens[ref]
        self.tell("renews", client.request.id, ref, ttl_ms)
        with suppress(InvalidInput):  # the object has been replaced by a keyed one, or by a plain one
            code, _, _, left_ms, *_ = self.bench.fcall("permit_renew", keys_of(ref).meta, holder, token, ttl_ms)
            if code == Code.RENEWED:
                self.note_promise(ref, holder, token, left_ms)
                if left_ms == -1 and keys_of(ref).key and parent_of(ref) in self.deleted:
                    self.endless_orphans.add(ref)
        self.check_keys()

    def use(self, ref, function, *args):
        try:
            self.bench.fcall(function, keys_of(ref).meta, *args)
        except InvalidInput:  # the object has been replaced by a keyed one, or by a plain one
            self.tell("  refused")
        self.check_keys()

    def time_passes(self):
        self.tell("time passes", ms := self.random.choice([1_000, 6_000, 24_000]))
        self.bench.clock.advance(ms)
        for client in self.working:
            for ref in client.tokens:
                if self.random.random() < 0.7:
                    self.renew(client, ref, self.random.choice([-1, -1, -1, 0]))
        for client in list(self.waiting):
            if client.is_parked:
                self.bench.fcall("permit_heartbeat", client.request.spec.key, client.request.id)
                self.check_keys()
            self.asks(client)

    def check(self):
        """Let the waiters with a message ask again. Now and then they are slow, so that the next step comes first."""
        self.bench.clock.advance(1)
        self.check_keys()
        while self.random.random() < 0.8:
            woken = [client for client in self.waiting if client.request.messages()]
            if not woken:
                break
            for client in woken:
                self.asks(client)

    def leases(self, ref):
        """Return the hashes of an object's unexpired leases, by the names under which the object lists them."""
        meta, now = keys_of(ref).meta, self.bench.clock.now_ms()
        names = self.client.zrangebyscore(f"{meta}:leases", f"({now}", "+inf")
        return {name: self.client.hgetall(f"{meta}:lease:{name}") for name in names}

    def check_keys(self):
        self.check_ttls()
        self.check_promises()
        for parent in self.defined:
            for ref in self.refs_of(parent):
                if ref == parent or self.is_current(ref):
                    leases = self.leases(ref)
                    self.check_counts(ref, leases)
                    self.check_grants(ref, leases)
                    if ref != parent and leases:
                        self.check_listed(ref, until_ms=self.bench.clock.now_ms(), is_busy=True)

    def check_promises(self):
        now = self.bench.clock.now_ms()
        for ref, (_, recreation_limit) in self.deleted.items():
            # The guarantee holds "if you delete a lock's custom resource and recreate it within a minute".
            if now >= recreation_limit:
                self.forget_promises(ref)
        for (ref, holder), (token, end) in self.promises.items():
            if end > now:
                meta = keys_of(ref).meta
                assert self.client.hget(f"{meta}:lease:{holder}", "token") == token, f"{holder} has lost {ref}"
                assert (self.client.zscore(f"{meta}:leases", holder) or 0) >= end, f"{holder} would lose {ref} early"
                if parent_of(ref) in self.defined:
                    for part in (meta, f"{meta}:leases", f"{meta}:lease:{holder}"):
                        left_ms = self.client.pttl(part)
                        assert left_ms == -1 or now + left_ms >= end - 1, f"{part} would expire before its lease"

    def check_counts(self, ref, leases):
        meta = keys_of(ref).meta
        weights = {name: int(weight) for name, weight in self.client.hgetall(f"{meta}:weights").items()}
        extra = int(self.client.hget(meta, "extra") or 0)
        assert extra == sum(weights.values()) - len(weights), f"{ref} counts other permits than its leases have"
        assert weights.keys() <= set(self.client.zrange(f"{meta}:leases", 0, -1)), f"{ref} has a weight without a lease"
        for name, lease in leases.items():
            assert int(lease["permits"]) == weights.get(name, 1), f"{ref} counts other permits than {name} has"
        slots = Counter(slot for lease in leases.values() for slot in lease.get("slots", "").split())
        assert max(slots.values(), default=1) == 1, f"a slot of {ref} has two holders"

    def check_grants(self, ref, leases):
        """Each new grant has a lease of its own and fits, and is for a request that still waits for one."""
        events = [event for _, event in self.client.xrevrange(keys_of(ref).events, count=30)]
        granted = {event["token"] for event in events if event["type"] == "granted"}
        returned = {event["token"] for event in events if event["type"] == "returned"}
        new_tokens = {token for token in granted - returned if (ref, token) not in self.seen_grants}
        self.seen_grants |= {(ref, token) for token in new_tokens}
        assert new_tokens <= {lease["token"] for lease in leases.values()}, f"{ref} has granted one lease twice"
        if new_tokens:
            in_use = sum(int(lease["permits"]) for lease in leases.values())
            assert in_use <= self.defined[parent_of(ref)].spec.permits, f"{ref} has granted too many permits"
        by_request = Counter(lease["request"] for lease in leases.values() if lease["request"])
        assert max(by_request.values(), default=1) == 1, f"a request has two leases of {ref}"
        for lease in leases.values():
            if lease["token"] in new_tokens and lease["request"]:
                tokens = self.clients[lease["request"]].tokens
                assert not tokens or tokens[ref] == int(lease["token"]), f"{ref} has granted a request that had ended"

    def ends(self):
        self.restore_all()
        while self.waiting:
            self.gives_up()
        while self.working:
            self.leaves()
        self.bench.clock.advance(2 * TTL)
        for parent, definition in self.defined.items():
            refs = self.refs_of(parent)
            self.resume(parent)
            for ref in refs[1:] if definition.spec.keyed else refs[:1]:
                self.check_all_free(ref, definition.spec.permits)
        for parent in self.objects:
            self.delete(parent)
        assert [key for key in keys_without_ttl(self.client) if not self.may_last(key)] == []

    def check_all_free(self, ref, permits):
        for holder in self.leases(ref):  # without an expiry, and of a pod that has not started or was restored
            self.promises.pop((ref, holder), None)
            self.use(ref, "permit_release", f"end-{holder}", holder, "", "reclaimed", "")
        self.resume(ref)
        self.tell("takes all of", ref)
        owner = Owner("", "", "")
        request = Request(self.bench, AcquireRequest((keys_of(ref),), (permits,), "last", owner, ttl_ms=TTL))
        self.clients[request.id] = Client(request, owner)
        assert request.attempt().granted, f"{ref} has lost permits"


@pytest.mark.parametrize("seed", seeds(30))
@pytest.mark.extended
def test_permits_stay_right_through_all_lifecycles(fake, seed):
    run = Run(fake, seed)
    steps = {run.comes: 10, run.tries: 2, run.renews: 4, run.leaves: 4, run.gives_up: 2, run.time_passes: 2}
    run.play(steps | {run.pauses: 2, run.resumes: 1}, length=50)
