"""One library object in many threads: what it keeps open, what it closes, and when."""

import asyncio
import os
import random
import subprocess
import sys
import threading
from contextlib import suppress
from typing import TYPE_CHECKING

import pytest
import redis

from konductor_core.aio import AsyncKonductor
from konductor_core.client import Konductor
from konductor_core.errors import Unavailable, WaitTimeout, WouldBlock
from konductor_core.flows.acquisition.permits import Released
from konductor_core.values.identity import Kind
from tests.support.checker import Rules, check_permits
from tests.support.servers import PATIENCE, until

if TYPE_CHECKING:
    from collections.abc import Callable

    from tests.conftest import FreshServer
    from tests.races.conftest import Lag, Place
    from tests.support.servers import Server

pytestmark = pytest.mark.connections


THREADS = 12


def connections(client: redis.Redis) -> int:
    """Return the number of connections to the server, without the one that asks."""
    return len(client.client_list()) - 1


def run_all(work: Callable[[int], None]) -> list[threading.Thread]:
    threads = [threading.Thread(target=work, args=(number,)) for number in range(THREADS)]
    for thread in threads:
        thread.start()
    return threads


def test_many_threads_share_one_library_object(place: Place, lag: Lag) -> None:
    semaphore = place.k.semaphore("one")
    semaphore.define(permits=3)

    def work(number: int) -> None:
        chance = random.Random(number)
        for _ in range(12):
            with semaphore.acquire(chance.choice((1, 1, 2)), ttl="20s", timeout="30s"):
                threading.Event().wait(chance.uniform(0, 0.01))

    with place.record("one") as recorder:
        for thread in run_all(work):
            thread.join(60)
        events = recorder.complete()
    assert check_permits(events, Rules(script_ms=2 + lag.worst_ms)) == []
    assert sum(event.type == "released" for event in events) == THREADS * 12
    assert semaphore.status().in_use == 0


def test_waits_that_end_keep_no_connections(any_server: Server) -> None:
    with any_server.client() as client, Konductor(any_server.url, namespace="races") as k:
        k.semaphore("one").define(permits=1)
        k.barrier("all").define(expected=2)
        k.semaphore("one").acquire(holder="other")
        before = connections(client)
        for _ in range(10):
            with pytest.raises(WouldBlock):
                k.semaphore("one").acquire(timeout=0)
            with pytest.raises(WaitTimeout):
                k.semaphore("one").acquire(timeout="20ms")
            with pytest.raises(WaitTimeout):
                k.barrier("all").wait(timeout="20ms")
        until(lambda: connections(client) <= before + 1, "only what is used again stays open")


def test_a_forked_child_that_closes_is_closed_and_leaves_its_parents_connections_alone(any_server: Server) -> None:
    with Konductor(any_server.url, namespace="races") as k, any_server.client() as client:
        k.semaphore("one").define(permits=1)
        before = connections(client)
        child = os.fork()
        if child == 0:
            try:
                k.close()
                k.semaphore("one").status()
            except Unavailable:
                os._exit(0)
            finally:
                os._exit(1)
        assert os.waitpid(child, 0)[1] == 0
        assert connections(client) <= before
        assert k.semaphore("one").status().spec.permits == 1


