"""The controller changes and deletes only the Redis users that its installation has made."""

import pytest

from konductor_core.controller.datastore.redis_users import NamesTaken, RedisUserManager
from konductor_core.settings.config import Settings
from konductor_core.settings.redis_url import parse_redis_url, with_user
from konductor_core.storage import acl
from konductor_core.values.identity import Kind
from tests.controller.stage import Stage, eventually
from tests.controller.tenants.namespaces import connected, label, usable


def users_of(url, installation):
    return RedisUserManager(Settings.load({"redis_url": url, "namespace": "konductor-system"}), lambda: installation)


def rules(admin, *names):
    return [line for line in admin.acl_list() if line.split()[1] in names]


async def test_users_of_the_administrator_stay_as_they_are_and_their_namespaces_get_others(fresh_server):
    server = fresh_server()
    with server.client(decode_responses=True) as admin:
        admin.execute_command("ACL", "SETUSER", "konductor-etl", "on", ">secret", *acl.controller())
        for name in ("ci", "web"):
            admin.execute_command("ACL", "SETUSER", f"konductor-{name}", "on", ">theirs", *acl.tenant(name))
        theirs = rules(admin, "konductor-etl", "konductor-ci", "konductor-web")
        async with Stage(with_user(server.url, "konductor-etl", "secret")) as stage, stage.controller():
            await stage.api.add_namespace("web")
            for name in ("etl", "web"):
                await label(stage, name)
                assert parse_redis_url(await connected(stage, name)).username == f"konductor-{name}.db0"
            await stage.api._send("DELETE", "/api/v1/namespaces/web", None)
            await eventually(lambda: "konductor-web.db0" not in admin.acl_users(), "its own user is deleted")
        assert rules(admin, "konductor-etl", "konductor-ci", "konductor-web") == theirs


async def test_clusters_in_two_databases_keep_their_logins_also_when_redis_loses_its_users(fresh_server):
    server = fresh_server(tcp=True)
    other = server.tcp_url.removesuffix("/0") + "/1"
    async with Stage(server.tcp_url) as blue, Stage(other) as green, blue.controller(), green.controller():
        urls = []
        for stage in (blue, green):
            await stage.api.apply(Kind.MUTEX, "m", {})
            urls.append(await connected(stage))
        assert all(map(usable, urls))
        with server.client() as admin:
            admin.execute_command("ACL", "DELUSER", "konductor-etl", "konductor-etl.db1")
        await eventually(lambda: all(map(usable, urls)), "both logins work again")


@pytest.mark.parametrize("mark", [(), ("%R~konductor:made-by:another:1",)], ids=["administrator", "installation"])
async def test_no_operation_touches_the_user_of_another(fresh_server, mark):
    server = fresh_server()
    with server.client(decode_responses=True) as admin:
        for name in ("konductor-etl", "konductor-etl.db0"):
            admin.execute_command("ACL", "SETUSER", name, "on", ">theirs", "+eval", "~konductor:{host}:*", *mark)
        before = admin.acl_list()
        async with users_of(server.url, "ours") as users:
            await users.recognize("etl", "theirs" if mark else "ours")
            await users.adopt(["etl"])
            for change in (users.disable, users.enable, users.delete):
                await change("etl")
                await change("absent")
            await users.set_hosts("etl", ["warehouse"])
            with pytest.raises(NamesTaken, match=r"konductor-etl and konductor-etl\.db0: delete or rename one"):
                await users.create("etl", "ours")
            assert (await users.hosts(), await users.makers()) == (set(), set())
        assert admin.acl_list() == before
