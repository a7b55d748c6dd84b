"""A call that is sent again gets its first reply and has no effect, whatever has become of its object meanwhile."""

import re
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import NamedTuple

import pytest

from konductor_core import NotFound
from konductor_core.models import SemaphoreSpec
from konductor_core.storage.keys import ObjectKeys
from konductor_core.storage.reply_codes import Code
from konductor_core.values.identity import Kind
from tests.lua.audit import keys_without_ttl
from tests.lua.bench import NAMESPACE
from tests.support.servers import PATIENCE

LUA = Path(__file__).parents[2] / "lua"
KEY_TTL_MS = 10_000


class Operation(NamedTuple):
    kind: str
    function: str
    arguments: tuple
    """The arguments after the request's ID."""
    code: str
    prepare: object = None
    """Brings the object into a state in which the call has an effect."""


def begin(once):
    once.begin(holder="a", ttl="1s", renew=False)


def acquire(semaphore):
    semaphore.acquire(holder="a", ttl="1s")


OPERATIONS = [
    Operation("barrier", "barrier_arrive", ("a",), Code.ARRIVED),
    Operation("barrier", "barrier_reset", ("",), Code.RESET, lambda barrier: barrier.arrive("a")),
    Operation("barrier", "latch_fail", ("why",), Code.UPDATED),
    Operation("barrier", "latch_reopen", (0, ""), Code.UPDATED, lambda barrier: barrier.fail("why")),
    Operation("barrier", "latch_delete", ("cli",), Code.DELETED, lambda barrier: barrier.arrive("a")),
    Operation("gate", "gate_override", ("Open",), Code.UPDATED),
    Operation("gate", "gate_reset", ("",), Code.RESET, lambda gate: gate.close()),
    Operation("waitgroup", "waitgroup_add", ("a", 1), Code.ADDED),
    Operation("waitgroup", "waitgroup_done", ("a", 1), Code.FINISHED, lambda group: group.add("a")),
    Operation("waitgroup", "waitgroup_reset", ("",), Code.RESET, lambda group: group.add("a")),
    Operation("once", "once_complete", ("a", "", "result"), Code.COMPLETED, begin),
    Operation("once", "once_fail", ("a", "", "why"), Code.FAILED, begin),
    Operation("semaphore", "permit_release", ("a", "", "released", ""), Code.RELEASED, acquire),
    Operation("semaphore", "permit_lost", ("a", "1", ""), Code.LOST, acquire),
    Operation("semaphore", "permit_pause", (1_000, "me", ""), Code.PAUSED),
    Operation("semaphore", "permit_resume", ("me",), Code.RESUMED, lambda semaphore: semaphore.pause()),
    Operation("semaphore", "permit_reset", ("",), Code.RESET, acquire),
    Operation("semaphore", "permit_delete", ("cli",), Code.DELETED, acquire),
]
CHANGES = [
    *[(key, change) for key in (None, "k") for change in ("reset", "deletion", "recreation")],
    *[("k", change) for change in ("reset of the key", "deletion of the key", "expiry")],
]


def define(bench, kind, key):
    spec = {"semaphore": {"permits": 1}, "barrier": {"expected": 2}}.get(kind, {})
    if key:
        spec |= {"keyed": True, "key_ttl": KEY_TTL_MS / 1000}
    getattr(bench.k, kind)("x").define(**spec)


def undergo(bench, kind, key, change):
    handle = getattr(bench.k, kind)("x", key=key if change.endswith("key") else None)
    if change == "expiry":
        bench.clock.advance(2 * KEY_TTL_MS)
    elif change.startswith("reset"):
        with suppress(NotFound):  # the call was a deletion
            handle.reset()
    else:
        handle.delete()
    if change == "recreation":
        define(bench, kind, key)


def messages_during(bench, channel, action):
    """Return the result of an action, and what it has published on a channel."""
    with bench.client.pubsub() as subscription:
        subscription.subscribe(channel)
        assert subscription.get_message(timeout=PATIENCE)["type"] == "subscribe"
        result = action()
        bench.client.publish(channel, "end")
        return result, list(iter(lambda: subscription.get_message(timeout=PATIENCE)["data"], "end"))


@pytest.mark.parametrize("key, change", CHANGES)
@pytest.mark.parametrize("operation", OPERATIONS, ids=lambda operation: operation.function)
def test_a_resent_call_gets_its_first_reply_and_has_no_effect(bench, operation, key, change):
    define(bench, operation.kind, key)
    meta = ObjectKeys(NAMESPACE, Kind.parse(operation.kind), "x", key or "").meta
    if operation.prepare:
        operation.prepare(getattr(bench.k, operation.kind)("x", key=key))
    send = partial(bench.fcall, operation.function, meta, "r1", *operation.arguments)
    assert send()[0] == operation.code
    undergo(bench, operation.kind, key, change)
    epoch, event_count = bench.client.hget(meta, "epoch"), bench.client.xlen(f"{meta}:events")
    redis_keys, lasting_keys = bench.all_keys(), keys_without_ttl(bench.client)

    reply, messages = messages_during(bench, f"{meta}:state", send)

    assert (messages, bench.client.xlen(f"{meta}:events")) == ([], event_count)
    assert set(keys_without_ttl(bench.client)) <= set(lasting_keys)
    assert [name for name in bench.all_keys() if name not in redis_keys and ":did:last-" not in name] == []
    assert bench.client.hget(meta, "epoch") in {epoch, None}, "only a key whose parent has ended may end"
    assert reply[0] == operation.code


def test_the_table_has_every_operation_that_promises_this():
    sources = {path.stem: path.read_text() for path in LUA.glob("*.lua")}
    promise = re.compile(r"^-- ARGV: request .*^-- GUARANTEE: [^\n]*a retry", re.MULTILINE | re.DOTALL)
    assert {name for name, source in sources.items() if promise.search(source)} <= {row.function for row in OPERATIONS}


def test_a_resent_reset_saves_the_spec_that_its_key_has_taken_over(bench):
    bench.barrier(2, "x", keyed=True)
    barrier, meta = bench.k.barrier("x", key="k"), bench.keys("x/k", Kind.BARRIER).meta
    barrier.arrive("a")
    bench.fcall("barrier_reset", meta, "r1", "")
    barrier.arrive("a")
    bench.barrier(1, "x", keyed=True)
    bench.fcall("barrier_reset", meta, "r1", "")
    assert barrier.status().phase == "Open"
    assert [event.type for event in barrier.events()].count("opened") == 1


def test_a_resent_deletion_names_the_same_owner(bench):
    bench.k.semaphore("x").define_spec(SemaphoreSpec(permits=1, keyed=True), owner="cr/1")
    acquire(bench.k.semaphore("x", key="k"))
    replies = [bench.fcall("permit_delete", bench.keys("x/k").meta, "r1", "cli") for _ in range(2)]
    assert replies == 2 * [[Code.DELETED, -1, "cr/1"]]


def test_a_resent_resume_wakes_no_waiter(bench):
    bench.semaphore(1, keyed=True).pause()
    assert bench.fcall("permit_resume", bench.keys().meta, "r1", "me")[0] == Code.RESUMED
    bench.ask("a", name="x/k").wait()
    waiter = bench.ask("b", name="x/k")
    waiter.wait()
    assert bench.fcall("permit_resume", bench.keys().meta, "r1", "me")[0] == Code.RESUMED
    assert waiter.messages() == []
