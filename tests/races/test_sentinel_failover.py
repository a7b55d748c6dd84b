"""Clients behind Sentinels: they leave a former master at the announcement, and calls outlast a failover."""

import asyncio
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing

import pytest
import redis

from konductor_core import AsyncKonductor, Konductor, WouldBlock
from konductor_core.drivers.thread_runtime.runtime import Flag
from konductor_core.errors import Unavailable
from konductor_core.settings.config import Settings
from konductor_core.values.durations import HOUR
from tests.support.sentinels import SERVICE, SentinelSet
from tests.support.servers import PATIENCE, until

pytestmark = pytest.mark.server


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
        return sum(each["sub"] != "0" for each in client.client_list())


def never_demoted(master):
    """Refuse the Sentinel's command that would make it a replica, and with that close its connections."""
    with master.client() as client:
        client.execute_command("ACL", "SETUSER", "default", "-replicaof", "-slaveof")
    return master


def callers(server):
    with server.client(decode_responses=True) as client:
        return sum(each["cmd"] in {"fcall", "wait", "blpop"} for each in client.client_list())


def test_after_a_planned_failover_an_old_and_a_new_client_do_not_both_hold(sentinels, lock):
    former = never_demoted(sentinels.master)
    until(lambda: subscribers(sentinels), "the client listens")
    sentinels.failover()
    until(lambda: not callers(former), "the client has left the former master")
    with Konductor(sentinels.url, namespace="races") as new, new.mutex("m").lock(), pytest.raises(WouldBlock):
        lock(timeout=0)


@pytest.mark.usefixtures("no_heartbeat")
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
def test_a_sentinel_that_is_cut_off_with_a_former_master_is_passed_over(sentinels, fresh_server, refusal, is_existing):
    former = fresh_server(tcp=True, options=dict([refusal]))
    stale = fresh_server(sentinel=True, options={"sentinel": f"monitor {SERVICE} 127.0.0.1 {former.port} 2"})
    existing = redis.Sentinel([("127.0.0.1", each.port) for each in (stale, sentinels.sentinel)]).master_for(SERVICE)
    url = sentinels.url.replace("://", f"://127.0.0.1:{stale.port},")
    with Konductor(existing if is_existing else url, namespace="races") as k:
        assert k.mutex("m").lock(timeout=PATIENCE).token


NARROW_RULE = "resetchannels -@all +ping +subscribe +client|setname +sentinel|masters &+switch-master"
"""What the manual of earlier releases allows a Sentinel's user."""


@pytest.fixture
def slow(tmp_path):
    """Servers whose failover does not end: the second replica neither follows the new master, nor counts as down."""
    with SentinelSet("valkey", tmp_path, replicas=2) as made:
        with made.sentinel.client() as client:
            client.execute_command(
                "SENTINEL", "SET", SERVICE, "failover-timeout", HOUR, "down-after-milliseconds", HOUR
            )
            client.execute_command("ACL", "SETUSER", "narrow", "on", ">secret", *NARROW_RULE.split())
        lagging = never_demoted(made.replicas[0])
        with lagging.client() as client:
            client.config_set("replica-priority", 1000)
            client.client_kill_filter(_type="normal")  # the Sentinel connects again, and reads the priority
        until(lambda: priorities(made) == {100, 1000}, "the Sentinel knows which replica to promote")
        with Konductor(made.url, namespace="races") as k:
            k.mutex("m").define()
        never_demoted(made.master)
        yield made


def priorities(sentinels):
    with sentinels.sentinel.client() as client:
        return {int(replica["slave-priority"]) for replica in client.sentinel_slaves(SERVICE)}


def narrow_client(url):
    flags = {"redis_url": url, "namespace": "races", "sentinel_username": "narrow", "sentinel_password": "secret"}
    return Konductor(settings=Settings.load(flags | {"call_timeout_ms": "4s"}))


@pytest.mark.parametrize("is_asyncio", [False, True])
def test_clients_follow_the_promotion_while_a_slow_replica_delays_the_announcement(slow, is_asyncio):
    former = slow.master
    with ExitStack() as stack:
        if is_asyncio:
            lock = stack.enter_context(closing(Tasks(slow.url))).lock
        else:
            lock = stack.enter_context(Konductor(slow.url, namespace="races")).mutex("m").lock
        lock(ttl="1s")
        until(lambda: subscribers(slow), "the client listens")
        slow.failover()
        until(lambda: not callers(former), "the client has left the former master")
        with Konductor(slow.url, namespace="races") as new, new.mutex("m").lock(), pytest.raises(WouldBlock):
            lock(timeout=0)
        assert not callers(former)


def test_a_user_that_may_only_list_masters_leaves_the_former_one_and_takes_the_word_of_another_sentinel(
    slow, fresh_server
):
    former = slow.master
    watch = {"sentinel": f"monitor {SERVICE} 127.0.0.1 {former.port} 2", "user": f"narrow on >secret {NARROW_RULE}"}
    other = fresh_server("valkey", sentinel=True, options=watch)
    with narrow_client(slow.url) as alone, narrow_client(slow.url.replace("/k", f",127.0.0.1:{other.port}/k")) as k:
        for client in (alone, k):
            client.mutex("m").status()
        until(lambda: subscribers(slow) == 2, "both listen to the Sentinel that will lead")
        slow.failover()
        until(lambda: not callers(former), "both have left the former master")
        with pytest.raises(Unavailable, match="failover") as refused:
            alone.mutex("m").lock(timeout=0)
        assert "+sentinel|get-master-addr-by-name" in refused.value.hint
        with k.mutex("m").lock(timeout=PATIENCE):
            assert callers(slow.master)
            assert not callers(former)


def test_a_sentinel_that_has_not_heard_of_the_promotion_is_passed_over(slow, fresh_server):
    former = fresh_server("valkey", tcp=True)  # a server apart: Sentinels hear of each other through those they share
    watch = {"sentinel": f"monitor {SERVICE} 127.0.0.1 {former.port} 2", "user": f"narrow on >secret {NARROW_RULE}"}
    deaf = fresh_server("valkey", sentinel=True, options=watch)
    slow.failover()
    url = slow.url.replace("/k", f",127.0.0.1:{deaf.port}/k")
    with narrow_client(url) as k, pytest.raises(Unavailable, match="failover"):
        k.objects()
