"""Users' unit tests need no server: fakeredis serves waits and expiry too."""

import asyncio
from concurrent.futures import ThreadPoolExecutor

import fakeredis
import pytest

from konductor_core import AsyncKonductor, Konductor, WaitTimeout, WouldBlock
from tests.deployments.tour import tour, tour_async
from tests.support.servers import until

pytestmark = pytest.mark.connections


@pytest.mark.parametrize("options", [{}, {"decode_responses": True, "protocol": 3, "db": 1}], ids=str)
def test_every_verb_works(options):
    tour(fakeredis.FakeRedis(**options))
    tour_async(fakeredis.FakeAsyncRedis(**options))


@pytest.mark.usefixtures("no_heartbeat")
def test_a_waiter_gets_the_lease_that_expires_and_a_timeout_ends_a_wait():
    with Konductor(fakeredis.FakeRedis()) as k:
        mutex = k.mutex("m")
        mutex.define()
        first = mutex.lock(ttl="200ms")
        assert mutex.lock(timeout=20).token > first.token
        with pytest.raises(WaitTimeout):
            mutex.lock(timeout="100ms")


def test_clients_of_one_fake_server_share_their_objects_and_others_do_not():
    server = fakeredis.FakeServer()

    async def lock():
        async with AsyncKonductor(fakeredis.FakeAsyncRedis(server=server)) as k:
            with pytest.raises(WouldBlock):
                await k.mutex("m").lock(timeout=0)
            return (await k.mutex("m").lock(timeout=20)).token

    with Konductor(fakeredis.FakeRedis(server=server)) as k, ThreadPoolExecutor(1) as thread:
        k.mutex("m").define()
        with k.mutex("m") as lease:
            waiter = thread.submit(asyncio.run, lock())
            until(lambda: k.mutex("m").status().waiting, "it waits")
        assert waiter.result() > lease.token
    with Konductor(fakeredis.FakeRedis()) as other:
        assert other.objects() == []
