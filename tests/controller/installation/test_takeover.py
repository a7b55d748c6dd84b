"""A takeover moves Redis to another cluster with its state, and deletes nothing."""

import asyncio
import subprocess
from unittest.mock import AsyncMock

import pytest
from kubernetes.aio.client import Configuration

from konductor_core import AsyncKonductor, Denied
from konductor_core.controller.datastore.redis_users import RedisUserManager
from konductor_core.controller.datastore.store import RedisStore
from konductor_core.controller.installation import claim, commands, takeover
from konductor_core.flows.maintenance import installation, namespace_markers
from konductor_core.models import MutexSpec
from konductor_core.storage import keys
from konductor_core.values.identity import Kind, ObjectRef
from konductor_core.values.installation import InstallationMarker
from tests.controller.emulation import pods
from tests.controller.emulation.api import SECRETS
from tests.controller.emulation.sharing import share, warehouse
from tests.controller.installation.clusters import refusal, taken_over
from tests.controller.program import command_of
from tests.controller.stage import Stage, eventually
from tests.controller.tenants.namespaces import NAME, connected, usable

SPECS = {
    (Kind.MUTEX, "m"): {},
    (Kind.MUTEX, "keyed"): {"keyed": True},
    (Kind.ONCE, "o"): {},
    (Kind.BARRIER, "open"): {"expected": 1},
    (Kind.BARRIER, "nightly"): {"expected": 2, "keyed": True},
    (Kind.WAITGROUP, "w"): {},
    (Kind.GATE, "g"): {},
}


@pytest.fixture(autouse=True)
def _frequent_checks(monkeypatch):
    monkeypatch.setattr(claim, "CHECK_INTERVAL_SECONDS", 0.05)


async def applied(stage, specs=SPECS):
    for (kind, name), spec in specs.items():
        await stage.api.apply(kind, name, spec)
    for kind, name in specs:
        await stage.shown(name, kind, observedGeneration=stage.api.found(kind, name)["metadata"]["generation"])
        status = await getattr(stage.konductor, kind.key)(name).status()
        assert status.owner == f"cr/{stage.api.uid(kind, name)}"


async def state(k):
    handles = [getattr(k, kind.key)(name) for kind, name in SPECS]
    handles += [k.mutex("keyed", key="a"), k.barrier("nightly", key="monday"), k.semaphore("by-hand")]
    statuses = [(await handle.status()).to_dict() for handle in handles]
    fields = ("epoch", "phase", "arrived", "counter", "holder", "token", "result")
    return [{name: status.get(name) for name in fields} for status in statuses]


async def swept(controller):
    await eventually(lambda: controller.sweep.done_at and not controller.queue.backlog(), "all objects are checked")
    await eventually(lambda: not controller.connection_secrets._queue.backlog(), "all namespaces are checked")


@pytest.mark.parametrize("applies", ["later", "before"])
async def test_resources_adopt_the_state_and_the_former_controller_stands_down(fresh_server, applies):
    server = fresh_server()
    async with Stage(server.url) as blue, Stage(server.url) as green, blue.controller() as former:
        await applied(blue)
        url = await connected(blue)
        async with AsyncKonductor(url, namespace="etl") as k:
            await (await k.once("o").begin()).complete("done")
            await k.barrier("open").arrive("a")
            await k.barrier("nightly", key="monday").arrive("a")
            await k.waitgroup("w").add("a")
            await k.gate("g").open()
            await k.semaphore("by-hand").define(2)
            await eventually(lambda: blue.api.status(Kind.SEMAPHORE, "by-hand"), "it has a mirror")
            uid = await pods.new(blue, "p")
            key = keys.ObjectKeys("etl", Kind.MUTEX, "keyed", "a")
            await pods.acquire(blue, "p", pod="p", uid=uid, keys=key, marked=True)
            lease, before = await k.mutex("m").lock(), await state(k)
            await green.api._send("DELETE", "/api/v1/namespaces/etl", None)
            if applies == "before":
                await green.api.add_namespace("etl")
                for (kind, name), spec in SPECS.items():
                    await green.api.apply(kind, name, spec)
            async with green.controller(redis_namespace="elsewhere") as successor:
                await refusal(green, successor, f"belongs to installation {blue.installation}")
                assert "has taken over 8 objects" in await taken_over(green, redis_namespace="elsewhere")
                await refusal(blue, former, f"belongs to installation {green.installation}")
                await swept(successor)
                assert await state(k) == before
                if applies == "later":
                    await green.api.add_namespace("etl")
                    await applied(green, {(Kind.GATE, "g"): {}})
                    await eventually(lambda: green.api.status(Kind.SEMAPHORE, "by-hand"), "it has a new mirror")
                    assert green.api.found(Kind.ONCE, "o") is None, "a mirror would be in the way of kubectl create"
                await applied(green)
                assert await connected(green) != url
                await lease.renew()
                assert (await state(k), usable(url)) == (before, True)
                assert "already" in await taken_over(green)
                await green.api.remove(Kind.ONCE, "o")
                await eventually(lambda: is_absent(k, Kind.ONCE, "o"), "an adopted object ends with its resource")
                await lease.release()


