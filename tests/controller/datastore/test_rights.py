"""The documented ACL rule for the controller's Redis user allows what it needs and nothing else."""

import re
import shlex
from typing import TYPE_CHECKING

import pytest
import redis

from konductor_core import NotFound
from konductor_core.storage import acl
from konductor_core.values.identity import Kind
from tests.controller.stage import Stage, eventually
from tests.controller.tenants.namespaces import connected
from tests.docs.blocks import ROOT
from tests.support.tiers import SERVERS

if TYPE_CHECKING:
    from tests.conftest import FreshServer
    from tests.support.servers import Kind as ServerKind
    from tests.support.servers import Server

PAGE = (ROOT / "docs/external-redis.md").read_text(encoding="utf-8")


def user(server: Server) -> str:
    """Create the controller's user on a server and return its URL."""
    with server.client() as admin:
        admin.execute_command("ACL", "SETUSER", "konductor", "reset", "on", ">secret", *acl.controller())
    return server.tcp_url.replace("redis://", "redis://konductor:secret@")


async def _there(stage: Stage) -> bool:
    try:
        return (await stage.konductor.barrier("b").status()).phase == "Open"
    except NotFound:
        return False


def test_the_documented_acl_rule_is_that_of_the_code() -> None:
    shown = re.search(r"ACL SETUSER konductor on >password (.*?)\n```", PAGE, re.DOTALL)
    assert shown is not None
    assert shlex.split(shown[1].replace("\\\n", "")) == list(acl.controller())


@pytest.mark.parametrize("kind", SERVERS)
async def test_the_acl_rule_allows_all_that_the_controller_does(kind: ServerKind, fresh_server: FreshServer) -> None:
    server = fresh_server(kind, tcp=True)
    async with Stage(user(server)) as stage, stage.controller() as controller:
        await stage.api.apply(Kind.BARRIER, "b", {"expected": 1})
        await stage.shown("b", phase="Waiting")
        await connected(stage)
        await stage.konductor.barrier("b").arrive("a")
        await stage.shown("b", phase="Open")
        await stage.konductor.semaphore("mirrored").define(permits=1)
        await eventually(lambda: stage.api.found(Kind.SEMAPHORE, "mirrored"), "it has a mirror")
        with server.client() as admin:
            admin.flushall()
        await eventually(lambda: _there(stage), "the barrier is restored")
        await stage.api.remove(Kind.BARRIER, "b")
        assert controller.leader.leads
    with server.client(decode_responses=True) as admin:
        assert [(each["reason"], each["object"]) for each in admin.acl_log() if each["username"] == "konductor"] == []


@pytest.mark.parametrize("command", [("GET", "other"), ("KEYS", "*"), ("FLUSHALL",), ("CONFIG", "GET", "*")])
def test_the_acl_rule_allows_nothing_beyond_konductor(command: tuple[str, ...], fresh_server: FreshServer) -> None:
    with (
        redis.Redis.from_url(user(fresh_server(tcp=True))) as confined,
        pytest.raises(redis.ResponseError, match="permissions"),
    ):
        confined.execute_command(*command)
