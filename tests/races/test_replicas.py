"""With MIN_REPLICAS, no write is reported as done before enough replicas acknowledge it, even if it is repeated."""

import asyncio
from typing import TYPE_CHECKING

import pytest

from konductor_core import AsyncKonductor
from konductor_core.client import Konductor
from konductor_core.errors import Unavailable
from konductor_core.flows.acquisition.binding import bind
from konductor_core.flows.acquisition.permits import AcquireRequest, acquire
from konductor_core.settings.config import Settings
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.identity import Kind
from konductor_core.values.process import Owner
from tests.support.servers import until

if TYPE_CHECKING:
    from tests.conftest import FreshServer

POD = Owner(pod="p", uid="u")
WRITES = {
    "acquire": lambda k: k.semaphore("x").acquire(timeout=0),
    "lock": lambda k: k.mutex("x").lock(timeout=0),
    "read": lambda k: k.rwmutex("x").read(timeout=0),
    "lead": lambda k: k.lease("x").acquire(timeout=0),
    "acquire_all": lambda k: k.acquire_all({"semaphore/x": 1, "mutex/x": 1}, timeout=0),
    "begin": lambda k: k.once("x").begin(timeout=0),
    "renew": lambda k: k.mutex("held").renew("a"),
    "bind": lambda k: k.driver.run(bind([ObjectKeys("races", Kind.MUTEX, "held")], "a", Owner(), 0)),
    "complete": lambda k: k.once("begun").complete(holder="a"),
    "arrive": lambda k: k.barrier("x").arrive("a"),
    "arrive_and_wait": lambda k: k.barrier("x").arrive_and_wait("a", timeout=0),
    "fail a barrier": lambda k: k.barrier("x").fail("broken"),
    "reopen a barrier": lambda k: k.barrier("x").reopen("1h"),
    "add": lambda k: k.waitgroup("x").add("b"),
    "done": lambda k: k.waitgroup("x").done("a"),
    "fail a wait group": lambda k: k.waitgroup("x").fail("broken"),
    "reopen a wait group": lambda k: k.waitgroup("failed").reopen(),
    "open": lambda k: k.gate("x").open(),
}


def define_all(any_server):
    with Konductor(any_server.url, namespace="races") as k:
        k.semaphore("x").define(1)
        k.barrier("x").define(1)
        for make in (k.mutex, k.rwmutex, k.lease, k.once, k.waitgroup, k.gate):
            make("x").define()
        k.waitgroup("x").add("a")
        k.waitgroup("failed").define()
        k.waitgroup("failed").fail("broken")
        k.mutex("held").define()
        k.mutex("held").lock(holder="a")
        k.once("begun").define()
        k.once("begun").begin(holder="a")
        k.mutex("paused").define()
        k.mutex("paused").pause()
        k.mutex("pod").define()
        k.driver.run(acquire(AcquireRequest((ObjectKeys("races", Kind.MUTEX, "pod"),), (1,), "a", POD), 0))


RESENT = {
    **WRITES,
    "bind": lambda k: k.driver.run(bind([ObjectKeys("races", Kind.MUTEX, "pod")], "a", POD, 0)),
    "release": lambda k: k.mutex("held").release("a"),
    "pause": lambda k: k.mutex("x").pause(),
    "resume": lambda k: k.mutex("paused").resume(),
}


@pytest.mark.parametrize("write", RESENT.values(), ids=RESENT)
def test_a_resent_call_writes_again_so_that_wait_on_a_new_connection_covers_it(fresh_server, write, monkeypatch):
    server = fresh_server()
    define_all(server)
    changes = []
    with Konductor(server.url, namespace="races") as k, server.client() as admin:
        call = k.driver.call

        def twice(step, *arguments):
            if getattr(step, "replicas", 0):
                call(step, *arguments)
                before = admin.info("persistence")["rdb_changes_since_last_save"]
                call(step, *arguments)
                changes.append(admin.info("persistence")["rdb_changes_since_last_save"] - before)
            return call(step, *arguments)

        monkeypatch.setattr(k.driver, "call", twice)
        write(k)
    assert changes
    assert all(changes)


@pytest.mark.parametrize("write", WRITES.values(), ids=WRITES)
@pytest.mark.parametrize("is_async", [False, True], ids=["threads", "asyncio"])
def test_no_write_succeeds_on_a_master_without_its_replica(any_server, write, is_async):
    define_all(any_server)
    settings = Settings.load(
        {"redis_url": any_server.url, "namespace": "races", "min_replicas": 1, "socket_timeout_ms": 1}
    )

    async def in_a_task():
        async with AsyncKonductor(settings=settings) as k:
            await write(k)

    with Konductor(settings=settings) as k, pytest.raises(Unavailable, match="0 of 1 replicas acknowledged"):
        asyncio.run(in_a_task()) if is_async else write(k)


def test_a_completion_that_too_few_replicas_have_is_not_called_one_however_often_it_is_said(
    fresh_server: FreshServer,
) -> None:
    master, replica = fresh_server(tcp=True, options={"repl-diskless-sync-delay": "0"}), fresh_server()
    with replica.client(decode_responses=True) as client:
        client.replicaof("127.0.0.1", str(master.port))
        until(lambda: client.execute_command("ROLE")[3] == "connected", "the replica follows")
    settings = Settings.load({"redis_url": master.url, "namespace": "races", "min_replicas": 1, "socket_timeout_ms": 1})
    with Konductor(settings=settings) as k:
        once = k.once("schema")
        once.define()
        run = once.begin(holder="a", timeout=20)
        replica.pause()
        for _ in range(2):
            with pytest.raises(Unavailable, match="0 of 1 replicas acknowledged the completion of once/schema"):
                run.complete()
        replica.resume()
        assert not run.complete().counted
        assert once.status().phase == "Done"
