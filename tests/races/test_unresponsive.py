"""A Redis that is there and says nothing: deadlines hold all the same."""

import asyncio
import threading
from concurrent.futures import ThreadPoolExecutor
from typing import TYPE_CHECKING, Any

import pytest

from konductor_core.aio import AsyncKonductor
from konductor_core.client import Konductor
from konductor_core.drivers.topology.sentinels import SentinelList
from konductor_core.errors import Unavailable
from tests.support.clusters import ClusterSet
from tests.support.proxy import Proxy, without_timeout
from tests.support.sentinels import SERVICE, SentinelSet
from tests.support.servers import PATIENCE, until

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from pathlib import Path

    from tests.support.servers import Server

pytestmark = pytest.mark.connections


IDLE = 6
"""Connections that are open and not used."""


@pytest.fixture
def proxy(any_server: Server) -> Iterator[Proxy]:
    with Proxy(any_server) as running, Konductor(any_server.url, namespace="races") as k:
        k.semaphore("one").define(permits=1)
        k.barrier("all").define(expected=2)
        yield running


def connected(url: str) -> Konductor:
    konductor = Konductor(url, namespace="races")
    konductor.objects()
    return konductor


def test_waits_end_at_their_deadlines_without_a_socket_timeout(proxy: Proxy) -> None:
    """On open and on new connections, on a unix socket and over TCP. `tests/flows` has the exact times."""
    ended: list[Konductor] = []

    def wait(konductor: Konductor, verb: Callable[[Konductor], object]) -> None:
        with konductor, pytest.raises(Unavailable, match="does not answer"):
            verb(konductor)
        ended.append(konductor)

    verbs: list[Callable[[Konductor], object]] = [
        lambda k: k.semaphore("one").acquire(timeout="400ms"),
        lambda k: k.barrier("all").wait(timeout="400ms"),
    ]
    waits = [
        (make(without_timeout(url)), verb)
        for make in (connected, lambda url: Konductor(url, namespace="races"))
        for url in (proxy.url, proxy.tcp_url)
        for verb in verbs
    ]
    proxy.freeze()
    for arguments in waits:
        threading.Thread(target=wait, args=arguments, daemon=True).start()
    until(lambda: len(ended) == len(waits), "all waits have ended")


def test_a_renewed_lease_is_lost_at_its_deadline(proxy: Proxy) -> None:
    with Konductor(without_timeout(proxy.url), namespace="races") as k:
        lease = k.semaphore("one").acquire(ttl="900ms", renew=True)
        proxy.freeze()
        assert lease.lost.wait(PATIENCE)
        assert lease.expires_in == 0


def test_a_renewed_lease_outlives_connections_that_have_died_silently(proxy: Proxy) -> None:
    """New connections work, and one try takes a third of the TTL at most."""
    with (
        Konductor(proxy.tcp_url, namespace="races") as k,
        k.semaphore("one").acquire(ttl="3600ms", renew=True) as lease,
        ThreadPoolExecutor(IDLE) as pool,
    ):
        proxy.delay(0.2)
        list(pool.map(lambda _: k.objects(), range(IDLE)))
        proxy.heal()
        assert proxy.connections >= IDLE
        proxy.strand()
        assert not lease.lost.wait(4)
        assert lease.expires_in > 0


def test_a_task_keeps_its_lease_over_connections_that_have_died_silently(proxy: Proxy) -> None:
    async def work() -> None:
        async with (
            AsyncKonductor(proxy.tcp_url, namespace="races") as k,
            k.semaphore("one").acquire(ttl="3600ms", renew=True) as lease,
        ):
            proxy.delay(0.2)
            await asyncio.gather(*(k.objects() for _ in range(IDLE)))
            proxy.heal()
            assert proxy.connections >= IDLE
            proxy.strand()
            with pytest.raises(TimeoutError):
                await asyncio.wait_for(lease.lost.wait(), 4)

    asyncio.run(work())


