"""Each namespace that uses Konductor has a Secret with a Redis user that is confined to it."""

import asyncio
from base64 import b64encode
from typing import TYPE_CHECKING, Any

import pytest
import redis

from konductor_core import AsyncKonductor, Konductor
from konductor_core.controller.datastore.redis_users import RedisUserManager
from konductor_core.controller.datastore.usage import KEYS_AT_ONCE
from konductor_core.flows.maintenance import namespace_markers
from konductor_core.settings.redis_url import parse_redis_url, with_user
from konductor_core.values.identity import Kind
from tests.controller.emulation.api import NAMESPACES, SECRETS
from tests.controller.stage import Stage, eventually
from tests.controller.tenants.namespaces import NAME, connected, guarded, label, rights, secret, usable
from tests.support.servers import PATIENCE, free_port
from tests.support.servers import Kind as ServerKind
from tests.support.tiers import SERVERS

if TYPE_CHECKING:
    from tests.conftest import FreshServer
    from tests.support.servers import Server

__all__ = ["guarded"]


async def edit(stage: Stage, data: dict[str, str]) -> None:
    body = {"data": {name: b64encode(text.encode()).decode() for name, text in data.items()}}
    await stage.api._send("PATCH", f"/api/v1/namespaces/etl/secrets/{NAME}", body)


@pytest.mark.parametrize("kind", SERVERS)
async def test_a_namespace_with_the_label_has_a_user_that_reaches_only_it(
    kind: ServerKind, fresh_server: FreshServer
) -> None:
    server = fresh_server(kind, options={"requirepass": "secret"})
    async with Stage(with_user(server.url, "", "secret")) as stage, stage.controller():
        await label(stage, "etl")
        url = await connected(stage)
        assert parse_redis_url(url).username == "konductor-etl"
        with Konductor(url, namespace="etl") as k:
            k.barrier("b").define(1)
            assert k.barrier("b").arrive("x").phase == "Open"
        with redis.Redis.from_url(url) as confined, pytest.raises(redis.ResponseError):
            confined.smembers("konductor:{other}:index")


async def test_a_namespace_with_an_object_has_a_user_and_others_have_none(guarded: Server) -> None:
    async with Stage(guarded.url) as stage, stage.controller():
        await stage.api.add(NAMESPACES, "bystander")
        await stage.api.apply(Kind.BARRIER, "b", {"expected": 1})
        await connected(stage)
        assert secret(stage, "bystander") == {}


async def test_users_that_redis_has_lost_are_created_again_with_their_passwords(guarded, monkeypatch):
    monkeypatch.setattr("konductor_core.controller.tenants.tenancy.USERS_INTERVAL", 0.2)
    async with Stage(guarded.url) as stage, stage.controller():
        await label(stage, "etl")
        url = await connected(stage)
        guarded.kill()
        guarded.start()
        await eventually(lambda: usable(url), "the same URL works again")
        assert secret(stage)["redis-url"] == url


async def test_a_new_controller_keeps_the_passwords(guarded: Server) -> None:
    async with Stage(guarded.url) as stage:
        async with stage.controller():
            await label(stage, "etl")
            url = await connected(stage)
        with guarded.client() as admin:
            admin.execute_command("ACL", "DELUSER", "konductor-etl")
        async with stage.controller():
            await eventually(lambda: usable(url), "the same URL works again")
            assert secret(stage)["redis-url"] == url


async def test_a_secret_that_was_edited_or_deleted_is_repaired(guarded: Server) -> None:
    async with Stage(guarded.url) as stage, stage.controller():
        await label(stage, "etl")
        url = await connected(stage)
        await edit(stage, {"redis-url": "redis://elsewhere", "more": "x"})
        await eventually(lambda: secret(stage) == {"redis-url": url}, "the Secret is repaired")
        await stage.api._send("DELETE", f"/api/v1/namespaces/etl/secrets/{NAME}", None)
        await eventually(lambda: secret(stage) == {"redis-url": url}, "the Secret is created again")


async def test_a_secret_that_a_user_has_created_is_not_touched(guarded: Server) -> None:
    async with Stage(guarded.url) as stage, stage.controller():
        data = {"redis-url": b64encode(b"redis://mine").decode()}
        await stage.api.add(SECRETS, NAME, "etl", data=data)
        await label(stage, "etl")
        await eventually(lambda: stage.api.events(NAME), "an Event says so")
        assert secret(stage) == {"redis-url": "redis://mine"}
        assert stage.api.events(NAME)[0]["reason"] == "SecretNotOurs"
        with guarded.client(decode_responses=True) as admin:
            assert admin.acl_users() == ["default"]


