"""Which acquires are renewed in the background."""

import asyncio

import pytest

from konductor_core import AsyncKonductor, Konductor
from tests.support.servers import PATIENCE, eventually

pytestmark = pytest.mark.extended

TTL = 1
FORMS = {
    "semaphore": lambda k, key, **terms: k.semaphore("x", key=key).acquire(**terms),
    "mutex": lambda k, key, **terms: k.mutex("x", key=key).lock(**terms),
    "lease": lambda k, key, **terms: k.lease("x", key=key).acquire(**terms),
    "read": lambda k, key, **terms: k.rwmutex("x", key=key).read(**terms),
    "write": lambda k, key, **terms: k.rwmutex("x", key=f"w{key}").write(**terms),
    "once": lambda k, key, **terms: k.once("x", key=key).begin(**terms),
    "several": lambda k, key, **terms: k.acquire_all({f"mutex/x/a{key}": 1, f"semaphore/x/a{key}": 1}, **terms),
}
CASES = [
    # the arguments, whether a block begins, whether the lease is renewed
    ({}, False, True),
    ({}, True, True),
    ({"ttl": TTL}, False, False),
    ({"ttl": TTL}, True, True),
    ({"ttl": TTL, "renew": True}, False, True),
    ({"renew": False}, False, False),
    ({"renew": False}, True, False),
]


@pytest.fixture
def threads(valkey_server):
    with Konductor(valkey_server.url, namespace="etl") as k:
        k.semaphore("x").define(1, ttl=TTL, keyed=True)
        for handle in (k.mutex, k.lease, k.rwmutex, k.once):
            handle("x").define(ttl=TTL, keyed=True)
        yield k


async def outcome(value):
    return await value if hasattr(value, "__await__") else value


@pytest.mark.parametrize("runtime", ["threads", "asyncio"])
@pytest.mark.parametrize("form", FORMS)
async def test_a_block_always_renews_and_a_call_unless_it_has_a_ttl(form, runtime, threads, valkey_server):
    async with AsyncKonductor(valkey_server.url, namespace="etl") as tasks:
        leases = []
        for number, (terms, in_block, _) in enumerate(CASES):
            lease = await outcome(FORMS[form](threads if runtime == "threads" else tasks, number, **terms))
            if in_block:
                await outcome(lease.__enter__() if runtime == "threads" else lease.__aenter__())
            leases.append(lease)
        await asyncio.sleep(1.5 * TTL)
        assert [lease.expires_in > 0 for lease in leases] == [is_renewed for *_, is_renewed in CASES]


@pytest.mark.parametrize("turns", range(4))
async def test_a_block_that_begins_while_a_waiters_grant_is_confirmed_renews(turns, threads, valkey_server):
    first = threads.mutex("x", key="a").lock()
    async with AsyncKonductor(valkey_server.url, namespace="etl") as k:

        async def work():
            lease = await k.mutex("x", key="a").lock(ttl=TTL)
            for _ in range(turns):
                await asyncio.sleep(0)
            async with lease:
                await asyncio.sleep(1.5 * TTL)
                return lease.expires_in

        task = asyncio.create_task(work())
        await eventually(lambda: threads.mutex("x", key="a").status().waiting, "it waits")
        first.release()
        assert await task > 0


def test_a_closed_client_starts_no_renewal_of_its_leases(threads):
    lease = threads.mutex("x", key="a").lock(ttl=2 * TTL, renew=True)
    threads.close()
    assert lease.lost.wait(PATIENCE)
    assert lease._renewal._watch is None
