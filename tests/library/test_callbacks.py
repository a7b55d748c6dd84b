"""An `async def` that is given as a callback is awaited or refused, never dropped."""

import asyncio
import functools
import threading

import pytest

from konductor_core import AsyncKonductor

pytestmark = pytest.mark.connections


async def callback(*_):
    raise AssertionError("it must not run")


@pytest.mark.parametrize("given", [callback, functools.partial(callback, 1)])
@pytest.mark.parametrize(
    "call",
    [
        lambda k, given: k.semaphore("two").acquire(renew=True, on_lost=given),
        lambda k, given: k.semaphore("two").guard(on_lost=given).__enter__(),
        lambda k, given: k.semaphore("two").adopt("me", 1, ttl="1m", expires_in=60, on_lost=given),
        lambda k, given: k.acquire_all({"semaphore/two": 1}, renew=True, on_lost=given),
        lambda k, given: k.semaphore("two").acquire(on_progress=given),
        lambda k, given: k.once("o").run(given),
        lambda k, given: k.lease("l").lead(given),
    ],
)
def test_threads_refuse_it_and_hold_nothing(k, call, given):
    k.once("o").define()
    k.lease("l").define()
    with pytest.raises(TypeError, match="is async: use a plain function, or an AsyncKonductor"):
        call(k, given)
    assert (k.semaphore("two").status().in_use, k.lease("l").status().phase) == (0, "Available")
    assert k.once("o").status().phase == "Pending"


def test_a_coroutine_that_a_plain_function_returns_is_run(k, clock):
    called = threading.Event()

    async def note():
        called.set()

    lease = k.semaphore("two").acquire(ttl="1m", renew=True, on_lost=lambda _: note())
    k.semaphore("two").force_release(lease.holder)
    clock.advance(30)
    assert called.wait(30)


@pytest.mark.parametrize("several", [False, True])
def test_asyncio_awaits_it(k, any_server, clock, several):
    async def main():
        seen = asyncio.Queue()

        async def on_lost(lease):
            await lease.release()
            await seen.put(lease.holder)

        async with AsyncKonductor(any_server.url, namespace="team", holder="me") as library:
            options = {"ttl": "1m", "renew": True, "on_lost": on_lost}
            slots = library.semaphore("two")
            await (library.acquire_all({"semaphore/two": 2}, **options) if several else slots.acquire(2, **options))
            waiter = asyncio.create_task(slots.acquire(holder="next", on_progress=seen.put))
            assert (await asyncio.wait_for(seen.get(), 30)).text.startswith("position 1")
            await slots.force_release("me")
            lease = await waiter
            clock.suspend(30)
            assert await asyncio.wait_for(seen.get(), 30) == "me"
            await lease.release()

    asyncio.run(main())
