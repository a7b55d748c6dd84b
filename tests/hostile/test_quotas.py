"""Quotas of Redis for one namespace: the controller disables its user, and the others go on."""

import asyncio
import socket
from math import inf
from typing import TYPE_CHECKING

import pytest
import redis

from konductor_core import Konductor
from konductor_core.controller.datastore.redis_users import RedisUserManager
from konductor_core.controller.settings import quota
from konductor_core.settings.config import Settings
from konductor_core.settings.redis_url import with_user
from konductor_core.values.identity import Kind
from tests.controller.emulation.api import NAMESPACES, PODS
from tests.controller.stage import Stage, eventually
from tests.controller.tenants.namespaces import NAME, connected, guarded, label, usable

if TYPE_CHECKING:
    from collections.abc import Iterator

    from konductor_core.controller.controller import Controller
    from tests.conftest import FreshServer
    from tests.support.servers import Server

__all__ = ["guarded"]

MEGABYTE = 2**20
MAXMEMORY = 40 * MEGABYTE


@pytest.fixture
def small(fresh_server: FreshServer) -> Server:
    """Return a server that is easily filled."""
    return fresh_server(tcp=True, options={"requirepass": "sesame", "maxmemory": str(MAXMEMORY), "maxclients": "100"})


@pytest.fixture(autouse=True)
def _short(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("konductor_core.controller.tenants.disabled_users.FIRST_SUSPENSION", 1.0)
    monkeypatch.setattr("konductor_core.controller.tenants.quotas.SCAN_INTERVAL", 0.2)


@pytest.fixture
def sockets() -> Iterator[list[socket.socket]]:
    """Close all that a test adds."""
    opened: list[socket.socket] = []
    yield opened
    for each in opened:
        each.close()


async def _two(stage: Stage) -> tuple[str, str]:
    """Return the URLs of the hostile namespace and of another one."""
    await stage.api.add(NAMESPACES, "evil")
    await label(stage, "evil")
    await label(stage, "etl")
    return await connected(stage, "evil"), await connected(stage)


def _told(stage: Stage, text: str) -> bool:
    return any(each["reason"] == "OverQuota" and text in each["message"] for each in stage.api.events(NAME))


def _writes(url: str) -> bool:
    with Konductor(url, namespace="etl") as k:
        try:
            return k.barrier("b").define(1) is not None
        except Exception:  # noqa: BLE001 - not yet
            return False


def _pings(url: str) -> bool:
    with redis.Redis.from_url(url) as client:
        try:
            return bool(client.ping())
        except redis.RedisError:
            return False


async def test_a_namespace_that_takes_all_connections_loses_them_and_the_others_connect(small: Server) -> None:
    async with Stage(small.tcp_url) as stage, stage.controller() as controller:
        evil, other = await _two(stage)
        taken = [redis.Redis.from_url(evil) for _ in range(100)]
        with pytest.raises(redis.ConnectionError):
            all(each.ping() for each in taken)
        await eventually(lambda: _told(stage, "connections; its quota is 25"), "an Event says so")
        assert usable(other)
        with redis.Redis.from_url(evil) as again, pytest.raises(redis.AuthenticationError):
            again.ping()
        _, metrics = await stage.get(controller, "/metrics")
        assert 'konductor_namespace_disabled{namespace="evil"} 1.0' in metrics
        await eventually(lambda: _pings(evil), "its pods may connect again after a while")


def _fill(url: str, namespace: str = "evil") -> None:
    """Write until the server takes no more."""
    names = (f"konductor:{{{namespace}}}:junk-{number}" for number in range(1_000))
    with redis.Redis.from_url(url) as client, pytest.raises(redis.RedisError):
        all(client.set(name, b"x" * MEGABYTE) for name in names)


async def test_a_namespace_that_fills_redis_is_disabled_and_the_others_write_although_its_data_stays(
    small: Server,
) -> None:
    async with Stage(small.tcp_url, redis_maxmemory=MAXMEMORY) as stage, stage.controller():
        evil, other = await _two(stage)
        await eventually(lambda: _limit(small) < MAXMEMORY, "a part of the memory is a reserve")
        await asyncio.to_thread(_fill, evil)
        await eventually(lambda: _writes(other), "the other namespace can write")
        await eventually(lambda: _told(stage, "MB of data in it; its quota is 10 MB"), "an Event says so")
        assert not _pings(evil)
        with small.client() as admin:
            assert admin.exists("konductor:{evil}:junk-0")


def _limit(server: Server) -> int:
    with server.client() as admin:
        return int(admin.info("memory")["maxmemory"])


async def test_a_namespace_returns_once_its_data_was_deleted_and_has_its_objects_again(
    small: Server, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("konductor_core.controller.tenants.tenancy.SECRETS_INTERVAL", 0.3)
    async with Stage(small.tcp_url, redis_maxmemory=MAXMEMORY) as stage, stage.controller() as controller:
        await stage.api.apply(Kind.BARRIER, "b", {"expected": 2})
        await label(stage, "etl")
        url = await connected(stage)
        with Konductor(url, namespace="etl") as k:
            k.barrier("b").arrive("x")
        await stage.shown("b", arrived=1)
        await asyncio.to_thread(_fill, url, "etl")
        await eventually(lambda: _told(stage, "konductor.io/clear-redis=true"), "an Event says what to do")
        breaks = controller.quotas._disabled._suspensions
        first = breaks["etl"]
        await eventually(lambda: breaks["etl"] != first, "its data was measured again")
        assert not _pings(url)
        body = {"metadata": {"annotations": {"konductor.io/clear-redis": "true"}}}
        await stage.api._send("PATCH", f"/api/v1/namespaces/etl/secrets/{NAME}", body)
        await eventually(lambda: usable(url), "it can use Redis again")
        with Konductor(url, namespace="etl") as k:
            await eventually(lambda: k.objects() and k.barrier("b").status().arrived == 1, "its arrival is restored")
        with small.client() as admin:
            assert not admin.exists("konductor:{etl}:junk-0")


async def test_a_namespace_that_the_operator_has_exempted_is_not_disabled(small: Server) -> None:
    async with Stage(small.tcp_url) as stage, stage.controller() as controller:
        evil, _ = await _two(stage)
        await asyncio.to_thread(_fill, evil)
        await eventually(lambda: _told(stage, "MB of data"), "it is disabled")
        body = {"metadata": {"labels": {"konductor.io/redis-quota": "none"}}}
        await stage.api._send("PATCH", "/api/v1/namespaces/evil", body)
        await eventually(lambda: _pings(evil), "it may use Redis again")
        await eventually(lambda: _shows_none_disabled(stage, controller), "its metric is gone")


async def _shows_none_disabled(stage: Stage, controller: Controller) -> bool:
    return "konductor_namespace_disabled{" not in (await stage.get(controller, "/metrics"))[1]


async def test_connections_that_do_not_log_in_are_closed_and_the_namespace_of_their_pod_is_disabled(
    small: Server, sockets: list[socket.socket], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("konductor_core.controller.tenants.quotas.LOGIN_TIME", 1)
    async with Stage(small.tcp_url, redis_maxmemory=MAXMEMORY) as stage, stage.controller():
        evil, other = await _two(stage)
        await stage.api.add(PODS, "intruder", "evil", status={"podIP": "127.0.0.1"})
        sockets += [socket.create_connection(("127.0.0.1", small.port)) for _ in range(90)]
        await eventually(lambda: usable(other), "others can connect")
        await eventually(lambda: _told(stage, "connections without a login"), "an Event says so")
        assert not _pings(evil)


async def test_a_new_password_enables_no_user_that_is_disabled(guarded: Server) -> None:
    async with RedisUserManager(Settings.load({"redis_url": guarded.url, "namespace": "konductor-system"})) as users:
        await users.create("evil", "first")
        await users.disable("evil")
        await users.create("evil", "second")
        assert await users.disabled() == {"evil"}
        await users.enable("evil")
        assert _pings(with_user(guarded.url, "konductor-evil", "second"))


async def test_without_the_right_to_measure_the_controller_says_so_once_and_goes_on(
    guarded: Server, caplog: pytest.LogCaptureFixture
) -> None:
    with guarded.client() as admin:
        admin.execute_command("ACL", "SETUSER", "tame", "on", ">pw", "~*", "&*", "+@all", "-info")
    async with Stage(with_user(guarded.url, "tame", "pw")) as stage, stage.controller():
        await label(stage, "etl")
        await connected(stage)
        await eventually(lambda: "namespaces have no quotas" in caplog.text, "the log says so")


@pytest.mark.parametrize(
    "text, limit, found",
    [("25%", 400, 100), ("128mb", 2**30, 2**27), ("2500", 10_000, 2_500), ("0", 10_000, inf), ("25%", 0, inf)],
)
def test_a_quota_is_a_percentage_or_an_amount(text: str, limit: int, found: float) -> None:
    assert quota(text).of(limit) == found
