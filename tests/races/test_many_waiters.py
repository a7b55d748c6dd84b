"""The waiters of one client share connections, and keep all promises of the queue."""

import asyncio
import os
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

import fakeredis
import pytest

from konductor_core import AsyncKonductor, Konductor, Unavailable, WaitTimeout
from konductor_core.storage import acl, keys
from konductor_core.values.identity import Kind
from tests.support.proxy import Proxy
from tests.support.servers import PATIENCE, full_of_threads, until
from tests.support.waiters import NAMESPACE, Tasks, Threads, all_share, await_listening, both

__all__ = ["all_share"]

pytestmark = [pytest.mark.connections, pytest.mark.usefixtures("no_heartbeat")]

MANY = 240
MUTEX = keys.ObjectKeys(NAMESPACE, Kind.MUTEX, "m")


@pytest.fixture
def server(fresh_server):
    return fresh_server()


@pytest.fixture
def client(server):
    with server.client(decode_responses=True) as made:
        yield made


@pytest.fixture
def k(server):
    with Konductor(server.url, namespace=NAMESPACE) as made:
        made.mutex("m").define("1h")
        yield made


def lock(k, _number):
    return k.mutex("m")


def await_queue(k, count):
    until(lambda: k.mutex("m").status().waiting == count, f"{count} wait")


def held_mutex(k):
    return k.mutex("m").lock().release, lock


def held_keys(k):
    k.mutex("table").define("1h", keyed=True)
    leases = [k.mutex("table", key=number).lock() for number in range(MANY)]
    return lambda: [lease.release() for lease in reversed(leases)], lambda k, number: k.mutex("table", key=number)


def writer(k):
    k.rwmutex("rw").define("1h")
    return k.rwmutex("rw").write().release, lambda k, _: k.rwmutex("rw").read()


