"""Callers that begin before their grant is confirmed."""

import asyncio
import pickle
import threading
from typing import TYPE_CHECKING

import pytest

from konductor_core import AsyncKonductor, Konductor
from konductor_core.drivers.thread_runtime.poller import poll
from konductor_core.errors import LeaseLost
from konductor_core.flows.acquisition.leases import ENDED
from tests.support.proxy import Proxy
from tests.support.servers import PATIENCE, eventually, until

if TYPE_CHECKING:
    from collections.abc import Iterator

    from konductor_core.handles.lease import Lease
    from tests.support.servers import Server

WINDOW = 5.0
"""Seconds of the claim window."""


@pytest.fixture
def k(any_server: Server) -> Iterator[Konductor]:
    with Konductor(any_server.url, namespace="races") as konductor:
        konductor.semaphore("one").define(permits=1, ttl="10m")
        yield konductor


def is_confirmed(k: Konductor, holder: str) -> bool:
    return [(row.holder, row.pending) for row in k.semaphore("one").status().holders] == [(holder, False)]


def wait_behind(k: Konductor, waiter: Konductor, **options: object) -> Lease:
    """Let `waiter` wait for a permit that another process holds, and return the lease as it gets it."""
    held = k.semaphore("one").acquire(holder="first")
    found: list[Lease] = []
    thread = threading.Thread(
        target=lambda: found.append(waiter.semaphore("one").acquire(holder="second", **options))  # type: ignore[arg-type]
    )
    thread.start()
    until(lambda: k.semaphore("one").status().waiting == 1, "it waits")
    held.release()
    thread.join()
    return found[0]


def test_a_renewed_lease_is_confirmed_although_its_holder_only_computes(any_server, k, monkeypatch):
    """The confirmation was sent before the holder began, so no thread of its own must run for it."""
    starts = []
    monkeypatch.setattr(
        "konductor_core.handles.lease.poll", lambda *check: starts.append(check)
    )  # it would read the reply
    with Konductor(any_server.url, namespace="races") as waiter:
        lease = wait_behind(k, waiter, renew=True)
        until(lambda: is_confirmed(k, "second"), "the server has it")
        for start in starts:
            poll(*start)
        until(lambda: lease.expires_in > WINDOW, "the holder knows")
        assert lease.release() == "released"


def test_a_lease_can_be_pickled_before_its_confirmation_is_answered(any_server: Server, k: Konductor) -> None:
    with Konductor(any_server.url, namespace="races") as waiter:
        lease = wait_behind(k, waiter, renew=True)
        assert pickle.loads(pickle.dumps(lease)).token == lease.token
        assert lease.release() == "released"


def test_a_task_that_blocks_its_event_loop_right_after_its_grant_keeps_its_lease(
    any_server: Server, k: Konductor
) -> None:
    async def work() -> None:
        held = k.semaphore("one").acquire(holder="first")
        async with AsyncKonductor(any_server.url, namespace="races") as waiter:
            task = asyncio.ensure_future(waiter.semaphore("one").acquire(holder="second"))
            while k.semaphore("one").status().waiting != 1:  # noqa: ASYNC110 - another process could be asked only so
                await asyncio.sleep(0.01)
            held.release()
            lease = await task
            assert lease.expires_in <= WINDOW
            until(lambda: is_confirmed(k, "second"), "the server has it")  # blocks the loop
            await eventually(lambda: lease.expires_in > WINDOW, "the holder knows")

    asyncio.run(work())


def test_a_lease_that_is_released_before_its_confirmation_is_answered_is_free(any_server: Server, k: Konductor) -> None:
    with Konductor(any_server.url, namespace="races") as waiter:
        for _ in range(20):
            assert wait_behind(k, waiter, renew=True).release() == "released"
            assert k.semaphore("one").status().holders == ()
    with any_server.client(decode_responses=True) as client:
        assert not [key for key in client.scan_iter() if ":request:" in key], "nothing is left of the requests"


def test_an_acquire_without_renewal_returns_with_its_whole_ttl(any_server: Server, k: Konductor) -> None:
    with Konductor(any_server.url, namespace="races") as waiter:
        lease = wait_behind(k, waiter, renew=False)
        assert is_confirmed(k, "second")
        assert lease.expires_in > 500


def test_a_confirmation_whose_reply_is_lost_is_repeated(any_server: Server, k: Konductor) -> None:
    with Proxy(any_server) as proxy, Konductor(proxy.url, namespace="races") as waiter:
        proxy.lose_reply("permit_renew")
        lease = wait_behind(k, waiter, renew=True)
        until(lambda: lease.expires_in > WINDOW, "it is confirmed")
        assert not lease.lost.is_set()
        lease.release()


def test_a_holder_learns_before_its_claim_ends_that_its_grant_was_not_confirmed(
    any_server: Server, k: Konductor
) -> None:
    with Proxy(any_server) as proxy, Konductor(proxy.url, namespace="races") as waiter:
        proxy.lose_reply("permit_renew")
        lease = wait_behind(k, waiter, renew=True)
        k.semaphore("one").reset()
        assert lease.lost.wait(PATIENCE)
        assert lease.reason == ENDED, "Redis has said so; the claim has not run out"
        with pytest.raises(LeaseLost), lease:
            pass
