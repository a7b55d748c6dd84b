"""A client of redis-py in place of a URL: Konductor connects as it does, and leaves it as it is."""

import asyncio
import pickle
from concurrent.futures import ThreadPoolExecutor

import pytest
import redis
import redis.asyncio
import valkey
import valkey.asyncio

from konductor_core import AsyncKonductor, InvalidInput, Konductor, Unavailable
from tests.deployments.tour import TEAM, tour, tour_async, use_async
from tests.support.clusters import ClusterSet
from tests.support.proxy import Proxy
from tests.support.sentinels import SERVICE, SentinelSet
from tests.support.servers import free_port, until
from tests.support.topologies import PASSWORD, TcpServer, TenantServer, TlsServer

pytestmark = pytest.mark.connections


@pytest.mark.parametrize(
    "options",
    [
        {},
        {"protocol": 3},
        {"protocol": 2, "decode_responses": True},
        {"encoding": "utf-16", "health_check_interval": 1},
    ],
    ids=str,
)
@pytest.mark.server
def test_every_verb_works_with_the_login_and_database_of_a_client(made, options):
    server = made(TcpServer, "valkey")
    options = {"port": server.port, "password": PASSWORD, "db": 3, **options}
    tour(redis.Redis(**options))
    tour_async(redis.asyncio.Redis(**options))
    with server.client() as client:
        assert list(client.info("keyspace")) == ["db3"]


@pytest.mark.extended
def test_the_tls_files_of_a_client_are_used(made):
    url = made(TlsServer, "redis").url
    tour(redis.Redis.from_url(url))
    tour_async(redis.asyncio.Redis.from_url(url))


@pytest.mark.server
def test_the_only_forbidden_command_that_a_tenant_sends_is_info(made):
    server = made(TenantServer, "valkey")
    for given in (server.url, redis.Redis.from_url(server.url)):
        tour(given)
    for given in (server.url, redis.asyncio.Redis.from_url(server.url)):
        tour_async(given)
    with server.client() as client:
        assert {entry["object"] for entry in client.acl_log()} == {"info"}


@pytest.mark.server
def test_the_credential_provider_of_a_client_is_asked(made):
    server = made(TcpServer, "valkey")
    options = {"port": server.port, "credential_provider": redis.UsernamePasswordCredentialProvider(password=PASSWORD)}
    tour(redis.Redis(**options))
    tour_async(redis.asyncio.Redis(**options))


@pytest.mark.server
def test_the_client_of_a_sentinel_is_followed_through_a_failover(made):
    servers = made(SentinelSet, "valkey")
    hosts = [("127.0.0.1", servers.sentinel.port)]

    async def in_asyncio():
        sentinel = redis.asyncio.Sentinel(hosts)
        await use_async(sentinel.master_for(SERVICE))
        await sentinel.sentinels[0].aclose()

    asyncio.run(in_asyncio())
    sentinel = redis.Sentinel(hosts)
    with sentinel.sentinels[0], Konductor(sentinel.master_for(SERVICE), namespace=TEAM) as k:
        tour(sentinel.slave_for(SERVICE))
        k.mutex("m").define()
        former = servers.master
        servers.failover()
        former.kill()
        k.mutex("after").define()
        assert k.mutex("after").lock(timeout=0).token


@pytest.mark.server
def test_the_client_of_a_cluster_reaches_every_node(cluster):
    async def in_asyncio():
        await use_async(redis.asyncio.RedisCluster("127.0.0.1", cluster.nodes[0].port))

    asyncio.run(in_asyncio())
    with redis.RedisCluster("127.0.0.1", cluster.nodes[0].port) as client:
        tour(client)
        for namespace in "abcdefgh":
            with Konductor(client, namespace=namespace) as k:
                assert k.mutex("m").define().action == "created"
        assert len({cluster.owner(namespace).port for namespace in "abcdefgh"}) == 3


def test_waits_take_nothing_from_the_pool_and_closing_leaves_the_client_as_it_was(any_server):
    pool = redis.BlockingConnectionPool.from_url(any_server.url, max_connections=1, timeout=0.1)
    with redis.Redis.from_pool(pool) as client:
        own, arguments = client.client_id(), dict(pool.connection_kwargs)
        with Konductor(client) as k, ThreadPoolExecutor(120) as threads:
            mutex = k.mutex("m")
            mutex.define()
            with mutex:
                waits = [threads.submit(lambda: mutex.lock(timeout=60).release()) for _ in range(120)]
                until(lambda: mutex.status().waiting == 120, "all wait")
            assert {each.result() for each in waits} == {"released"}
        assert (client.client_id(), pool.connection_kwargs) == (own, arguments)


def test_a_handle_of_a_client_can_be_pickled(any_server):
    with Konductor(redis.Redis.from_url(any_server.url)) as k:
        k.mutex("m").define()
        with pickle.loads(pickle.dumps(k)) as copy:
            assert copy.mutex("m").status().phase == "Unlocked"


