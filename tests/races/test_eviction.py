"""A server that has evicted keys grants no lock, because it may have forgotten a holder."""

import asyncio
from concurrent.futures import ThreadPoolExecutor

import pytest

from konductor_core import AsyncKonductor, Konductor, Unavailable
from konductor_core.settings.config import Settings
from konductor_core.storage import acl
from tests.support.evictions import EVICTING, evict
from tests.support.servers import until

REFUSAL = r"is not granted: Redis has evicted keys \(maxmemory-policy volatile-ttl\)"
ACQUIRES = {
    "semaphore": lambda k: k.semaphore("x").acquire(timeout=5),
    "mutex": lambda k: k.mutex("x").lock(timeout=0),
    "key": lambda k: k.mutex("keyed", key="a").lock(timeout=0),
    "rwmutex": lambda k: k.rwmutex("x").write(timeout=0),
    "lease": lambda k: k.lease("x").acquire(timeout=0),
    "once": lambda k: k.once("x").begin(timeout=0),
    "several": lambda k: k.acquire_all({"semaphore/x": 1, "mutex/x": 1}, timeout=0),
}


@pytest.fixture
def server(fresh_server):
    made = fresh_server(tcp=True, options=EVICTING)
    with Konductor(made.url, namespace="races") as k:
        k.semaphore("x").define(1)
        k.mutex("keyed").define(keyed=True)
        for make in (k.mutex, k.rwmutex, k.lease, k.once):
            make("x").define()
        k.mutex("first").define()
    return made


@pytest.mark.parametrize("acquire", ACQUIRES.values(), ids=ACQUIRES)
def test_the_first_grant_after_an_eviction_is_given_back_and_noeviction_ends_that(server, acquire):
    with Konductor(server.url, namespace="races", holder="a") as k, server.client() as admin:
        held = k.mutex("first").lock(timeout=0)
        evict(server)
        with pytest.raises(Unavailable, match=REFUSAL) as refused:
            acquire(k)
        assert "noeviction" in refused.value.hint
        held.renew()
        assert held.release() == "released"
        admin.config_set("maxmemory-policy", "noeviction")
        with Konductor(server.url, namespace="races", holder="b") as other:
            assert acquire(other)
        assert k.mutex("first").lock(timeout=0)


def test_a_waiter_gives_back_what_it_gets_after_an_eviction(server):
    async def in_a_task():
        async with AsyncKonductor(server.url, namespace="races", holder="task") as k:
            await k.mutex("x").lock(timeout=20)

    with Konductor(server.url, namespace="races") as k, ThreadPoolExecutor() as pool:
        held = k.mutex("x").lock(holder="first")
        waiters = [pool.submit(k.mutex("x").lock, holder="thread", timeout=20), pool.submit(asyncio.run, in_a_task())]
        until(lambda: k.mutex("x").status().waiting == 2, "both wait")
        evict(server)
        held.release()
        for waiter in waiters:
            with pytest.raises(Unavailable, match=REFUSAL):
                waiter.result()
        assert k.mutex("x").status().phase == "Unlocked"


def test_a_named_user_asks_too_and_goes_on_if_it_may_not(server):
    evict(server)
    with server.client() as admin:
        admin.execute_command("ACL", "SETUSER", "asks", "on", ">secret", *acl.tenant("races"), "+info")
        admin.execute_command("ACL", "SETUSER", "blind", "on", ">secret", *acl.tenant("races"))
    with (
        Konductor(f"redis://asks:secret@127.0.0.1:{server.port}", namespace="races") as k,
        pytest.raises(Unavailable, match=REFUSAL),
    ):
        k.mutex("x").lock(timeout=0)
    with Konductor(f"redis://blind:secret@127.0.0.1:{server.port}", namespace="races") as k:
        assert k.mutex("x").lock(timeout=0)


def test_the_override_accepts_the_risk(server, caplog):
    evict(server)
    settings = Settings.load({"redis_url": server.url, "namespace": "races"}, {"KONDUCTOR_ALLOW_EVICTION": "true"})
    with Konductor(settings=settings) as k:
        assert k.mutex("x").lock(timeout=0)
    assert caplog.messages == []
