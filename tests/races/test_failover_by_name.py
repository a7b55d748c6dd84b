"""A name leads to another master: clients whose connections still lead to the former one leave it by themselves."""

import asyncio
import threading
from typing import TYPE_CHECKING, Any

import pytest

from konductor_core.aio import AsyncKonductor
from konductor_core.client import Konductor
from konductor_core.controller.datastore.store import RedisStore
from konductor_core.flows.acquisition.permits import Released
from konductor_core.settings.config import Settings
from tests.support.failovers import NamedPair
from tests.support.servers import PATIENCE, until

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

pytestmark = [pytest.mark.connections, pytest.mark.extended, pytest.mark.usefixtures("no_heartbeat")]

TTL = 3.0
"""Seconds. A failover holds back writes until the replica reports its position, as it does once a second."""


@pytest.fixture
def pair() -> Iterator[NamedPair]:
    with NamedPair("redis") as servers, Konductor(servers.url, namespace="races") as k:
        k.semaphore("one").define(permits=1)
        k.barrier("all").define(expected=1)
        yield servers


def until_both_wait(pair: NamedPair) -> None:
    with Konductor(pair.url, namespace="races") as k:
        until(lambda: k.semaphore("one").status().waiting + k.barrier("all").status().waiting == 2, "both wait")


def in_thread(work: Callable[[], Any]) -> tuple[threading.Thread, list[Any]]:
    results: list[Any] = []
    thread = threading.Thread(target=lambda: results.append(work()), daemon=True)
    thread.start()
    return thread, results


def test_threads_hold_and_wait_on_at_the_new_master(pair: NamedPair) -> None:
    with Konductor(pair.url, namespace="races") as k, Konductor(pair.url, namespace="races") as other:
        held = k.semaphore("one").acquire(ttl=TTL, renew=True)
        waiter, got = in_thread(lambda: other.semaphore("one").acquire(timeout="30s").release())
        listener, opened = in_thread(lambda: other.barrier("all").wait(timeout="30s"))
        until_both_wait(pair)
        pair.fail_over()
        assert not held.lost.wait(1.5 * TTL)
        assert held.release() is Released.RELEASED
        waiter.join(PATIENCE)
        assert got == [Released.RELEASED]
        with Konductor(pair.url, namespace="races") as fresh:
            fresh.barrier("all").arrive("x")
        listener.join(PATIENCE)
        assert len(opened) == 1


def test_tasks_hold_and_wait_on_at_the_new_master(pair: NamedPair) -> None:
    async def main() -> None:
        async with (
            AsyncKonductor(pair.url, namespace="races") as k,
            AsyncKonductor(pair.url, namespace="races") as other,
        ):
            held = await k.semaphore("one").acquire(ttl=TTL, renew=True)
            got = asyncio.create_task(_once(other))
            opened = asyncio.create_task(other.barrier("all").wait(timeout="30s"))
            await asyncio.to_thread(until_both_wait, pair)
            await asyncio.to_thread(pair.fail_over)
            with pytest.raises(TimeoutError):
                await asyncio.wait_for(held.lost.wait(), 1.5 * TTL)
            assert await held.release() is Released.RELEASED
            async with asyncio.timeout(PATIENCE):
                assert await got is Released.RELEASED
            async with AsyncKonductor(pair.url, namespace="races") as fresh:
                await fresh.barrier("all").arrive("x")
            async with asyncio.timeout(PATIENCE):
                await opened

    asyncio.run(main())


async def _once(k: AsyncKonductor) -> Released:
    return await (await k.semaphore("one").acquire(timeout="30s")).release()


def test_who_listens_to_changes_hears_those_at_the_new_master(pair: NamedPair) -> None:
    """Also if the former master does not follow the new one: else it passes the messages on, as a replica."""
    with Konductor(pair.url, namespace="races") as k, Konductor(pair.url, namespace="races") as fresh:
        nudges = k.nudges(interval=60)
        assert next(nudges) is None
        pair.fail_over()
        pair.abandon_replica()
        listener, heard = in_thread(lambda: next(filter(None, nudges)))

        def is_heard() -> bool:
            fresh.semaphore("one").reset()
            listener.join(0.1)
            return bool(heard)

        until(is_heard, "a change was heard")


def test_who_only_reads_reads_from_the_new_master(pair: NamedPair) -> None:
    with Konductor(pair.url, namespace="races") as k, Konductor(pair.url, namespace="races") as fresh:
        assert k.semaphore("one").status().spec.permits == 1
        pair.fail_over()
        pair.abandon_replica()
        fresh.semaphore("one").define(permits=2)
        until(lambda: k.semaphore("one").status().spec.permits == 2, "the new number is read")


def test_the_controller_hears_of_changes_at_the_new_master(pair, monkeypatch):
    monkeypatch.setattr("konductor_core.controller.datastore.store.POLL_INTERVAL", 3600.0)

    async def main() -> None:
        async with RedisStore(Settings.load({"redis_url": pair.url, "namespace": "system"})) as store:
            nudges = store.nudges()
            assert await anext(nudges) is None
            await asyncio.to_thread(pair.fail_over)
            pair.abandon_replica()
            async with asyncio.timeout(PATIENCE):
                assert await anext(nudges) is None  # subscribed again

    asyncio.run(main())
