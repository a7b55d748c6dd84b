"""A release under a named holder tells the other acquires of its client, which it ends too."""

import asyncio
import threading

import pytest

from konductor_core import AsyncKonductor, Konductor
from konductor_core.drivers.thread_runtime import poller
from konductor_core.drivers.thread_runtime.runtime import scheduler
from tests.library.threads import in_a_thread
from tests.support.servers import PATIENCE


@pytest.fixture
def named(any_server):
    with Konductor(any_server.url, namespace="team", holder="service") as k:
        k.mutex("m").define(ttl="1h")
        yield k


@pytest.mark.parametrize(
    "release",
    [
        lambda k: k.mutex("m").lock().release(),
        lambda k: k.acquire_all({"mutex/m": 1}).release(),
        lambda k: k.mutex("m").unlock(),
    ],
    ids=["lease", "several", "handle"],
)
def test_the_other_threads_learn_of_a_release_at_once(named, caplog, release):
    told = threading.Event()
    one = named.mutex("m").lock(renew=True, on_lost=lambda _: told.set())
    several = named.acquire_all({"mutex/m": 1})
    in_a_thread(lambda: release(named))
    assert (one.lost.is_set(), one.expires_in, several.lost.is_set()) == (True, 0, True)
    assert told.wait(PATIENCE)
    assert ["`with` blocks" in text for text in caplog.messages] == [True]
    assert not named.mutex("m").lock().lost.is_set()


def test_blocks_and_earlier_leases_end_no_other_share(named, caplog):
    earlier = named.mutex("m").lock()
    named.mutex("m").reset()
    mine = named.mutex("m").lock()
    in_a_thread(named.mutex("m").guard()(str))
    earlier.release()
    assert (mine.lost.is_set(), caplog.messages) == (False, [])


def test_a_thread_that_unlocks_through_another_handle_has_lost_nothing(named, caplog):
    lease = named.mutex("m").lock()
    assert (named.mutex("m").unlock(), lease.lost.is_set(), caplog.messages) == ("released", False, [])


@pytest.mark.parametrize(
    "release",
    [
        lambda lease, _: lease.release(),
        lambda lease, _: lease.__exit__(None),
        lambda _, k: k.mutex("m").unlock(),
        lambda _, k: k.mutex("m").unlock("service"),
        lambda _, k: in_a_thread(k.mutex("m").unlock),
        lambda _, k: k.acquire_all({"mutex/m": 1}).release(),
    ],
    ids=["lease", "block", "handle", "name", "thread", "other share"],
)
def test_a_released_lease_leaves_the_shares_and_the_poller_at_once(named, release):
    lease = named.mutex("m").lock()
    polled = poller._POLLERS[scheduler()]._checks
    assert (lease._shares._live_leases(), lease._renewal._check in polled) == ([lease], True)
    release(lease, named)
    assert (lease._shares._live_leases(), lease._renewal._check in polled, lease.expires_in) == ([], False, 0)


async def test_a_released_lease_of_a_task_leaves_the_shares_at_once(any_server):
    async with AsyncKonductor(any_server.url, namespace="team", holder="service") as k:
        await k.mutex("m").define(keyed=True)
        await k.once("o").define()
        first, second = await k.mutex("m", key="a").lock(), await k.mutex("m", key="b").lock()
        run = await k.once("o").begin()
        await first.release()
        await k.mutex("m", key="b").unlock()
        await run.complete()
        assert [(lease._shares._live_leases(), lease.expires_in) for lease in (first, second, run)] == [([], 0)] * 3


def test_a_grant_that_a_release_has_overtaken_is_lost(named, monkeypatch):
    first, call = named.mutex("m").lock(), named.driver.call

    def overtaken(*arguments):
        answer = call(*arguments)
        monkeypatch.undo()
        in_a_thread(first.release)
        return answer

    monkeypatch.setattr(named.driver, "call", overtaken)
    assert named.mutex("m").lock().lost.is_set()


async def test_tasks_learn_of_a_release_also_in_another_event_loop(any_server):
    async with AsyncKonductor(any_server.url, namespace="team", holder="service") as k:
        await k.mutex("m").define(ttl="1h")

        async def work():
            await (await k.mutex("m").lock()).release()

        for other in (asyncio.create_task, lambda coroutine: asyncio.to_thread(asyncio.run, coroutine)):
            mine = await k.mutex("m").lock(renew=True)
            await other(work())
            assert mine.lost.is_set()
