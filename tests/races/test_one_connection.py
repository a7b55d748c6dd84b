"""A process that only waits for a latch has one connection, if the server speaks RESP 3."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pytest

from konductor_core import Konductor
from konductor_core.drivers.thread_runtime import subscriptions
from konductor_core.flows.opening import latches
from tests.support.proxy import Proxy
from tests.support.servers import until

pytestmark = pytest.mark.connections


@pytest.fixture(autouse=True)
def _quickly(monkeypatch):
    monkeypatch.setattr(subscriptions, "MERGE_AFTER", 0.05)
    monkeypatch.setattr(subscriptions, "PROBE_INTERVAL", 0.05)
    monkeypatch.setattr(latches, "HEARTBEAT", 100)


@contextmanager
def waiting(server, url=None, *, holds=False):
    """Yield a function that returns the waiter's connections. The barrier opens at the end."""
    with (
        server.client(decode_responses=True) as admin,
        Konductor(server.url, namespace="etl") as other,
        Konductor(f"{url or server.url}?client_name=waiter", namespace="etl") as k,
        ThreadPoolExecutor() as pool,
    ):
        other.barrier("b").define(2)
        if holds:
            other.mutex("m").define()
            k.mutex("m").lock()
        wait = pool.submit(k.barrier("b").wait, timeout=60)
        yield lambda: [client for client in admin.client_list() if client["name"] == "waiter"]
        other.barrier("b").arrive("x")
        other.barrier("b").arrive("y")
        assert wait.result().arrived == 2
        assert k.barrier("b").status().phase == "Open"


def is_merged(connections):
    return [(client["sub"], client["cmd"]) for client in connections()] == [("1", "fcall")]


def heartbeats(server, count):
    with server.client() as admin:
        before = admin.info("commandstats")["cmdstat_fcall"]["calls"]
        until(lambda: admin.info("commandstats")["cmdstat_fcall"]["calls"] >= before + count, "heartbeats go on")


def test_heartbeats_and_messages_share_one_connection(server):
    with waiting(server) as connections, server.client() as admin:
        until(lambda: is_merged(connections), "one connection does both")
        (first,) = connections()
        for _ in range(5):  # between a heartbeat and its reply, too
            for _ in range(200):
                admin.publish("konductor:{etl}:barrier:b:state", "progress 0 1 1 2")
            heartbeats(server, 1)
        assert [client["id"] for client in connections()] == [first["id"]]


def test_a_probe_just_before_a_heartbeat_has_time_for_its_reply(any_server, monkeypatch):
    monkeypatch.setattr(latches, "HEARTBEAT", 20)
    with Proxy(any_server) as proxy, waiting(any_server, proxy.url) as connections:
        until(lambda: is_merged(connections), "one connection does both")
        (first,) = connections()
        proxy.delay(0.03)
        heartbeats(any_server, 10)
        assert [client["id"] for client in connections()] == [first["id"]]


def test_a_client_that_has_had_a_lease_keeps_its_connection_for_calls(server):
    with waiting(server, holds=True) as connections:
        heartbeats(server, 5)
        assert len(connections()) == 2


def test_without_resp3_the_waiter_has_two_connections(fresh_server):
    server = fresh_server("valkey", options={"rename-command": 'HELLO ""'})
    with waiting(server) as connections:
        heartbeats(server, 5)
        assert sorted(client["sub"] for client in connections()) == ["0", "1"]


@pytest.mark.parametrize("fault", ["cut", "strand"])
def test_the_waiter_replaces_a_connection_that_breaks(any_server, fault):
    with Proxy(any_server) as proxy, waiting(any_server, proxy.url) as connections:
        until(lambda: is_merged(connections), "one connection does both")
        (first,) = connections()
        getattr(proxy, fault)()
        until(lambda: any(client["sub"] == "1" for client in connections() if client["id"] != first["id"]), "it is new")
