"""Redis users of namespaces: they end with their namespace, and a new password stops no pod that runs."""

from typing import TYPE_CHECKING

import pytest

from konductor_core import Konductor, KonductorError
from konductor_core.settings.redis_url import parse_redis_url
from tests.controller.emulation.api import NAMESPACES, SECRETS
from tests.controller.stage import Stage, eventually
from tests.controller.tenants.namespaces import NAME, connected, guarded, label, rights, secret

if TYPE_CHECKING:
    from tests.conftest import FreshServer
    from tests.support.servers import Server

__all__ = ["guarded"]


def usable(url: str) -> bool:
    """Return whether new connections with this URL work."""
    with Konductor(url, namespace="etl") as k:
        try:
            k.objects()
        except KonductorError:
            return False
    return True


async def _change(stage: Stage, method: str, **annotations: str) -> None:
    body = {"metadata": {"annotations": annotations}} if annotations else None
    await stage.api._send(method, f"/api/v1/namespaces/etl/secrets/{NAME}", body)


@pytest.mark.parametrize("again", [True, False])
async def test_a_namespace_deleted_while_no_controller_ran_leaves_no_user_and_no_objects(
    guarded: Server, *, again: bool
) -> None:
    async with Stage(guarded.url) as stage:
        async with stage.controller():
            await label(stage, "etl")
            url = await connected(stage)
            with Konductor(url, namespace="etl") as k:
                k.barrier("old").define(1)
            await stage.shown("old", arrived=0)
        await _change(stage, "DELETE")
        await stage.api.add(NAMESPACES, "other")
        await stage.api._send("DELETE", "/apis/konductor.io/v1/namespaces/etl/barriers/old", None)
        await stage.api._send("DELETE", "/api/v1/namespaces/etl", None)
        if again:
            await stage.api.add(NAMESPACES, "etl", metadata={"labels": {"konductor.io/enabled": "true"}})
        async with stage.controller():
            await eventually(lambda: not usable(url), "the old login is refused")
            if again:
                with Konductor(await connected(stage), namespace="etl") as k:
                    await eventually(lambda: not k.objects(), "nothing of the old namespace is left")


async def test_a_new_password_leaves_the_former_one_valid_for_the_given_time(guarded: Server) -> None:
    async with Stage(guarded.url) as stage, stage.controller() as controller:
        await label(stage, "etl")
        before = await connected(stage)
        await _change(stage, "PATCH", **{"konductor.io/rotate-password": "2s"})
        controller.connection_secrets._queue.add("etl")
        await eventually(lambda: secret(stage)["redis-url"] != before, "the Secret has a new password")
        assert usable(before)
        assert usable(secret(stage)["redis-url"])
        await eventually(lambda: not usable(before), "the former password has ended")
        assert usable(secret(stage)["redis-url"])
        found = stage.api.get_object(SECRETS, "etl", NAME)
        assert found is not None
        await eventually(lambda: "konductor.io/rotate-password" not in found["metadata"]["annotations"], "done once")


async def test_a_replica_that_has_lost_its_users_gets_the_former_password_back_too(fresh_server: FreshServer) -> None:
    master = fresh_server(tcp=True, options={"repl-diskless-sync-delay": "0"})
    replica = fresh_server(tcp=True, options={"replicaof": f"127.0.0.1 {master.port}"})
    async with Stage(master.tcp_url) as stage, stage.controller() as controller:
        await label(stage, "etl")
        before = await connected(stage)
        await _change(stage, "PATCH", **{"konductor.io/rotate-password": "1h"})
        controller.connection_secrets._queue.add("etl")
        await eventually(lambda: secret(stage)["redis-url"] != before, "the Secret has a new password")
        with master.client(decode_responses=True) as one, replica.client(decode_responses=True) as two:
            await eventually(lambda: rights(one) == rights(two) != set(), "the replica has both passwords")
            two.acl_deluser("konductor-etl")
            await eventually(lambda: rights(one) == rights(two) != set(), "the replica has the user again")
        assert usable(before)
        assert usable(secret(stage)["redis-url"])


async def test_a_secret_that_was_lost_changes_the_password_of_no_pod_that_runs(guarded: Server) -> None:
    async with Stage(guarded.url) as stage:
        async with stage.controller():
            await label(stage, "etl")
            before = await connected(stage)
        await _change(stage, "DELETE")
        async with stage.controller():
            after = await connected(stage)
            assert parse_redis_url(after).password != parse_redis_url(before).password
            assert usable(before)
