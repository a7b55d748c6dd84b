"""A failover may promote any replica. So a write waits for all of them, or else the witnesses confirm its master."""

from contextlib import contextmanager

import pytest

from konductor_core import Konductor, Unavailable, WouldBlock
from konductor_core.drivers._sync import replicas, survey
from konductor_core.drivers._sync.sentinels import Sentinels
from konductor_core.drivers.thread_runtime.connection import Connection
from konductor_core.drivers.topology.slots import slot_row
from konductor_core.settings.config import Settings
from tests.support.clusters import MASTERS, ClusterSet
from tests.support.sentinels import SERVICE, SentinelSet
from tests.support.servers import until

pytestmark = pytest.mark.server

AS_THE_CHART = pytest.param(2, {"min_replicas": 1}, id="the chart's three servers")
TWO_REPLICAS = pytest.param(2, {}, id="two replicas")


def client(url, **flags):
    return Konductor(settings=Settings.load({"redis_url": url, "namespace": "races", **flags}))


def lock(k):
    assert k.mutex("m").lock(timeout=0, renew=False).release() == "released"


@contextmanager
def sentinel_set(directory, count):
    """Yield servers with `count` replicas. Their Sentinel promotes only `servers[1]`, and never by itself."""
    servers = SentinelSet("valkey", directory, replicas=count)
    for server in servers.servers[2:]:
        server.options["replica-priority"] = "0"
    with servers:
        with servers.sentinel.client() as admin:
            admin.execute_command("SENTINEL", "SET", SERVICE, "down-after-milliseconds", 600_000)
        until(servers._is_whole, "the Sentinel knows the replicas")
        with client(servers.url) as k:
            k.mutex("m").define()
        yield servers


@pytest.fixture
def waits(monkeypatch):
    """Return the list of the WAITs that are sent: the replicas that each asks for, for how long, and the reply."""
    sent, exchange = [], Connection.exchange

    def record(connection, words, *rest):
        reply = exchange(connection, words, *rest)
        if words[0] == "WAIT":
            sent.append((words[1], "long" if words[2] > replicas.SHORT_WAIT_MS else "short", reply))
        return reply

    monkeypatch.setattr(Connection, "exchange", record)
    monkeypatch.setattr(replicas, "WAIT_MS", 3_000)  # so that a busy machine does not make a replica seem dead
    return sent


def long_waits_in_vain(waits):
    return [(count, length, acks) for count, length, acks in waits if length == "long" and acks < count]


@pytest.mark.parametrize(
    "count, flags", [pytest.param(1, {}, id="one replica"), TWO_REPLICAS, pytest.param(3, {}, id="three"), AS_THE_CHART]
)
@pytest.mark.parametrize("surveys", ["before the failover", "during it too"])
def test_a_planned_failover_loses_no_grant_that_only_other_replicas_acknowledge(
    tmp_path, fresh_server, monkeypatch, *, count, flags, surveys
):
    monkeypatch.setattr(Sentinels, "listen", lambda *_: None)  # the announcement of the failover has not come yet
    monkeypatch.setattr(survey, "MAX_AGE", 3600 if surveys == "before the failover" else 0)
    with sentinel_set(tmp_path, count) as servers, client(servers.url, holder="first", **flags) as first:
        old_master, promoted, *others = servers.servers
        for server in (old_master, *others):  # draws out the moment until the Sentinel has reconfigured them
            with server.client() as admin:
                admin.execute_command("ACL", "SETUSER", "default", "-replicaof", "-slaveof")
        lock(first)
        with old_master.client() as admin:
            admin.set("released", 1)
            assert admin.wait(count, 20_000) == count
        servers.failover()
        if flags:  # the new master needs a replica
            fresh_server("valkey", options={"replicaof": f"127.0.0.1 {promoted.port}"})
            with promoted.client() as admin:
                until(lambda: admin.set("started", 1) and admin.wait(1, 100), "the replica acknowledges")
        first.mutex("m").lock(timeout=0, renew=False)
        with client(servers.url, holder="second", min_replicas=0) as second, pytest.raises(WouldBlock):
            second.mutex("m").lock(timeout=0, renew=False)


@pytest.mark.parametrize("count, flags", [TWO_REPLICAS, pytest.param(3, {}, id="three"), AS_THE_CHART])
def test_with_all_replicas_a_write_waits_once_and_needs_no_sentinel(tmp_path, waits, count, flags):
    with sentinel_set(tmp_path, count) as servers, client(servers.url, **flags) as k:
        k.mutex("m").status()
        servers.sentinel.kill()
        waits.clear()
        lock(k)
    assert waits == 2 * [(count, "long", count)]