def paused_rate_limit(k):
    k.semaphore("rate").define(MANY // 2, window="1s")
    k.semaphore("rate").pause()
    return k.semaphore("rate").resume, lambda k, _: k.semaphore("rate")


def one_of_several(k):
    k.semaphore("s").define(3)
    return k.mutex("m").lock().release, lambda k, _: k.acquire_all({"mutex/m": 1, "semaphore/s": 1})


@both
@pytest.mark.parametrize("obstacle", [held_mutex, held_keys, writer, paused_rate_limit, one_of_several])
def test_many_waiters_get_their_turns_on_few_connections(server, client, k, runtime, obstacle):
    clear, block = obstacle(k)
    with runtime(server.url) as crowd:
        crowd.start(MANY, block)
        until(lambda: len(client.keys(keys.request(NAMESPACE, "*"))) == MANY, "all have their places")
        assert len(client.client_list()) <= 100
        clear()
        crowd.finish()
        assert len(client.client_list()) <= 100
        until(lambda: not any({"b", "P"} & set(row["flags"]) for row in client.client_list()), "nothing listens")


@both
@pytest.mark.usefixtures("all_share")
def test_priorities_and_the_order_hold_between_clients(server, client, k, runtime):
    k.mutex("m").define("1h", max_bypass="1h")
    held = k.mutex("m").lock()
    with runtime(server.url) as crowd, runtime(server.url) as other:
        other.served, other.waits = crowd.served, crowd.waits
        for number in range(30):
            waiter = other if number == 20 else crowd
            waiter.start(1, lambda k, number: k.mutex("m").guard(priority=int(number == 29)))
            await_listening(client, number + 1)
        held.release()
        crowd.finish()
    assert crowd.served == [29, *range(29)]


def test_cancelling_half_of_the_tasks_leaks_no_permit(server, k):
    held = k.mutex("m").lock()
    with Tasks(server.url) as crowd:
        crowd.start(MANY, lock)
        await_queue(k, MANY)
        held.release()
        for wait in crowd.waits[::2]:
            wait.cancel()
        crowd.finish()
    status = k.mutex("m").status()
    assert (list(status.holders), status.waiting) == ([], 0)
    assert set(crowd.served) >= set(range(1, MANY, 2))


@both
@pytest.mark.usefixtures("all_share")
def test_a_timeout_ends_only_its_own_wait(server, k, runtime):
    held = k.mutex("m").lock()
    with runtime(server.url) as crowd:
        crowd.start(3, lock)
        crowd.start(1, lambda k, _: k.mutex("m").guard(timeout="200ms"))
        assert isinstance(crowd.waits.pop().exception(PATIENCE), WaitTimeout)
        await_queue(k, 3)
        held.release()
        crowd.finish()


@both
@pytest.mark.usefixtures("all_share")
def test_closing_the_client_ends_its_shared_waits(server, client, k, runtime):
    k.mutex("m").lock()
    before = len(client.client_list())
    with runtime(server.url) as crowd:
        crowd.start(20, lock)
        await_listening(client, 20)
        crowd.close()
        assert {type(wait.exception(PATIENCE)) for wait in crowd.waits} == {Unavailable}
        until(lambda: len(client.client_list()) <= before, "no connection is left")


@both
@pytest.mark.parametrize("kind", ["normal", "pubsub"])
@pytest.mark.usefixtures("all_share")
def test_waiters_get_a_new_listener_after_a_lost_connection(server, client, k, runtime, kind):
    held = k.mutex("m").lock()
    with runtime(server.url) as crowd:
        crowd.start(20, lock)
        former = await_listening(client, 20)
        client.client_kill_filter(_type=kind, skipme=True)
        await_listening(client, 20, but=former)
        held.release()
        crowd.finish()


@both
@pytest.mark.parametrize("command", ["permit_listen", "BLPOP", "SUBSCRIBE"])
@pytest.mark.usefixtures("all_share")
def test_a_lost_reply_to_the_listener_loses_no_waiter(server, client, k, runtime, command):
    held = k.mutex("m").lock()
    with Proxy(server) as proxy, runtime(proxy.url) as crowd:
        proxy.lose_reply(command)
        crowd.start(5, lock)
        await_listening(client, 5)
        held.release()
        crowd.finish()


@both
@pytest.mark.parametrize("limit", ["max_connections", "maxclients"])
def test_waiters_share_the_few_connections_that_are_allowed(server, client, k, runtime, limit):
    held, url = k.mutex("m").lock(), server.url
    if limit == "maxclients":
        client.config_set("maxclients", 8)
    else:
        url += "?max_connections=5"
    with runtime(url) as crowd:
        crowd.start(40, lock)
        await_listening(client, 35)
        held.release()
        crowd.finish()


@both
def test_a_client_without_a_connection_for_waits_warns_once_and_polls(server, k, runtime, caplog):
    held = k.mutex("m").lock()
    with runtime(f"{server.url}?max_connections=1") as crowd:
        crowd.start(1, lock)
        until(lambda: "poll every 2 s" in caplog.text, "it warns")
        held.release()
        crowd.finish()
    assert caplog.text.count("poll every 2 s") == 1


@pytest.mark.usefixtures("all_share")
def test_a_client_that_can_start_no_thread_warns_once_and_polls(k, caplog):
    held = k.mutex("m").lock()

    def release_after_the_warning():
        try:
            until(lambda: "no thread can start" in caplog.text, "it warns")
        finally:
            held.release()

    with ThreadPoolExecutor(1) as threads:
        released = threads.submit(release_after_the_warning)
        with full_of_threads():
            lease = k.mutex("m").lock(holder="waiter", renew=False)
        lease.release()
        released.result()
    assert caplog.text.count("poll every 2 s meanwhile: no thread can start") == 1


@both
@pytest.mark.parametrize("without", [(), ("resetchannels", "-ping")])
@pytest.mark.usefixtures("all_share")
def test_a_tenant_needs_no_further_rights(server, client, k, runtime, without):
    client.execute_command("ACL", "SETUSER", "tenant", "on", ">secret", *acl.tenant(NAMESPACE), *without)
    held = k.mutex("m").lock()
    with runtime(f"unix://tenant:secret@{server.socket}") as crowd:
        crowd.start(20, lock)
        await_queue(k, 20)
        until(lambda: "cmdstat_blpop" in client.info("commandstats"), "they do not poll")
        held.release()
        crowd.finish()


@both
@pytest.mark.usefixtures("all_share")
def test_a_message_for_any_waiter_goes_back_if_its_recipient_has_left(server, client, k, runtime):
    k.mutex("other").define()
    k.mutex("other").lock(ttl="1h")
    k.mutex("m").lock()
    with runtime(server.url) as crowd:
        crowd.start(1, lambda k, _: k.mutex("other"))
        await_listening(client, 1)
        crowd.start(1, lambda k, _: k.mutex("m").guard(timeout="200ms"))
        assert isinstance(crowd.waits[1].exception(PATIENCE), WaitTimeout)
        client.rpush(MUTEX.guard, "watch 10")
        until(lambda: client.lrange(MUTEX.guard, 0, -1) == ["watch 10"], "a waiter of another client can have it")


@pytest.mark.usefixtures("all_share")
def test_a_forked_child_leaves_its_parents_listener_alone(server, client, k):
    held = k.mutex("m").lock()
    with Threads(server.url) as crowd:
        crowd.start(3, lock)
        former = await_listening(client, 3)
        child = os.fork()
        if child == 0:
            try:
                crowd.k.mutex("m").lock(timeout="5m").release()
                crowd.close()
                os._exit(0)
            finally:
                os._exit(1)
        await_listening(client, 1, but=former)
        held.release()
        assert os.waitpid(child, 0)[1] == 0
        crowd.finish()


@both
@pytest.mark.usefixtures("all_share")
def test_the_listener_keeps_the_places_of_waiters_far_back(server, client, k, runtime, monkeypatch):
    k.mutex("m").lock()
    client.zadd(f"{MUTEX.meta}:queue", {f"ahead-{number}": 0 for number in range(1000)})
    with runtime(server.url) as crowd:
        crowd.start(3, lock)
        await_listening(client, 3)
        requests = client.keys(keys.request(NAMESPACE, "*"))
        for request in requests:
            client.persist(request)
        monkeypatch.setattr(runtime.multiplexer, "HEARTBEAT_AFTER", 1e-4)
        until(lambda: all(client.pttl(request) > 0 for request in requests), "all have a new TTL")


def test_a_probe_of_a_busy_client_waits_for_a_connection_instead_of_leaving_the_server(server, k, monkeypatch):
    monkeypatch.setattr("konductor_core.drivers._async.server.PROBE_INTERVAL", 0)
    monkeypatch.setattr("konductor_core.drivers._async.server.PROBE_TIMEOUT", PATIENCE)

    async def main():
        async with AsyncKonductor(server.url, namespace=NAMESPACE, call_timeout="5m") as busy:
            await busy.mutex("m").lock(holder="a")
            await asyncio.gather(busy.mutex("m").lock(holder="a"), busy.mutex("m").status())
            return (await busy.driver.servers.owner("")).pool.term

    assert asyncio.run(main()) == 0


CRAWLER = """
import asyncio, sys
from konductor_core import AsyncKonductor
async def main():
    mutex = AsyncKonductor(sys.argv[1], namespace="etl").mutex("m")
    await asyncio.gather(*(mutex.lock() for _ in range(60)))
asyncio.run(main())
"""


@pytest.mark.usefixtures("all_share")
def test_the_waiters_of_a_killed_process_do_not_get_a_claim_window_each(server, client, k):
    held = k.mutex("m").lock()
    with subprocess.Popen([sys.executable, "-c", CRAWLER, server.url]) as process:
        try:
            await_listening(client, 44)
        finally:
            process.kill()
    until(lambda: not client.pubsub_channels(), "Redis has noticed")
    with Tasks(server.url) as crowd:
        crowd.start(1, lock)
        await_listening(client, 45)
        held.release()
        crowd.finish()
    assert "lapsed" not in {event.type for event in k.mutex("m").events()}


@pytest.mark.extended
@pytest.mark.parametrize("runtime, fake", [(Threads, fakeredis.FakeRedis), (Tasks, fakeredis.FakeAsyncRedis)])
def test_waiters_share_connections_to_fakeredis(runtime, fake):
    server = fakeredis.FakeServer()
    client = fakeredis.FakeRedis(server=server)
    with Konductor(client, namespace=NAMESPACE) as k, runtime(fake(server=server)) as crowd:
        k.mutex("m").define("1h")
        held = k.mutex("m").lock()
        crowd.start(24, lock)
        await_listening(client, 8)
        held.release()
        crowd.finish()
