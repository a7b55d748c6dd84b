"""What the models of lifecycles share: objects that are defined, reset, deleted, replaced, lost and restored at random.

The checks read only Redis keys. Reading an object through its function would bring it up to date, and so hide faults.
"""

import math
import os
import random
from dataclasses import dataclass
from functools import cache, partial
from typing import TYPE_CHECKING

from konductor_core import InvalidInput, NotFound
from konductor_core.controller.objects.projection import project
from konductor_core.controller.objects.recovered_state import recover, recover_keyed
from konductor_core.flows.maintenance.restore import restore
from konductor_core.flows.reading.snapshots import read_keys
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.identity import Kind
from tests.lua.bench import NAMESPACE
from tests.lua.machine import DEEP
from tests.lua.stored_keys import StoredKeys

if TYPE_CHECKING:
    from konductor_core.models import Spec

KEYS = ("k1", "k2")
SHORT_KEY_TTL_MS = 10_000
LONG_KEY_TTL_MS = 3_600_000  # longer than an episode
LONGEST_RESTORE_MS = 20_000  # "If Redis loses its data, the controller restores it within seconds."


def seeds(count):
    """Return the seeds of a model's episodes. `LIFECYCLE_SEEDS=1000-3000` chooses others."""
    if chosen := os.environ.get("LIFECYCLE_SEEDS"):
        return range(*map(int, chosen.split("-")))
    return range(50 * count if DEEP else count)


@cache
def keys_of(ref):
    kind, *names = ref.split("/")
    return ObjectKeys(NAMESPACE, Kind.parse(kind), *names)


@cache
def parent_of(ref):
    return keys_of(ref).parent.id


@dataclass
class Definition:
    spec: Spec
    owner: str


