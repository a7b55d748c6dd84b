"""The end of a block releases its own lease, in whichever thread or task it runs."""

import asyncio
import contextlib
import gc
from concurrent.futures import ThreadPoolExecutor

import pytest

from konductor_core import AsyncKonductor
from tests.support.servers import until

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


class Session:
    def __init__(self, guard):
        self.stack = contextlib.ExitStack()
        self.lease = self.stack.enter_context(guard)


def test_of_two_exit_stacks_each_releases_its_own_lease(k):
    slots = k.semaphore("two")
    old, new = Session(slots), Session(slots)
    old.stack.close()
    assert holders(k) == {new.lease.holder}
    new.stack.close()
    assert holders(k) == set()


def moved_stacks(slots):
    sessions = [Session(slots), Session(slots)]
    return [session.stack.pop_all().close for session in sessions]


def pushed(slots):
    stacks = [contextlib.ExitStack(), contextlib.ExitStack()]
    for stack in stacks:
        slots.__enter__()
        stack.push(slots)
    return [stack.close for stack in stacks]


def one_dispatcher(slots):
    def call(function, *arguments):
        return function(*arguments)

    call(slots.__enter__), call(slots.__enter__)
    return [lambda: call(slots.__exit__, None, None, None)] * 2


@pytest.mark.parametrize("begin", [moved_stacks, pushed, one_dispatcher])
def test_a_block_that_is_not_known_is_released_with_the_last(k, begin):
    end_first, end_second = begin(k.semaphore("two"))
    end_first()
    assert len(holders(k)) == 2
    end_second()
    assert holders(k) == set()


def test_a_block_does_not_end_one_that_was_entered_inside_it(k):
    slots = k.semaphore("two")
    with slots:
        inner = slots.__enter__()
    assert holders(k) == {inner.holder}


@pytest.mark.parametrize(
    "enter",
    [
        lambda slots: slots.__enter__(),
        lambda slots: slots.guard().__enter__(),
        lambda slots: contextlib.ExitStack().enter_context(slots.acquire(renew=True)),
    ],
)
def test_a_lease_that_was_entered_is_renewed_although_nothing_refers_to_it(k, enter):
    k.semaphore("two").define(permits=2, ttl="1s")
    enter(k.semaphore("two"))
    gc.collect()
    until(lambda: k.semaphore("two").status().counters["renewals"] > 0, "it is renewed")
    assert len(holders(k)) == 1