def test_a_renewal_by_hand_without_an_answer_does_not_cost_the_lease(proxy: Proxy) -> None:
    async def renew() -> None:
        async with (
            AsyncKonductor(proxy.tcp_url, namespace="races") as k,
            k.semaphore("one").acquire(ttl="4s", renew=True) as lease,
        ):
            proxy.swallow_reply("permit_renew")
            await lease.renew()

    with Konductor(proxy.tcp_url, namespace="races") as k, k.semaphore("one").acquire(ttl="4s", renew=True) as lease:
        proxy.swallow_reply("permit_renew")
        lease.renew()
    asyncio.run(renew())


@pytest.mark.extended
def test_leases_are_kept_while_the_sentinel_that_was_asked_last_is_silent(tmp_path: Path) -> None:
    """It may have run on the node of the former master."""

    async def keep() -> None:
        async with (
            AsyncKonductor(url, namespace="races") as k,
            k.semaphore("one").acquire(ttl="3s", renew=True) as lease,
        ):
            strike()
            with pytest.raises(TimeoutError):
                await asyncio.wait_for(lease.lost.wait(), 4)

    def strike() -> None:
        proxy.freeze()
        with service.client() as client:
            client.client_kill_filter(_type="normal", skipme=True)

    with SentinelSet("valkey", tmp_path, replicas=0) as service, Proxy(service.sentinel) as proxy:
        url = f"redis+sentinel://127.0.0.1:{proxy.port},127.0.0.1:{service.sentinel.port}/{SERVICE}"
        with Konductor(url, namespace="races") as k:
            k.semaphore("one").define(permits=1)
            with k.semaphore("one").acquire(ttl="3s", renew=True) as lease:
                strike()
                assert not lease.lost.wait(4)
        proxy.heal()
        asyncio.run(keep())


@pytest.mark.extended
def test_leases_are_kept_while_a_replica_of_a_cluster_replaces_its_silent_master(tmp_path: Path) -> None:
    async def keep() -> None:
        async with AsyncKonductor(cluster.url, namespace="races") as k, k.semaphore("one").acquire(**options) as lease:
            with master.client() as client:
                client.wait(1, 5_000)
            master.pause()
            with pytest.raises(TimeoutError):
                await asyncio.wait_for(lease.lost.wait(), 13)

    options: dict[str, Any] = {"ttl": "12s", "renew": True}
    with ClusterSet("valkey", tmp_path, replicas=1) as cluster, Konductor(cluster.url, namespace="races") as k:
        k.semaphore("one").define(permits=2)
        master = cluster.owner("races")
        with k.semaphore("one").acquire(**options) as lease:
            asyncio.run(keep())
            assert not lease.lost.is_set()


@pytest.mark.parametrize("threads", [True, False], ids=["threads", "asyncio"])
@pytest.mark.server
def test_the_subscriber_does_not_send_calls_to_another_sentinel_while_it_asks(tmp_path, monkeypatch, threads):
    """That one may be silent, and cost a renewal more time than its lease has left."""
    firsts, masters = [], SentinelList._master_in

    def noting(self, *reply, **options):
        firsts.append(self.hosts[0][1])
        return masters(self, *reply, **options)

    async def listen():
        async with AsyncKonductor(url, namespace="races") as k:
            await k.objects()
            await asyncio.to_thread(until, lambda: len(firsts) > 1, "the subscriber has asked")

    monkeypatch.setattr(SentinelList, "_master_in", noting)
    with SentinelSet("valkey", tmp_path, replicas=0) as service, Proxy(service.sentinel) as proxy:
        url = f"redis+sentinel://127.0.0.1:{service.sentinel.port},127.0.0.1:{proxy.port}/{SERVICE}"
        if threads:
            with Konductor(url, namespace="races") as k:
                k.objects()
                until(lambda: len(firsts) > 1, "the subscriber has asked")
        else:
            asyncio.run(listen())
        assert service.sentinel.port in firsts