async def test_a_namespace_keeps_its_user_until_it_is_deleted(guarded: Server) -> None:
    async with Stage(guarded.url) as stage, stage.controller() as controller:
        await label(stage, "etl")
        url = await connected(stage)
        await label(stage, "etl", None)
        await eventually(lambda: "konductor.io/enabled" not in labels(controller), "the controller has seen the change")
        await eventually(lambda: not controller.connection_secrets._queue.backlog(), "the queue is empty")
        assert usable(url)
        await stage.api._send("DELETE", "/api/v1/namespaces/etl", None)
        with guarded.client(decode_responses=True) as admin:
            await eventually(lambda: admin.acl_users() == ["default"], "the user is gone")


def labels(controller: Any) -> dict[str, str]:
    return dict(controller.cache.namespaces.items["etl"].labels)


async def test_without_the_right_to_create_users_the_reason_is_reported_and_no_secret_created(
    guarded: Server,
) -> None:
    with guarded.client() as admin:
        admin.execute_command("ACL", "SETUSER", "tame", "on", ">pw", "~*", "&*", "+@all", "-acl")
    async with Stage(with_user(guarded.url, "tame", "pw")) as stage, stage.controller() as controller:
        await label(stage, "etl")
        await eventually(lambda: stage.api.events(NAME), "an Event says so")
        assert "set the tenancy to shared" in stage.api.events(NAME)[0]["message"]
        _, status = await stage.get(controller, "/status")
        assert "does not let the controller run ACL " in status
        assert secret(stage) == {}


async def test_a_quota_that_forbids_the_secret_is_reported_in_its_namespace(guarded: Server) -> None:
    async with Stage(guarded.url) as stage:
        stage.api.refuse = lambda request: 403 if request.method == "POST" and "/secrets" in str(request.url) else None
        async with stage.controller():
            await label(stage, "etl")
            await eventually(lambda: stage.api.events(NAME), "an Event says so")
            event = stage.api.events(NAME)[0]
            assert (event["type"], event["reason"]) == ("Warning", "NoConnection")
            assert "cannot create secrets: refused by the test" in event["message"]
            stage.api.refuse = lambda _: None
            await connected(stage)


async def test_with_shared_tenancy_all_namespaces_use_the_url_of_the_controller(guarded: Server) -> None:
    async with Stage(guarded.url) as stage, stage.controller(tenancy="shared"):
        await label(stage, "etl")
        url = await connected(stage)
        assert parse_redis_url(url).password == "sesame"
        with guarded.client(decode_responses=True) as admin:
            assert admin.acl_users() == ["default"]


async def test_replicas_have_the_users_too(fresh_server: FreshServer) -> None:
    master = fresh_server(tcp=True, options={"repl-diskless-sync-delay": "0"})
    replica = fresh_server(tcp=True, options={"replicaof": f"127.0.0.1 {master.port}"})
    async with Stage(master.tcp_url) as stage, stage.controller():
        await label(stage, "etl")
        await connected(stage)
        with master.client(decode_responses=True) as one, replica.client(decode_responses=True) as two:
            await eventually(lambda: rights(one) == rights(two) != set(), "the replica has the same user")


