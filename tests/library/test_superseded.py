"""The holder of a mutex with `Replace` learns of a newer request, and keeps its lease until it releases it."""

import asyncio
from concurrent.futures import ThreadPoolExecutor

from konductor_core import AsyncKonductor
from tests.support.servers import PATIENCE


def test_in_threads(k):
    mutex = k.mutex("m")
    mutex.define(on_conflict="Replace")
    with ThreadPoolExecutor() as pool:
        with k.acquire_all({"mutex/m": 1, "semaphore/two": 1}) as leases:
            assert not leases.superseded.is_set()
            newer = pool.submit(mutex.lock, holder="newer")
            assert leases.superseded.wait(PATIENCE)
            assert ([each.superseded_by for each in leases], newer.done()) == (["newer", ""], False)
        assert not newer.result().superseded.is_set()


async def test_in_tasks_also_for_a_mutex_that_has_changed_since_the_grant(any_server):
    async with AsyncKonductor(any_server.url, namespace="team") as k, asyncio.timeout(PATIENCE):
        mutex = k.mutex("m")
        await mutex.define()
        async with mutex.lock() as lease:
            await mutex.define(on_conflict="Replace")
            newer = asyncio.create_task(mutex.lock(holder="newer"))
            await lease.superseded.wait()
            assert (lease.superseded_by, lease.lost.is_set(), newer.done()) == ("newer", False, False)
        assert (await newer).token > lease.token
