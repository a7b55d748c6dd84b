"""What must be true of semaphores and mutexes after each call, through resets, deletions, recreations and restores.

Each feature has an exact model of its own. This one does not predict who gets a grant. It notes what clients were told,
which pauses were begun and which work is the newest, and compares that with the keys in Redis:

- A lease lasts as long as its members were told, with its token, permits and slots. One that has ended stays ended.
- A new grant fits the permits, the cap, the pauses and `onConflict`, and has a higher token.
- A restore or the recreation of a custom resource changes none of that, and a restored window is full.
- A key has no TTL while its spec keeps keys. Otherwise it has one, unless it is held or paused.
- The counts equal the leases, every held key is listed, and a deleted object has left no Redis key without a TTL.

A `ref` names an object or one of its keys, as in `semaphore/a/k1`. Quotations are from docs/guarantees.md, or
from the page that they name.
"""

import math
from collections import Counter, defaultdict
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from konductor_core.storage import keys as layout
from konductor_core.values.durations import HOUR
from konductor_core.values.guests import split_guest
from tests.lua.bench import NAMESPACE, Request
from tests.lua.lifecycles import SHORT_KEY_TTL_MS, Lifecycles, keys_of, parent_of

if TYPE_CHECKING:
    from konductor_core.values.process import Owner

TTL_MS = 30_000
RECREATION_LIMIT_MS = 60_000
RESTORED_FIELDS = ("token", "permits", "slots", "since", "ttl", "hold")
"""The fields of a lease's hash that a restore must bring back as they were."""
CONTROLLER = "controller"
"""Stands for a member in the promise that a hold lasts between its pods."""


@dataclass(eq=False)
class Client:
    """One acquire. It has `tokens` once it knows of its grant, and None in place of each if it has given up."""

    request: Request
    owner: Owner
    wanted: dict
    """The permits by ref."""
    options: dict = field(default_factory=dict)
    """Further arguments of its `AcquireRequest`."""
    tokens: dict = field(default_factory=dict)
    is_parked: bool = False
    is_queued: bool = False
    """True if it has a place in a queue, and none of its objects was created or deleted since it last asked."""
    asked_at: int = 0

    @property
    def time_ms(self):
        """The age by which `onConflict` compares it."""
        return self.request.spec.job.time_ms


@dataclass
class Lease:
    """What is known of one grant."""

    entry: str
    """The name under which the object lists it: the holder, or at a rate limit `<holder>#<request>`."""
    since: int
    slots: str
    promises: dict = field(default_factory=dict)
    """By `Client` or CONTROLLER, the end that it was told last. A member that has left has no entry."""
    is_due: bool = False
    """True once it has lasted for `maxHold`."""
    was_stopped: bool = False
    """True once Replace has asked its holder to stop."""
    has_ended: bool = False
    is_bound: bool = False
    """True once a member has bound it to its pod."""


@dataclass
class State:
    """What is known of one object or key."""

    leases: dict = field(default_factory=dict)
    """By token."""
    pauses: dict = field(default_factory=dict)
    """The ends of its pauses by slot, and under "" that of its own."""
    holds: dict = field(default_factory=dict)
    """By holder, the token of each hold that has begun and whose Job or barrier has not ended."""
    newest_ms: int = 0
    """The time of the newest request that is known to have competed under KeepNewest or Replace."""
    stopped_token: str = ""
    """The token of the lease that Replace has asked to stop, while the mutex has Replace."""
    askers: set = field(default_factory=set)
    """The clients that have asked for it since it was last reset."""
    closed_until: int = 0
    """It must grant nothing before, because a restore has not brought back leases that last until then."""
    full_window: tuple = (0, 0)
    """Until when how many permits must be in use, because the object is a restored rate limit."""
    last_token: int = 0
    event_count: int = 0


def namespace_of(holder):
    return split_guest(holder)[0]


def end_of_pause(stored):
    return float(stored.partition(" ")[0])


