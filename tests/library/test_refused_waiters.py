"""A waiter that is refused leaves nobody of its holder asleep behind it."""

import asyncio

import pytest

from konductor_core import AsyncKonductor, Impossible
from tests.support.servers import PATIENCE


@pytest.mark.usefixtures("no_heartbeat")
async def test_all_waiters_of_a_holder_learn_that_the_limit_was_lowered(any_server):
    async with AsyncKonductor(any_server.url, namespace="team") as k:
        pool = k.semaphore("pool")
        await pool.define(permits=2, ttl="1h")
        await pool.acquire(2)
        waiters = []
        for _ in range(3):
            queued = asyncio.Event()
            request = pool.acquire(2, holder="loader", on_progress=lambda _, queued=queued: queued.set())
            waiters.append(asyncio.create_task(request))
            await queued.wait()
        await pool.define(permits=1, ttl="1h")
        errors = await asyncio.wait_for(asyncio.gather(*waiters, return_exceptions=True), PATIENCE)
        assert [type(error) for error in errors] == [Impossible] * 3
        assert (await pool.status()).waiters == ()
