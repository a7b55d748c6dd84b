"""Commands on many objects take few round trips, since each may take 100 ms through `kubectl port-forward`."""

import json

import pytest

from koncli.screen.board import Board
from koncli.ui.lookups import Lookups
from konductor_core.client import Konductor
from konductor_core.flows.acquisition.permits import AcquireRequest
from konductor_core.flows.opening.definitions import Definition, define_all
from konductor_core.flows.reading.namespace_snapshots import read_with_hosts
from konductor_core.models import MutexSpec
from konductor_core.storage.functions import FUNCTIONS
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.identity import Kind, ObjectRef
from konductor_core.values.process import Owner
from tests.support.past import histories_of, page_reader
from tests.support.proxy import Proxy

pytestmark = pytest.mark.extended

COUNT = 500
MAX_ROUND_TRIPS = 50
NAMES = [f"o{number:03}" for number in range(COUNT)]


@pytest.fixture
def proxy(valkey_server):
    with Proxy(valkey_server) as running:
        yield running


@pytest.fixture
def far(cli, proxy):
    """Return a function that runs koncli through the proxy, and fails if that takes too many round trips."""

    def run(*words, stdin=None):
        before = proxy.round_trips
        result = cli.ok(*words, stdin=stdin, KONDUCTOR_REDIS_URL=proxy.url)
        assert proxy.round_trips - before <= MAX_ROUND_TRIPS
        return result

    return run


def manifest(kind, name, **spec):
    return json.dumps({"apiVersion": "konductor.io/v1", "kind": kind, "metadata": {"name": name}, "spec": spec})


def gate(name, *awaited):
    return manifest("Gate", name, conditions=[{"type": "Gate", "name": other} for other in awaited])


def stream(*manifests):
    return "\n---\n".join(manifests)


def hold_a_key_of_each(k):
    for name in NAMES:
        k.mutex(name).define(keyed=True)
        k.mutex(name, key="a").lock(holder="w", ttl="1h")


@pytest.mark.parametrize(
    "line", ["get", "get -o json", "get --keys", "events", "top --once", "mutex watch --timeout 1ms"]
)
def test_500_objects_are_shown_in_few_round_trips(cli, far, line):
    hold_a_key_of_each(cli.k)
    shown = far(*line.split()).out
    assert [name for name in NAMES if name not in shown] == []


def test_500_objects_are_explained_in_few_round_trips(cli, far):
    hold_a_key_of_each(cli.k)
    shown = far("explain", "w", "-o", "json").out
    assert "w waits for nothing" in shown


@pytest.mark.parametrize("line", ["history mutex/table", "get mutex/table --keys"])
def test_500_keys_are_shown_in_few_round_trips(cli, far, line):
    cli.k.mutex("table").define(keyed=True)
    for name in NAMES:
        cli.k.mutex("table", key=name).lock(holder="w", ttl="1h")
    shown = far(*line.split()).out
    assert [name for name in NAMES if name not in shown] == []


def test_500_objects_are_applied_and_deleted_in_few_round_trips(cli, far):
    text = stream(*(manifest("Semaphore", name, permits=2) for name in NAMES))
    for verb, action in (("apply", "created"), ("apply", "unchanged"), ("delete", "deleted")):
        assert far(verb, "-f", "-", stdin=text).out.splitlines() == [f"semaphore/{name} {action}" for name in NAMES]
    assert cli.k.objects() == []


@pytest.mark.parametrize(
    "words", [("barrier", "delete", *NAMES), ("delete", "barriers", "-l", "!kept")], ids=["named", "selected"]
)
def test_500_objects_are_chosen_and_deleted_in_few_round_trips(cli, far, words):
    for name in NAMES:
        cli.k.barrier(name).define(1)
    far("--run", "tonight", *words)
    assert cli.k.objects() == []


def test_a_chain_of_500_gates_is_applied_in_few_round_trips(far):
    text = stream(*(gate(name, before) for before, name in zip(["first", *NAMES], NAMES, strict=False)))
    assert far("apply", "-f", "-", stdin=text).out.count(" created") == COUNT


def test_the_gate_that_closes_a_cycle_is_refused_and_the_others_are_applied(cli):
    cli.ok("apply", "-f", "-", stdin=gate("stored", "a"))
    result = cli("apply", "-f", "-", stdin=stream(gate("a", "b"), gate("b", "stored"), gate("c", "d")))
    assert (result.code, result.out) == (64, "gate/a created\ngate/c created\n")
    assert result.error.startswith("gate/b would never open")