class Lifecycles:
    """One episode. A subclass has the `objects`, `draw_spec(ref, like)`, `check()`, and the steps of the clients."""

    objects = ()

    def __init__(self, bench, seed):
        self.bench, self.client, self.random = bench, bench.client, random.Random(seed)
        self.stored = StoredKeys(bench)
        self.defined = {}
        """The definition of each object that exists, or that is lost and will be restored."""
        self.specs = {}
        """The last spec of each object, also after its deletion."""
        self.restores = {}
        """By lost object, the calls that are left of its restore."""
        self.past_restores = []
        """The calls that have restored an object since the last loss."""
        self.lost_at = 0
        self.resource_count = 0
        self.story = []

    @property
    def now(self):
        return self.bench.clock.now_ms()

    def play(self, weights, length):
        """Take random steps, and then the step `ends`. A failure prints what has happened."""
        weights |= {self.defines: 2, self.replaces: 1, self.resets: 1, self.deletes: 1.5, self.loses_data: 1.5}
        weights |= {self.restores_again: 2}
        # Each episode favours other steps, so that some have three pauses in a row, and others three losses of data.
        weights = {step: weight * self.random.choice([0.3, 1, 1, 3]) for step, weight in weights.items()}
        try:
            for step in [*self.random.choices(list(weights), list(weights.values()), k=length), self.ends]:
                self.repair()
                step()
                self.check()
        except Exception:
            print("\n".join(self.story))  # noqa: T201 - pytest shows it
            raise

    def repair(self):
        """Often take a step of a restore, or create a missing object. Most calls should find their objects."""
        if self.random.random() < 0.5 and self.restores:
            self.restores_one()
            self.check()
        for ref in self.objects:
            if ref not in self.defined and self.random.random() < 0.35:
                self.create(ref)
                self.check()

    def advance(self, ms):
        if self.now + ms > self.lost_at + LONGEST_RESTORE_MS:
            self.restore_all()
        self.tell("time passes", ms)
        self.bench.clock.advance(ms)

    def tell(self, *words):
        self.story.append(" ".join(map(str, words)))

    def handle(self, ref):
        keys = keys_of(ref)
        return getattr(self.bench.k, keys.kind.key)(keys.name, key=keys.key or None)

    def refs_of(self, parent):
        return [parent, *(f"{parent}/{key}" for key in KEYS)]

    def draw_ref(self, parent):
        """Return what a client names: a key of a keyed object, a plain object itself, and either of a missing one."""
        if parent not in self.defined:
            return self.random.choice(self.refs_of(parent))
        return f"{parent}/{self.random.choice(KEYS)}" if self.defined[parent].spec.keyed else parent

    def draw_target(self):
        """Return an object or, less often, one of its keys."""
        parent = self.random.choice(self.objects)
        return self.draw_ref(parent) if parent in self.defined and self.random.random() < 0.3 else parent

    def note_end(self, ref):
        """Note that the epoch of an object with its keys, or of one key, has ended."""

    def note_reset(self, ref):
        """Note that an object or a key was reset."""

    def note_deletion(self, ref):
        """Note that an object or a key is about to be deleted."""

    def note_loss(self):
        """Note that Redis is about to lose all data."""

    def note_restore(self, ref):
        """Note that an object or a key has just been restored."""

    def shorten(self, ref, status):
        """Leave entries out of the status of an object, as if it had no room for them."""

    def may_last(self, _redis_key):
        """Return whether a guarantee lets this Redis key of a deleted object stay without a TTL."""
        return False

    def define(self, ref, spec, owner):
        self.tell("define", ref, owner, spec)
        self.handle(ref).define_spec(spec, owner=owner)
        self.defined[ref] = Definition(spec, owner)
        self.specs[ref] = spec

    def new_resource(self):
        self.resource_count += 1
        return f"cr/{self.resource_count}"

    def draw_successor(self, ref):
        """Return the spec for a new object: mostly the last one of that name, or one like it."""
        former = self.specs.get(ref)
        if former and self.random.random() < 0.5:
            return former
        return self.draw_spec(ref, self.random.choice([former, None]))

    def create(self, ref):
        self.define(ref, self.draw_successor(ref), "cli" if self.random.random() < 0.2 else self.new_resource())

    def defines(self):
        ref = self.random.choice(self.objects)
        if ref not in self.defined:
            self.create(ref)
        elif ref not in self.restores:
            self.define(ref, self.draw_spec(ref, self.defined[ref].spec), self.defined[ref].owner)

    def replaces(self):
        """Another custom resource takes the place of one whose deletion the controller has not seen."""
        ref = self.random.choice(self.objects)
        if ref in self.defined and ref not in self.restores and self.defined[ref].owner != "cli":
            self.note_end(ref)
            self.define(ref, self.draw_successor(ref), self.new_resource())

    def resets(self):
        self.tell("reset", ref := self.draw_target())
        try:
            self.handle(ref).reset()
        except NotFound:
            return
        self.note_reset(ref)
        self.note_end(ref)

    def deletes(self):
        self.delete(self.draw_target())

    def delete(self, ref):
        if parent_of(ref) not in self.defined:
            return
        if parent_of(ref) in self.restores:
            self.restore_all()  # the controller deletes only an object that it finds in Redis
        self.tell("delete", ref)
        self.note_deletion(ref)
        self.handle(ref).delete(self.defined[parent_of(ref)].owner)
        self.note_end(ref)
        self.defined.pop(ref, None)

    def loses_data(self):
        """Redis loses all. The statuses are read just before, so whatever that read has healed is lost too."""
        if self.restores:
            return
        self.tell("lose data")
        statuses = {ref: self.read_status(ref) for ref in self.defined}
        self.note_loss()
        for ref, status in statuses.items():
            self.shorten(ref, status)
            self.restores[ref] = self.plan_restore(ref, status)
        self.client.flushall()
        self.past_restores = []
        self.lost_at = self.now

    def read_status(self, ref):
        """Return the status that the controller would give the custom resource."""
        listing = read_keys(keys_of(ref), busiest=10, latest=10, items=100)
        keys = self.bench.k.driver.run(listing) if self.specs[ref].keyed else None
        return project(self.handle(ref).status(), {}, 1, keys=keys)

    def plan_restore(self, ref, status):
        """Return the flows with which the controller restores an object: its keys first."""
        spec, owner = self.defined[ref].spec, self.defined[ref].owner
        flows = []
        for row in reversed(status.get("keys", [])):
            keys = keys_of(f"{ref}/{row['key']}")
            holds = [hold for hold in status.get("holds", []) if hold["lock"] == keys.id]
            state, _ = recover(row | {"holds": holds}, spec)
            flows.append(partial(restore, keys, spec, {}, owner, state, within=status["epoch"]))
        state, _ = (recover_keyed if spec.keyed else recover)(status, spec)
        return [*flows, partial(restore, keys_of(ref), spec, {}, owner, state)]

    def restores_one(self):
        parent = self.random.choice(sorted(self.restores))
        flow = self.restores[parent].pop(0)
        self.tell("restore", ref := flow.args[0].id)
        assert self.bench.k.driver.run(flow()), f"{ref} was not restored"
        if not self.restores[parent]:
            del self.restores[parent]
        self.past_restores.append(flow)
        self.note_restore(ref)

    def restores_again(self):
        """A restore whose reply was lost is sent again. It brings back nothing that has ended meanwhile."""
        if self.past_restores and self.now < self.lost_at + LONGEST_RESTORE_MS:
            flow = self.random.choice(self.past_restores)
            keys = flow.args[0]
            self.tell("restore again", keys.id)
            try:
                assert not self.bench.k.driver.run(flow()), f"{keys.id} was restored twice"
            except InvalidInput:
                has_plain_successor = keys.key and not self.specs[keys.parent.id].keyed
                if not has_plain_successor:
                    raise

    def restore_all(self):
        while self.restores:
            self.restores_one()
            self.check()

    def is_current(self, ref):
        """Return whether an object or key exists. A key's parent must not have ended the epoch that the key is from."""
        keys = keys_of(ref)
        fields = self.stored.hash(keys.meta)
        if not keys.key or keys.parent.id in self.restores:
            return "epoch" in fields
        parent = self.stored.hash(keys.parent.meta)
        if "epoch" not in parent or "keyed" not in parent or "keyed" not in fields:
            return False
        return int(fields["keyed"].partition(".")[0]) >= int(parent.get("former", parent["epoch"]))

    def check_listed(self, ref, *, is_busy):
        keys = keys_of(ref)
        assert self.stored.scores(f"{keys.parent.meta}:keys").get(keys.key, 0) >= self.now, f"{ref} is not listed"
        assert not is_busy or keys.key in self.stored.scores(f"{keys.parent.meta}:busy"), f"{ref} is not listed as busy"

    def check_ttls(self):
        """All that is left of a deleted object expires, and nothing that makes up an existing one does."""
        for parent in self.objects:
            meta = keys_of(parent).meta
            if parent not in self.defined:
                lasting = [key for key in self.stored.without_ttl(meta) if not self.may_last(key)]
                assert not lasting, f"{parent} is deleted, and has left {lasting} without a TTL"
            elif parent not in self.restores:
                assert self.stored.end(meta) == math.inf, f"{parent} exists, and would expire"