@pytest.mark.parametrize("count, flags", [pytest.param(1, {}, id="one replica"), TWO_REPLICAS, AS_THE_CHART])
def test_a_replica_that_has_ended_delays_no_new_client(tmp_path, waits, count, flags):
    with sentinel_set(tmp_path, count) as servers, servers.client() as admin:
        servers.servers[1].kill()
        until(lambda: admin.info("replication")["connected_slaves"] == count - 1, "the master has noticed")
        waits.clear()
        with client(servers.url, **flags) as k:
            lock(k)
    assert long_waits_in_vain(waits) == []


@pytest.mark.parametrize("count, flags", [TWO_REPLICAS, AS_THE_CHART])
def test_a_replica_that_hangs_delays_one_call_and_is_waited_for_once_it_is_back(tmp_path, waits, count, flags):
    with sentinel_set(tmp_path, count) as servers, client(servers.url, **flags) as k:
        servers.servers[1].pause()
        waits.clear()
        for _ in range(3):
            lock(k)
        assert long_waits_in_vain(waits) == [(2, "long", 1)]
        servers.servers[1].resume()

        def waits_for_both():
            lock(k)
            return waits[-1] == (2, "long", 2)

        until(waits_for_both, "both replicas get their full time")


@pytest.mark.parametrize("count, flags", [TWO_REPLICAS, AS_THE_CHART])
def test_without_one_replica_and_the_sentinels_nothing_is_granted(tmp_path, count, flags):
    with sentinel_set(tmp_path, count) as servers, client(servers.url, call_timeout_ms="4s", **flags) as k:
        lock(k)
        servers.servers[1].kill()
        servers.sentinel.kill()
        with pytest.raises(Unavailable):
            k.mutex("m").lock(timeout=0)


def test_a_replica_that_comes_later_counts_although_the_client_has_not_asked_a_sentinel_since(
    tmp_path, fresh_server, waits, monkeypatch
):
    monkeypatch.setattr(Sentinels, "listen", lambda *_: None)
    monkeypatch.setattr(survey, "MAX_AGE", 0)
    with sentinel_set(tmp_path, 1) as servers, client(servers.url) as k, servers.client() as admin:
        lock(k)
        fresh_server("valkey", tcp=True, options={"replicaof": f"127.0.0.1 {servers.master.port}"})
        until(lambda: admin.set("started", 1) and admin.wait(2, 100) == 2, "both replicas acknowledge")
        lock(k)
    assert waits[-1] == (2, "long", 2)


def test_a_cluster_waits_for_both_replicas_or_asks_its_masters(tmp_path, waits):
    with ClusterSet("valkey", tmp_path, replicas=2) as cluster, client(cluster.url, call_timeout_ms="20s") as k:
        owner = cluster.owner("races")
        first, second = cluster.nodes[MASTERS + cluster.nodes.index(owner) :: MASTERS]
        k.mutex("m").define()
        with owner.client(decode_responses=True) as admin:

            def lists_both():
                return len(slot_row(admin.execute_command("CLUSTER", "SLOTS"), "{races}")) == 5

            until(lists_both, "the owner lists its replicas", timeout=60, interval=0.2)
        for node in cluster.nodes:  # from now on no node notices a failure
            with node.client() as admin:
                admin.config_set("cluster-node-timeout", 600_000)
        with client(cluster.url, holder="first") as holder:
            lease = holder.mutex("m").lock(timeout=0, renew=False)
            assert waits[-1] == (2, "long", 2)
            with first.client() as admin:
                admin.execute_command("CLUSTER", "FAILOVER")
            until(lambda: cluster.is_whole() and cluster.owner("races") is first, "all agree on it", timeout=60)
            with pytest.raises(WouldBlock):
                k.mutex("m").lock(timeout=0)
            assert lease.release() == "released"

        with first.client(decode_responses=True) as admin:
            until(lambda: admin.publish("", "") >= 0 and admin.wait(2, 100) == 2, "both follow", timeout=60)
            until(lists_both, "the new owner lists its replicas", timeout=60, interval=0.2)
        second.kill()
        with client(cluster.url, call_timeout_ms="12s") as later:
            lock(later)
            for master in set(cluster.nodes[:MASTERS]) - {owner}:
                master.kill()
            with pytest.raises(Unavailable, match="the cluster does not confirm this master"):
                later.mutex("m").lock(timeout=0)
