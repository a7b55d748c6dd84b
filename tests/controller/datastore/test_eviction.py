"""The controller on a server that evicts keys."""

from dataclasses import replace

import pytest

from konductor_core import AsyncKonductor, Unavailable
from konductor_core.controller.datastore.redis_users import RedisUserManager
from konductor_core.settings.config import Settings
from konductor_core.values.identity import Kind
from tests.controller.pods.gated import gated, holders, is_gated, until_waiting
from tests.controller.stage import Stage, eventually
from tests.controller.tenants.namespaces import connected, label, secret
from tests.support.evictions import EVICTING, evict


@pytest.fixture(autouse=True)
def _soon(monkeypatch):
    monkeypatch.setattr("konductor_core.controller.observability.dependencies.REDIS_INTERVAL", 0.2)
    monkeypatch.setattr("konductor_core.controller.tenants.tenancy.USERS_INTERVAL", 0.2)


async def test_it_leads_after_an_eviction_and_its_users_may_ask_only_while_the_policy_evicts(fresh_server):
    server = fresh_server(tcp=True, options=EVICTING)
    evict(server)

    def may_ask():
        with server.client(decode_responses=True) as admin:
            return any("+info" in rule for rule in admin.acl_list() if "{etl}" in rule)

    async with Stage(server.url) as stage, stage.controller():
        await label(stage, "etl")
        await stage.api.apply(Kind.MUTEX, "m", {})
        await stage.shown("m", Kind.MUTEX, phase="Unlocked")
        async with AsyncKonductor(await connected(stage), namespace="etl") as k:
            with pytest.raises(Unavailable, match="maxmemory-policy volatile-ttl"):
                await k.mutex("m").lock(timeout=0)
            server.client().config_set("maxmemory-policy", "noeviction")
            await eventually(lambda: not may_ask(), "the right is withdrawn")
            assert await k.mutex("m").lock(timeout=0)
            server.client().config_set("maxmemory-policy", "volatile-ttl")
            await eventually(may_ask, "the right is given again")


async def test_a_user_that_was_written_under_a_passing_policy_is_outdated(fresh_server):
    server = fresh_server(tcp=True, options=EVICTING)
    async with RedisUserManager(Settings.load({"redis_url": server.url}, {})) as users:
        with server.client() as admin:
            admin.config_set("maxmemory-policy", "noeviction")
            names = {"etl": await users.create("etl", "password")}
            assert (await users.outdated(names))[0] == set()
            admin.config_set("maxmemory-policy", "volatile-ttl")
        assert (await users.outdated(names))[0] == {"etl"}
        await users.create("etl", "password")
        assert (await users.outdated(names))[0] == set()


@pytest.mark.parametrize("has_queued", [False, True])
async def test_a_gated_pod_gives_back_its_grant_and_starts_once_nothing_is_evicted(fresh_server, has_queued):
    server = fresh_server(options=EVICTING)
    async with Stage(server.url) as stage:
        await stage.konductor.semaphore("s").define(1)
        async with stage.controller():
            lease = await stage.konductor.semaphore("s").acquire(timeout=0, holder="first")
            if has_queued:
                await gated(stage, "p")
                await until_waiting(stage, "p")
            evict(server)
            await lease.release()
            if not has_queued:
                await gated(stage, "p")
            await eventually(lambda: "set maxmemory-policy" in str(stage.api.events("p")), "the pod has an Event")
            assert is_gated(stage, "p")
            assert await holders(stage) == []
        with server.client() as admin:
            admin.config_set("maxmemory-policy", "noeviction")
            admin.delete(*admin.keys("*:req*pod/*"))  # a cancelled request expires after a minute
        async with stage.controller():
            await eventually(lambda: not is_gated(stage, "p"), "the pod is scheduled")


@pytest.mark.parametrize(
    "flags, files",
    [
        ({}, {}),
        ({"min_replicas": 0}, {"min-replicas": "0"}),
        ({"allow_eviction": True}, {"allow-eviction": "true"}),
    ],
)
async def test_pods_get_only_what_is_set_on_the_controller(fresh_server, tmp_path, flags, files):
    async with Stage(fresh_server(tcp=True).url) as stage:
        settings = stage.settings()
        stage.settings = lambda: replace(settings, redis=settings.redis._replace(**flags))
        async with stage.controller():
            await label(stage, "etl")
            url = await connected(stage)
            assert secret(stage, "etl") == {"redis-url": url, **files}
    for name, text in {"redis-url": url, **files}.items():
        (tmp_path / name).write_text(text)
    in_pod = Settings.load(None, {"KONDUCTOR_REDIS_URL": url, "KONDUCTOR_CONNECTION_DIR": str(tmp_path)})
    async with AsyncKonductor(settings=in_pod) as k:
        options = k.driver.deployment.options
    assert (options.replicas, options.allows_eviction) == (flags.get("min_replicas"), "allow_eviction" in flags)
