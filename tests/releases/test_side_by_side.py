"""The previous release next to the present version, on one Redis, as docs/upgrades.md describes it."""

import asyncio
import os
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from konductor_core.storage import acl
from konductor_core.storage.source import read_source
from konductor_core.values.identity import Kind
from tests.cli.running import KONCLI
from tests.cli.scripts import define_all, pod_variables, script
from tests.controller.emulation import pods
from tests.controller.emulation.sharing import S, guest, until_shown, warehouse
from tests.controller.installation.clusters import refusal
from tests.controller.program import process
from tests.controller.stage import Stage, eventually
from tests.controller.tenants.namespaces import connected, secret
from tests.releases.programs import koncli

if TYPE_CHECKING:
    from tests.conftest import FreshServer
    from tests.support.servers import Server

pytestmark = pytest.mark.extended


@pytest.mark.parametrize("holder_is_old", [True, False])
def test_old_and_new_clients_share_locks_and_barriers_and_wake_each_other(
    past: str, server: Server, tmp_path: Path, *, holder_is_old: bool
) -> None:
    paths = (past, "") if holder_is_old else ("", past)
    with koncli(server.url, paths[0], tmp_path) as first, koncli(server.url, paths[1], tmp_path) as second:
        first.k.mutex("table").define()
        first.k.barrier("both").define(expected=2)

        assert first.start("mutex", "lock", "table", "--holder", "first").end().code == 0
        waiting = second.start("mutex", "lock", "table", "--holder", "second", "--timeout", "1m")
        waiting.said("position 1 in the queue")
        assert first.start("mutex", "unlock", "table", "--holder", "first").end().code == 0
        assert waiting.end().code == 0

        assert first.start("barrier", "arrive", "both", "a").end().code == 0
        waiting = second.start("barrier", "wait", "both", "--timeout", "1m")
        waiting.said("1/2 arrived")
        assert first.start("barrier", "arrive", "both", "b").end().code == 0
        assert waiting.end().code == 0


@pytest.mark.parametrize("policy", ["KeepNewest", "Replace"])
def test_an_old_client_excludes_and_is_excluded_at_a_mutex_with_on_conflict(past, server, tmp_path, policy):
    with koncli(server.url, past, tmp_path) as old, koncli(server.url, "", tmp_path) as new:
        mutex = new.k.mutex("table")
        mutex.define(on_conflict=policy)
        assert old.start("mutex", "lock", "table", "--holder", "first").end().code == 0
        for holder, name, waiter, successor in ((old, "first", new, "second"), (new, "second", old, "third")):
            waiting = waiter.start("mutex", "lock", "table", "--holder", successor, "--timeout", "1m")
            waiting.said("position 1 in the queue")
            assert [lease.holder for lease in mutex.status().holders] == [name]
            assert holder.start("mutex", "unlock", "table", "--holder", name).end().code == 0
            assert waiting.end().code == 0


def test_an_old_client_gets_only_the_slots_without_a_pause(past, server, tmp_path):
    with koncli(server.url, past, tmp_path) as old:
        dbs = old.k.semaphore("dbs")
        dbs.define(slots=["a", "b"])
        dbs.pause(slot="a")
        assert "slot b" in old.start("semaphore", "acquire", "dbs", "--holder", "first").end().out
        assert old.start("semaphore", "acquire", "dbs", "--holder", "second").end().code == 4
        assert old.start("semaphore", "create", "dbs", "--slots", "a,b,c").end().code == 0
        assert dbs.status().spec.slots == ("a", "b", "c")
        assert "slot c" in old.start("semaphore", "acquire", "dbs", "--holder", "second").end().out
        dbs.pause(slot="b,c")
        assert old.start("semaphore", "status", "dbs").end().code == 0
        dbs.resume(slot="a,b,c")
        assert "slot a" in old.start("semaphore", "acquire", "dbs", "--holder", "third").end().out


def test_an_old_client_grants_nothing_during_a_pause(past, server, tmp_path):
    with koncli(server.url, past, tmp_path) as old:
        mutex = old.k.mutex("table")
        mutex.define()
        assert old.start("mutex", "lock", "table", "--holder", "first").end().code == 0
        mutex.pause()
        waiting = old.start("mutex", "lock", "table", "--holder", "second", "--timeout", "1m")
        waiting.said("is paused")
        assert old.start("mutex", "unlock", "table", "--holder", "first").end().code == 0
        assert (mutex.status().holders, mutex.status().waiting) == ((), 1)
        mutex.resume()
        assert waiting.end().code == 0


def has_the_present_functions(past):
    return any(path.read_text() == read_source() for path in Path(past.split(os.pathsep)[0]).rglob("functions.lua"))


def test_a_pod_whose_release_no_controller_has_loaded_says_so(
    past: str, fresh_server: FreshServer, tmp_path: Path
) -> None:
    server = fresh_server()
    with server.client() as admin:
        if not has_the_present_functions(past):
            admin.function_load(read_source())
        admin.execute_command("ACL", "SETUSER", "etl", "on", ">pw", *acl.tenant("etl"))
    with koncli(server.url.replace("unix://", "unix://etl:pw@"), past, tmp_path) as old:
        said = old.start("barrier", "status", "b").end()
    assert said.code == 5
    assert "lacks the functions of this release" in said.err


