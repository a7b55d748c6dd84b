"""The controller on servers that are restricted as managed services are."""

import pytest

from konductor_core import AsyncKonductor
from konductor_core.settings.config import Settings
from konductor_core.storage.administration import trials
from konductor_core.values.identity import Kind
from tests.cli.reports import examined
from tests.controller.datastore.services import SERVICES, without
from tests.controller.emulation.api import NAMESPACES
from tests.controller.observability.reports import metric
from tests.controller.stage import Stage, eventually
from tests.controller.tenants.namespaces import connected, label, secret

ADMINISTRATIVE = ("ACL", "CLIENT", "CONFIG", "EVAL", "INFO", "MEMORY", "PSUBSCRIBE", "ROLE", "SCAN", "SCRIPT")


@pytest.fixture(autouse=True)
def _soon(monkeypatch):
    monkeypatch.setattr("konductor_core.controller.observability.dependencies.REDIS_INTERVAL", 0.2)
    monkeypatch.setattr("konductor_core.controller.tenants.tenancy.USERS_INTERVAL", 0.2)


SERVERS = {
    "renamed": {"rename-command": [f'{each} ""' for each in ADMINISTRATIVE]},
    "denied": {"user": "default on nopass ~* &* +@all -@admin -acl -client -info -role -eval -scan -memory -script"},
}


@pytest.mark.parametrize("options", SERVERS.values(), ids=SERVERS)
async def test_without_administrative_commands_it_connects_pods_and_names_what_is_missing(fresh_server, options):
    server = fresh_server(options=options)
    async with Stage(server.url) as stage, stage.controller(tenancy="shared") as controller:
        await label(stage, "etl")
        await stage.api.apply(Kind.MUTEX, "m", {})
        await stage.shown("m", Kind.MUTEX, phase="Unlocked")
        async with AsyncKonductor(await connected(stage), namespace="etl") as k:
            assert (await k.mutex("m").lock(timeout=0)).token
        await eventually(lambda: controller.redis_check.missing, "the commands were tried")
        status = (await stage.get(controller, "/status"))[1]
        assert "without ROLE, only the master" in status
        assert "without INFO, eviction" in status
        assert "ACL SETUSER" not in status


@pytest.mark.parametrize("service", SERVICES)
async def test_the_doctor_accepts_a_managed_service_and_the_controller_works_there(fresh_server, tmp_path, service):
    server = fresh_server(options=SERVICES[service])
    result, checks = examined(server.url, tmp_path)
    assert result.code == 0, checks
    assert checks["controller"]["verdict"] in {"ok", "warn"}
    async with Stage(server.url) as stage, stage.controller(tenancy="shared"):
        await stage.api.apply(Kind.MUTEX, "m", {})
        await stage.shown("m", Kind.MUTEX, phase="Unlocked")
        async with AsyncKonductor(await connected(stage), namespace="etl") as k:
            await k.mutex("m").lock(timeout=0, ttl="1h")
            await stage.shown("m", Kind.MUTEX, phase="Locked")


def test_the_doctor_refuses_a_service_without_functions(fresh_server, tmp_path):
    result, checks = examined(fresh_server(options=without("fcall fcall_ro function")).url, tmp_path)
    assert (result.code, checks["functions"]["verdict"]) == (6, "fail")


async def test_without_role_namespaces_still_get_their_users(fresh_server):
    server = fresh_server(options={"rename-command": 'ROLE ""'})
    async with Stage(server.url) as stage, stage.controller():
        await label(stage, "etl")
        assert "konductor-etl:" in await connected(stage)


def test_the_trials_change_nothing(fresh_server):
    with fresh_server().client(decode_responses=True) as client:
        before = client.execute_command("ACL", "LIST")
        pipeline = client.pipeline(transaction=False)
        for each in trials("key"):
            pipeline.execute_command(*each.words)
        pipeline.execute(raise_on_error=False)
        assert (client.execute_command("ACL", "LIST"), client.dbsize()) == (before, 0)


async def test_an_evicting_server_is_reported_in_a_condition_an_event_and_a_metric(fresh_server):
    server = fresh_server(options={"maxmemory": "100mb", "maxmemory-policy": "volatile-lru"})

    def durable():
        conditions = stage.api.status(Kind.MUTEX, "m").get("conditions", ())
        return [(each["status"], each["reason"]) for each in conditions if each["type"] == "Durable"]

    async with Stage(server.url) as stage, stage.controller() as controller:
        await stage.api.add(NAMESPACES, "konductor-system")
        await stage.api.apply(Kind.MUTEX, "m", {})
        await eventually(lambda: durable() == [("False", "RedisEvicts")], "the object has the condition")
        assert metric(controller, "konductor_redis_evicts") == 1
        await eventually(lambda: "RedisEvicts" in str(stage.api.events("konductor-controller")), "the Event is written")
        server.client().config_set("maxmemory-policy", "noeviction")
        await eventually(lambda: not durable(), "the condition is gone")
        assert metric(controller, "konductor_redis_evicts") == 0


async def test_a_replica_that_was_away_gets_the_changes_of_users(fresh_server):
    def checks(client):
        return client.info("commandstats")["cmdstat_acl|users"]["calls"]

    master = fresh_server(tcp=True, options={"repl-diskless-sync-delay": "0"})
    replica = fresh_server(tcp=True, options={"replicaof": f"127.0.0.1 {master.port}"})
    async with Stage(master.tcp_url) as stage, stage.controller():
        await label(stage, "etl")
        await connected(stage)
        with master.client(decode_responses=True) as one, replica.client(decode_responses=True) as two:
            await eventually(lambda: two.acl_getuser("konductor-etl"), "the replica has the user")
            two.replicaof("NO", "ONE")
            mark = f"%R~konductor:made-by:{stage.installation}:0"
            two.execute_command("ACL", "SETUSER", "konductor-etl", "off", "resetpass", ">former")
            two.execute_command("ACL", "SETUSER", "konductor-deleted", "on", ">former", mark)
            await eventually(lambda: not one.role()[2], "the master has lost its replica")
            before = checks(one)  # one that has begun still knows the replica
            await eventually(lambda: checks(one) > before + 1, "it was missed")
            two.replicaof("127.0.0.1", master.port)
            await eventually(lambda: one.acl_list() == two.acl_list(), "both have the same users")
            assert "on" in two.acl_getuser("konductor-etl")["flags"]


async def test_pods_get_the_password_of_the_sentinels(fresh_server, monkeypatch, tmp_path):
    master = fresh_server(tcp=True)
    options = {"requirepass": "sesame", "sentinel": [f"monitor m 127.0.0.1 {master.port} 1"]}
    sentinel = fresh_server(sentinel=True, options=options)
    monkeypatch.setenv("KONDUCTOR_SENTINEL_PASSWORD", "sesame")
    async with Stage(f"redis+sentinel://127.0.0.1:{sentinel.port}/m") as stage, stage.controller():
        await label(stage, "etl")
        of_a_pod = {"KONDUCTOR_REDIS_URL": await connected(stage), "KONDUCTOR_CONNECTION_DIR": str(tmp_path)}
        for name, text in secret(stage).items():
            (tmp_path / name).write_text(text)
        monkeypatch.delenv("KONDUCTOR_SENTINEL_PASSWORD")
        async with AsyncKonductor(settings=Settings.load({"namespace": "etl"}, of_a_pod)) as k:
            assert await k.objects() == []