class PermitModel(Lifecycles):
    def __init__(self, bench, seed):
        super().__init__(bench, seed)
        self.clients = {}
        """By the ID of the request."""
        self.states = defaultdict(State)
        self.recreation_limits = {}
        """By deleted custom resource, the moment until which a successor takes over the leases of programs."""
        self.endless_orphans = set()
        """The keys at which a lease was renewed without an end while their resource was deleted."""
        self.with_expiring_keys = set()
        """The objects whose unused keys may expire within the episode."""
        self.lost_leases = {}
        """By ref that is still to be restored, the hashes of the leases that must come back, by holder."""

    # ---- specs

    def permits_of(self, ref):
        spec = self.specs[parent_of(ref)]
        if ref.startswith("mutex/"):
            return 1
        return next((override.permits for override in spec.overrides if override.key == keys_of(ref).key), spec.permits)

    def setting(self, ref, name):
        """Return a field of the last spec of an object, or None if its kind lacks the field or it never had a spec."""
        return getattr(self.specs.get(parent_of(ref)), name, None)

    def share_of(self, ref):
        """Return the most permits that one namespace may use."""
        return min(self.permits_of(ref), self.setting(ref, "max_per_namespace") or math.inf)

    def prefers_newest(self, ref):
        return self.setting(ref, "on_conflict") in {"KeepNewest", "Replace"}

    def is_parent(self, ref):
        return self.setting(ref, "keyed") and not keys_of(ref).key

    def is_in_place(self, ref):
        return parent_of(ref) in self.defined and parent_of(ref) not in self.restores

    def pause_end(self, ref):
        return max(self.states[name].pauses.get("", 0) for name in (ref, parent_of(ref)))

    # ---- what begins and ends

    def with_keys(self, ref):
        return [ref] if keys_of(ref).key else self.refs_of(ref)

    def end_lease(self, lease):
        lease.has_ended = True
        lease.promises.clear()

    def forget(self, ref, *, keeps_bound=False):
        """Expect nothing of an object and its keys any more, except higher tokens, and that no hold begins again."""
        for name in self.with_keys(ref):
            state = self.states[name]
            for lease in state.leases.values():
                endless = {member: end for member, end in lease.promises.items() if end == math.inf}
                lease.promises = endless if keeps_bound and lease.is_bound else {}
            state.pauses, state.newest_ms, state.closed_until, state.full_window = {}, 0, 0, (0, 0)
            state.stopped_token = ""

    def note_reset(self, ref):
        # "koncli's `reset` and `delete` take the lock from all holders immediately."
        self.forget(ref)
        for name in self.with_keys(ref):
            for lease in self.states[name].leases.values():
                self.end_lease(lease)
            if self.setting(name, "on_conflict"):
                self.states[name].holds.clear()  # a superseded hold competes again

    def note_deletion(self, ref):
        if self.defined[parent_of(ref)].owner == "cli" or keys_of(ref).key:
            self.note_reset(ref)
            return
        self.recreation_limits[ref] = self.now + RECREATION_LIMIT_MS
        self.with_expiring_keys.add(ref)
        # expiry.md has this exception: "The holder is a program with `ttl: 0`, and the resource is keyed."
        for key in self.refs_of(ref)[1:]:
            ends = self.stored.scores(f"{keys_of(key).meta}:leases")
            for lease in self.states[key].leases.values():
                if ends.get(lease.entry) == math.inf and not lease.is_bound:
                    lease.promises.clear()

    def define(self, ref, spec, owner):
        if abs(self.recreation_limits.get(ref, 0) - self.now) <= 1:
            self.bench.clock.advance(3)  # in that very millisecond, either outcome is right
            self.check_keys()
        is_late = self.recreation_limits.pop(ref, math.inf) <= self.now
        former = self.specs.get(ref, spec)
        super().define(ref, spec, owner)
        is_window, was_window = getattr(spec, "window_ms", None), getattr(former, "window_ms", None)
        if (spec.keyed, is_window) != (former.keyed, was_window):
            # The successor is another kind of lock. Nothing says whether a pause lasts then.
            self.forget(ref)
            self.accept_pauses(ref)
        elif is_late:
            self.accept_pauses(ref)  # a pod's lease may have kept some of them
        if spec.keyed and spec.key_ttl_ms == SHORT_KEY_TTL_MS:
            self.with_expiring_keys.add(ref)
        for name in self.refs_of(ref):
            self.note_spec(name, spec)
        self.endless_orphans -= {key for key in self.refs_of(ref)[1:] if self.is_current(key)}

    def accept_pauses(self, ref):
        for name in self.refs_of(ref):
            self.states[name].pauses = self.stored_pauses(name) if self.is_current(name) else {}

    def note_spec(self, ref, spec):
        """Forget what a new spec has no place for."""
        state = self.states[ref]
        if bool(keys_of(ref).key) != spec.keyed:  # no client can name it any more
            for lease in state.leases.values():
                lease.promises.clear()
        state.pauses = {slot: end for slot, end in state.pauses.items() if slot in {"", *getattr(spec, "slots", ())}}
        if not self.prefers_newest(ref):
            state.newest_ms = 0
        if self.setting(ref, "on_conflict") != "Replace":
            state.stopped_token = ""

    def may_last(self, redis_key):
        # design.md: "A deleted resource can leave data without a TTL" if "a holder renews the lock of a key without an
        # expiry".
        for keys in map(keys_of, self.endless_orphans):
            lists = {f"{keys.parent.meta}:{name}" for name in ("keys", "busy", "ends")}
            if redis_key.startswith(keys.meta) or redis_key in lists:
                return True
        return False

    # ---- restores

    def note_loss(self):
        self.check_keys()  # reading the statuses may have granted to waiters
        self.recreation_limits, self.endless_orphans = {}, set()
        for parent in self.objects:
            if parent not in self.defined:
                self.forget(parent)
            for ref in self.refs_of(parent):
                state = self.states[ref]
                state.event_count, state.closed_until, state.full_window = 0, 0, (0, 0)
                if parent not in self.defined:
                    state.holds.clear()  # no status has their records
                elif self.is_current(ref):
                    self.lost_leases[ref] = self.leases(ref)

    def shorten(self, ref, status):
        """Now and then, leave a key or a holder with slots out of a status. Its leases must still get no rival."""
        if self.random.random() > 0.3:
            return
        if status.get("keys"):
            key = f"{ref}/{status['keys'].pop(self.random.randrange(len(status['keys'])))['key']}"
            self.tell("  the status lacks", key)
            ends = [end for lease in self.states[key].leases.values() for end in lease.promises.values()]
            self.forget(key)
            del self.lost_leases[key]
            # data-loss.md: The resource "grants no lock until the longest TTL of its holders has passed."
            self.states[key].closed_until = max([end for end in ends if end < math.inf], default=0)
        elif self.setting(ref, "slots") and status.get("holders"):
            holder = status["holders"].pop()
            self.tell("  the status lacks", holder["holder"])
            state = self.states[ref]
            state.leases[str(holder["token"])].promises.clear()
            self.lost_leases[ref] = {
                name: lease for name, lease in self.lost_leases[ref].items() if lease["token"] != str(holder["token"])
            }
            state.closed_until = math.inf  # until the restore

    def note_restore(self, ref):
        state, lost_leases = self.states[ref], self.lost_leases.pop(ref)
        if state.closed_until == math.inf:
            # data-loss.md: "With slots and missing holders, Konductor grants no slot for one TTL."
            state.closed_until, state.pauses[""] = 0, self.stored_pauses(ref).get("", 0)
            assert state.pauses[""] >= self.now + TTL_MS, f"{ref} may grant a slot whose holder is not known"
        if window_ms := self.setting(ref, "window_ms"):
            for lease in state.leases.values():
                lease.promises.clear()
            if not self.is_parent(ref):
                # "If Redis loses its data, Konductor treats the current window as used up."
                state.full_window = self.now + window_ms, self.permits_of(ref)
            return
        leases = self.leases(ref)
        for holder, before in lost_leases.items():
            promises = state.leases[before["token"]].promises
            after = leases.get(holder, {})
            if not promises and after.get("token") != before["token"]:
                continue  # nobody has confirmed it, or its members have left
            # "Each holder that a lock's status lists gets the lock back, with the same fencing token and a full TTL."
            for name in (*RESTORED_FIELDS, "overdue") if self.setting(ref, "max_hold_ms") else RESTORED_FIELDS:
                assert after.get(name) == before.get(name), f"the restore has changed `{name}` of {holder} at {ref}"
            ttl_ms = int(before["ttl"]) or math.inf
            for member, end in promises.items():
                if end > self.lost_at:
                    promises[member] = self.now + (TTL_MS if member == CONTROLLER else ttl_ms)

    # ---- what Redis has

    def leases(self, ref):
        """Return the hashes of an object's unexpired leases, by the names under which the object lists them."""
        meta = keys_of(ref).meta
        ends = self.stored.scores(f"{meta}:leases")
        return {name: self.stored.hash(f"{meta}:lease:{name}") for name, end in ends.items() if end > self.now}

    def stored_pauses(self, ref):
        fields = self.stored.hash(keys_of(ref).meta)
        lines = [f" {fields['paused']}"] if fields.get("paused") else []
        lines += fields.get("slotpauses", "").splitlines()
        pauses = {slot: end_of_pause(pause) for slot, _, pause in (line.partition(" ") for line in lines)}
        return {slot: end for slot, end in pauses.items() if end > self.now}

    def new_events(self, ref):
        state, stream = self.states[ref], keys_of(ref).events
        known_count, state.event_count = state.event_count, self.stored.length(stream)
        if state.event_count <= known_count:
            return []
        return [event for _, event in reversed(self.client.xrevrange(stream, count=state.event_count - known_count))]

    # ---- checks

    def check_keys(self):
        self.check_ttls()
        for parent, limit in self.recreation_limits.items():
            # For a program, the guarantee "holds if you recreate it within a minute". No episode lasts for the day
            # that a bound lease gets.
            if self.now >= limit:
                self.forget(parent, keeps_bound=True)
        for parent in self.objects:
            for ref in self.refs_of(parent):
                events = self.new_events(ref)
                self.note_time(ref)
                if self.is_current(ref):
                    self.check_object(ref, events)
                else:
                    assert "granted" not in [event["type"] for event in events], f"{ref} is missing, and has granted"
                if ref not in self.lost_leases:
                    self.check_promises(ref)
                if self.is_in_place(ref):
                    self.check_pauses(ref)

    def note_time(self, ref):
        state = self.states[ref]
        may_expire = keys_of(ref).key and parent_of(ref) in self.with_expiring_keys and ref not in self.lost_leases
        if may_expire and not self.stored.end(keys_of(ref).meta):
            state.newest_ms = 0  # "An unused key loses its state when it expires."
        max_hold_ms = self.setting(ref, "max_hold_ms") or math.inf
        if parent_of(ref) in self.recreation_limits and keys_of(ref).key:
            # A key copies the spec when it is used. After the deletion, it keeps the copy that it has.
            max_hold_ms = float(self.stored.hash(keys_of(ref).meta).get("maxhold", math.inf))
        for token, lease in state.leases.items():
            if lease.since + max_hold_ms <= self.now:
                lease.is_due = True
                # A hold queues again if "Konductor has released the lock because of `maxHold`".
                if state.holds.get(lease.entry) == token:
                    del state.holds[lease.entry]
                lease.promises.pop(CONTROLLER, None)

    def check_object(self, ref, events):
        leases = self.leases(ref)
        self.check_counts(ref, leases)
        self.check_grants(ref, leases, events)
        self.check_stops(ref, events)
        for entry, fields in leases.items():
            if entry == "before the loss":
                continue
            lease = self.states[ref].leases.get(fields["token"])
            assert lease, f"{entry} has {ref} without a grant"
            assert not lease.has_ended, f"the lease of {entry} at {ref} has outlasted its end"
            assert (int(fields["since"]), fields.get("slots", "")) == (lease.since, lease.slots), f"{entry} has changed"
            assert lease.is_due or "overdue" not in fields, f"{entry} is overdue at {ref} before its `maxHold`"
            assert int(fields["token"]) <= int(self.stored.hash(keys_of(ref).meta)["token"]), f"{ref} forgets a token"
        if keys_of(ref).key and (leases or self.stored_pauses(ref)):
            self.check_listed(ref, is_busy=True)
        if keys_of(ref).key and self.is_in_place(ref):
            self.check_key_ttl(ref)

    def check_key_ttl(self, ref):
        keys = keys_of(ref)
        is_lasting = keys.key in self.stored.scores(f"{keys.parent.meta}:lasting")
        assert is_lasting == self.setting(ref, "keeps_keys"), f"{ref} is wrongly listed as lasting, or not"
        has_ttl = self.stored.end(keys.meta) < math.inf
        if is_lasting:
            assert not has_ttl, f"{ref} would expire"
        elif keys.key not in self.stored.scores(f"{keys.parent.meta}:busy"):
            assert has_ttl, f"{ref} is idle, and would never expire"

    def check_promises(self, ref):
        meta, state = keys_of(ref).meta, self.states[ref]
        for token, lease in state.leases.items():
            promises = {member: end for member, end in lease.promises.items() if end > self.now}
            if not promises:
                continue
            entry, end = lease.entry, max(promises.values())
            if parent_of(ref) in self.recreation_limits:
                end = min(end, self.now + HOUR)  # the successor removes the expiry of a bound lease again
            fields = self.stored.hash(f"{meta}:lease:{entry}")
            assert fields.get("token") == token, f"{entry} has lost {ref}"
            assert self.stored.scores(f"{meta}:leases").get(entry, 0) >= end, f"{entry} would lose {ref} early"
            if promises.pop(CONTROLLER, None):
                assert "hold" in fields, f"the hold {entry} would end with its pods at {ref}"
                assert f"{ref}\n{entry}" in self.stored.scores(layout.holds(NAMESPACE)), f"no controller renews {entry}"
            assert all(int(fields["permits"]) >= client.wanted[ref] for client in promises), f"{entry} lacks permits"
            if parent_of(ref) in self.defined:
                parts = [meta, f"{meta}:leases", f"{meta}:lease:{entry}"]
                parts += [f"{meta}:weights"] if fields["permits"] != "1" else []
                for part in parts:
                    assert self.stored.end(part) >= end - 1, f"{part} would expire before its lease"
        full_until, permits = state.full_window
        if full_until > self.now:
            assert int(self.leases(ref).get("before the loss", {}).get("permits", 0)) == permits, f"{ref} is not full"

    def check_pauses(self, ref):
        pauses = {slot: end for slot, end in self.states[ref].pauses.items() if end > self.now}
        assert pauses == (self.stored_pauses(ref) if self.is_current(ref) else {}), f"{ref} has other pauses"

    def check_counts(self, ref, leases):
        meta = keys_of(ref).meta
        weights = {name: int(weight) for name, weight in self.stored.hash(f"{meta}:weights").items()}
        extra = int(self.stored.hash(meta).get("extra", 0))
        assert extra == sum(weights.values()) - len(weights), f"{ref} counts other permits than its leases have"
        ends = self.stored.scores(f"{meta}:leases")
        assert weights.keys() <= ends.keys(), f"{ref} has a weight without a lease"
        for name, lease in leases.items():
            assert int(lease["permits"]) == weights.get(name, 1), f"{ref} counts other permits than {name} has"
            if self.is_in_place(ref):
                assert self.stored.end(f"{meta}:lease:{name}") == ends[name], f"the hash of {name} has another end"
        slots = Counter(slot for lease in leases.values() for slot in lease.get("slots", "").split())
        assert max(slots.values(), default=1) == 1, f"a slot of {ref} has two holders"
        by_request = Counter(lease["request"] for lease in leases.values() if lease["request"])
        assert max(by_request.values(), default=1) == 1, f"a request has two leases of {ref}"

    def check_grants(self, ref, leases, events):
        """Each new grant has a lease of its own, and a higher token than all before."""
        state = self.states[ref]
        entries = {lease["token"]: entry for entry, lease in leases.items()}
        returned = {event["token"] for event in events if event["type"] == "returned"}
        for token in [event["token"] for event in events if event["type"] == "granted"]:
            assert int(token) > state.last_token, f"the tokens of {ref} do not increase"
            state.last_token = int(token)
            if token not in returned:
                assert token in entries, f"{ref} has granted one lease twice"
                state.leases[token] = Lease(entries[token], self.now, leases[entries[token]].get("slots", ""))
                self.check_room(ref, leases, entries[token])
                self.check_grantee(ref, leases[entries[token]])

    def check_room(self, ref, leases, entry):
        """A new lease fits the permits, its namespace's cap, the slots and the pauses."""
        state, lease = self.states[ref], leases[entry]
        permits = {name: int(other["permits"]) for name, other in leases.items()}
        assert sum(permits.values()) <= self.permits_of(ref), f"{ref} has granted too many permits"
        share = sum(count for name, count in permits.items() if namespace_of(name) == namespace_of(entry))
        assert share <= self.share_of(ref), f"{ref} has granted {entry} more than its cap"
        is_parent_lost = parent_of(ref) in self.restores
        assert state.pauses.get("", 0) <= self.now, f"{ref} has granted during its pause"
        assert is_parent_lost or self.pause_end(ref) <= self.now, f"{ref} has granted during the pause of its parent"
        assert state.closed_until <= self.now, f"{ref} has granted while holders may be at work that it has lost"
        if all_slots := self.setting(ref, "slots"):
            usable_slots = {slot for slot in all_slots if state.pauses.get(slot, 0) <= self.now}
            assert len(usable_slots.intersection(lease["slots"].split())) == permits[entry], f"{entry} has wrong slots"

    def check_grantee(self, ref, lease):
        """A new lease is for a request that still waits for one, and that no newer work has superseded."""
        client = self.clients.get(lease["request"])
        if not client:
            return  # a second request has joined it already
        assert not client.tokens or client.tokens[ref] == int(lease["token"]), f"{ref} has granted an ended request"
        if self.prefers_newest(ref) and "shared" not in client.request.holder:
            state = self.states[ref]
            assert client.time_ms >= state.newest_ms, f"{ref} has granted older work after newer"
            state.newest_ms = client.time_ms

    def check_stops(self, ref, events):
        """Only Replace asks a holder to stop, and not during a pause."""
        if self.is_parent(ref):
            return  # it has copies of its keys' events
        for event in events:
            if event["type"] == "superseded" and event["token"]:
                assert self.setting(ref, "on_conflict") == "Replace", f"{ref} has stopped {event['holder']}"
                assert self.states[ref].pauses.get("", 0) <= self.now, f"{ref} has stopped a holder during its pause"
                lease = self.states[ref].leases[event["token"]]
                lease.promises.pop(CONTROLLER, None)
                lease.was_stopped, self.states[ref].stopped_token = True, event["token"]

    def is_blocked(self, client, ref):
        """Return whether an object lacks what a waiter asks for. The waiter's own timer finds what has ended since."""
        state, meta, permits = self.states[ref], keys_of(ref).meta, client.wanted[ref]
        resumes_at = int(self.stored.hash(keys_of(parent_of(ref)).meta).get("resumes", 0))
        if not self.is_in_place(ref) or bool(keys_of(ref).key) != self.setting(ref, "keyed"):
            return True
        if max(self.pause_end(ref), resumes_at) > client.asked_at:
            return True
        ends = self.stored.scores(f"{meta}:leases") if self.is_current(ref) else {}
        weights = self.stored.hash(f"{meta}:weights")
        used = {name: int(weights.get(name, 1)) for name in ends}
        share = sum(count for name, count in used.items() if namespace_of(name) == namespace_of(client.request.holder))
        if sum(used.values()) + permits > self.permits_of(ref) or share + permits > self.share_of(ref):
            return True
        slots = self.setting(ref, "slots")
        if not slots:
            return False
        taken = {slot for lease in state.leases.values() if lease.entry in ends for slot in lease.slots.split()}
        return permits > sum(slot not in taken and state.pauses.get(slot, 0) <= client.asked_at for slot in slots)

    def check_waiters(self, waiters):
        """Each waiter lacks something, or another waiter competes for it."""
        for client in waiters:
            contested = {ref for rival in waiters if rival is not client for ref in rival.wanted}
            if client.is_queued and contested.isdisjoint(client.wanted):
                is_blocked = any(self.is_blocked(client, ref) for ref in client.wanted)
                assert is_blocked, f"{client.request.id} waits for {client.wanted}, and all of that is free"