async def test_the_controller_can_be_rolled_back_and_upgraded_again_while_locks_are_held(
    past: str, any_server: Server, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with Stage(any_server.url) as stage:
        for turn, path in enumerate(["", past, ""]):
            monkeypatch.setenv("PYTHONPATH", path)
            folder = tmp_path / str(turn)
            folder.mkdir()
            async with process(stage, folder) as controller:
                await eventually(controller.is_ready, "it is ready", 60)
                await stage.api.apply(Kind.SEMAPHORE, "s", {"permits": 3 + turn})
                await stage.shown("s", Kind.SEMAPHORE, available=3)
                await stage.konductor.semaphore("s").acquire(holder=f"holder-{turn}", ttl="1h")
                await stage.shown("s", Kind.SEMAPHORE, inUse=turn + 1)
                assert stage.api.status(Kind.SEMAPHORE, "s")["conditions"][0]["status"] == "True"
                controller.process.terminate()  # as a rollout does: a killed one would lead until its lease expires
                await controller.ended()
    with any_server.client(decode_responses=True) as admin:
        versions = 1 if has_the_present_functions(past) else 2
        assert len(admin.function_list(library="konductor_*")) > versions, "the reserve, and each version"


async def test_the_controller_of_the_release_leaves_a_living_guest_alone(past, any_server, tmp_path, monkeypatch):
    async with Stage(any_server.url) as stage:
        await warehouse(stage)
        monkeypatch.setenv("PYTHONPATH", past)
        async with process(stage, tmp_path):
            await until_shown(stage)
            await guest(stage, "etl")
            await pods.new(stage, "p", "Succeeded", namespace="warehouse")
            uid = await pods.new(stage, "local", namespace="warehouse")
            await pods.acquire(stage, "local", pod="local", uid=uid, keys=S)
            await until_shown(stage, "@etl/p", "local")
            await pods.delete(stage, "local", "warehouse")
            await until_shown(stage, "@etl/p")


async def test_a_pod_with_the_koncli_of_the_release_works_after_the_upgrade(past, fresh_server, tmp_path, monkeypatch):
    async with Stage(fresh_server(options={"requirepass": "sesame"}).url) as stage:
        monkeypatch.setenv("PYTHONPATH", past)
        async with process(stage, tmp_path) as controller:
            await stage.api.apply(Kind.MUTEX, "m", {})
            await eventually(lambda: secret(stage), "the namespace is connected", 60)
            url = secret(stage)["redis-url"]
            controller.process.terminate()
            await controller.ended()
        async with stage.controller() as controller:
            await eventually(lambda: "etl" in controller.connection_secrets._logins, "the user has its rights")
            with koncli(url, past, tmp_path) as old:
                assert (await asyncio.to_thread(old.start("mutex", "lock", "m", "--holder", "old").end)).code == 0
            await stage.shown("m", Kind.MUTEX, holder="old")


async def test_the_claim_and_the_login_of_the_release_last_through_an_upgrade_and_a_rollback(
    past, fresh_server, tmp_path, monkeypatch
):
    server = fresh_server()
    async with Stage(server.url) as blue, Stage(server.url) as green:
        urls = set()
        for turn, path in {"release": past, "upgrade": "", "rollback": past}.items():
            monkeypatch.setenv("PYTHONPATH", path)
            async with process(blue, tmp_path) as controller:
                await blue.api.apply(Kind.MUTEX, turn, {})
                await eventually(lambda turn=turn: "epoch" in blue.api.status(Kind.MUTEX, turn), "it works", 60)
                urls.add(await connected(blue))
                controller.process.terminate()
                await controller.ended()
            async with green.controller() as stranger:
                await refusal(green, stranger, blue.installation)
        assert len(urls) == 1


@pytest.mark.parametrize("holder_is_old", [True, False])
@pytest.mark.parametrize("lock, unlock", [("mutex lock m", "mutex unlock m"), ("lease acquire l", "lease release l")])
def test_old_and_new_scripts_of_a_pod_know_each_others_names(
    past: str, server: Server, tmp_path: Path, lock: str, unlock: str, *, holder_is_old: bool
) -> None:
    paths = (past, "") if holder_is_old else ("", past)
    with koncli(server.url, paths[0], tmp_path) as first, koncli(server.url, paths[1], tmp_path) as second:
        define_all(first, "1h")
        for cli in (first, second):
            cli.env |= pod_variables("uid-1", "ours") | {"BUILD_TAG": "shop-1"}
            cli.env["PATH"] = f"{Path(KONCLI).parent}:{os.environ['PATH']}"
        with script(first, f"koncli {lock}") as holding:
            for line in (lock, unlock):
                refused = second.shell(f"koncli {line} || exit")
                assert (refused.code, f"process {holding.pid}, which still runs" in refused.err) == (4, True)
        assert second.shell(f"koncli {lock} && koncli {unlock}; exit").code == 0