def test_closing_ends_every_wait_and_closes_every_connection(any_server: Server) -> None:
    ended: list[type[Exception]] = []
    with any_server.client() as client:
        before = connections(client)  # of earlier tests
        k = Konductor(any_server.url, namespace="races")
        k.semaphore("one").define(permits=1)
        k.barrier("all").define(expected=2)
        k.semaphore("one").acquire(holder="other")

        def wait(number: int) -> None:
            try:
                k.semaphore("one").acquire() if number % 2 else k.barrier("all").wait()
            except Unavailable as error:
                ended.append(type(error))

        threads = run_all(wait)
        until(lambda: k.semaphore("one").status().waiting == THREADS // 2, "half of them wait for a permit")
        until(lambda: k.barrier("all").status().waiting == THREADS // 2, "half of them wait for the barrier")
        k.close()
        for thread in threads:
            thread.join(PATIENCE)
        assert ended == [Unavailable] * THREADS
        until(lambda: connections(client) <= before, "no connection is left")


@pytest.mark.parametrize("scheme", ["redis", "redis+cluster"])
def test_a_closed_client_says_so_even_if_it_never_connected(scheme: str) -> None:
    k = Konductor(f"{scheme}://localhost:1", namespace="races")
    k.close()
    with pytest.raises(Unavailable, match="this client is closed"):
        k.semaphore("one").status()


def end_connections(server) -> None:
    """End the connections between two commands, as the news of another master does to those in use."""
    for connection in server.pool._connections():
        connection.shut_down()


def test_a_call_is_repeated_if_the_client_has_ended_its_connection_before_it(any_server: Server) -> None:
    with Konductor(any_server.url, namespace="races") as k:
        k.mutex("ended").define()
        end_connections(k.driver.servers.owner(""))
        assert k.mutex("ended").status().phase == "Unlocked"


def test_so_is_a_call_of_a_task(any_server: Server) -> None:
    async def call() -> str:
        async with AsyncKonductor(any_server.url, namespace="races") as k:
            await k.mutex("ended").define()
            end_connections(await k.driver.servers.owner(""))
            return (await k.mutex("ended").status()).phase

    assert asyncio.run(call()) == "Unlocked"


def test_a_nudge_that_names_no_object_is_left_out(any_server: Server) -> None:
    with any_server.client() as client, Konductor(any_server.url, namespace="races") as k:
        nudges = k.nudges(interval=5)
        assert next(nudges) is None
        client.publish("konductor:{races}:nudge", "hello")
        k.semaphore("one").define(permits=1)
        assert next(nudges) == (Kind.SEMAPHORE, "one")
        nudges.close()


def test_nudges_that_are_closed_give_their_connection_back(any_server: Server) -> None:
    with any_server.client() as client, Konductor(any_server.url, namespace="races") as k:
        for _ in range(3):
            nudges = k.nudges(interval=5)
            assert next(nudges) is None
            assert client.pubsub_numsub("konductor:{races}:nudge")[0][1] == 1
            nudges.close()
            until(lambda: client.pubsub_numsub("konductor:{races}:nudge")[0][1] == 0, "nobody listens")


WAITERS = 40
ALLOWED = 12
"""Clients of the server, the tests' own among them."""


def test_a_holder_and_every_waiting_thread_get_their_turn_where_few_clients_are_allowed(
    fresh_server: FreshServer,
) -> None:
    server = fresh_server(options={"maxclients": str(ALLOWED)})
    got: list[bool] = []
    with Konductor(server.url, namespace="races") as k:
        k.semaphore("one").define(permits=1)
        k.barrier("all").define(expected=1)
        held = k.semaphore("one").acquire(ttl="1h", renew=True)

        def wait(number: int) -> None:
            if number % 4:
                k.semaphore("one").acquire(timeout="30s", renew=True).release()
            else:
                k.barrier("all").wait(timeout="30s")
            got.append(True)

        threads = [threading.Thread(target=wait, args=(number,), daemon=True) for number in range(WAITERS)]
        for thread in threads:
            thread.start()
        until(lambda: k.semaphore("one").status().waiting == WAITERS * 3 / 4, "all wait")
        held.renew()
        assert held.release() is Released.RELEASED
        k.barrier("all").arrive("x")
        until(lambda: len(got) == WAITERS, "every thread had its turn")


def test_a_call_takes_the_connection_of_a_wait_when_none_is_left(fresh_server: FreshServer) -> None:
    server = fresh_server(options={"maxclients": str(ALLOWED)})
    with Konductor(server.url, namespace="races") as k, server.client() as client, server.client() as another:
        client.ping()  # it keeps this connection
        k.semaphore("one").define(permits=1)
        held = k.semaphore("one").acquire(ttl="30s")
        threads = [
            threading.Thread(target=lambda: k.semaphore("one").acquire(timeout="30s").release(), daemon=True)
            for _ in range(ALLOWED)
        ]
        for thread in threads:
            thread.start()
        until(lambda: len(client.client_list()) == ALLOWED, "all connections are taken")

        def take_idle() -> bool:
            k.driver.servers.owner("").pool.disconnect()
            with suppress(redis.RedisError):  # the server still counts it, or a thread was faster
                return bool(another.ping())
            return False

        until(take_idle, "another client has the idle connection")
        assert held.release() is Released.RELEASED
        for thread in threads:
            thread.join(PATIENCE)
        assert not any(thread.is_alive() for thread in threads)


FEW_FILES = """
import resource, socket, sys, threading
from konductor_core import Konductor
resource.setrlimit(resource.RLIMIT_NOFILE, (48, 48))
with Konductor(sys.argv[1], namespace="races") as k:
    semaphore = k.semaphore("one")
    semaphore.define(permits=1)
    held = semaphore.acquire(ttl="30s")
    released = []
    def look_up(*arguments, real=socket.getaddrinfo):
        threading.Event().wait(float(sys.argv[2]))
        return real(*arguments)
    socket.getaddrinfo = look_up
    descriptors = []
    sys.addaudithook(lambda event, given: event == "socket.connect" and descriptors.append(given[0].fileno()))
    def work():
        released.append(semaphore.acquire(timeout="30s").release())
    threads = [threading.Thread(target=work) for _ in range(60)]
    for thread in threads:
        thread.start()
    while semaphore.status().waiting < len(threads):
        pass
    open(sys.executable).close()
    held.release()
    for thread in threads:
        thread.join()
    assert max(descriptors) < 47, "a connection has taken the last file"
    print(released.count("released"))
"""


@pytest.mark.parametrize("lookup_seconds", ["0", "0.2"])
def test_waiting_threads_leave_files_to_a_program_that_may_open_few(any_server: Server, lookup_seconds: str) -> None:
    process = subprocess.run(
        [sys.executable, "-c", FEW_FILES, any_server.url, lookup_seconds],
        check=False,
        capture_output=True,
        text=True,
        timeout=30,
    )
    assert (process.returncode, process.stdout) == (0, "60\n"), process.stderr


@pytest.mark.parametrize("maxmemory,warnings", [("100mb", 1), ("0", 0)])
@pytest.mark.parametrize("is_async", [False, True], ids=["threads", "asyncio"])
def test_a_server_that_evicts_keys_is_warned_of_once(fresh_server, caplog, maxmemory, warnings, is_async):
    server = fresh_server(options={"maxmemory": maxmemory, "maxmemory-policy": "volatile-lru"})

    async def in_a_task():
        async with AsyncKonductor(server.url, namespace="races") as k:
            await k.barrier("b").arrive("a")

    for _ in range(2):
        with Konductor(server.url, namespace="races") as k:
            k.barrier("b").define(2)
            asyncio.run(in_a_task()) if is_async else k.barrier("b").arrive("a")
    assert sum("maxmemory-policy volatile-lru" in each for each in caplog.messages) == warnings
