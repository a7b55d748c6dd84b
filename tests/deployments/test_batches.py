"""Flows that share their round trips get the same results on each deployment, and after each fault, as single ones."""

import asyncio

import fakeredis
import pytest

from konductor_core import AsyncKonductor, Konductor
from konductor_core.drivers.asyncio_runtime import connection
from konductor_core.drivers.pipelines import MAX_PIPELINE_STEPS
from konductor_core.errors import NotFound, Unavailable, Unreadable
from konductor_core.flows.protocol import objects
from konductor_core.flows.protocol.gathering import gather, gather_outcomes
from konductor_core.flows.protocol.steps import Command
from konductor_core.flows.reading.snapshots import PAGES_AT_ONCE, read_keys, read_status
from konductor_core.models import MutexSpec
from konductor_core.settings.config import Settings
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.identity import Kind, ObjectRef
from tests.support.proxy import Proxy
from tests.support.sentinels import SentinelSet
from tests.support.topologies import TenantServer

pytestmark = pytest.mark.connections

NAMES = [f"m{number}" for number in range(2 * MAX_PIPELINE_STEPS + 1)]


def ref(name, namespace="etl"):
    return ObjectRef(Kind.MUTEX, namespace, name)


def define_and_read(mutex):
    yield from objects.define(objects.keys_of(mutex), MutexSpec(), None, "cli")
    return (yield from read_status(mutex)).ref


def command(*words):
    return (yield Command(words))


def check_many(k, namespaces=("etl",)):
    refs = [ref(name, namespace) for name in NAMES for namespace in namespaces]
    assert k.driver.run(gather(map(define_and_read, refs))) == refs


async def check_many_async(url):
    refs = [ref(name) for name in NAMES]
    async with AsyncKonductor(url) as k:
        assert await k.driver.run(gather(map(define_and_read, refs))) == refs


@pytest.mark.parametrize("protocol", [2, 3])
def test_a_batch_works_on_fakeredis(protocol):
    with Konductor(fakeredis.FakeRedis(protocol=protocol)) as k:
        check_many(k)
    asyncio.run(check_many_async(fakeredis.FakeAsyncRedis(protocol=protocol)))


def test_a_batch_loads_the_functions_once_and_sends_pipelines_of_a_limited_size(fresh_server):
    server = fresh_server()
    with Proxy(server) as proxy, Konductor(proxy.url) as k, server.client() as client:
        check_many(k)
        assert client.info("commandstats")["cmdstat_function|load"]["calls"] == 1
        before = proxy.round_trips
        k.driver.run(gather(command("EXISTS", objects.keys_of(ref(name)).meta) for name in NAMES))
        assert proxy.round_trips - before >= 3


def test_a_batch_loads_the_functions_with_asyncio(fresh_server):
    asyncio.run(check_many_async(fresh_server().url))


@pytest.mark.server
def test_a_batch_reaches_each_master_of_a_cluster_and_follows_a_slot_that_has_moved(cluster):
    namespaces = ("etl", "a", "b", "c", "d")
    assert len({cluster.owner(namespace).port for namespace in namespaces}) > 1
    with Konductor(cluster.url) as k:
        check_many(k, namespaces)
        with cluster.moving("etl", next(node for node in cluster.nodes if node is not cluster.owner("etl"))):
            pass
        check_many(k, namespaces)
    asyncio.run(check_many_async(cluster.url))


@pytest.mark.server
def test_a_batch_follows_a_failover_by_sentinels(made):
    sentinels = made(SentinelSet, "valkey")
    with Konductor(sentinels.url) as k:
        check_many(k)
        sentinels.failover()
        check_many(k, ("other",))
    with sentinels.master.client() as client:
        assert client.exists(objects.keys_of(ref(NAMES[-1], "other")).meta)


@pytest.mark.server
def test_an_absent_an_unreadable_and_a_denied_object_fail_only_their_own_flows(made):
    server = made(TenantServer, "valkey")
    with Konductor(server.url, namespace="etl") as k, server.client() as client:
        k.mutex("sound").define()
        client.set(objects.keys_of(ref("damaged")).meta, "text")
        refs = [ref("absent"), ref("damaged"), ref("denied", "foreign"), ref("sound")]
        outcomes = k.driver.run(gather_outcomes(map(read_status, refs)))
    assert [type(outcome) for outcome in outcomes[:3]] == [NotFound, Unreadable, Unavailable]
    assert outcomes[3].ref == ref("sound")


def test_a_reply_that_is_too_long_fails_only_its_own_flow(any_server, monkeypatch):
    monkeypatch.setattr(connection, "MAX_REPLY_BYTES", 1 << 20)
    with any_server.client() as client:
        client.mset({"{etl}long": "x" * (4 << 20), "{etl}short": "x"})

    async def read():
        async with AsyncKonductor(any_server.url) as k:
            return await k.driver.run(gather_outcomes(command("GET", f"{{etl}}{key}") for key in ("long", "short")))

    too_long, short = asyncio.run(read())
    assert (type(too_long), short) == (Unreadable, "x")


def test_a_batch_calls_the_functions_for_a_redis_that_is_out_of_memory(fresh_server):
    server = fresh_server()
    with Konductor(server.url) as k, server.client() as client:
        check_many(k)
        client.config_set("maxmemory", 1)
        refused, defined = k.driver.run(gather_outcomes([command("SET", "{etl}a", 1), define_and_read(ref(NAMES[0]))]))
    assert "out of memory" in refused.message
    assert defined == ref(NAMES[0])


def test_a_lost_reply_repeats_only_its_own_pipeline(any_server):
    with Proxy(any_server) as proxy, Konductor(proxy.url) as k:
        proxy.lose_reply(f"{{etl}}{NAMES[-1]}\r")
        counts = k.driver.run(gather(command("INCR", f"{{etl}}{name}") for name in NAMES))
    assert counts == [1] * (len(NAMES) - 1) + [2]


def test_after_an_outage_the_answered_steps_keep_their_results_and_no_further_pipeline_is_tried(any_server):
    with (
        Proxy(any_server) as proxy,
        Konductor(settings=Settings.load({"redis_url": proxy.url})._replace(retries=0)) as k,
    ):
        proxy.lose_reply(f"{{etl}}{NAMES[MAX_PIPELINE_STEPS]}\r")
        outcomes = k.driver.run(gather_outcomes(command("INCR", f"{{etl}}{name}") for name in NAMES))
    assert outcomes[:MAX_PIPELINE_STEPS] == [1] * MAX_PIPELINE_STEPS
    assert {type(outcome) for outcome in outcomes[MAX_PIPELINE_STEPS:]} == {Unavailable}
    with any_server.client() as client:
        assert not client.exists(f"{{etl}}{NAMES[-1]}")


@pytest.mark.parametrize("ended_keys", [(), range(30, 300, 47)], ids=["whole", "with ended keys"])
def test_pages_of_keys_that_share_a_round_trip_skip_no_key(any_server, ended_keys):
    keys = ObjectKeys("etl", Kind.MUTEX, "table")
    with Konductor(any_server.url, namespace="etl") as k, any_server.client() as client:
        k.mutex("table").define(keyed=True)
        for key in range(300):
            k.mutex("table", key=key).lock(holder="w", ttl="1h")
        for key in ended_keys:
            client.delete(ObjectKeys("etl", Kind.MUTEX, "table", str(key)).meta)
        listing = k.driver.run(read_keys(keys, 300, pages_at_once=PAGES_AT_ONCE))
    assert {int(status.key) for status in listing.statuses} == set(range(300)) - set(ended_keys)