def test_a_gate_whose_change_is_refused_still_counts_for_cycles(cli):
    cli.k.gate("a").define_spec({"conditions": [{"type": "Gate", "name": "b"}]}, owner="cr/1")
    result = cli("apply", "-f", "-", stdin=stream(gate("a", "c"), gate("b", "a")))
    assert "gate/a belongs to a custom resource" in result.err
    assert "gate/b would never open" in result.err


def test_the_last_manifest_of_an_object_wins_even_if_replies_are_lost(cli, proxy):
    cli.k.semaphore("other").define(permits=1)
    proxy.lose_reply(FUNCTIONS["permit_define"], times=2)
    text = stream(*(manifest("Semaphore", name, permits=permits) for permits in (1, 2) for name in NAMES))
    result = cli.ok("apply", "-f", "-", stdin=text, KONDUCTOR_REDIS_URL=proxy.url)
    assert result.out.splitlines()[COUNT:] == [f"semaphore/{name} updated" for name in NAMES]
    assert [event.type for event in cli.k.semaphore(NAMES[0]).events()] == ["created", "updated"]


def test_a_deletion_whose_reply_is_lost_counts_as_done(cli, proxy):
    for name in "ab":
        cli.k.mutex(name).define()
    proxy.lose_reply(FUNCTIONS["permit_delete"])
    result = cli.ok("mutex", "delete", "a", "b", KONDUCTOR_REDIS_URL=proxy.url)
    assert result.out == "mutex/a deleted\nmutex/b deleted\n"


def test_get_shows_the_objects_beside_an_unreadable_one(cli, valkey_server):
    for name in "abc":
        cli.k.mutex(name).define()
    with valkey_server.client() as client:
        client.hset(ObjectKeys("etl", Kind.MUTEX, "b").meta, "labels", "{")
    result = cli("get", "-o", "name")
    assert (result.code, result.out.split()) == (1, ["mutex/a", "mutex/c"])
    assert "mutex/b has content in Redis that Konductor did not write" in result.error


def test_the_feeds_of_top_and_the_web_ui_take_few_round_trips(cli, proxy):
    hold_a_key_of_each(cli.k)
    snapshot = cli.k.driver.run(read_with_hosts("etl"))
    with Konductor(proxy.url, namespace="etl") as k:
        for read in (
            Board(k).follower.read_all,
            lambda: histories_of(k).recent(snapshot.statuses),
            lambda: Lookups(page_reader(k)).with_matches(snapshot, "a"),
        ):
            before = proxy.round_trips
            read()
            assert 0 < proxy.round_trips - before <= MAX_ROUND_TRIPS


def test_doctor_tries_its_commands_in_few_round_trips(far):
    assert "may do all that Konductor does" in far("doctor").out


def test_explain_finds_the_head_of_a_chain_of_5000(cli, valkey_server):
    def request(holder, number):
        keys = ObjectKeys("etl", Kind.MUTEX, f"m{number}")
        return AcquireRequest((keys,), (1,), holder, ttl_ms=3_600_000, owner=Owner()).call("wait")

    numbers = range(5_000)
    definitions = [Definition(ObjectRef(Kind.MUTEX, "etl", f"m{number}"), MutexSpec()) for number in numbers]
    cli.k.driver.run(define_all(definitions, "cli"))
    calls = [request(f"w{number + is_waiter}", number) for is_waiter in (False, True) for number in numbers]
    with valkey_server.client() as client, client.pipeline(transaction=False) as pipeline:
        for call in calls:
            pipeline.execute_command(*call.words)
        pipeline.execute()
    found = cli.ok("explain", "w5000", "-o", "json").json
    assert (found["causes"][0]["text"].partition(" for ")[0], found["unread"]) == ("w0 has held mutex/m0", 0)


def test_apply_names_each_object_that_redis_cannot_hold(cli, valkey_server):
    with valkey_server.client() as client:
        for name in "bc":
            client.set(ObjectKeys("etl", Kind.MUTEX, name).meta, "something else")
    manifests = [f"apiVersion: konductor.io/v1\nkind: Mutex\nmetadata: {{name: {name}}}\n" for name in "abcd"]
    result = cli("apply", "-f", "-", stdin="---\n".join(manifests))
    assert (result.code, result.out) == (1, "mutex/a created\nmutex/d created\n")
    assert [line.split(": ")[1] for line in result.err.splitlines()] == ["mutex/b", "mutex/c"]