def test_variables_do_not_redirect_a_client(any_server, monkeypatch):
    monkeypatch.setenv("KONDUCTOR_REDIS_URL", f"redis://127.0.0.1:{free_port()}")
    monkeypatch.setenv("KONDUCTOR_REDIS_PASSWORD", "of another server")
    monkeypatch.setenv("KONDUCTOR_REDIS_PASSWORD_FILE", "/does/not/exist")
    with Konductor(redis.Redis.from_url(any_server.url)) as k:
        assert k.objects() == []


def test_an_error_names_the_server_and_the_client_but_no_password(monkeypatch):
    monkeypatch.setenv("KONDUCTOR_RETRIES", "0")
    port = free_port()
    with Konductor(redis.Redis("127.0.0.1", port, password="secret")) as k, pytest.raises(Unavailable) as caught:
        k.objects()
    assert caught.value.message == f"Redis at redis://127.0.0.1:{port} cannot be reached (Connection refused)"
    assert "redis-py client" in caught.value.hint
    assert "secret" not in repr(k)


@pytest.mark.parametrize(
    "library,given,remedy",
    [
        (Konductor, redis.asyncio.Redis, "to AsyncKonductor"),
        (AsyncKonductor, redis.Redis, "to Konductor"),
        (Konductor, lambda: redis.Sentinel([]), "master_for"),
        (Konductor, redis.ConnectionPool, "connection_pool=pool"),
        (Konductor, lambda: 6379, "give a URL"),
    ],
)
def test_what_is_no_client_of_this_class_is_refused_with_the_remedy(library, given, remedy):
    with pytest.raises(InvalidInput) as caught:
        library(given())
    assert remedy in caught.value.hint


@pytest.mark.server
def test_an_unreachable_node_of_a_cluster_is_named_by_its_own_address(made, monkeypatch):
    monkeypatch.setenv("KONDUCTOR_RETRIES", "0")
    cluster = made(ClusterSet, "valkey")
    namespace = next(each for each in "abcdefgh" if cluster.owner(each) is cluster.nodes[2])
    cluster.nodes[2].kill()
    message = f"^Redis at 127.0.0.1:{cluster.nodes[2].port}, a node of the cluster, cannot be reached"

    async def in_asyncio():
        async with AsyncKonductor(cluster.url, namespace=namespace) as k:
            await k.objects()

    with Konductor(cluster.url, namespace=namespace) as k, pytest.raises(Unavailable, match=message):
        k.objects()
    with pytest.raises(Unavailable, match=message):
        asyncio.run(in_asyncio())


class Counting:
    """A mixin for connections."""

    made = 0

    def __init__(self, **arguments):
        super().__init__(**arguments)
        Counting.made += 1


class CountingConnection(Counting, redis.sentinel.SentinelManagedConnection):
    pass


@pytest.mark.server
def test_the_client_of_a_sentinel_is_only_a_description(made):
    servers = made(SentinelSet, "valkey")
    with Proxy(servers.sentinel) as silent:
        silent.freeze()
        hosts = [("127.0.0.1", silent.port), ("127.0.0.1", servers.sentinel.port)]
        client = redis.Sentinel(hosts, socket_timeout=3600).master_for(SERVICE, connection_class=CountingConnection)
        before = Counting.made
        with pickle.loads(pickle.dumps(Konductor(client))) as k:
            assert k.objects() == []
        assert Counting.made > before
    shared = AsyncKonductor(redis.asyncio.Sentinel(hosts[1:]).master_for(SERVICE))
    assert [asyncio.run(shared.objects()) for _ in range(2)] == [[], []]


@pytest.mark.server
def test_each_address_that_a_cluster_announces_is_remapped_once(cluster):
    ports = [node.port for node in cluster.nodes]
    remapped = []

    def remap(address):
        remapped.append(address[1])
        return address

    with redis.RedisCluster("127.0.0.1", ports[0], address_remap=remap) as client, Konductor(client) as k:
        remapped.clear()
        k.objects()
        assert sorted(remapped) == sorted(ports)
    with redis.RedisCluster("127.0.0.1", ports[0]) as client, pickle.loads(pickle.dumps(Konductor(client))) as k:
        k.mutex("pickled").define()
        assert k.mutex("pickled").delete()


@pytest.mark.extended
def test_the_connections_of_a_client_share_one_tls_context(made):
    with Konductor(redis.Redis.from_url(made(TlsServer, "redis").url)) as k:
        pool = k.driver.servers.owner("").pool
        first, second = (pool.borrow_new(float("inf")) for _ in range(2))
        assert first._socket.context is second._socket.context
        pool.release(first)
        pool.release(second)


@pytest.mark.server
def test_the_clients_of_valkey_py_work(made):
    server, servers, cluster = made(TcpServer, "valkey"), made(SentinelSet, "valkey"), made(ClusterSet, "valkey")
    tour(valkey.Valkey(port=server.port, password=PASSWORD))
    tour_async(valkey.asyncio.Valkey(port=server.port, password=PASSWORD))
    master = valkey.Sentinel([("127.0.0.1", servers.sentinel.port)]).master_for(SERVICE)
    with valkey.ValkeyCluster("127.0.0.1", cluster.nodes[0].port) as of_cluster:
        for client in (master, of_cluster):
            with Konductor(client) as k:
                assert k.objects() == []