async def test_every_server_of_a_cluster_has_the_users(fresh_server: FreshServer) -> None:
    server = fresh_server(tcp=True, options={"cluster-enabled": "yes", "cluster-port": str(free_port())})
    with server.client(decode_responses=True) as admin:
        admin.execute_command("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
        await eventually(lambda: "cluster_state:ok" in admin.execute_command("CLUSTER", "INFO"), "it has its slots")
    url = server.tcp_url.replace("redis://", "redis+cluster://").removesuffix("/0")
    async with Stage(url) as stage, stage.controller():
        await label(stage, "etl")
        assert (await connected(stage)).startswith("redis+cluster://konductor-etl:")


async def test_creating_a_user_again_keeps_its_connections(guarded: Server) -> None:
    async with Stage(guarded.url) as stage, stage.controller() as controller:
        await label(stage, "etl")
        url = await connected(stage)
        with redis.Redis.from_url(url, decode_responses=True) as confined, confined.pubsub() as listener:
            listener.subscribe("konductor:{etl}:nudge")
            assert listener.get_message(timeout=PATIENCE) is not None
            await controller.redis_users.create("etl", str(parse_redis_url(url).password))
            with Konductor(url, namespace="etl") as k:
                k.barrier("b").define(1)
            message = listener.get_message(timeout=PATIENCE)
            assert message is not None
            assert message["data"] == "barrier/b"


async def test_waits_survive_the_loss_of_all_data_and_users(guarded: Server) -> None:
    async with Stage(guarded.url) as stage, stage.controller():
        await stage.api.apply(Kind.BARRIER, "b", {"expected": 1})
        await stage.api.apply(Kind.SEMAPHORE, "s", {"permits": 1})
        await stage.shown("s", Kind.SEMAPHORE, available=1)
        url = await connected(stage)
        async with AsyncKonductor(url, namespace="etl", holder="w") as k, asyncio.TaskGroup() as tasks:
            held = await k.semaphore("s").acquire(holder="other", ttl="30s")
            waits = [tasks.create_task(k.barrier("b").wait()), tasks.create_task(take(k))]
            await stage.shown("b", waiting=1)
            await stage.shown("s", Kind.SEMAPHORE, waiting=1, inUse=1)
            guarded.kill()
            guarded.start()
            await eventually(lambda: usable(url), "the user is known again")
            await k.barrier("b").arrive("x", exist_timeout="10s")
            await held.release()
            await asyncio.wait(waits, timeout=PATIENCE)
            assert all(wait.done() for wait in waits)


async def take(k: AsyncKonductor) -> None:
    await (await k.semaphore("s").acquire(holder="waiting")).release()


async def test_a_stored_user_that_may_send_scripts_loses_that_right_and_keeps_its_connections(guarded):
    async with Stage(guarded.url) as stage:
        async with stage.controller():
            await label(stage, "etl")
            url = await connected(stage)
            assert not sends_scripts(url)
        with guarded.client() as admin:
            admin.execute_command("ACL", "SETUSER", "konductor-etl", "+eval", "+evalsha", "+del")
        assert sends_scripts(url)
        with redis.Redis.from_url(url, single_connection_client=True) as running, guarded.client() as admin:
            running.client_setname("running")
            async with stage.controller():
                await eventually(lambda: not sends_scripts(url), "the right is gone")
            assert "running" in {client["name"] for client in admin.client_list()}


def sends_scripts(url: str) -> bool:
    with redis.Redis.from_url(url) as client:
        try:
            client.eval("return 1", 0)
        except redis.exceptions.NoPermissionError:
            return False
    return True


async def test_a_new_leader_removes_all_that_each_deleted_namespace_has_left(guarded):
    async with Stage(guarded.url) as stage, stage.namespace("gone") as k:
        async with RedisUserManager(stage.settings().redis, lambda: stage.installation) as users:
            for namespace in ("gone", "unrecorded-1", "unrecorded-2"):
                await users.create(namespace, "password")
        await k.driver.run(namespace_markers.note_user("konductor-system", "gone", "uid-gone"))
        with guarded.client(decode_responses=True) as admin, admin.pubsub() as listener:
            for name in "ab":
                await k.mutex(name).define(keyed=True)
                await k.mutex(name, key="orders").lock(ttl="1h")
            admin.mset({f"konductor:{{gone}}:junk-{number}": "x" for number in range(3 * KEYS_AT_ONCE)})
            listener.psubscribe("konductor:{gone}:*state")
            assert listener.get_message(timeout=PATIENCE)["type"] == "psubscribe"
            async with stage.controller():
                await eventually(lambda: not admin.keys("konductor:{gone}:*"), "the data is gone")
                await eventually(lambda: admin.acl_users() == ["default"], "the users are gone")
            messages = iter(listener.get_message, None)
            told = {message["channel"] for message in messages if message["data"].startswith("deleted")}
            assert len(told) == 2, "the listeners of each object hear of its deletion"


async def test_the_annotation_clears_only_its_own_namespace(guarded):
    async with Stage(guarded.url) as stage, stage.controller():
        await label(stage, "etl")
        await connected(stage)
        with guarded.client(decode_responses=True) as admin:
            admin.mset({"konductor:{etl}:junk-1": "x", "konductor:{etl}:junk-2": "x", "konductor:{other}:junk": "x"})
            body = {"metadata": {"annotations": {"konductor.io/clear-redis": "true"}}}
            await stage.api._send("PATCH", f"/api/v1/namespaces/etl/secrets/{NAME}", body)
            await eventually(lambda: admin.keys("*junk*") == ["konductor:{other}:junk"], "its data is gone")


async def test_one_check_creates_every_lost_user_again(guarded, monkeypatch):
    monkeypatch.setattr("konductor_core.controller.tenants.tenancy.USERS_INTERVAL", 3600)
    async with Stage(guarded.url) as stage, stage.controller() as controller:
        await stage.api.add(NAMESPACES, "other")
        for namespace in ("etl", "other"):
            await label(stage, namespace)
            await connected(stage, namespace)
        with guarded.client(decode_responses=True) as admin:
            before = admin.acl_list()
            assert admin.acl_deluser("konductor-etl", "konductor-other") == 2
            await controller.connection_secrets._repair_users()
            assert admin.acl_list() == before
