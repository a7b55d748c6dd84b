"""What the models of lifecycles share: objects that are defined, reset, deleted, replaced, lost and restored at random.

The checks read only Redis keys. Reading an object through its function would bring it up to date, and so hide faults.
"""

import os
import random
from dataclasses import dataclass
from functools import partial

from konductor_core import NotFound
from konductor_core.controller.objects.restore import recover, recover_keyed
from konductor_core.flows.maintenance.restore import restore
from konductor_core.flows.reading.snapshots import read_keys
from konductor_core.models import Spec
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.identity import Kind
from tests.lua.bench import NAMESPACE
from tests.lua.machine import DEEP

KEYS = ("k1", "k2")


def seeds(count):
    """Return the seeds of a model's episodes. `LIFECYCLE_SEEDS=1000-3000` chooses others."""
    if chosen := os.environ.get("LIFECYCLE_SEEDS"):
        return range(*map(int, chosen.split("-")))
    return range(50 * count if DEEP else count)


def keys_of(ref):
    kind, *names = ref.split("/")
    return ObjectKeys(NAMESPACE, Kind.parse(kind), *names)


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
        self.defined = {}
        """The definition of each object that exists, or that is lost and will be restored."""
        self.restores = {}
        """By lost object, the calls that are left of its restore."""
        self.resource_count = 0
        self.story = []

    def play(self, weights, length):
        """Take random steps, and then the step `ends`. A failure prints what has happened."""
        weights |= {self.defines: 4, self.replaces: 1.5, self.resets: 1.5, self.deletes: 1.5}
        weights |= {self.loses_data: 0.7, self.restores_one: 4}
        try:
            for step in [*self.random.choices(list(weights), list(weights.values()), k=length), self.ends]:
                step()
                self.check()
        except Exception:
            print("\n".join(self.story))  # noqa: T201 - pytest shows it
            raise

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
        """Note that Redis has lost all data."""

    def may_last(self, _redis_key):
        """Return whether a guarantee lets this Redis key of a deleted object stay without a TTL."""
        return False

    def define(self, ref, spec, owner):
        self.tell("define", ref, owner, spec)
        self.handle(ref).define_spec(spec, owner=owner)
        self.defined[ref] = Definition(spec, owner)

    def new_resource(self):
        self.resource_count += 1
        return f"cr/{self.resource_count}"

    def defines(self):
        ref = self.random.choice(self.objects)
        if ref not in self.defined:
            self.define(ref, self.draw_spec(ref, None), self.random.choice(["cli", self.new_resource()]))
        elif ref not in self.restores:
            self.define(ref, self.draw_spec(ref, self.defined[ref].spec), self.defined[ref].owner)

    def replaces(self):
        """Another custom resource takes the place of one whose deletion the controller has not seen."""
        ref = self.random.choice(self.objects)
        if ref in self.defined and ref not in self.restores and self.defined[ref].owner != "cli":
            like = self.random.choice([None, self.defined[ref].spec])
            self.note_end(ref)
            self.define(ref, self.draw_spec(ref, like), self.new_resource())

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
        if not self.restores:
            self.tell("lose data")
            self.restores = {ref: self.plan_restore(ref) for ref in self.defined}
            self.client.flushall()
            self.note_loss()

    def plan_restore(self, ref):
        """Return the flows with which the controller restores an object: its keys first."""
        spec, owner = self.defined[ref].spec, self.defined[ref].owner
        status, flows = self.handle(ref).status().to_dict(), []
        listed = read_keys(keys_of(ref), busiest=10, latest=10, items=100)
        for row in self.bench.k.driver.run(listed).statuses if spec.keyed else []:
            state, _ = recover(row.to_dict(), spec)
            flows.append(partial(restore, keys_of(f"{ref}/{row.key}"), spec, {}, owner, state, within=status["epoch"]))
        state, _ = (recover_keyed if spec.keyed else recover)(status, spec)
        return [*flows, partial(restore, keys_of(ref), spec, {}, owner, state)]

    def restores_one(self):
        if self.restores:
            ref = self.random.choice(sorted(self.restores))
            flow = self.restores[ref].pop(0)
            self.tell("restore", flow.args[0].id)
            self.bench.k.driver.run(flow())
            if not self.restores[ref]:
                del self.restores[ref]

    def restore_all(self):
        while self.restores:
            self.restores_one()
            self.check()

    def is_current(self, ref):
        """Return whether a key's state counts: its parent has not ended the epoch that the key is from."""
        keys = keys_of(ref)
        if keys.parent.id in self.restores:
            return bool(self.client.hget(keys.meta, "epoch"))
        epoch, former, is_keyed = self.client.hmget(keys.parent.meta, "epoch", "former", "keyed")
        version = self.client.hget(keys.meta, "keyed")
        return bool(epoch and is_keyed and version) and int(version.partition(".")[0]) >= int(former or epoch)

    def check_listed(self, ref, *, until_ms, is_busy):
        keys = keys_of(ref)
        assert (self.client.zscore(f"{keys.parent.meta}:keys", keys.key) or 0) >= until_ms, f"{ref} is not listed"
        assert not is_busy or self.client.zscore(f"{keys.parent.meta}:busy", keys.key), f"{ref} is not listed as busy"

    def check_ttls(self):
        """All that is left of a deleted object expires, and nothing that makes up an existing one does."""
        for parent in self.objects:
            meta = keys_of(parent).meta
            if parent not in self.defined:
                lasting = [key for key in self.client.keys(f"{meta}*") if self.client.pttl(key) == -1]
                lasting = [key for key in lasting if not self.may_last(key)]
                assert not lasting, f"{parent} is deleted, and has left {lasting} without a TTL"
            elif parent not in self.restores:
                assert self.client.pttl(meta) == -1, f"{parent} exists, and would expire"