async def is_absent(k, kind, name):
    return (kind, name) not in await k.objects()


async def test_a_guest_keeps_its_access_whichever_namespace_comes_first(fresh_server):
    server = fresh_server()
    async with Stage(server.url) as blue, Stage(server.url) as green:
        async with blue.controller() as former:
            await warehouse(blue)
            await connected(blue, "warehouse")
            url = await connected(blue)
            await eventually(lambda: former.redis_users.is_guest("team-b"), "the guests have access")
            await eventually(lambda: former.redis_users.is_guest("etl"), "the guests have access")
            await eventually(lambda: blue.api.status(Kind.SEMAPHORE, "s", "warehouse"), "it is defined")
        await taken_over(green, redis_namespace="default")  # as from a laptop, without -n
        async with AsyncKonductor(url, namespace="warehouse") as k, green.controller() as successor:
            await applied(green, {(Kind.MUTEX, "m"): {}})
            await connected(green)
            lease = await k.semaphore("s").acquire(holder="laptop", timeout=0)
            await warehouse(green, guests="")
            await connected(green, "warehouse")
            await eventually(
                lambda: "konductor.io/guests" in str(green.api.get_object(SECRETS, "warehouse", NAME)), "listed"
            )
            guests = successor.connection_secrets._guests
            await eventually(lambda: guests._secrets["warehouse"].guests, "its watch has shown that")
            for _ in ("ends the inheritance", "looks for leases", "revokes"):
                await guests._check()
            await lease.renew()
            await share(green, "etl")

            async def is_revoked():
                return not await successor.redis_users.is_guest("team-b")

            await eventually(is_revoked, "a guest without an invitation or a lease loses its access")
            await lease.release()


async def test_what_nobody_adopts_is_listed_and_deleted_on_request_unless_it_is_in_use(fresh_server, tmp_path):
    server = fresh_server()
    async with Stage(server.url) as blue, Stage(server.url) as green:

        async def run(*words):
            command = [*command_of(green, tmp_path), *words]
            done = await asyncio.to_thread(subprocess.run, command, capture_output=True, text=True, check=False)
            return done.returncode, [line.split("  ") for line in (done.stdout + done.stderr).splitlines()]

        await blue.api.add_namespace("old")
        async with blue.controller():
            await applied(blue, {(Kind.MUTEX, name): {} for name in ("adopted", "held", "idle")})
            await blue.api.apply(Kind.ONCE, "o", {}, namespace="old")
            await connected(blue)
            await connected(blue, "old")
            await eventually(lambda: blue.api.status(Kind.ONCE, "o", "old"), "it is defined")
        await green.api.add_namespace("konductor-system")
        await blue.konductor.mutex("held").lock()
        code, ((error,), _) = await run("unadopted", "--delete")
        assert (code, blue.installation in error) == (4, True)
        assert (await run("take-over"))[0] == 0
        async with green.controller():
            await applied(green, {(Kind.MUTEX, "adopted"): {}})
            await connected(green)
            left = [["etl", "mutex/held"], ["etl", "mutex/idle"], ["old", "once/o"], ["old", "user"]]
            for words, states in (((), ("in use", "unused")), (("--delete",), ("kept: in use", "deleted"))):
                rows = [[*row, states[row != left[0]]] for row in left]
                assert await run("unadopted", *words) == (0, rows)
            with server.client(decode_responses=True) as admin:
                assert "konductor-old" not in admin.acl_users()
            assert await green.konductor.mutex("held").delete()
            assert await run("unadopted") == (0, [["everything is adopted"]])


