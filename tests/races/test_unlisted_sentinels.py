"""A Sentinel that leads no failover confirms the former master. If the URL may lack the leader, replicas are asked."""

import asyncio

import pytest

from konductor_core import AsyncKonductor, Konductor, Unavailable
from konductor_core.drivers._sync.sentinels import Sentinels
from konductor_core.drivers.thread_runtime.connection import Connection
from konductor_core.flows.acquisition.permits import RENEW
from konductor_core.settings.config import Settings
from konductor_core.storage import acl
from tests.cli.reports import examined
from tests.support.sentinels import SERVICE, SentinelSet
from tests.support.servers import until

pytestmark = pytest.mark.server


def send(server, *words):
    with server.client(decode_responses=True) as admin:
        return admin.execute_command(*words)


def settings(url):
    return Settings.load({"redis_url": url, "namespace": "races", "retries": 0})


@pytest.fixture
def servers(tmp_path, monkeypatch):
    """A master with two replicas, and a Sentinel that knows of a second one and begins no failover."""
    monkeypatch.setattr(Sentinels, "listen", lambda *_: None)
    # On a busy machine, no server must seem dead.
    monkeypatch.setattr("konductor_core.drivers.topology.sentinels.MAX_PING_AGE_MS", 600_000)
    with SentinelSet("valkey", tmp_path, replicas=2) as started:
        send(started.sentinel, "SENTINEL", "SET", SERVICE, "down-after-milliseconds", 600_000)
        send(started.sentinel, "SENTINEL", "DEBUG", "info-period", 100)
        until(started._is_whole, "the Sentinel knows the replicas")
        address = f"127.0.0.1,{started.master.port}"
        send(started.sentinel, "PUBLISH", "__sentinel__:hello", f"{address},{'a' * 40},0,{SERVICE},{address},0")
        with Konductor(settings=settings(started.url)) as k:
            k.mutex("m").define(keyed=True)
        yield started


def promote(replica):
    """Do what the leader of a failover does first. The other replica goes on following the former master."""
    send(replica, "REPLICAOF", "NO", "ONE")
    send(replica, "ACL", "SETUSER", "default", "-replicaof", "-slaveof")  # or the Sentinel would soon undo that


def tenant(servers, known_by):
    """Return a client whose user has no INFO, and exists only on the first `known_by` servers."""
    for server in servers.servers[:known_by]:
        send(server, "ACL", "SETUSER", "app", "on", ">pw", *acl.tenant("races"))
    return Konductor(settings=settings(servers.url.replace("://", "://app:pw@")))


def lock(k, key):
    return k.mutex("m", key=key).lock(timeout=0, ttl="1h", renew=False)


def test_a_master_that_a_replica_has_replaced_grants_and_renews_nothing(servers):
    async def lock_in_a_task():
        async with AsyncKonductor(settings=settings(servers.url)) as client:
            await client.mutex("m", key="c").lock(timeout=0)

    with Konductor(settings=settings(servers.url)) as k:
        lease = lock(k, "a")
        promote(servers.servers[1])
        for call in (lambda: lock(k, "b"), lease.renew, lambda: asyncio.run(lock_in_a_task())):
            with pytest.raises(Unavailable, match="a replica has replaced this master"):
                call()


def test_a_master_that_has_not_come_from_this_one_stops_no_work(servers):
    """Such as the former master, which the Sentinels list as a replica some seconds before they demote it."""
    send(servers.servers[1], "REPLICAOF", "NO", "ONE")
    # A second promotion, with no master to copy in between, gives it another previous replication ID.
    send(servers.servers[1], "REPLICAOF", "127.0.0.1", servers.sentinel.port)
    promote(servers.servers[1])
    with Konductor(settings=settings(servers.url)) as k:
        assert lock(k, "a").release() == "released"


def test_a_user_that_cannot_tell_keeps_its_locks_and_gets_no_new_one(servers):
    with tenant(servers, 1) as k:
        lease = lock(k, "a")
    promote(servers.servers[1])
    for known_by in (1, 3):
        with tenant(servers, known_by) as k:
            with pytest.raises(Unavailable, match="may have replaced this master"):
                lock(k, "b")
            assert k.mutex("m", key="a").renew(holder=lease.holder).token == lease.token


def test_a_replica_that_is_cut_off_stops_no_work_even_without_a_login_there(servers):
    def is_noticed():
        with servers.sentinel.client(decode_responses=True) as admin:
            return any(int(replica["master-link-down-time"]) for replica in admin.sentinel_slaves(SERVICE))

    send(servers.servers[1], "CONFIG", "SET", "masteruser", "nobody", "masterauth", "wrong")
    send(servers.servers[1], "CLIENT", "KILL", "TYPE", "master")
    until(is_noticed, "the Sentinel knows of the broken link")
    for known_by in (1, 3):
        with tenant(servers, known_by) as k:
            assert lock(k, "a").release() == "released"


def test_a_waiter_does_not_confirm_its_grant_by_a_renewal(servers, monkeypatch):
    """A renewal passes if the replicas cannot be asked, and the grant may be that of a former master."""
    sent, exchange = [], Connection.exchange

    def record(connection, words, *rest):
        sent.extend(words)
        return exchange(connection, words, *rest)

    monkeypatch.setattr(Connection, "exchange", record)
    with Konductor(settings=settings(servers.url)) as k, Konductor(settings=settings(servers.url)) as rival:
        lease = lock(k, "a")
        assert rival.mutex("m", key="a").lock(renew=False, on_progress=lambda _: lease.release()).token > lease.token
    assert RENEW not in sent


def test_a_sentinel_that_hides_the_replicas_stops_no_work_and_is_reported(servers, tmp_path, caplog):
    assert examined(servers.url, tmp_path)[1]["replicas"]["verdict"] == "ok"
    send(servers.sentinel, "ACL", "SETUSER", "default", "-sentinel|replicas")
    finding = examined(servers.url, tmp_path)[1]["replicas"]
    assert (finding["verdict"], "+sentinel|replicas" in finding["remedy"]) == ("warn", True)
    both_listed = servers.url.replace(f"/{SERVICE}", f",localhost:{servers.sentinel.port}/{SERVICE}")
    assert examined(both_listed, tmp_path)[1]["replicas"]["verdict"] == "ok"
    servers.servers[1].kill()
    with Konductor(settings=settings(servers.url)) as k:
        assert lock(k, "a").renew().release() == "released"
    assert caplog.text.count("+sentinel|replicas") == 1
