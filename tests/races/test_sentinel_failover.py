"""Clients behind Sentinels: they leave a former master at the announcement, and calls outlast a failover."""

import asyncio
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
import redis

from konductor_core import AsyncKonductor, Konductor, WouldBlock
from konductor_core.drivers.threads.runtime import Flag
from konductor_core.errors import Unavailable
from konductor_core.settings.config import Settings
from tests.support.sentinels import SERVICE, SentinelSet
from tests.support.servers import PATIENCE, until


@pytest.fixture
def sentinels(tmp_path):
    with SentinelSet("valkey", tmp_path) as made:
        with Konductor(made.url, namespace="races") as k:
            k.mutex("m").define()
        yield made


class Tasks:
    """An `AsyncKonductor` in an event loop of its own."""

    def __init__(self, target):
        self.loop = asyncio.new_event_loop()
        self.thread = threading.Thread(target=self.loop.run_forever)
        self.thread.start()
        self.k = AsyncKonductor(target, namespace="races")

    def run(self, coroutine):
        return asyncio.run_coroutine_threadsafe(coroutine, self.loop).result(60)

    def lock(self, **options):
        async def lock():
            return await self.k.mutex("m").lock(**options)

        return self.run(lock())

    def close(self):
        self.run(self.k.close())
        self.loop.call_soon_threadsafe(self.loop.stop)
        self.thread.join()
        self.loop.close()


@pytest.fixture(params=["threads", "asyncio", "existing client"])
def lock(request, sentinels):
    """Lock the mutex with a client that has connected already."""
    if request.param == "asyncio":
        tasks = Tasks(sentinels.url)
        tasks.run(tasks.k.mutex("m").status())
        yield tasks.lock
        tasks.close()
        return
    existing = redis.Sentinel([("127.0.0.1", sentinels.sentinel.port)]).master_for(SERVICE)
    with Konductor(sentinels.url if request.param == "threads" else existing, namespace="races") as k:
        k.mutex("m").status()
        yield k.mutex("m").lock


def subscribers(sentinels):
    with sentinels.sentinel.client(decode_responses=True) as client:
        return sum(each["sub"] == "1" for each in client.client_list())


def never_demoted(master):
    """Refuse the Sentinel's command that would make it a replica, and with that close its connections."""
    with master.client() as client:
        client.execute_command("ACL", "SETUSER", "default", "-replicaof", "-slaveof")
    return master


def callers(server):
    with server.client(decode_responses=True) as client:
        return sum(each["cmd"] in {"fcall", "blpop"} for each in client.client_list())


@pytest.mark.extended(after=1)
def test_after_a_planned_failover_an_old_and_a_new_client_do_not_both_hold(sentinels, lock):
    former = never_demoted(sentinels.master)
    until(lambda: subscribers(sentinels), "the client listens")
    sentinels.failover()
    until(lambda: not callers(former), "the client has left the former master")
    with Konductor(sentinels.url, namespace="races") as new, new.mutex("m").lock(), pytest.raises(WouldBlock):
        lock(timeout=0)


@pytest.mark.usefixtures("no_heartbeat")
@pytest.mark.extended
def test_a_waiter_that_is_blocked_on_a_silent_master_moves_at_the_announcement(sentinels, lock):
    with Konductor(sentinels.url, namespace="races") as other, ThreadPoolExecutor() as pool:
        held = other.mutex("m").lock()
        waiter = pool.submit(lock, timeout=60)
        until(lambda: other.mutex("m").status().waiting, "it waits")
        sentinels.sever()
        sentinels.master.pause()
        held.release()  # outlasts the failover
        until(waiter.done, "the waiter holds")
        assert waiter.result().token > held.token


def test_the_subscription_ends_with_the_client(sentinels):
    with Konductor(sentinels.url, namespace="races") as k:
        k.mutex("m").status()
        until(lambda: subscribers(sentinels), "the client listens")
    until(lambda: not subscribers(sentinels), "it has left")


@pytest.mark.extended
def test_a_client_that_may_not_subscribe_asks_for_the_master(sentinels, lock):
    with sentinels.sentinel.client() as client:
        client.execute_command("ACL", "SETUSER", "default", "-subscribe")
        client.execute_command("CLIENT", "KILL", "TYPE", "pubsub")
    former = never_demoted(sentinels.master)
    sentinels.failover()
    until(lambda: not callers(former), "the client has left the former master")
    assert lock(timeout=0).token


def test_a_replica_that_the_sentinels_name_is_not_read(sentinels):
    with sentinels.sentinel.client() as client:
        client.execute_command("SENTINEL", "MONITOR", "stale", "127.0.0.1", sentinels.replicas[0].port, 2)
    settings = Settings.load({"redis_url": sentinels.url.replace(SERVICE, "stale"), "namespace": "races", "retries": 0})
    with Konductor(settings=settings) as k, pytest.raises(Unavailable, match="replica"):
        k.objects()


def test_a_wait_outlasts_a_replica_that_does_not_acknowledge(sentinels):
    flags = {"redis_url": sentinels.url, "namespace": "races", "min_replicas": 1, "socket_timeout_ms": "400ms"}
    (replica,) = sentinels.replicas
    replica.pause()
    told = Flag()
    with Konductor(settings=Settings.load(flags | {"retries": 0})) as k, ThreadPoolExecutor() as pool:
        waiter = pool.submit(k.mutex("m").lock, timeout=60, on_progress=lambda _: told.set())
        until(lambda: told.is_set() or waiter.done(), "it has tried")
        replica.resume()
        assert waiter.result().token


@pytest.mark.parametrize("is_existing", [False, True])
@pytest.mark.parametrize("refusal", [("min-replicas-to-write", "1"), ("replicaof", "127.0.0.1 1")])
@pytest.mark.extended
def test_a_sentinel_that_is_cut_off_with_a_former_master_is_passed_over(sentinels, fresh_server, refusal, is_existing):
    former = fresh_server(tcp=True, options=dict([refusal]))
    stale = fresh_server(sentinel=True, options={"sentinel": f"monitor {SERVICE} 127.0.0.1 {former.port} 2"})
    existing = redis.Sentinel([("127.0.0.1", each.port) for each in (stale, sentinels.sentinel)]).master_for(SERVICE)
    url = sentinels.url.replace("://", f"://127.0.0.1:{stale.port},")
    with Konductor(existing if is_existing else url, namespace="races") as k:
        assert k.mutex("m").lock(timeout=PATIENCE).token
