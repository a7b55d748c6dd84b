"""The end of a block releases its own lease, in whichever thread or task it runs."""

import asyncio
import contextlib
import gc
from concurrent.futures import ThreadPoolExecutor

import pytest

from konductor_core import AsyncKonductor

pytestmark = pytest.mark.connections


def holders(k):
    return {row.holder for row in k.semaphore("two").status().holders}


class Wrapper:
    def __init__(self, guard):
        self._guard = guard

    def __enter__(self):
        return self._guard.__enter__()

    def __exit__(self, *error):
        return self._guard.__exit__(*error)


def plain(guard):
    with guard as lease:
        yield lease


def stacked(guard):
    with contextlib.ExitStack() as stack:
        yield stack.enter_context(guard)


def wrapped(guard):
    with Wrapper(guard) as lease:
        yield lease


@pytest.fixture
def threads():
    with ThreadPoolExecutor(1) as one, ThreadPoolExecutor(1) as two, ThreadPoolExecutor(1) as three:
        yield one, two, three


@pytest.mark.parametrize("dependency", [plain, stacked, wrapped])
@pytest.mark.parametrize("first", [0, 1])
@pytest.mark.parametrize("ends_in", [0, 1, 2])
def test_a_generators_block_releases_its_own_lease_in_any_thread(k, threads, dependency, first, ends_in):
    slots = k.semaphore("two")
    requests = [contextlib.contextmanager(dependency)(slots) for _ in range(2)]
    leases = [threads[number].submit(requests[number].__enter__).result() for number in (0, 1)]
    threads[ends_in].submit(requests[first].__exit__, None, None, None).result()
    assert holders(k) == {leases[1 - first].holder}
    threads[ends_in].submit(requests[1 - first].__exit__, None, None, None).result()
    assert holders(k) == set()


def test_generators_of_one_thread_may_end_in_any_order_and_by_being_dropped(k):
    slots = k.semaphore("two")
    with slots as outer:
        generator = plain(slots)
        inner = next(generator)
        assert holders(k) == {outer.holder, inner.holder}
    assert holders(k) == {inner.holder}
    del generator
    gc.collect()
    assert holders(k) == set()


def test_an_end_that_could_be_that_of_any_block_releases_once_all_have_ended(k, threads):
    slots = k.semaphore("two")
    leases = {threads[number].submit(slots.__enter__).result().holder for number in (0, 1)}
    threads[0].submit(slots.__exit__, None, None, None).result()
    assert holders(k) == leases
    threads[0].submit(slots.__exit__, None, None, None).result()
    assert holders(k) == set()


def test_an_async_generators_block_releases_its_own_lease_in_any_task(k, any_server):
    @contextlib.asynccontextmanager
    async def dependency(guard):
        async with guard as lease:
            yield lease

    async def main():
        async with AsyncKonductor(any_server.url, namespace="team") as library:
            slots = library.semaphore("two")
            requests = [dependency(slots), dependency(slots)]
            leases = [await asyncio.create_task(requests[0].__aenter__()), await requests[1].__aenter__()]
            await requests[0].__aexit__(None, None, None)
            assert holders(k) == {leases[1].holder}
            await asyncio.create_task(requests[1].__aexit__(None, None, None))
            assert holders(k) == set()

    asyncio.run(main())


@pytest.mark.parametrize(
    "block",
    [
        lambda k: k.semaphore("two").guard(holder="me"),
        lambda k: k.semaphore("two").acquire(holder="me"),
        lambda k: k.acquire_all({"semaphore/two": 1}, holder="me"),
    ],
)
def test_blocks_of_a_named_holder_share_a_lease_until_the_last_has_ended(k, any_server, block):
    async def in_asyncio():
        async with AsyncKonductor(any_server.url, namespace="team") as library, block(library):
            async with block(library):
                pass
            assert holders(k) == {"me"}

    with block(k):
        with block(k):
            pass
        assert holders(k) == {"me"}
    assert holders(k) == set()
    asyncio.run(in_asyncio())
    assert holders(k) == set()