async def test_a_leader_that_does_not_stand_down_keeps_redis(fresh_server, monkeypatch):
    monkeypatch.setattr(takeover, "LEADER_TIMEOUT_SECONDS", 0.2)
    server = fresh_server()
    async with Stage(server.url) as blue, Stage(server.url) as green, blue.namespace("konductor-system") as k:
        async with blue.controller():
            await applied(blue, {(Kind.MUTEX, "m"): {}})
        await k.semaphore("konductor-controller").acquire(holder="earlier-release")
        with pytest.raises(Denied, match="still leads"):
            await taken_over(green)
        assert await k.driver.run(installation.read_mark()) == InstallationMarker(blue.installation)
        assert (await blue.konductor.mutex("m").status()).owner == f"cr/{blue.api.uid(Kind.MUTEX, 'm')}"


async def test_after_an_interrupted_takeover_no_controller_works_until_it_is_repeated(fresh_server):
    server = fresh_server()
    async with Stage(server.url) as blue, Stage(server.url) as green, blue.controller() as former:
        await applied(blue, {(Kind.MUTEX, "m"): {}})
        await green.konductor.driver.run(
            installation.write_mark(InstallationMarker(green.installation, is_taking_over=True))
        )
        async with green.controller() as successor:
            for stage, controller in ((blue, former), (green, successor)):
                await refusal(stage, controller, "take-over no longer runs there, repeat it")
            await taken_over(green)
            await green.api.apply(Kind.MUTEX, "m", {"keyed": True})
            await eventually(lambda: green.api.condition(Kind.MUTEX, "m", "Ready"), "the conflict is reported")
            assert "koncli -n etl delete mutex/m" in green.api.condition(Kind.MUTEX, "m", "Ready")["message"]
        await taken_over(blue)
        await eventually(lambda: former.leader.leads, "the former controller leads again")
        await blue.konductor.mutex("m").lock()
        await blue.shown("m", Kind.MUTEX, holder=(await blue.konductor.mutex("m").status()).holders[0].holder)


@pytest.mark.parametrize("record", ["kept", "lost"])
async def test_a_reinstall_deletes_nothing_that_is_not_adopted_yet(fresh_server, record):
    server, election = fresh_server(), (Kind.SEMAPHORE, "konductor-controller", "konductor-system")
    async with Stage(server.url) as blue, Stage(server.url) as green:
        async with blue.controller():
            await applied(blue, {(Kind.MUTEX, "m"): {}})
            url = await connected(blue)
        lease = await blue.konductor.mutex("m").lock()
        await green.api._send("DELETE", "/api/v1/namespaces/etl", None)
        await taken_over(green)
        for _ in ("install", "reinstall"):
            await green.api.add_namespace("konductor-system")
            async with green.controller() as controller:
                await connected(green, "konductor-system")
                await swept(controller)
                assert green.api.status(*election)["holders"][0]["token"] == controller.leader.token
            await green.api.remove(*election)
            await green.api._send("DELETE", "/api/v1/namespaces/konductor-system/secrets/konductor-connection", None)
            await green.api._send("DELETE", "/api/v1/namespaces/konductor-system", None)
            if record == "lost":
                await green.konductor.driver.run(namespace_markers.note_user("konductor-system", "etl", ""))
        await lease.renew()
        assert usable(url) == (record == "kept")


async def test_every_namespace_is_inherited_and_only_unused_leftovers_are_deleted(fresh_server, monkeypatch, capsys):
    server, namespaces = fresh_server(), ("etl", "idle", "old")
    async with Stage(server.url) as green:
        settings = green.settings()
        monkeypatch.setattr(commands, "configuration", AsyncMock(return_value=Configuration(host=green.api_url)))
        async with RedisStore(settings.redis) as store, RedisUserManager(settings.redis, lambda: "blue") as users:
            await store.run(installation.write_mark(InstallationMarker("blue")))
            for namespace in namespaces:
                await users.create(namespace, "password")
                await store.run(namespace_markers.note_user(store.system, namespace, f"uid-{namespace}"))
                await store.run(namespace_markers.mark(store.system, namespace))
                for name in "ab":
                    await store.define(ObjectRef(Kind.MUTEX, namespace, name), MutexSpec(keyed=True), {}, "cr/of-blue")
            await green.konductor.mutex("b", key="orders").lock(ttl="1h")

            async def objects():
                return [(key.namespace, key.name) for namespace in namespaces for key in await store.objects(namespace)]

            await commands.take_over(settings)
            assert "has taken over 6 objects in 3 namespaces" in capsys.readouterr().out
            await commands.unadopted(settings, delete=False)
            assert len(await objects()) == 6
            await commands.unadopted(settings, delete=True)
            assert (await objects(), await users.namespaces()) == ([("etl", "b")], {"etl"})
            assert "etl  mutex/b  kept: in use" in capsys.readouterr().out
