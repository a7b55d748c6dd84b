"""Pods of namespaces that do not use Konductor cannot reach Redis, and so cannot take its connections."""

from typing import TYPE_CHECKING

from tests.controller.emulation.api import NAMESPACES, POLICIES
from tests.controller.stage import Stage, eventually
from tests.controller.tenants.namespaces import connected, label

if TYPE_CHECKING:
    from tests.support.servers import Server

SYSTEM = "konductor-system"  # it has the semaphore that elects the leader
NAME = "konductor-redis-clients"


def _admitted(stage: Stage) -> list[str]:
    found = stage.api.get_object(POLICIES, "konductor-system", NAME) or {"spec": {"ingress": []}}
    peers = [peer for rule in found["spec"]["ingress"] for peer in rule["from"]]
    return [name for peer in peers for name in peer["namespaceSelector"]["matchExpressions"][0]["values"]]


async def test_redis_is_open_to_the_namespaces_that_use_konductor_and_to_no_others(any_server: Server) -> None:
    async with Stage(any_server.url, redis_policy=NAME) as stage:
        for name in ("konductor-system", "idle", "late"):
            await stage.api.add(NAMESPACES, name)
        async with stage.controller():
            await label(stage, "etl")
            await connected(stage)
            await eventually(lambda: _admitted(stage) == ["etl", SYSTEM], "these two use it")
            await label(stage, "late")
            await connected(stage, "late")
            assert "late" in _admitted(stage), "it could not use its connection otherwise"
            await stage.api._send("DELETE", "/api/v1/namespaces/late", None)
            await eventually(lambda: _admitted(stage) == ["etl", SYSTEM], "the deleted namespace is not listed")
