"""Without MIN_REPLICAS a write waits for the replica if there is one, and a dead replica stops no work."""

import asyncio
import math
from concurrent.futures import ThreadPoolExecutor

import pytest

from konductor_core import AsyncKonductor, Konductor, Unavailable, WouldBlock
from konductor_core.drivers._sync import survey
from konductor_core.drivers._sync.sentinels import Sentinels
from konductor_core.drivers.topology.slots import slot_row
from konductor_core.settings.config import Settings
from konductor_core.storage import acl
from tests.support.clusters import ClusterSet
from tests.support.sentinels import SERVICE, SentinelSet
from tests.support.servers import until

pytestmark = pytest.mark.server


def client(url, **flags):
    return Konductor(settings=Settings.load({"redis_url": url, "namespace": "races", **flags}))


def calls(server, command):
    with server.client() as admin:
        return admin.info("commandstats").get(f"cmdstat_{command}", {}).get("calls", 0)


def work(k, name="m"):
    """Lock, renew, release and arrive."""
    k.mutex(name).define()
    k.barrier(name).define(1)
    lease = k.mutex(name).lock(timeout=0)
    lease.renew()
    assert lease.release() == "released"
    assert k.barrier(name).arrive("a").counted


@pytest.fixture
def sentinels(tmp_path):
    """Two servers, and a Sentinel that starts no failover by itself."""
    with SentinelSet("valkey", tmp_path) as made:
        with made.sentinel.client() as admin:
            admin.execute_command("SENTINEL", "SET", SERVICE, "down-after-milliseconds", 600_000)
        until(made._is_whole, "the Sentinel knows the replica")
        with client(made.url) as k:
            k.mutex("m").define()
        yield made


@pytest.fixture
def pair(fresh_server):
    """A master and its replica, without Sentinel."""
    master = fresh_server(tcp=True, options={"repl-diskless-sync-delay": "0"})
    replica = fresh_server(options={"replicaof": f"127.0.0.1 {master.port}"})
    with master.client() as admin:
        until(lambda: admin.set("started", 1) and admin.wait(1, 100), "the replica acknowledges")
    return master, replica


@pytest.mark.parametrize("flags, holders", [({}, 1), ({"min_replicas": 0}, 2)], ids=["by default", "with 0"])
def test_a_grant_of_a_former_master_is_repeated_at_the_new_one(sentinels, monkeypatch, flags, holders):
    monkeypatch.setattr(Sentinels, "listen", lambda *_: None)  # the announcement of the failover has not come yet
    with client(sentinels.url, holder="first", **flags) as first:
        first.mutex("m").lock(timeout=0).release()
        with sentinels.client() as admin:
            admin.set("released", 1)
            assert admin.wait(1, 20_000) == 1
        sentinels.failover()
        first.mutex("m").lock(timeout=0, renew=False)
    with client(sentinels.url, holder="second", min_replicas=0) as second:
        try:
            second.mutex("m").lock(timeout=0, renew=False)
        except WouldBlock:
            assert holders == 1
        else:
            assert holders == 2


@pytest.mark.parametrize("death", ["kill", "pause"])
def test_a_dead_replica_stops_no_work_behind_sentinels(sentinels, death):
    async def in_a_task():
        async with AsyncKonductor(sentinels.url, namespace="races") as k:
            return await (await k.mutex("m").lock(timeout=0)).release()

    getattr(sentinels.replicas[0], death)()
    with client(sentinels.url) as k:
        work(k)
    assert asyncio.run(in_a_task()) == "released"


def test_a_master_that_is_cut_off_with_its_client_grants_nothing(sentinels):
    with client(sentinels.url, call_timeout_ms="4s") as k:
        work(k)
        sentinels.sever()
        sentinels.sentinel.kill()
        with pytest.raises(Unavailable):
            k.mutex("m").lock(timeout=0)


def test_with_a_replica_no_sentinel_is_needed(sentinels, monkeypatch):
    monkeypatch.setattr("konductor_core.drivers._sync.replicas.WAIT_MS", 20_000)
    with client(sentinels.url) as k:
        k.mutex("m").status()
        sentinels.sentinel.kill()
        work(k, "n")


def test_behind_sentinels_that_know_no_replica_nothing_waits(tmp_path):
    with SentinelSet("valkey", tmp_path, replicas=0) as alone:
        with alone.sentinel.client() as admin:
            admin.execute_command("SENTINEL", "SET", SERVICE, "down-after-milliseconds", 600_000)
        before = calls(alone.master, "wait")
        with client(alone.url) as k:
            work(k)
        assert calls(alone.master, "wait") == before


@pytest.mark.parametrize("user", ["default", "tenant"])
def test_behind_a_plain_url_each_grant_renewal_and_arrival_waits_for_the_replica(pair, user):
    master, _ = pair
    with client(master.url) as k, master.client() as admin:
        k.mutex("m").define()  # loads the functions
        admin.execute_command("ACL", "SETUSER", "tenant", "on", ">secret", *acl.tenant("races"))
    before = calls(master, "wait")
    login = "tenant:secret@" if user == "tenant" else ""
    with client(f"redis://{login}127.0.0.1:{master.port}") as k:
        work(k)
    assert calls(master, "wait") == before + 3


