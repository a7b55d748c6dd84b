"""Redis belongs to one installation, and the controller of any other changes nothing there."""

import asyncio

import pytest

from konductor_core.controller.installation import claim
from konductor_core.storage import keys
from konductor_core.storage.library import NAME
from konductor_core.values.identity import Kind
from tests.cli.conftest import cli_on
from tests.controller.installation.clusters import contents, in_use, refusal
from tests.controller.stage import Stage, eventually
from tests.controller.tenants.namespaces import connected, secret


@pytest.fixture(autouse=True)
def _frequent_checks(monkeypatch):
    monkeypatch.setattr(claim, "CHECK_INTERVAL_SECONDS", 0.05)
    monkeypatch.setattr(claim, "SEARCH_INTERVAL_SECONDS", 0.05)


def unmark(server, *, records):
    """Leave Redis as an earlier release does. The first one has no `records` of users."""
    with server.client(decode_responses=True) as admin:
        admin.delete(keys.INSTALLATION, *([] if records else admin.keys(keys.users("*"))))
        for user in set(admin.acl_users()) - {"default"}:
            admin.execute_command("ACL", "SETUSER", user, "resetkeys", f"~konductor:{{{user[10:]}}}:*")


async def checks(server, count=3):
    """Wait until the mark has been read a few more times."""
    with server.client() as admin:
        before = admin.info("commandstats")["cmdstat_get"]["calls"]
        await eventually(lambda: admin.info("commandstats")["cmdstat_get"]["calls"] > before + count, "it has checked")


@pytest.mark.parametrize("left", ["marked", "flushed", "unmarked", "unmarked without records"])
async def test_a_stranger_changes_nothing_and_the_owner_goes_on(fresh_server, left):
    server = fresh_server()
    async with Stage(server.url) as blue, Stage(server.url) as green:
        async with blue.controller():
            await in_use(blue)
        with server.client() as admin:
            admin.function_delete(NAME)
            admin.delete(keys.written("konductor-system"))
            if left == "flushed":
                admin.flushall()
        if left.startswith("unmarked"):
            unmark(server, records=left == "unmarked")
        before = contents(server)
        await green.api.apply(Kind.MUTEX, "m", {})
        async with green.controller(redis_namespace="elsewhere") as stranger:
            await refusal(green, stranger, "earlier release" if left.startswith("unmarked") else blue.installation)
            await checks(server)
            assert (contents(server), secret(green), green.api.status(Kind.MUTEX, "m")) == (before, {}, {})
            async with blue.controller() as owner:
                await eventually(lambda: owner.leader.leads, "the owner leads")
                await eventually(lambda: owner.redis_users.name_of("etl"), "its user has its mark")
                assert "konductor-etl:" in await connected(blue)


async def test_the_refusal_is_an_event_and_doctor_names_the_owner(fresh_server, tmp_path):
    server = fresh_server()
    async with Stage(server.url) as blue, Stage(server.url) as green, blue.controller():
        await in_use(blue)
        await green.api.add_namespace("konductor-system")
        async with green.controller():
            await eventually(lambda: green.api.events("konductor-controller"), "an Event says why")
        (event,) = green.api.events("konductor-controller")
        assert event["reason"] == "ForeignRedis"
        assert (
            f"belongs to installation {blue.installation}, and this cluster is {green.installation}" in event["message"]
        )
        with cli_on(await connected(blue), tmp_path) as cli:
            said = await asyncio.to_thread(cli, "doctor", "-n", "etl")
        assert f"belongs to installation {blue.installation}" in said.out
        assert "→" not in said.out, "a healthy installation needs no remedy"
        assert said.out.splitlines()[-1] == (
            "ok: Redis works for this namespace; the controller and the webhook were not checked"
        )


async def test_a_refused_controller_does_not_claim_a_redis_that_has_lost_everything(fresh_server):
    server = fresh_server()
    async with Stage(server.url, tenancy="shared") as blue, Stage(server.url, tenancy="shared") as green:
        async with blue.controller():
            await in_use(blue)
        async with green.controller() as stranger:
            await refusal(green, stranger, blue.installation)
            with server.client(decode_responses=True) as admin:
                admin.flushall()
                await checks(server)
                assert admin.keys() == []
                async with blue.controller():
                    await eventually(lambda: admin.get(keys.INSTALLATION) == blue.installation, "it is marked again")


async def test_the_owner_of_a_full_redis_without_a_mark_is_ready(fresh_server):
    server = fresh_server()
    async with Stage(server.url) as stage:
        async with stage.controller():
            await in_use(stage)
        unmark(server, records=True)
        with server.client(decode_responses=True) as admin:
            admin.config_set("maxmemory", 1)
            async with stage.controller() as controller:
                await eventually(lambda: controller.ownership.stands, "it may use Redis")
                assert admin.get(keys.INSTALLATION) is None
                admin.config_set("maxmemory", 0)
                await eventually(lambda: admin.get(keys.INSTALLATION) == stage.installation, "it is marked")
