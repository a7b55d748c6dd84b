"""A call of a handle that names no holder acts on what its thread or task has acquired through that handle."""

import asyncio
import gc
import inspect
import pickle
import weakref

import pytest

from konductor_core import AsyncKonductor, Konductor, Unavailable
from tests.library.threads import in_a_thread
from tests.support.servers import PATIENCE

PAIRS = [
    ("mutex", "lock", "unlock"),
    ("rwmutex", "read", "unlock"),
    ("rwmutex", "write", "unlock"),
    ("semaphore", "acquire", "release"),
    ("lease", "acquire", "release"),
    ("once", "begin", "complete"),
    ("once", "begin", "fail"),
]


@pytest.mark.parametrize("holder", [None, "service"])
@pytest.mark.parametrize("words", PAIRS, ids=" ".join)
def test_the_second_call_ends_what_the_first_has_begun(any_server, caplog, holder, words):
    kind, take, give = words
    with Konductor(any_server.url, namespace="team", holder=holder) as k:
        handle = getattr(k, kind)("x")
        handle.define_spec({"permits": 1} if kind == "semaphore" else {})
        lease = getattr(handle, take)(renew=True)
        assert handle.renew(ttl="1h").ttl_ms == 3_600_000
        getattr(handle, give)()
        assert (handle.status().holders, lease.expires_in, lease.lost.is_set(), caplog.messages) == ((), 0, False, [])


def test_each_release_ends_the_newest_lease_of_its_own_thread(k, caplog):
    two = k.semaphore("two")
    first, _ = two.acquire(), two.acquire()
    assert in_a_thread(two.release) == pickle.loads(pickle.dumps(two)).release() == "not-held"
    assert two.release() == "released"
    assert [row.token for row in two.status().holders] == [first.token]
    assert (two.release(), two.release()) == ("released", "not-held")
    assert ["lease.release()" in text for text in caplog.messages] == [True] * 3


def test_a_token_chooses_the_lease_and_another_name_finds_none(k, caplog):
    two = k.semaphore("two")
    first, second = two.acquire(), two.acquire()
    assert (two.release("other"), two.release(token=first.token), caplog.messages) == ("not-held", "released", [])
    assert [row.token for row in two.status().holders] == [second.token]


def test_the_lease_of_the_default_holder_comes_first(k, caplog):
    two = k.semaphore("two")
    k.semaphore("two").acquire(holder=two.holder_name())
    own = two.acquire()
    assert two.release() == "released"
    assert [row.token for row in two.status().holders] == [own.token]
    assert "stays held" in caplog.text


def test_the_release_of_a_lost_lease_warns_and_spares_the_next_holder(k, caplog):
    two = k.semaphore("two")
    two.force_release(two.acquire().holder)
    in_a_thread(two.acquire)
    assert (two.release(), two.status().in_use) == ("not-held", 1)
    assert "had ended before" in caplog.text


def test_a_release_that_fails_stops_the_renewal_and_can_be_repeated(k, monkeypatch):
    def fail(*_):
        raise Unavailable("no answer")

    two = k.semaphore("two")
    lease = two.acquire(renew=True)
    with monkeypatch.context() as patch:
        patch.setattr(k.driver, "call", fail)
        with pytest.raises(Unavailable):
            two.release()
    assert (lease._renewing, two.release()) == (False, "released")


def test_a_handle_forgets_leases_that_were_left_to_expire(k):
    many, leases = k.semaphore("many"), weakref.WeakSet()
    many.define(1000)
    for _ in range(300):
        leases.add(lease := many.acquire(renew=False))
        lease._state.deadline = 0
    gc.collect()
    assert len(leases) < 100


@pytest.mark.parametrize("wrap", [lambda lock: lock, lambda lock: asyncio.wait_for(lock, PATIENCE), asyncio.shield])
async def test_a_task_unlocks_only_what_it_has_asked_for(any_server, wrap):
    async with AsyncKonductor(any_server.url, namespace="team") as k:
        mutex = k.mutex("m")
        await mutex.define()

        async def unlock_elsewhere():
            return await wrap(mutex.unlock())

        first = await wrap(mutex.lock(renew=True))
        assert await asyncio.create_task(unlock_elsewhere()) == "not-held"
        assert (await wrap(mutex.renew(ttl="1m"))).token == first.token
        assert await wrap(mutex.unlock()) == "released"
        assert (await mutex.status()).holders == ()


async def test_each_shielded_end_is_that_of_the_calling_task(any_server):
    async with AsyncKonductor(any_server.url, namespace="team") as k:
        two, index, once = k.semaphore("two"), k.rwmutex("index"), k.once("once")
        await asyncio.gather(two.define(2), index.define(), once.define())

        async def acquire_elsewhere():
            return await two.acquire()

        await two.acquire()
        other = await asyncio.create_task(acquire_elsewhere())
        await asyncio.shield(two.release())
        assert [lease.token for lease in (await two.status()).holders] == [other.token]
        await index.read()
        assert await asyncio.shield(index.unlock()) == "released"
        for end, phase in ((once.fail, "Pending"), (once.complete, "Done")):
            await once.begin()
            await asyncio.shield(end())
            assert (await once.status()).phase == phase
        # Starlette and ExitStack treat a callback by what these say.
        assert all(map(inspect.iscoroutinefunction, (two.release, two.renew, index.unlock, once.complete)))


async def test_a_cancelled_unlock_unlocks(any_server):
    async with AsyncKonductor(any_server.url, namespace="team") as k:
        mutex = k.mutex("m")
        await mutex.define()

        async def work():
            await mutex.lock(renew=True)
            asyncio.current_task().cancel()
            await mutex.unlock()

        with pytest.raises(asyncio.CancelledError):
            await asyncio.create_task(work())
        assert (await mutex.status()).holders == ()


def test_a_block_warns_of_a_lock_that_was_taken_again_within_it(k, caplog):
    mutex = k.mutex("again")
    mutex.define()
    with mutex:
        mutex.unlock()
    assert caplog.messages == []
    with mutex:
        mutex.unlock()
        mutex.lock()
    assert "stays held after the block" in caplog.text
