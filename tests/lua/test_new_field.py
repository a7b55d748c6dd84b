"""A field that is only declared on its model reaches Redis, keys, status and restore, and takes no fast path."""

from dataclasses import dataclass, field

import fakeredis
import pytest

from konductor_core import Konductor, models
from konductor_core.controller.objects.recovered_state import recover
from konductor_core.flows.maintenance.restore import restore
from konductor_core.flows.protocol.objects import define
from konductor_core.models.base import duration, text
from konductor_core.models.storing import restored
from konductor_core.storage.library import NAME
from konductor_core.values.identity import Kind
from tests.lua.bench import NAMESPACE, Bench
from tools.lua_library import FILES, build


@dataclass(frozen=True, slots=True)
class Spec(models.SemaphoreSpec):
    cool_down_ms: int | None = field(default=None, metadata=duration("A new field of the spec."))


@dataclass(frozen=True, slots=True, kw_only=True)
class Status(models.SemaphoreStatus):
    remark: str = field(default="", metadata=text("A new field of the state.", sparse=True) | restored())


@pytest.fixture
def bench(monkeypatch):
    """The functions as they are built with the new fields. Their general path counts its acquires."""
    monkeypatch.setitem(models.SPECS, Kind.SEMAPHORE, Spec)
    monkeypatch.setitem(models.STATUSES, Kind.SEMAPHORE, Status)
    general = "local function decide(request)\n"
    counting = FILES["permit_acquire"].replace(general, general + "call('INCR', 'general')\n")
    name, source = build(FILES | {"permit_acquire": counting})
    client = fakeredis.FakeRedis(server=fakeredis.FakeServer(server_type="redis"), decode_responses=True)
    client.function_load(source.replace(name, NAME))
    with Konductor(client, namespace=NAMESPACE) as k:
        yield Bench(client, k, None)


def apply(bench, spec):
    return bench.k.driver.run(define(bench.keys(), spec, {}, "cli")).action


def test_it_is_defined_read_inherited_and_removed(bench):
    for cool_down_ms, action in ((5, "created"), (5, "unchanged"), (7, "updated"), (None, "updated")):
        spec = Spec(9, cool_down_ms=cool_down_ms, keyed=True)
        assert apply(bench, spec) == action
        assert bench.ask("a", name="x/key").attempt().granted
        assert bench.k.semaphore("x").status().spec == bench.k.semaphore("x", key="key").status().spec == spec


def test_a_key_that_an_earlier_release_made_gets_it(bench):
    apply(bench, Spec(9, cool_down_ms=5, keyed=True))
    bench.ask("a", name="x/key").attempt()
    assert bench.client.hdel(bench.keys("x/key").meta, "cooldown")
    assert bench.k.semaphore("x", key="key").status().spec.cool_down_ms == 5


def test_it_is_restored(bench):
    apply(bench, Spec(1, cool_down_ms=5))
    bench.client.hset(bench.keys().meta, "remark", "kept")
    before = bench.k.semaphore("x").status()
    bench.client.flushall()
    bench.k.driver.run(restore(bench.keys(), before.spec, {}, "cli", recover(before.to_dict(), before.spec)[0]))
    after = bench.k.semaphore("x").status()
    assert (after.spec.cool_down_ms, after.remark) == (5, "kept")


@pytest.mark.parametrize(
    "used, general, message", [("", None, "granted"), ("spec", "2", "look"), ("state", "2", "look")]
)
def test_an_object_that_has_it_takes_no_fast_path(bench, used, general, message):
    apply(bench, Spec(2, cool_down_ms=5 if used == "spec" else None))
    if used == "state":
        bench.client.hset(bench.keys().meta, "remark", "set")
    first, second = bench.ask("a"), bench.ask("b")
    assert first.attempt().granted
    assert second.attempt().granted  # the object is calm now, so this one could take the shortcut
    assert bench.client.get("general") == general
    (waiter,) = bench.queue("c")
    first.leave()
    assert waiter.messages()[0].split()[0] == message