def test_a_waiter_does_not_begin_before_the_replica_has_its_grant(pair):
    master, _ = pair
    with client(master.url, holder="a") as a, client(master.url, holder="b") as b, ThreadPoolExecutor() as pool:
        a.mutex("m").define()
        held = a.mutex("m").lock(renew=False)
        before = calls(master, "wait")
        waiter = pool.submit(b.mutex("m").lock, timeout=20)
        until(lambda: calls(master, "wait") == before + 1, "it has queued")
        held.release()
        waiter.result()
        assert calls(master, "wait") >= before + 2


@pytest.mark.parametrize("death", ["kill", "pause"])
def test_a_dead_replica_stops_no_work_behind_a_plain_url(pair, death):
    master, replica = pair
    with client(master.url) as k:
        work(k, "before")
        getattr(replica, death)()
        work(k, "after")


def test_a_replica_that_comes_later_is_waited_for(pair, monkeypatch):
    master, replica = pair
    with client(master.url) as k, replica.client() as other, master.client() as admin:
        other.replicaof("NO", "ONE")
        until(lambda: not admin.info("replication")["connected_slaves"], "the master is alone")
        work(k, "alone")
        other.replicaof("127.0.0.1", master.port)
        until(lambda: admin.set("again", 1) and admin.wait(1, 100), "the replica acknowledges")
        monkeypatch.setattr(survey, "MAX_AGE", 0)
        before = calls(master, "wait")
        work(k, "together")
        assert calls(master, "wait") == before + 3


def test_a_replica_that_was_still_copying_is_waited_for_as_soon_as_it_is_online(fresh_server, monkeypatch):
    monkeypatch.setattr(survey, "MAX_AGE", 3600)
    monkeypatch.setattr(survey, "MAX_AGE_FOR_ROUTINE", 3600)
    master = fresh_server(tcp=True, options={"repl-diskless-sync-delay": "600"})
    fresh_server(options={"replicaof": f"127.0.0.1 {master.port}"})
    with client(master.url) as k, master.client() as admin:
        until(lambda: admin.info("replication")["connected_slaves"], "the replica asks for a copy")
        work(k, "copying")
        assert calls(master, "wait") == 0
        admin.config_set("repl-diskless-sync-delay", 0)
        until(lambda: admin.set("copied", 1) and admin.wait(1, 100), "the replica acknowledges")
        before = calls(master, "wait")
        work(k, "online")
        assert calls(master, "wait") == before + 3


def test_a_forbidden_wait_stops_no_work_unless_a_number_is_written(pair):
    master, _ = pair
    with master.client() as admin:
        admin.execute_command("ACL", "SETUSER", "default", "-wait")
    with client(master.url) as k:
        work(k)
    with client(master.url, min_replicas=1) as k, pytest.raises(Unavailable, match="does not allow"):
        k.mutex("m").lock(timeout=0)


def test_a_single_server_is_asked_once_and_never_waited_for(fresh_server, monkeypatch):
    monkeypatch.setattr(survey, "MAX_AGE", 3600)
    monkeypatch.setattr(survey, "MAX_AGE_FOR_ROUTINE", math.inf)
    server = fresh_server()
    before = calls(server, "info")
    with client(server.url) as k:
        for name in "abc":
            work(k, name)
    assert calls(server, "info") == before + 2  # one of them is that of `before`
    assert (calls(server, "wait"), calls(server, "role")) == (0, 0)


def test_in_a_cluster_a_master_without_its_replica_goes_on_only_with_a_majority(tmp_path):
    with ClusterSet("valkey", tmp_path, replicas=1) as cluster:
        owner = cluster.owner("races")
        with client(cluster.url, call_timeout_ms="6s") as k, owner.client(decode_responses=True) as admin:
            k.mutex("m").define()
            replica = cluster.nodes[3 + cluster.nodes.index(owner)]

            def is_listed():
                return len(slot_row(admin.execute_command("CLUSTER", "SLOTS"), "{races}")) > 3

            until(is_listed, "the owner lists its replica", timeout=60, interval=0.2)
            for node in cluster.nodes:  # from now on no node notices a failure
                with node.client() as node_admin:
                    node_admin.config_set("cluster-node-timeout", 600_000)
            replica.kill()
            before = calls(owner, "wait")
            work(k)
            assert calls(owner, "wait") >= before + 3
            for master in set(cluster.nodes[:3]) - {owner}:
                master.kill()
            with pytest.raises(Unavailable, match="the cluster does not confirm this master") as refused:
                k.mutex("m").lock(timeout=0)
            assert "a majority of the cluster's masters" in refused.value.hint
